import { getOrCreate } from '../../base/collections.ts'
import { calendarMs, type Environment } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { TIMER_BLOCK_BYTES, TIMERS_PER_BLOCK, type TimerBlockStore } from './timer-block-store.ts'
import { NO_INDEX } from './timer-table.ts'
import type { TimingWheel } from './timing-wheel.ts'

/** A timing wheel slot that starts within this time is not spilled, because it would soon be read back. */
const SPILL_HORIZON_MS = 30 * 60_000
/** How long before a timing wheel slot starts its spilled timers are read back from disk. */
const READ_AHEAD_MS = 60_000
/** How long spilling pauses after a failed write. */
const WRITE_RETRY_MS = 60_000

interface SpilledTimersOptions {
  readonly wheel: TimingWheel
  readonly blocks: TimerBlockStore
  readonly environment: Environment
  /** Called after timers were spilled to disk or reloaded, which changes `loadedUntilMs` and `wakeMs`. */
  onTransferred(): void
  /** Called if a block cannot be read back, so its timers are lost. */
  onLost(): void
}

/**
 * Spills far-future timers from a timing wheel to disk, one full block at a time, and reloads them before
 * their slot starts. At least one timer of each slot stays in the wheel. If a write fails, the timers stay in
 * memory.
 */
export class SpilledTimers {
  readonly #options: SpilledTimersOptions
  /** Maps the start time of a slot to the IDs of its spilled blocks, in insertion order. */
  readonly #blockIdsBySlot = new Map<number, number[]>()
  /** The start time of the earliest slot that has spilled blocks. */
  #firstMs = Number.POSITIVE_INFINITY
  #blockCount = 0
  #writeRetryAtMs = 0
  #isTransferring = false
  #isReading = false
  #isClosed = false

  constructor(options: SpilledTimersOptions) {
    this.#options = options
  }

  get count(): number {
    return this.#blockCount * TIMERS_PER_BLOCK
  }

  /** All timers that are due up to this wall-clock time are in memory. */
  get loadedUntilMs(): number {
    return this.#firstMs - 1
  }

  /** The wall-clock time at which to call `transfer` next, or infinity while a transfer is running. */
  get wakeMs(): number {
    return this.#isTransferring ? Number.POSITIVE_INFINITY : this.#firstMs - READ_AHEAD_MS
  }

  /**
   * Starts a background task, if needed, that reloads the timers that are due soon and then spills full
   * blocks.
   */
  transfer(): void {
    const { wheel, environment } = this.#options
    if (!this.#isTransferring && (wheel.hasFullBlock || this.wakeMs <= calendarMs(environment)))
      void this.#transfer()
  }

  /** Frees all spilled blocks. */
  close(): void {
    this.#isClosed = true
    for (const [startMs, blockIds] of this.#blockIdsBySlot) {
      // The last block of the earliest slot is being read, and `#read` frees it.
      if (this.#isReading && startMs === this.#firstMs) blockIds.pop()
      for (const blockId of blockIds) this.#options.blocks.free(blockId)
    }
    this.#blockIdsBySlot.clear()
  }

  async #transfer(): Promise<void> {
    const { wheel, environment, onTransferred } = this.#options
    this.#isTransferring = true
    const timeSlice = new TimeSlice(environment)
    const block = new Float64Array(2 * TIMERS_PER_BLOCK)
    while (!this.#isClosed) {
      if (this.#firstMs - READ_AHEAD_MS <= calendarMs(environment)) await this.#read(block)
      else {
        const slot = this.#slotToWrite()
        if (slot === NO_INDEX) break
        await this.#write(slot, wheel.startMs(slot), block)
      }
      if (timeSlice.isExpired) await timeSlice.next()
    }
    this.#isTransferring = false
    if (!this.#isClosed) onTransferred()
  }

  #slotToWrite(): number {
    const { wheel, environment } = this.#options
    const canWrite = wheel.hasFullBlock && environment.monotonicMs() >= this.#writeRetryAtMs
    const fromMs = Math.max(wheel.nowMs, calendarMs(environment)) + SPILL_HORIZON_MS
    const slot = canWrite ? wheel.findSpillableSlot(fromMs) : NO_INDEX
    // The wheel sets the flag again when another block fills.
    if (slot === NO_INDEX) wheel.hasFullBlock = false
    return slot
  }

  /**
   * Spills one block of a slot. The timers stay in the wheel until the write completes, so they can still
   * fire if the clock jumps forward.
   */
  async #write(slot: number, startMs: number, block: Float64Array): Promise<void> {
    const { wheel, blocks, environment } = this.#options
    wheel.copyFirst(slot, block)
    const blockId = await blocks.write(bytesOf(block))
    if (blockId === null) {
      this.#writeRetryAtMs = environment.monotonicMs() + WRITE_RETRY_MS
      return
    }
    if (this.#isClosed || wheel.nowMs >= startMs) {
      blocks.free(blockId)
      return
    }
    wheel.dropFirst(slot, TIMERS_PER_BLOCK)
    getOrCreate(this.#blockIdsBySlot, startMs, () => []).push(blockId)
    this.#firstMs = Math.min(this.#firstMs, startMs)
    this.#blockCount++
  }

  /** Reloads the last block of the earliest spilled slot into the wheel. */
  async #read(block: Float64Array): Promise<void> {
    const { wheel, blocks, onTransferred, onLost } = this.#options
    const blockIds = this.#blockIdsBySlot.get(this.#firstMs)!
    const blockId = blockIds.at(-1)!
    this.#isReading = true
    const isRead = await blocks.read(blockId, bytesOf(block))
    this.#isReading = false
    blocks.free(blockId)
    if (this.#isClosed) return
    blockIds.pop()
    this.#blockCount--
    if (!isRead) {
      onLost()
      return
    }
    wheel.restore(block)
    if (blockIds.length > 0) return
    this.#blockIdsBySlot.delete(this.#firstMs)
    this.#firstMs = Number.POSITIVE_INFINITY
    for (const startMs of this.#blockIdsBySlot.keys()) this.#firstMs = Math.min(this.#firstMs, startMs)
    onTransferred()
  }
}

function bytesOf(block: Float64Array): Buffer {
  return Buffer.from(block.buffer, 0, TIMER_BLOCK_BYTES)
}
