import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { startWithErasedTopic } from '../support/fixtures/erased-topic.ts'

it('kafkajs reads past erased records, and commits the end offset', { timeout: 120_000 }, async () => {
  const { broker, values, endOffset } = await startWithErasedTopic(['none', 'gzip'])
  const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.port}`], logLevel: logLevel.NOTHING })
  // One batch per fetch makes a fetch start at each gap.
  const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 50, maxBytesPerPartition: 1 })
  onTestFinished(() => consumer.disconnect())
  await consumer.subscribe({ topic: 't', fromBeginning: true })
  const received: string[] = []
  let committed = ''
  consumer.on('consumer.commit_offsets', ({ payload }) => {
    committed = payload.topics[0]!.partitions[0]!.offset
  })
  // Without a threshold, kafkajs commits only after a fetch that has records for the application.
  await consumer.run({
    autoCommitThreshold: 1,
    eachMessage: async ({ message }) => void received.push(String(message.value)),
  })
  await expect.poll(() => committed, { timeout: 60_000 }).toBe(String(endOffset))
  expect(received).toEqual(values)
})
