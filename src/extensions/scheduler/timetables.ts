import type { Schedule } from './cron/schedule.ts'
import { Zones } from './cron/zones.ts'
import { type Definition, type NamedDefinition, timetableOf } from './definition.ts'

/** The most timetables that are remembered: each takes about a kilobyte, and the fortieth part of a millisecond to read. */
const TIMETABLES_MAX = 10_000
/** A value that follows from the name of the schedule: `H` where an item begins, or `~`. */
const FROM_NAME = /(?:^|[\s,])H|~/i

/** The timetables of definitions, read when they are asked for. Schedules with the same times share what was read. */
export class Timetables {
  readonly #zones = new Zones()
  #known = new WeakMap<Definition, Schedule>()
  #shared = new Map<string, Schedule>()
  #count = 0

  of(named: NamedDefinition): Schedule {
    const known = this.#known.get(named.definition)
    if (known !== undefined) return known
    const schedule = this.#sharedOf(named) ?? this.#read(named)
    this.#known.set(named.definition, schedule)
    return schedule
  }

  /** null: nobody else has these times. */
  #sharedOf(named: NamedDefinition): Schedule | null {
    const { pattern, dialect, zone, dst, jitter_ms: jitterMs, exclude = [], start } = named.definition
    if ([pattern, ...exclude].some((text) => FROM_NAME.test(text))) return null
    const timing = JSON.stringify([pattern, dialect, zone, dst, jitterMs, exclude, start, named.endMs])
    let schedule = this.#shared.get(timing)
    if (schedule === undefined) {
      schedule = this.#read(named)
      this.#shared.set(timing, schedule)
    }
    return { ...schedule, name: named.id }
  }

  #read(named: NamedDefinition): Schedule {
    if (++this.#count > TIMETABLES_MAX) {
      this.#known = new WeakMap()
      this.#shared = new Map()
      this.#count = 1
    }
    return timetableOf(named, this.#zones)
  }
}
