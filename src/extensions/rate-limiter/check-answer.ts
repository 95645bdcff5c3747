import type { HttpAnswer } from '../../base/http-route.ts'
import { checkHeaders, type HeaderForm } from './check-headers.ts'
import type { CheckResult } from './check-limits.ts'
import { type Action, leaseText } from './limit-check.ts'
import { problem } from './problem.ts'

/** A result as clients read it. Where there is no end to a number it is null. */
export function resultBody(result: CheckResult): object {
  if ('error' in result) return result
  const { allowed, rule, remaining, resetMs, retryAfterMs, refusedBy, leases } = result
  return {
    allowed,
    name: rule?.name ?? null,
    limit: rule?.limit ?? null,
    remaining: finite(remaining),
    reset_ms: resetMs,
    retry_after_ms: finite(retryAfterMs),
    // JSON leaves out what is undefined.
    rejected_by: refusedBy.length === 0 ? undefined : refusedBy,
    lease: leases.length === 0 ? undefined : leaseText(leases),
  }
}

function finite(value: number): number | null {
  return Number.isFinite(value) ? value : null
}

/**
 * The answer to a single check: 200, or 429 where a limit refuses it (an `action` of another kind is done whatever is left), with headers
 * for whoever hands them on. `nowMs`: the time of the check.
 */
export function checkAnswer(
  result: CheckResult,
  action: Action['kind'],
  form: HeaderForm,
  nowMs: number,
): HttpAnswer {
  if ('error' in result) return problem('not-found', result.error)
  const headers = result.rule === null ? {} : checkHeaders(result, result.rule, form, nowMs)
  const body = resultBody(result)
  if (result.allowed || action !== 'check')
    return { status: 200, contentType: 'application/json', headers, body: `${JSON.stringify(body)}\n` }
  const refused = {
    type: 'https://iana.org/assignments/http-problem-types#quota-exceeded',
    title: 'Rate limit exceeded',
    status: 429,
    'violated-policies': result.refusedBy,
    ...body,
  }
  return {
    status: 429,
    contentType: 'application/problem+json',
    headers,
    body: `${JSON.stringify(refused)}\n`,
  }
}
