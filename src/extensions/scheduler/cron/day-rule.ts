import { DAY_FIELD } from './dialect.ts'
import type { CronFieldParser, CronToken } from './field-parser.ts'

/** The largest `n` in the cron day syntax `L-n`, which means `n` days before the last day of the month. */
const LAST_DAY_OFFSET_MAX = 30
const DAYS_PER_WEEK = 7

/**
 * The days that a cron pattern matches, precomputed for every month length and starting weekday. Days are
 * stored as a bitmask in which bit 0 is the first day of the month.
 */
export class DayRule {
  readonly #masks = new Int32Array(4 * DAYS_PER_WEEK)

  private constructor(dayMask: (length: number, firstWeekday: number) => number) {
    for (let length = 28; length <= 31; length++)
      for (let weekday = 0; weekday < DAYS_PER_WEEK; weekday++)
        this.#masks[(length - 28) * DAYS_PER_WEEK + weekday] = dayMask(length, weekday)
  }

  /**
   * Returns the bitmask of matching days for a month that has `length` days and starts on `firstWeekday` (0
   * is Sunday).
   */
  dayMask(length: number, firstWeekday: number): number {
    return this.#masks[(length - 28) * DAYS_PER_WEEK + firstWeekday]!
  }

  equals(other: DayRule): boolean {
    return this.#masks.every((days, index) => days === other.#masks[index])
  }

  /**
   * Parses the day-of-month and day-of-week fields. If both are restricted, a day needs to match only one,
   * unless the weekdays start with `+`.
   */
  static parse(parser: CronFieldParser, day: CronToken, weekday: CronToken): DayRule {
    const requiresBoth = parser.dialect.name === 'millrace' && weekday.text.startsWith('+')
    const weekdays = requiresBoth ? { text: weekday.text.slice(1), position: weekday.position + 1 } : weekday
    const monthMask = parseDaysOfMonth(parser, day)
    const weekMask = parseDaysOfWeek(parser, weekdays)
    const { anyDay } = parser.dialect
    const isEither = !requiresBoth && !anyDay.test(day.text) && !anyDay.test(weekdays.text)
    return new DayRule((length, first) => {
      const month = monthMask(length, first)
      const week = weekMask(length, first)
      return isEither ? month | week : month & week
    })
  }
}

type DayMaskFunction = (length: number, firstWeekday: number) => number

/**
 * Parses the day-of-month field: numbers, `L` (last day), `L-3` (three days earlier), `15W` (workday nearest
 * the 15th), `LW` (last workday) and `L-3W`.
 */
function parseDaysOfMonth(parser: CronFieldParser, field: CronToken): DayMaskFunction {
  const plain: CronToken[] = []
  const special: DayMaskFunction[] = []
  for (const item of parser.splitItems(field)) {
    const beforeLast = /^L(?:-(\d{1,2}))?(W)?$/.exec(item.text)
    const nearest = /^(\d{1,2})W$/.exec(item.text)
    if (beforeLast !== null) {
      const before = Number(beforeLast[1] ?? 0)
      if (before > LAST_DAY_OFFSET_MAX)
        parser.addError(
          item.position,
          `cron day L-${before} is out of range: the offset from the last day of the month must be at most ${LAST_DAY_OFFSET_MAX}`,
        )
      special.push((length, first) => {
        if (before >= length) return 0
        return beforeLast[2] === undefined
          ? 1 << (length - before - 1)
          : nearestWorkdayMask(length - before, length, first)
      })
    } else if (nearest !== null) {
      const day = parser.parseValue(DAY_FIELD, { ...item, text: nearest[1]! })
      special.push((length, first) => nearestWorkdayMask(day, length, first))
    } else plain.push(item)
  }
  let days = 0
  for (const day of parser.parseItems(DAY_FIELD, plain)) days |= 1 << (day - 1)
  return (length, first) =>
    special.reduce((mask, dayMask) => mask | dayMask(length, first), days & ((2 ** length - 1) | 0))
}

/**
 * Returns the bit of the workday (Monday to Friday) nearest to `day` in the same month, or 0 if the month is
 * shorter than `day`.
 */
function nearestWorkdayMask(day: number, length: number, firstWeekday: number): number {
  if (!(day <= length)) return 0
  const weekday = (firstWeekday + day - 1) % DAYS_PER_WEEK
  const forSaturday = day === 1 ? 3 : day - 1
  const forSunday = day === length ? day - 2 : day + 1
  const working = weekday === 6 ? forSaturday : weekday === 0 ? forSunday : day
  return 1 << (working - 1)
}

/** Parses the day-of-week field: weekdays, `MON#2` (second Monday), and `FRIL` or `FRI#L` (last Friday). */
function parseDaysOfWeek(parser: CronFieldParser, field: CronToken): DayMaskFunction {
  const plain: CronToken[] = []
  const special: DayMaskFunction[] = []
  const { name, weekday: kind } = parser.dialect
  // In Quartz, L alone is the last day of the week.
  const items = parser.splitItems(name === 'quartz' && field.text === 'L' ? { ...field, text: 'SAT' } : field)
  for (const item of items) {
    const [, named, ordinal = 'L'] = /^(.*?)(?:#(.*)|L)$/.exec(item.text) ?? []
    if (named === undefined) {
      plain.push(item)
      continue
    }
    if (name === 'quartz' && items.length > 1)
      parser.addError(item.position, 'the quartz cron dialect does not support L or # in a list of weekdays')
    if (named === '')
      parser.addError(
        item.position,
        'the day of the week is missing before L or #: for example, FRIL is the last Friday of the month',
      )
    const weekday = (parser.parseValue(kind, { ...item, text: named }) - kind.first) % DAYS_PER_WEEK
    const isLast = ordinal === 'L'
    if (!isLast && !/^[1-5]$/.test(ordinal))
      parser.addError(
        item.position + named.length + 1,
        `cron weekday ${named}# must be followed by 1 to 5, or L for the last in the month, got ${ordinal || 'nothing'}`,
      )
    special.push((length, first) => {
      const firstDay = (weekday - first + DAYS_PER_WEEK) % DAYS_PER_WEEK
      const day = isLast
        ? firstDay + DAYS_PER_WEEK * Math.floor((length - 1 - firstDay) / DAYS_PER_WEEK)
        : firstDay + DAYS_PER_WEEK * (Number(ordinal) - 1)
      return day < length ? 1 << day : 0
    })
  }
  let weekdays = 0
  for (const weekday of parser.parseItems(kind, plain))
    weekdays |= 1 << ((weekday - kind.first) % DAYS_PER_WEEK)
  return (length, first) => {
    let days = 0
    for (let day = 0; day < length; day++) days |= ((weekdays >> ((first + day) % DAYS_PER_WEEK)) & 1) << day
    return special.reduce((mask, dayMask) => mask | dayMask(length, first), days)
  }
}
