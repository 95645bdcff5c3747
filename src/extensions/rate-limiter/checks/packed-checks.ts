import { type CheckResult, NO_LEASES, NO_NAMES, type ReportedRule, redirectTo } from './evaluate-check.ts'
import {
  type ConcurrencyLease,
  type LimitAction,
  type LimitCheck,
  type LimitCheckTarget,
  simpleCheck,
} from './limit-check.ts'

/**
 * A batch of checks as it travels between brokers. Most checks take three elements: the limit's name (null if
 * it repeats), the key and the cost. Any other check takes one `PackedCheck`.
 */
export type PackedChecks = readonly (string | number | null | PackedCheck)[]

type Pair<Value = string> = readonly [string, Value]
type PackedLease = readonly [name: string, lease: number, timeline: number]
type PackedCheck = readonly [
  cost: number,
  priority: string | null,
  action: LimitAction['kind'],
  durationOrLeases: number | readonly PackedLease[] | null,
  target: LimitCheckTarget['kind'],
  levelsOrAttributes: readonly Pair[],
  envoy: readonly [entries: readonly Pair[], override: Pair<number> | null, position: number] | null,
]

/**
 * The results of a batch as they travel between brokers. In `values`, a decision takes five elements: twice the
 * index of its rule plus 1 if allowed, `remaining`, `resetMs`, `retryAfterMs` and `Details`. A redirect is the
 * complement (~) of its partition, and an error is `[message, isInvalid]`.
 */
export type PackedResults = readonly [rules: readonly (PackedRule | null)[], values: readonly unknown[]]

type PackedRule = readonly [string, number, ReportedRule['window'], ReportedRule['algorithm'], boolean]
/** Null if the check has no leases and only the reported rule can have rejected it. */
type Details = readonly [rejectedBy: readonly string[], leases: readonly PackedLease[]] | null

/** Packs checks for another broker. */
export function packChecks(checks: readonly LimitCheck[]): PackedChecks {
  const packed: PackedChecks[number][] = []
  let previousName = ''
  for (const check of checks) {
    const { target, cost, priority, action } = check
    if (
      target.kind === 'levels' &&
      target.levels.length === 1 &&
      priority === null &&
      action.kind === 'check'
    ) {
      const { name, key } = target.levels[0]!
      packed.push(name === previousName ? null : name, key, cost)
      previousName = name
    } else packed.push(packCheck(check))
  }
  return packed
}

function packCheck({ target, cost, priority, action }: LimitCheck): PackedCheck {
  const leases = action.kind === 'release' ? packLeases(action.leases) : null
  const head = [cost, priority, action.kind, action.kind === 'block' ? action.durationMs : leases] as const
  if (target.kind === 'levels')
    return [...head, 'levels', target.levels.map(({ name, key }) => [name, key]), null]
  const attributes = Object.entries(target.descriptor)
  if (target.envoy === undefined) return [...head, 'descriptor', attributes, null]
  const { entries, override, position } = target.envoy
  const pairs = entries.map(({ key, value }) => [key, value] as const)
  return [...head, 'descriptor', attributes, [pairs, override && [override.window, override.limit], position]]
}

/** The inverse of `packChecks`. It trusts its input, which only a broker can send. */
export function unpackChecks(packed: PackedChecks): readonly LimitCheck[] {
  const checks: LimitCheck[] = []
  let name = ''
  for (let at = 0; at < packed.length; ) {
    const first = packed[at++]
    if (typeof first === 'string') name = first
    if (Array.isArray(first)) checks.push(unpackCheck(first as PackedChecks[number] as PackedCheck))
    else checks.push(simpleCheck(name, packed[at++] as string, packed[at++] as number))
  }
  return checks
}

function unpackCheck([cost, priority, kind, argument, targetKind, pairs, envoy]: PackedCheck): LimitCheck {
  const action: LimitAction =
    kind === 'block'
      ? { kind, durationMs: argument as number }
      : kind === 'release'
        ? { kind, leases: unpackLeases(argument as readonly PackedLease[]) }
        : { kind }
  const checkOf = (target: LimitCheckTarget) => ({ target, cost, priority, action })
  if (targetKind === 'levels')
    return checkOf({ kind: targetKind, levels: pairs.map(([name, key]) => ({ name, key })) })
  const descriptor = Object.fromEntries(pairs)
  if (envoy === null) return checkOf({ kind: targetKind, descriptor })
  const entries = envoy[0].map(([key, value]) => ({ key, value }))
  const override = envoy[1] && { window: envoy[1][0], limit: envoy[1][1] }
  return checkOf({ kind: targetKind, descriptor, envoy: { entries, override, position: envoy[2] } })
}

function packLeases(leases: readonly ConcurrencyLease[]): PackedLease[] {
  return leases.map(({ name, lease, timeline }) => [name, lease, timeline])
}

function unpackLeases(packed: readonly PackedLease[]): ConcurrencyLease[] {
  return packed.map(([name, lease, timeline]) => ({ name, lease, timeline }))
}

/** Packs results for another broker. Of each rule, only the fields of `ReportedRule` are kept. */
export function packResults(results: readonly CheckResult[]): PackedResults {
  const ruleIndexes = new Map<ReportedRule | null, number>()
  const values: unknown[] = []
  for (const result of results) {
    if ('error' in result) {
      values.push(
        result.partition === undefined ? [result.error, result.isInvalid === true] : ~result.partition,
      )
      continue
    }
    const { allowed, remaining, resetMs, retryAfterMs, rule, rejectedBy, leases } = result
    const index = ruleIndexes.get(rule) ?? ruleIndexes.set(rule, ruleIndexes.size).size - 1
    const isPlain =
      leases.length === 0 &&
      rejectedBy.length === (allowed ? 0 : 1) &&
      (allowed || rejectedBy[0] === rule?.name)
    const details: Details = isPlain ? null : [rejectedBy, packLeases(leases)]
    values.push(2 * index + (allowed ? 1 : 0), remaining, resetMs, retryAfterMs, details)
  }
  const packRule = (rule: ReportedRule | null): PackedRule | null =>
    rule && [rule.name, rule.limit, rule.window, rule.algorithm, rule.envoy !== undefined]
  return [Array.from(ruleIndexes.keys(), packRule), values]
}

/** The inverse of `packResults`. */
export function unpackResults([packedRules, values]: PackedResults): readonly CheckResult[] {
  const rules = packedRules.map((packed) => packed && unpackRule(packed))
  const results: CheckResult[] = []
  for (let at = 0; at < values.length; ) {
    const first = values[at++] as number | readonly [string, boolean]
    if (typeof first !== 'number') results.push({ error: first[0], ...(first[1] && { isInvalid: true }) })
    else if (first < 0) results.push(redirectTo(~first))
    else {
      const allowed = first % 2 === 1
      const rule = rules[first >> 1] ?? null
      const details = values[at + 3] as Details
      results.push({
        allowed,
        remaining: values[at] as number,
        resetMs: values[at + 1] as number,
        retryAfterMs: values[at + 2] as number,
        rule,
        rejectedBy: details?.[0] ?? (allowed ? NO_NAMES : [rule!.name]),
        leases: details === null ? NO_LEASES : unpackLeases(details[1]),
      })
      at += 4
    }
  }
  return results
}

function unpackRule([name, limit, window, algorithm, isImported]: PackedRule): ReportedRule {
  return {
    name,
    limit,
    ...(window && { window }),
    ...(algorithm && { algorithm }),
    ...(isImported && { envoy: true }),
  }
}
