import type { SendFault, SentAnswer } from '../../../base/http-sender.ts'

const SECOND_MS = 1_000
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const DAY_MS = 24 * HOUR_MS

const QUICK_RETRIES = [1, 2, 4, 8, 16].map((seconds) => seconds * SECOND_MS)
const SLOW_RETRIES = [1, 5, 30, 120, 300, 600, 600].map((minutes) => minutes * MINUTE_MS)

/** A record gets this many attempts before its retries can be shortened to make room for other records. */
export const ATTEMPTS_MIN = QUICK_RETRIES.length + 1

/** The retry delays of each profile. `short` lasts 31 s, and the others about 28 hours. `long` is the schedule of Svix. */
const PROFILES = {
  standard: [...QUICK_RETRIES, ...SLOW_RETRIES],
  short: QUICK_RETRIES,
  long: [5 * SECOND_MS, 5 * MINUTE_MS, 30 * MINUTE_MS, 2 * HOUR_MS, 5 * HOUR_MS, 10 * HOUR_MS, 10 * HOUR_MS],
} as const satisfies Readonly<Record<string, readonly number[]>>

export const RETRY_PROFILES = Object.keys(PROFILES) as (keyof typeof PROFILES)[]

/** When failed deliveries are tried again. As `RETRY` shapes it. */
export interface RetrySettings {
  /** The pause after each attempt but the last. Counts before `profile`. */
  readonly schedule_ms?: readonly number[]
  /** Default: `standard`. */
  readonly profile?: keyof typeof PROFILES
  /** The share of a pause by which chance makes it shorter or longer; 0.2 if not said. */
  readonly jitter?: number
}

/** The pause after the attempt with this number, from 1; null: it was the last. `random` is in [0, 1). */
export function pauseMs(settings: RetrySettings, attempts: number, random: number): number | null {
  const { profile = 'standard', schedule_ms: schedule = PROFILES[profile], jitter = 0.2 } = settings
  const pause = schedule[attempts - 1]
  return pause === undefined ? null : Math.round(pause * (1 + jitter * (2 * random - 1)))
}

/** The backoff after the `count`th consecutive 429 response: 1 s, doubling up to `delayMsMax`. Jitter only lengthens it. */
export function backoffMs(
  { jitter = 0.2 }: RetrySettings,
  count: number,
  delayMsMax: number,
  random: number,
): number {
  return Math.round(Math.min(delayMsMax, SECOND_MS * 2 ** (count - 1)) * (1 + jitter * random))
}

/** The longest time that a receiver may ask to wait. */
const RETRY_AFTER_MS_MAX = DAY_MS

/**
 * The time that an answer asks to wait by its Retry-After, a day at most: seconds, or a date in any form of RFC 9110, 5.6.7. null: it asks for
 * nothing that can be understood.
 */
export function retryAfterMs(value: string | undefined, nowMs: number): number | null {
  const text = value?.trim() ?? ''
  const waitMs = /^\d+$/.test(text) ? Number(text) * SECOND_MS : httpDateMs(text, nowMs) - nowMs
  return Number.isNaN(waitMs) ? null : Math.min(RETRY_AFTER_MS_MAX, Math.max(0, waitMs))
}

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec']
const TIME = String.raw`(?<hour>\d\d):(?<minute>\d\d):(?<second>\d\d)`
const DATE_FORMS = [
  // Sun, 06 Nov 1994 08:49:37 GMT
  new RegExp(String.raw`^[A-Z][a-z]{2}, (?<day>\d\d) (?<month>[A-Z][a-z]{2}) (?<year>\d{4}) ${TIME} GMT$`),
  // Sunday, 06-Nov-94 08:49:37 GMT
  new RegExp(String.raw`^[A-Z][a-z]{5,8}, (?<day>\d\d)-(?<month>[A-Z][a-z]{2})-(?<year>\d\d) ${TIME} GMT$`),
  // Sun Nov  6 08:49:37 1994
  new RegExp(String.raw`^[A-Z][a-z]{2} (?<month>[A-Z][a-z]{2}) (?<day>[ \d]\d) ${TIME} (?<year>\d{4})$`),
]

/** The time that a date of HTTP names, in ms since 1970; NaN: it is none. */
function httpDateMs(text: string, nowMs: number): number {
  for (const form of DATE_FORMS) {
    const found = form.exec(text)?.groups
    if (found === undefined) continue
    const { day, hour, minute, second } = found
    const month = MONTHS.indexOf(found['month']!)
    const year = found['year']!.length === 2 ? fullYear(Number(found['year']), nowMs) : Number(found['year'])
    const dayMs = Date.UTC(year, month, Number(day))
    // A day that the month has not is one of the next.
    const isTime = new Date(dayMs).getUTCMonth() === month && Number(hour) < 24 && Number(minute) < 60
    const inDayMs = Number(hour) * HOUR_MS + Number(minute) * MINUTE_MS + Number(second) * SECOND_MS
    return isTime ? dayMs + inDayMs : Number.NaN
  }
  return Number.NaN
}

/** The year of which these are the last digits: the next one up to 50 years ahead, else the one before. */
function fullYear(digits: number, nowMs: number): number {
  const thisYear = new Date(nowMs).getUTCFullYear()
  const year = thisYear - (thisYear % 100) + digits
  if (year > thisYear + 50) return year - 100
  return year <= thisYear - 50 ? year + 100 : year
}

/** The outcome of an attempt by its answer. `throttled`: the receiver is well, and wants it later. `gone`: it wants nothing any more. */
export type Verdict = 'delivered' | 'failed' | 'throttled' | 'gone'

/** Judges an answer by its status, and by its Retry-After where it is a 503. Redirects are not followed: they have failed. */
export function verdictOf(status: number, retryAfter?: string): Verdict {
  if (status >= 200 && status < 300) return 'delivered'
  if (status === 410) return 'gone'
  const isLater = status === 429 || (status === 503 && retryAfterMs(retryAfter, 0) !== null)
  return isLater ? 'throttled' : 'failed'
}

/** The verdict where there is no answer. What this broker could not send counts against nobody. */
export function verdictOfFault(fault: SendFault): Verdict {
  return fault === 'overloaded' ? 'throttled' : 'failed'
}

/**
 * The probable cause of a failed request:
 *
 * - `record`: the receiver works and rejected this record.
 * - `unknown`: one record or the whole receiver can cause this status.
 * - `overload`: the request timed out or was dropped. This is usually the receiver, but one record can cause it.
 * - `connection`: the record was never sent, so it cannot be the cause.
 */
export type FailureCause = 'record' | 'unknown' | 'overload' | 'connection'

const FAULTS_AFTER_SENDING = new Set<SendFault>(['timeout', 'connection_reset', 'network_error'])
const OVERLOAD_STATUSES = new Set([408, 502, 503, 504])
/** A wrong secret or URL causes these client errors for every record. */
const AMBIGUOUS_STATUSES = new Set([401, 403, 404, 405])

/** Classifies an outcome whose verdict is `failed`. */
export function causeOf(outcome: SentAnswer | { readonly fault: SendFault }): FailureCause {
  if ('fault' in outcome) return FAULTS_AFTER_SENDING.has(outcome.fault) ? 'overload' : 'connection'
  const { status } = outcome
  if (OVERLOAD_STATUSES.has(status)) return 'overload'
  return status >= 400 && status < 500 && !AMBIGUOUS_STATUSES.has(status) ? 'record' : 'unknown'
}
