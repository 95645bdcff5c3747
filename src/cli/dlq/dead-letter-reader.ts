import type { Cluster } from '../../sdk/kafka/cluster.ts'
import { fetchCommittedOffsets } from '../../sdk/kafka/committed-offsets.ts'
import { Consumer } from '../../sdk/kafka/consumer.ts'
import type { ConsumedRecord } from '../../sdk/kafka/record.ts'
import { partitionKey, type TopicPartition } from '../../sdk/kafka/topic-partition.ts'
import { offsetsAt } from '../common/names/resolve-partitions.ts'
import { RedrivenOffsets } from './redriven-offsets.ts'

/**
 * A partition of a dead-letter topic, with its offset range [`start`, `end`) and the offsets that were
 * already redriven.
 */
export interface DeadLetterPartition extends TopicPartition {
  readonly start: number
  readonly end: number
  readonly redriven: RedrivenOffsets
}

const POLL_TIMEOUT_MS = 10_000
/** Fetch size per partition. It is small because only the newest records are needed. */
const PARTITION_BYTES_MAX = 64 * 1024

/**
 * Isolation level of offset lookups. It matches the consumer's, so reads never wait for records behind an
 * open transaction.
 */
const READ_COMMITTED = 1

/**
 * Returns the ID of the consumer group whose committed offsets track the redrive progress of a dead-letter
 * topic.
 */
export function redriveGroupId(topic: string): string {
  return `${topic}.redrive`
}

/**
 * Returns the offset range and redrive progress of each partition of a dead-letter topic. With
 * `requireStable`, waits for pending transactional offset commits to complete.
 */
export async function describeDeadLetterPartitions(
  cluster: Cluster,
  topic: string,
  partitionCount: number,
  requireStable: boolean,
): Promise<DeadLetterPartition[]> {
  const partitions = Array.from({ length: partitionCount }, (_, partition) => ({ topic, partition }))
  const [starts, ends, committed] = await Promise.all([
    offsetsAt(cluster, partitions, { kind: 'earliest' }, READ_COMMITTED),
    offsetsAt(cluster, partitions, { kind: 'latest' }, READ_COMMITTED),
    fetchCommittedOffsets(cluster, redriveGroupId(topic), partitions, requireStable),
  ])
  return partitions.map(({ partition }) => {
    const key = partitionKey(topic, partition)
    const progress = committed.find((entry) => entry.partition === partition)
    const redriven = new RedrivenOffsets(progress?.offset ?? 0, progress?.metadata)
    return { topic, partition, start: starts.get(key)!, end: ends.get(key)!, redriven }
  })
}

/** Returns up to `count` of the newest records of each partition, sorted oldest first. */
export async function readNewestRecords(
  cluster: Cluster,
  partitions: readonly TopicPartition[],
  count: number,
): Promise<ConsumedRecord[]> {
  const [starts, ends] = await Promise.all([
    offsetsAt(cluster, partitions, { kind: 'latest', shift: -count }, READ_COMMITTED),
    offsetsAt(cluster, partitions, { kind: 'latest' }, READ_COMMITTED),
  ])
  const positions = partitions
    .map((entry) => ({ ...entry, offset: starts.get(partitionKey(entry.topic, entry.partition))! }))
    .filter(({ topic, partition, offset }) => offset < ends.get(partitionKey(topic, partition))!)
  const records: ConsumedRecord[] = []
  await readUntilOffsets(cluster, positions, ends, PARTITION_BYTES_MAX, async (read) => {
    records.push(...read)
    return true
  })
  return records.sort((entry, other) => entry.timestampMs - other.timestampMs)
}

/**
 * Reads each partition from its offset up to its entry in `ends` (exclusive). Passes the records to
 * `onRecords` in single-partition batches, and stops early if the callback returns false.
 */
export async function readUntilOffsets(
  cluster: Cluster,
  partitions: readonly (TopicPartition & { offset: number })[],
  ends: ReadonlyMap<string, number>,
  partitionBytesMax: number,
  onRecords: (records: readonly ConsumedRecord[]) => Promise<boolean>,
): Promise<void> {
  const consumer = new Consumer(cluster, { partitionBytesMax })
  consumer.assign(partitions)
  const isBeforeEnd = ({ topic, partition, offset }: TopicPartition & { offset: number }): boolean =>
    offset < ends.get(partitionKey(topic, partition))!
  try {
    for (
      let shouldContinue = partitions.length > 0;
      shouldContinue && consumer.positions().some(isBeforeEnd);
    ) {
      const records = (await consumer.poll(POLL_TIMEOUT_MS)).filter(isBeforeEnd)
      if (records.length > 0) shouldContinue = await onRecords(records)
      for (const position of consumer.positions())
        if (!isBeforeEnd(position)) consumer.unassign(position.topic, position.partition)
    }
  } finally {
    consumer.close()
  }
}
