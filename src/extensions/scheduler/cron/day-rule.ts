import type { FieldReader, Part } from './field.ts'
import { DAY } from './field-kind.ts'

/** The last days of months, before which a pattern can begin to count. */
const BEFORE_LAST_MAX = 30
const WEEK = 7

/**
 * The days that a pattern allows, for all months there can be: a month is told by its length and the weekday of its first. A set of days
 * is a number whose lowest bit is the first.
 */
export class DayRule {
  readonly #daysOfMonths = new Int32Array(4 * WEEK)

  private constructor(daysOf: (length: number, firstWeekday: number) => number) {
    for (let length = 28; length <= 31; length++)
      for (let weekday = 0; weekday < WEEK; weekday++)
        this.#daysOfMonths[(length - 28) * WEEK + weekday] = daysOf(length, weekday)
  }

  /** The days of a month with that length, whose first is that weekday (0: Sunday). */
  daysOf(length: number, firstWeekday: number): number {
    return this.#daysOfMonths[(length - 28) * WEEK + firstWeekday]!
  }

  isSameAs(other: DayRule): boolean {
    return this.#daysOfMonths.every((days, index) => days === other.#daysOfMonths[index])
  }

  /**
   * Of the fields for the day of the month and of the week. If both are restricted, a day needs to match only one of them, unless
   * the weekdays start with `+`.
   */
  static read(reader: FieldReader, day: Part, weekday: Part): DayRule {
    const asksForBoth = reader.dialect.name === 'millrace' && weekday.text.startsWith('+')
    const weekdays = asksForBoth ? { text: weekday.text.slice(1), position: weekday.position + 1 } : weekday
    const ofMonth = daysOfMonth(reader, day)
    const ofWeek = daysOfWeek(reader, weekdays)
    const { anyDay } = reader.dialect
    const isEither = !asksForBoth && !anyDay.test(day.text) && !anyDay.test(weekdays.text)
    return new DayRule((length, first) => {
      const [month, week] = [ofMonth(length, first), ofWeek(length, first)]
      return isEither ? month | week : month & week
    })
  }
}

type DaysOf = (length: number, firstWeekday: number) => number

/** Numbers, and `L` (the last), `L-3` (three before it), `15W` (the working day next to the 15th), `LW` (the last working day), `L-3W`. */
function daysOfMonth(reader: FieldReader, field: Part): DaysOf {
  const plain: Part[] = []
  const special: DaysOf[] = []
  for (const item of reader.itemsOf(field)) {
    const beforeLast = /^L(?:-(\d{1,2}))?(W)?$/.exec(item.text)
    const nearest = /^(\d{1,2})W$/.exec(item.text)
    if (beforeLast !== null) {
      const before = Number(beforeLast[1] ?? 0)
      if (before > BEFORE_LAST_MAX)
        reader.fault(
          item.position,
          `cron day L-${before} is out of range: the offset from the last day of the month must be at most ${BEFORE_LAST_MAX}`,
        )
      special.push((length, first) => {
        if (before >= length) return 0
        return beforeLast[2] === undefined
          ? 1 << (length - before - 1)
          : workingDay(length - before, length, first)
      })
    } else if (nearest !== null) {
      const day = reader.valueOf(DAY, { ...item, text: nearest[1]! })
      special.push((length, first) => workingDay(day, length, first))
    } else plain.push(item)
  }
  let days = 0
  for (const day of reader.valuesOfItems(DAY, plain)) days |= 1 << (day - 1)
  return (length, first) =>
    special.reduce((all, daysOf) => all | daysOf(length, first), days & ((2 ** length - 1) | 0))
}

/** The day from Monday to Friday that is next to `day` and in the same month. None where the month has no such day. */
function workingDay(day: number, length: number, firstWeekday: number): number {
  if (!(day <= length)) return 0
  const weekday = (firstWeekday + day - 1) % WEEK
  const forSaturday = day === 1 ? 3 : day - 1
  const forSunday = day === length ? day - 2 : day + 1
  const working = weekday === 6 ? forSaturday : weekday === 0 ? forSunday : day
  return 1 << (working - 1)
}

/** Weekdays, and `MON#2` (the second Monday), `FRIL` or `FRI#L` (the last Friday). */
function daysOfWeek(reader: FieldReader, field: Part): DaysOf {
  const plain: Part[] = []
  const special: DaysOf[] = []
  const { name, weekday: kind } = reader.dialect
  // In Quartz, L alone is the last day of the week.
  const items = reader.itemsOf(name === 'quartz' && field.text === 'L' ? { ...field, text: 'SAT' } : field)
  for (const item of items) {
    const [, named, ordinal = 'L'] = /^(.*?)(?:#(.*)|L)$/.exec(item.text) ?? []
    if (named === undefined) {
      plain.push(item)
      continue
    }
    if (name === 'quartz' && items.length > 1)
      reader.fault(item.position, 'the quartz cron dialect does not support L or # in a list of weekdays')
    if (named === '')
      reader.fault(
        item.position,
        'the day of the week is missing before L or #: for example, FRIL is the last Friday of the month',
      )
    const weekday = (reader.valueOf(kind, { ...item, text: named }) - kind.first) % WEEK
    const isLast = ordinal === 'L'
    if (!isLast && !/^[1-5]$/.test(ordinal))
      reader.fault(
        item.position + named.length + 1,
        `cron weekday ${named}# must be followed by 1 to 5, or L for the last in the month, got ${ordinal || 'nothing'}`,
      )
    special.push((length, first) => {
      const firstDay = (weekday - first + WEEK) % WEEK
      const day = isLast
        ? firstDay + WEEK * Math.floor((length - 1 - firstDay) / WEEK)
        : firstDay + WEEK * (Number(ordinal) - 1)
      return day < length ? 1 << day : 0
    })
  }
  let weekdays = 0
  for (const weekday of reader.valuesOfItems(kind, plain)) weekdays |= 1 << ((weekday - kind.first) % WEEK)
  return (length, first) => {
    let days = 0
    for (let day = 0; day < length; day++) days |= ((weekdays >> ((first + day) % WEEK)) & 1) << day
    return special.reduce((all, daysOf) => all | daysOf(length, first), days)
  }
}
