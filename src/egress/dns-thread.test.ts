import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { expect, it, onTestFinished } from 'vitest'
import { DnsThread } from './dns-thread.ts'

const A_RECORD = Buffer.from('c00c0001000100000000000408080808', 'hex')

it('passes only a few addresses to the event loop, and keeps the error codes', async () => {
  const server = createSocket('udp4', (query, { port, address }) => {
    const head = query.subarray(0, query.indexOf(0, 12) + 5)
    const count = query.includes('many') ? 20 : 0
    head.set([0x81, 0x80, 0, 1, 0, count, 0, 0, 0, 0], 2)
    server.send([head, Buffer.alloc(count * A_RECORD.length, A_RECORD)], port, address)
  })
  await once(server.bind(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const thread = new DnsThread([`127.0.0.1:${server.address().port}`])
  const queries = ['many.example', 'none.example', 'a..b'].map((name) => thread.query(name, 4))
  expect(await Promise.allSettled(queries)).toMatchObject([
    { value: Array(4).fill('8.8.8.8') },
    { reason: { code: 'ENODATA' } },
    { reason: { code: 'EBADNAME' } },
  ])
})

it('fails its queries if the thread ends, and starts another thread', async () => {
  const thread = new DnsThread(['not an address'])
  for (const name of ['a.example', 'b.example'])
    await expect(thread.query(name, 4)).rejects.toMatchObject({ code: 'ECANCELLED' })
})
