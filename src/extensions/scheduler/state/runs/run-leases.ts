import { backoffMs } from '../../../../base/backoff.ts'
import {
  NO_CHANGE,
  replyWith,
  type ServiceContext,
  type ServiceDecision,
} from '../../../../state-machine/service/service-machine.ts'
import {
  END_OF_ITERATION,
  type RequestReply,
  type TimerChange,
} from '../../../../state-machine/state-machine.ts'
import type { ScheduleDefinition } from '../../definition.ts'
import type { RunLeaseRequest, WorkCommand, WorkReply } from '../commands.ts'
import type { NamedTimers } from '../named-timers.ts'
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

/** The maximum number of waiting workers per worker group. */
const WAITERS_MAX = 1_000
/**
 * The length to which a worker's error message is truncated if the schedule's owner has reached the memory
 * limit.
 */
const SHORT_ERROR_LENGTH = 100
/** The maximum number of granted lease requests that are tracked so that they can still be withdrawn. */
const TRACKED_GRANTS_MAX = 10_000
const DEFAULT_ATTEMPTS = 3
/** The lease duration for an unfinished run whose schedule now has a topic target without `lease_ms`. */
const DEFAULT_LEASE_MS = 30_000
const DEFAULT_RETRY_MS = 10_000
const DEFAULT_RETRY_MS_MAX = 3_600_000

/** The delay before retrying a run that could not start, such as for a missing topic or a full queue. */
export const BLOCKED_RETRY_MS = 1_000

type Decision = ServiceDecision<WorkCommand, RunEvent, WorkReply>

/** A worker that waits for a run. */
interface Waiter {
  readonly request: RunLeaseRequest
  readonly requestId: number
}

/**
 * Leases schedule runs to workers and handles retries and deadlines. A lease is in the log before the worker
 * receives it. Only the leader tracks lease expiry, and a new leader restarts the full duration, so no lease
 * ends early. Waiting workers are tracked only in memory.
 */
export class RunLeases {
  readonly #schedules: ScheduleStore
  readonly #runs: RunStore
  readonly #timers: NamedTimers
  readonly #waiting = new Map<string, Waiter[]>()
  /**
   * Maps recently leased runs to their lease request IDs, so that a run can be released if its worker
   * disconnects before the response.
   */
  readonly #grantedRequests = new Map<string, string>()

