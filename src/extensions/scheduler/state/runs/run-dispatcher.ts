import {
  type Effect,
  NO_CHANGE,
  type ServiceContext,
} from '../../../../state-machine/service/service-machine.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { NamedTimers } from '../../../../state-machine/timers/named-timers.ts'
import {
  DEADLINE_ERROR,
  type JobStatus,
  newRunKey,
  type RunReport,
  runMessageEffects,
} from '../../../jobs/run-messages.ts'
import type { JobState, NewJob } from '../../../jobs/state/job-commands.ts'
import { BLOCKED_RETRY_MS } from '../../../jobs/state/leases/attempts.ts'
import type { SchedulerDecision } from '../commands.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import type { ScheduleStore, StoredSchedule } from '../schedules/schedule-store.ts'
import { applyOverlapPolicy, nextBufferedRun } from './overlap-policy.ts'
import { reservedRunCount } from './run-memory.ts'
import { OUTPUT_FULL_REASON, runEffect, scheduleDenialReason } from './run-output.ts'
import { runRecord } from './run-record.ts'
import {
  type FiredRun,
  INITIAL_WORK_STATE,
  isActiveRun,
  isSent,
  type QueueRun,
  type Run,
  type RunEvent,
  type RunState,
  type RunStore,
  runBytes,
  runWakeTimeMs,
  scheduleIdOfRun,
} from './run-store.ts'

/** How often an unfinished job is checked. This recovers a run after its messages or its job were lost. */
const CHECK_INTERVAL_MS = 3_600_000
/**
 * The bounds of the time between the checks of a job that waits for a worker. A queue reports no obstacle in the
 * first 30 s. The time grows with the run's age, so that a backlog causes little work.
 */
const WAITING_CHECK_MS_MIN = 40_000
const WAITING_CHECK_MS_MAX = 240_000
/** The longest time until a rejected job is sent again. */
const REJECTED_RETRY_MS_MAX = 30_000
/** A search for the runs of a deleted queue continues in a timer after this many schedules and matching runs. */
const SEARCH_STEP_COUNT = 200
/** The size of such a step for `reportBytesMax`. It is an overestimate, to also bound the steps per commit. */
const SEARCH_STEP_BYTES = 400_000

const RUN_STATE_OF = {
  waiting: 'available',
  blocked: 'available',
  delayed: 'retrying',
  running: 'running',
  completed: 'completed',
  failed: 'failed',
  cancelled: 'cancelled',
} as const satisfies Record<JobState, RunState>

/**
 * Enqueues one job for each run, and applies overlap policies and deadlines. Once the job is sent, only the queue's
 * report ends the run, so an outcome that the queue has accepted is never overruled (ADR 115).
 */
export class RunDispatcher {
  readonly #schedules: ScheduleStore
  readonly #runs: RunStore
  readonly #timers: NamedTimers
  readonly #formatTime: (ms: number) => string

  constructor({ schedules, runs, timers, formatTime }: SchedulerStores) {
    this.#schedules = schedules
    this.#runs = runs
    this.#timers = timers
    this.#formatTime = formatTime
  }

