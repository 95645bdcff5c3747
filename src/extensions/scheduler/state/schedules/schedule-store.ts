import { textBytes } from '../../../../base/byte-account.ts'
import type { MemoryPool } from '../../../../base/memory-pool.ts'
import type { PageRequest } from '../../../../base/page-collector.ts'
import { SortedStringSet } from '../../../../base/sorted-string-set.ts'
import { calendarMsOf, type DecisionContext } from '../../../../state-machine/state-machine.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import type { NamedTimers } from '../../../../state-machine/timers/named-timers.ts'
import { dueTime } from '../../cron/next-run.ts'
import type { ParsedSchedule } from '../../cron/parsed-schedule.ts'
import type { NamedSchedule } from '../../definition.ts'
import { DependencyGraph, type DependencyJoin } from '../dag/dependencies.ts'
import { RunMemory, reservedRunBytes } from '../runs/run-memory.ts'
import type { FiredRun } from '../runs/run-store.ts'
import { type FiredRange, IDLE_MS_MAX, reopenFutureTimes } from './fired-ranges.ts'
import { nextAnchoredRun, type ZoneAnchor } from './zone-anchor.ts'

/** The runtime state of a schedule: its next run, counters and queued work. Times are Unix milliseconds. */
export interface ScheduleProgress {
  readonly isPaused: boolean
  /**
   * The scheduled time of the next run, or null if the schedule is paused or has no more runs. `dueMs` is
   * this time plus jitter.
   */
  readonly nextMs: number | null
  readonly dueMs: number | null
  readonly anchor?: ZoneAnchor
  /**
   * Only scheduled times after this time fire. Set when the schedule is created or resumed, or its timing
   * changes.
   */
  readonly sinceMs: number
  /** Runs scheduled up to this time fire however late they are, without another misfire check. */
  readonly catchUpUntilMs: number
  /** The scheduled time of the latest run, or null if the schedule has never run. */
  readonly lastMs: number | null
  /**
   * The ranges of scheduled times that have already fired. They can be in the future if a broker's clock was
   * ahead.
   */
  readonly firedRanges?: readonly FiredRange[]
  /** The time that the schedule had reached when the clock was set back. */
  readonly setBackFromMs?: number
  /** Set if times up to `untilMs` may fire a second time. The suffix keeps their run IDs unique. */
  readonly repeat?: { readonly untilMs: number; readonly suffix: string }
  readonly runs: number
  readonly missed: number
  /** The backfill in progress, or null if there is none. */
  readonly backfill: Backfill | null
  /** One entry for each scheduled time for which only some of the upstream schedules have finished. */
  readonly joins: readonly DependencyJoin[]
  /**
   * Runs that upstream schedules have triggered and that wait for the target to become writable, oldest
   * first.
   */
  readonly pendingRuns?: readonly PendingRun[]
}

/** A run whose dependencies are met and that starts as soon as its target is writable. */
export type PendingRun = Pick<FiredRun, 'id' | 'scheduledMs'>

/** The maximum number of runs per schedule that wait for a writable target. The oldest are dropped first. */
const PENDING_RUNS_MAX = 100

/**
 * Returns `progress` with a run queued until the schedule's target is writable. Runs that overflow the queue
 * count as missed.
 */
export function withPendingRun(progress: ScheduleProgress, run: PendingRun): ScheduleProgress {
  const queued = [...(progress.pendingRuns ?? []), run]
  const pendingRuns = queued.slice(-PENDING_RUNS_MAX)
  return { ...progress, pendingRuns, missed: progress.missed + queued.length - pendingRuns.length }
}

/** The progress of a newly created schedule. */
export const INITIAL_PROGRESS: ScheduleProgress = {
  isPaused: false,
  nextMs: null,
  dueMs: null,
  sinceMs: 0,
  catchUpUntilMs: 0,
  lastMs: null,
  runs: 0,
  missed: 0,
  backfill: null,
  joins: [],
}

/**
 * Lets a schedule continue from `fromMs` after the clock was set back. Returns the same object if none of its
 * times is in the future. `isConfirmed` means that the new time is known to be right.
 */
