import { sumBy } from '../../../base/collections.ts'
import { retentionOf } from '../../../model/broker/queue-retention.ts'
import { ITEM_RETENTION_MS, ITEMS_MAX } from '../../../state-machine/service/requests/session-table.ts'
import { NO_CHANGE, type ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { JobChanges } from './job-changes.ts'
import type { JobReport, JobTimer, LeasedJob, ReportStatus } from './job-commands.ts'
import type { JobDecision, Steps } from './job-decision.ts'
import {
  availableIn,
  encodeJobs,
  HANDLED_STAGE_LEVEL,
  isRunning,
  type Job,
  jobIdOf,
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
  cancelLeaseTimer,
  type ExpireCommand,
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
import { isHeldBy, type Lease, type LeaseIndex, startedLease } from './leases/lease-index.ts'
import { chooseJobs, startEvents } from './limits/start-limits.ts'
import { LEASE_BYTES, type Queue, type QueueStore } from './queue-store.ts'
import { reportChanges } from './scheduled/run-reports.ts'

/** The part of the memory of a queue's jobs that its leases may always add. */
const LEASE_SHARE = 1 / 20

const AT_MOST_ONCE_ADVICE =
  '. The job is at-most-once and may have run: check its effects before you retry it'

/** Returns the timeout of each attempt at a job, or undefined if it has none. */
export function timeoutMsOf({ stored }: Queue, job: Job): number | undefined {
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

/** Leases jobs to workers, and applies the outcome of each attempt. */
export class JobLeases {
  readonly #queues: QueueStore
  readonly #index: LeaseIndex

  constructor(queues: QueueStore, index: LeaseIndex) {
    this.#queues = queues
    this.#index = index
  }

  /** Returns whether a completed job stays long enough to confirm a repeated report without a stored status. */
  retainsCompleted(name: string): boolean {
    const { retentionMs, countMax } = retentionOf(this.#queues.get(name)!.stored.settings, 'completed')
    return retentionMs >= ITEM_RETENTION_MS && countMax >= ITEMS_MAX
  }

  hasWork(name: string): boolean {
    const queue = this.#queues.get(name)
    return queue !== undefined && queue.jobs.count('waiting') > 0
  }

  *lease(name: string, shared: Lease, allowance: Allowance, context: ServiceContext): Steps<LeasedJob[]> {
    const queue = this.#queues.get(name)!
    const choose = (lanes: readonly number[], wantedCount: number): Job[] => {
      const count = Math.min(
        wantedCount,
        sumBy(lanes, (lane) => queue.jobs.lanes.get(lane)!.count),
      )
      return count === 0
        ? []
        : chooseJobs(queue, lanes, this.#countMax(queue, shared, count), allowance, context)
    }
    const [isolated] = choose(allowance.lanes.isolated, 1)
    const lease = isolated ? { ...shared, isExclusive: true } : shared
    const jobs = (isolated ? [isolated] : choose(allowance.lanes.ordinary, allowance.count || 1)).map(
      (job): Job => ({
        ...job,
        stage: 'running',
        attempt: job.attempt + 1,
        isAtMostOnce: isLastStart(job.attempt + 1, retryOf(queue, job)),
        isReceived: false,
      }),
    )
    if (jobs.length === 0) return []
    for (const { atMs, nameId } of jobs) {
      const waitMs = Math.max(0, context.wallMs - atMs)
      queue.stats.waitTime.record(waitMs / 1_000)
      queue.stats.history.addStart(waitMs, context.wallMs)
      queue.jobs.names.get(nameId).lastStartMs = context.monotonicMs
    }
    const ids = jobs.map(jobIdOf)
    const groups = jobs.map(({ group }) => group).filter(Boolean)
    yield {
      events: [
        { kind: 'jobs', queue: name, rows: encodeJobs(jobs), leases: [[lease, ids]] },
        ...startEvents(queue, 'group_rate_limit', groups, context.wallMs),
      ],
      effects: reportChanges(queue, jobs, () => lease, context),
      timers: jobs.map((job, index) => this.#timer(queue, job, ids[index]!, lease, context)),
    }
    return jobs.map((job, index) => leasedJob(queue, job, ids[index]!, lease, context))
  }

  /** Returns how many more jobs a user may run, given the slots and the memory of the queue. */
  #countMax(queue: Queue, { user }: Lease, wantedCount: number): number {
    let countMax = Math.min(wantedCount, queue.leaseSlots.freeSlotsFor(user))
    // Leases use the pool's reserve. A queue that is above a lowered budget must drain too, so some always fit, and at
    // least one of each user. The usage of a group's rate limit outlives the lease, so it must first expire.
    const usage = queue.rates.group_rate_limit
    const jobBytes = LEASE_BYTES + (usage?.rowBytes ?? 0)
    const isFirst = queue.leaseSlots.of(user).usedBytes === 0 && !usage?.memoryBytes
    const heldBytes = queue.leases.size * LEASE_BYTES + (usage?.memoryBytes ?? 0)
    const countMin = Math.max(Number(isFirst), (queue.jobs.memoryBytes * LEASE_SHARE - heldBytes) / jobBytes)
    while (countMax > countMin && !this.#queues.memoryOf(queue.stored).canGrow(countMax * jobBytes))
      countMax >>= 1
    return countMax
  }

  #timer(queue: Queue, job: Job, id: string, lease: Lease, { monotonicMs }: ServiceContext): JobTimer {
    return this.#index.timer(queue.stored.name, id, lease, timeoutMsOf(queue, job), monotonicMs)
  }

  /** Renews and returns the leases of a repeated request. It omits the at-most-once jobs that may have started. */
  *repeat(name: string, request: string, context: ServiceContext): Steps<LeasedJob[]> {
    const ids = this.#index.idsOf(request)
    if (ids.length === 0) return []
    this.#index.confirm(request)
    const queue = this.#queues.get(name)!
    const changes = new JobChanges(queue, context)
    const leased = ids.flatMap((id) => {
      const job = queue.jobs.find(id)!
      const lease = queue.leases.get(id)!
      if (job.isAtMostOnce && job.isReceived) return []
      this.#renew(changes, job, lease, context)
      return leasedJob(queue, job, id, lease, context)
    })
    yield changes.toDecision()
    return leased
  }

  /** Applies a user's reports in order, and returns one status for each. `lossOf` classifies an `abandon`. */
  *report(
    name: string,
    user: string | null,
    reports: readonly JobReport[],
    lossOf: (lease: Lease) => Interruption,
    context: ServiceContext,
  ): Steps<ReportStatus[]> {
    const queue = this.#queues.get(name)
    if (queue === undefined) return reports.map(() => 'lease-lost')
    yield* this.#start(queue, user, reports, context)
    const changes = new JobChanges(queue, context)
    const statuses = reports.map((report): ReportStatus => {
      const { id, token, action } = report
      const job = changes.find(id)
      if (job === undefined) return 'lease-lost'
      if (job.isResultDropped && action === 'complete' && token === job.reportedToken) return 'result-dropped'
      const lease = queue.leases.get(id)
      if (!isRunning(job) || lease === undefined || !isHeldBy(lease, user, token))
        return repeatedReportStatus(report, STATE_OF_STAGE[job.stage] === 'completed', job.reportedToken)
      this.#index.confirm(lease.request)
      this.#storeProgress(changes, job, report)
      if (action === 'renew') {
        const isAtMostOnce = job.isAtMostOnce || report.isAtMostOnce === true
        return this.#renew(changes, { ...job, isAtMostOnce, isReceived: true }, lease, context)
      }
      changes.timers.push(cancelLeaseTimer(id))
      if (action === 'complete') return this.#complete(changes, job, lease, report)
      if (action === 'release' && isFreeRelease(queue, job, report))
        release(changes, job, report.delayMs ?? 0)
      else if (action === 'release') interrupt(changes, job, lease, 'shutdown', context)
      else if (action === 'abandon') interrupt(changes, job, lease, lossOf(lease), context)
      else this.#fail(changes, job, lease, report, context)
      return 'ok'
    })
    yield changes.toDecision()
    return statuses
  }

  /** Replaces the leases of the prefetched jobs whose start is reported. A repeated report changes nothing. */
  *#start(queue: Queue, user: string | null, reports: readonly JobReport[], context: ServiceContext): Steps {
    const leases = reports.flatMap(({ id, token, isStart }) => {
      const lease = isStart ? queue.leases.get(id) : undefined
      if (!lease?.isPrefetched || !isHeldBy(lease, user, token)) return []
      this.#index.confirm(lease.request)
      return [[startedLease(lease, id, context.wallMs), [id]] as const]
    })
    if (leases.length === 0) return
    const rows = encodeJobs(leases.map(([, [id]]) => queue.jobs.find(id)!))
    yield { events: [{ kind: 'jobs', queue: queue.stored.name, rows, leases }] }
  }

  /** Replaces the progress of the running attempt, unless the queue has no space for it. */
  #storeProgress(changes: JobChanges, job: Job, { action, progress, log }: JobReport): void {
    if (action === 'release' || (progress === undefined && log === undefined)) return
    if (!changes.isFull()) changes.store(progressKey(job, 0), encodeValue({ progress, log }))
  }

  #renew(changes: JobChanges, job: Job, lease: Lease, context: ServiceContext): ReportStatus {
    // The renewal is logged, so that a deposed leader cannot acknowledge it.
    changes.set(job)
    // A cancelled job ends with its current lease, even if its handler never returns.
    if (job.stage === 'stopping') return 'stopping'
    changes.timers.push(this.#timer(changes.queue, job, jobIdOf(job), lease, context))
    return 'ok'
  }

  #complete(
    changes: JobChanges,
    job: Job,
    lease: Lease,
    { token, result = '', error }: JobReport,
  ): ReportStatus {
    // The work is done. Rejecting the report would repeat it, and keep the queue from freeing any space.
    const isResultDropped = Boolean(error) || !this.#queues.canStore(changes.queue, result)
    if (isResultDropped) changes.queue.stats.counts.resultDropped++
    const reason = error ? { error: truncateError(error), errorType: 'ResultDropped' } : null
    const ended = changes.addRecord(job, lease, 'completed', reason, isResultDropped ? '' : result)
    changes.finish({ ...ended, reportedToken: token, isResultDropped }, 'completed')
    return isResultDropped ? 'result-dropped' : 'ok'
  }

  #fail(changes: JobChanges, job: Job, lease: Lease, report: JobReport, context: ServiceContext): void {
    const { token, errorType, errorCause, errorStack, isRetryable = true } = report
    const isHandled = (report.isHandled && context.featureLevel >= HANDLED_STAGE_LEVEL) || undefined
    const error = { error: truncateError(report.error), errorType, errorCause, errorStack, isHandled }
    const outcome = errorType === INTERRUPTION_ERRORS.timeout.errorType ? 'timed-out' : 'failed'
    const stage = report.isCancelled ? 'stopping' : job.stage
    if (report.isCancelled && report.isRetryable) changes.countOutcome(job, 'retried')
    const reported = { ...job, stage, reportedToken: token, isIsolated: false }
    failAttempt(changes, reported, lease, { outcome, error, isRetryable }, context)
  }

  expire(
    { queue: name, id, token }: ExpireCommand,
    cause: Interruption,
    context: ServiceContext,
  ): JobDecision {
    const queue = this.#queues.get(name)
    const lease = queue?.leases.get(id)
    if (queue === undefined || lease?.token !== token) return NO_CHANGE
    const changes = new JobChanges(queue, context)
    interrupt(changes, queue.jobs.find(id)!, lease, cause, context)
    return changes.toDecision()
  }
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
function interrupt(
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
  const ended = changes.addRecord(job, lease, outcome, error)
  changes.set(availableIn({ ...ended, attempt: job.attempt - 1, stallCount, isIsolated }, 0, changes.wallMs))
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
  const ended = changes.addRecord(job, lease, outcome, failure.error)
  if (outcome === 'timed-out') stats.counts.timedOut++
  if (outcome === 'cancelled') changes.finish(ended, 'cancelled')
  else if (!failure.isRetryable || !hasAttemptsLeft(job.attempt, retry))
    changes.finish(ended, failure.error.isHandled ? 'handled' : 'failed')
  else {
    changes.countOutcome(job, 'retried')
    changes.set(availableIn(ended, retryDelayMs(job.attempt, retry, context.random()), changes.wallMs))
  }
}

function leasedJob(queue: Queue, job: Job, id: string, { token }: Lease, context: ServiceContext): LeasedJob {
  const payload = readJobValue(context, payloadKey(job), job.payloadBytes, true)
  const name = queue.jobs.names.get(job.nameId).text || undefined
  const { attempt, isAtMostOnce, enqueuedMs } = job
  return {
    id,
    name,
    token,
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
