import type { Segment } from './segment.ts'

/**
 * An LRU cache that limits the memory used by the indexes of sealed segments. All logs of a broker share it.
 */
export class SegmentIndexCache {
  readonly #indexBytesMax: number
  readonly #bytesBySegment = new Map<Segment, number>()
  #indexBytes = 0

  constructor(indexBytesMax: number) {
    this.#indexBytesMax = indexBytesMax
  }

  /**
   * Marks a sealed segment as most recently used, and evicts other segments' indexes if the cache is over its
   * limit.
   */
  touch(segment: Segment): void {
    this.remove(segment)
    const bytes = segment.indexBytes
    this.#bytesBySegment.set(segment, bytes)
    this.#indexBytes += bytes
    for (const oldest of this.#bytesBySegment.keys()) {
      if (this.#indexBytes <= this.#indexBytesMax || oldest === segment) break
      this.remove(oldest)
      oldest.unloadIndexes()
    }
  }

  /** Stops tracking a segment, for example because it was deleted or became active again. */
  remove(segment: Segment): void {
    const bytes = this.#bytesBySegment.get(segment)
    if (bytes === undefined) return
    this.#bytesBySegment.delete(segment)
    this.#indexBytes -= bytes
  }
}
