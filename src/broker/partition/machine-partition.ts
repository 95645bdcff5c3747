import { AssertionError } from '../../base/assert.ts'
import type { Refusal } from '../../machine/machine.ts'
import { LogLackError, LogLeftError, type MachineLog } from '../../machine/machine-log.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { isLack, isUnreadable } from '../../storage/files/storage-error.ts'
import type { Partition } from './partition.ts'
import { NO_EPOCH } from './replica.ts'

/** The error of an append that was refused although it had been allowed a moment before. */
class AppendRefusedError extends Error {
  override readonly name = 'AppendRefusedError'
}

/** A partition of an internal topic as the log of a machine, for as long as this leadership lasts. */
export class MachinePartition implements MachineLog {
  readonly #partition: Partition
  readonly leaderEpoch: number
  /** The callback of the machine that there is now: one that was dropped is not kept for it. */
  #committed: () => void = () => {}

  constructor(partition: Partition) {
    this.#partition = partition
    this.leaderEpoch = partition.replica.leaderEpoch
    // The replica outlives this leadership, and its listener would keep the whole state machine in memory.
    const unsubscribe = partition.replica.onCommit(() => {
      if (this.refusal() === 'not-leader') unsubscribe()
      this.#committed()
    })
  }

  get startOffset(): number {
    return this.#partition.log.startOffset
  }

  get endOffset(): number {
    return this.#partition.log.endOffset
  }

  get highWatermark(): number {
    return this.#partition.replica.highWatermark
  }

  refusal(): Refusal | null {
    const partition = this.#partition
    if (partition.replica.leaderEpoch !== this.leaderEpoch || partition.replica.checkLeader(NO_EPOCH) !== 0)
      return 'not-leader'
    const isEnding = partition.isDraining || partition.replica.isResigning
    return isEnding || partition.log.refusal() !== null ? 'unavailable' : null
  }

  append(batch: Buffer): number {
    const appended = this.#partition.appendOwn(batch)
    if ('endOffset' in appended) return appended.endOffset
    const message = `${this.#partition.topic}-${this.#partition.index}: ${appended.message}`
    throw appended.errorCode === ERROR_CODES.NOT_LEADER_OR_FOLLOWER
      ? new LogLeftError(message)
      : new AppendRefusedError(message)
  }

  confirmLeadership(): Promise<boolean> | null {
    return this.#partition.replica.confirmLeadership()
  }

  advanceStart(offset: number): void {
    // What can't be cut off now is with the next checkpoint; the log says itself what is wrong with it.
    this.#partition.replica.deleteBefore(offset).catch((error: unknown) => {
      if (error instanceof AssertionError) throw error
    })
  }

  onCommit(callback: () => void): void {
    this.#committed = callback
  }

  async replay(each: (batch: Buffer) => void): Promise<void> {
    try {
      await this.#replay(each)
    } catch (error) {
      if (isUnreadable(error)) this.#partition.readFailed(error)
      // Another replica can repair the log while this broker remains its leader.
      const isRepairable = isUnreadable(error) && this.#partition.log.replica.hasOtherVoters
      throw isLack(error) || isRepairable ? new LogLackError(error.message, { cause: error }) : error
    }
  }

  async #replay(each: (batch: Buffer) => void): Promise<void> {
    const { log } = this.#partition
    // What a machine before has appended may still be queued, and will be in the log: on a full disk, when there is room.
    await log.flushAll()
    const { startOffset } = log
    const { purgeCount } = log.batches
    await log.forEachBatchFrom(startOffset, (buffer, position) => {
      each(buffer.subarray(position, position + batchBytes(buffer, position)))
    })
    // The replay may have read a value and then missed the record that deletes it.
    const hasChanged = log.startOffset !== startOffset || log.batches.purgeCount !== purgeCount
    if (hasChanged && this.refusal() !== 'not-leader')
      throw new LogLackError('records were deleted from the log while it was replayed')
  }
}
