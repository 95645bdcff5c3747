import { DayRule } from './day-rule.ts'
import {
  type CronDialect,
  HOUR_FIELD,
  MINUTE_FIELD,
  MONTH_FIELD,
  SECOND_FIELD,
  YEAR_FIELD,
} from './dialect.ts'
import { CronFieldParser, type CronToken } from './field-parser.ts'
import { ScheduleError } from './schedule-error.ts'

const MINUTE_S = 60
const HOUR_S = 3_600
const DAY_S = 86_400
const LEAP_YEAR = 2000
const MONTH_LENGTHS = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31] as const

/**
 * The seven cron fields, in order. A 5-field pattern omits the second and the year, and a 6-field pattern
 * omits the year.
 */
type Fields = readonly [
  second: CronToken,
  minute: CronToken,
  hour: CronToken,
  day: CronToken,
  month: CronToken,
  weekday: CronToken,
  year: CronToken,
]

/** A parsed cron pattern. It matches local times, which are encoded as Unix seconds as if they were UTC. */
export class CronPattern {
  /**
   * Whether the pattern names fixed times of day instead of an interval: its minute and hour have no wildcard
   * or step.
   */
  readonly isFixedTime: boolean
  readonly hasEveryHour: boolean
  readonly #seconds: Int8Array
  readonly #minutes: Int8Array
  readonly #hours: Int8Array
  readonly #days: DayRule
  /** The bitmask of matching months. Bit 0 is January. */
  readonly #months: number
  /** The matching years, or null if every year matches. */
  readonly #years: ReadonlySet<number> | null
  readonly #lastYear: number
  readonly #firstTimeS: number
  /**
   * The largest unit (second, minute, hour or day) that the pattern matches either entirely or not at all, in
   * seconds.
   */
  readonly #granularityS: number

