import { textBytes } from '../../../../base/byte-account.ts'
import {
  type Effect,
  NO_CHANGE,
  type ServiceContext,
} from '../../../../state-machine/service/service-machine.ts'
import type { NamedTimers } from '../../../../state-machine/timers/named-timers.ts'
import { type RunOffer, type RunReport, runMessageEffect } from '../../../jobs/run-messages.ts'
import {
  BLOCKED_RETRY_MS,
  hasAttemptsLeft,
  INTERRUPTION_ERRORS,
  type Interruption,
  isFree,
  retryDelayMs,
  SHORT_ERROR_LENGTH,
  truncateError,
} from '../../../jobs/state/leases/attempts.ts'
import type { ScheduleTarget } from '../../definition.ts'
import type { SchedulerDecision } from '../commands.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import type { ScheduleStore, StoredSchedule } from '../schedules/schedule-store.ts'
import { applyOverlapPolicy, nextBufferedRun } from './overlap-policy.ts'
import { OUTBOX_FULL_REASON, runDeadLetterEffect, runEffect, scheduleDenialReason } from './run-output.ts'
import { runRecord } from './run-record.ts'
import {
  type FiredRun,
  INITIAL_WORK_STATE,
  isActiveRun,
  isOffered,
  type Run,
  type RunEvent,
  type RunState,
  type RunStore,
  runBytes,
  runWakeTimeMs,
  scheduleIdOfRun,
  type WorkerRun,
} from './run-store.ts'

/** How often an offer that has not ended is recalled. This recovers a run whose queue's partition has lost data. */
const RECALL_INTERVAL_MS = 3_600_000
/** The estimated memory of an offer in its queue without the strings, and of each of its headers. */
const OFFER_BYTES = 600
const HEADER_BYTES = 100
const DEADLINE_ERROR = 'the schedule run exceeded its deadline'
const MEMORY_FULL_REASON = "the schedule's owner has no service memory left for the run's larger payload"

/**
 * Offers each attempt at a schedule run to its queue, and applies the overlap policy, retries and deadlines. Only
 * the queue's report ends an offer, so an outcome that the queue has accepted is never overruled (ADR 89).
 */
export class RunDispatcher {
  readonly #schedules: ScheduleStore
  readonly #runs: RunStore
  readonly #timers: NamedTimers

  constructor({ schedules, runs, timers }: SchedulerStores) {
    this.#schedules = schedules
    this.#runs = runs
    this.#timers = timers
  }

  /**
   * Starts a run that a worker executes, or buffers it behind earlier runs. Returns null if the run is
   * skipped.
   */
  startRun(
    stored: StoredSchedule,
    run: FiredRun,
    context: ServiceContext,
    overlap = stored.definition.overlap ?? 'skip',
  ): SchedulerDecision | null {
    const { target, priority = 0 } = stored.definition
    const work = { ...INITIAL_WORK_STATE, priority, offerBytes: offerBytesOf(target) }
    const newRun: WorkerRun = { ...run, state: 'available', work }
    const changed = applyOverlapPolicy(this.#runs.runsOf(stored.id), newRun, overlap, run.firedMs)
    if (changed === null || !this.#schedules.canGrow(stored, runBytes(newRun))) return null
    const others = changed.filter((candidate) => candidate !== newRun)
    const recalls = others.filter(isOffered).map((other) => recallEffect(stored, other, context))
    const { events, effects = [] } = changed.includes(newRun) ? this.#activate(newRun, context) : NO_CHANGE
    return { events: [...others.map(runUpdatedEvent), ...events], effects: [...recalls, ...effects] }
  }

  /** Applies a queue's report, unless its offer has already ended. */
  receive(report: RunReport, context: ServiceContext): SchedulerDecision {
    const offered = this.#runs.getWorkerRun(report.runId)
    if (offered?.work.offerId !== report.offerId) return NO_CHANGE
    if (report.kind === 'started') {
      const attempt = offered.work.attempt + Number(offered.state === 'available')
      return { events: [runUpdatedEvent(withState(offered, 'running', { attempt, owner: report.owner }))] }
    }
    const run = withState(offered, offered.state, { offerId: null })
    switch (report.kind) {
      case 'completed':
        return this.#finishRun(run, 'completed', null, context)
      case 'failed':
        return this.#failAttempt(
          run,
          this.#truncateIfOutOfMemory(run, report.error),
          context,
          report.isRetryable,
        )
      case 'interrupted':
        return this.#interrupt(run, report.cause, context)
      case 'released':
        return this.#release(run, report.delayMs, context)
    }
  }

  /** Returns how much a report can add to the log: the run and its history, a dead letter and the next offer. */
  reportBytesMax(runId: string): number {
    const run = this.#runs.get(runId)
    return run === undefined ? 0 : 5 * runBytes(run) + 2 * this.#schedules.bytesOf(scheduleIdOfRun(runId))
  }

  #interrupt(run: WorkerRun, cause: Interruption, context: ServiceContext): SchedulerDecision {
    const { stallCount = 0 } = run.work
    if (!isFree(cause, stallCount, this.#scheduleOf(run.id).definition.retry))
      return this.#failAttempt(run, INTERRUPTION_ERRORS[cause].error, context)
    return this.#release(
      withState(run, run.state, { stallCount: stallCount + Number(cause === 'stall') }),
      0,
      context,
    )
  }

  /** Offers a run again after `delayMs` without using an attempt, unless it was cancelled or revoked. */
  #release(run: WorkerRun, delayMs: number, context: ServiceContext): SchedulerDecision {
    const { attempt, isCancelled, isRevoked, error } = run.work
    if (isRevoked) return this.#finishRun(run, isCancelled ? 'cancelled' : 'failed', error, context)
    const released = withState(run, 'available', {
      attempt: attempt - Number(run.state === 'running'),
      delayMs,
    })
    if (isCancelled) return this.#finishRun(released, 'cancelled', null, context)
    return delayMs === 0
      ? this.#dispatch(released, context)
      : postpone(released, context.wallMs + delayMs, error)
  }