  constructor(schedules: ScheduleStore, runs: RunStore, timers: NamedTimers) {
    this.#schedules = schedules
    this.#runs = runs
    this.#timers = timers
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
  ): Decision | null {
    const work = {
      ...INITIAL_WORK_STATE,
      worker: definition.target.worker ?? '',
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

  decide(command: WorkCommand, requestId: number, context: ServiceContext): Decision {
    switch (command.kind) {
      case 'take':
        return this.#take(command.request, command.waitMs, requestId)
      case 'withdraw':
        return this.#withdraw(command.worker, command.leaseRequestId, requestId)
      case 'wait-timeout': {
        const waiter = this.#removeWaiter(command.worker, command.leaseRequestId)
        return waiter === undefined ? NO_CHANGE : replyWith(waiter.requestId, { kind: 'no-run' })
      }
      case 'offer':
        return this.#assignRuns(command.worker)
      case 'expire': {
        const run = this.#findLeasedRun(command)
        const {
          error = 'the lease expired because the worker did not renew it while processing the schedule run',
        } = command
        return run === undefined ? NO_CHANGE : this.#failAttempt(run, error, context)
      }
    }
    const run = this.#findLeasedRun(command)
    if (run === undefined) return replyWith(requestId, { kind: 'lease-lost' })
    this.#grantedRequests.delete(run.id)
    // The renewal is logged for failover: a new leader that has the event starts its lease timer no earlier
    // than the renewal.
    if (command.kind === 'renew')
      return withRunReply({ events: [runUpdatedEvent(run)], timers: [leaseTimer(run)] }, run, requestId)
    const decision =
      command.kind === 'fail'
        ? this.#failAttempt(run, this.#truncateIfOutOfMemory(run, command.error), context)
        : this.#finishRun(run, 'completed', null, context)
    return withRunReply(decision, run, requestId)
  }

  /** Restarts every lease with its full duration when this broker becomes the leader. */
  resume(): Decision {
    return { events: [], timers: Array.from(this.#runs.running(), leaseTimer) }
  }

  /** Handles a run's timer: starts the next attempt, or ends the run if its deadline has passed. */
  handleTimer(runId: string, timerId: number, context: ServiceContext): Decision {
    const run = this.#runs.getWorkerRun(runId)!
    const wakeMs = runWakeTimeMs(run)!
    if (wakeMs > context.wallMs) {
      // The clock has stepped back.
      this.#timers.reschedule(wakeMs, timerId)
      return NO_CHANGE
    }
    const { deadlineMs } = run.work
    if (deadlineMs === null || deadlineMs > context.wallMs) return this.#dispatch(run, context)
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
      const { attempt, retryMs, deadlineMs } = run.work
      const retryMsMax = wallMs + Math.max(BLOCKED_RETRY_MS, retryDelayMs(attempt, definition.retry))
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
    const fits = this.#schedules.canGrow(this.#schedules.get(scheduleIdOfRun(id))!, 2 * error.length)
    // A slice would retain the whole string.
    return fits ? error : [...error.slice(0, SHORT_ERROR_LENGTH)].join('')
  }

  #findLeasedRun({ runId, token }: Extract<WorkCommand, { token: number }>): WorkerRun | undefined {
    const run = this.#runs.getWorkerRun(runId)
    return run?.state === 'running' && run.work.token === token ? run : undefined
  }

  #take(request: RunLeaseRequest, waitMs: number, requestId: number): Decision {
    const { worker, id } = request
    const waiting = this.#waiting.get(worker) ?? []
    if (waiting.length >= WAITERS_MAX) return replyWith(requestId, { kind: 'too-many-workers' })
    this.#waiting.set(worker, [...waiting, { request, requestId }])
    const decision = this.#assignRuns(worker)
    if (!this.#waiting.get(worker)?.some((waiter) => waiter.request.id === id)) return decision
    if (waitMs === 0) {
      this.#removeWaiter(worker, id)
      return { ...decision, replies: [...(decision.replies ?? []), { requestId, reply: { kind: 'no-run' } }] }
    }
    const command: WorkCommand = { kind: 'wait-timeout', worker, leaseRequestId: id }
    return {
      ...decision,
      timers: [...(decision.timers ?? []), { key: `wait ${id}`, delayMs: waitMs, command }],
    }
  }

  #removeWaiter(worker: string, leaseRequestId: string): Waiter | undefined {
    const waiting = this.#waiting.get(worker) ?? []
    const waiter = waiting.find(({ request }) => request.id === leaseRequestId)
    const others = waiting.filter((candidate) => candidate !== waiter)
    if (others.length === 0) this.#waiting.delete(worker)
    else this.#waiting.set(worker, others)
    return waiter
  }

  /** Leases available runs to the waiting workers of a group, in arrival order. */
  #assignRuns(worker: string): Decision {
    const waiting = this.#waiting.get(worker) ?? []
    const events: RunEvent[] = []
    const replies: RequestReply<WorkReply>[] = []
    const timers: Timer[] = []
    let count = 0
    for (const run of this.#runs.availableTo(worker)) {
      const waiter = waiting[count]
      if (waiter === undefined) break
      count++
      const { owner, leaseMs, id } = waiter.request
      const token = this.#runs.lastToken + count
      const leased = withState(run, 'running', { attempt: run.work.attempt + 1, token, owner, leaseMs })
      const { target } = this.#schedules.get(scheduleIdOfRun(run.id))!.definition
      if (this.#grantedRequests.size === TRACKED_GRANTS_MAX)
        this.#grantedRequests.delete(this.#grantedRequests.keys().next().value!)
      this.#grantedRequests.set(run.id, id)
      events.push(runUpdatedEvent(leased))
      replies.push({ requestId: waiter.requestId, reply: { kind: 'leased', run: leased, target } })
      timers.push(leaseTimer(leased), { key: `wait ${id}`, delayMs: null })
    }
    if (count === waiting.length) this.#waiting.delete(worker)
    else this.#waiting.set(worker, waiting.slice(count))
    return { events, replies, timers }
  }

  #withdraw(worker: string, leaseRequestId: string, requestId: number): Decision {
    const decision = replyWith(requestId, { kind: 'no-run' })
    const waiter = this.#removeWaiter(worker, leaseRequestId)
    if (waiter !== undefined)
      return {
        ...decision,
        replies: [...decision.replies!, { requestId: waiter.requestId, reply: { kind: 'no-run' } }],
      }
    const runId = [...this.#grantedRequests].find(([, id]) => id === leaseRequestId)?.[0]
    const run = runId === undefined ? undefined : this.#runs.getWorkerRun(runId)
    if (run?.state !== 'running') return decision
    this.#grantedRequests.delete(run.id)
    const events = [runUpdatedEvent(withState(run, 'available', { attempt: run.work.attempt - 1 }))]
    return { ...decision, events, timers: [cancelLeaseTimer(run), ...this.#offerTimers(worker)] }
  }

  /**
   * Schedules a retry after a failed attempt, or ends the run if it was cancelled or has no attempts or time
   * left.
   */
  #failAttempt(run: WorkerRun, error: string, context: ServiceContext): Decision {
    const { attempt, deadlineMs, isCancelled } = run.work
    if (isCancelled) return this.#finishRun(run, 'cancelled', error, context)
    const { retry = {} } = this.#schedules.get(scheduleIdOfRun(run.id))!.definition
    const { attempts = DEFAULT_ATTEMPTS } = retry
    const retryMs = context.wallMs + retryDelayMs(attempt, retry)
    if (attempt >= attempts || (deadlineMs !== null && retryMs >= deadlineMs))
      return this.#finishRun(run, 'failed', error, context)
    this.#grantedRequests.delete(run.id)
    const retrying = withState(run, 'retrying', { retryMs, error })
    return { events: [runUpdatedEvent(retrying)], timers: [cancelLeaseTimer(run)] }
  }

  /** Ends a run permanently and starts the next buffered run of its schedule. */
  #finishRun(
    run: WorkerRun,
    state: 'completed' | 'failed' | 'cancelled',
    error: string | null,
    context: ServiceContext,
  ): Decision {
    this.#grantedRequests.delete(run.id)
    const schedule = scheduleIdOfRun(run.id)
    const stored = this.#schedules.get(schedule)!
    const next = nextBufferedRun(this.#runs.runsOf(schedule).filter(({ id }) => id !== run.id))
    const { events, timers = [], effects = [] } = next ? this.#activate(next, context) : NO_CHANGE
    const finished = withState(run, state, { retryMs: null, endedMs: context.wallMs, error })
    const deadLetter = state === 'failed' ? runDeadLetterEffect(stored, finished, context) : null
    return {
      events: [runUpdatedEvent(finished), ...events],
      timers: [cancelLeaseTimer(run), ...timers],
      effects: deadLetter === null ? effects : [...effects, deadLetter],
    }
  }

  /** Starts a run that no earlier run blocks. Its deadline counts from now. */
  #activate(run: WorkerRun, context: ServiceContext): Decision {
    const { deadline_ms: deadlineMs } = this.#schedules.get(scheduleIdOfRun(run.id))!.definition
    const work = { ...run.work, deadlineMs: deadlineMs === undefined ? null : context.wallMs + deadlineMs }
    return this.#dispatch({ ...run, work }, context)
  }

  /**
   * Makes a run available to polling workers, or writes it to the target topic with a lease for the consumer.
   */
  #dispatch(run: WorkerRun, context: ServiceContext): Decision {
    const schedule = scheduleIdOfRun(run.id)
    const stored = this.#schedules.get(schedule)!
    const { target } = stored.definition
    const { topic, worker = '', lease_ms: leaseMs = DEFAULT_LEASE_MS } = target
    const work = { ...run.work, worker, retryMs: null }
    const denial = scheduleDenialReason(stored, context.denialOf)
    if (topic === undefined && denial === null)
      return {
        events: [runUpdatedEvent(withState(run, 'available', work))],
        timers: this.#offerTimers(worker),
      }
    const [attempt, token] = [work.attempt + 1, this.#runs.lastToken + 1]
    const leaseHeaders = { 'run-attempt': String(attempt), 'run-token': String(token) }
    const record = runRecord(target, schedule, run, leaseHeaders)
    const effect = denial ?? runEffect(stored, record, context)
    if (typeof effect === 'string') {
      const retrying = { ...work, retryMs: context.wallMs + BLOCKED_RETRY_MS, error: effect }
      return { events: [runUpdatedEvent({ ...run, state: 'retrying', work: retrying })] }
    }
    const leased: WorkerRun = { ...run, state: 'running', work: { ...work, attempt, token, leaseMs } }
    return { events: [runUpdatedEvent(leased)], timers: [leaseTimer(leased)], effects: [effect] }
  }

  /**
   * Returns a timer that assigns runs to waiting workers after the current events have been applied to the
   * store.
   */
  #offerTimers(worker: string): readonly Timer[] {
    if (!this.#waiting.has(worker)) return []
    return [{ key: `offer ${worker}`, delayMs: END_OF_ITERATION, command: { kind: 'offer', worker } }]
  }
}

type Timer = TimerChange<WorkCommand>

/** Returns the exponential backoff after the failed attempt with this number. */
function retryDelayMs(attempt: number, retry: ScheduleDefinition['retry'] = {}): number {
  const { delay_ms: delayMs = DEFAULT_RETRY_MS, delay_max_ms: delayMsMax = DEFAULT_RETRY_MS_MAX } = retry
  return backoffMs(Math.max(0, attempt - 1), delayMs, Math.max(delayMs, delayMsMax))
}

/**
 * Returns the state machine's `decision` with an added reply to the worker, which contains the schedule run
 * as `decision` updates it.
 */
function withRunReply(decision: Decision, { id }: WorkerRun, requestId: number): Decision {
  const event = decision.events.find(
    (candidate) => candidate.kind === 'run-updated' && candidate.run.id === id,
  )
  const { run } = event as Extract<RunEvent, { kind: 'run-updated' }>
  return { ...decision, replies: [{ requestId, reply: { kind: 'run', run: run as WorkerRun } }] }
}

function runUpdatedEvent(run: WorkerRun): RunEvent {
  return { kind: 'run-updated', schedule: scheduleIdOfRun(run.id), run }
}

function leaseTimer({ id, work: { leaseMs, token } }: WorkerRun): Timer {
  return { key: `lease ${id}`, delayMs: leaseMs, command: { kind: 'expire', runId: id, token } }
}

function cancelLeaseTimer({ id }: WorkerRun): Timer {
  return { key: `lease ${id}`, delayMs: null }
}

function withState(run: WorkerRun, state: RunState, change: Partial<WorkerRun['work']>): WorkerRun {
  return { ...run, state, work: { ...run.work, ...change } }
}
