/** A sentinel key that follows all keys that existed when an iteration started. */
class EndMarker {}

/**
 * The empty map shared by every `StateMap` that was never written to, because an empty Map takes about 200
 * bytes.
 */
const EMPTY = new Map<never, never>()

/**
 * A map that can be iterated incrementally while it is modified. State machines store their state in it so
 * that they can write a checkpoint in slices.
 */
export class StateMap<Key extends string | number, Value> {
  #values: Map<Key | EndMarker, Value | undefined> = EMPTY
  #markerCount = 0

  get size(): number {
    return this.#values.size - this.#markerCount
  }

  has(key: Key): boolean {
    return this.#values.has(key)
  }

  get(key: Key): Value | undefined {
    return this.#values.get(key)
  }

  set(key: Key, value: Value): void {
    if (this.#values === EMPTY) this.#values = new Map()
    this.#values.set(key, value)
  }

  delete(key: Key): boolean {
    return this.#values.delete(key)
  }

  /** Yields all entries. Consume the iterator synchronously. */
  *entries(): IterableIterator<[Key, Value]> {
    for (const [key, value] of this.#values) if (!(key instanceof EndMarker)) yield [key, value as Value]
  }

  /** Calls `visit` with each value. For a scan of a large map, this is several times faster than `entries`. */
  forEachValue(visit: (value: Value) => void): void {
    for (const value of this.#values.values()) if (value !== undefined) visit(value)
  }

  /**
   * Yields each key that existed when the iteration started and has not been deleted since, with its current
   * value. Keys added later are skipped, so the iteration always ends. The caller may pause between entries,
   * but must exhaust the iterator or call `return`.
   */
  *checkpointEntries(): Generator<[Key, Value], void, undefined> {
    if (this.#values === EMPTY) return
    const end = new EndMarker()
    this.#values.set(end, undefined)
    this.#markerCount++
    try {
      for (const [key, value] of this.#values) {
        if (key === end) return
        if (!(key instanceof EndMarker)) yield [key, value as Value]
      }
    } finally {
      this.#values.delete(end)
      this.#markerCount--
    }
  }
}
