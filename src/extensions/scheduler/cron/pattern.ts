import { DayRule } from './day-rule.ts'
import type { Dialect } from './dialect.ts'
import { FieldReader, type Part } from './field.ts'
import { HOUR, MINUTE, MONTH, SECOND, YEAR } from './field-kind.ts'
import type { Faults } from './schedule-fault.ts'

const MINUTE_S = 60
const HOUR_S = 3_600
const DAY_S = 86_400
const LEAP_YEAR = 2000
const MONTH_LENGTHS = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31] as const

/** The fields of a pattern in their order. With 5 there are no seconds and no year, with 6 no year. */
type Fields = readonly [
  second: Part,
  minute: Part,
  hour: Part,
  day: Part,
  month: Part,
  weekday: Part,
  year: Part,
]

/** Times on the wall, told by cron's fields. Such a time is the second since 1970 at which UTC's clocks show it. */
export class CronPattern {
  /** Whether neither minute nor hour has a star or a step: it is for times of the day, and not for each so many minutes. */
  readonly isFixedTime: boolean
  readonly #seconds: Int8Array
  readonly #minutes: Int8Array
  readonly #hours: Int8Array
  readonly #days: DayRule
  /** A bit for each, from that of January on. */
  readonly #months: number
  /** null: all. */
  readonly #years: ReadonlySet<number> | null
  readonly #lastYear: number
  readonly #firstTimeS: number
  /** The length of the second, minute, hour or day that is the pattern's with all of its times, if one of them is. */
  readonly #wholeS: number

  private constructor(reader: FieldReader, fields: readonly Part[]) {
    const [second, minute, hour, day, month, weekday, year] = fields as Fields
    const seconds = reader.valuesOf(SECOND, second)
    const minutes = reader.valuesOf(MINUTE, minute)
    const hours = reader.valuesOf(HOUR, hour)
    this.isFixedTime = ![minute, hour].some(({ text }) => reader.dialect.interval.test(text))
    this.#seconds = followers(seconds, SECOND.last)
    this.#minutes = followers(minutes, MINUTE.last)
    this.#hours = followers(hours, HOUR.last)
    this.#days = DayRule.read(reader, day, weekday)
    this.#months = [...reader.valuesOf(MONTH, month)].reduce((all, one) => all | (1 << (one - 1)), 0)
    this.#years = year.text === '*' ? null : reader.valuesOf(YEAR, year)
    this.#lastYear = Math.max(...(this.#years ?? [YEAR.last]))
    const isWhole = [seconds.size === 60, minutes.size === 60, hours.size === 24]
    this.#wholeS = [1, MINUTE_S, HOUR_S, DAY_S].at(isWhole.indexOf(false))!
    this.#firstTimeS = this.#hours[0]! * HOUR_S + this.#minutes[0]! * MINUTE_S + this.#seconds[0]!
  }

