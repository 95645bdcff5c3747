import { windowMsOf } from '../../../base/rate/limit-definition.ts'
import type { LimitResult } from '../../../base/rate/meter.ts'
import type { ReportedRule } from '../checks/evaluate-check.ts'

/**
 * The supported styles of rate limit response headers.
 * - `ratelimit`: RateLimit and RateLimit-Policy, from draft-ietf-httpapi-ratelimit-headers version 8 and
 *   later
 * - `draft-6`: RateLimit-Limit and related headers, from earlier drafts
 * - `x-ratelimit`: the widely used X-RateLimit-* headers, with the reset as a Unix time
 */
export const RATE_LIMIT_HEADER_STYLES = ['ratelimit', 'draft-6', 'x-ratelimit'] as const
export type RateLimitHeaderStyle = (typeof RATE_LIMIT_HEADER_STYLES)[number]

type Headers = Readonly<Record<string, string>>

/**
 * Returns the rate limit and Retry-After headers for a check made at `nowMs`. The client can forward them in
 * its own response.
 */
export function rateLimitHeaders(
  status: LimitResult,
  rule: ReportedRule,
  style: RateLimitHeaderStyle,
  nowMs: number,
): Headers {
  const { retryAfterMs } = status
  const headers = FORMATTERS[style](status, rule, nowMs)
  if (retryAfterMs === 0 || retryAfterMs === Number.POSITIVE_INFINITY) return headers
  return { ...headers, 'Retry-After': String(ceilSeconds(retryAfterMs)) }
}

const FORMATTERS: Readonly<
  Record<RateLimitHeaderStyle, (status: LimitResult, rule: ReportedRule, nowMs: number) => Headers>
> = {
  ratelimit: ({ remaining, resetMs }, rule) => {
    const seconds = windowSecondsOf(rule)
    const unit = rule.algorithm === 'concurrency' ? ';qu="concurrent-requests"' : ''
    return {
      'RateLimit-Policy': `"${rule.name}";q=${rule.limit}${unit}${seconds === null ? '' : `;w=${seconds}`}`,
      RateLimit: `"${rule.name}";r=${remaining}${resetMs === 0 ? '' : `;t=${ceilSeconds(resetMs)}`}`,
    }
  },
  'draft-6': ({ remaining, resetMs }, rule) => {
    const seconds = windowSecondsOf(rule)
    return {
      'RateLimit-Policy': `${rule.limit}${seconds === null ? '' : `;w=${seconds}`}`,
      'RateLimit-Limit': String(rule.limit),
      'RateLimit-Remaining': String(remaining),
      'RateLimit-Reset': String(ceilSeconds(resetMs)),
    }
  },
  'x-ratelimit': ({ remaining, resetMs }, rule, nowMs) => ({
    'X-RateLimit-Limit': String(rule.limit),
    'X-RateLimit-Remaining': String(remaining),
    'X-RateLimit-Reset': String(ceilSeconds(nowMs + resetMs)),
  }),
}

/**
 * Returns a limit's window in seconds, or null if the headers cannot express it: for concurrency limits,
 * calendar windows and fractional seconds.
 */
function windowSecondsOf(rule: ReportedRule): number | null {
  const windowMs = rule.algorithm === 'concurrency' ? null : windowMsOf(rule)
  return windowMs === null || windowMs % 1000 !== 0 ? null : windowMs / 1000
}

/** Converts to seconds, rounding up so that clients do not retry too early. */
export function ceilSeconds(ms: number): number {
  return Math.ceil(ms / 1000)
}
