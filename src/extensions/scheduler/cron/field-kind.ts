/** A field of a pattern: its name for a reader, its bounds, and the names that its values have. */
export interface FieldKind {
  readonly label: string
  readonly first: number
  readonly last: number
  /** From `first` on. */
  readonly names?: readonly string[]
  /** The last value that `H` may come to, where it is an earlier one. */
  readonly lastHashed?: number
}

export const SECOND: FieldKind = { label: 'second', first: 0, last: 59 }
export const MINUTE: FieldKind = { label: 'minute', first: 0, last: 59 }
export const HOUR: FieldKind = { label: 'hour', first: 0, last: 23 }
/** H never comes to a day that some months have not. */
export const DAY: FieldKind = { label: 'day of the month', first: 1, last: 31, lastHashed: 28 }
export const MONTH: FieldKind = {
  label: 'month',
  first: 1,
  last: 12,
  names: ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC'],
}
/** Sunday is 0, and 7 too, so that a range can end with it. */
export const WEEKDAY: FieldKind = {
  label: 'day of the week',
  first: 0,
  last: 7,
  names: ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'],
  lastHashed: 6,
}
/** The years that schedules know. */
export const YEAR: FieldKind = { label: 'year', first: 1970, last: 2199 }
