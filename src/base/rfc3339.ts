/** Describes the timestamp format in validation errors, after the word "must". */
export const TIMESTAMP_REQUIREMENT = 'be a timestamp such as 2026-12-24T18:00:00+01:00'

/** The form of a timestamp. PostgreSQL writes microseconds, and Java nanoseconds. */
export const TIMESTAMP_PATTERN = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/

/**
 * Parses an RFC 3339 timestamp, which must include a UTC offset, into epoch ms. Returns null if it is
 * invalid.
 */
export function parseRfc3339(text: string | undefined): number | null {
  return TIMESTAMP_PATTERN.test(text ?? '') ? parseDateTime(text!) : null
}

/**
 * Parses an ISO 8601 date or time, whose form the caller has checked, into epoch ms. Returns null if it does not exist.
 * `Date.parse` alone would roll February 30 over into March.
 */
export function parseDateTime(text: string): number | null {
  const ms = Date.parse(text)
  const isReal = new Date(text.slice(0, 10)).getUTCDate() === Number(text.slice(8, 10))
  return isReal && !Number.isNaN(ms) ? ms : null
}
