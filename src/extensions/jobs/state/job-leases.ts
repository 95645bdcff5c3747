import { sumBy } from '../../../base/collections.ts'
import { retentionOf } from '../../../model/broker/queue-retention.ts'
import { ITEM_RETENTION_MS, ITEMS_MAX } from '../../../state-machine/service/requests/session-table.ts'
import type { ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { JobChanges } from './job-changes.ts'
import type { JobReport, LeasedJob, ReportStatus } from './job-commands.ts'
import type { Steps } from './job-decision.ts'
import {
  availableIn,
  encodeJobs,
  HANDLED_STAGE_LEVEL,
  isRunning,
  type Job,
  jobIdOf,
  jobNumberOfId,
  STATE_OF_STAGE,
} from './job-row.ts'
import {
  type AttemptError,
  type AttemptRecord,
  encodeValue,
  payloadKey,
  progressKey,
  readJobValue,
} from './job-values.ts'
import type { Allowance } from './leases/allowance.ts'
import {
  AT_MOST_ONCE,
  attemptsOf,
  hasAttemptsLeft,
  INTERRUPTION_ERRORS,
  type Interruption,
  isFree,
  isLastStart,
  type RetryPolicy,
  repeatedReportStatus,
  retryDelayMs,
  truncateError,
} from './leases/attempts.ts'
import { isHeldBy, type Lease, startedLease } from './leases/lease-index.ts'
import { chooseJobs, startEvents } from './limits/start-limits.ts'
import { LEASE_BYTES, type Queue, type QueueStore } from './queue-store.ts'
import { reportChanges } from './scheduled/run-reports.ts'

/** The part of the memory of a queue's jobs that its leases may always add. */
const LEASE_SHARE = 1 / 20

const AT_MOST_ONCE_ADVICE =
  '. The job is at-most-once and may have run: check its effects before you retry it'

/** Returns the timeout of each attempt at a job, or undefined if it has none. */
function timeoutMsOf({ stored }: Queue, job: Job): number | undefined {
  return job.timeoutMs || stored.settings.timeout_ms
}

/** Returns a job's retry policy. Its own fields replace those of the queue. */
function retryOf({ stored, jobs }: Queue, { retryId }: Job): RetryPolicy {
  const own = jobs.retries.get(retryId).text
  return own ? { ...stored.settings.retry, ...JSON.parse(own) } : stored.settings.retry
}

/** Returns the policy that decides what follows a job's running attempt. This alone enforces at-most-once. */
function attemptPolicyOf(queue: Queue, job: Job): RetryPolicy {
  return job.isAtMostOnce ? AT_MOST_ONCE : retryOf(queue, job)
}

/** Returns whether a completed job stays long enough to confirm a repeated report without a stored status. */
export function retainsCompleted({ stored }: Queue): boolean {
  const { retentionMs, countMax } = retentionOf(stored.settings, 'completed')
  return retentionMs >= ITEM_RETENTION_MS && countMax >= ITEMS_MAX
}

/** Starts an attempt at as many waiting jobs as the allowance and the queue's limits permit, and returns those jobs. */
export function* leaseJobs(
  store: QueueStore,
  queue: Queue,
  shared: Lease,
  allowance: Allowance,
  context: ServiceContext,
): Steps<Job[]> {
  const choose = (lanes: readonly number[], wantedCount: number): Job[] => {
    const waitingCount = sumBy(lanes, (lane) => queue.jobs.lanes.get(lane)!.count)
    if (waitingCount === 0) return []
    const countMax = leaseCountMax(store, queue, shared, Math.min(wantedCount, waitingCount))
    return chooseJobs(queue, lanes, countMax, allowance, context)
  }
  const isolated = choose(allowance.lanes.isolated, 1)
  const lease = isolated.length > 0 ? { ...shared, isExclusive: true } : shared
  const jobs = isolated.length > 0 ? isolated : choose(allowance.lanes.ordinary, allowance.count || 1)
  if (jobs.length === 0) return jobs
  const groups: number[] = []
  for (const job of jobs) {
    job.stage = 'running'
    job.attempt++
    job.isAtMostOnce = isLastStart(job.attempt, retryOf(queue, job))
    job.isReceived = false
    if (job.group !== 0) groups.push(job.group)
    const waitMs = Math.max(0, context.wallMs - job.atMs)
    queue.stats.waitTime.record(waitMs / 1_000)
    queue.stats.history.addStart(waitMs, context.wallMs)
    queue.jobs.names.get(job.nameId).lastStartMs = context.monotonicMs
  }
  yield {
    events: [
      {
        kind: 'jobs',
        queue: queue.stored.name,
        rows: encodeJobs(jobs),
        leases: [[lease, jobs.map(jobIdOf)]],
      },
      ...startEvents(queue, 'group_rate_limit', groups, context.wallMs),
    ],
    effects: reportChanges(queue, jobs, () => lease, context),
  }
  for (const job of jobs) restartLease(store, queue, job, context)
  return jobs
}

/** Returns how many more jobs a user may run, given the slots and the memory of the queue. */
function leaseCountMax(store: QueueStore, queue: Queue, { user }: Lease, wantedCount: number): number {
  let countMax = Math.min(wantedCount, queue.leaseSlots.freeSlotsFor(user))
  // Leases use the pool's reserve. A queue that is above a lowered budget must drain too, so some always fit, and at
  // least one of each user. The usage of a group's rate limit outlives the lease, so it must first expire.
  const usage = queue.rates.group_rate_limit
  const jobBytes = LEASE_BYTES + (usage?.rowBytes ?? 0)
  const isFirst = queue.leaseSlots.of(user).usedBytes === 0 && !usage?.memoryBytes
  const heldBytes = queue.leases.size * LEASE_BYTES + (usage?.memoryBytes ?? 0)
  const countMin = Math.max(Number(isFirst), (queue.jobs.memoryBytes * LEASE_SHARE - heldBytes) / jobBytes)
  while (countMax > countMin && !store.memoryOf(queue.stored).canGrow(countMax * jobBytes)) countMax >>= 1
  return countMax
}

/** Gives the lease of a running job its full duration. A sweep must follow, to set the queue's timer. */
export function restartLease(store: QueueStore, queue: Queue, job: Job, context: ServiceContext): void {
  const lease = queue.leases.get(job.number)!
  const deadline = store.leaseIndex.deadlineOf(lease, timeoutMsOf(queue, job), context.monotonicMs)
  queue.deadlines.set(job.number, deadline)
  queue.nextDeadlineMs = Math.min(queue.nextDeadlineMs, deadline.atMs)
}

/** Renews and returns the jobs of a repeated request. It omits the at-most-once jobs that may have started. */
export function* repeatLeases(
  store: QueueStore,
  queue: Queue,
  request: string,
  context: ServiceContext,
): Steps<Job[]> {
  const jobs = store.leaseIndex
    .jobsOf(request)
    .map((number) => queue.jobs.get(number)!)
    .filter((job) => !(job.isAtMostOnce && job.isReceived))
  const changes = new JobChanges(queue, context)
  for (const job of jobs) renew(store, changes, job, context)
  yield changes.toDecision()
  return jobs
}

/** Applies a user's reports in order, and returns one status for each. `lossOf` classifies an `abandon`. */
export function* applyReports(
  store: QueueStore,
  queue: Queue,
  user: string | null,
  reports: readonly JobReport[],
  lossOf: (lease: Lease) => Interruption,
  context: ServiceContext,
): Steps<ReportStatus[]> {
  if (reports.some(({ isStart }) => isStart)) yield* startPrefetched(store, queue, user, reports, context)
  const changes = new JobChanges(queue, context)
  const statuses = reports.map((report): ReportStatus => {
    const { id, token, action } = report
    const job = changes.find(id)
    if (job === undefined) return 'lease-lost'
    if (job.isResultDropped && action === 'complete' && token === job.reportedToken) return 'result-dropped'
    const lease = queue.leases.get(job.number)
    if (!isRunning(job) || lease === undefined || !isHeldBy(lease, user, token))
      return repeatedReportStatus(report, STATE_OF_STAGE[job.stage] === 'completed', job.reportedToken)
    store.leaseIndex.confirm(lease.request)
    storeProgress(changes, job, report)
    if (action === 'complete') return complete(store, changes, job, lease, report)
    if (action === 'renew') {
      job.isAtMostOnce ||= report.isAtMostOnce === true
      job.isReceived = true
      return renew(store, changes, job, context)
    }
    if (action === 'release' && isFreeRelease(queue, job, report)) release(changes, job, report.delayMs ?? 0)
    else if (action === 'release') interrupt(changes, job, lease, 'shutdown', context)
    else if (action === 'abandon') interrupt(changes, job, lease, lossOf(lease), context)
    else fail(changes, job, lease, report, context)
    return 'ok'
  })
  yield changes.toDecision()
  return statuses
}

/** Replaces the leases of the prefetched jobs whose start is reported. A repeated report changes nothing. */
function* startPrefetched(
  store: QueueStore,
  queue: Queue,
  user: string | null,
  reports: readonly JobReport[],
  context: ServiceContext,
): Steps {
  const leases = reports.flatMap(({ id, token, isStart }) => {
    const lease = isStart && queue.jobs.find(id) ? queue.leases.get(jobNumberOfId(id)) : undefined
    if (!lease?.isPrefetched || !isHeldBy(lease, user, token)) return []
    store.leaseIndex.confirm(lease.request)
    return [[startedLease(lease, id, context.wallMs), [id]] as const]
  })
  if (leases.length === 0) return
  const rows = encodeJobs(leases.map(([, [id]]) => queue.jobs.find(id)!))
  yield { events: [{ kind: 'jobs', queue: queue.stored.name, rows, leases }] }
}

/** Replaces the progress of the running attempt, unless the queue has no space for it. */
function storeProgress(changes: JobChanges, job: Job, { action, progress, log }: JobReport): void {
  if (action === 'release' || (progress === undefined && log === undefined)) return
  if (!changes.isFull()) changes.store(progressKey(job, 0), encodeValue({ progress, log }))
}

function renew(store: QueueStore, changes: JobChanges, job: Job, context: ServiceContext): ReportStatus {
  // The renewal is logged, so that a deposed leader cannot acknowledge it.
  changes.set(job)
  // A cancelled job ends with its current lease, even if its handler never returns.
  if (job.stage === 'stopping') return 'stopping'
  restartLease(store, changes.queue, job, context)
  return 'ok'
}

function complete(
  store: QueueStore,
  changes: JobChanges,
  job: Job,
  lease: Lease,
  { token, result = '', error }: JobReport,
): ReportStatus {
  // The work is done. Rejecting the report would repeat it, and keep the queue from freeing any space.
  job.isResultDropped = Boolean(error) || !store.canStore(changes.queue, result)
  job.reportedToken = token
  if (job.isResultDropped) changes.queue.stats.counts.resultDropped++
  const reason = error ? { error: truncateError(error), errorType: 'ResultDropped' } : null
  changes.addRecord(job, lease, 'completed', reason, job.isResultDropped ? '' : result)
  changes.finish(job, 'completed')
  return job.isResultDropped ? 'result-dropped' : 'ok'
}

function fail(changes: JobChanges, job: Job, lease: Lease, report: JobReport, context: ServiceContext): void {
  const { token, errorType, errorCause, errorStack, isRetryable = true } = report
  const isHandled = (report.isHandled && context.featureLevel >= HANDLED_STAGE_LEVEL) || undefined
  const error = { error: truncateError(report.error), errorType, errorCause, errorStack, isHandled }
  const outcome = errorType === INTERRUPTION_ERRORS.timeout.errorType ? 'timed-out' : 'failed'
  const stage = report.isCancelled ? 'stopping' : job.stage
  if (report.isCancelled && report.isRetryable) changes.countOutcome(job, 'retried')
  const reported = { ...job, stage, reportedToken: token, isIsolated: false }
  failAttempt(changes, reported, lease, { outcome, error, isRetryable }, context)
}

function isFreeRelease(queue: Queue, job: Job, { isSafeToRepeat = false }: JobReport): boolean {
  return isSafeToRepeat || isFree('shutdown', job.stallCount, attemptPolicyOf(queue, job))
}

/** Returns a job to its queue after `delayMs`, as if the attempt had not started. */
function release(changes: JobChanges, job: Job, delayMs: number): void {
  const released = {
    ...job,
    attempt: job.attempt - 1,
    isReleased: true,
    isIsolated: job.isIsolated && delayMs === 0,
  }
  changes.store(progressKey(job, 0), '')
  if (job.stage === 'stopping') changes.finish(released, 'cancelled')
  else changes.set(availableIn(released, delayMs, changes.wallMs))
}

/** Ends an attempt for which the worker has reported no outcome. */
export function interrupt(
  changes: JobChanges,
  job: Job,
  lease: Lease,
  cause: Interruption,
  context: ServiceContext,
): void {
  const retry = attemptPolicyOf(changes.queue, job)
  const { errorType, error: message } = INTERRUPTION_ERRORS[cause]
  const error = {
    errorType,
    error: job.isAtMostOnce && job.attempt === 1 ? message + AT_MOST_ONCE_ADVICE : message,
  }
  const outcome = cause === 'timeout' ? 'timed-out' : cause === 'shutdown' ? 'failed' : 'lease-lost'
  if (outcome === 'lease-lost') changes.queue.stats.counts.leaseLost++
  const isCounted = !isFree(cause, job.stallCount, retry)
  // Another job may have killed the worker. Only a run without other jobs can show that.
  const isShared = !lease.isExclusive && changes.queue.workers.get(lease)!.host.isShared
  const isInDoubt = isCounted && retry?.stalls !== 0 && isShared
  const isIsolated = job.isIsolated || isInDoubt
  if (job.stage === 'stopping' || (isCounted && !isInDoubt)) {
    failAttempt(changes, { ...job, isIsolated }, lease, { outcome, error, isRetryable: true }, context)
    return
  }
  if (cause === 'timeout') changes.queue.stats.counts.timedOut++
  const stallCount = job.stallCount + Number(cause === 'stall' && !isInDoubt)
  changes.addRecord(job, lease, outcome, error)
  changes.set(availableIn({ ...job, attempt: job.attempt - 1, stallCount, isIsolated }, 0, changes.wallMs))
}

interface Failure {
  readonly outcome: AttemptRecord['outcome']
  readonly error: AttemptError
  readonly isRetryable: boolean
}

/** Records a failed attempt. The job is then delayed for a retry, cancelled, or failed permanently. */
function failAttempt(
  changes: JobChanges,
  job: Job,
  lease: Lease,
  failure: Failure,
  context: ServiceContext,
): void {
  const { stats } = changes.queue
  const retry = attemptPolicyOf(changes.queue, job)
  const outcome = job.stage === 'stopping' ? 'cancelled' : failure.outcome
  changes.addRecord(job, lease, outcome, failure.error)
  if (outcome === 'timed-out') stats.counts.timedOut++
  if (outcome === 'cancelled') changes.finish(job, 'cancelled')
  else if (!failure.isRetryable || !hasAttemptsLeft(job.attempt, retry))
    changes.finish(job, failure.error.isHandled ? 'handled' : 'failed')
  else {
    changes.countOutcome(job, 'retried')
    changes.set(availableIn(job, retryDelayMs(job.attempt, retry, context.random()), changes.wallMs))
  }
}

/** Returns a running job as its worker receives it. */
export function leasedJob(queue: Queue, job: Job, context: ServiceContext): LeasedJob {
  const payload = readJobValue(context, payloadKey(job), job.payloadBytes, true)
  const name = queue.jobs.names.get(job.nameId).text || undefined
  const { attempt, isAtMostOnce, enqueuedMs } = job
  return {
    id: jobIdOf(job),
    name,
    token: queue.leases.get(job.number)!.token,
    attempt,
    // The policy may have been lowered since an earlier attempt.
    attemptsMax: Math.max(attempt, attemptsOf(attemptPolicyOf(queue, job))),
    enqueuedMs,
    isAtMostOnce,
    isRedelivered: job.sequence > 0 || job.isReleased,
    payload,
    timeoutMs: timeoutMsOf(queue, job),
  }
}
