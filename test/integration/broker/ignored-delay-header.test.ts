import { expect, it } from 'vitest'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'

it('a delay header on a topic without delayed.target is accepted with one warning', async () => {
  const { logger, lines } = recordingLogger('warn')
  const broker = await MemoryBroker.start({}, { logger })
  const client = await broker.connect()
  await broker.createTopic(client, 'orders')
  await broker.createTopic(client, 'orders.delay', { 'delayed.target': 'orders' })
  const warningsAfter = async (topic: string, key: string) => {
    const records = [{ key: null, value: null, headers: [{ key, value: Buffer.from('5m') }] }]
    expect(await produce(client, topic, encodeBatch({ records }))).toMatchObject({ errorCode: 0 })
    return lines.filter((line) => line.includes('has no delayed.target')).length
  }
  expect(await warningsAfter('orders.delay', 'deliver-after')).toBe(0)
  expect(await warningsAfter('orders', 'deliver-later')).toBe(0)
  expect(await warningsAfter('orders', 'deliver-after')).toBe(1)
  expect(await warningsAfter('orders', 'deliver-after')).toBe(1)
  await broker.stop()
})
