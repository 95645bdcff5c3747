import type { ByteAccount } from '../../../base/byte-account.ts'
import { hashSecret } from '../../../base/rate/key-hash.ts'
import { KeyedLimit, type StoredRow } from '../../../base/rate/keyed-limit.ts'
import { algorithmOf, KEYS_DEFAULT } from '../../../base/rate/limit-definition.ts'
import type { LimitResult } from '../../../base/rate/meter.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { type CheckStats, classifyCheck } from '../checks/check-stats.ts'
import type { CheckableLimit } from '../checks/evaluate-check.ts'
import type { LimitAction } from '../checks/limit-check.ts'
import type { LimitCounts } from '../http/schemas.ts'
import { compileMatcher, type DescriptorMatcher } from '../rules/descriptor-matcher.ts'
import {
  applyRuleChange,
  createRuleMeter,
  isUsageCompatible,
  type LimitRule,
  reservedUnits,
  usageSyncIntervalMs,
} from '../rules/limit-rule.ts'
import type { KeyOverride, MeteredUsage } from './key-override.ts'
import type { NotableOutcome } from './limit-event-buffer.ts'
import { LimitOverrides } from './limit-overrides.ts'
import { grantUnitsMax, leaseMsOf, OutstandingGrants } from './outstanding-grants.ts'
import { TopKeys } from './top-keys.ts'

/** Queues an event for a rate limit's events topic: `count` checks of `key` had the given outcome. */
export type LimitEventEmitter = (topic: string, key: string, outcome: NotableOutcome, count: number) => void

/** Part of a key's quota that the leader leases to a broker, so that the broker can allow checks locally. */
export interface QuotaGrant {
  readonly id: number
  readonly amount: number
  /** Time until the grant expires and may no longer be used. */
  readonly ttlMs: number
}

/** The persisted state of one key: a row of the limit's tables, or the usage that its override holds. */
export type LimitRow = StoredRow | (Omit<StoredRow, 'kind'> & { readonly kind: 'override' })

/** Time that a broker has, after a grant expires, to report how much of it was used. */
const REPORT_GRACE_MS = 1_000

/**
 * The leader's authoritative state of one rate limit: its rule, per-key usage, overrides, outstanding quota
 * grants and statistics. Check a key against `forKey(key)`, which honors its override.
 */
export class LeaderLimit<Memory extends ByteAccount = ByteAccount> implements CheckableLimit {
  rule: LimitRule
  /** The time of the latest change of `rule`. */
  changedAtMs = 0
  owner: Owner | undefined
  readonly secret: number
  /** In a key-partitioned domain, identifies the version of the definition in all partitions. */
  revision = 0
  /** The state machine's count of rule changes when this limit was created. */
  readonly createdRevision: number
  /**
   * The number of leases per key that a `concurrency` rate limit can store: its highest limit so far, so that
   * lowering the limit drops no lease.
   */
  slotCount: number
  readonly usage: KeyedLimit
  /** Null until the limit gets its first override. */
  overrides: LimitOverrides | null = null
  readonly topKeys: TopKeys
  readonly memory: Memory
  readonly #emit: LimitEventEmitter
  keyOf: DescriptorMatcher
  /**
   * The parts of this rate limit's quota that are leased to other brokers. Null until a broker first requests
   * some.
   */
  #grants: OutstandingGrants | null = null
  readonly #counts = { allowed: 0, near: 0, rejected: 0, shadow: 0 }

  constructor(
    rule: LimitRule,
    secret: number,
    memory: Memory,
    emit: LimitEventEmitter,
    createdRevision = 0,
    slotCount = 0,
  ) {
    this.rule = rule
    this.createdRevision = createdRevision
    this.slotCount = slotCountOf(rule, slotCount)
    this.#emit = emit
    this.secret = secret
    this.memory = memory
    const tableOptions = { keysMax: rule.keys ?? KEYS_DEFAULT, secret: hashSecret(secret), account: memory }
    this.usage = new KeyedLimit(createRuleMeter(rule, this.slotCount), { ...tableOptions, isPersisted: true })
    this.topKeys = new TopKeys(memory)
    this.keyOf = compileMatcher(rule.match)
  }

  /** Whether changing to `rule` requires converting the recorded usage. */
  needsConversion(rule: LimitRule): boolean {
    const meter = createRuleMeter(rule, slotCountOf(rule, this.slotCount))
    return !isUsageCompatible(this.usage, this.rule, rule, meter)
  }

