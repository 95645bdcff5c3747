/** Stands behind the keys that there were when somebody began to go through them. */
class End {}

/** Shared by all maps that were never written to, because an empty Map takes about 200 bytes. */
const EMPTY = new Map<never, never>()

/**
 * A map of keys with whole values that can be gone through, a few at a time, while they change: what a machine keeps its
 * state in, so that `HostedMachine.checkpoint` can say it again in slices.
 */
export class StateMap<Key extends string | number, Value> {
  #values: Map<Key | End, Value | undefined> = EMPTY
  #ends = 0

  get size(): number {
    return this.#values.size - this.#ends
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

  /** The entries, to be gone through at once. */
  *entries(): IterableIterator<[Key, Value]> {
    for (const [key, value] of this.#values) if (!(key instanceof End)) yield [key, value as Value]
  }

  /**
   * Every key that is there now and still is when it is its turn, with the value that it has then. Keys that come meanwhile
   * are left out, so that it ends. To be gone through at leisure, and to its end or `return`.
   */
  *entriesOfNow(): Generator<[Key, Value], void, undefined> {
    if (this.#values === EMPTY) return
    const end = new End()
    this.#values.set(end, undefined)
    this.#ends++
    try {
      for (const [key, value] of this.#values) {
        if (key === end) return
        if (!(key instanceof End)) yield [key, value as Value]
      }
    } finally {
      this.#values.delete(end)
      this.#ends--
    }
  }
}
