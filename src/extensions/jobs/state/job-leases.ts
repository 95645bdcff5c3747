import {
  NO_CHANGE,
  type ServiceContext,
  type ValueWrite,
} from '../../../state-machine/service/service-machine.ts'
import { QUEUE_DEFAULTS } from '../queue-settings.ts'
import type { JobReport, LeasedJob, ReportStatus } from './job-commands.ts'
import type { JobDecision, JobTimer, Steps } from './job-decision.ts'
import { isRunning, type Job, jobIdOf, outcomeKey, payloadKey } from './job-row.ts'
import {
  cancelLeaseTimer,
  hasAttemptsLeft,
  leaseTimer,
  repeatedReportStatus,
  retryDelayMs,
  SHORT_ERROR_LENGTH,
  truncateError,
} from './leases/attempts.ts'
import { isHeldBy, type Lease, type LeaseIndex } from './leases/lease-index.ts'
import { RECEIPT_RETENTION_MS, RECEIPTS_MAX } from './leases/report-receipts.ts'
import type { Allowance, WorkSource } from './leases/work-source.ts'
import { jobEvents, LEASE_BYTES, type Queue, type QueueStore } from './queue-store.ts'

const EXPIRED_ERROR = 'the lease expired because the worker did not renew it while processing the job'

/** The changes that a batch of reports makes to one queue. */
class Changes {
  readonly jobs = new Map<string, Job>()
  readonly timers: JobTimer[] = []
  readonly values: ValueWrite[] = []

  /** Ends a job's lease. `outcome` replaces its stored result or error. */
  endLease(id: string, job: Job, outcome?: string): void {
    this.jobs.set(id, outcome === undefined ? job : { ...job, outcomeBytes: Buffer.byteLength(outcome) })
    this.timers.push(cancelLeaseTimer(id))
    if (outcome) this.values.push({ key: outcomeKey(job), text: outcome })
  }

  toDecision(queue: Queue): JobDecision {
    return { events: jobEvents(queue, [...this.jobs.values()]), timers: this.timers, values: this.values }
  }
}

/** Leases jobs to workers, and applies the outcome of each attempt. */
export class JobLeases implements WorkSource {
  readonly #queues: QueueStore
  readonly #index: LeaseIndex
  /** The outcomes of attempts since this broker became the leader. */
  readonly counts = { completedJobs: 0, failedJobs: 0, retriedJobs: 0, expiredJobs: 0, droppedResults: 0 }

  constructor(queues: QueueStore, index: LeaseIndex) {
    this.#queues = queues
    this.#index = index
  }

  hasQueue(name: string): boolean {
    return this.#queues.get(name) !== undefined
  }

  retainsCompleted(name: string): boolean {
    const {
      retention_ms: retentionMs = QUEUE_DEFAULTS.retention_ms,
      retention_jobs: countMax = QUEUE_DEFAULTS.retention_jobs,
    } = this.#queues.get(name)!.stored.settings
    return retentionMs >= RECEIPT_RETENTION_MS && countMax >= RECEIPTS_MAX
  }

  hasWork(name: string): boolean {
    const queue = this.#queues.get(name)
    return queue !== undefined && queue.jobs.count('waiting') > 0
  }

