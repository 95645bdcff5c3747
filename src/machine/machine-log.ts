import type { Refusal } from './machine.ts'

/** The error of a log that lacks something which may be there another time: it is to be asked again. */
export class LogLackError extends Error {
  override readonly name = 'LogLackError'
}

/** The error of an append to a log that another broker leads by now, or takes over in this moment. */
export class LogLeftError extends Error {
  override readonly name = 'LogLeftError'
}

/** The start of a log was deleted, and no checkpoint replaces it. The machine does not serve from what remains. */
export class TruncatedLogError extends Error {
  override readonly name = 'TruncatedLogError'

  constructor(startOffset: number) {
    super(
      `the log is truncated: records before offset ${startOffset} are missing and no checkpoint replaces them; run 'millrace cluster health' for how to recover`,
    )
  }
}

/**
 * The log of a machine, as its runtime sees one partition that is led here. One object for one leadership: when that
 * is lost `refusal()` says 'not-leader' for good, and a later leadership comes with another object.
 */
export interface MachineLog {
  /** The epoch of this leadership. */
  readonly leaderEpoch: number
  /** The offset of the first record that has not been deleted. */
  readonly startOffset: number
  /** Offset that the next record gets. */
  readonly endOffset: number
  /** The high watermark: everything below is committed, no failure of a minority takes it back. */
  readonly highWatermark: number
  /** The refusal of an append now; null: there is none. */
  refusal(): Refusal | null
  /**
   * Appends one unstamped batch, whose bytes are the log's from then on, and returns the end offset behind it.
   * Throws where the disk refuses: what was appended may or may not be there. What is committed is told later, not from within.
   */
  append(batch: Buffer): number
  /**
   * Resolves to whether this broker still led when it was asked: others have been asked since then. null where there are no
   * others, so that it is known at once.
   */
  confirmLeadership(): Promise<boolean> | null
  /**
   * Moves the log start offset up to `offset`, which is committed: what lies before is not needed any more. The log may
   * keep it for a while.
   */
  advanceStart(offset: number): void
  /** Registers the one callback for: the high watermark moved, or `refusal()` changed. */
  onCommit(callback: () => void): void
  /**
   * Hands over every batch from the start of the log to below `endOffset` in order, committed or not. Batches are borrowed during the call. Rejects with
   * a LogLackError where it may be tried again.
   */
  replay(each: (batch: Buffer) => void): Promise<void>
}
