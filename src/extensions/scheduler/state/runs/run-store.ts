import { sumBy } from '../../../../base/collections.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import type { NamedTimers } from '../../../../state-machine/timers/named-timers.ts'
import type { RunStop } from '../../../jobs/run-messages.ts'
import { SHORT_ERROR_LENGTH, truncateError } from '../../../jobs/state/leases/attempts.ts'

/**
 * The states of a schedule run. A run that only writes a record is `completed` immediately. A run for a
 * queue is `buffered` while it waits for earlier runs, and `blocked` while it cannot enqueue its job. The other
 * states follow the job.
 */
export const RUN_STATES = [
  'buffered',
  'blocked',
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
  /** Set if the run targets a queue, or if the run's record could not be written. */
  readonly work?: WorkState
}

/** The scheduler's knowledge of a run's job. `jobId`, `owner` and `attempt` are copied from the queue's reports. */
interface WorkState {
  readonly queue: string | null
  /** See `newRunKey`. Null unless a report can follow. A failed job keeps it, because an operator can retry the job. */
  readonly key: string | null
  readonly jobId: string | null
  readonly owner: string
  readonly attempt: number
  /** The strongest request so far to stop the job. */
  readonly stop: RunStop | null
  /** Set if an operator has retried the job after the run ended. */
  readonly isReopened?: true
  /** Why no worker could run the job at its last check. */
  readonly obstacle?: string | undefined
  readonly deadlineMs: number | null
  /** When to check the job, or to try again to enqueue it. */
  readonly retryMs: number | null
  readonly endedMs: number | null
  readonly error: string | null
}

/** The state of a run before it has a job. */
export const INITIAL_WORK_STATE = {
  queue: null,
  key: null,
  jobId: null,
  owner: '',
  attempt: 0,
  stop: null,
  deadlineMs: null,
  retryMs: null,
  endedMs: null,
  error: null,
}

/** A schedule run that targets a queue. */
export type QueueRun = Run & { readonly work: WorkState }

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
  /** The memory used by the queue runs in `runs`. */
  readonly byteLength: number
}

const EMPTY_RUN_LIST: RunList = createRunList([])

/** The in-memory store of each schedule's unfinished runs and most recently finished runs. */
export class RunStore {
  readonly #timers: NamedTimers
  readonly #runs = new StateMap<string, RunList>()
  readonly #byKey = new Map<string, QueueRun>()
  /** The pending timer of each run, by run ID. */
  readonly #timerIds = new Map<string, number>()
  /** The latest `DecisionContext.leadMs`. It converts retry times and deadlines to the time of the timers. */
  leadMs = 0
  /** The number of runs that have a `blockedReasonOf`. */
  blockedCount = 0

  constructor(timers: NamedTimers) {
    this.#timers = timers
  }

  /**
   * Returns the memory used by a schedule's queue runs. Other runs are included in the schedule's fixed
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

  /** Returns the run that a queue's report refers to. */
  withKey(key: string): QueueRun | undefined {
    return this.#byKey.get(key)
  }