  *lease(name: string, lease: Lease, allowance: Allowance, context: ServiceContext): Steps<LeasedJob[]> {
    const queue = this.#queues.get(name)!
    let countMax = Math.min(
      allowance.count,
      queue.jobs.count('waiting'),
      queue.leaseSlots.freeSlotsFor(lease.user),
    )
    // Leases use the pool's reserve. Each user can run one job without it, so that a full queue always drains.
    const countMin = queue.leaseSlots.of(lease.user).usedBytes === 0 ? 1 : 0
    while (countMax > countMin && !this.#queues.memoryOf(queue.stored).canGrow(countMax * LEASE_BYTES))
      countMax >>= 1
    const jobs = queue.jobs
      .first('waiting', countMax, (job) => allowance.take(job.payloadBytes))
      .map((job): Job => ({ ...job, stage: 'running', attempt: job.attempt + 1 }))
    const leased = jobs.map((job) => leasedJob(job, lease, context))
    yield {
      events: jobEvents(queue, jobs, lease),
      timers: leased.map(({ id }) => leaseTimer(name, id, lease)),
    }
    return leased
  }

  describe(name: string, id: string, context: ServiceContext): LeasedJob {
    const queue = this.#queues.get(name)!
    return leasedJob(queue.jobs.find(id)!, queue.leases.get(id)!, context)
  }

  *report(
    name: string,
    user: string | null,
    reports: readonly JobReport[],
    context: ServiceContext,
  ): Steps<ReportStatus[]> {
    const queue = this.#queues.get(name)
    if (queue === undefined) return reports.map(() => 'lease-lost')
    const changes = new Changes()
    const statuses = reports.map((report) => this.#report(queue, user, report, changes, context.wallMs))
    yield changes.toDecision(queue)
    return statuses
  }

  #report(
    queue: Queue,
    user: string | null,
    report: JobReport,
    changes: Changes,
    wallMs: number,
  ): ReportStatus {
    const { id, token, action, result = '' } = report
    const job = changes.jobs.get(id) ?? queue.jobs.find(id)
    if (job === undefined) return 'lease-lost'
    if (job.isResultDropped && action === 'complete' && token === job.reportedToken) return 'result-dropped'
    const lease = queue.leases.get(id)
    if (!isRunning(job) || lease === undefined || !isHeldBy(lease, user, token))
      return repeatedReportStatus(report, job.stage === 'completed', job.reportedToken)
    this.#index.confirm(lease.request)
    const isStopping = job.stage === 'stopping'
    switch (action) {
      case 'renew':
        // The renewal is logged, so that a deposed leader cannot acknowledge it.
        changes.jobs.set(id, job)
        changes.timers.push(leaseTimer(queue.stored.name, id, lease))
        return isStopping ? 'stopping' : 'ok'
      case 'release': {
        const delayMs = isStopping ? 0 : (report.delayMs ?? 0)
        const stage = isStopping ? 'cancelled' : delayMs > 0 ? 'delayed' : 'waiting'
        changes.endLease(id, { ...job, stage, attempt: job.attempt - 1, atMs: wallMs + delayMs })
        return 'ok'
      }
      case 'complete': {
        // The work is done. Rejecting the report would repeat it, and keep the queue from freeing any space.
        const isResultDropped = !this.#queues.canStore(queue, result)
        this.counts.completedJobs++
        if (isResultDropped) this.counts.droppedResults++
        const completed: Job = {
          ...job,
          stage: 'completed',
          atMs: wallMs,
          reportedToken: token,
          isResultDropped,
        }
        changes.endLease(id, completed, isResultDropped ? '' : result)
        return isResultDropped ? 'result-dropped' : 'ok'
      }
      case 'fail': {
        const error = truncateError(report.error)
        const failed = this.#failAttempt(queue, { ...job, reportedToken: token }, wallMs, report.isRetryable)
        changes.endLease(
          id,
          failed,
          this.#queues.canStore(queue, error) ? error : truncateError(error, SHORT_ERROR_LENGTH),
        )
        return 'ok'
      }
    }
  }

  expire(name: string, id: string, token: number, { wallMs }: ServiceContext): JobDecision {
    const queue = this.#queues.get(name)
    if (queue?.leases.get(id)?.token !== token) return NO_CHANGE
    this.counts.expiredJobs++
    const changes = new Changes()
    changes.endLease(id, this.#failAttempt(queue, queue.jobs.find(id)!, wallMs), EXPIRED_ERROR)
    return changes.toDecision(queue)
  }

  /** Returns a job after a failed attempt: delayed for a retry, cancelled, or failed permanently. */
  #failAttempt({ stored: { settings } }: Queue, job: Job, wallMs: number, isRetryable = true): Job {
    if (job.stage === 'stopping') return { ...job, stage: 'cancelled', atMs: wallMs }
    if (isRetryable && hasAttemptsLeft(job.attempt, settings.retry)) {
      this.counts.retriedJobs++
      return { ...job, stage: 'delayed', atMs: wallMs + retryDelayMs(job.attempt, settings.retry) }
    }
    this.counts.failedJobs++
    return { ...job, stage: settings.dead_letter === undefined ? 'failed' : 'dead-lettering', atMs: wallMs }
  }
}

function leasedJob(job: Job, { token }: Lease, context: ServiceContext): LeasedJob {
  return { id: jobIdOf(job), token, attempt: job.attempt, payload: context.readValue(payloadKey(job), true) }
}
