import { meterOf } from '../../../base/rate/definition.ts'
import type { Meter, Verdict } from '../../../base/rate/meter.ts'
import type { AskedLimit, Level } from '../check-limits.ts'
import type { HeldLimit } from '../held-limit.ts'
import type { Action, LimitCheck, Target } from '../limit-check.ts'
import { type Rule, TEXT_LENGTH_MAX } from '../rule.ts'
import { digestOf } from '../rule-version.ts'
import { DescriptorTree, entryText } from './descriptor-tree.ts'
import { COUNTERS_NAME } from './imported-rule.ts'

/** The Envoy names of the limits that one request replaces, collected from its first `checkCount` checks. */
export interface Replaced {
  readonly names: Set<string>
  checkCount: number
}

/** The imported limits of a domain at its leader. Valid until a limit of the domain changes. */
export class ImportedLimits {
  readonly #tree: DescriptorTree<HeldLimit>
  readonly #counters: HeldLimit

  /** Returns null if nothing was imported into the domain. */
  static of(limits: ReadonlyLimits): ImportedLimits | null {
    const counters = limits.get(COUNTERS_NAME)
    return counters?.rule.envoy === undefined ? null : new ImportedLimits(limits, counters)
  }

  private constructor(limits: ReadonlyLimits, counters: HeldLimit) {
    this.#tree = new DescriptorTree(limits.entries())
    this.#counters = counters
  }

  /**
   * Adds what the next check replaces. Returns false if there is nothing left to add, which must be the case before
   * the first call to `levelOf`. The checks of an HTTP batch are independent and replace nothing.
   */
  collectReplaced(checks: readonly LimitCheck[], replaced: Replaced): boolean {
    const target = checks[replaced.checkCount]?.target
    if (!this.#tree.hasReplaces || target?.kind !== 'descriptor' || target.envoy === undefined) return false
    replaced.checkCount++
    const match = target.envoy.override === null ? this.#tree.match(target.envoy.entries) : null
    for (const name of match?.limit.rule.envoy?.replaces ?? []) replaced.names.add(name)
    return true
  }

  /** Returns the imported limit that applies to a target, or null. */
  levelOf(target: Target, replaced: Replaced): Level<ImportedLimit> | null {
    if (target.kind !== 'descriptor') return null
    const entries =
      target.envoy?.entries ?? Object.entries(target.descriptor).map(([key, value]) => ({ key, value }))
    const override = target.envoy?.override ?? null
    if (override !== null) {
      const rule = { ...this.#counters.rule, ...override }
      return this.#level(rule, this.#counters, entries.map(entryText).join('_'))
    }
    const match = this.#tree.match(entries)
    if (match === null) return null
    const { name, unlimited } = match.limit.rule.envoy!
    if (unlimited === true || (name !== undefined && replaced.names.has(name))) return null
    return this.#level(match.limit.rule, match.limit, match.key)
  }

  #level(rule: Rule, statistics: HeldLimit, descriptor: string): Level<ImportedLimit> {
    const full = `${rule.window} ${descriptor}`
    const key = full.length <= TEXT_LENGTH_MAX ? full : `${full.slice(0, 200)}#${digestOf(full)}`
    return { limit: new ImportedLimit(rule, statistics, this.#counters), key }
  }
}

interface ReadonlyLimits {
  get(name: string): HeldLimit | undefined
  entries(): Iterable<readonly [string, HeldLimit]>
}

/** An imported limit or an override during one check. It applies its own size and window to the domain's counters. */
class ImportedLimit implements AskedLimit {
  readonly rule: Rule
  readonly size: number
  readonly width: number
  readonly counters: HeldLimit
  readonly #statistics: HeldLimit
  readonly #meter: Meter

  constructor(rule: Rule, statistics: HeldLimit, counters: HeldLimit) {
    this.rule = rule
    this.size = rule.limit
    this.width = counters.width
    this.counters = counters
    this.#statistics = statistics
    this.#meter = statistics === counters ? meterOf(rule) : statistics.keyed.meter
  }

  waitMs(key: string, cost: number, _priority: string | null, nowMs: number): number {
    return this.counters.keyed.withMeter(this.#meter, (keyed) => keyed.waitMs(key, cost, 0, nowMs))
  }

  charge(key: string, cost: number, nowMs: number): null {
    this.counters.keyed.withMeter(this.#meter, (keyed) => keyed.charge(key, cost, nowMs))
    return null
  }

  verdict(key: string, waitMs: number, _priority: string | null, nowMs: number): Verdict {
    const verdict = this.counters.keyed.withMeter(this.#meter, (keyed) =>
      keyed.verdict(key, waitMs, 0, nowMs),
    )
    return { ...verdict, resetMs: this.#meter.endOf!(nowMs) - nowMs }
  }

  count(key: string, cost: number, verdict: Verdict, nowMs: number): void {
    this.#statistics.count(key, cost, verdict, nowMs, this.size)
  }

  act(key: string, action: Action, cost: number, nowMs: number): void {
    this.counters.keyed.withMeter(this.#meter, () => this.counters.act(key, action, cost, nowMs))
  }
}