  /** Starts a run for a queue, or buffers it behind earlier runs. Returns null if the run is skipped. */
  startRun(
    stored: StoredSchedule,
    run: FiredRun,
    context: ServiceContext,
    overlap = stored.definition.overlap ?? 'skip',
  ): SchedulerDecision | null {
    const work = { ...INITIAL_WORK_STATE, queue: stored.definition.target.queue! }
    const newRun: QueueRun = { ...run, state: 'available', work }
    const runs = this.#runs.runsOf(stored.id)
    const changed = applyOverlapPolicy(runs, newRun, overlap, run.firedMs)
    if (changed === null) return null
    const isReserved = runs.filter(isActiveRun).length < reservedRunCount(stored.definition)
    if (!isReserved && !this.#schedules.runMemory.canGrow(stored, runBytes(newRun))) return null
    const others = changed.filter((candidate) => candidate !== newRun)
    const stops = requestEffects(stored, others.filter(isSent), context)
    const { events, effects = [] } = changed.includes(newRun) ? this.#activate(newRun, context) : NO_CHANGE
    return { events: [...others.map(runUpdatedEvent), ...events], effects: [...stops, ...effects] }
  }

  receive(report: RunReport, context: ServiceContext): SchedulerDecision {
    if (report.kind === 'queue-deleted') return this.checkJobsIn(report.name, '')
    const run = this.#runs.withKey(report.key)
    if (run === undefined) return NO_CHANGE
    if (report.kind === 'status') return this.#follow(run, report, context)
    const { jobId, queue, stop, endedMs } = run.work
    if (endedMs !== null) return NO_CHANGE
    const unsent = withState(run, run.state, { key: null })
    if (stop === 'expire') return this.#finishRun(unsent, 'failed', DEADLINE_ERROR, context)
    if (stop !== null) return this.#finishRun(unsent, 'cancelled', null, context)
    // The job may have run, so it is not enqueued again.
    if (jobId !== null)
      return this.#finishRun(
        unsent,
        'failed',
        `the job no longer exists: queue ${queue} was deleted or has lost data`,
        context,
      )
    const delayMs = Math.min(REJECTED_RETRY_MS_MAX, Math.round((context.wallMs - run.firedMs) / 4))
    return postpone(unsent, context.wallMs + Math.max(BLOCKED_RETRY_MS, delayMs), report.error)
  }

  /** Makes the runs of a deleted queue due for a check, in steps. After a failover, the hourly check finds the rest. */
  checkJobsIn(deletedQueue: string, first: string): SchedulerDecision {
    const runIds: string[] = []
    const events = () => (runIds.length === 0 ? [] : [{ kind: 'checks-due', runIds } as const])
    let scheduleCount = 0
    for (const id of this.#schedules.namesFrom(first)) {
      if (scheduleCount++ + runIds.length >= SEARCH_STEP_COUNT) {
        const command = { kind: 'check-jobs', deletedQueue, first: id } as const
        const timer = { key: `check ${deletedQueue}`, delayMs: END_OF_ITERATION, queue: 'checks', command }
        return { events: events(), timers: [timer] }
      }
      for (const run of this.#runs.runsOf(id))
        if (run.work?.queue === deletedQueue && isSent(run)) runIds.push(run.id)
    }
    return { events: events() }
  }

  /** Copies a job's state to its run. If an operator has retried the job, that reopens the run. */
  #follow(before: QueueRun, status: JobStatus, context: ServiceContext): SchedulerDecision {
    const { work } = before
    const { jobId, attempt, owner = work.owner, obstacle } = status
    // Only a check shows that a backoff has ended, so the history would depend on when it happens.
    const isStillRetrying = before.state === 'retrying' && status.state === 'waiting'
    const state = isStillRetrying ? before.state : RUN_STATE_OF[status.state]
    const hasEnded = work.endedMs !== null
    if (hasEnded && state === before.state) return NO_CHANGE
    const lastError = hasEnded || before.state === 'blocked' ? null : work.error
    const error = status.error ?? lastError
    const waitingMs = Math.min(WAITING_CHECK_MS_MAX, Math.round((context.wallMs - before.firedMs) / 2))
    const checkMs = state === 'running' ? CHECK_INTERVAL_MS : Math.max(WAITING_CHECK_MS_MIN, waitingMs)
    const run = withState(before, state, {
      jobId,
      attempt,
      owner,
      error,
      obstacle: obstacle?.reason,
      retryMs: context.wallMs + checkMs,
      key: state === 'completed' ? null : work.key,
      ...(hasEnded && { isReopened: true, endedMs: null, stop: null, deadlineMs: null }),
    })
    if (state === 'completed') return this.#finishRun(run, state, null, context)
    if (state === 'failed' || state === 'cancelled') return this.#finishRun(run, state, error, context)
    const stored = this.#scheduleOf(run.id)
    const { queue, name = '' } = stored.definition.target
    if (obstacle === undefined || (queue === work.queue && name === obstacle.name))
      return { events: [runUpdatedEvent(run)] }
    // The schedule has a new target, so no worker for the old one is likely to return.
    const stopped = withState(run, state, { stop: work.stop ?? 'cancel', error: obstacle.reason })
    return { events: [runUpdatedEvent(stopped)], effects: requestEffects(stored, [stopped], context) }
  }

