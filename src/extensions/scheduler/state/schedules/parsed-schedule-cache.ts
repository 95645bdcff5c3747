import type { ParsedSchedule } from '../../cron/parsed-schedule.ts'
import { TimeZoneCache } from '../../cron/time-zone-cache.ts'
import { type NamedSchedule, parseStoredSchedule, type ScheduleDefinition } from '../../definition.ts'

/** The maximum number of cached schedules. Each takes about 1 KB, and about 25 microseconds to parse. */
const CACHED_SCHEDULES_MAX = 10_000
/** Matches cron syntax whose value is a hash of the schedule name: `H` at the start of an item, or `~`. */
const HASHED_VALUE = /(?:^|[\s,])H|~/i

/**
 * Parses schedule definitions on demand and caches the results. Schedules with identical timing share one
 * parsed pattern.
 */
export class ParsedScheduleCache {
  readonly #zones = new TimeZoneCache()
  #byDefinition = new WeakMap<ScheduleDefinition, ParsedSchedule>()
  #byTiming = new Map<string, ParsedSchedule>()
  #count = 0

  get(named: NamedSchedule): ParsedSchedule {
    const cached = this.#byDefinition.get(named.definition)
    if (cached !== undefined) return cached
    const schedule = this.#getShared(named) ?? this.#parse(named)
    this.#byDefinition.set(named.definition, schedule)
    return schedule
  }

  /**
   * Returns the parse result shared by schedules with the same timing, or null if the pattern depends on the
   * schedule name.
   */
  #getShared(named: NamedSchedule): ParsedSchedule | null {
    const { pattern, dialect, zone, dst, jitter_ms: jitterMs, exclude = [], start } = named.definition
    if ([pattern, ...exclude].some((text) => HASHED_VALUE.test(text))) return null
    const timing = JSON.stringify([pattern, dialect, zone, dst, jitterMs, exclude, start, named.endMs])
    const schedule = this.#byTiming.get(timing) ?? this.#parse(named)
    this.#byTiming.set(timing, schedule)
    return { ...schedule, name: named.id }
  }

  #parse(named: NamedSchedule): ParsedSchedule {
    if (++this.#count > CACHED_SCHEDULES_MAX) {
      this.#byDefinition = new WeakMap()
      this.#byTiming = new Map()
      this.#count = 1
    }
    return parseStoredSchedule(named, this.#zones)
  }
}
