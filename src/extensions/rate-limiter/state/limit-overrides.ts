import type { PageRequest } from '../../../base/page-collector.ts'
import { algorithmOf } from '../../../base/rate/limit-definition.ts'
import { SortedStateMap } from '../../../state-machine/sorted-state-map.ts'
import type { LimitOverride } from '../rules/limit-override.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { KeyOverride, type OverriddenLimit, rowBytesMax } from './key-override.ts'

/** The overrides of one rate limit at its leader, by key. */
export class LimitOverrides {
  readonly byKey = new SortedStateMap<KeyOverride>()
  /** The overrides whose usage is not persisted yet. */
  readonly changed = new Set<KeyOverride>()
  /** The estimated memory use of all overrides. */
  bytes = 0
  /** No override expires before this time. */
  nextExpiryMs = Number.POSITIVE_INFINITY
  readonly #limit: OverriddenLimit

  constructor(limit: OverriddenLimit) {
    this.#limit = limit
  }

  /** Creates or replaces an override. `cells` is the key's usage under it. */
  set(definition: LimitOverride, cells: readonly number[]): void {
    const override = new KeyOverride(definition, cells, this.#limit, this.changed)
    this.delete(definition.key)
    this.byKey.set(definition.key, override)
    this.bytes += override.bytes
    this.nextExpiryMs = Math.min(this.nextExpiryMs, definition.expiresAtMs ?? Number.POSITIVE_INFINITY)
  }

  delete(key: string): void {
    const override = this.byKey.get(key)
    if (override === undefined) return
    this.byKey.delete(key)
    this.changed.delete(override)
    this.bytes -= override.bytes
  }

  /** Returns the highest limit among the overrides, and how much more memory they would need under `rule`. */
  demandsUnder(rule: LimitRule): { readonly limitMax: number; readonly addedBytes: number } {
    const algorithm = algorithmOf(rule)
    let limitMax = 0
    let addedBytes = 0
    this.byKey.forEachValue(({ definition: { limit }, rowBytes }) => {
      limitMax = Math.max(limitMax, limit)
      addedBytes += Math.max(0, rowBytesMax(algorithm, limit) - rowBytes)
    })
    return { limitMax, addedBytes }
  }

  /** Accounts for a new algorithm. Charges never shrink, because an idle override still has its old row. */
  chargeUnder(rule: LimitRule): void {
    const algorithm = algorithmOf(rule)
    this.byKey.forEachValue((override) => {
      const addedBytes = Math.max(0, rowBytesMax(algorithm, override.definition.limit) - override.rowBytes)
      override.rowBytes += addedBytes
      this.bytes += addedBytes
    })
  }

  /** Returns one page of overrides, sorted by key. */
  list(page: PageRequest): readonly LimitOverride[] {
    return this.byKey.page(page).map(([, { definition }]) => definition)
  }

  /** Returns the `overrideHash` of every key. */
  hashes(): readonly number[] {
    const hashes: number[] = []
    this.byKey.forEachValue(({ hash }) => hashes.push(hash))
    return hashes
  }

  /**
   * Returns up to `countMax` keys whose overrides have expired, which the caller must delete, and the number
   * of overrides that were examined. Updates `nextExpiryMs`.
   */
  findExpired(nowMs: number, countMax: number): { readonly keys: string[]; readonly scannedCount: number } {
    const keys: string[] = []
    let scannedCount = 0
    let nextMs = Number.POSITIVE_INFINITY
    for (const [key, { definition }] of this.byKey.entries()) {
      const { expiresAtMs = Number.POSITIVE_INFINITY } = definition
      scannedCount++
      if (expiresAtMs > nowMs) nextMs = Math.min(nextMs, expiresAtMs)
      else if (keys.push(key) === countMax) return { keys, scannedCount }
    }
    this.nextExpiryMs = nextMs
    return { keys, scannedCount }
  }
}
