import type { TopicSpecification } from '../admin/topic-specification.ts'
import type { ConsumedRecord, OutgoingRecord } from '../record.ts'

/** A batch of records fetched from one partition, with callbacks to report processing progress. */
export interface Delivery {
  /** The records in offset order. Never empty. */
  readonly records: readonly ConsumedRecord[]
  /** Aborted on a rebalance or when the consumer closes. No further records may be started after that. */
  readonly stopSignal: AbortSignal
  /** Marks all records before `offset` as processed, so that the offset can be committed. */
  markProcessed(offset: number): void
  /**
   * Pauses the delivery while all its remaining records wait for a retry delay. Call and await the returned
   * function before continuing. Absent if a waiting delivery does not block other partitions.
   */
  pause?(): () => Promise<void>
}

/** The consumer group, topics and record callback for `GroupClient.subscribe`. */
export interface GroupSubscription {
  readonly group: string
  /** The topics to consume. Partitions without a committed offset start at the beginning. */
  readonly topics: readonly string[]
  /** Processes a batch of records. Resolves when it is finished or stopped, and never rejects. */
  readonly onDelivery: (delivery: Delivery) => Promise<void>
}

/**
 * The Kafka client operations that the retrying `Consumer` needs. Implementations deliver one batch per
 * partition at a time, and wait for active batches before a rebalance.
 */
export interface GroupClient {
  /** Returns a topic's partition count. Rejects if the topic does not exist. */
  partitionCount(topic: string): Promise<number>
  /** Creates a topic if it does not exist. */
  ensureTopic(topic: TopicSpecification): Promise<void>
  /** Produces a record, and resolves when all in-sync replicas have it. */
  produce(topic: string, record: OutgoingRecord): Promise<void>
  /** Joins the group and consumes in the background until `close`. */
  subscribe(subscription: GroupSubscription): Promise<void>
  /** Stops active deliveries and waits for them, then commits offsets, leaves the group and disconnects. */
  close(): Promise<void>
}
