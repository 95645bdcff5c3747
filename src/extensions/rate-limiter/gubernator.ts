import type { CheckResult } from './check-limits.ts'
import type { LimitCheck } from './limit-check.ts'
import { isName, isText, NAME_FORM } from './rule.ts'

/** The flag of gubernator's `behavior` that begins a key anew. */
const RESET_REMAINING = 8
/** The flag that has a check which is refused use up what is left: limits here let it be used by a smaller one. */
const DRAIN_FLAG = 32
/** The names that JSON has for single flags. All but one say how brokers of gubernator work together, or what the limit says here. */
const FLAG_NAMES: ReadonlyMap<unknown, number> = new Map([
  ['BATCHING', 0],
  ['NO_BATCHING', 0],
  ['GLOBAL', 0],
  ['DURATION_IS_GREGORIAN', 0],
  ['RESET_REMAINING', RESET_REMAINING],
  ['MULTI_REGION', 0],
  ['DRAIN_OVER_LIMIT', DRAIN_FLAG],
])

/**
 * The check that a request of gubernator's GetRateLimits describes, or what is wrong with it. Its name is that of a limit here, which
 * says how much and how long: what the request itself says of that is passed over.
 */
export function readGubernatorRequest(body: unknown): LimitCheck | string {
  if (typeof body !== 'object' || body === null)
    return 'each Gubernator rate limit request must be a JSON object'
  const fields = new Map(Object.entries(body))
  const name = fields.get('name')
  const key = fields.get('uniqueKey') ?? fields.get('unique_key')
  const hits = wholeOf(fields.get('hits') ?? 0)
  const flags = fields.get('behavior') ?? 0
  const behavior = FLAG_NAMES.get(flags) ?? wholeOf(flags)
  if (!isName(name)) return `the rate limit name must ${NAME_FORM}`
  if (!isText(key) || key === '')
    return 'the Gubernator rate limit field unique_key must be a string of 1 to 256 characters'
  if (hits === null) return 'the Gubernator rate limit field hits must be an integer'
  if (behavior === null)
    return `the Gubernator rate limit field behavior must be a number, or one of ${[...FLAG_NAMES.keys()].join(', ')}`
  if ((behavior & DRAIN_FLAG) !== 0)
    return 'the Gubernator rate limit behavior DRAIN_OVER_LIMIT is not supported'
  const isReset = (behavior & RESET_REMAINING) !== 0
  return {
    target: { kind: 'levels', levels: [{ name, key }] },
    cost: Math.abs(hits),
    priority: null,
    action: { kind: isReset ? 'reset' : hits < 0 ? 'refund' : 'check' },
  }
}

/** A result as gubernator answers it: its numbers are whole, and 0 where no limit has refused or could have. */
export function gubernatorResponse(result: CheckResult, nowMs: number): object {
  if ('error' in result) {
    const { allowed, error } = result
    return allowed === undefined ? { error } : { status: allowed ? 'UNDER_LIMIT' : 'OVER_LIMIT', error }
  }
  const { allowed, rule, remaining, resetMs, retryAfterMs } = result
  return {
    status: allowed ? 'UNDER_LIMIT' : 'OVER_LIMIT',
    limit: String(rule?.limit ?? 0),
    remaining: String(rule === null ? 0 : remaining),
    reset_time: String(nowMs + (allowed || !Number.isFinite(retryAfterMs) ? resetMs : retryAfterMs)),
  }
}

/** A whole number of up to a milliard, which in JSON may be a text; null: it is none. */
function wholeOf(value: unknown): number | null {
  const number = typeof value === 'string' && value !== '' ? Number(value) : value
  return Number.isSafeInteger(number) && Math.abs(number as number) <= 1e9 ? (number as number) : null
}