  /**
   * Reads 5 to 7 fields. `second` is what stands for the seconds where there is no field for them. null where they can't be, or never
   * come: the reason is in `faults`.
   */
  static read(
    fields: readonly Part[],
    second: string,
    dialect: Dialect,
    name: string | null,
    faults: Faults,
  ): CronPattern | null {
    const { position } = fields[0]!
    if (!dialect.fieldCounts.includes(fields.length)) {
      faults.add(
        position,
        `a ${dialect.name === 'millrace' ? '' : `${dialect.name} `}cron pattern needs ${dialect.fieldsText}, got ${fields.length}`,
      )
      return null
    }
    const whole = fields.length === 5 ? [{ text: second, position }, ...fields] : [...fields]
    if (whole.length === 6) whole.push({ text: '*', position })
    if (fields.length > 5) checkQuestionMarks(whole, dialect, faults)
    const pattern = new CronPattern(new FieldReader(dialect, name, faults), whole)
    if (faults.first !== null) return null
    if (pattern.#mayHaveDays() && pattern.nextWall(0) !== null) return pattern
    faults.add(
      whole[3]!.position,
      'the cron pattern would never run: that day does not occur in any of the selected months',
    )
    return null
  }

  /** Returns whether two readings of one text select the same times. Dialects differ only in the days and months. */
  isSameAs(other: CronPattern): boolean {
    return this.#months === other.#months && this.#days.isSameAs(other.#days)
  }

  /** The first time from `fromS` on; null: there is none any more. */
  nextWall(fromS: number): number | null {
    const day = Math.floor(fromS / DAY_S)
    const found = this.#nextDay(day)
    if (found === null) return null
    if (found > day) return found * DAY_S + this.#firstTimeS
    const timeS = this.#timeFrom(fromS - day * DAY_S)
    if (timeS !== null) return day * DAY_S + timeS
    const later = this.#nextDay(day + 1)
    return later === null ? null : later * DAY_S + this.#firstTimeS
  }

  /** If a time is one of the pattern's: the end of the second, minute, hour or day that is so with all of its times. Else null. */
  coveredUntil(wallS: number): number | null {
    const day = Math.floor(wallS / DAY_S)
    const timeS = wallS - day * DAY_S
    if (this.#timeFrom(timeS) !== timeS || !this.#hasDay(day)) return null
    return (Math.floor(wallS / this.#wholeS) + 1) * this.#wholeS
  }

  /** The first second of a day that fits, from `fromS` on; null: there is none. */
  #timeFrom(fromS: number): number | null {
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

  /** The first day from `day` on that fits. Days are counted from 1 January 1970. */
  #nextDay(day: number): number | null {
    const date = new Date(day * DAY_S * 1_000)
    let year = date.getUTCFullYear()
    let month = date.getUTCMonth()
    let from = date.getUTCDate() - 1
    let firstDay = day - from
    while (year <= this.#lastYear) {
      const days = this.#daysOf(year, month, firstDay) >>> from
      if (days !== 0) return firstDay + from + 31 - Math.clz32(days & -days)
      firstDay += lengthOf(year, month)
      from = 0
      month = (month + 1) % 12
      if (month === 0) year++
    }
    return null
  }

  /** Whether one of its months has such a day, in whatever year: to go through all years takes longer. */
  #mayHaveDays(): boolean {
    for (const [month, shortest] of MONTH_LENGTHS.entries()) {
      if ((this.#months & (1 << month)) === 0) continue
      for (let length = shortest; length <= lengthOf(LEAP_YEAR, month); length++)
        for (let weekday = 0; weekday < 7; weekday++)
          if (this.#days.daysOf(length, weekday) !== 0) return true
    }
    return false
  }

  #hasDay(day: number): boolean {
    const date = new Date(day * DAY_S * 1_000)
    const before = date.getUTCDate() - 1
    const days = this.#daysOf(date.getUTCFullYear(), date.getUTCMonth(), day - before)
    return ((days >>> before) & 1) === 1
  }

  /** The days of a month (0: January) that fit, the lowest bit for its first, which is `firstDay`. */
  #daysOf(year: number, month: number, firstDay: number): number {
    if ((this.#months & (1 << month)) === 0 || this.#years?.has(year) === false) return 0
    // 1 January 1970 was a Thursday.
    return this.#days.daysOf(lengthOf(year, month), (((firstDay + 4) % 7) + 7) % 7)
  }
}

/** Checks the use of `?` in a pattern with seconds. Elsewhere than in a day field, it reveals an AWS pattern, which has no seconds. */
function checkQuestionMarks(fields: readonly Part[], { name }: Dialect, faults: Faults): void {
  const [, , , day, , weekday] = fields as Fields
  const misplaced = fields.find((field) => field !== day && field !== weekday && field.text.includes('?'))
  if (misplaced !== undefined)
    faults.add(
      misplaced.position,
      'in a cron pattern with seconds, ? is valid only as the day of the month or week; for an AWS EventBridge pattern, add 0 in front and use the quartz dialect',
    )
  const marked = [day, weekday].filter(({ text }) => text.includes('?'))
  if (name === 'quartz' && (marked.length !== 1 || marked[0]!.text !== '?'))
    faults.add(
      day.position,
      'a quartz cron pattern needs ? as either the day of the month or the day of the week',
    )
}

/** For each value up to the one behind the last: the first allowed one from there on, or -1. */
function followers(values: ReadonlySet<number>, last: number): Int8Array {
  const found = new Int8Array(last + 2).fill(-1)
  for (let value = last; value >= 0; value--) found[value] = values.has(value) ? value : found[value + 1]!
  return found
}

function lengthOf(year: number, month: number): number {
  const isLeap = year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0)
  return month === 1 && isLeap ? 29 : MONTH_LENGTHS[month]!
}
