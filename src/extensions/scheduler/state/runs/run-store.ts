import { sumBy } from '../../../../base/collections.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import type { NamedTimers } from '../../../../state-machine/timers/named-timers.ts'

/**
 * The states of a schedule run. A run that only writes a record is `completed` immediately. A run that a
 * worker executes is `buffered` while it waits for earlier runs, then `available`, `running` and possibly
 * `retrying`. It ends as `completed`, `failed` or `cancelled`.
 */
export const RUN_STATES = [
  'buffered',
  'available',
  'running',
  'retrying',
  'completed',
  'failed',
  'cancelled',
] as const
export type RunState = (typeof RUN_STATES)[number]

/** The identity of a schedule run that has fired. Times are Unix milliseconds. */
export interface FiredRun {
  readonly id: string
  /** The time for which the run was scheduled. `firedMs` is when it actually fired. */
  readonly scheduledMs: number
  readonly firedMs: number
}

/** A run of a schedule. */
export interface Run extends FiredRun {
  readonly state: RunState
  /**
   * Set while dependent schedules are being notified that the run has finished: the name of the last one
   * notified, initially empty.
   */
  readonly lastNotified?: string
  /** Set if a worker executes the run, or if the run's record could not be written. */
  readonly work?: WorkState
}

/** The state of the attempts at a run that a worker executes. */
interface WorkState {
  /** The queue to which the run was last offered. */
  readonly worker: string
  /** Identifies the attempt that the queue holds. Null unless the run is `available` or `running`. */
  readonly offerId: string | null
  /** The memory that is reserved for the queue's copy of the run, until the run ends. */
  readonly offerBytes: number
  /** The worker that holds, or last held, the lease. */
  readonly owner: string
  readonly priority: number
  /** The number of attempts started so far. */
  readonly attempt: number
  /** The number of lost leases that used no attempt. */
  readonly stallCount?: number
  /** The duration of the latest snooze. */
  readonly delayMs?: number
  /** Whether the worker has been signalled to stop. */
  readonly isCancelled: boolean
  /** Whether the queue has been asked to end the attempt at once. No other attempt follows. */
  readonly isRevoked?: boolean
  readonly deadlineMs: number | null
  /** When the next attempt is offered, or the current offer is recalled. */
  readonly retryMs: number | null
  readonly endedMs: number | null
  readonly error: string | null
}

/** The state of a run that has never been offered. */
export const INITIAL_WORK_STATE = {
  worker: '',
  priority: 0,
  attempt: 0,
  offerId: null,
  offerBytes: 0,
  owner: '',
  isCancelled: false,
  deadlineMs: null,
  retryMs: null,
  endedMs: null,
  error: null,
}

/** A schedule run that a worker executes. */
export type WorkerRun = Run & { readonly work: WorkState }

/** The log events that change schedule runs. */
export type RunEvent =
  /** Adds a run or replaces its state. */
  | { readonly kind: 'run-updated'; readonly schedule: string; readonly run: Run }
  /** Replaces all stored runs of a schedule. Written by checkpoints. */
  | { readonly kind: 'runs'; readonly schedule: string; readonly runs: readonly Run[] }

/** The maximum number of finished runs retained per schedule. */
export const FINISHED_RUNS_MAX = 10

/**
 * The stored runs of one schedule. The summary fields allow adding a run without reading the finished runs,
 * which would cause CPU cache misses if there are many schedules.
 */
interface RunList {
  /** The runs, in the order in which they fired. */
  readonly runs: readonly Run[]
  /** An upper bound on the scheduled times in `runs`. */
  readonly latestMs: number
  /** The number of runs that must not be evicted. See `isPinned`. */
  readonly pinnedCount: number
  /** The memory used by the worker runs in `runs`. */
  readonly byteLength: number
}

const EMPTY_RUN_LIST: RunList = createRunList([])

