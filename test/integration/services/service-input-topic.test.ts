import { expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { jsonRequester } from '../../support/brokers/service-broker.ts'

it("without automatic topic creation, HTTP writes create only a service's input topic", async () => {
  const broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'auto.create.topics.enable': 'false',
  })
  onTestFinished(() => broker.stop())
  const request = jsonRequester(broker, '/v1/topics/')
  const write = async (topic: string, headers = {}) =>
    (await request('POST', `${topic}/records`, { value: 'a' }, { headers })).status
  const writes = [
    write('webhook-events'),
    write('webhook-events', { 'idempotency-key': 'a' }),
    write('orders'),
  ]
  expect(await Promise.all(writes)).toEqual([200, 200, 404])
})
