import { type CronFieldSpec, WEEKDAY_FIELD } from './field-specs.ts'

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
