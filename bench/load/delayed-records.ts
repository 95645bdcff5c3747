import type { Cluster } from '../../src/kafka-client/cluster.ts'
import { Consumer } from '../../src/kafka-client/consume/consumer.ts'
import { Producer } from '../../src/kafka-client/produce/producer.ts'
import type { ConsumedRecord } from '../../src/kafka-client/record.ts'

const SEND_BATCH_SIZE = 5_000
const POLL_MS = 1_000

/**
 * Produces one record per due time to a delay topic, with its index as the value. Resolves when all are
 * durable.
 */
export async function produceDelayed(
  cluster: Cluster,
  delayTopic: string,
  dueMs: Float64Array,
): Promise<void> {
  const producer = new Producer(cluster, { lingerMs: 0 })
  for (let from = 0; from < dueMs.length; from += SEND_BATCH_SIZE) {
    const part = dueMs.subarray(from, from + SEND_BATCH_SIZE)
    const sent = Array.from(part, (ms, index) =>
      producer.send(delayTopic, {
        value: Buffer.from(String(from + index)),
        headers: [{ key: 'deliver-at', value: Buffer.from(String(ms)) }],
      }),
    )
    await Promise.all(sent)
  }
  await producer.close()
}

/** Consumes a topic from the beginning until the process exits. */
export async function consumeForever(
  cluster: Cluster,
  topic: string,
  onRecord: (record: ConsumedRecord) => void,
): Promise<never> {
  const consumer = new Consumer(cluster)
  const { partitions } = await cluster.topic(topic)
  consumer.assign(partitions.map(({ index }) => ({ topic, partition: index, offset: 0 })))
  while (true) for (const record of await consumer.poll(POLL_MS)) onRecord(record)
}
