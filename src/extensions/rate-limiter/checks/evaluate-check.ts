import type { LimitResult } from '../../../base/rate/meter.ts'
import { descriptorOfKey } from '../rules/descriptor-matcher.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import { type ConcurrencyLease, LEVELS_MAX, type LimitCheck, type LimitCheckTarget } from './limit-check.ts'

/** The result of one rate limit check, or an error if the check could not be evaluated. */
export type CheckResult = (LimitResult & CheckDetails) | CheckError

/** Returns whether a result follows `on_error`, because the rate limiter was unavailable. */
export function isFallback(result: CheckResult): boolean {
  return 'error' in result && result.allowed !== undefined
}

interface CheckError {
  readonly error: string
  /** The fallback decision, present if the rate limiter was unavailable. */
  readonly allowed?: boolean
  /** Set if the domain can never evaluate the check, as opposed to a limit that does not exist. */
  readonly isInvalid?: true
  /** The partition to which the check must be sent instead. Clients never see such a result. */
  readonly partition?: number
}

/** Returns the result of a check that another partition must evaluate. */
export function redirectTo(partition: number): CheckResult {
  return { error: 'wrong partition', partition }
}

/** The fields of a rule that responses show. `envoy` is present if the limit was imported from Envoy. */
export type ReportedRule = Pick<LimitRule, 'name' | 'limit' | 'window' | 'algorithm'> & {
  readonly envoy?: unknown
}

/** The limits involved in a check's result. If several apply, the result describes the most restrictive. */
interface CheckDetails {
  /** The most restrictive limit, or null if no limit applied. */
  readonly rule: ReportedRule | null
  /** The names of the limits that rejected the check. */
  readonly rejectedBy: readonly string[]
  /** The slots that the check acquired in `concurrency` limits. */
  readonly leases: readonly ConcurrencyLease[]
}

/**
 * The operations needed to evaluate a check against a rate limit, either on the leader or on a broker that
 * decides locally.
 */
export interface CheckableLimit {
  readonly rule: LimitRule
  /** The capacity of the limit: the maximum units that one key can have in use. */
  readonly size: number
  /** The number of values stored per key. Some algorithms read all of them on each check. */
  readonly width: number
  /**
   * Returns the milliseconds until `cost` units are available at this priority: 0 if they are available now,
   * Infinity if they never will be.
   */
  waitMs(key: string, cost: number, priority: string | null, nowMs: number): number
  /** Consumes `cost` units. Returns the lease for a concurrency limit, otherwise null. */
  charge(key: string, cost: number, nowMs: number): number | null
  /**
   * Returns a key's quota status after a check. `waitMs` is the wait computed for that check; 0 means
   * allowed.
   */
  status(key: string, waitMs: number, priority: string | null, nowMs: number): LimitResult
  /** Adds a check's cost and outcome to the limit's statistics. */
  recordCheck(key: string, cost: number, status: LimitResult, nowMs: number): void
}

/** One rate limit that a check applies to, and the key that is checked against it. */
export interface LimitLevel<Limit> {
  readonly limit: Limit
  readonly key: string
}

/** A key's quota status, and the limit that it belongs to. */
type LimitStatus = LimitResult & { readonly limit: CheckableLimit }

export const NO_NAMES: readonly string[] = []
export const NO_LEASES: readonly ConcurrencyLease[] = []

/**
 * Budget for evaluating checks in one event loop iteration, in the units of `estimateCheckWork`. Amounts to a
 * few milliseconds.
 */
export const CHECK_WORK_PER_ITERATION_MAX = 60_000
/**
 * The estimated CPU cost per rate limit check, and per limit that applies to it. One unit is the cost of
 * matching request attributes against one limit.
 */
const CHECK_WORK = 30
/**
 * The estimated CPU cost that each value stored for a key adds to a rate limit check, in the units of
 * `estimateCheckWork`.
 */
const CELL_WORK = 0.5

