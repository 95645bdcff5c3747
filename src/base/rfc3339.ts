/** Describes the timestamp format in validation errors, after the word "must". */
export const TIMESTAMP_REQUIREMENT = 'be a timestamp such as 2026-12-24T18:00:00+01:00'

/**
 * Parses an RFC 3339 timestamp, which must include a UTC offset, into epoch ms. Returns null if it is
 * invalid.
 */
export function parseRfc3339(text: string | undefined): number | null {
  const isWellFormed = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,3})?(?:Z|[+-]\d\d:\d\d)$/.test(text ?? '')
  const ms = isWellFormed ? Date.parse(text!) : Number.NaN
  return Number.isNaN(ms) ? null : ms
}