  private constructor(parser: CronFieldParser, fields: readonly CronToken[]) {
    const [second, minute, hour, day, month, weekday, year] = fields as Fields
    const seconds = parser.parseField(SECOND_FIELD, second)
    const minutes = parser.parseField(MINUTE_FIELD, minute)
    const hours = parser.parseField(HOUR_FIELD, hour)
    this.isFixedTime = ![minute, hour].some(({ text }) => parser.dialect.interval.test(text))
    this.hasEveryHour = hours.size === 24
    this.#seconds = nextValueTable(seconds, SECOND_FIELD.last)
    this.#minutes = nextValueTable(minutes, MINUTE_FIELD.last)
    this.#hours = nextValueTable(hours, HOUR_FIELD.last)
    this.#days = DayRule.parse(parser, day, weekday)
    this.#months = [...parser.parseField(MONTH_FIELD, month)].reduce(
      (mask, value) => mask | (1 << (value - 1)),
      0,
    )
    this.#years = year.text === '*' ? null : parser.parseField(YEAR_FIELD, year)
    this.#lastYear = Math.max(...(this.#years ?? [YEAR_FIELD.last]))
    const isUnrestricted = [seconds.size === 60, minutes.size === 60, this.hasEveryHour]
    this.#granularityS = [1, MINUTE_S, HOUR_S, DAY_S].at(isUnrestricted.indexOf(false))!
    this.#firstTimeS = this.#hours[0]! * HOUR_S + this.#minutes[0]! * MINUTE_S + this.#seconds[0]!
  }

  /**
   * Parses 5 to 7 cron fields, using `defaultSeconds` if there is no seconds field. Returns an error if
   * the pattern is invalid or never matches.
   */
  static parse(
    fields: readonly CronToken[],
    defaultSeconds: string,
    dialect: CronDialect,
    name: string | null,
  ): CronPattern | ScheduleError {
    const { position } = fields[0]!
    if (!dialect.fieldCounts.includes(fields.length))
      return new ScheduleError(
        `a ${dialect.name === 'millrace' ? '' : `${dialect.name} `}cron pattern needs ${dialect.fieldsText}, got ${fields.length}`,
        position,
      )
    const allFields = fields.length === 5 ? [{ text: defaultSeconds, position }, ...fields] : [...fields]
    if (allFields.length === 6) allFields.push({ text: '*', position })
    const parser = new CronFieldParser(dialect, name)
    if (fields.length > 5) checkQuestionMarks(allFields, parser)
    const pattern = new CronPattern(parser, allFields)
    if (parser.firstError !== null) return parser.firstError
    if (pattern.#canMatchAnyDay() && pattern.nextLocalTime(0) !== null) return pattern
    return new ScheduleError(
      'the cron pattern would never run: that day does not occur in any of the selected months',
      allFields[3]!.position,
    )
  }

  /**
   * Returns whether two dialects' interpretations of one expression select the same times. Dialects differ
   * only in the days and months.
   */
  equals(other: CronPattern): boolean {
    return this.#months === other.#months && this.#days.equals(other.#days)
  }

  /** Returns the first matching local time at or after `fromS`, or null if there is none. */
  nextLocalTime(fromS: number): number | null {
    const day = Math.floor(fromS / DAY_S)
    const matchingDay = this.#nextDay(day)
    if (matchingDay === null) return null
    if (matchingDay > day) return matchingDay * DAY_S + this.#firstTimeS
    const timeS = this.#nextTimeOfDay(fromS - day * DAY_S)
    if (timeS !== null) return day * DAY_S + timeS
    const later = this.#nextDay(day + 1)
    return later === null ? null : later * DAY_S + this.#firstTimeS
  }

  /**
   * Returns the end of the fully matching second, minute, hour or day that contains the local time `wallS`,
   * or null if `wallS` does not match.
   */
  matchesUntil(wallS: number): number | null {
    const day = Math.floor(wallS / DAY_S)
    const timeS = wallS - day * DAY_S
    if (this.#nextTimeOfDay(timeS) !== timeS || !this.#hasDay(day)) return null
    return (Math.floor(wallS / this.#granularityS) + 1) * this.#granularityS
  }

  /**
   * Returns the first matching time of day at or after `fromS`, in seconds since midnight, or null if there
   * is none.
   */
  #nextTimeOfDay(fromS: number): number | null {
    const hour = Math.floor(fromS / HOUR_S)
    const minute = Math.floor((fromS % HOUR_S) / MINUTE_S)
    const nextHour = this.#hours[hour]!
    if (nextHour === hour) {
      const nextMinute = this.#minutes[minute]!
      const nextSecond = nextMinute === minute ? this.#seconds[fromS % MINUTE_S]! : -1
      if (nextSecond >= 0) return hour * HOUR_S + minute * MINUTE_S + nextSecond
      const later = nextMinute === minute ? this.#minutes[minute + 1]! : nextMinute
      if (later >= 0) return hour * HOUR_S + later * MINUTE_S + this.#seconds[0]!
    }
    const laterHour = nextHour === hour ? this.#hours[hour + 1]! : nextHour
    return laterHour < 0 ? null : laterHour * HOUR_S + (this.#firstTimeS % HOUR_S)
  }

  /** Returns the first matching day at or after `day`, in days since 1970-01-01, or null if there is none. */
  #nextDay(day: number): number | null {
    const date = new Date(day * DAY_S * 1_000)
    let year = date.getUTCFullYear()
    let month = date.getUTCMonth()
    let from = date.getUTCDate() - 1
    let firstDay = day - from
    while (year <= this.#lastYear) {
      const days = this.#dayMask(year, month, firstDay) >>> from
      if (days !== 0) return firstDay + from + 31 - Math.clz32(days & -days)
      firstDay += daysInMonth(year, month)
      from = 0
      month = (month + 1) % 12
      if (month === 0) year++
    }
    return null
  }

  /**
   * Returns whether a selected month has a matching day in any possible year. This is faster than searching
   * all years.
   */
  #canMatchAnyDay(): boolean {
    for (const [month, shortest] of MONTH_LENGTHS.entries()) {
      if ((this.#months & (1 << month)) === 0) continue
      for (let length = shortest; length <= daysInMonth(LEAP_YEAR, month); length++)
        for (let weekday = 0; weekday < 7; weekday++)
          if (this.#days.dayMask(length, weekday) !== 0) return true
    }
    return false
  }

  #hasDay(day: number): boolean {
    const date = new Date(day * DAY_S * 1_000)
    const before = date.getUTCDate() - 1
    const days = this.#dayMask(date.getUTCFullYear(), date.getUTCMonth(), day - before)
    return ((days >>> before) & 1) === 1
  }

  /**
   * Returns the bitmask of matching days in a month (0 is January). Bit 0 is `firstDay`, the first of the
   * month in days since 1970-01-01.
   */
  #dayMask(year: number, month: number, firstDay: number): number {
    if ((this.#months & (1 << month)) === 0 || this.#years?.has(year) === false) return 0
    // 1 January 1970 was a Thursday.
    return this.#days.dayMask(daysInMonth(year, month), (((firstDay + 4) % 7) + 7) % 7)
  }
}

/**
 * Checks the use of `?` in a pattern with seconds. Outside the day fields, `?` indicates an AWS pattern,
 * which has no seconds.
 */
function checkQuestionMarks(fields: readonly CronToken[], parser: CronFieldParser): void {
  const [, , , day, , weekday] = fields as Fields
  const misplaced = fields.find((field) => field !== day && field !== weekday && field.text.includes('?'))
  if (misplaced !== undefined)
    parser.addError(
      misplaced.position,
      'in a cron pattern with seconds, ? is valid only as the day of the month or week; for an AWS EventBridge pattern, add 0 in front and use the quartz dialect',
    )
  const marked = [day, weekday].filter(({ text }) => text.includes('?'))
  if (parser.dialect.name === 'quartz' && (marked.length !== 1 || marked[0]!.text !== '?'))
    parser.addError(
      day.position,
      'a quartz cron pattern needs ? as either the day of the month or the day of the week',
    )
}

/**
 * Builds a table that maps each value from 0 to `last` + 1 to the first allowed value at or above it, or to
 * -1.
 */
function nextValueTable(values: ReadonlySet<number>, last: number): Int8Array {
  const table = new Int8Array(last + 2).fill(-1)
  for (let value = last; value >= 0; value--) table[value] = values.has(value) ? value : table[value + 1]!
  return table
}

function daysInMonth(year: number, month: number): number {
  const isLeap = year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0)
  return month === 1 && isLeap ? 29 : MONTH_LENGTHS[month]!
}
