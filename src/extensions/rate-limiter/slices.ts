import type { ByteAccount } from '../../base/byte-account.ts'

/** A part of what one key has left, which a broker may let pass by itself. */
interface Slice {
  readonly key: string
  readonly amount: number
  /** The end of the window that it is a part of; Infinity where windows slide. */
  readonly windowEndMs: number
  readonly givenMs: number
  /** The time at which it is taken for used, where its broker has not said what became of it. */
  readonly dueMs: number
}

/** The part of a limit that one broker can have: small, since it is lost with the broker. */
const SLICE_SHARE = 0.02

/** The most that one broker can have of a key in a limit of this size; 0: its leader decides alone. */
export function sliceMaxOf(size: number): number {
  return Math.floor(size * SLICE_SHARE)
}

/** The most slices of one limit that are out at a time. */
const SLICES_MAX = 10_000
/** The memory of a slice, without its key. */
const SLICE_BYTES = 250

/** The slices of a limit that brokers have and have not told of yet: so much of a key nobody else can use. In memory only. */
export class Slices {
  readonly #slices = new Map<number, Slice>()
  readonly #reserved = new Map<string, number>()
  readonly #memory: ByteAccount

  constructor(memory: ByteAccount) {
    this.#memory = memory
  }

  isFull(key: string): boolean {
    return this.#slices.size >= SLICES_MAX || !this.#memory.fits(SLICE_BYTES + key.length)
  }

  /** The part of a key that brokers have. */
  reserved(key: string): number {
    return this.#reserved.get(key) ?? 0
  }

  add(id: number, slice: Slice): void {
    this.end(id)
    this.#slices.set(id, slice)
    this.#memory.add(SLICE_BYTES + slice.key.length)
    this.#reserved.set(slice.key, this.reserved(slice.key) + slice.amount)
  }

  /** Ends a slice; null: nothing is known of it. */
  end(id: number): Slice | null {
    const slice = this.#slices.get(id)
    if (slice === undefined) return null
    this.#slices.delete(id)
    this.#memory.add(-SLICE_BYTES - slice.key.length)
    const left = this.reserved(slice.key) - slice.amount
    if (left === 0) this.#reserved.delete(slice.key)
    else this.#reserved.set(slice.key, left)
    return slice
  }

  /** Ends the oldest slice if it is due, or the clock was put back since it was given; null: it is not. */
  endDue(nowMs: number): Slice | null {
    for (const [id, { givenMs, dueMs }] of this.#slices)
      return dueMs <= nowMs || nowMs < givenMs ? this.end(id) : null
    return null
  }
}
