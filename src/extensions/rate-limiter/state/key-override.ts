import { textBytes } from '../../../base/byte-account.ts'
import { FixedWindowMeter } from '../../../base/rate/fixed-window-meter.ts'
import type { KeyedLimit } from '../../../base/rate/keyed-limit.ts'
import { algorithmOf } from '../../../base/rate/limit-definition.ts'
import {
  buildLimitResult,
  convertRow,
  createEmptyRow,
  decodeRow,
  encodeRow,
  type LimitResult,
  type Meter,
  type MeterRow,
  withBlock,
} from '../../../base/rate/meter.ts'
import { SLIDING_LOG_LIMIT_MAX } from '../../../base/rate/sliding-log-meter.ts'
import type { CheckableLimit } from '../checks/evaluate-check.ts'
import { type LimitOverride, overriddenRule, overrideHash } from '../rules/limit-override.ts'
import { createRuleMeter, isUsageCompatible, type LimitRule, reservedUnits } from '../rules/limit-rule.ts'

/** The rate limit of an override, which keeps the blocks and statistics of all keys. */
export interface OverriddenLimit {
  readonly rule: LimitRule
  /** The time of the latest change of `rule`. */
  readonly changedAtMs: number
  readonly usage: KeyedLimit
  recordCheck(key: string, cost: number, status: LimitResult, nowMs: number, size: number): void
}

/** One key's usage, with the rule and the meter that give it meaning. */
export interface MeteredUsage {
  readonly rule: LimitRule
  readonly meter: Meter
  readonly row: MeterRow
}

/** Estimated memory use of an override, excluding its key and the values of its row. */
const OVERRIDE_BYTES = 800
/** The most values that a row has, besides one per unit in a sliding log or concurrency limit. */
const EXTRA_CELLS = 4

/** Returns an upper bound for the memory of one key's usage. `cellCount` is the length of its encoding. */
export function rowBytesMax(algorithm: ReturnType<typeof algorithmOf>, limit: number, cellCount = 0): number {
  const isSliding = algorithm === 'sliding_log' || algorithm === 'sliding_counter'
  const unitCount = isSliding
    ? Math.min(limit, SLIDING_LOG_LIMIT_MAX)
    : algorithm === 'concurrency'
      ? limit
      : 0
  return 8 * Math.max(unitCount + EXTRA_CELLS, cellCount)
}

/** Estimates the memory use of an override whose usage takes `rowBytes`. */
export function overrideBytes(key: string, rowBytes: number): number {
  return OVERRIDE_BYTES + textBytes(key) + rowBytes
}

/**
 * Returns a key's usage under another rule of the same limit. The units used at `nowMs` still count. If the
 * row needs no conversion, the result shares it.
 */
export function convertUsage(from: MeteredUsage, rule: LimitRule, meter: Meter, nowMs: number): MeteredUsage {
  const isCompatible = isUsageCompatible(from, from.rule, rule, meter)
  return { rule, meter, row: isCompatible ? from.row : convertRow(from.meter, from.row, meter, nowMs) }
}

/** Returns a key's usage under an override of `limit`. A lowered `concurrency` limit keeps all leases. */
export function usageUnder(
  limit: OverriddenLimit,
  override: LimitOverride,
  from: MeteredUsage,
  nowMs: number,
): MeteredUsage {
  const rule = overriddenRule(limit.rule, override)
  const leaseCount = from.meter.kind === 'lease' ? encodeRow(from.meter, from.row, nowMs).length - 1 : 0
  return convertUsage(from, rule, createOverrideMeter(limit, rule, leaseCount), nowMs)
}

function createOverrideMeter({ usage: { meter } }: OverriddenLimit, rule: LimitRule, leaseCount: number) {
  // Share the limit's windows, because those of a time zone are expensive to compute.
  if (meter instanceof FixedWindowMeter) return meter.withLimit(rule.limit)
  return createRuleMeter(rule, Math.max(rule.limit, leaseCount))
}

