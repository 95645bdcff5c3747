import { getOrCreate } from '../../../src/base/collections.ts'
import { type Violation, Violations } from '../../process/crash/violations.ts'
import {
  CLOCK_ERROR_MS,
  exceededLimits,
  type Instant,
  type LimitRule,
  type ObservedLease,
  type Pause,
  type QueueLimits,
} from './job-limits.ts'

/** A job's payload. `name` identifies the job, whichever ID the broker assigns. */
export interface JobPayload {
  readonly name: string
  readonly data: string
}

/** A job as its producer defined it. */
export interface PlannedJob {
  readonly queue: string
  readonly payload: JobPayload
  /** When the producer first sent the job, plus the job's delay. */
  readonly startMsMin: number
  readonly finalState: 'completed' | 'failed' | 'deleted'
  /** The error type with which the broker must fail the job. */
  readonly errorType?: string | undefined
  readonly group?: string | undefined
  readonly isAtMostOnce?: boolean
  /** The names of the jobs that must complete first. */
  readonly dependsOn?: readonly string[]
}

/** A snapshot of a job whose ID a client has received. */
export interface AcknowledgedJob extends PlannedJob {
  readonly id: string
  readonly completedToken: number | null
}

/** A job as a worker receives it. */
export interface JobLease {
  readonly id: string
  readonly token: number
  readonly payload: JobPayload
}

/** A worker's report. A worker that completes a job uses its token as the result. */
export interface JobReport {
  readonly id: string
  readonly token: number
  readonly action: 'renew' | 'complete' | 'fail' | 'release' | 'abandon'
  readonly result?: number
  readonly delay_ms?: number
}

/** A job as a lookup returns it. */
export interface StoredJob {
  readonly state: string
  readonly payload: JobPayload
  readonly result: unknown
  readonly error_type?: string | null
}

type Rule =
  | 'lost'
  | 'corrupt-payload'
  | 'duplicate-job'
  | 'early'
  | 'token-reused'
  | 'completed-twice'
  | 'started-twice'
  | 'stale-accepted'
  | 'wrong-result'
  | 'dead-letters'
  | 'dependency'
  | LimitRule

interface TrackedJob extends PlannedJob {
  id: string | null
  /** The largest token that a worker has received, or 0. */
  token: number
  /** The token of the completion that the broker confirmed, or null. */
  completedToken: number | null
  /** In the order in which workers received them. */
  readonly leases: TrackedLease[]
}

interface TrackedLease extends ObservedLease {
  readonly token: number
  readonly job: TrackedJob
  readonly requestId: string
  /** The actions that were sent before any worker received a newer token for the job. */
  readonly timelyActions: Set<JobReport['action']>
  /** When each action was first sent. The broker may have applied any copy of a report. */
  readonly firstSent: Map<JobReport['action'], Instant>
  isCompletionRejected: boolean
  /** The earliest time at which a snooze ends, if the broker accepted one. */
  snoozeEndMs: number
  /** The shortest delay that a `release` has requested. */
  releaseDelayMs: number
}

/** Records what producers and workers observe, and checks it against the guarantees of job queues. */
export class JobHistory {
  /** A report is stale if it was first sent after a worker had received a newer token for its job. */
  readonly counts = {
    jobs: 0,
    deduplicated: 0,
    leases: 0,
    completions: 0,
    staleReports: 0,
    deadLetters: 0,
    dependents: 0,
    snoozes: 0,
    pauses: 0,
    timeouts: 0,
  }
  readonly #jobs = new Map<string, TrackedJob>()
  /** By job ID and token. The jobs of one take share a token. */
  readonly #leases = new Map<string, TrackedLease>()
  /** A set, so that retries are not counted. */
  readonly #staleReports = new Set<string>()
  /** When each take was first sent, by request ID. */
  readonly #takes = new Map<string, Instant>()
  readonly #pauses = new Map<string, Pause[]>()
  readonly #violations = new Violations<Rule>()
  #order = 0

  violations(): readonly Violation<Rule>[] {
    return this.#violations.list()
  }

