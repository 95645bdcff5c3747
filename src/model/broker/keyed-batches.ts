import type { Uuid } from '../../base/uuid.ts'

/** The partitions to which a request with an Idempotency-Key may have been written. */
export interface KeyedTopic {
  readonly topicId: Uuid
  readonly partitionCount: number
  /** The partition counts that the topic had while keys that have not expired were written, ascending. */
  readonly earlierCounts: readonly number[]
}

/** A request to a partition's leader to append a keyed batch (see `record-batch-key.ts`) at most once. */
export interface KeyedBatchRequest {
  /** An uncompressed batch. The leader takes ownership of the buffer. */
  readonly batch: Buffer
  /** The topic's partition count as the sender knows it. A leader that knows another count does nothing. */
  readonly partitionCount: number
  /** Whether the key names a slot, in which a higher sequence number replaces a lower one. */
  readonly isSlot: boolean
  /** If true, the leader only reports whether the batch is stored. */
  readonly isLookup: boolean
}

/**
 * The result of a `KeyedBatchRequest`.
 * - `stored`: this batch or an earlier copy is committed. `timeMs` is the broker's time of that write.
 * - `absent`: a lookup found no such batch.
 * - `conflict`: the key cannot be used. `reason` is the end of the HTTP problem type.
 * - `rejected`: the partition returned a Kafka error.
 */
export type KeyedBatchResult =
  | {
      readonly kind: 'stored'
      readonly baseOffset: number
      readonly timeMs: number
      readonly hasLogAppendTime: boolean
    }
  | { readonly kind: 'absent' }
  | { readonly kind: 'conflict'; readonly reason: 'reused' | 'superseded' | 'too-many' }
  | { readonly kind: 'rejected'; readonly errorCode: number; readonly message: string | null }

/** The broker's side of HTTP record writes that have an Idempotency-Key (ADR 87). */
export interface KeyedBatches {
  /** Returns null if this broker does not know the topic. */
  topic(name: string): KeyedTopic | null
  /** Sends a request to the partition's leader. Resolves to null if the outcome is unknown, so retry. */
  submit(
    target: { readonly topicId: Uuid; readonly partition: number },
    request: KeyedBatchRequest,
  ): Promise<KeyedBatchResult | null>
}
