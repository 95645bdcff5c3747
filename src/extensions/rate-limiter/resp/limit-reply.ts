import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { type RespLine, type RespValue, respError } from '../../api/resp-command.ts'
import { limiterUnavailableMessage } from '../http/problems.ts'

/** The state of a key's quota after a check. */
interface QuotaStatus {
  readonly allowed: boolean
  readonly limit: number
  readonly remaining: number
  readonly retryAfterMs: number
  readonly resetMs: number
}

/**
 * Builds a reply in redis-cell's format, an array of five integers:
 * - 0 if allowed, otherwise 1
 * - the limit
 * - the remaining units
 * - seconds until a retry can succeed, or -1 if the check was allowed or never can be
 * - seconds until the limit resets
 */
export function limitReply({ allowed, limit, remaining, retryAfterMs, resetMs }: QuotaStatus): RespValue {
  const retryAfter = allowed || retryAfterMs === Number.POSITIVE_INFINITY ? -1 : ceilSeconds(retryAfterMs)
  return [allowed ? 0 : 1, limit, remaining, retryAfter, ceilSeconds(resetMs)]
}

/** Converts to seconds, rounding up so that clients do not retry too early. */
function ceilSeconds(ms: number): number {
  return Math.ceil(ms / 1000)
}

/** Builds the TRYAGAIN error that Redis clients receive when the rate limiter is unavailable. */
export function limiterUnavailableError(rejected: Rejected): RespLine {
  return respError(`TRYAGAIN ${limiterUnavailableMessage(rejected)}`)
}