  /** Returns how much a report can add to the log: the run, its history and the next run's job. */
  reportBytesMax(report: RunReport): number {
    if (report.kind === 'queue-deleted') return SEARCH_STEP_BYTES
    const run = this.#runs.withKey(report.key)
    return run === undefined ? 0 : 5 * runBytes(run) + this.#schedules.bytesOf(scheduleIdOfRun(run.id))
  }

  /** Handles a run's timer: enqueues its job, checks the job, or enforces the deadline. */
  handleTimer(runId: string, timerId: number, context: ServiceContext): SchedulerDecision {
    const run = this.#runs.get(runId) as QueueRun
    const wakeMs = runWakeTimeMs(run)!
    if (wakeMs > context.wallMs) {
      // The clock has stepped back.
      this.#timers.reschedule(wakeMs - this.#runs.leadMs, timerId)
      return NO_CHANGE
    }
    const stored = this.#scheduleOf(runId)
    const isOverdue = run.work.deadlineMs !== null && run.work.deadlineMs <= context.wallMs
    if (isSent(run)) {
      const checked = withState(run, run.state, {
        retryMs: context.wallMs + CHECK_INTERVAL_MS,
        ...(isOverdue && { stop: 'expire', deadlineMs: null }),
      })
      return { events: [runUpdatedEvent(checked)], effects: requestEffects(stored, [checked], context) }
    }
    if (isOverdue) return this.#finishRun(run, 'failed', DEADLINE_ERROR, context)
    return stored.definition.target.queue === undefined
      ? this.#writeRecord(run, context)
      : this.#dispatch(run, context)
  }

  /**
   * Returns events that shorten retry times and deadlines that are too far in the future because a clock was
   * ahead when they were set.
   */
  clampWaitTimes({ id, definition }: StoredSchedule, { wallMs }: ServiceContext): readonly RunEvent[] {
    const events: RunEvent[] = []
    for (const run of this.#runs.runsOf(id)) {
      if (!isActiveRun(run)) continue
      const { retryMs, deadlineMs } = run.work
      const retryMsMax = wallMs + (isSent(run) ? CHECK_INTERVAL_MS : REJECTED_RETRY_MS_MAX)
      const deadlineMsMax = wallMs + (definition.deadline_ms ?? Number.POSITIVE_INFINITY)
      const isLate = (retryMs ?? 0) > retryMsMax || (deadlineMs ?? 0) > deadlineMsMax
      if (!isLate) continue
      const work = {
        ...run.work,
        retryMs: retryMs && Math.min(retryMs, retryMsMax),
        deadlineMs: deadlineMs && Math.min(deadlineMs, deadlineMsMax),
      }
      events.push(runUpdatedEvent({ ...run, work }))
    }
    return events
  }