  apply(event: RunEvent): void {
    const { schedule } = event
    const list = this.#listOf(schedule)
    if (event.kind === 'runs') {
      for (const run of list.runs) this.#updateIndexes(run, null)
      for (const run of event.runs) this.#updateIndexes(null, run)
      this.#runs.set(schedule, createRunList(event.runs))
      return
    }
    const { run } = event
    const index = indexIn(list, run)
    const before = list.runs[index] ?? null
    this.#updateIndexes(before, run)
    this.#runs.set(schedule, {
      runs: index < 0 ? [...list.runs, run] : list.runs.with(index, run),
      latestMs: Math.max(list.latestMs, run.scheduledMs),
      pinnedCount: list.pinnedCount + Number(isPinned(run)) - Number(before !== null && isPinned(before)),
      byteLength: list.byteLength + runBytes(run) - (before === null ? 0 : runBytes(before)),
    })
    this.#evictFinished(schedule)
  }

  /** Makes the jobs of runs due for a check. */
  checkJobsOf(runIds: readonly string[]): void {
    for (const id of runIds) {
      const run = this.get(id)
      if (run === undefined || !isActiveRun(run)) continue
      const work = { ...run.work, retryMs: 0 }
      this.apply({ kind: 'run-updated', schedule: scheduleIdOfRun(run.id), run: { ...run, work } })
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
    if (list.byteLength > 0)
      for (const run of runs) if (!retained.includes(run)) this.#updateIndexes(run, null)
    const byteLength = list.byteLength === 0 ? 0 : sumBy(retained, runBytes)
    this.#runs.set(schedule, { ...list, runs: retained, byteLength })
  }

  /** Evicts a schedule's finished runs except the newest, and shortens the errors of workers. */
  dropHistory(schedule: string): void {
    const runs = this.runsOf(schedule)
    const newest = runs.findLast((run) => !isActiveRun(run))
    const retained: Run[] = []
    for (const run of runs) {
      const after = run === newest || isPinned(run) ? withShortError(run) : null
      if (after !== run) this.#updateIndexes(run, after)
      if (after !== null) retained.push(after)
    }
    this.#runs.set(schedule, createRunList(retained))
  }

  /** Removes the runs of a deleted schedule. */
  deleteRunsOf(schedule: string): void {
    for (const run of this.runsOf(schedule)) this.#updateIndexes(run, null)
    this.#runs.delete(schedule)
  }

  *checkpoint(): Generator<RunEvent, void, undefined> {
    for (const [schedule, { runs }] of this.#runs.checkpointEntries()) yield { kind: 'runs', schedule, runs }
  }

  /** Updates the timer and key of a changed run. `before` is null for a new run, and `after` for a removed run. */
  #updateIndexes(before: Run | null, after: Run | null): void {
    if (needsNoTimer(before) && needsNoTimer(after)) return
    this.blockedCount +=
      Number(blockedReasonOf(after) !== undefined) - Number(blockedReasonOf(before) !== undefined)
    if (before?.work?.key && before.work.key !== after?.work?.key) this.#byKey.delete(before.work.key)
    if (after?.work?.key) this.#byKey.set(after.work.key, after as QueueRun)
    const [oldMs, wakeMs] = [before, after].map((run) => (run ? runWakeTimeMs(run) : null))
    // The last notification consumes the timer, and a reopened run can be due for a check at the same time.
    const hasNotified = before?.lastNotified !== undefined && after?.lastNotified === undefined
    if (oldMs !== wakeMs || hasNotified) this.#setTimer((after ?? before)!.id, wakeMs ?? null)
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

/** Returns the estimated memory of a queue run including its timers, or 0 for any other run. */
export function runBytes({ id, work }: Run): number {
  if (work === undefined) return 0
  const textLength = id.length + work.owner.length + (work.error?.length ?? 0) + (work.obstacle?.length ?? 0)
  return (work.endedMs === null ? 1_200 : work.key === null ? 700 : 850) + 2 * textLength
}

function withShortError(run: Run): Run {
  const { state, work } = run
  if (state === 'blocked' || !work?.error || work.error.length <= SHORT_ERROR_LENGTH) return run
  return { ...run, work: { ...work, error: truncateError(work.error, SHORT_ERROR_LENGTH) } }
}

/** Returns why a run cannot enqueue its job, or why no worker can run that job. Undefined if neither is the case. */
export function blockedReasonOf(run: Run | null): string | null | undefined {
  return run?.state === 'blocked' ? run.work!.error : run?.work?.obstacle
}

/** Returns whether a run is unfinished. */
export function isActiveRun(run: Run): run is QueueRun {
  return run.work !== undefined && run.work.endedMs === null
}

/** Returns whether a run is unfinished, and its job is in the queue or on the way there. */
export function isSent(run: Run): boolean {
  return isActiveRun(run) && run.work.key !== null
}

/**
 * Returns when a run's timer must fire, for a retry, a check, its deadline or notifying dependent schedules.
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
