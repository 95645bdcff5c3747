import moment from 'moment-timezone'

const UNITS = { minute: 60_000, second: 1_000 } as const
/** The interval at which the UTC offset is sampled. If it is unchanged, the times in between are computed. */
const QUARTER_MS = 900_000
const DAY_MS = 86_400_000

export interface LocalDate {
  readonly year: number
  readonly month: number
  readonly day: number
  /** 0 is Sunday. */
  readonly weekday: number
  /** The number of days in the month. */
  readonly monthLength: number
}

/** A wall-clock time, with a resolution of one minute or second. */
export interface LocalTime {
  /** Local minutes or seconds since the epoch. */
  readonly number: number
  /** The same object for all times of a date. */
  readonly date: LocalDate
  readonly hour: number
  readonly minute: number
  readonly second: number
}

/** Yields every minute or second of a period, with its local time in `zone` according to moment-timezone's own lookup. */
export function* localTimesOf(
  zone: string,
  fromMs: number,
  untilMs: number,
  unit: keyof typeof UNITS,
): Generator<readonly [atMs: number, wall: LocalTime]> {
  const unitMs = UNITS[unit]
  const factory = new LocalTimeFactory(unit)
  const offsets = moment.tz.zone(zone)!
  const localMsAt = (ms: number): number => ms - Math.round(offsets.utcOffset(ms) * 60_000)
  let localMs = localMsAt(fromMs)
  for (let quarterMs = fromMs; quarterMs < untilMs; quarterMs += QUARTER_MS) {
    const nextLocalMs = localMsAt(quarterMs + QUARTER_MS)
    const isOffsetConstant = nextLocalMs - localMs === QUARTER_MS
    for (let passedMs = 0; passedMs < QUARTER_MS; passedMs += unitMs)
      yield [
        quarterMs + passedMs,
        factory.at(isOffsetConstant ? localMs + passedMs : localMsAt(quarterMs + passedMs)),
      ]
    localMs = nextLocalMs
  }
}

/** Splits local timestamps, read as if they were UTC, into date and time fields. */
export class LocalTimeFactory {
  readonly #unitMs: number
  #dayMs = Number.NaN
  #date: LocalDate | null = null

  constructor(unit: keyof typeof UNITS) {
    this.#unitMs = UNITS[unit]
  }

  at(ms: number): LocalTime {
    const timeS = (ms % DAY_MS) / 1_000
    if (ms - timeS * 1_000 !== this.#dayMs || this.#date === null) {
      this.#dayMs = ms - timeS * 1_000
      this.#date = dateOf(new Date(ms))
    }
    return {
      number: ms / this.#unitMs,
      date: this.#date,
      hour: Math.floor(timeS / 3_600),
      minute: Math.floor(timeS / 60) % 60,
      second: timeS % 60,
    }
  }

  /** Yields the local times strictly between two `number` values. */
  *between(after: number, before: number): Generator<LocalTime> {
    for (let number = after + 1; number < before; number++) yield this.at(number * this.#unitMs)
  }
}

function dateOf(date: Date): LocalDate {
  const year = date.getUTCFullYear()
  const month = date.getUTCMonth() + 1
  const monthLength = new Date(Date.UTC(year, month, 0)).getUTCDate()
  return { year, month, day: date.getUTCDate(), weekday: date.getUTCDay(), monthLength }
}