/**
 * The leader's state of one overridden key, which takes the place of its rate limit in a check. It holds the
 * key's usage, because the rows of the limit's table all share one meter. The usage is never evicted.
 */
export class KeyOverride implements CheckableLimit {
  readonly definition: LimitOverride
  readonly hash: number
  /** The memory that is charged for the usage. */
  rowBytes: number
  readonly #limit: OverriddenLimit
  /** The limit's set of overrides whose usage is not persisted yet. */
  readonly #changed: Set<KeyOverride>
  /** The limit's rule from which `#usage` was derived. */
  #baseRule: LimitRule
  #usage: MeteredUsage

  /** Creates an override whose usage is `cells`, as `encodeRow` returns them. */
  constructor(
    definition: LimitOverride,
    cells: readonly number[],
    limit: OverriddenLimit,
    changed: Set<KeyOverride>,
  ) {
    this.definition = definition
    this.hash = overrideHash(definition.key)
    this.rowBytes = rowBytesMax(algorithmOf(limit.rule), definition.limit, cells.length)
    this.#limit = limit
    this.#changed = changed
    this.#baseRule = limit.rule
    const rule = overriddenRule(limit.rule, definition)
    const meter = createOverrideMeter(limit, rule, cells.length - 1)
    this.#usage = { rule, meter, row: createEmptyRow(meter) }
    this.restore(cells)
  }

  /** The key's usage. After the limit was replaced, it is converted on first use, as of the change. */
  get usage(): MeteredUsage {
    const limit = this.#limit
    if (this.#baseRule !== limit.rule) {
      this.#baseRule = limit.rule
      this.#usage = usageUnder(limit, this.definition, this.#usage, limit.changedAtMs)
    }
    return this.#usage
  }

  /** The memory that is charged for this override. */
  get bytes(): number {
    return overrideBytes(this.definition.key, this.rowBytes)
  }

  get rule(): LimitRule {
    return this.usage.rule
  }

  get size(): number {
    return this.usage.meter.limit
  }

  get width(): number {
    return this.usage.meter.width
  }

  /** Returns the usage in the form that `restore` accepts. */
  encode(nowMs: number): readonly number[] {
    const { meter, row } = this.usage
    return encodeRow(meter, row, nowMs)
  }

  /** Overwrites the usage. Ignores values that do not fit the current algorithm. */
  restore(cells: readonly number[]): void {
    const { meter, row } = this.usage
    decodeRow(meter, row, cells)
  }

  #usageAt(nowMs: number): MeteredUsage {
    const { usage } = this
    usage.meter.advance(usage.row, nowMs)
    return usage
  }

  waitMs(key: string, cost: number, priority: string | null, nowMs: number): number {
    const { rule, meter, row } = this.#usageAt(nowMs)
    const units = cost === 0 ? 0 : cost + reservedUnits(rule, meter.limit, priority)
    return Math.max(meter.waitMs(row, units, nowMs), this.#limit.usage.blockedMs(key, nowMs))
  }

  charge(_key: string, cost: number, nowMs: number): number | null {
    const { meter, row } = this.#usageAt(nowMs)
    meter.charge(row, cost, nowMs)
    this.#changed.add(this)
    return meter.latestLease?.(row) ?? null
  }

  status(key: string, waitMs: number, priority: string | null, nowMs: number): LimitResult {
    const { rule, meter, row } = this.#usageAt(nowMs)
    const result = buildLimitResult(meter, row, waitMs, reservedUnits(rule, meter.limit, priority), nowMs)
    return withBlock(result, this.#limit.usage.blockedMs(key, nowMs))
  }

  recordCheck(key: string, cost: number, status: LimitResult, nowMs: number): void {
    this.#limit.recordCheck(key, cost, status, nowMs, this.size)
  }

  reset(): void {
    this.usage.row.cells.fill(0)
    this.#changed.add(this)
  }

  release(_key: string, lease: number, nowMs: number): void {
    const { meter, row } = this.usage
    if (meter.release?.(row, lease, nowMs) === true) this.#changed.add(this)
  }
}
