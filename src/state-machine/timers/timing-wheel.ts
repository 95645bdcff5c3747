import { TIMERS_PER_BLOCK } from './timer-block-store.ts'
import { NO_INDEX, type TimerTable } from './timer-table.ts'

const SLOT_BITS = 7
const SLOTS = 1 << SLOT_BITS
/**
 * The number of levels in the timing wheel. Their slot widths are 1 ms, 128 ms, 16 s, 35 min, 3.1 days, 1.1
 * years, 139 years and 17,800 years. Together they cover every safe integer.
 */
const LEVELS = 8
const WIDTHS_MS = Array.from({ length: LEVELS }, (_, level) => 2 ** (level * SLOT_BITS))
/** The lowest level whose slots are wide enough for their timers to be spilled to disk. */
const SPILL_LEVEL_MIN = 3
const SPILL_SLOT_MIN = SPILL_LEVEL_MIN * SLOTS
/** The number of timing wheel levels that each 28-bit half of a timestamp covers. */
const HALF_LEVELS = 4
const HALF_MS = 2 ** (HALF_LEVELS * SLOT_BITS)
/** The maximum number of timers that one `takeDue` call moves. This takes well under a millisecond. */
const MOVES_MAX = 1024

/**
 * A hierarchical timing wheel (Varghese and Lauck, "Hashed and Hierarchical Timing Wheels", SOSP 1987, scheme
 * 7).
 *
 * The highest base-128 digit in which a due time differs from the wheel's time selects the timer's level and
 * slot. When the wheel reaches that slot, the timer cascades to a lower level, so timers at lower levels are
 * always due first. Timers with the same due time fire in insertion order.
 */
export class TimingWheel {
  readonly #rows: TimerTable
  /** The last row of each slot. A slot's rows form a circular list in insertion order. */
  readonly #tails = new Int32Array(LEVELS * SLOTS).fill(NO_INDEX)
  /** A bitmap of the non-empty slots. */
  readonly #occupied = new Int32Array((LEVELS * SLOTS) / 32)
  readonly #spillableCounts = new Int32Array((LEVELS - SPILL_LEVEL_MIN) * SLOTS)
  #nowMs = 0
  #nowHigh = 0
  #nowLow = 0
  #count = 0
  /** The slot whose timers are being moved to lower levels, or NO_INDEX. */
  #cascadingSlot = NO_INDEX
  #cascadeEndMs = 0
  /**
   * Set when a far-future slot has filled another block that could be spilled to disk. The caller resets the
   * flag.
   */
  hasFullBlock = false

  constructor(rows: TimerTable, nowMs: number) {
    this.#rows = rows
    this.#advanceTo(nowMs)
  }

  /** The wheel's current time. Earlier timers have been removed and can no longer be added. */
  get nowMs(): number {
    return this.#nowMs
  }

  get count(): number {
    return this.#count
  }

  /**
   * A lower bound on the next due time. It is 0 while a slot is cascading, and infinity if the wheel is
   * empty.
   */
  get nextMs(): number {
    if (this.#cascadingSlot !== NO_INDEX) return 0
    const slot = this.#firstSlot()
    return slot === NO_INDEX ? Number.POSITIVE_INFINITY : this.startMs(slot)
  }

  /** Adds a timer. `dueMs` must be an integer that is not before `nowMs`. */
  add(dueMs: number, id: number): void {
    const isInCascadingSlot = this.#cascadingSlot !== NO_INDEX && dueMs < this.#cascadeEndMs
    this.#append(
      isInCascadingSlot ? this.#cascadingSlot : this.#slotOf(dueMs),
      this.#rows.allocate(dueMs, id),
    )
    this.#count++
  }

