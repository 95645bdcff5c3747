import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { Consumer } from '../../../src/kafka-client/consume/consumer.ts'
import { resolveOffsets } from '../../../src/kafka-client/consume/offset-lookup.ts'
import type { ConsumedRecord } from '../../../src/kafka-client/record.ts'
import { partitionKey } from '../../../src/kafka-client/topic-partition.ts'

const POLL_MS = 1000

/** Reads the committed records of a topic up to its current end, by partition. */
export async function readCommittedRecords<Item>(
  cluster: Cluster,
  topic: string,
  parse: (record: ConsumedRecord) => Item,
): Promise<Map<number, Item[]>> {
  const ends = await topicEnds(cluster, topic, 1)
  const items = new Map([...ends.keys()].map((partition) => [partition, [] as Item[]]))
  const consumer = new Consumer(cluster, { offsetReset: 'fail' })
  consumer.assign([...ends.keys()].map((partition) => ({ topic, partition, offset: 0 })))
  const isAtEnd = (): boolean =>
    consumer.positions().every(({ partition, offset }) => offset >= ends.get(partition)!)
  while (!isAtEnd()) {
    for (const record of await consumer.poll(POLL_MS)) items.get(record.partition)!.push(parse(record))
  }
  consumer.close()
  return items
}

/** Returns each partition's last stable offset (isolation level 1) or high watermark (level 0). */
export async function topicEnds(
  cluster: Cluster,
  topic: string,
  isolationLevel: 0 | 1,
): Promise<Map<number, number>> {
  const { partitions } = await cluster.withRetries({ topics: [topic] }, () => cluster.topic(topic))
  const queries = partitions.map(({ index }) => ({
    topic,
    partition: index,
    start: { kind: 'latest' as const },
  }))
  const offsets = await resolveOffsets(cluster, queries, isolationLevel)
  return new Map(partitions.map(({ index }) => [index, offsets.get(partitionKey(topic, index))!]))
}
