import type { Uuid } from '../../../base/uuid.ts'

/** Identifies a share-partition: one partition as one share group consumes it (KIP-932). */
export interface SharePartitionId {
  readonly groupId: string
  readonly topicId: Uuid
  readonly partition: number
}

/**
 * The durable states of a record in a share-partition. Acquisitions are not stored. A `rejected` or
 * `exhausted` record waits for its dead letter: it is not delivered again, but holds back the start offset.
 */
export const STORED_STATE = { available: 0, acknowledged: 2, rejected: 3, archived: 4, exhausted: 5 } as const

export type StoredState = (typeof STORED_STATE)[keyof typeof STORED_STATE]

/** Consecutive offsets of a share-partition that have the same state and delivery count. */
export type StateRun = readonly [
  firstOffset: number,
  lastOffset: number,
  state: StoredState,
  deliveryCount: number,
]

/** The durable state of a share-partition, as the partition's leader loads it. */
export interface LoadedShareState {
  /** The fencing token for writes. A later load, reset or deletion invalidates it. */
  readonly stateEpoch: number
  readonly startOffset: number
  /**
   * Ascending, from `startOffset` on. Offsets that no run covers are available, with a delivery count of 0.
   * All finished records are reported as `archived`.
   */
  readonly runs: readonly StateRun[]
}

/** A record for a share group's dead-letter topic (KIP-1191). The buffers are retained. */
export interface ShareDeadLetter {
  readonly offset: number
  readonly deliveryCount: number
  readonly cause: 'rejected' | 'exhausted'
  /** Null unless the group copies records. */
  readonly key: Buffer | null
  readonly value: Buffer | null
  /** Why the record could not be copied. */
  readonly omission?: 'deleted' | 'too-large' | undefined
}

/** The maximum number of dead letters in one write of share state. */
export const DEAD_LETTERS_MAX = 500
/** The maximum size of the keys and values in one write of share state. Larger payloads are left out. */
export const DEAD_LETTER_BYTES_MAX = 4 * 1024 * 1024

/** An atomic change to the durable state of a share-partition. */
export interface ShareStateWrite {
  readonly stateEpoch: number
  /**
   * An offset below which every record is durably finished or deleted. It may trail, because the store moves
   * its start offset over finished records itself.
   */
  readonly startOffset: number
  /** The offsets that change, ascending and without overlap. */
  readonly runs: readonly StateRun[]
  /** Set if `runs` are finished records that a redrive makes available again. They can precede the start offset. */
  readonly isReopening?: boolean
  /** Written exactly once if the change is stored. `runs` must archive their offsets. */
  readonly deadLetters?: readonly ShareDeadLetter[]
}

/**
 * The result of writing share state.
 * - `stored`: the change is committed.
 * - `blocked`: the dead-letter topic cannot be written now. Nothing changed; retry later.
 * - `fenced`: the state was reset, deleted or loaded again. Discard it and load it again.
 * - `unavailable`: the outcome is unknown. Discard the state and load it again.
 */
export type ShareWriteResult = 'stored' | 'blocked' | 'fenced' | 'unavailable'