/** The in-memory store of each schedule's unfinished runs and most recently finished runs. */
export class RunStore {
  readonly #timers: NamedTimers
  readonly #runs = new StateMap<string, RunList>()
  /** The pending timer of each run, by run ID. */
  readonly #timerIds = new Map<string, number>()
  /** The latest `DecisionContext.leadMs`. It converts retry times and deadlines to the time of the timers. */
  leadMs = 0

  constructor(timers: NamedTimers) {
    this.#timers = timers
  }

  /**
   * Returns the memory used by a schedule's worker runs. Other runs are included in the schedule's fixed
   * overhead.
   */
  bytesOf(schedule: string): number {
    return this.#listOf(schedule).byteLength
  }

  /** Returns the stored runs of a schedule, in the order in which they fired. */
  runsOf(schedule: string): readonly Run[] {
    return this.#listOf(schedule).runs
  }

  #listOf(schedule: string): RunList {
    return this.#runs.get(schedule) ?? EMPTY_RUN_LIST
  }

  get(id: string): Run | undefined {
    return this.runsOf(scheduleIdOfRun(id)).find((run) => run.id === id)
  }

  /** Returns the stored run that an event is about to replace, or undefined if the run is new. */
  runBefore({ schedule, run }: Extract<RunEvent, { kind: 'run-updated' }>): Run | undefined {
    const list = this.#listOf(schedule)
    return list.runs[indexIn(list, run)]
  }

  /** Returns the run with this ID, or undefined if it does not exist or has no `work`. */
  getWorkerRun(id: string): WorkerRun | undefined {
    const run = this.get(id)
    return run?.work === undefined ? undefined : (run as WorkerRun)
  }

  apply(event: RunEvent): void {
    const { schedule } = event
    const list = this.#listOf(schedule)
    if (event.kind === 'runs') {
      for (const run of list.runs) this.#updateTimer(run, null)
      for (const run of event.runs) this.#updateTimer(null, run)
      this.#runs.set(schedule, createRunList(event.runs))
      return
    }
    const { run } = event
    const index = indexIn(list, run)
    const before = list.runs[index] ?? null
    this.#updateTimer(before, run)
    this.#runs.set(schedule, {
      runs: index < 0 ? [...list.runs, run] : list.runs.with(index, run),
      latestMs: Math.max(list.latestMs, run.scheduledMs),
      pinnedCount: list.pinnedCount + Number(isPinned(run)) - Number(before !== null && isPinned(before)),
      byteLength: list.byteLength + runBytes(run) - (before === null ? 0 : runBytes(before)),
    })
    this.#evictFinished(schedule)
  }

  /** Makes a schedule's available runs due for a recall, so that they are offered again with a new definition. */
  recallAvailable(schedule: string): void {
    for (const run of this.runsOf(schedule)) {
      if (run.state !== 'available') continue
      const work = { ...run.work!, retryMs: run.firedMs }
      this.apply({ kind: 'run-updated', schedule, run: { ...run, work } })
    }
  }

  /** Evicts a schedule's oldest finished runs beyond `FINISHED_RUNS_MAX`. */
  #evictFinished(schedule: string): void {
    const list = this.#runs.get(schedule)!
    const { runs, pinnedCount } = list
    let surplus = runs.length - pinnedCount - FINISHED_RUNS_MAX
    if (surplus <= 0) return
    const retained =
      pinnedCount === 0 ? runs.slice(surplus) : runs.filter((run) => isPinned(run) || --surplus < 0)
    const byteLength = list.byteLength === 0 ? 0 : sumBy(retained, runBytes)
    this.#runs.set(schedule, { ...list, runs: retained, byteLength })
  }

  /** Removes the runs of a deleted schedule. */
  deleteRunsOf(schedule: string): void {
    for (const run of this.runsOf(schedule)) this.#updateTimer(run, null)
    this.#runs.delete(schedule)
  }

  *checkpoint(): Generator<RunEvent, void, undefined> {
    for (const [schedule, { runs }] of this.#runs.checkpointEntries()) yield { kind: 'runs', schedule, runs }
  }

  /** Updates the timer of a changed run. `before` is null for a new run, and `after` for a removed run. */
  #updateTimer(before: Run | null, after: Run | null): void {
    if (needsNoTimer(before) && needsNoTimer(after)) return
    const [oldMs, wakeMs] = [before, after].map((run) => (run ? runWakeTimeMs(run) : null))
    if (oldMs !== wakeMs) this.#setTimer((after ?? before)!.id, wakeMs ?? null)
  }

  /** Sets the timers of a schedule's unfinished runs again, because `leadMs` may have grown. */
  resetTimers(schedule: string): void {
    if (this.leadMs === 0) return
    for (const run of this.runsOf(schedule)) if (isActiveRun(run)) this.#setTimer(run.id, runWakeTimeMs(run))
  }

  #setTimer(id: string, wakeMs: number | null): void {
    const timerId = this.#timerIds.get(id)
    if (timerId !== undefined) this.#timers.cancel(timerId)
    if (wakeMs !== null) this.#timerIds.set(id, this.#timers.add(Math.max(0, wakeMs - this.leadMs), id))
    else this.#timerIds.delete(id)
  }
}

