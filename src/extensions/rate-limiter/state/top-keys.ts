import type { ByteAccount } from '../../../base/byte-account.ts'

/** The busiest keys of a rate limit during the last `periodMs`, in descending order. */
export interface TopKeyList {
  readonly periodMs: number
  /** `override` is the key's own limit, if it has one. */
  readonly keys: readonly (KeyTotals & { readonly key: string; readonly override?: number | undefined })[]
}

const PERIOD_MS = 60_000

/** Tracks the busiest keys of a rate limit over the current and the previous minute. */
export class TopKeys {
  /** The current minute, counted from the epoch. */
  #period = 0
  #current: FrequentKeys
  #previous: FrequentKeys

  constructor(account: ByteAccount) {
    this.#current = new FrequentKeys(account)
    this.#previous = new FrequentKeys(account)
  }

  add(key: string, cost: number, isAllowed: boolean, nowMs: number): void {
    this.#rotate(nowMs)
    this.#current.add(key, cost, isAllowed)
  }

  list(by: keyof KeyTotals, nowMs: number): TopKeyList {
    this.#rotate(nowMs)
    const sums = new Map(this.#previous.entries())
    for (const [key, { used, rejected }] of this.#current.entries()) {
      const previous = sums.get(key)
      sums.set(key, { used: used + (previous?.used ?? 0), rejected: rejected + (previous?.rejected ?? 0) })
    }
    const keys = Array.from(sums, ([key, { used, rejected }]) => ({ key, used, rejected }))
      .filter((totals) => totals[by] > 0)
      .sort((a, b) => b[by] - a[by])
    return { periodMs: nowMs - (this.#period - 1) * PERIOD_MS, keys }
  }

  #rotate(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    if (period === this.#period) return
    if (period !== this.#period + 1) this.#current.clear()
    this.#period = period
    this.#previous.clear()
    const emptied = this.#previous
    this.#previous = this.#current
    this.#current = emptied
  }
}

/** The total units that a rate limit allowed (`used`) and rejected for one key. */
export interface KeyTotals {
  readonly used: number
  readonly rejected: number
}

interface Entry {
  used: number
  rejected: number
  /**
   * The key's score for staying in a rate limit's list of busiest keys: units `used` plus `rejected`, minus
   * the amounts subtracted in eviction rounds.
   */
  weight: number
}

const KEYS_MAX = 200
/**
 * Scratch buffer for finding the median weight of a rate limit's busiest keys, in order to evict the lighter
 * ones.
 */
const WEIGHTS = new Float64Array(KEYS_MAX)
/** Upper bound on an entry's memory use, excluding the key string. */
const ENTRY_BYTES = 128

/**
 * Tracks the heaviest keys in bounded memory. Every key with more than 1% of the total cost is present, and
 * is undercounted by at most 1% of the total. Based on Misra and Gries, "Finding repeated elements" (1982),
 * with batched eviction.
 */
class FrequentKeys {
  #keys = new Map<string, Entry>()
  readonly #account: ByteAccount
  #byteLength = 0
  /** The peak of `#byteLength`. Charging only that spares most new keys the accounting. */
  #chargedBytes = 0

  constructor(account: ByteAccount) {
    this.#account = account
  }

  add(key: string, cost: number, isAllowed: boolean): void {
    const entry = this.#keys.get(key) ?? this.#insert(key)
    if (entry === null) return
    entry[isAllowed ? 'used' : 'rejected'] += cost
    entry.weight += cost
  }

  entries(): Iterable<readonly [key: string, use: KeyTotals]> {
    return this.#keys.entries()
  }

  clear(): void {
    this.#keys.clear()
    this.#account.add(-this.#chargedBytes)
    this.#byteLength = 0
    this.#chargedBytes = 0
  }

  /** Adds an empty entry for a key. Returns null if the memory quota is exhausted. */
  #insert(key: string): Entry | null {
    if (this.#keys.size >= KEYS_MAX) this.#evictLightest()
    const missingBytes = this.#byteLength + entryBytes(key) - this.#chargedBytes
    if (missingBytes > 0) {
      if (!this.#account.fits(missingBytes)) return null
      this.#account.add(missingBytes)
      this.#chargedBytes += missingBytes
    }
    this.#byteLength += entryBytes(key)
    const entry = { used: 0, rejected: 0, weight: 0 }
    this.#keys.set(key, entry)
    return entry
  }

  /** Subtracts the median weight from every entry and evicts the entries that have no weight left. */
  #evictLightest(): void {
    let count = 0
    for (const { weight } of this.#keys.values()) WEIGHTS[count++] = weight
    const median = WEIGHTS.sort()[KEYS_MAX / 2]!
    // With many keys, few entries survive, so a new map is faster than deleting the others.
    const previous = this.#keys
    this.#keys = new Map()
    previous.forEach((entry, key) => {
      entry.weight -= median
      if (entry.weight > 0) this.#keys.set(key, entry)
      else this.#byteLength -= entryBytes(key)
    })
  }
}

function entryBytes(key: string): number {
  return ENTRY_BYTES + 2 * key.length
}
