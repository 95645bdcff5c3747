import { backoffMs } from '../../../base/backoff.ts'
import type { OutboundResponse, SendErrorCode } from '../../../base/http-sender.ts'
import { parseRfc3339 } from '../../../base/rfc3339.ts'
import { arrayOf, enumOf, exactObject, type JsonOf, number } from '../../../endpoint/json-schemas.ts'

const SECOND_MS = 1_000
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

const QUICK_RETRIES = [1, 2, 4, 8, 16].map((seconds) => seconds * SECOND_MS)
const SLOW_RETRIES = [1, 5, 30, 120, 300, 600, 600].map((minutes) => minutes * MINUTE_MS)

/**
 * A record gets this many attempts before its retries can be shortened to free capacity for other records.
 */
export const GUARANTEED_ATTEMPTS = QUICK_RETRIES.length + 1

/**
 * The retry delays of each profile. `short` lasts 31 s, and the others about 28 hours. `long` is the schedule
 * of Svix.
 */
const PROFILES = {
  standard: [...QUICK_RETRIES, ...SLOW_RETRIES],
  short: QUICK_RETRIES,
  long: [5 * SECOND_MS, 5 * MINUTE_MS, 30 * MINUTE_MS, 2 * HOUR_MS, 5 * HOUR_MS, 10 * HOUR_MS, 10 * HOUR_MS],
} as const satisfies Readonly<Record<string, readonly number[]>>

export const RETRY_PROFILES = Object.keys(PROFILES) as (keyof typeof PROFILES)[]

const RETRY_DELAY_MS_MAX = 7 * 24 * HOUR_MS
export const WEBHOOK_RETRY_SCHEMA = exactObject('WebhookRetry', {
  description:
    'The retry schedule for failed webhook deliveries. A `Retry-After` response header can lengthen a delay to up to 2 hours.',
  properties: {
    schedule_ms: arrayOf(
      { type: 'integer', minimum: 0, maximum: RETRY_DELAY_MS_MAX },
      'The delay before each retry of a webhook delivery, in milliseconds. The number of entries is the number of retries. Overrides the predefined schedule in `profile`.',
      { maxItems: 100 },
    ),
    profile: enumOf(
      RETRY_PROFILES,
      'A predefined retry schedule for failed webhook deliveries. `standard` waits 1, 2, 4, 8 and 16 seconds, 1, 5 and 30 minutes, then 2, 5, 10 and 10 hours. `short` stops after the first five retries. `long` waits 5 seconds, 5 minutes, 30 minutes, then 2, 5, 10 and 10 hours. Default: `standard`.',
    ),
    jitter: number(
      'The largest fraction by which each webhook retry delay is randomly shortened or lengthened. Use 0 for exact delays. Default: 0.2.',
      { minimum: 0, maximum: 1 },
    ),
  },
  required: [],
})

/** The retry schedule for failed webhook deliveries. The schema is `WEBHOOK_RETRY_SCHEMA`. */
export type WebhookRetrySettings = JsonOf<typeof WEBHOOK_RETRY_SCHEMA>

/**
 * Returns the delay after `attempts` failed attempts, or null if no retries remain. `random` is in [0, 1).
 */
export function webhookRetryDelayMs(
  settings: WebhookRetrySettings,
  attempts: number,
  random: number,
): number | null {
  const { profile = 'standard', schedule_ms: schedule = PROFILES[profile], jitter = 0.2 } = settings
  const delayMs = schedule[attempts - 1]
  return delayMs === undefined ? null : Math.round(delayMs * (1 + jitter * (2 * random - 1)))
}

/**
 * Returns the backoff after the `count`th consecutive 429 response: 1 s, doubling up to `delayMsMax`. Jitter
 * only lengthens it.
 */
export function throttleBackoffMs(
  { jitter = 0.2 }: WebhookRetrySettings,
  count: number,
  delayMsMax: number,
  random: number,
): number {
  return Math.round(backoffMs(count - 1, SECOND_MS, delayMsMax) * (1 + jitter * random))
}

/** The longest Retry-After delay that is honoured. A receiver that needs longer repeats the header. */
const RETRY_AFTER_MS_MAX = 2 * HOUR_MS

/**
 * Parses a Retry-After header to a delay of at most two hours, or returns null if it is missing or invalid. Accepts
 * seconds, a date (RFC 9110 or 3339) and a Unix time. Of repeated headers, the first counts. A time is compared
 * with `date`, the response's Date header, if possible, because the receiver's clock can be wrong.
 */
