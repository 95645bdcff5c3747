/** A record header. A record can have several headers with the same key. */
export interface RecordHeader {
  readonly key: string
  readonly value: Buffer | null
}

/** A record to produce. Its buffers must not be modified until `send` settles. */
export interface OutgoingRecord {
  readonly key?: Buffer | null
  readonly value: Buffer | null
  readonly headers?: readonly RecordHeader[]
  /** The target partition. Default: chosen by key hash, or by the sticky partitioner if there is no key. */
  readonly partition?: number | undefined
  /** The timestamp in milliseconds since the Unix epoch. Default: the current time. */
  readonly timestampMs?: number | undefined
}

/**
 * The partition, offset and timestamp of a produced record. `offset` is -1 if the broker did not return one
 * (acks=0, or a duplicate).
 */
export interface ProduceReceipt {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** The broker's append time if the topic uses LogAppendTime, otherwise the record's timestamp. */
  readonly timestampMs: number
}

/** A record read from a topic. Its buffers are views into the fetched batch and remain valid. */
export interface ConsumedRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly leaderEpoch: number
  /** Whether the batch has a producer ID that only built-in services can use. Only a record search sets this. */
  readonly isFromService?: boolean
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}
