import type { ConsumedRecord } from '../record.ts'

/** Information about one call of a handler. */
export interface Attempt {
  /** The attempt number, starting at 1. */
  readonly attempt: number
  /**
   * Aborted when the result of this call will be ignored, after a rebalance or shutdown. The next owner of
   * the partition handles the record again.
   */
  readonly signal: AbortSignal
}

/**
 * Processes one record. If it throws or rejects, the record is retried. An error with `retriable: false`
 * sends the record straight to the dead-letter topic.
 */
export type Handler = (record: ConsumedRecord, attempt: Attempt) => unknown
