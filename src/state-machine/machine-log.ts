import type { Rejection } from './state-machine.ts'

/**
 * Thrown if a state machine's log cannot be replayed for a temporary reason, such as resource exhaustion or
 * damage that another replica can repair. The caller should retry.
 */
export class TransientLogError extends Error {
  override readonly name = 'TransientLogError'
}

/** Thrown by an append to a state machine's log if another broker has become, or is becoming, the leader. */
export class LeadershipLostError extends Error {
  override readonly name = 'LeadershipLostError'
}

/**
 * Thrown if the start of a state machine's log was deleted and no checkpoint replaces it. The state machine
 * does not serve from the incomplete log.
 */
export class TruncatedLogError extends Error {
  override readonly name = 'TruncatedLogError'

  constructor(startOffset: number) {
    super(
      `the log is truncated: records before offset ${startOffset} are missing and no checkpoint replaces them; run 'millrace cluster health' for how to recover`,
    )
  }
}

/**
 * The log of a state machine: one partition that this broker leads. The object is valid for one leader epoch.
 * After the leadership is lost, `rejection()` always returns 'not-leader'.
 */
export interface MachineLog {
  readonly leaderEpoch: number
  /** The offset of the first record that has not been deleted. */
  readonly startOffset: number
  /** The log end offset: the offset that the next record will get. */
  readonly endOffset: number
  /** All records below this offset are committed and survive the failure of a minority of replicas. */
  readonly highWatermark: number
  /** The cluster's finalized level of `millrace.version`. It can rise at any time. */
  readonly featureLevel: number
  /** Whether the disk is nearly full. Appends still succeed. */
  readonly isLowOnSpace: boolean
  /** Whether the remaining disk space is reserved. See `HostedMachine.needsDiskSpace`. */
  readonly isOutOfSpace?: boolean
  /** The size that the log can reach before the disk is nearly full. Default: unlimited. */
  readonly capacityBytes?: number
  /** Whether the cluster is fenced. Appends still succeed; see `HostedMachine.isStoppedByFence`. */
  readonly isWriteFenced?: boolean
  /** Whether retention waits for the operator's release. `DecisionContext.expiryMs` is then 0. */
  readonly isRetentionHeld?: boolean
  /** Whether the cluster has a fence that allows links, for a failback. */
  readonly isFailingBack?: boolean
  /** Returns why an append would currently be rejected, or null if the log is writable. */
  rejection(): Rejection | null
  /**
   * Appends a batch, assigns its offsets and returns the new end offset. The log takes ownership of the
   * buffer. The `onCommit` callback never runs during this call.
   *
   * Throws on a disk error, in which case the batch may or may not have been written.
   */
  append(batch: Buffer): number
  /**
   * Checks with the other replicas that this broker was still the leader at the time of the call. Returns
   * null if there are no other replicas, so no check is needed.
   */
  confirmLeadership(): Promise<boolean> | null
  /**
   * Advances the log start offset to `offset`, which must be committed. Earlier records may be deleted later.
   */
  advanceStart(offset: number): void
  /** Sets the single callback that runs when the high watermark or the result of `rejection()` changes. */
  onCommit(callback: () => void): void
  /**
   * Reads about `bytesMax` of verified batches, starting with the one that contains `offset`. Resolves to no
   * batches if that one is deleted, unreadable or not written yet. The log reports its own errors.
   */
  read(offset: number, bytesMax: number): Promise<readonly Buffer[]>
  /**
   * Passes every batch in the log to `onBatch` in order, including uncommitted batches. A buffer is valid
   * only during the callback. Rejects with a TransientLogError if a retry may succeed.
   * `sliceBytes` limits how much is replayed per event loop iteration.
   */
  replay(onBatch: (batch: Buffer) => void, sliceBytes?: number): Promise<void>
}
