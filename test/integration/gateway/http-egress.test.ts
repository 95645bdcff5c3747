import { expect, it } from 'vitest'
import type { HttpSender } from '../../../src/base/http-sender.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { wordCountService } from '../../support/fakes/word-count-service.ts'
import { CountingServer, REQUEST } from '../../support/fixtures/egress-fixture.ts'

const LISTENERS = {
  'http.listener': '127.0.0.1:0',
  'resp.listener': '127.0.0.1:0',
  'peer.listener': '127.0.0.1:0',
}

it('a service can reach allowed networks, but never a port of its own broker', async () => {
  const sentinel = await CountingServer.open()
  const service = wordCountService()
  expect(service.port.sender).toBeNull()
  const settings = { ...LISTENERS, 'egress.allowed.networks': '0.0.0.0/0, ::/0' }
  const broker = await MemoryBroker.start(settings, { services: [service] })
  const sender = service.port.sender!
  const { http, resp, peerAddress } = broker.broker
  const brokerPorts = [broker.port, http!.port, resp!.port, peerAddress!.port]
  for (const port of brokerPorts)
    for (const host of ['127.0.0.1', '[::1]', 'localhost'])
      expect(await sender.send({ ...REQUEST, url: `http://${host}:${port}/` }), host).toEqual({
        error: 'blocked',
      })
  const url = `http://127.0.0.1:${sentinel.port}/`
  expect(await sender.send({ ...REQUEST, url })).toMatchObject({ status: 200 })
  await broker.stop()
  sentinel.close()
  expect(await sender.send({ ...REQUEST, url })).toEqual({ error: 'network_error' })
})

it('private networks are blocked without egress.allowed.networks', async () => {
  const service = wordCountService()
  const broker = await MemoryBroker.start({}, { services: [service] })
  expect(await service.port.sender!.validateUrl('https://10.0.0.1/')).toContain('egress.allowed.networks')
  expect(await service.port.sender!.validateUrl('https://8.8.8.8/')).toBeNull()
  await broker.stop()
  await expect(MemoryBroker.start({ 'egress.allowed.networks': '10/8' })).rejects.toThrow(
    '10/8 is not a CIDR network',
  )
})

it('services use an injected HTTP sender, which closes with the broker', async () => {
  let isClosed = false
  const sender: HttpSender = {
    send: async ({ url }) => ({ status: 200, headers: {}, body: url }),
    validateUrl: async () => null,
    close: async () => {
      isClosed = true
    },
  }
  const service = wordCountService()
  const broker = await MemoryBroker.start({}, { services: [service], sender })
  expect(await service.port.sender!.send({ ...REQUEST, url: 'test:' })).toMatchObject({ body: 'test:' })
  await broker.stop()
  expect(isClosed).toBe(true)
})
