import { textBytes } from '../../base/byte-account.ts'
import { StateMap } from '../../machine/state-map.ts'
import type { MemoryPool } from '../../machine/system/memory-account.ts'
import type { Join } from './dag/dependencies.ts'
import { Dependents } from './dag/dependents.ts'
import type { NamedDefinition } from './definition.ts'
import type { Moments } from './moments.ts'
import { OrderedNames } from './ordered-names.ts'
import type { RanTimes } from './ran-times.ts'
import type { FiredRun } from './run-book.ts'

/** How far a schedule has come. Times are ms since 1970. */
export interface Progress {
  readonly isPaused: boolean
  /** The time for which it runs next, and when that is due; null: it does not run any more, or is paused. */
  readonly nextMs: number | null
  readonly dueMs: number | null
  /** Its times count from here on: it has others since then, or was paused until then. */
  readonly sinceMs: number
  /** Missed runs up to this time are made good. */
  readonly madeGoodMs: number
  /** The last time for which it ran; null: none. */
  readonly lastMs: number | null
  /** The times of its own for which it ran: where a clock was ahead, some are still to come. */
  readonly ran?: readonly RanTimes[]
  readonly runs: number
  readonly missed: number
  /** Past times that are run now, one after the other; null: none are. */
  readonly backfill: Backfill | null
  /** The times for which it waits for runs of others. */
  readonly joins: readonly Join[]
  /** Runs behind those of others that wait until there is a topic to write to, in their order. */
  readonly owed?: readonly OwedRun[]
}

/** A run that is to begin as soon as it can. */
export type OwedRun = Pick<FiredRun, 'id' | 'forMs'>

/** The most runs of a schedule that wait for a topic: the first ones are given up. */
const OWED_MAX = 100

/** The progress of a schedule that has one more run to do once there is a topic. */
export function withOwed(progress: Progress, run: OwedRun): Progress {
  const all = [...(progress.owed ?? []), run]
  const owed = all.slice(-OWED_MAX)
  return { ...progress, owed, missed: progress.missed + all.length - owed.length }
}

/** The progress of a schedule that has not begun. */
export const NEW_PROGRESS: Progress = {
  isPaused: false,
  nextMs: null,
  dueMs: null,
  sinceMs: 0,
  madeGoodMs: 0,
  lastMs: null,
  runs: 0,
  missed: 0,
  backfill: null,
  joins: [],
}

/** Forgets the times of a clock that was ahead: they count from `fromMs` on. */
export function seenFrom(progress: Progress, fromMs: number, nowMs: number): Progress {
  const { sinceMs, madeGoodMs } = progress
  if (sinceMs <= nowMs && madeGoodMs <= nowMs) return progress
  return { ...progress, sinceMs: Math.min(sinceMs, fromMs), madeGoodMs: Math.min(madeGoodMs, fromMs) }
}

/** A stretch of past times that is under way. */
export interface Backfill {
  readonly nextMs: number
  /** Exclusive. */
  readonly endMs: number
  /** Tells its runs from others for the same times. */
  readonly name: string
}

/** A schedule, and how far it has come. */
export interface HeldSchedule extends NamedDefinition {
  /** Another one whenever the definition is another. */
  readonly version: string
  readonly progress: Progress
}

/** The events of schedules themselves. Each sets a whole value. */
export type ScheduleEvent =
  | { readonly kind: 'held'; readonly schedule: HeldSchedule }
  | { readonly kind: 'moved'; readonly id: string; readonly progress: Progress }
  | { readonly kind: 'gone'; readonly id: string }

/** The memory of a schedule and its last runs, beside its texts. */
const OVERHEAD_BYTES = 4_500
/** A page ends behind the schedule with which it has so much. */
const PAGE_BYTES_MAX = 2 * 1024 * 1024

/** The schedules that are asked for: the first `limit` behind `after` whose names begin with `prefix`. */
export interface SchedulePage {
  readonly prefix: string
  readonly after: string
  readonly limit: number
}

interface Entry {
  readonly schedule: HeldSchedule
  readonly byteLength: number
  /** The moment of its next run; undefined: there is none. */
  readonly moment: number | undefined
}

/** The schedules of one machine, and the moments that they wait for: all that is in the log. */
export class HeldSchedules {
  readonly #memory: MemoryPool
  /** The memory of each schedule's runs that workers do. See `RunBook.bytesOf`. */
  readonly #runBytes = new Map<string, number>()
  readonly #moments: Moments
  readonly #entries = new StateMap<string, Entry>()
  readonly #names = new OrderedNames()
  /** The schedules that depend on others. */
  readonly dependents = new Dependents()

