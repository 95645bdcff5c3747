import { parseDeliverAfterMs } from '../../model/formats/delay-headers.ts'
import { InvalidOperationError } from '../client-error.ts'

/** A number of milliseconds, or a string such as `500ms`, `30s`, `5m` or `PT30S`. */
export type Duration = number | string

/** Retry delays that grow exponentially. */
export interface ExponentialBackoff {
  /** The delay before the first retry. */
  readonly base: Duration
  /** The multiplier from one delay to the next. Default: 2. */
  readonly factor?: number
  /** The maximum delay. Default: no limit. */
  readonly max?: Duration
  /** The maximum number of handler calls per record, including the first. */
  readonly attempts: number
  /** The largest fraction, from 0 to 1, by which a delay is randomly shortened. Default: 0. */
  readonly jitter?: number
}

/**
 * Returns the retry delay in milliseconds after `failures` failed attempts, or null if no retries remain.
 * `random`, in [0, 1), provides jitter.
 */
export type RetryDelays = (failures: number, random: number) => number | null

/**
 * Converts a consumer's `retries` option to a delay function.
 * @throws InvalidOperationError if the option is invalid
 */
export function parseRetryDelays(retries: readonly Duration[] | ExponentialBackoff): RetryDelays {
  if (isList(retries)) {
    const delays = retries.map(durationMs)
    return (failures) => delays[failures - 1] ?? null
  }
  const { factor = 2, attempts, jitter = 0 } = retries
  const baseMs = durationMs(retries.base)
  const delayMsMax = retries.max === undefined ? Number.POSITIVE_INFINITY : durationMs(retries.max)
  if (!Number.isSafeInteger(attempts) || attempts < 1 || !(factor >= 1) || !(jitter >= 0 && jitter <= 1))
    throw new InvalidOperationError(
      'invalid consumer retries option: attempts must be an integer of at least 1, factor at least 1, and jitter between 0 and 1',
    )
  return (failures, random) =>
    failures < attempts
      ? Math.round(Math.min(delayMsMax, baseMs * factor ** (failures - 1)) * (1 - jitter * random))
      : null
}

function isList(retries: readonly Duration[] | ExponentialBackoff): retries is readonly Duration[] {
  return Array.isArray(retries)
}

function durationMs(duration: Duration): number {
  const ms = parseDeliverAfterMs(String(duration))
  if (ms === null)
    throw new InvalidOperationError(
      `invalid consumer retry delay '${duration}': use a number of milliseconds or a duration such as 30s, 5m or 1h`,
    )
  return ms
}