  /** Replaces the rule. The units that each key has used at `nowMs` still count. */
  updateRule(rule: LimitRule, nowMs: number, slotCount = 0): void {
    this.slotCount = slotCountOf(rule, Math.max(slotCount, this.slotCount))
    applyRuleChange(this.usage, this.rule, rule, createRuleMeter(rule, this.slotCount), nowMs)
    if (algorithmOf(rule) !== algorithmOf(this.rule)) this.overrides?.chargeUnder(rule)
    // A checkpoint repeats the rule without a time.
    if (nowMs > 0) this.changedAtMs = nowMs
    this.rule = rule
    this.keyOf = compileMatcher(rule.match)
  }

  getOrCreateOverrides(): LimitOverrides {
    this.overrides ??= new LimitOverrides(this)
    return this.overrides
  }

  overrideOf(key: string): KeyOverride | undefined {
    return this.overrides?.byKey.get(key)
  }

  /** Returns what decides the checks of a key: its override, or else this limit. */
  forKey(key: string): CheckableLimit {
    return this.overrideOf(key) ?? this
  }

  /** Returns a key's usage, which is valid only until the limit is next used. */
  usageOf(key: string): MeteredUsage {
    const { rule, usage } = this
    return this.overrideOf(key)?.usage ?? { rule, meter: usage.meter, row: usage.rowOf(key) }
  }

  /** Consumes `cost` units of a key's quota, even beyond its limit. A negative cost is a refund. */
  addUsage(key: string, cost: number, nowMs: number): void {
    if (cost !== 0) (this.overrideOf(key) ?? this.usage).charge(key, cost, nowMs)
  }

  /** Returns all state of a key for storage. */
  rowsOf(key: string, nowMs: number): readonly LimitRow[] {
    const rows = this.usage.rowsOf(key, nowMs)
    const cells = this.overrideOf(key)?.encode(nowMs)
    return cells === undefined ? rows : [...rows, { kind: 'override', key, cells }]
  }

  /** Like `KeyedLimit.takeChanged`, including the usage of overridden keys. */
  takeChanged(visit: (row: LimitRow, width: number) => 'more' | 'enough', nowMs: number): boolean {
    for (const override of this.overrides?.changed ?? []) {
      this.overrides!.changed.delete(override)
      const row = { kind: 'override', key: override.definition.key, cells: override.encode(nowMs) } as const
      if (visit(row, override.width) === 'enough') return false
    }
    return this.usage.takeChanged((row) => visit(row, this.width), nowMs)
  }

  restore(row: LimitRow, atMs?: number): void {
    if (row.kind === 'override') this.overrideOf(row.key)?.restore(row.cells)
    else this.usage.restore(row, atMs)
  }

  get size(): number {
    return this.usage.limit
  }

  get width(): number {
    return this.usage.width
  }

