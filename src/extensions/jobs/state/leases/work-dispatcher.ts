import { sumBy } from '../../../../base/collections.ts'
import {
  replyWith,
  type ServiceContext,
  timerOnly,
} from '../../../../state-machine/service/service-machine.ts'
import { END_OF_ITERATION } from '../../../../state-machine/state-machine.ts'
import type { DispatchCommand, JobReply, JobReport, JobTimer, ReportStatus } from '../job-commands.ts'
import type { JobDecision, Steps } from '../job-decision.ts'
import { applyReports, leasedJob, leaseJobs, repeatLeases, retainsCompleted } from '../job-leases.ts'
import { jobRejection, queueNotFound } from '../job-rejections.ts'
import { type Job, jobIdOf } from '../job-row.ts'
import { startCountMax, startEvents } from '../limits/start-limits.ts'
import type { QueueMaintenance } from '../queue-maintenance.ts'
import type { Queue, QueueStore } from '../queue-store.ts'
import { Allowance, LONG_POLL_BYTES_MAX, WITHHELD_JOBS_LEVEL } from './allowance.ts'
import type { HandlerList, HandlerLists } from './handler-lists.ts'
import type { Lease } from './lease-index.ts'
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
/** The size of a leased job in a reply, without its payload. */
const LEASED_JOB_BYTES = 200

type Polled = Extract<JobReply, { kind: 'polled' }>

/** The parts of a `JobMachine` that connect workers with jobs. */
export interface Dispatcher {
  readonly store: QueueStore
  readonly maintenance: QueueMaintenance
  readonly waiting: WaitingWorkers
  readonly handlerLists: HandlerLists
}

/** The searches of one offer so far. */
interface Searches {
  /** The users and lanes for which a limit allows no start. */
  readonly limited: Set<string>
  /** The lists of handlers that match no waiting job. Thousands of idle workers can share one. */
  readonly unneeded: Set<HandlerList | null>
  laneCount: number
}

function hasWork({ jobs, stored }: Queue): boolean {
  return jobs.count('waiting') > 0 && !stored.isPaused
}

/**
 * Sweeps a queue, and leases available work to its waiting workers, in arrival order. Call it after each change.
 * Watchers, which take 0 jobs, are only woken: at most one for each job that can start.
 */
export function* offerJobs(dispatcher: Dispatcher, name: string, context: ServiceContext): Steps {
  const { store, maintenance, waiting } = dispatcher
  const queue = store.get(name)
  if (queue === undefined) return
  yield* maintenance.sweep(queue, context)
  if (!hasWork(queue) || !waiting.has(name)) return
  let cost = 0
  let wokenCount = 0
  const searches: Searches = { limited: new Set(), unneeded: new Set(), laneCount: 0 }
  for (const waiter of waiting.of(name)) {
    if (!hasWork(queue) || searches.limited.size === LIMITED_SEARCHES_MAX) return
    if (cost >= STEP_COST_MAX || searches.laneCount >= OFFER_LANES_MAX)
      return yield { events: [], timers: cost > 0 ? [offerTimer(name)] : [] }
    if (searches.unneeded.has(waiter.handlers)) continue
    const isWatcher = waiter.take.countMax === 0
    if (isWatcher && wokenCount > 0 && wokenCount >= startableCount(queue, context)) {
      yield* maintenance.sweepWithin(queue, WATCHER_RECHECK_MS, context)
      continue
    }
    const jobs = yield* lease(dispatcher, queue, waiter, context, searches)
    if (jobs === null) continue
    storeHandlers(queue, waiter)
    yield endWait(dispatcher, waiter, polled(queue, waiter, jobs, context))
    cost += WAITER_COST + jobs.length
    if (isWatcher) wokenCount++
  }
}

/** Returns the timer that offers a queue's jobs to its waiting workers in a later step. */
export function offerTimer(queue: string): JobTimer {
  return { key: `offer ${queue}`, delayMs: END_OF_ITERATION, command: { kind: 'offer', queue } }
}

function startableCount(queue: Queue, { wallMs }: ServiceContext): number {
  return Math.min(queue.jobs.count('waiting'), startCountMax(queue, wallMs))
}