/** Returns the estimated memory of a worker run including its timers, or 0 for any other run. */
export function runBytes({ id, work }: Run): number {
  if (work === undefined) return 0
  const offerBytes = work.endedMs === null ? work.offerBytes : 0
  return 700 + 2 * (id.length + work.owner.length + (work.error?.length ?? 0)) + offerBytes
}

/** Returns whether a run is unfinished. */
export function isActiveRun(run: Run): run is WorkerRun {
  return run.work !== undefined && run.work.endedMs === null
}

/** Returns whether a run's queue holds an attempt at it. */
export function isOffered({ work }: Run): boolean {
  return work !== undefined && work.offerId !== null
}

/**
 * Returns when a run's timer must fire, for a retry, a recall, its deadline or notifying dependent schedules.
 * Returns null if it needs no timer.
 */
export function runWakeTimeMs({ work, lastNotified }: Run): number | null {
  // Dependent schedules are notified immediately.
  if (lastNotified !== undefined) return 0
  if (work === undefined || work.endedMs !== null) return null
  const { deadlineMs, retryMs } = work
  if (deadlineMs === null || retryMs === null) return deadlineMs ?? retryMs
  return Math.min(deadlineMs, retryMs)
}

/** Extracts the schedule name from a run ID. */
export function scheduleIdOfRun(runId: string): string {
  return runId.slice(0, runId.indexOf('@'))
}

/**
 * Returns whether a run is exempt from eviction, because it is unfinished or dependent schedules still have
 * to be notified.
 */
function isPinned(run: Run): boolean {
  return isActiveRun(run) || run.lastNotified !== undefined
}

/** Returns whether a run cannot have a timer, such as a run that only wrote a record. */
function needsNoTimer(run: Run | null): boolean {
  return run === null || (run.work === undefined && run.lastNotified === undefined)
}

/** Returns the index of a run in the list, regardless of its state, or -1 if the run is new. */
function indexIn({ runs, latestMs }: RunList, run: Run): number {
  if (run.scheduledMs > latestMs) return -1
  // Comparing the times first is faster than comparing IDs with a common prefix.
  return runs.findIndex(({ scheduledMs, id }) => scheduledMs === run.scheduledMs && id === run.id)
}

function createRunList(runs: readonly Run[]): RunList {
  const latestMs = runs.reduce((latest, run) => Math.max(latest, run.scheduledMs), Number.NEGATIVE_INFINITY)
  return { runs, latestMs, pinnedCount: runs.filter(isPinned).length, byteLength: sumBy(runs, runBytes) }
}
