/** Describes the timestamp format in validation errors, after the word "must". */
export const TIMESTAMP_REQUIREMENT = 'be a timestamp such as 2026-12-24T18:00:00+01:00'

/** The form of a timestamp. PostgreSQL writes microseconds, and Java nanoseconds. */
export const TIMESTAMP_PATTERN = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/

/**
 * Parses an RFC 3339 timestamp, which must include a UTC offset, into epoch ms. Returns null if it is
 * invalid.
 */
export function parseRfc3339(text: string | undefined): number | null {
  const ms = TIMESTAMP_PATTERN.test(text ?? '') ? Date.parse(text!) : Number.NaN
  return Number.isNaN(ms) ? null : ms
}