  constructor(moments: Moments, memory: MemoryPool) {
    this.#moments = moments
    this.#memory = memory
  }

  get count(): number {
    return this.#entries.size
  }

  /** The names from `first` on, in their order. */
  namesFrom(first: string): Iterable<string> {
    return this.#names.from(first)
  }

  *all(): Iterable<HeldSchedule> {
    for (const [, { schedule }] of this.#entries.entries()) yield schedule
  }

  get(id: string): HeldSchedule | undefined {
    return this.#entries.get(id)?.schedule
  }

  /** The schedules of a page, and whether there are more. Large ones make it shorter. */
  page({ prefix, after, limit }: SchedulePage): {
    readonly found: HeldSchedule[]
    readonly hasMore: boolean
  } {
    const found: HeldSchedule[] = []
    let byteLength = 0
    for (const name of this.#names.from(after > prefix ? after : prefix)) {
      if (!name.startsWith(prefix)) break
      if (name === after) continue
      if (found.length === limit || byteLength > PAGE_BYTES_MAX) return { found, hasMore: true }
      const entry = this.#entries.get(name)!
      found.push(entry.schedule)
      byteLength += entry.byteLength
    }
    return { found, hasMore: false }
  }

  apply(event: ScheduleEvent): void {
    const id = event.kind === 'held' ? event.schedule.id : event.id
    const known = this.#entries.get(id)
    if (known?.moment !== undefined) this.#moments.cancel(known.moment)
    if (event.kind === 'gone') {
      if (known === undefined) return
      this.#charge(known, -1)
      this.#runBytes.delete(id)
      this.#names.delete(id)
      this.dependents.replace(known.schedule, null)
      this.#entries.delete(id)
    } else if (event.kind === 'held') {
      const byteLength = bytesOf(event.schedule)
      if (known !== undefined) this.#charge(known, -1)
      this.#charge({ schedule: event.schedule, byteLength }, 1)
      if (known === undefined) this.#names.add(id)
      this.dependents.replace(known?.schedule ?? null, event.schedule)
      this.#hold(event.schedule, byteLength)
    } else if (known !== undefined)
      this.#hold({ ...known.schedule, progress: event.progress }, known.byteLength)
  }

  #charge({ schedule: { id, owner }, byteLength }: Omit<Entry, 'moment'>, sign: 1 | -1): void {
    this.#memory.of(owner?.name).add(sign * (byteLength + (this.#runBytes.get(id) ?? 0)))
  }

  /** Charges a schedule's owner for the current size of its runs. */
  chargeRuns(id: string, bytes: number): void {
    const growth = bytes - (this.#runBytes.get(id) ?? 0)
    const schedule = growth === 0 ? undefined : this.get(id)
    if (schedule === undefined) return
    this.#runBytes.set(id, bytes)
    this.#memory.of(schedule.owner?.name).add(growth)
  }

  /** Returns why definitions of one owner cannot be saved, or null if they fit. */
  rejection(schedules: readonly NamedDefinition[]): string | null {
    const user = schedules[0]?.owner?.name
    let bytes = 0
    for (const named of schedules) {
      const known = this.#entries.get(named.id)
      bytes +=
        bytesOf(named) - (known !== undefined && known.schedule.owner?.name === user ? known.byteLength : 0)
    }
    const reason = this.#memory.of(user).rejection(bytes)
    return reason === null ? null : `cannot save the schedule: ${reason}: delete unused schedules`
  }

  /** Whether a schedule's owner has memory for another run. */
  canGrow({ owner }: NamedDefinition, bytes: number): boolean {
    return this.#memory.of(owner?.name).canGrow(bytes)
  }

  #hold(schedule: HeldSchedule, byteLength: number): void {
    const { backfill, owed = [] } = schedule.progress
    const dueMs = backfill === null && owed.length === 0 ? schedule.progress.dueMs : 0
    const moment = dueMs === null ? undefined : this.#moments.add(dueMs, schedule.id)
    this.#entries.set(schedule.id, { schedule, byteLength, moment })
  }

  *checkpoint(): Generator<ScheduleEvent, void, undefined> {
    for (const [, { schedule }] of this.#entries.entriesOfNow()) yield { kind: 'held', schedule }
  }
}

/** The memory that a schedule takes, about. */
function bytesOf({ id, definition, owner }: NamedDefinition): number {
  return OVERHEAD_BYTES + 12 * id.length + 2 * textBytes(JSON.stringify([definition, owner]))
}
