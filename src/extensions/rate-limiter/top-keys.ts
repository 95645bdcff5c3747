import type { ByteAccount } from '../../base/byte-account.ts'
import { FrequentKeys, type KeyUse } from './frequent-keys.ts'

/** The keys that had most of a limit in the last `overMs`, the first of them first. */
export interface TopList {
  readonly overMs: number
  readonly keys: readonly (KeyUse & { readonly key: string })[]
}

const PERIOD_MS = 60_000

/** The use of a limit by its most frequent keys, in this minute and the one before. */
export class TopKeys {
  /** The number of this minute. */
  #period = 0
  #now: FrequentKeys
  #before: FrequentKeys

  constructor(account: ByteAccount) {
    this.#now = new FrequentKeys(account)
    this.#before = new FrequentKeys(account)
  }

  add(key: string, cost: number, isAllowed: boolean, nowMs: number): void {
    this.#turnTo(nowMs)
    this.#now.add(key, cost, isAllowed)
  }

  list(by: keyof KeyUse, nowMs: number): TopList {
    this.#turnTo(nowMs)
    const sums = new Map(this.#before.entries())
    for (const [key, { used, rejected }] of this.#now.entries()) {
      const before = sums.get(key)
      sums.set(key, { used: used + (before?.used ?? 0), rejected: rejected + (before?.rejected ?? 0) })
    }
    const keys = Array.from(sums, ([key, { used, rejected }]) => ({ key, used, rejected }))
      .filter((one) => one[by] > 0)
      .sort((one, other) => other[by] - one[by])
    return { overMs: nowMs - (this.#period - 1) * PERIOD_MS, keys }
  }

  #turnTo(nowMs: number): void {
    const period = Math.floor(nowMs / PERIOD_MS)
    if (period === this.#period) return
    if (period !== this.#period + 1) this.#now.clear()
    this.#period = period
    this.#before.clear()
    const emptied = this.#before
    this.#before = this.#now
    this.#now = emptied
  }
}
