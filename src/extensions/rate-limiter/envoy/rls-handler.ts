import { AMOUNT_MAX, parseLimitDurationMs } from '../../../base/rate/limit-definition.ts'
import type { GrpcMethod } from '../../../endpoint/grpc-method.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { CheckResult, ReportedRule } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import type { CheckOrigin } from '../local/send-checks.ts'
import { isLimitName, LIMIT_NAME_REQUIREMENT, stableHashHex } from '../rules/limit-rule.ts'
import { IMPORTED_TEXT_MAX, REQUESTS_PER_UNIT_MAX, UNIT_WINDOWS } from './imported-rule.ts'
import {
  decodeRlsRequest,
  encodeRlsResponse,
  parseRlsUnit,
  type RlsDescriptor,
  type RlsLimit,
  type RlsRequest,
  type RlsStatus,
  type RlsUnit,
} from './rls-messages.ts'

const DESCRIPTORS_MAX = 100
/** Number of characters kept at each end when a long descriptor value is truncated. */
const VALUE_EDGE_LENGTH = 128

/**
 * Evaluates a request of Envoy's rate limit service (RLS), from gRPC or JSON. Checks and charges each
 * descriptor independently. Returns one status per descriptor, or an error message if the request is invalid.
 */
export async function shouldRateLimit(
  limits: LimitChecker,
  { domain, descriptors, hitsAddend }: RlsRequest,
  origin: CheckOrigin,
): Promise<readonly RlsStatus[] | string> {
  if (!isLimitName(domain)) return `the rate limit domain must ${LIMIT_NAME_REQUIREMENT}`
  if (descriptors.length === 0 || descriptors.length > DESCRIPTORS_MAX)
    return `the rate limit request must contain 1 to ${DESCRIPTORS_MAX} descriptors`
  if (
    descriptors.some(
      ({ override }) => override?.unit === null || (override?.requestsPerUnit ?? 0) > REQUESTS_PER_UNIT_MAX,
    )
  )
    return `a limit override in an Envoy descriptor requires a unit such as MINUTE, and requests_per_unit of at most ${REQUESTS_PER_UNIT_MAX}`
  const checks = descriptors.map((descriptor, index) => toLimitCheck(descriptor, index, hitsAddend || 1))
  if (checks.some(({ cost }) => cost > AMOUNT_MAX))
    return `the Envoy rate limit cost hits_addend must be at most ${AMOUNT_MAX}`
  const reply = await limits.check(domain, checks, origin)
  for (const result of isRejected(reply) ? [] : reply.results) if ('isInvalid' in result) return result.error
  return checks.map((check, index) => {
    const result = isRejected(reply) ? null : reply.results[index]!
    if (result !== null && !('error' in result)) return toRlsStatus(result)
    return { code: limits.deniesOnError(domain, check) ? 'OVER_LIMIT' : 'OK', limit: null }
  })
}

/**
 * Converts an Envoy descriptor to a check. For `match` patterns, entries with invalid keys are ignored and
 * the last of duplicate keys wins. Long values are truncated instead of rejected, because Envoy fails open on
 * errors.
 */
function toLimitCheck(
  { entries, hitsAddend, isNegativeHits, override }: RlsDescriptor,
  position: number,
  hits: number,
): LimitCheck {
  const validEntries = entries
    .filter(({ key }) => isLimitName(key))
    .map(({ key, value }) => [key, truncateMiddle(value)])
  const descriptor = Object.fromEntries(validEntries) as Readonly<Record<string, string>>
  // Per-descriptor hits may report past usage, such as the tokens of a response, so they are charged
  // regardless of the remaining quota.
  const kind = isNegativeHits ? 'refund' : hitsAddend === null || hitsAddend === 0 ? 'check' : 'consume'
  const envoy = {
    entries: entries.map(({ key, value }) => ({ key: hashMiddle(key), value: hashMiddle(value) })),
    override: override ? { limit: override.requestsPerUnit, window: UNIT_WINDOWS[override.unit!] } : null,
    position,
  }
  const target = { kind: 'descriptor', descriptor, envoy } as const
  return { target, cost: hitsAddend ?? hits, priority: null, action: { kind } }
}

function truncateMiddle(value: string): string {
  return value.length <= 2 * VALUE_EDGE_LENGTH
    ? value
    : value.slice(0, VALUE_EDGE_LENGTH) + value.slice(-VALUE_EDGE_LENGTH)
}

/**
 * Replaces the middle of a long text with a hash. It stays distinct, and matches the same prefixes and
 * suffixes.
 */
function hashMiddle(text: string): string {
  if (text.length <= 4 * IMPORTED_TEXT_MAX) return text
  return text.slice(0, IMPORTED_TEXT_MAX) + stableHashHex(text) + text.slice(-IMPORTED_TEXT_MAX)
}

function toRlsStatus(result: Exclude<CheckResult, { error: string }>): RlsStatus {
  if (result.rule === null) return { code: 'OK', limit: null }
  const { allowed, rule, remaining, resetMs, retryAfterMs } = result
  // envoyproxy/ratelimit always reports the end of the window, in whole seconds.
  const untilMs = rule.envoy ? Math.ceil(resetMs / 1_000) * 1_000 : allowed ? resetMs : retryAfterMs
  return {
    code: allowed ? 'OK' : 'OVER_LIMIT',
    limit: {
      name: rule.name,
      requestsPerUnit: rule.limit,
      window: toRlsWindow(rule),
      remaining,
      resetMs: Number.isFinite(untilMs) ? Math.ceil(untilMs) : null,
    },
  }
}

const UNITS = [
  ['DAY', 86_400_000],
  ['HOUR', 3_600_000],
  ['MINUTE', 60_000],
  ['SECOND', 1_000],
] as const satisfies readonly (readonly [RlsUnit, number])[]

const IMPORTED_UNITS = new Map(
  Object.entries(UNIT_WINDOWS).map(([unit, window]) => [window, unit as RlsUnit]),
)

/**
 * Converts a limit's window to Envoy's units, such as 10 × MINUTE for `10m`. Returns null if no unit fits.
 */
function toRlsWindow({ window = '', envoy }: ReportedRule): RlsLimit['window'] {
  const named = envoy === undefined ? parseRlsUnit(window.toUpperCase()) : IMPORTED_UNITS.get(window)
  if (named) return { unit: named, multiplier: 1 }
  const ms = parseLimitDurationMs(window)
  const found = ms === null ? undefined : UNITS.find(([, unitMs]) => ms % unitMs === 0)
  return found === undefined ? null : { unit: found[0], multiplier: ms! / found[1] }
}

/** Returns the gRPC method ShouldRateLimit of Envoy's rate limit service (RLS), version 3. */
export function rlsGrpcMethod(limits: LimitChecker): GrpcMethod {
  return {
    path: '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit',
    requires(message) {
      const request = decodeRlsRequest(message)
      return request === null ? [] : [{ operation: 'write', type: 'limit', name: request.domain }]
    },
    async handle(message, principal) {
      const request = decodeRlsRequest(message)
      if (request === null) return 'the gRPC message is not a valid Envoy RateLimitRequest'
      const statuses = await shouldRateLimit(limits, request, { principal })
      return typeof statuses === 'string' ? statuses : encodeRlsResponse(statuses)
    },
  }
}
