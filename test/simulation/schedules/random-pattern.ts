import type { LocalDate, LocalTime } from './local-time.ts'

/** A cron pattern as text, with an independent predicate for the local times that it matches. */
export interface ReferencePattern {
  readonly text: string
  /** Whether the minute and hour fields have no wildcards or steps. */
  readonly isForTimesOfDay: boolean
  matches(localTime: LocalTime): boolean
}

/** A part of a cron field, and the values that it matches. */
interface Item<T> {
  readonly text: string
  matches(value: T): boolean
}

const MONTHS = 'JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC'.split(' ')
const WEEKDAYS = 'SUN MON TUE WED THU FRI SAT'.split(' ')

/** Generates random cron patterns, biased towards the night hours in which DST transitions occur. */
export class PatternGenerator {
  readonly #random: () => number

  constructor(random: () => number) {
    this.#random = random
  }

  /** Generates a pattern with 5 fields, or 6 with seconds. */
  generate(hasSeconds: boolean): ReferencePattern {
    const second = hasSeconds ? this.#field(0, 59) : { text: '0', matches: (value: number) => value === 0 }
    const minute = this.#field(0, 59)
    const hour = this.#hours()
    const month = this.#withProbability(0.8) ? WILDCARD : this.#field(1, 12, MONTHS)
    const day = this.#withProbability(0.5) ? WILDCARD : this.#list(() => this.#dayOfMonth())
    const weekday = this.#withProbability(0.5) ? WILDCARD : this.#list(() => this.#dayOfWeek())
    const isBoth = this.#withProbability(0.3)
    const isEither = !isBoth && !`${day.text}${weekday.text}`.includes('*')
    const isOn = memoizeByDate((date) => {
      if (!month.matches(date.month)) return false
      const isDay = day.matches(date)
      const isWeekday = weekday.matches(date)
      return isEither ? isDay || isWeekday : isDay && isWeekday
    })
    const fields = [minute, hour, day, month, { text: `${isBoth ? '+' : ''}${weekday.text}` }]
    return {
      text: (hasSeconds ? [second, ...fields] : fields).map(({ text }) => text).join(' '),
      isForTimesOfDay: /^[\d,-]+$/.test(`${minute.text}${hour.text}`),
      matches: (localTime) =>
        minute.matches(localTime.minute) &&
        hour.matches(localTime.hour) &&
        second.matches(localTime.second) &&
        isOn(localTime.date),
    }
  }

  #withProbability(probability: number): boolean {
    return this.#random() < probability
  }

  #between(first: number, last: number): number {
    return first + Math.floor(this.#random() * (last - first + 1))
  }

  #list<T>(createItem: () => Item<T>): Item<T> {
    const items = Array.from({ length: this.#withProbability(0.7) ? 1 : this.#between(2, 4) }, createItem)
    return {
      text: items.map(({ text }) => text).join(','),
      matches: (value) => items.some((item) => item.matches(value)),
    }
  }

  #hours(): Item<number> {
    return this.#withProbability(0.6) ? this.#list(() => this.#item(0, 3, [], 23)) : this.#field(0, 23)
  }

  #field(first: number, last: number, names: readonly string[] = []): Item<number> {
    return this.#list(() => this.#item(first, last, names))
  }

  /**
   * Generates one item of a cron field, such as a wildcard, range or step, from the values `first` to `last`.
   * `end` is the maximum of the field, if that differs from `last`.
   */
  #item(first: number, last: number, names: readonly string[], end = last): Item<number> {
    const from = this.#between(first, last)
    const to = this.#between(from, last)
    const format = (value: number) => names[value - first] ?? String(value)
    const by = this.#between(1, Math.max(1, Math.min(7, to - from)))
    switch (this.#between(0, 5)) {
      case 0:
        return { text: '*', matches: () => true }
      case 1:
        return { text: `*/${by}`, matches: (value) => (value - first) % by === 0 }
      case 2:
        return { text: `${format(from)}-${format(to)}`, matches: (value) => value >= from && value <= to }
      case 3:
        return {
          text: `${from}-${to}/${by}`,
          matches: (value) => value >= from && value <= to && (value - from) % by === 0,
        }
      case 4:
        return from < end
          ? { text: `${from}/1`, matches: (value) => value >= from }
          : { text: format(from), matches: (value) => value === from }
      default:
        return { text: format(from), matches: (value) => value === from }
    }
  }

  #dayOfMonth(): Item<LocalDate> {
    const day = this.#between(1, 31)
    const before = this.#between(1, 9)
    switch (this.#between(0, 5)) {
      case 0:
        return { text: 'L', matches: (date) => date.day === date.monthLength }
      case 1:
        return { text: `L-${before}`, matches: (date) => date.day === date.monthLength - before }
      case 2:
        return {
          text: `${day}W`,
          matches: (date) => day <= date.monthLength && date.day === nearestWeekday(day, date),
        }
      case 3:
        return { text: 'LW', matches: (date) => date.day === nearestWeekday(date.monthLength, date) }
      default: {
        const item = this.#item(1, 31, [])
        return { text: item.text, matches: (date) => item.matches(date.day) }
      }
    }
  }

  #dayOfWeek(): Item<LocalDate> {
    const weekday = this.#between(0, 6)
    const ordinal = this.#between(1, 5)
    const name = this.#withProbability(0.5) ? WEEKDAYS[weekday]! : String(weekday)
    switch (this.#between(0, 4)) {
      case 0:
        return {
          text: `${name}#${ordinal}`,
          matches: (date) =>
            date.weekday === weekday && date.day > (ordinal - 1) * 7 && date.day <= ordinal * 7,
        }
      case 1:
        return {
          text: this.#withProbability(0.5) ? `${name}L` : `${name}#L`,
          matches: (date) => date.weekday === weekday && date.day + 7 > date.monthLength,
        }
      default: {
        const item = this.#item(0, 6, WEEKDAYS)
        return { text: item.text, matches: (date) => item.matches(date.weekday) }
      }
    }
  }
}

const WILDCARD: Item<unknown> = { text: '*', matches: () => true }

/** Caches the result for the most recent date. */
function memoizeByDate(predicate: (date: LocalDate) => boolean): (date: LocalDate) => boolean {
  let last: LocalDate | null = null
  let result = false
  return (date) => {
    if (date !== last) result = predicate(date)
    last = date
    return result
  }
}

/** The Monday to Friday nearest to `day` within the same month. */
function nearestWeekday(day: number, date: LocalDate): number {
  const isWorking = (one: number) => {
    const weekday = (((date.weekday + one - date.day) % 7) + 7) % 7
    return one >= 1 && one <= date.monthLength && weekday !== 0 && weekday !== 6
  }
  return [0, -1, 1, -2, 2].map((distance) => day + distance).find(isWorking)!
}
