import type { ByteAccount } from '../../../base/byte-account.ts'
import { FrequentKeys, type KeyTotals } from './frequent-keys.ts'

/** The busiest keys of a rate limit during the last `periodMs`, in descending order. */
export interface TopKeyList {
  readonly periodMs: number
  readonly keys: readonly (KeyTotals & { readonly key: string })[]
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
