/**
 * Describes one field of a cron pattern: its label in error messages, its value range and its value names.
 */
export interface CronFieldSpec {
  readonly label: string
  readonly first: number
  readonly last: number
  /** The symbolic names of the values, such as `JAN`, starting with the value `first`. */
  readonly names?: readonly string[]
  /** The largest value that the hashed value `H` can select, if that is less than `last`. */
  readonly lastHashed?: number
}

export const SECOND_FIELD: CronFieldSpec = { label: 'second', first: 0, last: 59 }
export const MINUTE_FIELD: CronFieldSpec = { label: 'minute', first: 0, last: 59 }
export const HOUR_FIELD: CronFieldSpec = { label: 'hour', first: 0, last: 23 }
/** The day-of-month cron field. The hashed value `H` selects only days that every month has. */
export const DAY_FIELD: CronFieldSpec = { label: 'day of the month', first: 1, last: 31, lastHashed: 28 }
export const MONTH_FIELD: CronFieldSpec = {
  label: 'month',
  first: 1,
  last: 12,
  names: ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC'],
}
/** The day-of-week cron field. Sunday is both 0 and 7, so that a range can end on Sunday. */
export const WEEKDAY_FIELD: CronFieldSpec = {
  label: 'day of the week',
  first: 0,
  last: 7,
  names: ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'],
  lastHashed: 6,
}
/** The year cron field. Its range limits the years in which any cron pattern matches. */
export const YEAR_FIELD: CronFieldSpec = { label: 'year', first: 1970, last: 2199 }