  /** Handles a run's timer: offers the next attempt, recalls the current one, or enforces the deadline. */
  handleTimer(runId: string, timerId: number, context: ServiceContext): SchedulerDecision {
    const run = this.#runs.getWorkerRun(runId)!
    const wakeMs = runWakeTimeMs(run)!
    if (wakeMs > context.wallMs) {
      // The clock has stepped back.
      this.#timers.reschedule(wakeMs - this.#runs.leadMs, timerId)
      return NO_CHANGE
    }
    const stored = this.#scheduleOf(runId)
    const isOverdue = run.work.deadlineMs !== null && run.work.deadlineMs <= context.wallMs
    if (isOffered(run)) {
      const recalled = withState(run, run.state, {
        retryMs: context.wallMs + RECALL_INTERVAL_MS,
        ...(isOverdue && { isRevoked: true, deadlineMs: null, error: DEADLINE_ERROR }),
      })
      return { events: [runUpdatedEvent(recalled)], effects: [recallEffect(stored, recalled, context)] }
    }
    if (isOverdue) return this.#finishRun(run, 'failed', DEADLINE_ERROR, context)
    return stored.definition.target.worker === undefined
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
      const { attempt, retryMs, deadlineMs, delayMs = 0 } = run.work
      const backoffMs = Math.max(BLOCKED_RETRY_MS, delayMs, retryDelayMs(attempt, definition.retry))
      const retryMsMax = wallMs + (isOffered(run) ? RECALL_INTERVAL_MS : backoffMs)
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

  /**
   * Schedules a retry after a failed attempt, or ends the run if it was cancelled or has no attempts or time
   * left.
   */
  #failAttempt(
    run: WorkerRun,
    error: string,
    context: ServiceContext,
    isRetryable = true,
  ): SchedulerDecision {
    const { attempt, deadlineMs, isCancelled, isRevoked } = run.work
    if (isCancelled) return this.#finishRun(run, 'cancelled', error, context)
    const { retry } = this.#scheduleOf(run.id).definition
    const retryMs = context.wallMs + retryDelayMs(attempt, retry, context.random())
    const hasTimeLeft = !isRevoked && (deadlineMs === null || retryMs < deadlineMs)
    if (!isRetryable || !hasAttemptsLeft(attempt, retry) || !hasTimeLeft)
      return this.#finishRun(run, 'failed', error, context)
    return postpone(run, retryMs, error)
  }