export function rewindProgress(
  parsed: ParsedSchedule,
  progress: ScheduleProgress,
  fromMs: number,
  context: DecisionContext,
  isConfirmed: boolean,
): ScheduleProgress {
  const { sinceMs, catchUpUntilMs, setBackFromMs = 0, firedRanges = [] } = progress
  const nowMs = calendarMsOf(context)
  const reachedMs = Math.max(sinceMs, firedRanges.at(-1)?.[1] ?? 0)
  if (reachedMs <= nowMs && catchUpUntilMs <= nowMs) return progress
  const untilMs = Math.max(setBackFromMs, reachedMs)
  const evidence = isConfirmed ? 'confirmed' : context.leadMs ? 'doubted' : 'accepted'
  const reopened = reopenFutureTimes(parsed, firedRanges, nowMs, IDLE_MS_MAX[evidence])
  return {
    ...progress,
    sinceMs: Math.min(sinceMs, fromMs),
    catchUpUntilMs: Math.min(catchUpUntilMs, fromMs),
    setBackFromMs: untilMs,
    ...(reopened && { firedRanges: reopened, repeat: { untilMs, suffix: context.uniqueId() } }),
  }
}

/** Returns `progress` for a schedule that starts now, because it is new, resumed or has a new timing. */
export function restartProgress(
  parsed: ParsedSchedule,
  progress: ScheduleProgress,
  context: DecisionContext,
): ScheduleProgress {
  const nowMs = calendarMsOf(context)
  const started = { ...progress, isPaused: false, sinceMs: context.wallMs }
  return advanceAfter(parsed, rewindProgress(parsed, started, nowMs, context, progress.isPaused), nowMs)
}

/** Returns `progress` with the next run set to the first scheduled time after `atMs` that has not fired yet. */
export function advanceAfter(
  parsed: ParsedSchedule,
  progress: ScheduleProgress,
  atMs: number,
): ScheduleProgress {
  const next = nextAnchoredRun(parsed, progress, Math.max(atMs, progress.sinceMs))
  return { ...progress, ...next, dueMs: next.nextMs === null ? null : dueTime(parsed, next.nextMs) }
}

/** A backfill in progress: the remaining range of past times that a schedule runs for, one at a time. */
export interface Backfill {
  readonly nextMs: number
  /** Has the UTC offset at `nextMs` itself. */
  readonly anchor?: ZoneAnchor
  /** The end of the range to backfill, exclusive. */
  readonly endMs: number
  /** A unique run ID suffix that distinguishes the backfill's runs from other runs for the same times. */
  readonly name: string
}

/** A schedule as the state machine stores it: definition, version and progress. */
export interface StoredSchedule extends NamedSchedule {
  /** A unique ID that changes whenever the definition changes. */
  readonly version: string
  readonly progress: ScheduleProgress
}

/** The log events that change schedules. Each carries a complete value, not a delta. */
export type ScheduleEvent =
  | { readonly kind: 'schedule-saved'; readonly schedule: StoredSchedule }
  | { readonly kind: 'progress-updated'; readonly id: string; readonly progress: ScheduleProgress }
  | { readonly kind: 'schedule-deleted'; readonly id: string }

export function progressEvent({ id }: StoredSchedule, progress: ScheduleProgress): ScheduleEvent {
  return { kind: 'progress-updated', id, progress }
}

/** The estimated memory of a schedule, excluding its strings and runs. */
const OVERHEAD_BYTES = 1_500
/** A page of the schedule list ends with the schedule that takes it past this size. */
const PAGE_BYTES_MAX = 2 * 1024 * 1024
const PAGE_SKIPPED_MAX = 1_000

interface Entry {
  readonly schedule: StoredSchedule
  readonly byteLength: number
  /** The timer for the schedule's next run, or undefined if no run is scheduled. */
  readonly timerId: number | undefined
}

/**
 * The in-memory store of schedules, with a timer for each next run. Its contents are derived from the events
 * in the log.
 */
export class ScheduleStore {
  readonly #memory: MemoryPool
  readonly runMemory: RunMemory
  readonly #timers: NamedTimers
  readonly #entries = new StateMap<string, Entry>()
  readonly #names = new SortedStringSet()
  /** The index from each schedule to the schedules that depend on it. */
  readonly dependents = new DependencyGraph()

  constructor(timers: NamedTimers, memory: MemoryPool) {
    this.#timers = timers
    this.#memory = memory
    this.runMemory = new RunMemory(memory)
  }

  get count(): number {
    return this.#entries.size
  }

  /** Returns the schedule names in sorted order, starting at `first`. */
  namesFrom(first: string): Iterable<string> {
    return this.#names.from(first)
  }

