import type { HttpResponse } from '../../api/http-route.ts'
import type { CheckResult } from '../checks/evaluate-check.ts'
import { formatLeases, type LimitAction } from '../checks/limit-check.ts'
import { limiterProblem } from './problems.ts'
import { type RateLimitHeaderStyle, rateLimitHeaders } from './rate-limit-headers.ts'

/** Converts the result of a rate limit check to its JSON body. Infinite values become null. */
export function checkResultBody(result: CheckResult): object {
  if ('error' in result) return result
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

function finiteOrNull(value: number): number | null {
  return Number.isFinite(value) ? value : null
}

/**
 * Builds the HTTP response to a single check made at `nowMs`: 429 if a limit rejected it, 404 if the limit
 * was not found, otherwise 200. Other actions, such as a refund, succeed regardless of the remaining quota.
 * Includes rate limit headers that the caller can forward.
 */
export function singleCheckResponse(
  result: CheckResult,
  action: LimitAction['kind'],
  headerStyle: RateLimitHeaderStyle,
  nowMs: number,
): HttpResponse {
  if ('error' in result) return limiterProblem('not-found', result.error)
  const headers = result.rule === null ? {} : rateLimitHeaders(result, result.rule, headerStyle, nowMs)
  const body = checkResultBody(result)
  if (result.allowed || action !== 'check')
    return { status: 200, contentType: 'application/json', headers, body: `${JSON.stringify(body)}\n` }
  const problemBody = {
    type: 'https://iana.org/assignments/http-problem-types#quota-exceeded',
    title: 'Rate limit exceeded',
    status: 429,
    'violated-policies': result.rejectedBy,
    ...body,
  }
  return {
    status: 429,
    contentType: 'application/problem+json',
    headers,
    body: `${JSON.stringify(problemBody)}\n`,
  }
}
