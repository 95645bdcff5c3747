import {
  AMOUNT_MAX,
  enumField,
  type FieldValidators,
  integerField,
  parseFields,
  parseLimitDurationMs,
  validateFields,
} from '../../../base/rate/limit-definition.ts'
import type { RlsEntry } from '../envoy/rls-messages.ts'
import {
  isLimitKey,
  isLimitName,
  isRecordOf,
  LIMIT_NAME_REQUIREMENT,
  RULE_ENTRIES_MAX,
} from '../rules/limit-rule.ts'

/** Identifies an acquired slot of a `concurrency` limit, so that the client can release it. */
export interface ConcurrencyLease {
  readonly name: string
  readonly lease: number
}

/**
 * Selects the rate limits of a check: named limits with one key each, or all limits that match a descriptor
 * (request attributes).
 */
export type LimitCheckTarget =
  | { readonly kind: 'levels'; readonly levels: readonly { readonly name: string; readonly key: string }[] }
  | {
      readonly kind: 'descriptor'
      readonly descriptor: Readonly<Record<string, string>>
      /** Present if the check is one descriptor of an Envoy request. Only imported limits use it. */
      readonly envoy?: {
        readonly entries: readonly RlsEntry[]
        readonly override: { readonly limit: number; readonly window: string } | null
      }
    }

export const LIMIT_ACTIONS = ['check', 'refund', 'penalty', 'reset', 'block', 'release'] as const

/**
 * The operation to perform on a key's rate limit usage. Every action except `check` is applied regardless of
 * the remaining quota.
 */
export type LimitAction =
  | { readonly kind: 'check' | 'refund' | 'penalty' | 'reset' }
  /** A check that is charged even if it is rejected, because its cost may already have been incurred. */
  | { readonly kind: 'consume' }
  | { readonly kind: 'block'; readonly durationMs: number }
  | { readonly kind: 'release'; readonly leases: readonly ConcurrencyLease[] }

/** One request to the rate limiter: the limits to apply, the cost and the action. */
export interface LimitCheck {
  readonly target: LimitCheckTarget
  /** Units to consume, a non-negative integer. A cost of 0 only reads the quota. */
  readonly cost: number
  readonly priority: string | null
  readonly action: LimitAction
}

const LEVELS_MAX = 16
const LEASE_PATTERN = /^([\w.-]+)@(\d{1,15}(?:\.\d{1,7})?)$/

/** The JSON body of a rate limit check. */
interface CheckBody {
  readonly name?: string
  readonly key?: string
  readonly levels?: readonly { readonly name: string; readonly key?: string }[]
  readonly descriptor?: Readonly<Record<string, string>>
  readonly cost?: number
  readonly priority?: string
  readonly action?: (typeof LIMIT_ACTIONS)[number]
  readonly for?: string
  readonly lease?: string
}

const key = { isValid: isLimitKey, requirement: 'be a string of at most 256 characters' }
const name = { isValid: isLimitName, requirement: LIMIT_NAME_REQUIREMENT }
const cost = integerField(0, AMOUNT_MAX)

const CHECK_FIELDS: FieldValidators<keyof CheckBody> = {
  name,
  key,
  levels: {
    isValid: (value) =>
      Array.isArray(value) &&
      value.length > 0 &&
      value.length <= LEVELS_MAX &&
      value.every((level) => validateFields(level, { name, key }) === null && isLimitName(level.name)),
    requirement: `be an array of 1 to ${LEVELS_MAX} objects such as {"name":"per-user","key":"ann"}`,
  },
  descriptor: {
    isValid: (value) => isRecordOf(value, isLimitKey),
    requirement: `be an object with at most ${RULE_ENTRIES_MAX} string values, such as {"user":"ann"}`,
  },
  cost,
  priority: name,
  action: enumField(LIMIT_ACTIONS),
  for: {
    isValid: (value) => parseLimitDurationMs(value) !== null,
    requirement: 'be a duration such as 10s or 1h',
  },
  lease: {
    isValid: (value) => typeof value === 'string' && parseLeases(value) !== null,
    requirement: 'be the lease string returned by an earlier check',
  },
}

/**
 * Parses the JSON body of a rate limit check. Returns an error message for the client if the body is invalid.
 */
export function parseLimitCheck(body: unknown): LimitCheck | string {
  const input = parseFields<CheckBody>(body, CHECK_FIELDS)
  if (typeof input === 'string') return input
  const target = parseTarget(input)
  if (typeof target === 'string') return target
  const action = parseAction(input)
  if (typeof action === 'string') return action
  return { target, cost: input.cost ?? 1, priority: input.priority ?? null, action }
}

function parseTarget({ name, key = '', levels, descriptor }: CheckBody): LimitCheckTarget | string {
  const selectors = [name, levels, descriptor].filter((selector) => selector !== undefined)
  if (selectors.length !== 1)
    return 'a rate limit check must have exactly one of the fields name, levels or descriptor, which select one limit, several limits, or limits by request attributes'
  if (key !== '' && name === undefined)
    return 'in a rate limit check, the field "key" requires the field "name"; with "levels" (a list of limits), put the key inside each level'
  if (descriptor !== undefined) return { kind: 'descriptor', descriptor }
  const selected = levels ?? [{ name: name!, key }]
  return { kind: 'levels', levels: selected.map((level) => ({ name: level.name, key: level.key ?? '' })) }
}

function parseAction({ action: kind = 'check', for: duration, lease }: CheckBody): LimitAction | string {
  if ((kind === 'block') !== (duration !== undefined))
    return 'in a rate limit check, the action "block" requires a "for" duration, and no other action accepts one'
  if ((kind === 'release') !== (lease !== undefined))
    return 'in a rate limit check, the action "release" requires a "lease", and no other action accepts one'
  if (kind === 'block') return { kind, durationMs: parseLimitDurationMs(duration)! }
  if (kind === 'release') return { kind, leases: parseLeases(lease!)! }
  return { kind }
}

/** Formats concurrency leases as the string that clients receive: comma-separated `name@lease` entries. */
export function formatLeases(leases: readonly ConcurrencyLease[]): string {
  return leases.map((slot) => `${slot.name}@${slot.lease}`).join(',')
}

function parseLeases(text: string): readonly ConcurrencyLease[] | null {
  const matches = text.split(',', LEVELS_MAX + 1).map((part) => LEASE_PATTERN.exec(part))
  if (matches.length > LEVELS_MAX || matches.includes(null)) return null
  return matches.map((match) => ({ name: match![1]!, lease: Number(match![2]) }))
}