  *all(): Iterable<StoredSchedule> {
    for (const [, { schedule }] of this.#entries.entries()) yield schedule
  }

  get(id: string): StoredSchedule | undefined {
    return this.#entries.get(id)?.schedule
  }

  /** Returns the estimated memory of a schedule and its reserve for runs, or 0 if it does not exist. */
  bytesOf(id: string): number {
    return this.#entries.get(id)?.byteLength ?? 0
  }

  /**
   * Returns one page of schedules and whether more follow. A page of large schedules can have fewer than
   * `limit` entries. After too many schedules that do not match, the scan pauses at the name `scannedTo`.
   */
  page(
    { prefix, after, limit }: PageRequest,
    matches: (schedule: StoredSchedule) => boolean,
  ): { found: StoredSchedule[]; hasMore: boolean; scannedTo?: string } {
    let skippedCount = 0
    const found: StoredSchedule[] = []
    let byteLength = 0
    for (const name of this.#names.from(after > prefix ? after : prefix)) {
      if (!name.startsWith(prefix)) break
      if (name === after) continue
      if (found.length === limit || byteLength > PAGE_BYTES_MAX) return { found, hasMore: true }
      const entry = this.#entries.get(name)!
      if (matches(entry.schedule)) {
        found.push(entry.schedule)
        byteLength += entry.byteLength
      } else if (++skippedCount === PAGE_SKIPPED_MAX) return { found, hasMore: true, scannedTo: name }
    }
    return { found, hasMore: false }
  }

  apply(event: ScheduleEvent): void {
    const id = event.kind === 'schedule-saved' ? event.schedule.id : event.id
    const existing = this.#entries.get(id)
    if (existing?.timerId !== undefined) this.#timers.cancel(existing.timerId)
    if (event.kind === 'schedule-deleted') {
      if (existing === undefined) return
      this.#charge(existing, -1)
      this.#names.delete(id)
      this.dependents.replace(existing.schedule, null)
      this.#entries.delete(id)
    } else if (event.kind === 'schedule-saved') {
      const byteLength = scheduleBytes(event.schedule)
      if (existing !== undefined) this.#charge(existing, -1)
      this.#charge({ schedule: event.schedule, byteLength }, 1)
      if (existing === undefined) this.#names.add(id)
      this.dependents.replace(existing?.schedule ?? null, event.schedule)
      this.#setEntry(event.schedule, byteLength)
    } else if (existing !== undefined)
      this.#setEntry({ ...existing.schedule, progress: event.progress }, existing.byteLength)
  }

  /** Counts a schedule towards its owner's memory, or stops counting it. */
  #charge({ schedule, byteLength }: Omit<Entry, 'timerId'>, sign: 1 | -1): void {
    this.#memory.of(schedule.owner?.name).add(sign * byteLength)
    if (sign < 0) this.runMemory.charge(schedule, 0)
  }

  /**
   * Returns an error message if these schedules, which have one owner, exceed a memory limit. Returns null if
   * they fit. It first calls `makeRoom` with the bytes that it needs.
   */
  capacityError(schedules: readonly NamedSchedule[], makeRoom: (bytes: number) => void): string | null {
    const user = schedules[0]?.owner?.name
    let bytes = 0
    let movedBytes = 0
    for (const named of schedules) {
      const existing = this.#entries.get(named.id)
      bytes += scheduleBytes(named)
      if (existing !== undefined && existing.schedule.owner?.name === user) bytes -= existing.byteLength
      else movedBytes += this.runMemory.bytesOf(named.id)
    }
    if (bytes > 0) makeRoom(bytes)
    const account = this.#memory.of(user)
    const reason = account.rejection(bytes) ?? account.transferRejection(movedBytes)
    return reason === null ? null : `cannot save the schedule: ${reason}: delete unused schedules`
  }

  #setEntry(schedule: StoredSchedule, byteLength: number): void {
    const { backfill, pendingRuns = [] } = schedule.progress
    const dueMs = backfill === null && pendingRuns.length === 0 ? schedule.progress.dueMs : 0
    const timerId = dueMs === null ? undefined : this.#timers.add(dueMs, schedule.id)
    this.#entries.set(schedule.id, { schedule, byteLength, timerId })
  }

  *checkpoint(): Generator<ScheduleEvent, void, undefined> {
    for (const [, { schedule }] of this.#entries.checkpointEntries())
      yield { kind: 'schedule-saved', schedule }
  }
}

/** Returns the estimated memory use of a schedule, in bytes. */
function scheduleBytes({ id, definition, owner }: NamedSchedule): number {
  const stringBytes = 12 * id.length + 2 * textBytes(JSON.stringify([definition, owner]))
  return OVERHEAD_BYTES + reservedRunBytes(definition) + stringBytes
}
