const SLAB_BITS = 10
const SLAB_ROWS = 1 << SLAB_BITS
const SLAB_MASK = SLAB_ROWS - 1

/** The sentinel for a missing timer table row or timing wheel slot. */
export const NO_INDEX = -1

/**
 * A fixed-size group of timer rows. `nextRows` links free rows into a free list, and allocated rows into the
 * caller's lists.
 */
interface Slab {
  readonly dueTimesMs: Float64Array
  readonly ids: Float64Array
  readonly nextRows: Int32Array
  firstFree: number
  usedCount: number
}

/**
 * Stores timers in typed arrays, at 20 bytes per row and 1,024 rows per slab. Growing the table copies
 * nothing, and a million timers add no garbage collection work. An empty slab is released unless it is the
 * only one with free rows.
 */
export class TimerTable {
  readonly #slabs: (Slab | null)[] = []
  /** The indexes of the slabs that have free rows. */
  readonly #slabsWithSpace: number[] = []
  /** The indexes of released slabs, for reuse. */
  readonly #releasedSlabs: number[] = []

  allocate(dueMs: number, id: number): number {
    const slabIndex = this.#slabsWithSpace.at(-1) ?? this.#allocateSlab()
    const slab = this.#slabs[slabIndex]!
    const index = slab.firstFree
    slab.firstFree = slab.nextRows[index]!
    slab.dueTimesMs[index] = dueMs
    slab.ids[index] = id
    if (++slab.usedCount === SLAB_ROWS) this.#slabsWithSpace.pop()
    return (slabIndex << SLAB_BITS) | index
  }

  free(row: number): void {
    const slabIndex = row >> SLAB_BITS
    const slab = this.#slabs[slabIndex]!
    slab.nextRows[row & SLAB_MASK] = slab.firstFree
    slab.firstFree = row & SLAB_MASK
    if (slab.usedCount-- === SLAB_ROWS) this.#slabsWithSpace.push(slabIndex)
    if (slab.usedCount > 0 || this.#slabsWithSpace.length === 1) return
    this.#slabsWithSpace.splice(this.#slabsWithSpace.indexOf(slabIndex), 1)
    this.#slabs[slabIndex] = null
    this.#releasedSlabs.push(slabIndex)
  }

  dueMs(row: number): number {
    return this.#slabs[row >> SLAB_BITS]!.dueTimesMs[row & SLAB_MASK]!
  }

  id(row: number): number {
    return this.#slabs[row >> SLAB_BITS]!.ids[row & SLAB_MASK]!
  }

  next(row: number): number {
    return this.#slabs[row >> SLAB_BITS]!.nextRows[row & SLAB_MASK]!
  }

  link(row: number, next: number): void {
    this.#slabs[row >> SLAB_BITS]!.nextRows[row & SLAB_MASK] = next
  }

  #allocateSlab(): number {
    const nextRows = new Int32Array(SLAB_ROWS)
    for (let index = 0; index < SLAB_ROWS; index++) nextRows[index] = index + 1
    const slabIndex = this.#releasedSlabs.pop() ?? this.#slabs.length
    this.#slabs[slabIndex] = {
      dueTimesMs: new Float64Array(SLAB_ROWS),
      ids: new Float64Array(SLAB_ROWS),
      nextRows,
      firstFree: 0,
      usedCount: 0,
    }
    this.#slabsWithSpace.push(slabIndex)
    return slabIndex
  }
}
