import type { LimitResult } from '../../../base/rate/meter.ts'
import { bindRoutes, defineRoute } from '../../../endpoint/define-route.ts'
import { type HttpResponse, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { ISOLATED_MESSAGE } from '../../../model/broker/isolation.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { type CheckResult, isFallback, type ReportedRule } from '../checks/evaluate-check.ts'
import {
  type CheckBody,
  formatLeases,
  type LimitAction,
  type LimitCheck,
  parseLimitCheck,
} from '../checks/limit-check.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { limiterProblem, limiterUnavailableMessage } from './problems.ts'
import { type RateLimitHeaderStyle, rateLimitHeaders } from './rate-limit-headers.ts'
import { LIMITER_ROUTE_DOCS } from './route-docs.ts'
import {
  CHECK_REQUEST_SCHEMA,
  CHECK_RESPONSE_SCHEMA,
  LIMIT_CHECK_QUERY,
  LIMIT_EXCEEDED_SCHEMA,
} from './schemas.ts'

/** Returns the route `POST /v1/limit-checks`, which accepts one check or an array of checks. */
export function limitCheckRoute(limits: LimitChecker): HttpRoute {
  return bindRoutes('Limits', LIMITER_ROUTE_DOCS, limits, { checkLimits })[0]!
}

const checkLimits = defineRoute('POST', '/v1/limit-checks', {
  requires: { operation: 'write', type: 'limit', nameParameter: 'domain' },
  query: LIMIT_CHECK_QUERY,
  body: CHECK_REQUEST_SCHEMA,
  responseSchemas: { 200: CHECK_RESPONSE_SCHEMA, 429: LIMIT_EXCEEDED_SCHEMA },
  async handle(request, limits: LimitChecker) {
    const { domain, headers: style } = request.query
    const checks = parseChecks(request.body)
    const respond = <Response extends HttpResponse<unknown>>(response: Response): Response =>
      limits.isByKey(domain)
        ? { ...response, headers: { ...response.headers, 'Millrace-Partition-By': 'key' } }
        : response
    if (typeof checks === 'string') return respond(limiterProblem('bad-request', checks))
    const reply = await limits.check(domain, checks, request)
    const { results, nowMs } = isRejected(reply) ? fallbackResults(limits, domain, checks, reply) : reply
    // A client that finds no other broker can still follow `on_error`.
    if (limits.isIsolated && results.some(isFallback)) {
      const bodies = results.map((result) => batchResultBody(result, style, nowMs))
      return respond(limiterProblem('not-ready', ISOLATED_MESSAGE, { results: bodies }))
    }
    if (!Array.isArray(request.body))
      return respond(singleCheckResponse(results[0]!, checks[0]!.action.kind, style ?? 'ratelimit', nowMs))
    return respond(batchResponse(results, style, nowMs))
  },
})

function parseChecks(body: CheckBody | readonly CheckBody[]): LimitCheck[] | string {
  const items: readonly CheckBody[] = Array.isArray(body) ? body : [body]
  const checks: LimitCheck[] = []
  for (const item of items) {
    const check = parseLimitCheck(item)
    if (typeof check === 'string')
      return Array.isArray(body) ? `rate limit check at index ${checks.length}: ${check}` : check
    checks.push(check)
  }
  return checks
}

/**
 * Builds the results for when the rate limiter is unavailable. `allowed` follows each limit's `on_error`
 * setting, and is false for actions other than `check`.
 */
function fallbackResults(
  limits: LimitChecker,
  domain: string,
  checks: readonly LimitCheck[],
  rejection: Rejected,
) {
  const error = limiterUnavailableMessage(rejection)
  return {
    results: checks.map((check) => ({ allowed: limits.allowsOnError(domain, check), error })),
    nowMs: 0,
  }
}

/** Converts the result of a rate limit check to its JSON body. Infinite values become null. */
function checkResultBody(result: Exclude<CheckResult, { error: string }>) {
  const { allowed, rule, remaining, resetMs, retryAfterMs, rejectedBy, leases } = result
  return {
    allowed,
    name: rule?.name ?? null,
    limit: rule?.limit ?? null,
    remaining: finiteOrNull(remaining),
    reset_ms: resetMs,
    retry_after_ms: finiteOrNull(retryAfterMs),
    // JSON.stringify omits undefined fields.
    rejected_by: rejectedBy.length === 0 ? undefined : rejectedBy,
    lease: leases.length === 0 ? undefined : formatLeases(leases),
  }
}

/**
 * Builds the response to an array of checks. The most common result, an allowed check without a lease, is
 * formatted directly, because `JSON.stringify` takes longer than the check.
 */
function batchResponse(
  results: readonly CheckResult[],
  style: RateLimitHeaderStyle | undefined,
  nowMs: number,
): HttpResponse<{ results: ReturnType<typeof batchResultBody>[] }> {
  let latestRule: ReportedRule | null = null
  let head = ''
  const items = results.map((result) => {
    if (style !== undefined || !isPlainlyAllowed(result))
      return JSON.stringify(batchResultBody(result, style, nowMs))
    const { rule, remaining, resetMs } = result
    if (rule !== latestRule)
      head = `{"allowed":true,"name":${JSON.stringify(rule.name)},"limit":${rule.limit}`
    latestRule = rule
    return `${head},"remaining":${remaining},"reset_ms":${resetMs},"retry_after_ms":0}`
  })
  return { status: 200, contentType: 'application/json', body: `{"results":[${items.join()}]}\n` }
}

function isPlainlyAllowed(result: CheckResult): result is LimitResult & CheckResult & { rule: ReportedRule } {
  if ('error' in result || !result.allowed || result.rule === null || result.retryAfterMs !== 0) return false
  return (
    result.leases.length + result.rejectedBy.length === 0 &&
    Number.isFinite(result.remaining + result.resetMs)
  )
}

function batchResultBody(result: CheckResult, style: RateLimitHeaderStyle | undefined, nowMs: number) {
  if ('error' in result) return result.isInvalid ? { error: result.error } : result
  const body = checkResultBody(result)
  if (style === undefined || result.rule === null) return body
  return Object.assign(body, { headers: rateLimitHeaders(result, result.rule, style, nowMs) })
}

function finiteOrNull(value: number): number | null {
  return Number.isFinite(value) ? value : null
}

/**
 * Builds the HTTP response to a single check made at `nowMs`: 429 if a limit rejected it, 404 if the limit
 * was not found, otherwise 200. Other actions, such as a refund, succeed regardless of the remaining quota.
 * Includes rate limit headers that the caller can forward.
 */
function singleCheckResponse(
  result: CheckResult,
  action: LimitAction['kind'],
  headerStyle: RateLimitHeaderStyle,
  nowMs: number,
) {
  if ('error' in result) {
    const { allowed, error, isInvalid } = result
    if (allowed === undefined) return limiterProblem(isInvalid ? 'bad-request' : 'not-found', error)
    return allowed
      ? jsonResponse(200, { allowed, error })
      : limiterProblem('not-ready', `${error}; try again`)
  }
  const headers = result.rule === null ? {} : rateLimitHeaders(result, result.rule, headerStyle, nowMs)
  const body = checkResultBody(result)
  if (result.allowed || action !== 'check') return jsonResponse(200, body, headers)
  const problemBody = {
    type: 'https://iana.org/assignments/http-problem-types#quota-exceeded',
    title: 'Rate limit exceeded',
    status: 429,
    'violated-policies': result.rejectedBy,
    ...body,
  }
  return { ...jsonResponse(429, problemBody, headers), contentType: 'application/problem+json' }
}
