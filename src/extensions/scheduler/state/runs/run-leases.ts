import { NO_CHANGE, type ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import type { NamedTimers } from '../../../../state-machine/timers/named-timers.ts'
import type { JobReport, JobTimer, LeasedJob, ReportStatus } from '../../../jobs/state/job-commands.ts'
import type { JobDecision, Steps } from '../../../jobs/state/job-decision.ts'
import { encodeValue } from '../../../jobs/state/job-values.ts'
import {
  BLOCKED_RETRY_MS,
  cancelLeaseTimer,
  type ExpireCommand,
  hasAttemptsLeft,
  INTERRUPTION_ERRORS,
  type Interruption,
  isFree,
  repeatedReportStatus,
  retryDelayMs,
  SHORT_ERROR_LENGTH,
  truncateError,
} from '../../../jobs/state/leases/attempts.ts'
import { isHeldBy, type Lease, type LeaseIndex } from '../../../jobs/state/leases/lease-index.ts'
import type { WaitingWorkers } from '../../../jobs/state/leases/waiting-workers.ts'
import type { Allowance, WorkSource } from '../../../jobs/state/leases/work-source.ts'
import type { QueueStore } from '../../../jobs/state/queue-store.ts'
import type { ScheduleTarget } from '../../definition.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import type { ScheduleStore, StoredSchedule } from '../schedules/schedule-store.ts'
import { applyOverlapPolicy, nextBufferedRun } from './overlap-policy.ts'
import { runDeadLetterEffect, runEffect, scheduleDenialReason } from './run-output.ts'
import { runRecord } from './run-record.ts'
import {
  type FiredRun,
  INITIAL_WORK_STATE,
  isActiveRun,
  type RunEvent,
  type RunState,
  type RunStore,
  runBytes,
  runWakeTimeMs,
  scheduleIdOfRun,
  type WorkerRun,
} from './run-store.ts'

/** The maximum number of runs that one request leases. It bounds the size of their history records. */
const TAKE_RUNS_MAX = 20

type RunDecision = JobDecision<RunEvent>

/** Leases schedule runs to workers, and applies the overlap policy, retries and deadlines. */
export class RunLeases implements WorkSource<RunEvent> {
  readonly #schedules: ScheduleStore
  readonly #runs: RunStore
  readonly #queues: QueueStore
  readonly #timers: NamedTimers
  readonly #index: LeaseIndex
  readonly #waiting: WaitingWorkers

  constructor(
    { schedules, runs, queues, timers }: SchedulerStores,
    index: LeaseIndex,
    waiting: WaitingWorkers,
  ) {
    this.#schedules = schedules
    this.#runs = runs
    this.#queues = queues
    this.#timers = timers
    this.#index = index
    this.#waiting = waiting
  }

  /**
   * Starts a run that a worker executes, or buffers it behind earlier runs. Returns null if the run is
   * skipped.
   */
  startRun(
    { id, definition }: StoredSchedule,
    run: FiredRun,
    context: ServiceContext,
    overlap = definition.overlap ?? 'skip',
  ): RunDecision | null {
    const work = {
      ...INITIAL_WORK_STATE,
      worker: definition.target.worker!,
      priority: definition.priority ?? 0,
    }
    const newRun: WorkerRun = { ...run, state: 'available', work }
    const changed = applyOverlapPolicy(this.#runs.runsOf(id), newRun, overlap, run.firedMs)
    if (changed === null || !this.#schedules.canGrow(this.#schedules.get(id)!, runBytes(newRun))) return null
    if (!changed.includes(newRun)) return { events: changed.map(runUpdatedEvent) }
    const activated = this.#activate(newRun, context)
    const others = changed.filter((candidate) => candidate !== newRun)
    return { ...activated, events: [...others.map(runUpdatedEvent), ...activated.events] }
  }

  leasesOf(worker: string): ReadonlyMap<string, Lease> {
    return this.#runs.leasesOf(worker)
  }

  retainsCompleted(): boolean {
    return false
  }

  hasWork(worker: string): boolean {
    return this.#runs.hasAvailable(worker)
  }

  *lease(
    worker: string,
    lease: Lease,
    allowance: Allowance,
    context: ServiceContext,
  ): Steps<LeasedJob[], RunEvent> {
    const runs: WorkerRun[] = []
    for (const run of this.#runs.availableTo(worker)) {
      const bytes = Buffer.byteLength(JSON.stringify(this.#targetOf(run.id)))
      if (runs.length === TAKE_RUNS_MAX || !allowance.take(bytes)) break
      runs.push(withState(run, 'running', { ...lease, attempt: run.work.attempt + 1 }))
    }
    yield { events: runs.map(runUpdatedEvent), timers: runs.map((run) => this.#leaseTimer(run, context)) }
    return runs.map(({ id }) => this.describe(worker, id)!)
  }

  describe(worker: string, id: string): LeasedJob | undefined {
    const { worker: current, value, headers = {} } = this.#targetOf(id)
    if (current !== worker) return undefined
    const { scheduledMs, work } = this.#runs.getWorkerRun(id)!
    const schedule = { id: scheduleIdOfRun(id), scheduledMs, headers }
    return {
      id,
      token: work.token,
      attempt: work.attempt,
      payload: { text: encodeValue(null, value ?? 'null') },
      timeoutMs: this.#timeoutMsOf(worker),
      schedule,
    }
  }

  *report(
    worker: string,
    user: string | null,
    reports: readonly JobReport[],
    lossOf: (token: number) => Interruption,
    context: ServiceContext,
  ): Steps<ReportStatus[], RunEvent> {
    const statuses: ReportStatus[] = []
    for (const report of reports) {
      const run = this.#runs.getWorkerRun(report.id)
      if (run?.work.worker !== worker) statuses.push('lease-lost')
      else if (run.state !== 'running' || !isHeldBy(run.work, user, report.token))
        statuses.push(repeatedReportStatus(report, run.state === 'completed', run.work.reportedToken))
      else {
        yield this.#applyReport(run, report, lossOf, context)
        statuses.push(report.action === 'renew' && run.work.isCancelled ? 'stopping' : 'ok')
      }
    }
    return statuses
  }

  expire({ id, token }: ExpireCommand, cause: Interruption, context: ServiceContext): RunDecision {
    const run = this.#runs.getWorkerRun(id)
    return run?.state === 'running' && run.work.token === token
      ? this.#interrupt(run, cause, context)
      : NO_CHANGE
  }

  #interrupt(run: WorkerRun, cause: Interruption, context: ServiceContext): RunDecision {
    const { stallCount = 0 } = run.work
    if (!isFree(cause, stallCount, this.#scheduleOf(run.id).definition.retry))
      return this.#failAttempt(run, INTERRUPTION_ERRORS[cause].error, context)
    return this.#release(
      withState(run, run.state, { stallCount: stallCount + Number(cause === 'stall') }),
      0,
      context,
    )
  }

  /** Makes a run available again after `delayMs`, without using an attempt. */
  #release(run: WorkerRun, delayMs: number, context: ServiceContext): RunDecision {
    const released = withState(run, 'available', { attempt: run.work.attempt - 1, delayMs })
    if (run.work.isCancelled) return this.#finishRun(released, 'cancelled', null, context)
    const timers = [cancelLeaseTimer(run.id)]
    if (delayMs === 0) return { events: [runUpdatedEvent(released)], timers }
    return { ...postpone(released, context.wallMs + delayMs, run.work.error), timers }
  }

  #timeoutMsOf(worker: string): number | undefined {
    return this.#queues.get(worker)?.stored.settings.timeout_ms
  }

  #leaseTimer({ id, work }: WorkerRun, { monotonicMs }: ServiceContext): JobTimer {
    return this.#index.timer(work.worker, id, work, this.#timeoutMsOf(work.worker), monotonicMs)
  }

  #applyReport(
    run: WorkerRun,
    { action, token, error = '', errorCause, isRetryable, delayMs = 0 }: JobReport,
    lossOf: (token: number) => Interruption,
    context: ServiceContext,
  ): RunDecision {
    this.#index.confirm(run.work.request)
    const reported = withState(run, run.state, { reportedToken: token })
    switch (action) {
      case 'renew':
        // The renewal is logged for failover: a new leader that has the event starts its lease timer no
        // earlier than the renewal. A cancelled run ends with its current lease.
        return {
          events: [runUpdatedEvent(run)],
          timers: run.work.isCancelled ? [] : [this.#leaseTimer(run, context)],
        }
      case 'complete':
        return this.#finishRun(reported, 'completed', null, context)
      case 'fail':
        return this.#failAttempt(
          reported,
          this.#truncateIfOutOfMemory(
            run,
            truncateError(errorCause ? `${error}\ncaused by: ${errorCause}` : error),
          ),
          context,
          isRetryable,
        )
      case 'release':
        return this.#release(run, delayMs, context)
      case 'abandon':
        return this.#interrupt(run, lossOf(token), context)
    }
  }

  /** Returns the timers that restart every lease with its full duration on a new leader. */
  resume(context: ServiceContext): JobTimer[] {
    return Array.from(this.#runs.running(), (run) => this.#leaseTimer(run, context))
  }

  /** Handles a run's timer: starts the next attempt, or ends the run if its deadline has passed. */
  handleTimer(runId: string, timerId: number, context: ServiceContext): RunDecision {
    const run = this.#runs.getWorkerRun(runId)!
    const wakeMs = runWakeTimeMs(run)!
    if (wakeMs > context.wallMs) {
      // The clock has stepped back.
      this.#timers.reschedule(wakeMs - this.#runs.leadMs, timerId)
      return NO_CHANGE
    }
    const { deadlineMs } = run.work
    if (deadlineMs === null || deadlineMs > context.wallMs)
      return this.#targetOf(runId).worker === undefined
        ? this.#writeRecord(run, context)
        : this.#dispatch(run, context)
    const state = run.work.isCancelled ? 'cancelled' : 'failed'
    return this.#finishRun(run, state, 'the schedule run exceeded its deadline', context)
  }

  /**
   * Returns events that shorten retry times and deadlines that are too far in the future because a clock was
   * ahead when they were set.
   */
  clampWaitTimes({ id, definition }: StoredSchedule, { wallMs }: ServiceContext): readonly RunEvent[] {
    const events: RunEvent[] = []
    for (const run of this.#runs.runsOf(id)) {
      if (!isActiveRun(run)) continue
      const { attempt, retryMs, deadlineMs, delayMs = 0 } = run.work
      const retryMsMax = wallMs + Math.max(BLOCKED_RETRY_MS, delayMs, retryDelayMs(attempt, definition.retry))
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

  #truncateIfOutOfMemory({ id }: WorkerRun, error: string): string {
    const fits = this.#schedules.canGrow(this.#scheduleOf(id), 2 * error.length)
    return fits ? error : truncateError(error, SHORT_ERROR_LENGTH)
  }

  #scheduleOf(runId: string): StoredSchedule {
    return this.#schedules.get(scheduleIdOfRun(runId))!
  }

  #targetOf(runId: string): ScheduleTarget {
    return this.#scheduleOf(runId).definition.target
  }

  /**
   * Schedules a retry after a failed attempt, or ends the run if it was cancelled or has no attempts or time
   * left.
   */
  #failAttempt(run: WorkerRun, error: string, context: ServiceContext, isRetryable = true): RunDecision {
    const { attempt, deadlineMs, isCancelled } = run.work
    if (isCancelled) return this.#finishRun(run, 'cancelled', error, context)
    const { retry } = this.#scheduleOf(run.id).definition
    const retryMs = context.wallMs + retryDelayMs(attempt, retry, context.random())
    if (!isRetryable || !hasAttemptsLeft(attempt, retry) || (deadlineMs !== null && retryMs >= deadlineMs))
      return this.#finishRun(run, 'failed', error, context)
    return { ...postpone(run, retryMs, error), timers: [cancelLeaseTimer(run.id)] }
  }

  /** Ends a run permanently and starts the next buffered run of its schedule. */
  #finishRun(
    run: WorkerRun,
    state: 'completed' | 'failed' | 'cancelled',
    error: string | null,
    context: ServiceContext,
  ): RunDecision {
    const stored = this.#scheduleOf(run.id)
    const next = nextBufferedRun(this.#runs.runsOf(stored.id).filter(({ id }) => id !== run.id))
    const { events, timers = [] } = next ? this.#activate(next, context) : NO_CHANGE
    const finished = withState(run, state, { retryMs: null, endedMs: context.wallMs, error })
    const deadLetter = state === 'failed' ? runDeadLetterEffect(stored, finished, context) : null
    return {
      events: [runUpdatedEvent(finished), ...events],
      timers: [cancelLeaseTimer(run.id), ...timers],
      effects: deadLetter === null ? [] : [deadLetter],
    }
  }

  /** Starts a run that no earlier run blocks. Its deadline counts from now. */
  #activate(run: WorkerRun, context: ServiceContext): RunDecision {
    const { deadline_ms: deadlineMs } = this.#scheduleOf(run.id).definition
    const work = { ...run.work, deadlineMs: deadlineMs === undefined ? null : context.wallMs + deadlineMs }
    return this.#dispatch({ ...run, work }, context)
  }

  /** Makes a run available to the workers of its schedule's queue. */
  #dispatch(run: WorkerRun, context: ServiceContext): RunDecision {
    const stored = this.#scheduleOf(run.id)
    const { worker } = stored.definition.target
    // The run's timer writes the record, because one decision cannot finish several buffered runs.
    if (worker === undefined) return postpone(run, context.wallMs, run.work.error)
    const denial = scheduleDenialReason(stored, context.denialOf)
    if (denial !== null) return postpone(run, context.wallMs + BLOCKED_RETRY_MS, denial)
    const available = withState(run, 'available', { worker, retryMs: null, request: undefined })
    return { events: [runUpdatedEvent(available)], timers: this.#waiting.offerTimers(worker) }
  }

  /** Completes a queued run whose schedule now targets a topic or webhook. */
  #writeRecord(run: WorkerRun, context: ServiceContext): RunDecision {
    const stored = this.#scheduleOf(run.id)
    const record = runRecord(stored.definition.target, stored.id, run)
    const effect = scheduleDenialReason(stored, context.denialOf) ?? runEffect(stored, record, context)
    if (typeof effect === 'string') return postpone(run, context.wallMs + BLOCKED_RETRY_MS, effect)
    return { ...this.#finishRun(run, 'completed', null, context), effects: [effect] }
  }
}

function postpone(run: WorkerRun, retryMs: number, error: string | null): RunDecision {
  return { events: [runUpdatedEvent(withState(run, 'retrying', { retryMs, error }))] }
}

function runUpdatedEvent(run: WorkerRun): RunEvent {
  return { kind: 'run-updated', schedule: scheduleIdOfRun(run.id), run }
}

function withState(run: WorkerRun, state: RunState, change: Partial<WorkerRun['work']>): WorkerRun {
  return { ...run, state, work: { ...run.work, ...change } }
}
