import {
  replyWith,
  type ServiceContext,
  timerOnly,
} from '../../../../state-machine/service/service-machine.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { DispatchCommand, JobReport, LeasedJob, ReportStatus } from '../job-commands.ts'
import type { JobDecision, Steps } from '../job-decision.ts'
import type { JobLeases } from '../job-leases.ts'
import { jobRejection, queueNotFound } from '../job-rejections.ts'
import { startCountMax, startEvents } from '../limits/start-limits.ts'
import { LEASE_WATCH_MS, type QueueMaintenance } from '../queue-maintenance.ts'
import type { QueueStore } from '../queue-store.ts'
import { Allowance } from './allowance.ts'
import { type ExpireCommand, expiryTimer, type Interruption } from './attempts.ts'
import type { HandlerList, HandlerLists } from './handler-lists.ts'
import type { Lease, LeaseIndex } from './lease-index.ts'
import type { Waiter, WaitingWorkers } from './waiting-workers.ts'
import { selectLanes } from './worker-lanes.ts'

/**
 * A command continues in a timer after this much work, counted in jobs. That bounds its time and the size of
 * its events.
 */
const STEP_COST_MAX = 500
const WAITER_COST = 10
/** An offer ends after this many searches without a result. The other workers search with their next request. */
const LIMITED_SEARCHES_MAX = 16
/** An offer also ends after it has visited this many lanes. It continues in a timer if it has leased any job. */
const OFFER_LANES_MAX = 50_000
/** How often a worker is offered jobs while isolation withholds them. */
const ISOLATION_RECHECK_MS = 250
/** How long after an offer has woken some watchers the next ones are woken, in case the first take no job. */
const WATCHER_RECHECK_MS = 100
/** How long after an outage a worker gets to send the reports that it could not deliver. */
const RECONNECT_MS_MAX = 10_000

type LeaseTerms = Pick<Lease, 'token' | 'leaseMs'>

/** The parts of a `JobMachine` that its dispatcher uses. */
interface DispatcherParts {
  readonly jobs: JobLeases
  readonly queues: QueueStore
  readonly maintenance: QueueMaintenance
  readonly waiting: WaitingWorkers
  readonly handlerLists: HandlerLists
  readonly index: LeaseIndex
}

/** The searches of one offer so far. */
interface Searches {
  /** The users and lanes for which a limit allows no start. */
  readonly limited: Set<string>
  /** The lists of handlers that match no waiting job. Thousands of idle workers can share one. */
  readonly unneeded: Set<HandlerList | null>
  laneCount: number
}

/** Connects workers with jobs. */
export class WorkDispatcher {
  readonly #jobs: JobLeases
  readonly #queues: QueueStore
  readonly #maintenance: QueueMaintenance
  readonly #waiting: WaitingWorkers
  readonly #handlerLists: HandlerLists
  readonly #index: LeaseIndex

  constructor({ jobs, queues, maintenance, waiting, handlerLists, index }: DispatcherParts) {
    this.#jobs = jobs
    this.#queues = queues
    this.#maintenance = maintenance
    this.#waiting = waiting
    this.#handlerLists = handlerLists
    this.#index = index
  }

