import { ClientError } from '../../../src/kafka-client/client-error.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { Consumer } from '../../../src/kafka-client/consume/consumer.ts'
import { resolveOffsets } from '../../../src/kafka-client/consume/offset-lookup.ts'
import type { ConsumedRecord } from '../../../src/kafka-client/record.ts'
import { partitionKey } from '../../../src/kafka-client/topic-partition.ts'
import { sleep } from '../../support/runtime/wait.ts'

const POLL_MS = 1000

const FOLLOW_PAUSE_MS = 10_000

/** The records of one partition up to `endOffset`. */
interface ReadPartition {
  readonly records: ConsumedRecord[]
  endOffset: number
}

/** The records that `followTopic` has read so far, by topic and partition. */
const followed = new Map<string, Map<number, ReadPartition>>()

/**
 * Reads the committed records of a topic up to its current end, by partition. For a followed topic, that includes
 * the records that retention has deleted. Other deleted records are an error, unless `offsetReset` is `earliest`.
 */
export async function readCommittedRecords<Item>(
  cluster: Cluster,
  topic: string,
  parse: (record: ConsumedRecord) => Item,
  offsetReset: 'fail' | 'earliest' = 'fail',
): Promise<Map<number, Item[]>> {
  const partitions = followed.get(topic) ?? new Map<number, ReadPartition>()
  await readToEnd(cluster, topic, partitions, offsetReset)
  return new Map([...partitions].map(([partition, { records }]) => [partition, records.map(parse)]))
}

/**
 * Keeps reading a topic into memory until the process exits, so that a run can outlast the topic's retention. The topic
 * need not exist yet. If retention deletes an unread record, `readCommittedRecords` fails.
 */
export async function followTopic(cluster: Cluster, topic: string): Promise<void> {
  const partitions = new Map<number, ReadPartition>()
  followed.set(topic, partitions)
  for (; ; await sleep(FOLLOW_PAUSE_MS))
    await readToEnd(cluster, topic, partitions).catch((error: unknown) => {
      if (!(error instanceof ClientError)) throw error
    })
}

/** Extends `partitions` to the current end of the topic. Calls may overlap. */
async function readToEnd(
  cluster: Cluster,
  topic: string,
  partitions: Map<number, ReadPartition>,
  offsetReset: 'fail' | 'earliest' = 'fail',
): Promise<void> {
  const ends = await topicEnds(cluster, topic, 1)
  for (const partition of ends.keys())
    if (!partitions.has(partition)) partitions.set(partition, { records: [], endOffset: 0 })
  const consumer = new Consumer(cluster, { offsetReset })
  consumer.assign(
    [...partitions].map(([partition, { endOffset }]) => ({ topic, partition, offset: endOffset })),
  )
  try {
    while ([...ends].some(([partition, end]) => partitions.get(partition)!.endOffset < end)) {
      for (const record of await consumer.poll(POLL_MS)) {
        const { records, endOffset } = partitions.get(record.partition)!
        if (record.offset >= endOffset) records.push(record)
      }
      for (const { partition, offset } of consumer.positions()) {
        const read = partitions.get(partition)!
        read.endOffset = Math.max(read.endOffset, offset)
      }
    }
  } finally {
    consumer.close()
  }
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
