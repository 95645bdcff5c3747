import { rethrowAssertion } from '../../base/assert.ts'
import { readByteSource } from '../../base/byte-source.ts'
import type { SliceQueue } from '../../base/time-slice.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { BATCH_HEADER_BYTES, batchBytes, isBatchCrcValid } from '../../protocol/record-batch.ts'
import { LeadershipLostError, type MachineLog, TransientLogError } from '../../state-machine/machine-log.ts'
import type { Rejection } from '../../state-machine/state-machine.ts'
import {
  asStorageError,
  isCorruptOrUnreadable,
  isResourceExhaustion,
  StorageError,
} from '../../storage/files/storage-error.ts'
import { createVerifiedWalk } from '../../storage/log/batch-header-scan.ts'
import type { LogTrimmer } from './log-trimmer.ts'
import type { Partition } from './partition.ts'
import { NO_EPOCH } from './replica.ts'

/** Thrown if the partition rejects an append although the preceding check allowed it. */
class AppendRejectedError extends Error {
  override readonly name = 'AppendRejectedError'
}

/** The objects that the logs of all state machines of a broker share. */
interface SharedLogServices {
  readonly trimmer: LogTrimmer
  /** A failover loads dozens of state machines at once. Their replays take turns. */
  readonly replaySlices: SliceQueue
  /** Returns the cluster's finalized level of `millrace.version`. */
  readonly featureLevel: () => number
}

/** Adapts a partition of an internal topic to serve as a state machine's log, for one leader epoch. */
export class StateMachinePartition implements MachineLog {
  readonly #partition: Partition
  readonly #trimmer: LogTrimmer
  readonly #replaySlices: SliceQueue
  readonly #featureLevel: () => number
  readonly leaderEpoch: number
  /**
   * The commit callback of the current state machine. Only one is stored, so that discarded state machines
   * are not retained.
   */
  #commitCallback: () => void = () => {}

  constructor(partition: Partition, { trimmer, replaySlices, featureLevel }: SharedLogServices) {
    this.#featureLevel = featureLevel
    this.#trimmer = trimmer
    this.#replaySlices = replaySlices
    this.#partition = partition
    this.leaderEpoch = partition.replica.leaderEpoch
    // The replica outlives this leadership, and its listener would keep the whole state machine in memory.
    const unsubscribe = partition.replica.onCommit(() => {
      if (this.rejection() === 'not-leader') unsubscribe()
      this.#commitCallback()
    })
  }

  get startOffset(): number {
    return this.#trimmer.startOffsetOf(this.#partition)
  }

  get endOffset(): number {
    return this.#partition.log.endOffset
  }

  get highWatermark(): number {
    return this.#partition.replica.highWatermark
  }

  get featureLevel(): number {
    return this.#featureLevel()
  }

  get isRetentionHeld(): boolean {
    return this.#partition.isRetentionHeld()
  }

  get isOutOfSpace(): boolean {
    return this.#partition.log.isOutOfSpace
  }

  get isLowOnSpace(): boolean {
    return this.#partition.log.isLowOnSpace
  }

  get isWriteFenced(): boolean {
    return this.#partition.isWriteFenced()
  }

  get isFailingBack(): boolean {
    return this.isWriteFenced && !this.#partition.isFullyFenced()
  }

  get capacityBytes(): number {
    const { log } = this.#partition
    return log.sizeBytes + log.spareDiskBytes
  }

  rejection(): Rejection | null {
    const partition = this.#partition
    if (partition.replica.leaderEpoch !== this.leaderEpoch || partition.replica.checkLeader(NO_EPOCH) !== 0)
      return 'not-leader'
    if (partition.log.replica.isRejecting) return 'unavailable'
    const isSteppingDown = partition.isDraining || partition.replica.isResigning
    return isSteppingDown || partition.log.appendRejection() !== null ? 'unavailable' : null
  }

  append(batch: Buffer): number {
    const appended = this.#partition.appendInternal(batch)
    if ('endOffset' in appended) return appended.endOffset
    const message = `${this.#partition.topic}-${this.#partition.index}: ${appended.message}`
    throw appended.errorCode === ERROR_CODES.NOT_LEADER_OR_FOLLOWER
      ? new LeadershipLostError(message)
      : new AppendRejectedError(message)
  }

  confirmLeadership(): Promise<boolean> | null {
    return this.#partition.replica.confirmLeadership()
  }

  advanceStart(offset: number): void {
    this.#trimmer.trim(this.#partition, offset)
  }

  onCommit(callback: () => void): void {
    this.#commitCallback = callback
  }

  async read(offset: number, bytesMax: number): Promise<readonly Buffer[]> {
    const { log } = this.#partition
    const batches: Buffer[] = []
    try {
      const read = await log.read(offset, bytesMax, log.endOffset, true, () => false)
      if ('outOfRange' in read) return []
      for (let rest = await readByteSource(read.source); rest.length > 0; ) {
        const byteLength = rest.length < BATCH_HEADER_BYTES ? 0 : batchBytes(rest, 0)
        if (byteLength < BATCH_HEADER_BYTES || byteLength > rest.length || !isBatchCrcValid(rest, 0))
          throw new StorageError('corrupt', log.segmentPathOf(offset), 'the batch fails its CRC check')
        batches.push(rest.subarray(0, byteLength))
        rest = rest.subarray(byteLength)
      }
    } catch (error) {
      rethrowAssertion(error)
      if (this.rejection() !== 'not-leader') this.#partition.reportReadError(asStorageError(error, log.path))
    }
    return batches
  }

  async replay(onBatch: (batch: Buffer) => void, sliceBytes?: number): Promise<void> {
    try {
      await this.#replay(onBatch, sliceBytes)
    } catch (error) {
      if (isCorruptOrUnreadable(error)) this.#partition.reportReadError(error)
      // Another replica can repair the log while this broker remains its leader.
      const isRepairable = isCorruptOrUnreadable(error) && this.#partition.log.replica.hasOtherVoters
      throw isResourceExhaustion(error) || isRepairable
        ? new TransientLogError(error.message, { cause: error })
        : error
    }
  }

  async #replay(onBatch: (batch: Buffer) => void, sliceBytes?: number): Promise<void> {
    const { log } = this.#partition
    // Appends from the previous state machine may still be queued, and must be replayed too. On a full disk,
    // this waits for space.
    await log.flushAll()
    const { startOffset } = this
    const { purgeCount } = log.batches
    await log.forEachBatchFrom(
      startOffset,
      (buffer, position) => {
        onBatch(buffer.subarray(position, position + batchBytes(buffer, position)))
      },
      createVerifiedWalk({ readBytes: sliceBytes, slices: this.#replaySlices }),
    )
    // The replay may have read a value and then missed the record that deletes it.
    const hasChanged = this.startOffset !== startOffset || log.batches.purgeCount !== purgeCount
    if (hasChanged && this.rejection() !== 'not-leader')
      throw new TransientLogError('records were deleted from the log while it was replayed')
  }
}