  /**
   * Removes the timers that are due by `untilMs` and appends their IDs to `ids` in time order, until it holds
   * `idsMax`. Returns true if no due timers remain. Otherwise call again: each call does bounded work and may
   * not have found any yet.
   */
  takeDue(untilMs: number, ids: number[], idsMax: number): boolean {
    let moves = 0
    while (ids.length < idsMax && moves < MOVES_MAX) {
      const slot = this.#cascadingSlot === NO_INDEX ? this.#firstSlot() : this.#cascadingSlot
      if (this.#cascadingSlot === NO_INDEX) {
        const startMs = slot === NO_INDEX ? Number.POSITIVE_INFINITY : this.startMs(slot)
        this.#advanceTo(Math.min(startMs, untilMs))
        if (startMs > untilMs) return true
        if (slot >= SLOTS) {
          this.#cascadingSlot = slot
          this.#cascadeEndMs = startMs + widthMs(slot)
        }
      }
      if (slot < SLOTS) {
        const row = this.#takeFirst(slot)
        ids.push(this.#rows.id(row))
        this.#rows.free(row)
        this.#count--
      } else {
        const row = this.#takeFirst(slot)
        this.#append(this.#slotOf(this.#rows.dueMs(row)), row)
        if (this.#tails[slot] === NO_INDEX) this.#cascadingSlot = NO_INDEX
      }
      moves++
    }
    return false
  }

  /**
   * Returns a far-future slot that starts at or after `fromMs` and holds more than one block of timers, or
   * NO_INDEX if there is none.
   */
  findSpillableSlot(fromMs: number): number {
    for (let slot = SPILL_SLOT_MIN; slot < this.#tails.length; slot++) {
      const hasFullBlock = this.#spillableCounts[slot - SPILL_SLOT_MIN]! > TIMERS_PER_BLOCK
      if (hasFullBlock && slot !== this.#cascadingSlot && this.startMs(slot) >= fromMs) return slot
    }
    return NO_INDEX
  }

  /** Returns the start time of a slot that the wheel has not passed yet. */
  startMs(slot: number): number {
    const slotMs = widthMs(slot)
    const rotationMs = slotMs * SLOTS
    return Math.floor(this.#nowMs / rotationMs) * rotationMs + (slot & (SLOTS - 1)) * slotMs
  }

  /** Fills `block` with the first timers of a slot, as pairs of due time and ID. */
  copyFirst(slot: number, block: Float64Array): void {
    let row = this.#rows.next(this.#tails[slot]!)
    for (let index = 0; index < block.length; index += 2) {
      block[index] = this.#rows.dueMs(row)
      block[index + 1] = this.#rows.id(row)
      row = this.#rows.next(row)
    }
  }

  dropFirst(slot: number, count: number): void {
    for (let dropped = 0; dropped < count; dropped++) this.#rows.free(this.#takeFirst(slot))
    this.#count -= count
  }

  /** Reinserts a block of spilled timers at the front of their slot. */
  restore(block: Float64Array): void {
    const slot = this.#slotOf(block[0]!)
    for (let index = block.length - 2; index >= 0; index -= 2) {
      const last = this.#tails[slot]!
      this.#append(slot, this.#rows.allocate(block[index]!, block[index + 1]!))
      // Keeping the old tail makes the appended row the head of the circular list.
      if (last !== NO_INDEX) this.#tails[slot] = last
    }
    this.#count += block.length / 2
  }

  #advanceTo(nowMs: number): void {
    if (nowMs <= this.#nowMs) return
    this.#nowMs = nowMs
    this.#nowHigh = Math.floor(nowMs / HALF_MS)
    this.#nowLow = nowMs % HALF_MS
  }

  #slotOf(dueMs: number): number {
    const high = Math.floor(dueMs / HALF_MS)
    if (high !== this.#nowHigh) return slotOfHalf(high, this.#nowHigh) + HALF_LEVELS * SLOTS
    return slotOfHalf(dueMs - high * HALF_MS, this.#nowLow)
  }

  /**
   * Returns the earliest non-empty slot. That slot has the lowest index, because the slots that the wheel has
   * passed are empty.
   */
  #firstSlot(): number {
    for (let word = 0; word < this.#occupied.length; word++) {
      const bits = this.#occupied[word]!
      if (bits !== 0) return 32 * word + 31 - Math.clz32(bits & -bits)
    }
    return NO_INDEX
  }

  #append(slot: number, row: number): void {
    const last = this.#tails[slot]!
    if (last === NO_INDEX) {
      this.#rows.link(row, row)
      this.#occupied[slot >> 5]! |= 1 << (slot & 31)
    } else {
      this.#rows.link(row, this.#rows.next(last))
      this.#rows.link(last, row)
    }
    this.#tails[slot] = row
    if (slot < SPILL_SLOT_MIN) return
    const count = ++this.#spillableCounts[slot - SPILL_SLOT_MIN]!
    if (count > TIMERS_PER_BLOCK && count % TIMERS_PER_BLOCK === 1) this.hasFullBlock = true
  }

  #takeFirst(slot: number): number {
    const last = this.#tails[slot]!
    const first = this.#rows.next(last)
    if (first === last) {
      this.#tails[slot] = NO_INDEX
      this.#occupied[slot >> 5]! &= ~(1 << (slot & 31))
    } else this.#rows.link(last, this.#rows.next(first))
    if (slot >= SPILL_SLOT_MIN) this.#spillableCounts[slot - SPILL_SLOT_MIN]!--
    return first
  }
}

function widthMs(slot: number): number {
  return WIDTHS_MS[slot >> SLOT_BITS]!
}

/**
 * Returns the slot for the highest digit in which two 28-bit times differ, or for the lowest digit if they
 * are equal.
 */
function slotOfHalf(due: number, now: number): number {
  const level = Math.floor((31 - Math.clz32((due ^ now) | 1)) / SLOT_BITS)
  return level * SLOTS + ((due >> (level * SLOT_BITS)) & (SLOTS - 1))
}
