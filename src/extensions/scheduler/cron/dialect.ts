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

/**
 * The cron syntaxes that a pattern can be written in (ADR 51). `unix` follows Vixie cron as Debian ships it,
 * `kubernetes` follows robfig/cron 3, and `quartz` follows Quartz 2.5. `millrace` is standard cron with the
 * common extensions.
 */
export const DIALECT_NAMES = ['millrace', 'unix', 'kubernetes', 'quartz'] as const
export type DialectName = (typeof DIALECT_NAMES)[number]

/** The points in which cron implementations differ. */
export interface CronDialect {
  readonly name: DialectName
  readonly fieldCounts: readonly number[]
  /** A description of the expected cron fields, for error messages. */
  readonly fieldsText: string
  readonly weekday: CronFieldSpec
  /** The default handling of daylight saving time. */
  readonly dst: 'vixie' | 'literal' | 'quartz'
  /** Matches a list item with syntax that the parser accepts but this dialect does not support. */
  readonly unsupported: RegExp | null
  /**
   * Matches a day field that counts as unrestricted. If neither does, a day needs to match only one of the
   * two.
   */
  readonly anyDay: RegExp
  /**
   * Matches a minute or hour field that makes the pattern an interval, for the `vixie` mode of daylight
   * saving time.
   */
  readonly interval: RegExp
}

const FIVE_FIELDS = { fieldCounts: [5], fieldsText: '5 fields (minute, hour, day, month, weekday)' }

export const DIALECTS: Readonly<Record<DialectName, CronDialect>> = {
  millrace: {
    name: 'millrace',
    fieldCounts: [5, 6, 7],
    fieldsText: `${FIVE_FIELDS.fieldsText}, 6 with leading seconds, or 7 with a trailing year`,
    weekday: WEEKDAY_FIELD,
    dst: 'vixie',
    unsupported: null,
    anyDay: /[*?]/,
    interval: /[*?/]/,
  },
  unix: {
    name: 'unix',
    ...FIVE_FIELDS,
    weekday: WEEKDAY_FIELD,
    dst: 'vixie',
    unsupported: /^H|[?~#+]|^L|W$|(?<!JU)L$|^\w+\//,
    anyDay: /^\*/,
    interval: /^\*/,
  },
  kubernetes: {
    name: 'kubernetes',
    ...FIVE_FIELDS,
    weekday: { ...WEEKDAY_FIELD, last: 6 },
    dst: 'literal',
    unsupported: /^H|[~#+]|^L|W$|(?<!JU)L$/,
    anyDay: /(?:^|,)[*?](?:\/0*1)?(?:,|$)/,
    interval: /[*?/]/,
  },
  quartz: {
    name: 'quartz',
    fieldCounts: [6, 7],
    fieldsText: '6 fields (second, minute, hour, day, month, weekday), or 7 with a trailing year',
    weekday: { ...WEEKDAY_FIELD, first: 1, last: 7 },
    dst: 'quartz',
    unsupported: /^H|[~+]|#L|\?.|\d-[A-Z]|[A-Z]{3}-\d/,
    anyDay: /\?/,
    interval: /[*?/]/,
  },
}