export function parseRetryAfterMs(value: string | undefined, nowMs: number, date = ''): number | null {
  if (value === undefined) return null
  // The comma after the name of a day does not separate values.
  const text = value.split(/(?<!^\s*[A-Za-z]+),/)[0]!.trim()
  const number = /^\d+(?:\.\d+)?$/.test(text) ? Math.ceil(Number(text)) : Number.NaN
  // A delay of over 30 years is a Unix time, in seconds or in milliseconds.
  if (number < 1e9) return Math.min(RETRY_AFTER_MS_MAX, number * SECOND_MS)
  const unixMs = number < 1e12 ? number * SECOND_MS : number
  const atMs = unixMs || (parseRfc3339(text) ?? parseHttpDateMs(text, nowMs))
  const waitMs = atMs - (parseHttpDateMs(date, nowMs) || nowMs)
  return Number.isNaN(waitMs) ? null : Math.min(RETRY_AFTER_MS_MAX, Math.max(0, waitMs))
}

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec']
const TIME = String.raw`(?<hour>\d\d):(?<minute>\d\d):(?<second>\d\d)`
const ZONE = String.raw`(?:GMT|UTC|(?<offset>[+-]\d{4}))`
const DATE_FORMATS = [
  // Sun, 06 Nov 1994 08:49:37 GMT, or with an offset or no weekday as in RFC 5322
  new RegExp(
    String.raw`^(?:[A-Z][a-z]{2}, )?(?<day>\d\d?) (?<month>[A-Z][a-z]{2}) (?<year>\d{4}) ${TIME} ${ZONE}$`,
  ),
  // Sunday, 06-Nov-94 08:49:37 GMT
  new RegExp(String.raw`^[A-Z][a-z]{5,8}, (?<day>\d\d)-(?<month>[A-Z][a-z]{2})-(?<year>\d\d) ${TIME} GMT$`),
  // Sun Nov  6 08:49:37 1994
  new RegExp(String.raw`^[A-Z][a-z]{2} (?<month>[A-Z][a-z]{2}) (?<day>[ \d]\d) ${TIME} (?<year>\d{4})$`),
]

/** Parses an HTTP date to Unix milliseconds. Returns NaN if it is invalid. */
function parseHttpDateMs(text: string, nowMs: number): number {
  for (const format of DATE_FORMATS) {
    const groups = format.exec(text)?.groups
    if (groups === undefined) continue
    const { day, hour, minute, second, offset = 0 } = groups
    const month = MONTHS.indexOf(groups['month']!)
    const year =
      groups['year']!.length === 2 ? fullYear(Number(groups['year']), nowMs) : Number(groups['year'])
    const dayMs = Date.UTC(year, month, Number(day))
    // Date.UTC rolls an out-of-range day over into the next month.
    const isValid = new Date(dayMs).getUTCMonth() === month && Number(hour) < 24 && Number(minute) < 60
    const inDayMs = Number(hour) * HOUR_MS + Number(minute) * MINUTE_MS + Number(second) * SECOND_MS
    const offsetMs = Math.trunc(Number(offset) / 100) * HOUR_MS + (Number(offset) % 100) * MINUTE_MS
    return isValid ? dayMs + inDayMs - offsetMs : Number.NaN
  }
  return Number.NaN
}

/** Expands a two-digit year to the matching year within 50 years of now. */
function fullYear(digits: number, nowMs: number): number {
  const thisYear = new Date(nowMs).getUTCFullYear()
  const year = thisYear - (thisYear % 100) + digits
  if (year > thisYear + 50) return year - 100
  return year <= thisYear - 50 ? year + 100 : year
}

/**
 * The result of a webhook request. `throttled` means that the receiver is healthy but requests a delay.
 * `gone` (HTTP 410) means that it accepts no more requests.
 */
export type AttemptResult = 'delivered' | 'failed' | 'throttled' | 'gone'

/**
 * Classifies a receiver's response by status. A 503 with a valid Retry-After counts as throttling. Redirects
 * are not followed and count as failures.
 */
export function classifyResponse(status: number, retryAfter?: string): AttemptResult {
  if (status >= 200 && status < 300) return 'delivered'
  if (status === 410) return 'gone'
  const isThrottled = status === 429 || (status === 503 && parseRetryAfterMs(retryAfter, 0) !== null)
  return isThrottled ? 'throttled' : 'failed'
}

/**
 * Classifies a request that got no response. If this broker was too overloaded to send it, it counts as
 * throttled instead of failed.
 */
export function classifySendError(error: SendErrorCode): AttemptResult {
  return error === 'overloaded' ? 'throttled' : 'failed'
}

/**
 * The probable cause of a failed request:
 *
 * - `record`: the receiver works and rejected this record.
 * - `unknown`: one record or the whole receiver can cause this status.
 * - `overload`: the request timed out or was dropped. This is usually the receiver, but one record can cause
 *   it.
 * - `connection`: the record was never sent, so it cannot be the cause.
 */
export type FailureCause = 'record' | 'unknown' | 'overload' | 'connection'

const ERRORS_AFTER_SENDING = new Set<SendErrorCode>(['timeout', 'connection_reset', 'network_error'])
const OVERLOAD_STATUSES = new Set([408, 502, 503, 504])
/**
 * The 4xx statuses that do not prove a record is bad, because a wrong webhook secret or URL causes them for
 * every record.
 */
const AMBIGUOUS_STATUSES = new Set([401, 403, 404, 405])

/** Returns the probable cause of a failed webhook request. */
export function failureCauseOf(outcome: OutboundResponse | { readonly error: SendErrorCode }): FailureCause {
  if ('error' in outcome) return ERRORS_AFTER_SENDING.has(outcome.error) ? 'overload' : 'connection'
  const { status } = outcome
  if (OVERLOAD_STATUSES.has(status)) return 'overload'
  return status >= 400 && status < 500 && !AMBIGUOUS_STATUSES.has(status) ? 'record' : 'unknown'
}
