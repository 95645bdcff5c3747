import type { Cluster } from '../../kafka-client/cluster.ts'
import { Consumer } from '../../kafka-client/consume/consumer.ts'
import { offsetsAt, READ_COMMITTED } from '../../kafka-client/consume/offset-lookup.ts'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import { type PartitionOffset, partitionKey, type StartPosition } from '../../kafka-client/topic-partition.ts'
import { listTopicPartitions } from '../common/names/resolve-partitions.ts'

const POLL_TIMEOUT_MS = 500

/**
 * Yields a topic's committed records between two positions, merging all partitions by timestamp.
 * @throws ClientError if a request fails
 */
export async function* readTopicHistory(
  cluster: Cluster,
  topic: string,
  from: StartPosition,
  until: StartPosition,
): AsyncGenerator<readonly ConsumedRecord[], void, undefined> {
  const partitions = await listTopicPartitions(cluster, topic)
  const resolve = (start: StartPosition) => offsetsAt(cluster, partitions, start, READ_COMMITTED)
  const [starts, stops, ends] = await Promise.all([
    resolve(from),
    resolve(until),
    resolve({ kind: 'latest' }),
  ])
  const cursors = partitions.map(({ partition }) => {
    const key = partitionKey(topic, partition)
    const end = Math.min(stops.get(key)!, ends.get(key)!)
    return new PartitionCursor(cluster, { topic, partition, offset: starts.get(key)!, end })
  })
  try {
    await Promise.all(cursors.map((cursor) => cursor.refill()))
    for (;;) {
      const [first, second] = cursors
        .filter((cursor) => !cursor.isExhausted)
        .sort((cursor, other) => cursor.nextTimestampMs - other.nextTimestampMs)
      if (first === undefined) return
      yield first.takeUntil(second?.nextTimestampMs ?? Number.POSITIVE_INFINITY)
      await first.refill()
    }
  } finally {
    for (const cursor of cursors) cursor.close()
  }
}

/** A buffered reader of one partition, used to merge partitions by timestamp. */
class PartitionCursor {
  readonly #consumer: Consumer
  readonly #endOffset: number
  #records: readonly ConsumedRecord[] = []
  #nextIndex = 0

  constructor(cluster: Cluster, { end, ...start }: PartitionOffset & { readonly end: number }) {
    // A long poll at the end of one partition would block the fetches for other partitions.
    this.#consumer = new Consumer(cluster, { isolationLevel: READ_COMMITTED, maxWaitMs: 0 })
    this.#consumer.assign([start])
    this.#endOffset = end
  }

  /**
   * Whether the record buffer is empty. Directly after `refill`, this means that the whole range was read.
   */
  get isExhausted(): boolean {
    return this.#nextIndex === this.#records.length
  }

  /** The timestamp of the next buffered record. */
  get nextTimestampMs(): number {
    return this.#records[this.#nextIndex]!.timestampMs
  }

  /** Fetches more records if the buffer is empty and the end offset has not been reached. */
  async refill(): Promise<void> {
    while (this.isExhausted && this.#consumer.positions()[0]!.offset < this.#endOffset) {
      const records = await this.#consumer.poll(POLL_TIMEOUT_MS)
      this.#records = records.filter(({ offset }) => offset < this.#endOffset)
      this.#nextIndex = 0
    }
  }

  /**
   * Removes and returns the next buffered record, and the records after it up to `timestampMs` (inclusive).
   */
  takeUntil(timestampMs: number): readonly ConsumedRecord[] {
    const from = this.#nextIndex++
    while (!this.isExhausted && this.nextTimestampMs <= timestampMs) this.#nextIndex++
    return this.#records.slice(from, this.#nextIndex)
  }

  close(): void {
    this.#consumer.close()
  }
}
