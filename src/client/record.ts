/** A record header. A record can have several headers with the same key. */
export interface RecordHeader {
  readonly key: string
  readonly value: Buffer | null
}

/** A record to be written. Its bytes are borrowed until its batch is settled. */
export interface OutgoingRecord {
  readonly key?: Buffer | null
  readonly value: Buffer | null
  readonly headers?: readonly RecordHeader[]
  /** Chosen from the key, or so that batches fill, when it is not given. */
  readonly partition?: number
  /** ms since 1970; now when it is not given. */
  readonly timestampMs?: number
}

/** The place where a record came to lie. `offset` is -1 where the broker did not say (acks 0, or a duplicate). */
export interface Receipt {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** The broker's time when the topic keeps that, else the record's own. */
  readonly timestampMs: number
}

/** A record read from a topic. Its buffers are views into the fetched batch and remain valid. */
export interface ConsumedRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly leaderEpoch: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}
