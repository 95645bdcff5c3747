import { getOrCreate } from '../../../../base/collections.ts'
import { addInt64, type Int64 } from '../../../../base/int64.ts'
import { type CalendarDays, calendarDays } from '../../../../base/rate/calendar-days.ts'
import type { CounterEvent, WindowIncrement } from '../counter-event.ts'
import type { MemoryReservations } from '../memory-reservations.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { StagedMap } from '../staged-map.ts'
import { WINDOW_INCREMENT_BYTES_MAX, WINDOW_SUMS_BASE_BYTES } from './window-sums.ts'

/** Caches the calendar of day boundaries for each time zone in use. */
export class CalendarCache {
  readonly #days = new Map<string | null, CalendarDays>()

  daysIn(zone: string | null): CalendarDays {
    return getOrCreate(this.#days, zone, () => calendarDays(zone))
  }
}

/** The staged changes to one counter's time-window sums. */
interface StagedWindow {
  /** The start time of the sums in Unix seconds if this batch creates them, or null if they already exist. */
  readonly startS: number | null
  /** Whether the clock has moved backward since the last increment. */
  readonly isClockRewound: boolean
  readonly zone: string | null
  /** The staged increments, summed per Unix second. */
  readonly increments: Map<number, WindowIncrement>
}

/**
 * Why a counter's time-window sums are removed: the counter was `deleted`, or the sums were `dropped` at the
 * memory limit.
 */
type RemovalReason = 'deleted' | 'dropped'

/** Stages the updates to time-window sums for one batch of counter operations. */
export class WindowChanges {
  readonly #calendars: CalendarCache
  readonly #nowS: number
  readonly #memory: MemoryReservations
  /** The staged changes by namespace and counter name. */
  readonly #staged = new StagedMap<StagedWindow | RemovalReason>()

  constructor(calendars: CalendarCache, nowMs: number, memory: MemoryReservations) {
    this.#calendars = calendars
    this.#nowS = Math.floor(nowMs / 1_000)
    this.#memory = memory
  }

  /**
   * Stages an increment if time windows are tracked for the counter or enabled for its namespace. `isNew` is
   * true if the increment creates the counter.
   */
  add(stored: NamespaceState, name: string, by: Int64, atMs: number, isNew: boolean): void {
    const byName = this.#staged.in(stored.name)
    const before = byName.get(name)
    const staged =
      typeof before === 'object' ? before : this.#startStaging(stored, name, isNew, before !== undefined)
    if (staged === null) return
    const atS = Math.floor(atMs / 1_000)
    const sameSecond = staged.increments.get(atS)
    const fits =
      sameSecond !== undefined || this.#memory.reserveGrowth(stored.name, WINDOW_INCREMENT_BYTES_MAX)
    byName.set(name, fits ? staged : 'dropped')
    const day = this.#calendars.daysIn(staged.zone).dayAt(atS)
    staged.increments.set(atS, [name, atS, addInt64(sameSecond?.[2] ?? 0, by) ?? by, day])
  }

  #startStaging(
    stored: NamespaceState,
    name: string,
    isNew: boolean,
    isRemoved: boolean,
  ): StagedWindow | null {
    const { windowSums, settings } = stored
    const sums = isRemoved ? undefined : windowSums.get(name)
    const increments = new Map<number, WindowIncrement>()
    if (sums !== undefined)
      return { startS: null, isClockRewound: sums.isAheadOf(this.#nowS), zone: sums.zone, increments }
    if (
      settings?.config.windows !== true ||
      this.#memory.reserve(stored.name, WINDOW_SUMS_BASE_BYTES) !== null
    )
      return null
    const startS = isNew ? 0 : this.#nowS
    return { startS, isClockRewound: false, zone: settings.config.zone ?? null, increments }
  }

  /** Discards the staged time-window changes of a deleted counter. */
  delete(namespace: string, name: string): void {
    this.#staged.in(namespace).set(name, 'deleted')
  }

  /**
   * Yields the log events for the staged time-window changes. They must follow the events for the counter
   * values.
   */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, byName] of this.#staged) {
      const increments: WindowIncrement[] = []
      for (const [name, staged] of byName) {
        if (staged === 'dropped') yield { kind: 'windows-dropped', namespace, name }
        if (typeof staged === 'string') continue
        const { startS, isClockRewound, zone } = staged
        if (isClockRewound) {
          const day = this.#calendars.daysIn(zone).dayAt(this.#nowS)
          yield { kind: 'clock-rewound', namespace, name, atS: this.#nowS, day }
        }
        if (startS !== null) yield { kind: 'window-sums', namespace, name, sums: [startS], zone }
        increments.push(...staged.increments.values())
      }
      if (increments.length > 0) yield { kind: 'window-increments', namespace, increments }
    }
  }
}