  /**
   * Leases available work to a queue's waiting workers, in arrival order. Call it after each change. Watchers, which
   * take 0 jobs, are only woken: at most one for each job that can start.
   */
  *offer(queue: string, context: ServiceContext): Steps {
    yield* this.#maintenance.sweep(queue, context)
    let cost = 0
    let wokenCount = 0
    const searches: Searches = { limited: new Set(), unneeded: new Set(), laneCount: 0 }
    for (const waiter of this.#waiting.of(queue)) {
      if (cost >= STEP_COST_MAX || searches.laneCount >= OFFER_LANES_MAX)
        return yield { events: [], timers: cost > 0 ? this.#waiting.offerTimers(queue) : [] }
      if (searches.unneeded.has(waiter.handlers)) continue
      const isWatcher = waiter.take.countMax === 0
      if (isWatcher && wokenCount > 0) {
        const state = this.#queues.get(queue)!
        if (wokenCount >= Math.min(state.jobs.count('waiting'), startCountMax(state, context.wallMs))) {
          yield* this.#maintenance.sweepWithin(state, WATCHER_RECHECK_MS, context)
          continue
        }
      }
      const leased = yield* this.#lease(waiter, context, searches)
      if (leased === null) {
        if (!this.#jobs.hasWork(queue) || searches.limited.size === LIMITED_SEARCHES_MAX) return
        continue
      }
      this.#storeHandlers(waiter)
      yield this.#reply(waiter, leased)
      cost += WAITER_COST + leased.length
      if (isWatcher) wokenCount++
    }
  }

  /** Applies the reports of a `poll` that have no status yet, and then serves its `take`. */
  *poll(
    progress: Omit<Extract<DispatchCommand, { kind: 'continue-poll' }>, 'kind'>,
    context: ServiceContext,
  ): Steps {
    const { poll, requestId, user } = progress
    const { queue, reports, take } = poll
    const slice = reports.slice(progress.statuses.length, progress.statuses.length + STEP_COST_MAX)
    const statuses = [...progress.statuses, ...(yield* this.#reportRepeatably(queue, user, slice, context))]
    yield* this.offer(queue, context)
    if (statuses.length < reports.length) {
      const command = { ...progress, kind: 'continue-poll', statuses } as const
      return yield timerOnly({
        key: `poll ${requestId}`,
        delayMs: END_OF_ITERATION,
        queue: `polls ${user}`,
        command,
      })
    }
    // A stored status confirms a repeated report even after its queue was deleted.
    if (this.#queues.get(queue) === undefined && statuses.every((status) => status === 'lease-lost'))
      return yield replyWith(requestId, queueNotFound(queue))
    if (take === undefined) return yield replyWith(requestId, { kind: 'polled', statuses, jobs: [] })
    const request =
      take.retryId === undefined ? take.id : JSON.stringify([queue, user, take.owner, take.retryId])
    const { names, ...rest } = take
    const handlers = names === undefined ? null : this.#handlerLists.of(queue, user, names)
    yield* this.#take({ queue, user, take: rest, handlers, requestId, request, statuses }, context)
  }

  *#take(waiter: Waiter, context: ServiceContext): Steps {
    const { queue, take, request, requestId } = waiter
    // A retry replaces the attempt that its client has abandoned.
    yield* this.endWait(queue, request)
    const repeated = take.retryId === undefined ? [] : yield* this.#jobs.repeat(queue, request, context)
    const leased = repeated.length > 0 ? repeated : yield* this.#lease(waiter, context)
    this.#storeHandlers(waiter)
    if (leased !== null || take.waitMs === 0) return yield this.#reply(waiter, leased)
    const command = { kind: 'wait-timeout', queue, request } as const
    const detail = this.#waiting.add(waiter)
    if (detail === null) return yield timerOnly({ key: `wait ${request}`, delayMs: take.waitMs, command })
    yield replyWith(requestId, jobRejection('too-many-workers', detail))
  }

  #storeHandlers({ queue, user, take, handlers }: Waiter): void {
    this.#queues.get(queue)?.workers.setHandlers({ user, owner: take.owner }, handlers)
  }

  /** Leases as much work to a worker as it has requested and the queue's limits allow. Returns null if none is available. */
  *#lease(waiter: Waiter, context: ServiceContext, searches?: Searches): Steps<LeasedJob[] | null> {
    const { queue: name, user, take, request } = waiter
    const queue = this.#queues.get(name)
    if (queue === undefined || queue.stored.isPaused || !this.#jobs.hasWork(name)) return null
    const { wallMs: startedMs } = context
    const { owner, leaseMs, countMax } = take
    const lanes = selectLanes(queue, waiter, context)
    if (lanes.needsRecheck) yield* this.#maintenance.sweepWithin(queue, ISOLATION_RECHECK_MS, context)
    if (lanes.isUnneeded) searches?.unneeded.add(waiter.handlers)
    const search = () => `${lanes.isolated} ${lanes.ordinary} ${user}`
    if (searches) searches.laneCount += queue.jobs.lanes.size
    if (searches?.limited.size && searches.limited.has(search())) return null
    const prefetched = take.isPrefetch && { isPrefetched: true }
    const lease = {
      token: this.#index.lastToken + 1,
      user,
      owner,
      leaseMs,
      startedMs,
      request,
      ...prefetched,
    }
    const startCount = startCountMax(queue, startedMs)
    const allowance = new Allowance(Math.min(countMax, startCount), lanes)
    const leased = startCount > 0 ? yield* this.#jobs.lease(name, lease, allowance, context) : []
    if (searches) searches.laneCount += allowance.skippedLaneCount
    // A watcher's search ends at the first job that it could take, which does not fit. Its group keeps the turn.
    if (countMax === 0 && allowance.isFull) return []
    if (leased.length === 0) {
      if (lanes.isolated.length + lanes.ordinary.length > 0) searches?.limited.add(search())
      const waitMs = queue.rates.rate_limit?.waitMs(0, startedMs) || allowance.retryMs
      yield* this.#maintenance.sweepWithin(queue, waitMs, context)
      return null
    }
    this.#index.onGranted(request, take.id, context.monotonicMs)
    queue.stats.lastStartMs = context.monotonicMs
    if (queue.rates.rate_limit)
      yield {
        events: startEvents(
          queue,
          'rate_limit',
          leased.map(() => 0),
          startedMs,
        ),
      }
    yield* this.#maintenance.sweepWithin(queue, LEASE_WATCH_MS, context)
    return leased
  }

  /** Ends an attempt whose timer has fired, unless its worker has had no time to report since an outage. */
  expire(command: ExpireCommand, context: ServiceContext): JobDecision {
    const { queue, isTimeout } = command
    const leftMs = this.#reconnectEndMs(queue, command) - context.monotonicMs
    if (leftMs > 0) return timerOnly(expiryTimer(command, leftMs))
    return this.#jobs.expire(command, isTimeout ? 'timeout' : this.#lossOf(queue, command, context), context)
  }

  /** A lease that outlives the first one after an outage was renewed by a worker that had recovered. */
  #lossOf(queue: string, lease: LeaseTerms, { monotonicMs }: ServiceContext): Interruption {
    return monotonicMs <= this.#reconnectEndMs(queue, lease) + lease.leaseMs ? 'outage' : 'stall'
  }

  /** Returns the monotonic time until which a worker may still send what it could not during an outage. */
  #reconnectEndMs(queue: string, { token, leaseMs }: LeaseTerms): number {
    const outageEndMs = this.#maintenance.outageEndMs(queue, token) ?? Number.NEGATIVE_INFINITY
    return outageEndMs + Math.min(leaseMs, RECONNECT_MS_MAX)
  }

  /** Ends the wait of a `take`, or releases the leases that its worker has not received. */
  *withdraw(queue: string, takeId: string, context: ServiceContext): Steps {
    const waiter = [...this.#waiting.of(queue)].find(({ take }) => take.id === takeId)
    if (waiter !== undefined) yield this.#reply(waiter, null)
    const releases = this.#index
      .withdrawableBy(takeId)
      .map(([id, token]): JobReport => ({ id, token, action: 'release', isSafeToRepeat: true }))
    yield* this.#report(queue, context.principal, releases, context)
  }

  /** Applies a worker's reports, and confirms those that repeat an accepted one. */
  *#reportRepeatably(
    queue: string,
    user: string | null,
    reports: readonly JobReport[],
    context: ServiceContext,
  ): Steps<ReportStatus[]> {
    const statuses = yield* this.#report(queue, user, reports, context)
    const replies = new Map<string, ReportStatus>()
    for (const [index, { id, token, action }] of reports.entries()) {
      const status = statuses[index]!
      const isLost = status === 'lease-lost'
      if (action === 'renew' || (action === 'complete' && !isLost && this.#jobs.retainsCompleted(queue)))
        continue
      const item = `${action} ${token} ${id}`
      const earlier = context.itemReplyOf(user, queue, item) ?? replies.get(item)
      if (isLost) statuses[index] = (earlier as ReportStatus | undefined) ?? status
      else if (earlier === undefined) replies.set(item, status)
    }
    if (replies.size > 0) yield { events: [], itemReplies: { user, sender: queue, replies } }
    return statuses
  }

  *#report(
    queue: string,
    user: string | null,
    reports: readonly JobReport[],
    context: ServiceContext,
  ): Steps<ReportStatus[]> {
    if (reports.length === 0) return []
    return yield* this.#jobs.report(
      queue,
      user,
      reports,
      (lease) => this.#lossOf(queue, lease, context),
      context,
    )
  }

  /** Replies without jobs to a request that is still waiting. */
  *endWait(queue: string, request: string): Steps {
    const waiter = this.#waiting.get(queue, request)
    if (waiter !== undefined) yield this.#reply(waiter, null)
  }

  #reply(waiter: Waiter, jobs: readonly LeasedJob[] | null): JobDecision {
    const { statuses, requestId, request, take } = waiter
    const availability = take.countMax === 0 && { isAvailable: jobs !== null }
    this.#waiting.remove(waiter)
    return {
      events: [],
      replies: [{ requestId, reply: { kind: 'polled', statuses, jobs: jobs ?? [], ...availability } }],
      timers: [{ key: `wait ${request}`, delayMs: null }],
    }
  }
}