/** Applies the reports of a `poll` that have no status yet, and then serves its `take`. */
export function* pollJobs(
  dispatcher: Dispatcher,
  progress: Omit<Extract<DispatchCommand, { kind: 'continue-poll' }>, 'kind'>,
  context: ServiceContext,
): Steps {
  const { poll, requestId, user } = progress
  const { queue: name, reports, take } = poll
  let { statuses } = progress
  if (reports.length > 0) {
    const slice = reports.slice(statuses.length, statuses.length + STEP_COST_MAX)
    statuses = statuses.concat(yield* reportRepeatably(dispatcher, name, user, slice, context))
  }
  yield* offerJobs(dispatcher, name, context)
  if (statuses.length < reports.length) {
    const command = { ...progress, kind: 'continue-poll', statuses } as const
    return yield timerOnly({
      key: `poll ${requestId}`,
      delayMs: END_OF_ITERATION,
      queue: `polls ${user}`,
      command,
    })
  }
  const queue = dispatcher.store.get(name)
  // A stored status confirms a repeated report even after its queue was deleted.
  if (queue === undefined && statuses.every((status) => status === 'lease-lost'))
    return yield replyWith(requestId, queueNotFound(name))
  if (queue === undefined || take === undefined)
    return yield replyWith(requestId, emptyReply({ statuses, take }))
  const request =
    take.retryId === undefined ? take.id : JSON.stringify([name, user, take.owner, take.retryId])
  const handlers = take.names === undefined ? null : dispatcher.handlerLists.of(name, user, take.names)
  // A waiting worker must not retain its own copy of the names.
  const terms = handlers === null ? take : { ...take, names: undefined }
  const waiter = { queue: name, user, take: terms, handlers, requestId, request, statuses }
  yield* takeJobs(dispatcher, queue, waiter, context)
}

/** Replies to a `take` with the jobs that it holds or can lease now, or else adds it to the waiting workers. */
function* takeJobs(dispatcher: Dispatcher, queue: Queue, waiter: Waiter, context: ServiceContext): Steps {
  const { store, maintenance, waiting } = dispatcher
  const { take, request, requestId } = waiter
  // A retry replaces the attempt that its client has abandoned.
  const abandoned = waiting.get(waiter.queue, request)
  if (abandoned !== undefined) yield endWait(dispatcher, abandoned)
  let jobs: Job[] | null = null
  if (take.retryId !== undefined && store.leaseIndex.has(request)) {
    store.leaseIndex.confirm(request, take.id)
    const repeated = yield* repeatLeases(store, queue, request, context)
    yield* maintenance.sweepWithin(queue, Number.POSITIVE_INFINITY, context)
    if (repeated.length > 0) jobs = repeated
  }
  if (jobs === null && hasWork(queue)) jobs = yield* lease(dispatcher, queue, waiter, context)
  storeHandlers(queue, waiter)
  if (jobs === null) return yield wait(dispatcher, waiter)
  const isWithheld =
    take.waitMs > 0 &&
    context.featureLevel >= WITHHELD_JOBS_LEVEL &&
    sumBy(jobs, ({ payloadBytes }) => LEASED_JOB_BYTES + payloadBytes) > LONG_POLL_BYTES_MAX
  const reply = isWithheld ? { ...emptyReply(waiter), isWithheld } : polled(queue, waiter, jobs, context)
  yield replyWith(requestId, reply)
}

/**
 * Lets a `take` that has found no job wait for one. A take with reports waits at least until the end of the event loop
 * iteration, when their commit starts, so that it gets a job that is enqueued in the same commit.
 */
function wait({ waiting }: Dispatcher, waiter: Waiter): JobDecision {
  const { queue, take, request, requestId, statuses } = waiter
  if (take.waitMs === 0 && statuses.length === 0) return replyWith(requestId, emptyReply(waiter))
  const detail = waiting.add(waiter)
  if (detail !== null)
    return replyWith(
      requestId,
      take.waitMs === 0 ? emptyReply(waiter) : jobRejection('too-many-workers', detail),
    )
  const command = { kind: 'wait-timeout', queue, request } as const
  return timerOnly({ key: `wait ${request}`, delayMs: take.waitMs || END_OF_ITERATION, command })
}

/** Replies to a waiting worker. Default: without jobs. */
export function endWait({ waiting }: Dispatcher, waiter: Waiter, reply = emptyReply(waiter)): JobDecision {
  waiting.remove(waiter)
  return {
    events: [],
    replies: [{ requestId: waiter.requestId, reply }],
    timers: [{ key: `wait ${waiter.request}`, delayMs: null }],
  }
}

function emptyReply({
  statuses,
  take,
}: Pick<Waiter, 'statuses'> & { take: Waiter['take'] | undefined }): Polled {
  const reply = { kind: 'polled', statuses, jobs: [] } as const
  return take?.countMax === 0 ? { ...reply, isAvailable: false } : reply
}

function polled(
  queue: Queue,
  { statuses, take }: Waiter,
  jobs: readonly Job[],
  context: ServiceContext,
): Polled {
  const reply = { kind: 'polled', statuses, jobs: jobs.map((job) => leasedJob(queue, job, context)) } as const
  return take.countMax === 0 ? { ...reply, isAvailable: true } : reply
}

