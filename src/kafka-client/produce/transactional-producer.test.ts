import { afterEach, beforeEach, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { openCluster } from '../../../test/support/clients/connect-kafka-client.ts'
import { createTopic } from '../admin/topic-admin.ts'
import type { Cluster } from '../cluster.ts'
import { fetchCommittedOffsets } from '../consume/committed-offsets.ts'
import { Consumer } from '../consume/consumer.ts'
import { TransactionalProducer } from './transactional-producer.ts'

let broker: MemoryBroker
let cluster: Cluster
beforeEach(async () => {
  broker = await MemoryBroker.start()
  cluster = await openCluster(`127.0.0.1:${broker.port}`)
  await createTopic(cluster, { name: 'orders', partitions: 2 })
})
afterEach(async () => {
  cluster.close()
  await broker.stop()
})

function open(): Promise<TransactionalProducer> {
  return TransactionalProducer.open(cluster, 'copy', 60_000)
}

function write(producer: TransactionalProducer, ...values: readonly string[]): Promise<unknown> {
  return Promise.all(
    values.map((value, index) =>
      producer.send('orders', { value: Buffer.from(value), partition: index % 2 }),
    ),
  )
}

/** Consumes with read_committed until all values in `last` have arrived. Returns all values read, sorted. */
async function readUntil(...last: readonly string[]): Promise<string[]> {
  const consumer = new Consumer(cluster, { maxWaitMs: 10 })
  consumer.assign([0, 1].map((partition) => ({ topic: 'orders', partition, offset: 0 })))
  const values: string[] = []
  while (!last.every((value) => values.includes(value)))
    values.push(...(await consumer.poll(1_000)).map(({ value }) => String(value)))
  consumer.close()
  return values.sort()
}

function offsetCommit(offset: number) {
  return { topic: 'orders', partition: 0, offset, metadata: 'so far' }
}

it('commits records and offsets atomically, and hides aborted records', async () => {
  const producer = await open()
  await write(producer, '1', '2', '3')
  await producer.commit('copiers', [offsetCommit(3)])
  await write(producer, '4', '5')
  await producer.abort()
  await write(producer, '6', '7')
  await producer.commit('copiers', [offsetCommit(7)])
  await producer.close()
  expect(await readUntil('6', '7')).toEqual(['1', '2', '3', '6', '7'])
  expect(await fetchCommittedOffsets(cluster, 'copiers')).toEqual([offsetCommit(7)])
})

it('fences the previous producer with the same transactional ID and aborts its transaction', async () => {
  const first = await open()
  await write(first, '1')
  const second = await open()
  await expect(first.commit('copiers', [offsetCommit(1)])).rejects.toMatchObject({
    name: expect.stringMatching(/PRODUCER/),
  })
  await write(second, '2')
  await second.commit('copiers', [offsetCommit(2)])
  await Promise.all([first.close(), second.close()])
  expect(await readUntil('2')).toEqual(['2'])
  expect(await fetchCommittedOffsets(cluster, 'copiers')).toEqual([offsetCommit(2)])
})
