import {
  AMOUNT_MAX,
  type Fields,
  fieldProblem,
  lengthMs,
  oneOf,
  wholeNumber,
} from '../../base/rate/definition.ts'
import type { RlsEntry } from './envoy/rls-messages.ts'
import { ENTRIES_MAX, isName, isRecordOf, isText, NAME_FORM } from './rule.ts'

/** A place in a limit of `concurrency`, for whoever gives it back. */
export interface Lease {
  readonly name: string
  readonly lease: number
}

/** The limits that a check is about: named ones with a key each, or all that count these descriptors. */
export type Target =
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

export const ACTIONS = ['check', 'refund', 'penalty', 'reset', 'block', 'release'] as const

/** The work of a request on the use of keys; all but `check` is done whatever is left. */
export type Action =
  | { readonly kind: 'check' | 'refund' | 'penalty' | 'reset' }
  /** A check that is charged even if it is rejected, because its cost may already have been incurred. */
  | { readonly kind: 'consume' }
  | { readonly kind: 'block'; readonly forMs: number }
  | { readonly kind: 'release'; readonly leases: readonly Lease[] }

/** One question to the limiter. */
export interface LimitCheck {
  readonly target: Target
  /** Whole, and not below 0: a check of 0 only looks. */
  readonly cost: number
  readonly priority: string | null
  readonly action: Action
}

const LEVELS_MAX = 16
const LEASE = /^([\w.-]+)@(\d{1,15}(?:\.\d{1,7})?)$/

/** The fields of a check as clients send it. Those of gubernator have its names, and in JSON its numbers may be texts. */
interface CheckBody {
  readonly name?: string
  readonly key?: string
  readonly levels?: readonly { readonly name: string; readonly key?: string }[]
  readonly descriptor?: Readonly<Record<string, string>>
  readonly cost?: number
  readonly priority?: string
  readonly action?: (typeof ACTIONS)[number]
  readonly for?: string
  readonly lease?: string
}

const key = { isRight: isText, form: 'be a string of at most 256 characters' }
const name = { isRight: isName, form: NAME_FORM }
const cost = wholeNumber(0, AMOUNT_MAX)

const CHECK_FIELDS: Fields<keyof CheckBody> = {
  name,
  key,
  levels: {
    isRight: (value) =>
      Array.isArray(value) &&
      value.length > 0 &&
      value.length <= LEVELS_MAX &&
      value.every((level) => fieldProblem(level, { name, key }) === null && isName(level.name)),
    form: `be an array of 1 to ${LEVELS_MAX} objects such as {"name":"per-user","key":"ann"}`,
  },
  descriptor: {
    isRight: (value) => isRecordOf(value, isText),
    form: `be an object with at most ${ENTRIES_MAX} string values, such as {"user":"ann"}`,
  },
  cost,
  priority: name,
  action: oneOf(ACTIONS),
  for: { isRight: (value) => lengthMs(value) !== null, form: 'be a duration such as 10s or 1h' },
  lease: {
    isRight: (value) => typeof value === 'string' && leasesOf(value) !== null,
    form: 'be the lease string returned by an earlier check',
  },
}

/** The check that a body describes, or what is wrong with it, for whoever wrote it. */
export function readCheck(body: unknown): LimitCheck | string {
  const problem = fieldProblem(body, CHECK_FIELDS)
  if (problem !== null) return problem
  const given = body as CheckBody
  const target = targetOf(given)
  if (typeof target === 'string') return target
  const action = actionOf(given)
  if (typeof action === 'string') return action
  return { target, cost: given.cost ?? 1, priority: given.priority ?? null, action }
}

function targetOf({ name, key = '', levels, descriptor }: CheckBody): Target | string {
  const named = [name, levels, descriptor].filter((one) => one !== undefined)
  if (named.length !== 1)
    return 'a rate limit check must have exactly one of the fields name, levels or descriptor, which select one limit, several limits, or limits by request attributes'
  if (key !== '' && name === undefined)
    return 'in a rate limit check, the field "key" requires the field "name"; with "levels" (a list of limits), put the key inside each level'
  if (descriptor !== undefined) return { kind: 'descriptor', descriptor }
  const all = levels ?? [{ name: name!, key }]
  return { kind: 'levels', levels: all.map((level) => ({ name: level.name, key: level.key ?? '' })) }
}

function actionOf({ action: kind = 'check', for: length, lease }: CheckBody): Action | string {
  if ((kind === 'block') !== (length !== undefined))
    return 'in a rate limit check, the action "block" requires a "for" duration, and no other action accepts one'
  if ((kind === 'release') !== (lease !== undefined))
    return 'in a rate limit check, the action "release" requires a "lease", and no other action accepts one'
  if (kind === 'block') return { kind, forMs: lengthMs(length)! }
  if (kind === 'release') return { kind, leases: leasesOf(lease!)! }
  return { kind }
}

/** Leases as one text, for clients. */
export function leaseText(leases: readonly Lease[]): string {
  return leases.map((one) => `${one.name}@${one.lease}`).join(',')
}

function leasesOf(text: string): readonly Lease[] | null {
  const found = text.split(',', LEVELS_MAX + 1).map((one) => LEASE.exec(one))
  if (found.length > LEVELS_MAX || found.includes(null)) return null
  return found.map((match) => ({ name: match![1]!, lease: Number(match![2]) }))
}