  /** Ends a run permanently and starts the next buffered run of its schedule. */
  #finishRun(
    run: WorkerRun,
    state: 'completed' | 'failed' | 'cancelled',
    error: string | null,
    context: ServiceContext,
  ): SchedulerDecision {
    const stored = this.#scheduleOf(run.id)
    const next = nextBufferedRun(this.#runs.runsOf(stored.id).filter(({ id }) => id !== run.id))
    const { events, effects = [] } = next ? this.#activate(next, context) : NO_CHANGE
    const finished = withState(run, state, { retryMs: null, endedMs: context.wallMs, error })
    const deadLetter = state === 'failed' ? runDeadLetterEffect(stored, finished, context) : null
    return {
      events: [runUpdatedEvent(finished), ...events],
      effects: deadLetter === null ? effects : [deadLetter, ...effects],
    }
  }

  /** Starts a run that no earlier run blocks. Its deadline counts from now. */
  #activate(run: WorkerRun, context: ServiceContext): SchedulerDecision {
    const { deadline_ms: deadlineMs } = this.#scheduleOf(run.id).definition
    const work = { ...run.work, deadlineMs: deadlineMs === undefined ? null : context.wallMs + deadlineMs }
    return this.#dispatch({ ...run, work }, context)
  }

  /** Offers the next attempt at a run to its schedule's queue. */
  #dispatch(run: WorkerRun, context: ServiceContext): SchedulerDecision {
    const stored = this.#scheduleOf(run.id)
    const { worker } = stored.definition.target
    // The run's timer writes the record, because one decision cannot finish several buffered runs.
    if (worker === undefined) return postpone(run, context.wallMs, run.work.error)
    const offerBytes = offerBytesOf(stored.definition.target)
    const retryMs = context.wallMs + RECALL_INTERVAL_MS
    const offered = withState(run, 'available', { worker, offerId: context.uniqueId(), offerBytes, retryMs })
    const effect = runMessageEffect(offerOf(stored, offered), context, stored.owner?.name)
    const growth = offerBytes - run.work.offerBytes
    const reason =
      scheduleDenialReason(stored, context.denialOf) ??
      (growth > 0 && !this.#schedules.canGrow(stored, growth) ? MEMORY_FULL_REASON : null) ??
      (context.isBlocked(effect.target, effect.user) ? OUTBOX_FULL_REASON : null)
    if (reason !== null) return postpone(run, context.wallMs + BLOCKED_RETRY_MS, reason)
    return { events: [runUpdatedEvent(offered)], effects: [effect] }
  }

  /** Completes a queued run whose schedule now targets a topic or webhook. */
  #writeRecord(run: WorkerRun, context: ServiceContext): SchedulerDecision {
    const stored = this.#scheduleOf(run.id)
    const record = runRecord(stored.definition.target, stored.id, run)
    const effect = scheduleDenialReason(stored, context.denialOf) ?? runEffect(stored, record, context)
    if (typeof effect === 'string') return postpone(run, context.wallMs + BLOCKED_RETRY_MS, effect)
    const { events, effects = [] } = this.#finishRun(run, 'completed', null, context)
    return { events, effects: [effect, ...effects] }
  }
}

/** Returns the effects (outbox entries) that remove the runs of a deleted schedule from their queues. */
export function revokeOffers(
  stored: StoredSchedule,
  runs: readonly Run[],
  context: ServiceContext,
): Effect[] {
  const offered = runs.filter(isActiveRun).filter(isOffered)
  return offered.map((run) => recallEffect(stored, withState(run, run.state, { isRevoked: true }), context))
}

function recallEffect({ owner }: StoredSchedule, { id, work }: WorkerRun, context: ServiceContext): Effect {
  const lease = work.isRevoked ? 'revoke' : work.isCancelled ? 'stop' : 'keep'
  const recall = { kind: 'recall', queue: work.worker, runId: id, offerId: work.offerId!, lease } as const
  return runMessageEffect(recall, context, owner?.name)
}

function offerOf({ id, definition }: StoredSchedule, run: WorkerRun): RunOffer {
  const { value, headers = {} } = definition.target
  const { scheduledMs, firedMs, work } = run
  return {
    kind: 'offer',
    queue: work.worker,
    runId: run.id,
    offerId: work.offerId!,
    schedule: { id, scheduledMs, headers },
    payload: value ?? 'null',
    attempt: work.attempt + 1,
    priority: work.priority,
    firedMs,
  }
}

function offerBytesOf(target: ScheduleTarget): number {
  return (
    OFFER_BYTES + textBytes(JSON.stringify(target)) + HEADER_BYTES * Object.keys(target.headers ?? {}).length
  )
}

function postpone(run: WorkerRun, retryMs: number, error: string | null): SchedulerDecision {
  return { events: [runUpdatedEvent(withState(run, 'retrying', { retryMs, error }))] }
}

function runUpdatedEvent(run: WorkerRun): RunEvent {
  return { kind: 'run-updated', schedule: scheduleIdOfRun(run.id), run }
}

function withState(run: WorkerRun, state: RunState, change: Partial<WorkerRun['work']>): WorkerRun {
  return { ...run, state, work: { ...run.work, ...change } }
}
