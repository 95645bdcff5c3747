import type { Segment } from './segment.ts'

const CAPACITY = 64

/**
 * A ring buffer of the offsets and file positions at which recent reads ended. Sequential consumers start
 * their next read there.
 */
export class ReadPositionCache {
  readonly #segments: (Segment | null)[] = new Array<Segment | null>(CAPACITY).fill(null)
  readonly #offsets = new Float64Array(CAPACITY).fill(-1)
  readonly #positions = new Float64Array(CAPACITY)
  #next = 0

  add(segment: Segment, offset: number, position: number): void {
    if (this.find(segment, offset) >= 0) return
    this.#segments[this.#next] = segment
    this.#offsets[this.#next] = offset
    this.#positions[this.#next] = position
    this.#next = (this.#next + 1) % CAPACITY
  }

  /** Returns the file position of the batch that starts at `offset`, or -1 if it is not cached. */
  find(segment: Segment, offset: number): number {
    const slot = this.#offsets.indexOf(offset)
    return slot >= 0 && this.#segments[slot] === segment ? this.#positions[slot]! : -1
  }

  clear(): void {
    this.#segments.fill(null)
    this.#offsets.fill(-1)
  }
}
