/** The form of a time, for a sentence. */
export const TIME_FORM = 'be a timestamp such as 2026-12-24T18:00:00+01:00'

/** The ms since 1970 of a time of RFC 3339, which says how far it is from UTC; null: it is none. */
export function timeOf(text: string | undefined): number | null {
  const isComplete = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,3})?(?:Z|[+-]\d\d:\d\d)$/.test(text ?? '')
  const ms = isComplete ? Date.parse(text!) : Number.NaN
  return Number.isNaN(ms) ? null : ms
}