  #scheduleOf(runId: string): StoredSchedule {
    return this.#schedules.get(scheduleIdOfRun(runId))!
  }

  /** Ends a run and starts the next buffered run of its schedule. */
  #finishRun(
    run: QueueRun,
    state: 'completed' | 'failed' | 'cancelled',
    error: string | null,
    context: ServiceContext,
  ): SchedulerDecision {
    const stored = this.#scheduleOf(run.id)
    const next = nextBufferedRun(this.#runs.runsOf(stored.id).filter(({ id }) => id !== run.id))
    const { events, effects = [] } = next ? this.#activate(next, context) : NO_CHANGE
    const finished = withState(run, state, {
      retryMs: null,
      endedMs: context.wallMs,
      error,
      obstacle: undefined,
    })
    return { events: [runUpdatedEvent(finished), ...events], effects }
  }

  /** Starts a run that no earlier run blocks. Its deadline counts from now. */
  #activate(run: QueueRun, context: ServiceContext): SchedulerDecision {
    const { deadline_ms: deadlineMs } = this.#scheduleOf(run.id).definition
    const work = { ...run.work, deadlineMs: deadlineMs === undefined ? null : context.wallMs + deadlineMs }
    return this.#dispatch({ ...run, work }, context)
  }

  /** Sends a run's job to its schedule's queue. */
  #dispatch(run: QueueRun, context: ServiceContext): SchedulerDecision {
    const stored = this.#scheduleOf(run.id)
    const { queue } = stored.definition.target
    // The run's timer writes the record, because one decision cannot finish several buffered runs.
    if (queue === undefined) return postpone(run, context.wallMs, run.work.error)
    const key = newRunKey(stored.definition.overlap === 'allow_all' ? null : stored.id, context)
    const request = { kind: 'enqueue', queue, key, job: this.#jobOf(stored, run) } as const
    const effect = runMessageEffects([request], context, stored.owner?.name)[0]!
    const reason =
      scheduleDenialReason(stored, context.denialOf) ??
      (context.isBlocked(effect.target, effect.user) ? OUTPUT_FULL_REASON : null)
    if (reason !== null) return postpone(run, context.wallMs + BLOCKED_RETRY_MS, reason)
    // A blocked run stays blocked until the queue has accepted its job.
    const state = run.state === 'blocked' ? run.state : 'available'
    const sent = withState(run, state, { queue, key, retryMs: context.wallMs + CHECK_INTERVAL_MS })
    return { events: [runUpdatedEvent(sent)], effects: [effect] }
  }

  #jobOf({ id: schedule, definition }: StoredSchedule, { id, scheduledMs }: FiredRun): NewJob {
    const { value, name, priority, retry, timeout_ms: timeoutMs, group } = definition.target
    const run = { id, schedule, scheduledFor: this.#formatTime(scheduledMs) }
    return { payload: value ?? 'null', name, priority, retry, timeoutMs, group, run }
  }

  /** Completes a queued run whose schedule now targets a topic or webhook. */
  #writeRecord(run: QueueRun, context: ServiceContext): SchedulerDecision {
    const stored = this.#scheduleOf(run.id)
    const record = runRecord(stored.definition.target, stored.id, run)
    const effect = scheduleDenialReason(stored, context.denialOf) ?? runEffect(stored, record, context)
    if (typeof effect === 'string') return postpone(run, context.wallMs + BLOCKED_RETRY_MS, effect)
    const written = withState(run, run.state, { queue: null })
    const { events, effects = [] } = this.#finishRun(written, 'completed', null, context)
    return { events, effects: [effect, ...effects] }
  }
}

/** Returns the effects (output records) that cancel the jobs of a deleted schedule. */
export function terminateJobs(
  stored: StoredSchedule,
  runs: readonly Run[],
  context: ServiceContext,
): Effect[] {
  const sent = runs.filter(isActiveRun).filter(isSent)
  return requestEffects(
    stored,
    sent.map((run) => withState(run, run.state, { stop: 'terminate' })),
    context,
  )
}

/** Returns the effects that stop the jobs of runs that have `stop`, and check those of the others. */
function requestEffects(
  { owner }: StoredSchedule,
  runs: readonly QueueRun[],
  context: ServiceContext,
): Effect[] {
  const requests = runs.map(
    ({ work }) => ({ kind: work.stop ?? 'check', queue: work.queue!, key: work.key! }) as const,
  )
  return runMessageEffects(requests, context, owner?.name)
}

function postpone(run: QueueRun, retryMs: number, error: string | null): SchedulerDecision {
  return { events: [runUpdatedEvent(withState(run, 'blocked', { retryMs, error }))] }
}

function runUpdatedEvent(run: QueueRun): RunEvent {
  return { kind: 'run-updated', schedule: scheduleIdOfRun(run.id), run }
}

function withState(run: QueueRun, state: RunState, change: Partial<QueueRun['work']>): QueueRun {
  return { ...run, state, work: { ...run.work, ...change } }
}