/** Estimates the CPU cost, in work units, of checking `levels` in a domain that has `limitCount` limits. */
export function estimateCheckWork(
  target: LimitCheckTarget,
  levels: readonly LimitLevel<Pick<CheckableLimit, 'rule' | 'width'>>[] | string,
  limitCount: number,
): number {
  let work = CHECK_WORK
  let isMatched = typeof levels === 'string'
  if (typeof levels !== 'string')
    for (const { limit } of levels) {
      work += CHECK_WORK + CELL_WORK * limit.width
      isMatched ||= limit.rule.match !== undefined
    }
  // Each named limit with `match` costs a search for the limits that replace it.
  return work + limitCount * (target.kind === 'descriptor' ? 1 : isMatched ? target.levels.length : 0)
}

/** The result of a check to which no limit applies. */
const UNLIMITED = {
  allowed: true,
  remaining: Number.POSITIVE_INFINITY,
  resetMs: 0,
  retryAfterMs: 0,
  rule: null,
  rejectedBy: NO_NAMES,
  leases: NO_LEASES,
}

/**
 * Evaluates a check against several limits atomically: all are charged or none is (see `chargesRejected` for
 * exceptions). For other actions, such as a refund, the caller has already applied the action and this only
 * returns the quota status. Only the leader issues leases, and passes its `timeline` for them.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function evaluateCheck(
  levels: readonly LimitLevel<CheckableLimit>[],
  check: LimitCheck,
  nowMs: number,
  timeline = 0,
): CheckResult {
  const { cost, action, priority } = check
  if (levels.length === 0) return UNLIMITED
  if (levels.length === 1 && action.kind === 'check' && levels[0]!.limit.rule.envoy === undefined)
    return evaluateSingleLimit(levels[0]!, check, nowMs, timeline)
  const isCheck = action.kind === 'check' || action.kind === 'consume'
  const evaluated = levels.map(({ limit, key }) => {
    const waitMs = limit.waitMs(key, isCheck ? cost : 0, priority, nowMs)
    return { limit, key, waitMs }
  })
  const rejecting = evaluated.filter(({ limit, waitMs }) => waitMs > 0 && limit.rule.shadow !== true)
  const isAllowed = rejecting.length === 0
  const leases: ConcurrencyLease[] = []
  let tightest: LimitStatus | null = null
  let shadowed: LimitStatus | null = null
  for (const { limit, key, waitMs } of evaluated) {
    const isCharged =
      isCheck && cost > 0 && ((isAllowed && waitMs === 0) || chargesRejected(limit.rule, check))
    if (isCharged) {
      const lease = limit.charge(key, cost, nowMs)
      if (lease !== null) leases.push({ name: limit.rule.name, lease, timeline })
    }
    const status = limit.status(key, waitMs, priority, nowMs)
    // Skip the statistics of a limit that was not charged only because another limit rejected the check.
    if (isCharged || (isCheck && cost > 0 && waitMs > 0)) limit.recordCheck(key, cost, status, nowMs)
    if (limit.rule.shadow === true) {
      if (actsAsEnvoy(limit.rule, check)) shadowed = { ...status, allowed: true, retryAfterMs: 0, limit }
    } else if (tightest === null || isMoreRestrictive(status, limit, tightest))
      tightest = { ...status, limit }
  }
  tightest ??= shadowed
  if (tightest === null) return { ...UNLIMITED, leases }
  const { limit, ...status } = tightest
  return { ...status, rule: limit.rule, rejectedBy: rejecting.map((level) => level.limit.rule.name), leases }
}

/**
 * Whether a limit charges a check that is rejected. A rejected request is not in progress, so it takes no
 * slot.
 */
function chargesRejected(rule: LimitRule, check: LimitCheck): boolean {
  return check.action.kind === 'consume' ? rule.algorithm !== 'concurrency' : actsAsEnvoy(rule, check)
}

/**
 * Whether a limit must behave as in envoyproxy/ratelimit, which charges rejected hits and reports shadow
 * limits.
 */
function actsAsEnvoy(rule: LimitRule, { target }: LimitCheck): boolean {
  return rule.envoy !== undefined && target.kind === 'descriptor' && target.envoy !== undefined
}