  waitMs(key: string, cost: number, priority: string | null, nowMs: number): number {
    const reserved = reservedUnits(this.rule, this.size, priority)
    if (this.#grants === null) return this.usage.waitMs(key, cost, reserved, nowMs)
    this.#chargeOverdueGrants(nowMs)
    const waitMs = this.usage.waitMs(key, cost, reserved + this.#grants.reserved(key), nowMs)
    if (waitMs < Number.POSITIVE_INFINITY) return waitMs
    // Granted quota is soon used or returned, so it must not cause an infinite wait.
    return Math.max(usageSyncIntervalMs(this.rule), this.usage.waitMs(key, cost, reserved, nowMs))
  }

  charge(key: string, cost: number, nowMs: number): number | null {
    this.usage.charge(key, cost, nowMs)
    return this.usage.latestLease(key)
  }

  status(key: string, waitMs: number, priority: string | null, nowMs: number): LimitResult {
    const reserved = reservedUnits(this.rule, this.size, priority) + (this.#grants?.reserved(key) ?? 0)
    return this.usage.result(key, waitMs, reserved, nowMs)
  }

  recordCheck(key: string, cost: number, status: LimitResult, nowMs: number, size = this.size): void {
    const { allowed } = status
    this.topKeys.add(key, cost, allowed, nowMs)
    if (allowed) this.#counts.allowed++
    const outcome = classifyCheck(this.rule, size, status)
    if (outcome !== null) this.#recordOutcome(key, outcome, 1)
  }

  /** Applies a refund, penalty, reset, block or release to a key. Does nothing for a check. */
  applyAction(key: string, action: LimitAction, cost: number, nowMs: number): void {
    switch (action.kind) {
      case 'refund':
        this.addUsage(key, -cost, nowMs)
        break
      case 'penalty':
        this.addUsage(key, cost, nowMs)
        break
      case 'reset':
        this.usage.reset(key)
        this.overrideOf(key)?.reset()
        break
      case 'block':
        this.usage.block(key, action.durationMs, nowMs)
        break
      case 'release':
        for (const { name, lease } of action.leases)
          if (name === this.rule.name) (this.overrideOf(key) ?? this.usage).release(key, lease, nowMs)
    }
  }

  /** Adds checks that another broker decided locally to the statistics. */
  mergeStats(key: string, stats: CheckStats, nowMs: number): void {
    const { usedCost, rejectedCost } = stats
    if (usedCost > 0) this.topKeys.add(key, usedCost, true, nowMs)
    if (rejectedCost > 0) this.topKeys.add(key, rejectedCost, false, nowMs)
    this.#counts.allowed += stats.allowed
    for (const outcome of NOTABLE_OUTCOMES)
      if (stats[outcome] > 0) this.#recordOutcome(key, outcome, stats[outcome])
  }

  #recordOutcome(key: string, outcome: NotableOutcome, count: number): void {
    this.#counts[outcome] += count
    if (this.rule.events !== undefined) this.#emit(this.rule.events, key, outcome, count)
  }

  /**
   * Grants up to `requestedUnits` of a key's quota to a broker that already has `heldUnits`. The units are
   * reserved until the broker reports its usage, which is charged then. Returns null if nothing can be
   * granted.
   */
  grantQuota(
    id: number,
    key: string,
    requestedUnits: number,
    heldUnits: number,
    nowMs: number,
    isRemote = false,
  ): QuotaGrant | null {
    this.#grants ??= new OutstandingGrants(this.memory)
    if (this.waitMs(key, 1, null, nowMs) > 0 || this.#grants.isFull(key)) return null
    const { remaining } = this.status(key, 0, null, nowMs)
    const amount = Math.min(requestedUnits, remaining, grantUnitsMax(this.size, isRemote) - heldUnits)
    if (amount <= 0) return null
    const windowEndMs = this.usage.windowEndMs(nowMs)
    const ttlMs = Math.min(leaseMsOf(this.rule, isRemote), windowEndMs - nowMs)
    const reportDeadlineMs = nowMs + ttlMs + REPORT_GRACE_MS
    this.#grants.add(id, { key, amount, windowEndMs, grantedAtMs: nowMs, reportDeadlineMs })
    return { id, amount, ttlMs }
  }

  /**
   * Releases the reservations of a key's grants and charges their `used` units. An unknown grant, such as one from
   * an earlier leader, is charged too. It charges once, because a charge can write every cell of the key.
   */
  settleGrants(
    key: string,
    grants: readonly { readonly id: number; readonly used: number }[],
    nowMs: number,
  ): void {
    let cost = 0
    for (const { id, used } of grants) {
      const windowEndMs = this.#grants?.remove(id)?.windowEndMs ?? Number.POSITIVE_INFINITY
      if (nowMs < windowEndMs) cost += used
    }
    this.addUsage(key, cost, nowMs)
  }

  /**
   * Charges in full the grants that were not reported in time, because their brokers may have used every
   * unit.
   */
  #chargeOverdueGrants(nowMs: number): void {
    const grants = this.#grants!
    for (let grant = grants.removeOverdue(nowMs); grant !== null; grant = grants.removeOverdue(nowMs))
      if (nowMs < grant.windowEndMs) this.addUsage(grant.key, grant.amount, nowMs)
  }

  get counts(): LimitCounts {
    const { keyCount: keys, evictions } = this.usage
    const evicted = evictions.count
    // A spread is many times slower, and the console polls this for every limit.
    const { allowed, near, rejected, shadow } = this.#counts
    return { allowed, near, rejected, shadow, keys, evicted, overrides: this.overrides?.byKey.size ?? 0 }
  }
}

function slotCountOf({ algorithm, limit }: LimitRule, previousCount: number): number {
  return algorithm === 'concurrency' ? Math.max(limit, previousCount) : 0
}

const NOTABLE_OUTCOMES = ['near', 'rejected', 'shadow'] as const
