import { createMeter } from '../../../base/rate/limit-definition.ts'
import type { LimitResult, Meter } from '../../../base/rate/meter.ts'
import type { CheckableLimit, LimitLevel, ReadonlyLimits } from '../checks/evaluate-check.ts'
import type { LimitAction, LimitCheck, LimitCheckTarget } from '../checks/limit-check.ts'
import { LIMIT_KEY_LENGTH_MAX, type LimitRule, stableHashHex } from '../rules/limit-rule.ts'
import type { LeaderLimit } from '../state/leader-limit.ts'
import { DescriptorTree, descriptorEntryKey } from './descriptor-tree.ts'
import { ENVOY_COUNTERS_NAME } from './imported-rule.ts'

/**
 * The names of the imported limits that an Envoy request skips because of `replaces`, collected from its
 * first `checkCount` checks.
 */
export interface ReplacedLimits {
  readonly names: Set<string>
  checkCount: number
}

/**
 * The leader's index of the limits that were imported into a domain from an Envoy configuration. Valid until
 * a limit of the domain changes.
 */
export class ImportedLimits {
  readonly #tree: DescriptorTree<LeaderLimit>
  readonly #counters: LeaderLimit

  /** Builds the index, or returns null if nothing was imported into the domain. */
  static of(limits: ReadonlyLimits<LeaderLimit>): ImportedLimits | null {
    const counters = limits.get(ENVOY_COUNTERS_NAME)
    return counters?.rule.envoy === undefined ? null : new ImportedLimits(limits, counters)
  }

  private constructor(limits: ReadonlyLimits<LeaderLimit>, counters: LeaderLimit) {
    this.#tree = new DescriptorTree(limits.entries())
    this.#counters = counters
  }

  /**
   * Adds the names of the limits that the next check replaces. Call this until it returns false before
   * calling `resolveLevel`. The checks of an HTTP batch are independent and replace nothing.
   */
  collectReplaced(checks: readonly LimitCheck[], replaced: ReplacedLimits): boolean {
    const target = checks[replaced.checkCount]?.target
    if (!this.#tree.hasReplaces || target?.kind !== 'descriptor' || target.envoy === undefined) return false
    replaced.checkCount++
    const match = target.envoy.override === null ? this.#tree.match(target.envoy.entries) : null
    for (const name of match?.limit.rule.envoy?.replaces ?? []) replaced.names.add(name)
    return true
  }

  /** Returns the imported limit that applies to a target, or null. */
  resolveLevel(target: LimitCheckTarget, replaced: ReplacedLimits): LimitLevel<ImportedLimit> | null {
    if (target.kind !== 'descriptor') return null
    const entries =
      target.envoy?.entries ?? Object.entries(target.descriptor).map(([key, value]) => ({ key, value }))
    const override = target.envoy?.override ?? null
    if (override !== null) {
      const rule = { ...this.#counters.rule, ...override }
      return this.#createLevel(rule, this.#counters, entries.map(descriptorEntryKey).join('_'))
    }
    const match = this.#tree.match(entries)
    if (match === null) return null
    const { name, unlimited } = match.limit.rule.envoy!
    if (unlimited === true || (name !== undefined && replaced.names.has(name))) return null
    return this.#createLevel(match.limit.rule, match.limit, match.key)
  }

  #createLevel(rule: LimitRule, statistics: LeaderLimit, descriptor: string): LimitLevel<ImportedLimit> {
    const fullKey = `${rule.window} ${descriptor}`
    const key =
      fullKey.length <= LIMIT_KEY_LENGTH_MAX ? fullKey : `${fullKey.slice(0, 200)}#${stableHashHex(fullKey)}`
    return { limit: new ImportedLimit(rule, statistics, this.#counters), key }
  }
}

/**
 * An imported limit or an override during one check. It applies its own size and window to the domain's
 * counters.
 */
class ImportedLimit implements CheckableLimit {
  readonly rule: LimitRule
  readonly size: number
  readonly width: number
  readonly counters: LeaderLimit
  readonly #statistics: LeaderLimit
  readonly #meter: Meter

  constructor(rule: LimitRule, statistics: LeaderLimit, counters: LeaderLimit) {
    this.rule = rule
    this.size = rule.limit
    this.width = counters.width
    this.counters = counters
    this.#statistics = statistics
    this.#meter = statistics === counters ? createMeter(rule) : statistics.usage.meter
  }

  waitMs(key: string, cost: number, _priority: string | null, nowMs: number): number {
    return this.counters.usage.withMeter(this.#meter, (usage) => usage.waitMs(key, cost, 0, nowMs))
  }

  charge(key: string, cost: number, nowMs: number): null {
    this.counters.usage.withMeter(this.#meter, (usage) => usage.charge(key, cost, nowMs))
    return null
  }

  status(key: string, waitMs: number, _priority: string | null, nowMs: number): LimitResult {
    const status = this.counters.usage.withMeter(this.#meter, (usage) => usage.result(key, waitMs, 0, nowMs))
    return { ...status, resetMs: this.#meter.windowEndMs!(nowMs) - nowMs }
  }

  recordCheck(key: string, cost: number, status: LimitResult, nowMs: number): void {
    this.#statistics.recordCheck(key, cost, status, nowMs, this.size)
  }

  applyAction(key: string, action: LimitAction, cost: number, nowMs: number): void {
    this.counters.usage.withMeter(this.#meter, () => this.counters.applyAction(key, action, cost, nowMs))
  }
}