  /** Returns the jobs whose ID a client has received. */
  acknowledgedJobs(): readonly AcknowledgedJob[] {
    return [...this.#jobs.values()].flatMap((job) => (job.id === null ? [] : [{ ...job, id: job.id }]))
  }

  /** Registers a job before its first request. */
  planned(job: PlannedJob): void {
    this.#jobs.set(job.payload.name, { ...job, id: null, token: 0, completedToken: null, leases: [] })
    this.counts.jobs++
    if (job.dependsOn?.length) this.counts.dependents++
  }

  /** Records a job's ID. Retries and deduplicated requests must all return the same one. */
  acknowledged(name: string, id: string, isDuplicate = false): void {
    const job = this.#jobs.get(name)!
    job.id ??= id
    if (job.id !== id) this.#violations.report('duplicate-job', `${name} has the IDs ${job.id} and ${id}`)
    if (isDuplicate) this.counts.deduplicated++
  }

  /** Records that a take is being sent. */
  requesting(requestId: string, nowMs: number): void {
    getOrCreate(this.#takes, requestId, () => this.#instant(nowMs))
  }

  /** Records that the broker has confirmed a pause. Call the result before you first send the resume. */
  paused(queue: string): () => void {
    const pause = { start: ++this.#order, end: Number.POSITIVE_INFINITY }
    getOrCreate(this.#pauses, queue, () => []).push(pause)
    this.counts.pauses++
    return () => {
      pause.end = ++this.#order
    }
  }

  /** Records a lease that a worker received at `nowMs`. Returns the token that it supersedes, if any. */
  leased({ id, token, payload }: JobLease, requestId: string, nowMs: number): number | null {
    const { report } = this.#violations
    const job = this.#jobOf(payload, `the lease of job ${id}`)
    if (job === null) return null
    this.acknowledged(payload.name, id)
    if (nowMs < job.startMsMin) report('early', `job ${id} started ${job.startMsMin - nowMs} ms early`)
    const known = this.#leases.get(`${id} ${token}`)
    if (known !== undefined) {
      if (known.requestId !== requestId)
        report(
          'token-reused',
          `token ${token} of job ${id} was issued to ${known.requestId} and to ${requestId}`,
        )
      return null
    }
    const lease: TrackedLease = {
      job,
      token,
      group: job.group,
      requestId,
      requested: this.#takes.get(requestId)!,
      received: this.#instant(nowMs),
      heldOrder: 0,
      timelyActions: new Set(),
      firstSent: new Map(),
      isCompletionRejected: false,
      snoozeEndMs: 0,
      releaseDelayMs: Number.POSITIVE_INFINITY,
    }
    this.#leases.set(`${id} ${token}`, lease)
    if (job.leases.push(lease) === 1) this.#checkDependencies(job)
    else if (job.isAtMostOnce)
      report('started-twice', `at-most-once job ${id} was leased again with token ${token}`)
    this.counts.leases++
    const previousToken = job.token
    job.token = Math.max(previousToken, token)
    this.#checkCompletionIsLast(job)
    return previousToken > 0 && previousToken < token ? previousToken : null
  }

  /** Records that a report is being sent. Call the result with the broker's status, if one arrives. */
  reporting(
    { id, token, action, delay_ms: delayMs = 0 }: JobReport,
    nowMs: number,
  ): (status: string) => void {
    const { report } = this.#violations
    const lease = this.#leases.get(`${id} ${token}`)
    // `leased` has reported a corrupt payload.
    if (lease === undefined) return () => {}
    const { job, timelyActions } = lease
    if (token === job.token) timelyActions.add(action)
    const sent = this.#instant(nowMs)
    const firstSent = getOrCreate(lease.firstSent, action, () => sent)
    if (action === 'release') lease.releaseDelayMs = Math.min(lease.releaseDelayMs, delayMs)
    // The retry of a report that ended the lease in time may be confirmed again.
    const isStale = token < job.token && (action === 'renew' || !timelyActions.has(action))
    return (status) => {
      if (isStale) this.counts.staleReports = this.#staleReports.add(`${id} ${token} ${action}`).size
      if (isStale && status !== 'lease-lost')
        report('stale-accepted', `${action} of job ${id} with the stale token ${token} returned ${status}`)
      if (status === 'ok')
        lease.heldOrder = Math.max(lease.heldOrder, (action === 'renew' ? sent : firstSent).order)
      if (status === 'ok' && action === 'release' && lease.releaseDelayMs > 0) {
        if (lease.snoozeEndMs === 0) this.counts.snoozes++
        lease.snoozeEndMs = firstSent.ms + lease.releaseDelayMs - CLOCK_ERROR_MS
      }
      if (action !== 'complete') return
      if (status !== 'ok') lease.isCompletionRejected = true
      else if (!isStale && job.completedToken !== token) {
        job.completedToken = token
        this.counts.completions++
        this.#checkCompletionIsLast(job)
      }
    }
  }

  #instant(ms: number): Instant {
    return { order: ++this.#order, ms }
  }

  /** Checks that the last lease of each dependency was completed before a worker first received the job. */
  #checkDependencies({ id, dependsOn = [], leases: [first] }: TrackedJob): void {
    if (first === undefined) return
    for (const name of dependsOn) {
      const { leases, token } = this.#jobs.get(name)!
      const last = leases.find((lease) => lease.token === token)
      const sentOrder = last?.firstSent.get('complete')?.order ?? Number.POSITIVE_INFINITY
      if (sentOrder > first.received.order || last!.isCompletionRejected)
        this.#violations.report('dependency', `job ${id} started before its dependency ${name} completed`)
    }
  }

  /** Checks the number of running jobs that the broker itself reports. */
  checkRunning(queue: string, count: number, { concurrency = count }: QueueLimits): void {
    if (count > concurrency)
      this.#violations.report(
        'concurrency',
        `${queue} reports ${count} running jobs, but the limit is ${concurrency}`,
      )
  }

  /** Checks all leases of a queue against its limits and pauses. */
  checkLimits(queue: string, limits: QueueLimits): void {
    const leases = [...this.#leases.values()].filter(({ job }) => job.queue === queue)
    for (const [rule, detail] of exceededLimits(leases, limits, this.#pauses.get(queue) ?? []))
      this.#violations.report(rule, `${queue} ${detail}`)
  }

  #checkCompletionIsLast({ id, token, completedToken }: TrackedJob): void {
    if (completedToken === null || completedToken === token) return
    const detail = `job ${id} was completed with token ${completedToken}, and leased again with ${token}`
    this.#violations.report('completed-twice', detail)
  }

  /** Checks a job after its queue has drained. `stored` is null if the broker does not know the job. */
  checkFinal(name: string, stored: StoredJob | null): void {
    const { report } = this.#violations
    const job = this.#jobs.get(name)!
    const { id, finalState, errorType, token, leases } = job
    this.#checkDependencies(job)
    for (const { token: snoozed, snoozeEndMs } of leases)
      if (leases.some((next) => next.token > snoozed && next.received.ms < snoozeEndMs))
        report('early', `job ${id} started before its snooze ended`)
    if (stored === null && finalState === 'deleted') return
    if (stored?.state !== finalState) {
      report('lost', `job ${id} is ${stored?.state ?? 'missing'} instead of ${finalState}`)
      return
    }
    if (this.#jobOf(stored.payload, `job ${id}`) !== null) this.acknowledged(stored.payload.name, id!)
    if (errorType !== undefined && stored.error_type !== errorType)
      report('wrong-result', `job ${id} failed with ${stored.error_type} instead of ${errorType}`)
    if (stored.error_type === 'JobTimeout') this.counts.timeouts++
    if (finalState === 'failed') return
    if (stored.result !== token)
      report(
        'wrong-result',
        `job ${id} has the result of token ${stored.result}, but its last token is ${token}`,
      )
    else if (this.#leases.get(`${id} ${token}`)!.isCompletionRejected)
      report('wrong-result', `job ${id} has the result of token ${token}, which was reported as lost`)
  }

  /** Checks that each failed job has one dead letter, and that no other job has any. */
  checkDeadLetters(payloads: readonly JobPayload[]): void {
    const counts = new Map<TrackedJob | null, number>()
    for (const payload of payloads) {
      const job = this.#jobOf(payload, 'a dead letter')
      counts.set(job, (counts.get(job) ?? 0) + 1)
    }
    for (const job of this.#jobs.values()) {
      const count = counts.get(job) ?? 0
      if (count !== (job.finalState === 'failed' ? 1 : 0))
        this.#violations.report('dead-letters', `${job.finalState} job ${job.id} has ${count} dead letters`)
    }
    this.counts.deadLetters = payloads.length
  }

  /** Returns the job that has exactly this payload. Otherwise reports a violation and returns null. */
  #jobOf(payload: JobPayload | null, source: string): TrackedJob | null {
    const job = this.#jobs.get(payload?.name ?? '')
    if (job !== undefined && job.payload.data === payload?.data) return job
    this.#violations.report('corrupt-payload', `${source} has ${JSON.stringify(payload)?.slice(0, 100)}`)
    return null
  }
}
