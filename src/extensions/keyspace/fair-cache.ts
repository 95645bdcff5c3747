import { getOrCreate } from '../../base/collections.ts'

interface Share<Value> {
  bytes: number
  /** Ordered from the least to the most recently set. */
  readonly entries: Map<string, { readonly value: Value; readonly bytes: number }>
}

/**
 * A map per user, with a limit on the total size. When full, it evicts the oldest entry of the user that holds
 * the most bytes, so one user cannot displace the entries of the others.
 */
export class FairCache<Value> {
  readonly #bytesMax: number
  readonly #onEvicted: (value: Value) => void
  readonly #shares = new Map<string, Share<Value>>()
  #bytes = 0

  constructor(bytesMax: number, onEvicted: (value: Value) => void = () => {}) {
    this.#bytesMax = bytesMax
    this.#onEvicted = onEvicted
  }

  get isEmpty(): boolean {
    return this.#shares.size === 0
  }

  get(user: string, key: string): Value | undefined {
    return this.#shares.get(user)?.entries.get(key)?.value
  }

  /** Adds or replaces an entry. The new entry itself is evicted if it does not fit. */
  set(user: string, key: string, value: Value, bytes: number): void {
    this.delete(user, key)
    const share = getOrCreate(this.#shares, user, () => ({ bytes: 0, entries: new Map() }))
    share.entries.set(key, { value, bytes })
    share.bytes += bytes
    this.#bytes += bytes
    while (this.#bytes > this.#bytesMax) {
      const [largest, { entries }] = [...this.#shares].reduce((a, b) => (b[1].bytes > a[1].bytes ? b : a))
      this.#onEvicted(this.delete(largest, entries.keys().next().value!)!)
    }
  }

  /** Removes an entry and returns its value. */
  delete(user: string, key: string): Value | undefined {
    const share = this.#shares.get(user)
    const entry = share?.entries.get(key)
    if (share === undefined || entry === undefined) return undefined
    share.entries.delete(key)
    share.bytes -= entry.bytes
    this.#bytes -= entry.bytes
    if (share.entries.size === 0) this.#shares.delete(user)
    return entry.value
  }

  deleteUser(user: string): void {
    this.#bytes -= this.#shares.get(user)?.bytes ?? 0
    this.#shares.delete(user)
  }

  *values(): Generator<Value, void, undefined> {
    for (const { entries } of this.#shares.values()) for (const { value } of entries.values()) yield value
  }
}
