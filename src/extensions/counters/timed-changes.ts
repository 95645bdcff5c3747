import { type Int64, sumOf } from '../../base/int64.ts'
import { type CalendarDays, calendarDays } from '../../base/rate/calendar-days.ts'
import type { CounterEvent, TimedAddition } from './counter-event.ts'
import type { Namespace } from './namespace.ts'
import type { Reservations } from './reservations.ts'
import { ADDITION_BYTES, SUMS_BYTES } from './time-sums.ts'

/** The days of the time zones that somebody uses. */
export class Zones {
  readonly #days = new Map<string | null, CalendarDays>()

  daysIn(zone: string | null): CalendarDays {
    const known = this.#days.get(zone) ?? calendarDays(zone)
    this.#days.set(zone, known)
    return known
  }
}

/** The changes of one counter's sums by time. */
interface Timed {
  /** The time since which there are sums, where they begin now; null: they go on. */
  readonly beginS: number | null
  /** Whether the clock was set back since the last addition. */
  readonly isSetBack: boolean
  readonly zone: string | null
  /** By second. */
  readonly additions: Map<number, TimedAddition>
}

/** `dropped`: for lack of room. */
type Gone = 'deleted' | 'dropped'

/** The changes of sums by time that come of changes which are decided together. */
export class TimedChanges {
  readonly #zones: Zones
  readonly #nowS: number
  readonly #memory: Reservations
  /** By namespace and name. */
  readonly #timed = new Map<string, Map<string, Timed | Gone>>()

  constructor(zones: Zones, nowMs: number, memory: Reservations) {
    this.#zones = zones
    this.#nowS = Math.floor(nowMs / 1_000)
    this.#memory = memory
  }

  /** Notes an addition, if sums of the counter are kept or should be. `isNew`: it is its first. */
  add(namespace: string, known: Namespace, name: string, by: Int64, atMs: number, isNew: boolean): void {
    const own = this.#of(namespace)
    const before = own.get(name)
    const timed =
      typeof before === 'object' ? before : this.#begin(namespace, known, name, isNew, before !== undefined)
    if (timed === null) return
    const atS = Math.floor(atMs / 1_000)
    const same = timed.additions.get(atS)
    const fits = same !== undefined || this.#memory.reserveGrowth(namespace, ADDITION_BYTES)
    own.set(name, fits ? timed : 'dropped')
    const day = this.#zones.daysIn(timed.zone).numberOf(atS)
    timed.additions.set(atS, [name, atS, sumOf(same?.[2] ?? 0, by) ?? by, day])
  }

  #begin(
    namespace: string,
    { timeSums, settings }: Namespace,
    name: string,
    isNew: boolean,
    isGone: boolean,
  ): Timed | null {
    const sums = isGone ? undefined : timeSums.get(name)
    if (sums !== undefined)
      return {
        beginS: null,
        isSetBack: sums.isAheadOf(this.#nowS),
        zone: sums.zone,
        additions: new Map(),
      }
    if (settings?.given.windows !== true || this.#memory.reserve(namespace, SUMS_BYTES) !== null) return null
    const beginS = isNew ? 0 : this.#nowS
    return { beginS, isSetBack: false, zone: settings.given.zone ?? null, additions: new Map() }
  }

  /** Notes that a counter is gone, with its sums. */
  delete(namespace: string, name: string): void {
    this.#of(namespace).set(name, 'deleted')
  }

  #of(namespace: string): Map<string, Timed | Gone> {
    const own = this.#timed.get(namespace) ?? new Map<string, Timed | Gone>()
    this.#timed.set(namespace, own)
    return own
  }

  /** The events that make them last, behind those of the counters. */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, own] of this.#timed) {
      const additions: TimedAddition[] = []
      for (const [name, timed] of own) {
        if (timed === 'dropped') yield { kind: 'untimed', namespace, name }
        if (typeof timed === 'string') continue
        const { beginS, isSetBack, zone } = timed
        if (isSetBack) {
          const day = this.#zones.daysIn(zone).numberOf(this.#nowS)
          yield { kind: 'set-back', namespace, name, atS: this.#nowS, day }
        }
        if (beginS !== null) yield { kind: 'timed', namespace, name, sums: [beginS], zone }
        additions.push(...timed.additions.values())
      }
      if (additions.length > 0) yield { kind: 'added', namespace, additions }
    }
  }
}
