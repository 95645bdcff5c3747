import { expect, it } from 'vitest'
import type { HttpSender } from '../../src/base/http-sender.ts'
import { REQUEST, Sentinel } from '../support/egress-rig.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { wordCountSystem } from '../support/word-count-system.ts'

const LISTENERS = {
  'http.listener': '127.0.0.1:0',
  'resp.listener': '127.0.0.1:0',
  'peer.listener': '127.0.0.1:0',
}

it('a system reaches the networks that are allowed, and never a port of its own broker', async () => {
  const sentinel = await Sentinel.open()
  const system = wordCountSystem()
  expect(system.port.sender).toBeNull()
  const settings = { ...LISTENERS, 'egress.allowed.networks': '0.0.0.0/0, ::/0' }
  const broker = await MemoryBroker.start(settings, { systems: [system] })
  const sender = system.port.sender!
  const { http, resp, peerAddress } = broker.broker
  const own = [broker.port, http!.port, resp!.port, peerAddress!.port]
  for (const port of own)
    for (const host of ['127.0.0.1', '[::1]', 'localhost'])
      expect(await sender.send({ ...REQUEST, url: `http://${host}:${port}/` }), host).toEqual({
        fault: 'blocked',
      })
  const url = `http://127.0.0.1:${sentinel.port}/`
  expect(await sender.send({ ...REQUEST, url })).toMatchObject({ status: 200 })
  await broker.stop()
  sentinel.close()
  expect(await sender.send({ ...REQUEST, url })).toEqual({ fault: 'network_error' })
})

it('without such an option a broker sends nothing to its own network', async () => {
  const system = wordCountSystem()
  const broker = await MemoryBroker.start({}, { systems: [system] })
  expect(await system.port.sender!.problemOf('https://10.0.0.1/')).toContain('egress.allowed.networks')
  expect(await system.port.sender!.problemOf('https://8.8.8.8/')).toBeNull()
  await broker.stop()
  await expect(MemoryBroker.start({ 'egress.allowed.networks': '10/8' })).rejects.toThrow(
    '10/8 is not a CIDR network',
  )
})

it('systems send by what a broker was given for it, which is closed with the broker', async () => {
  let isClosed = false
  const sender: HttpSender = {
    send: async ({ url }) => ({ status: 200, headers: {}, body: url }),
    problemOf: async () => null,
    close: async () => {
      isClosed = true
    },
  }
  const system = wordCountSystem()
  const broker = await MemoryBroker.start({}, { systems: [system], sender })
  expect(await system.port.sender!.send({ ...REQUEST, url: 'test:' })).toMatchObject({ body: 'test:' })
  await broker.stop()
  expect(isClosed).toBe(true)
})
