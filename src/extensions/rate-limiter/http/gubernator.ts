import type { CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import { isLimitKey, isLimitName, LIMIT_NAME_REQUIREMENT } from '../rules/limit-rule.ts'

/** The Gubernator `behavior` flag that resets a key's usage. */
const RESET_REMAINING = 8
/**
 * The Gubernator flag that makes a rejected check consume the remaining quota. Not supported: that quota
 * stays available to smaller checks.
 */
const DRAIN_OVER_LIMIT_FLAG = 32
/**
 * Gubernator's behavior flags by JSON name. Flags mapped to 0 are ignored: they control Gubernator's
 * clustering, or something that the stored limit defines.
 */
const FLAGS_BY_NAME: ReadonlyMap<unknown, number> = new Map([
  ['BATCHING', 0],
  ['NO_BATCHING', 0],
  ['GLOBAL', 0],
  ['DURATION_IS_GREGORIAN', 0],
  ['RESET_REMAINING', RESET_REMAINING],
  ['MULTI_REGION', 0],
  ['DRAIN_OVER_LIMIT', DRAIN_OVER_LIMIT_FLAG],
])

/**
 * Parses one item of Gubernator's GetRateLimits into a check, or returns an error message. `name` selects a
 * stored limit; the item's own limit and duration are ignored.
 */
export function parseGubernatorRequest(body: unknown): LimitCheck | string {
  if (typeof body !== 'object' || body === null)
    return 'each Gubernator rate limit request must be a JSON object'
  const fields = new Map(Object.entries(body))
  const name = fields.get('name')
  const key = fields.get('uniqueKey') ?? fields.get('unique_key')
  const hits = parseInteger(fields.get('hits') ?? 0)
  const flags = fields.get('behavior') ?? 0
  const behavior = FLAGS_BY_NAME.get(flags) ?? parseInteger(flags)
  if (!isLimitName(name)) return `the rate limit name must ${LIMIT_NAME_REQUIREMENT}`
  if (!isLimitKey(key) || key === '')
    return 'the Gubernator rate limit field unique_key must be a string of 1 to 256 characters'
  if (hits === null) return 'the Gubernator rate limit field hits must be an integer'
  if (behavior === null)
    return `the Gubernator rate limit field behavior must be a number, or one of ${[...FLAGS_BY_NAME.keys()].join(', ')}`
  if ((behavior & DRAIN_OVER_LIMIT_FLAG) !== 0)
    return 'the Gubernator rate limit behavior DRAIN_OVER_LIMIT is not supported'
  const isReset = (behavior & RESET_REMAINING) !== 0
  return {
    target: { kind: 'levels', levels: [{ name, key }] },
    cost: Math.abs(hits),
    priority: null,
    action: { kind: isReset ? 'reset' : hits < 0 ? 'refund' : 'check' },
  }
}

/**
 * Converts a check result to Gubernator's format. Numbers are integers; `limit` and `remaining` are 0 if no
 * limit applied.
 */
export function gubernatorResponse(result: CheckResult, nowMs: number) {
  if ('error' in result) {
    const { allowed, error } = result
    return allowed === undefined
      ? { error }
      : ({ status: allowed ? 'UNDER_LIMIT' : 'OVER_LIMIT', error } as const)
  }
  const { allowed, rule, remaining, resetMs, retryAfterMs } = result
  return {
    status: allowed ? 'UNDER_LIMIT' : 'OVER_LIMIT',
    limit: String(rule?.limit ?? 0),
    remaining: String(rule === null ? 0 : remaining),
    reset_time: String(nowMs + (allowed || !Number.isFinite(retryAfterMs) ? resetMs : retryAfterMs)),
  } as const
}

/**
 * Parses a JSON number or numeric string. Returns null unless it is an integer with a magnitude of at most
 * one billion.
 */
function parseInteger(value: unknown): number | null {
  const number = typeof value === 'string' && value !== '' ? Number(value) : value
  return Number.isSafeInteger(number) && Math.abs(number as number) <= 1e9 ? (number as number) : null
}
