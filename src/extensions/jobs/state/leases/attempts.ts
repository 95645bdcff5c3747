import { backoffMs } from '../../../../base/backoff.ts'
import type { QueueSettings } from '../../queue-settings.ts'
import type { JobReport, ReportStatus } from '../job-commands.ts'
import type { JobTimer } from '../job-decision.ts'
import type { Lease } from './lease-index.ts'

const DEFAULT_ATTEMPTS = 3
const DEFAULT_RETRY_MS = 10_000
const DEFAULT_RETRY_MS_MAX = 3_600_000
const ERROR_LENGTH_MAX = 10_000
/** The length to which a worker's error message is truncated if the owner has no space left for it. */
export const SHORT_ERROR_LENGTH = 100

/** The delay before retrying work that is blocked, such as by a missing topic or a full queue. */
export const BLOCKED_RETRY_MS = 1_000

type RetryPolicy = QueueSettings['retry']

/** Returns whether another attempt may follow the failed attempt with this number. */
export function hasAttemptsLeft(attempt: number, retry: RetryPolicy): boolean {
  return attempt < (retry?.attempts ?? DEFAULT_ATTEMPTS)
}

/** Returns the exponential backoff after the failed attempt with this number. */
export function retryDelayMs(attempt: number, retry: RetryPolicy = {}): number {
  const { delay_ms: delayMs = DEFAULT_RETRY_MS, delay_max_ms: delayMsMax = DEFAULT_RETRY_MS_MAX } = retry
  return backoffMs(Math.max(0, attempt - 1), delayMs, Math.max(delayMs, delayMsMax))
}

/** Shortens a worker's error message. The result is a copy, because a slice would retain the whole string. */
export function truncateError(error = '', lengthMax = ERROR_LENGTH_MAX): string {
  return error.length <= lengthMax ? error : Buffer.from(error.slice(0, lengthMax)).toString()
}

/**
 * Returns the status of a report whose token holds no lease: `ok` if it repeats the last accepted `complete`
 * or `fail`, which had `reportedToken`.
 */
export function repeatedReportStatus(
  { action, token }: JobReport,
  isCompleted: boolean,
  reportedToken?: number,
): ReportStatus {
  return token === reportedToken && action === (isCompleted ? 'complete' : 'fail') ? 'ok' : 'lease-lost'
}

/**
 * Returns the timer that fails the attempt at a job or schedule run when its lease expires. Expiries are
 * time-sliced, because all leases of a crashed worker expire together.
 */
export function leaseTimer(queue: string, id: string, { leaseMs, token }: Lease): JobTimer {
  return {
    key: `lease ${id}`,
    delayMs: leaseMs,
    queue: `leases ${queue}`,
    command: { kind: 'expire', queue, id, token },
  }
}

export function cancelLeaseTimer(id: string): JobTimer {
  return { key: `lease ${id}`, delayMs: null }
}
