import type { Verdict } from '../../base/rate/meter.ts'
import type { Lease, LimitCheck, Target } from './limit-check.ts'
import type { Rule } from './rule.ts'

/** The answer to one check. */
export type CheckResult =
  | (Verdict & CheckedLimit)
  /** `allowed`: the answer nevertheless, where the limiter could not be asked. */
  | { readonly error: string; readonly allowed?: boolean }

/** The limit that a result tells of: of several the one that is closest to its end. */
interface CheckedLimit {
  /** null: there is no limit for that. */
  readonly rule: Rule | null
  /** The names of the limits that refused. */
  readonly refusedBy: readonly string[]
  /** The places that it was given in limits of `concurrency`. */
  readonly leases: readonly Lease[]
}

/** A limit as checks ask it, in its machine or in a broker that decides by itself. */
export interface AskedLimit {
  readonly rule: Rule
  /** The most that one key can have used. */
  readonly size: number
  /** The numbers that it keeps of a key: some algorithms look at all of them. */
  readonly width: number
  /** ms until `cost` is left to checks of this priority: 0 where it is, Infinity where it never will be. */
  waitMs(key: string, cost: number, priority: string | null, nowMs: number): number
  /** Uses `cost`. Returns the lease where a use lasts until it is released, else null. */
  charge(key: string, cost: number, nowMs: number): number | null
  /** How a key stands, where a cost had to wait for `waitMs`. */
  verdict(key: string, waitMs: number, priority: string | null, nowMs: number): Verdict
  /** Counts a check of `cost`, and what came of it. */
  count(key: string, cost: number, verdict: Verdict, nowMs: number): void
}

/** A limit, and the key for which it is asked. */
export interface Level<Limit> {
  readonly limit: Limit
  readonly key: string
}

const NO_NAMES: readonly string[] = []
const NO_LEASES: readonly Lease[] = []

/** Some milliseconds of work, as `workOf` tells it. */
export const TURN_WORK_MAX = 60_000
/** The work of a check, and of each limit that it is about; looking whether a limit counts a descriptor is 1. */
const CHECK_WORK = 30
/** The work of each number that a limit keeps of a key. */
const CELL_WORK = 0.5

/** The work of a check that is about these limits of so many. */
export function workOf(
  { kind }: Target,
  levels: readonly Level<{ readonly width: number }>[],
  limitCount: number,
): number {
  let work = CHECK_WORK + (kind === 'descriptor' ? limitCount : 0)
  for (const { limit } of levels) work += CHECK_WORK + CELL_WORK * limit.width
  return work
}

/** The result of a check that no limit concerns. */
const UNLIMITED = {
  allowed: true,
  remaining: Number.POSITIVE_INFINITY,
  resetMs: 0,
  retryAfterMs: 0,
  rule: null,
  refusedBy: NO_NAMES,
  leases: NO_LEASES,
}

/** Checks against some limits: all are charged or none. An action of another kind has been done, and is told how they stand. */
export function checkLevels(
  levels: readonly Level<AskedLimit>[],
  check: LimitCheck,
  nowMs: number,
): CheckResult {
  const { cost, action, priority } = check
  if (levels.length === 0) return UNLIMITED
  if (levels.length === 1 && action.kind === 'check' && levels[0]!.limit.rule.envoy === undefined)
    return checkOne(levels[0]!, check, nowMs)
  const isCheck = action.kind === 'check' || action.kind === 'consume'
  const asked = levels.map(({ limit, key }) => {
    const waitMs = limit.waitMs(key, isCheck ? cost : 0, priority, nowMs)
    return { limit, key, waitMs }
  })
  const refusing = asked.filter(({ limit, waitMs }) => waitMs > 0 && limit.rule.shadow !== true)
  const isAllowed = refusing.length === 0
  const leases: Lease[] = []
  let tightest: (Verdict & { readonly limit: AskedLimit }) | null = null
  let shadowed: (Verdict & { readonly limit: AskedLimit }) | null = null
  for (const { limit, key, waitMs } of asked) {
    const isCharged =
      isCheck && cost > 0 && ((isAllowed && waitMs === 0) || chargesRejected(limit.rule, check))
    if (isCharged) {
      const lease = limit.charge(key, cost, nowMs)
      if (lease !== null) leases.push({ name: limit.rule.name, lease })
    }
    const verdict = limit.verdict(key, waitMs, priority, nowMs)
    // One that was kept from charging by another has nothing to count.
    if (isCharged || (isCheck && cost > 0 && waitMs > 0)) limit.count(key, cost, verdict, nowMs)
    if (limit.rule.shadow === true) {
      if (actsAsEnvoy(limit.rule, check)) shadowed = { ...verdict, allowed: true, retryAfterMs: 0, limit }
    } else if (tightest === null || isTighter(verdict, limit, tightest)) tightest = { ...verdict, limit }
  }
  tightest ??= shadowed
  if (tightest === null) return { ...UNLIMITED, leases }
  const { limit, ...verdict } = tightest
  return { ...verdict, rule: limit.rule, refusedBy: refusing.map((one) => one.limit.rule.name), leases }
}

