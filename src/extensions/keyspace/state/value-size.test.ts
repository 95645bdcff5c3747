import { expect, it } from 'vitest'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { packStrings, unpackStrings } from './long-strings.ts'
import { COMPACT_BATCHES } from './packed-batch.ts'

const MIB = 1024 * 1024
const VALUE = '\xff'.repeat(2 * MIB)

function setUp() {
  const cluster = new FakeKeyspaceCluster()
  cluster.valueBytesMax = VALUE.length
  const client = cluster.connect()
  return { cluster, send: (line: string, ...args: string[]) => cluster.until(client.send(line, ...args)) }
}

it('limits a string by the setting, and keeps it readable if the setting is lowered', async () => {
  const { cluster, send } = setUp()
  expect(await send('SET k', VALUE)).toBe('+OK')
  expect(await send('APPEND k x')).toMatch(/2097153 bytes.*raise service.value.bytes.max$/)
  cluster.valueBytesMax = MIB
  cluster.checkpoint()
  cluster.failOver()
  expect((await send('GET k')) === `$${VALUE.length} ${VALUE}`).toBe(true)
})

it('keeps the limit and the message format of older brokers below release level 2', async () => {
  const { cluster, send } = setUp()
  cluster.featureLevel = 1
  expect(await send('SET k', VALUE)).toMatch(/limit of 1048576; run 'millrace cluster features --upgrade'/)
  const forward = (command: Parameters<typeof cluster.deliver>[0]) => {
    const reply = cluster.deliver(command)
    const packed = [COMPACT_BATCHES.packCommand(command, 1), COMPACT_BATCHES.packReply(reply, 1)]
    expect(JSON.stringify(packed)).not.toContain('Buffer')
    return reply
  }
  cluster.faults.push(forward, forward)
  await send('SET k', VALUE.slice(0, 100_000))
  expect(await send('GET k')).toHaveLength(100_008)
})

it('sends a long string as a Buffer, and only once if it repeats', () => {
  const long = VALUE.slice(0, 100_000)
  const message = {
    commands: [
      ['setex', long],
      ['publish', long],
    ],
    other: `${long}x`,
    watch: null,
  }
  const packed = packStrings(message)
  expect([...packed.commands.flat(), packed.other].map(({ length }) => length)).toEqual([
    5, 100_000, 7, 0, 100_001,
  ])
  expect(Buffer.isBuffer(packed.other)).toBe(true)
  expect(unpackStrings(packed)).toEqual(message)
})
