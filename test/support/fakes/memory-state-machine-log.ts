import { partitionPoint } from '../../../src/base/collections.ts'
import { RELEASE_LEVEL_MAX } from '../../../src/base/format-version.ts'
import { batchNextOffset, batchRecordCount, stampBatch } from '../../../src/protocol/record-batch.ts'
import type { MachineLog } from '../../../src/state-machine/machine-log.ts'
import type { Rejection } from '../../../src/state-machine/state-machine.ts'

/** An in-memory state machine log whose commits the test controls. */
export class MemoryMachineLog implements MachineLog {
  featureLevel: number = RELEASE_LEVEL_MAX
  readonly batches: Buffer[] = []
  readonly leaderEpoch = 0
  isLowOnSpace = false
  highWatermark = 0
  startOffset = 0
  /** The result of `confirmLeadership`, or null if there are no other replicas to confirm with. */
  confirmation: Promise<boolean> | null = null
  endOffset = 0
  /** Commits every append at once. */
  isAutoCommitting: boolean
  /** The next append throws it. */
  appendError: Error | null = null
  #rejection: Rejection | null = null
  #callback: () => void = () => {}

  constructor(options: { batches?: readonly Buffer[]; isAutoCommitting?: boolean } = {}) {
    this.isAutoCommitting = options.isAutoCommitting ?? true
    for (const batch of options.batches ?? []) this.batches.push(batch)
    const last = this.batches.at(-1)
    this.endOffset = last === undefined ? 0 : batchNextOffset(last, 0)
    if (this.isAutoCommitting) this.highWatermark = this.endOffset
  }

  rejection(): Rejection | null {
    return this.#rejection
  }

  append(batch: Buffer): number {
    if (this.appendError !== null) throw this.appendError
    stampBatch(batch, 0, this.endOffset, 0)
    this.batches.push(batch)
    this.endOffset += batchRecordCount(batch, 0)
    if (this.isAutoCommitting) this.highWatermark = this.endOffset
    return this.endOffset
  }

  onCommit(callback: () => void): void {
    this.#callback = callback
  }

  confirmLeadership(): Promise<boolean> | null {
    return this.confirmation
  }

  async read(offset: number): Promise<readonly Buffer[]> {
    const batch =
      this.batches[partitionPoint(this.batches, (earlier) => batchNextOffset(earlier, 0) <= offset)]
    return batch === undefined || offset < this.startOffset ? [] : [batch]
  }

  advanceStart(offset: number): void {
    this.startOffset = offset
  }

  /** Returns the batches from `startOffset` on. */
  liveBatches(): readonly Buffer[] {
    return this.batches.filter((batch) => batchNextOffset(batch, 0) > this.startOffset)
  }

  async replay(each: (batch: Buffer) => void): Promise<void> {
    for (const batch of this.liveBatches()) each(batch)
  }

  /** Moves the high watermark up to `offset`. */
  commitTo(offset: number = this.endOffset): void {
    this.highWatermark = offset
    this.#callback()
  }

  /** Rejects appends from now on, or accepts them again if `rejection` is null. */
  setRejection(rejection: Rejection | null): void {
    this.#rejection = rejection
    this.#callback()
  }
}
