import { parseDateTime } from '../../base/rfc3339.ts'
import { readDurationMs } from '../../base/units.ts'

/** The header that sets the absolute delivery time of a record in a delay topic. */
export const DELIVER_AT = 'deliver-at'
/** The header that sets a delivery delay, relative to the record's timestamp. */
export const DELIVER_AFTER = 'deliver-after'
/** The header that identifies a delayed record, so that a later record can replace or cancel it. */
export const SCHEDULE_ID = 'schedule-id'

/**
 * Returns the conventional name of a topic's delay topic. With a suffix, a subscription to `^orders.*` would
 * receive the records for `orders` before they are due (ADR 72).
 */
export function delayTopicOf(target: string): string {
  return `delay.${target}`
}

/** The latest delivery time: the end of the year 9999. */
export const DUE_MS_MAX = 253_402_300_799_999
/**
 * Matches Unix times in seconds for the years 2001 to 2286. Read as milliseconds, they would all fall in
 * 1970.
 */
const EPOCH_SECONDS = /^[1-9]\d{9}$/

const DATE_TIME = /^(\d{4}-\d\d-\d\d)[Tt](\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?([Zz]|[+-]\d\d:\d\d)$/

/**
 * The `deliver-at` value that cancels the pending record with the same `schedule-id`. The cancelling record
 * is not delivered either.
 */
const NEVER = 'never'

/**
 * Parses a `deliver-at` value (Unix milliseconds or RFC 3339) to Unix milliseconds. Returns Infinity for
 * `never`, or null if the value is invalid. Fractions round up, so that delivery is never early. Unix seconds
 * are rejected, because the record would be delivered immediately.
 */
export function parseDeliverAtMs(text: string): number | null {
  if (text === NEVER) return Number.POSITIVE_INFINITY
  if (EPOCH_SECONDS.test(text)) return null
  if (/^\d{1,15}$/.test(text)) return nullIfOutOfRange(Number(text))
  const match = DATE_TIME.exec(text)
  if (match === null) return null
  const [, date, time, fraction = '', zone] = match
  const ms = parseDateTime(`${date}T${time}${zone!.toUpperCase()}`)
  return ms === null ? null : nullIfOutOfRange(ms + fractionMs(fraction))
}

/**
 * Parses a `deliver-after` value to milliseconds: a duration or a number of milliseconds. Returns null if the value
 * is invalid. Fractions round up, because Java's `Duration` prints nanoseconds.
 */
export function parseDeliverAfterMs(text: string): number | null {
  const ms = /^\d{1,12}$/.test(text) ? Number(text) : readDurationMs(text)
  return ms === null ? null : nullIfOutOfRange(Math.ceil(ms))
}

function fractionMs(digits: string): number {
  return digits === '' ? 0 : Math.ceil(Number(digits.slice(0, 9).padEnd(9, '0')) / 1_000_000)
}

function nullIfOutOfRange(ms: number): number | null {
  return ms >= 0 && ms <= DUE_MS_MAX ? ms : null
}
