import { DURATION_REQUIREMENT, parseLimitDurationMs } from '../../../base/rate/limit-definition.ts'
import type { RlsEntry } from '../envoy/rls-messages.ts'

/** Identifies an acquired slot of a `concurrency` limit, so that the client can release it. */
export interface ConcurrencyLease {
  readonly name: string
  /** The expiry time in Unix milliseconds. It differs from the key's other leases that the leader has recorded. */
  readonly lease: number
  /** A number that increases with each restore (see `timelineOf`), after which an expiry time can repeat. */
  readonly timeline: number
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
        /** The index of the descriptor in its request. A batch can hold several requests. */
        readonly position: number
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

const CHECK_ACTION = { kind: 'check' } as const

/** Returns the most common check: one key of one named limit. */
export function simpleCheck(name: string, key: string, cost: number): LimitCheck {
  return { target: { kind: 'levels', levels: [{ name, key }] }, cost, priority: null, action: CHECK_ACTION }
}

export const LEVELS_MAX = 16
const LEASE_PATTERN = /^([\w.-]+)@(\d{1,15}(?:\.\d{1,7})?)(?::(\d{1,15}))?$/

/** The JSON body of a rate limit check. */
export interface CheckBody {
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

/** Converts a body that matches its schema to a check. Returns an error message if its fields conflict. */
export function parseLimitCheck(input: CheckBody): LimitCheck | string {
  const target = parseTarget(input)
  if (typeof target === 'string') return target
  const action = parseAction(input)
  if (typeof action === 'string') return action
  return { target, cost: input.cost ?? 1, priority: input.priority ?? null, action }
}

function parseTarget({ name, key = '', levels, descriptor }: CheckBody): LimitCheckTarget | string {
  if (Number(name !== undefined) + Number(levels !== undefined) + Number(descriptor !== undefined) !== 1)
    return 'a rate limit check must have exactly one of the fields name, levels or descriptor, which select one limit, several limits, or limits by request attributes'
  if (key !== '' && name === undefined)
    return 'in a rate limit check, the field "key" requires the field "name"; with "levels" (a list of limits), put the key inside each level'
  if (descriptor !== undefined) return { kind: 'descriptor', descriptor }
  if (levels === undefined) return { kind: 'levels', levels: [{ name: name!, key }] }
  return { kind: 'levels', levels: levels.map((level) => ({ name: level.name, key: level.key ?? '' })) }
}

function parseAction({ action: kind = 'check', for: duration, lease }: CheckBody): LimitAction | string {
  if ((kind === 'block') !== (duration !== undefined))
    return 'in a rate limit check, the action "block" requires a "for" duration, and no other action accepts one'
  if ((kind === 'release') !== (lease !== undefined))
    return 'in a rate limit check, the action "release" requires a "lease", and no other action accepts one'
  if (kind === 'block') {
    const durationMs = parseLimitDurationMs(duration)
    return durationMs === null ? `for must ${DURATION_REQUIREMENT}` : { kind, durationMs }
  }
  if (kind === 'release') {
    const leases = parseLeases(lease!)
    return leases === null ? 'lease must be the lease string returned by an earlier check' : { kind, leases }
  }
  return { kind }
}

/** Formats concurrency leases for clients, as comma-separated `name@lease[:timeline]` entries. */
export function formatLeases(leases: readonly ConcurrencyLease[]): string {
  return leases
    .map(({ name, lease, timeline }) => `${name}@${lease}${timeline > 0 ? `:${timeline}` : ''}`)
    .join(',')
}

function parseLeases(text: string): readonly ConcurrencyLease[] | null {
  const matches = text.split(',', LEVELS_MAX + 1).map((part) => LEASE_PATTERN.exec(part))
  if (matches.length > LEVELS_MAX || matches.includes(null)) return null
  return matches.map((match) => ({
    name: match![1]!,
    lease: Number(match![2]),
    timeline: Number(match![3] ?? 0),
  }))
}