/** Fast path of `evaluateCheck` for the common case of one limit. Avoids intermediate allocations. */
function evaluateSingleLimit(
  { limit, key }: LimitLevel<CheckableLimit>,
  { cost, priority }: LimitCheck,
  nowMs: number,
  timeline: number,
): CheckResult {
  const { rule } = limit
  const waitMs = limit.waitMs(key, cost, priority, nowMs)
  const lease = waitMs === 0 && cost > 0 ? limit.charge(key, cost, nowMs) : null
  const status = limit.status(key, waitMs, priority, nowMs)
  if (cost > 0) limit.recordCheck(key, cost, status, nowMs)
  const leases = lease === null ? NO_LEASES : [{ name: rule.name, lease, timeline }]
  if (rule.shadow === true) return { ...UNLIMITED, leases }
  const { allowed, remaining, resetMs, retryAfterMs } = status
  const rejectedBy = waitMs > 0 ? [rule.name] : NO_NAMES
  return { allowed, remaining, resetMs, retryAfterMs, rule, rejectedBy, leases }
}

/** A rate limit that can be matched against request attributes. */
export interface MatchableLimit {
  readonly rule: LimitRule
  /** Returns the key under which the limit counts these request attributes, or null if they do not match. */
  keyOf(descriptor: Readonly<Record<string, string>>): string | null
}

/** The limits of a domain, by name. */
export interface ReadonlyLimits<Limit> {
  get(name: string): Limit | undefined
  entries(): Iterable<readonly [string, Limit]>
}

/**
 * Returns the distinct pairs of limit and key that a check applies to, or an error message if a named limit
 * cannot be checked.
 */
export function resolveLevels<Limit extends MatchableLimit>(
  limits: ReadonlyLimits<Limit>,
  target: LimitCheckTarget,
): readonly LimitLevel<Limit>[] | string {
  if (target.kind === 'descriptor') return matchDescriptor(limits, target.descriptor)
  const levels: LimitLevel<Limit>[] = []
  for (const { name, key } of target.levels) {
    const limit = limits.get(name)
    if (limit === undefined) return `rate limit ${name} does not exist`
    if (limit.rule.envoy !== undefined)
      return `rate limit ${name} was imported from Envoy and cannot be checked by name; send a descriptor`
    if (target.levels.length === 1) return namedLevels(limits, limit, key)
    for (const found of namedLevels(limits, limit, key))
      if (!levels.some((level) => level.limit === found.limit && level.key === found.key)) levels.push(found)
  }
  return levels
}

/**
 * Returns what a check of `limit` by name applies to: the limits that replace it for this key, as in a check by
 * descriptor, or else the limit itself.
 */
export function namedLevels<Limit extends MatchableLimit>(
  limits: ReadonlyLimits<Limit>,
  limit: Limit,
  key: string,
): readonly LimitLevel<Limit>[] {
  const { name, match } = limit.rule
  const descriptor = match === undefined ? null : descriptorOfKey(match, key)
  if (descriptor === null) return [{ limit, key }]
  const levels: LimitLevel<Limit>[] = []
  for (const [, other] of limits.entries()) {
    const otherKey = other.rule.replaces?.includes(name) === true ? other.keyOf(descriptor) : null
    if (otherKey !== null && levels.push({ limit: other, key: otherKey }) === LEVELS_MAX) break
  }
  return levels.length === 0 ? [{ limit, key }] : levels
}

/**
 * Returns the limits that match the request attributes, except those that another matching limit `replaces`.
 * If every match is replaced, returns them all.
 */
export function matchDescriptor<Limit extends MatchableLimit>(
  limits: ReadonlyLimits<Limit>,
  descriptor: Readonly<Record<string, string>>,
): readonly LimitLevel<Limit>[] {
  const levels: LimitLevel<Limit>[] = []
  for (const [, limit] of limits.entries()) {
    const key = limit.keyOf(descriptor)
    if (key !== null) levels.push({ limit, key })
  }
  if (levels.every(({ limit }) => limit.rule.replaces === undefined)) return levels
  const replaced = new Set(levels.flatMap(({ limit }) => limit.rule.replaces ?? []))
  const applicable = levels.filter(({ limit }) => !replaced.has(limit.rule.name))
  return applicable.length === 0 ? levels : applicable
}

function isMoreRestrictive(status: LimitResult, limit: CheckableLimit, current: LimitStatus): boolean {
  if (status.retryAfterMs !== current.retryAfterMs) return status.retryAfterMs > current.retryAfterMs
  return status.remaining / limit.size < current.remaining / current.limit.size
}
