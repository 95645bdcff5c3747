import { backoffMs } from '../../../../base/backoff.ts'
import type { QueueSettings } from '../../queue-settings.ts'
import type { JobReport, ReportStatus } from '../job-commands.ts'
import type { AttemptError } from '../job-values.ts'

const DEFAULT_ATTEMPTS = 3
const DEFAULT_RETRY_MS = 10_000
const DEFAULT_RETRY_MS_MAX = 3_600_000
const DEFAULT_JITTER = 0.5
const DEFAULT_STALLS = 1
const ERROR_LENGTH_MAX = 10_000
/** The length to which a worker's error message is truncated if the owner has no space left for it. */
export const SHORT_ERROR_LENGTH = 100

/** The delay before retrying work that is blocked, such as by a missing topic or a full queue. */
export const BLOCKED_RETRY_MS = 1_000

export type RetryPolicy = QueueSettings['retry']

/** Returns whether another attempt may follow the failed attempt with this number. */
export function hasAttemptsLeft(attempt: number, retry: RetryPolicy): boolean {
  return attempt < attemptsOf(retry)
}

export function attemptsOf(retry: RetryPolicy): number {
  return retry?.attempts ?? DEFAULT_ATTEMPTS
}

/**
 * Why an attempt ends without an outcome: it timed out, its lease expired, its lease expired after the queue's
 * leader was unavailable, or its worker released it after the handler may have started.
 */
export type Interruption = 'timeout' | 'stall' | 'outage' | 'shutdown'

/** The policy of a job whose handler starts at most once. */
export const AT_MOST_ONCE = { attempts: 1, stalls: 0 } as const

/** Returns whether any interruption of an attempt fails its job, as for the only attempt of an at-most-once job. */
export function isLastStart(attempt: number, retry: RetryPolicy): boolean {
  return retry?.stalls === 0 && !hasAttemptsLeft(attempt, retry)
}

/** Returns whether an interruption uses no attempt. `stallCount` counts the earlier free stalls. */
export function isFree(cause: Interruption, stallCount: number, retry: RetryPolicy): boolean {
  const stalls = retry?.stalls ?? DEFAULT_STALLS
  return cause !== 'timeout' && stalls > (cause === 'stall' ? stallCount : 0)
}

export const INTERRUPTION_ERRORS = {
  timeout: { errorType: 'JobTimeout', error: 'the attempt exceeded its timeout' },
  stall: {
    errorType: 'LeaseExpired',
    error: 'the lease expired because the worker did not renew it in time',
  },
  outage: { errorType: 'LeaseExpired', error: "the lease expired after the queue's leader was unavailable" },
  shutdown: {
    errorType: 'WorkerStopped',
    error: 'the worker released the job before it finished, as at a shutdown',
  },
} as const satisfies Record<Interruption, AttemptError>

/**
 * Returns the exponential backoff after the failed attempt with this number. `random` is in [0, 1), and 0 gives
 * the longest delay.
 */
export function retryDelayMs(attempt: number, retry: RetryPolicy = {}, random = 0): number {
  const { delay_ms: delayMs = DEFAULT_RETRY_MS, delay_max_ms: delayMsMax = DEFAULT_RETRY_MS_MAX } = retry
  const fullMs = backoffMs(Math.max(0, attempt - 1), delayMs, Math.max(delayMs, delayMsMax))
  return Math.ceil(fullMs * (1 - random * (retry.jitter ?? DEFAULT_JITTER)))
}

/** Shortens a worker's error message. The result is a copy, because a slice would retain the whole string. */
export function truncateError(error = '', lengthMax = ERROR_LENGTH_MAX): string {
  return error.length <= lengthMax ? error : Buffer.from(error.slice(0, lengthMax)).toString()
}

/**
 * Returns the status of a report whose token holds no lease: `ok` if it repeats the last accepted `complete`
 * or `fail`, which had `reportedToken`, or the at-most-once renewal before it.
 */
export function repeatedReportStatus(
  { action, token, isAtMostOnce }: JobReport,
  isCompleted: boolean,
  reportedToken?: number,
): ReportStatus {
  const isRepeated = action === 'renew' ? isAtMostOnce : action === (isCompleted ? 'complete' : 'fail')
  return token === reportedToken && isRepeated ? 'ok' : 'lease-lost'
}