function storeHandlers({ workers }: Queue, { user, take, handlers }: Waiter): void {
  workers.setHandlers({ user, owner: take.owner }, handlers)
}

/** Leases as many jobs to a worker as it has requested and the queue's limits allow. Returns null if none is available. */
function* lease(
  { store, maintenance }: Dispatcher,
  queue: Queue,
  waiter: Waiter,
  context: ServiceContext,
  searches?: Searches,
): Steps<Job[] | null> {
  const { user, take, request } = waiter
  const { wallMs: startedMs } = context
  const { owner, leaseMs, countMax } = take
  const lanes = selectLanes(queue, waiter, context)
  if (lanes.needsRecheck) yield* maintenance.sweepWithin(queue, ISOLATION_RECHECK_MS, context)
  if (lanes.isUnneeded) searches?.unneeded.add(waiter.handlers)
  const search = () => `${lanes.isolated} ${lanes.ordinary} ${user}`
  if (searches) searches.laneCount += queue.jobs.lanes.size
  if (searches?.limited.size && searches.limited.has(search())) return null
  const started: Lease = { token: store.leaseIndex.lastToken + 1, user, owner, leaseMs, startedMs, request }
  const terms = take.isPrefetch ? { ...started, isPrefetched: true } : started
  const startCount = startCountMax(queue, startedMs)
  const allowance = new Allowance(Math.min(countMax, startCount), lanes)
  const jobs = startCount > 0 ? yield* leaseJobs(store, queue, terms, allowance, context) : []
  if (searches) searches.laneCount += allowance.skippedLaneCount
  // A watcher's search ends at the first job that it could take, which does not fit. Its group keeps the turn.
  if (countMax === 0 && allowance.isFull) return []
  if (jobs.length === 0) {
    if (lanes.isolated.length + lanes.ordinary.length > 0) searches?.limited.add(search())
    const waitMs = queue.rates.rate_limit?.waitMs(0, startedMs) || allowance.retryMs
    yield* maintenance.sweepWithin(queue, waitMs, context)
    return null
  }
  store.leaseIndex.onGranted(request, take.id, context.monotonicMs)
  queue.stats.lastStartMs = context.monotonicMs
  if (queue.rates.rate_limit)
    yield { events: startEvents(queue, 'rate_limit', Array(jobs.length).fill(0), startedMs) }
  yield* maintenance.sweepWithin(queue, Number.POSITIVE_INFINITY, context)
  return jobs
}

/** Ends the wait of a `take`, or releases the leases that its worker has not received. */
export function* withdrawTake(
  dispatcher: Dispatcher,
  name: string,
  takeId: string,
  context: ServiceContext,
): Steps {
  const { store, waiting } = dispatcher
  const waiter = [...waiting.of(name)].find(({ take }) => take.id === takeId)
  if (waiter !== undefined) yield endWait(dispatcher, waiter)
  const queue = store.get(name)
  if (queue === undefined) return
  const releases = store.leaseIndex.withdrawableBy(takeId).map(
    (number): JobReport => ({
      id: jobIdOf(queue.jobs.get(number)!),
      token: queue.leases.get(number)!.token,
      action: 'release',
      isSafeToRepeat: true,
    }),
  )
  yield* applyReports(store, queue, context.principal, releases, () => 'stall', context)
}

/** Applies a worker's reports, and confirms those that repeat an accepted one. */
function* reportRepeatably(
  { store, maintenance }: Dispatcher,
  name: string,
  user: string | null,
  reports: readonly JobReport[],
  context: ServiceContext,
): Steps<ReportStatus[]> {
  const queue = store.get(name)
  const lossOf = (lost: Lease) => maintenance.lossOf(name, lost, context)
  const statuses = queue
    ? yield* applyReports(store, queue, user, reports, lossOf, context)
    : reports.map((): ReportStatus => 'lease-lost')
  const isRetained = queue !== undefined && retainsCompleted(queue)
  const replies = new Map<string, ReportStatus>()
  for (const [index, { id, token, action }] of reports.entries()) {
    const status = statuses[index]!
    const isLost = status === 'lease-lost'
    if (action === 'renew' || (action === 'complete' && !isLost && isRetained)) continue
    const item = `${action} ${token} ${id}`
    const earlier = context.itemReplyOf(user, name, item) ?? replies.get(item)
    if (isLost) statuses[index] = (earlier as ReportStatus | undefined) ?? status
    else if (earlier === undefined) replies.set(item, status)
  }
  if (replies.size > 0) yield { events: [], itemReplies: { user, sender: name, replies } }
  return statuses
}