/** Whether a limit charges a check that is rejected. A rejected request is not in progress, so it takes no slot. */
function chargesRejected(rule: Rule, check: LimitCheck): boolean {
  return check.action.kind === 'consume' ? rule.algorithm !== 'concurrency' : actsAsEnvoy(rule, check)
}

/** Whether a limit must behave as in envoyproxy/ratelimit, which charges rejected hits and reports shadow limits. */
function actsAsEnvoy(rule: Rule, { target }: LimitCheck): boolean {
  return rule.envoy !== undefined && target.kind === 'descriptor' && target.envoy !== undefined
}

/** The same for one limit, as most checks have it: there may be very many, and this makes nothing that is not in the answer. */
function checkOne(
  { limit, key }: Level<AskedLimit>,
  { cost, priority }: LimitCheck,
  nowMs: number,
): CheckResult {
  const { rule } = limit
  const waitMs = limit.waitMs(key, cost, priority, nowMs)
  const lease = waitMs === 0 && cost > 0 ? limit.charge(key, cost, nowMs) : null
  const verdict = limit.verdict(key, waitMs, priority, nowMs)
  if (cost > 0) limit.count(key, cost, verdict, nowMs)
  const leases = lease === null ? NO_LEASES : [{ name: rule.name, lease }]
  if (rule.shadow === true) return { ...UNLIMITED, leases }
  const { allowed, remaining, resetMs, retryAfterMs } = verdict
  const refusedBy = waitMs > 0 ? [rule.name] : NO_NAMES
  return { allowed, remaining, resetMs, retryAfterMs, rule, refusedBy, leases }
}

/** A limit as checks find it. */
interface FoundLimit {
  readonly rule: Rule
  /** The key under which it counts these descriptors; null: they do not concern it. */
  keyOf(descriptor: Readonly<Record<string, string>>): string | null
}

/** The limits of a domain, by name. */
interface ReadonlyLimits<Limit> {
  get(name: string): Limit | undefined
  entries(): Iterable<readonly [string, Limit]>
}

/** The limits that a check is about, each key of one once; a text says what is wrong. */
export function levelsOf<Limit extends FoundLimit>(
  limits: ReadonlyLimits<Limit>,
  target: Target,
): readonly Level<Limit>[] | string {
  if (target.kind === 'descriptor') return levelsFor(limits, target.descriptor)
  const levels: Level<Limit>[] = []
  for (const { name, key } of target.levels) {
    const limit = limits.get(name)
    if (limit === undefined) return `rate limit ${name} does not exist`
    if (limit.rule.envoy !== undefined)
      return `rate limit ${name} was imported from Envoy and cannot be checked by name; send a descriptor`
    if (!levels.some((level) => level.limit === limit && level.key === key)) levels.push({ limit, key })
  }
  return levels
}

/** The limits that count a descriptor, but those for which another of them stands in; all of them where each has one that does. */
export function levelsFor<Limit extends FoundLimit>(
  limits: ReadonlyLimits<Limit>,
  descriptor: Readonly<Record<string, string>>,
): readonly Level<Limit>[] {
  const levels: Level<Limit>[] = []
  for (const [, limit] of limits.entries()) {
    const key = limit.keyOf(descriptor)
    if (key !== null) levels.push({ limit, key })
  }
  if (levels.every(({ limit }) => limit.rule.replaces === undefined)) return levels
  const replaced = new Set(levels.flatMap(({ limit }) => limit.rule.replaces ?? []))
  const left = levels.filter(({ limit }) => !replaced.has(limit.rule.name))
  return left.length === 0 ? levels : left
}

function isTighter(
  verdict: Verdict,
  limit: AskedLimit,
  than: Verdict & { readonly limit: AskedLimit },
): boolean {
  if (verdict.retryAfterMs !== than.retryAfterMs) return verdict.retryAfterMs > than.retryAfterMs
  return verdict.remaining / limit.size < than.remaining / than.limit.size
}
