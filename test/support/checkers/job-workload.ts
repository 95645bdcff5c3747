import { mapConcurrently } from '../../../src/backup/repository/repository.ts'
import type { HttpReply, SendRequest } from '../../process/crash/http-request.ts'
import {
  JobHistory,
  type JobLease,
  type JobPayload,
  type JobReport,
  type PlannedJob,
  type StoredJob,
} from './job-history.ts'
import { CLOCK_ERROR_MS, type QueueLimits } from './job-limits.ts'

/** An HTTP request. `path` is relative to /v1/. */
export interface JobRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  readonly path: string
  readonly body?: object
  readonly idempotencyKey?: string
}

/** The real or simulated environment of the job workload. */
interface JobEnvironment {
  /** The longest pause between a client's operations. */
  readonly pauseMs: number
  /** The payload size of the jobs that only make the log grow. */
  readonly fillerBytes: number
  /** The queues that receive those jobs in turn, and cancel them at once. Default: one queue. */
  readonly fillerQueues?: readonly string[] | undefined
  random(): number
  nowMs(): number
  sleep(ms: number): Promise<void>
  /** Sends a request to any broker. Resolves to null if no response arrives. */
  send(request: JobRequest): Promise<HttpReply | null>
}

interface NewJob {
  readonly payload: JobPayload
  readonly priority: number
  readonly delay_ms: number
  readonly deduplication_id?: string
  readonly group?: string | undefined
  readonly depends_on?: readonly string[]
}

interface EnqueuedJob {
  readonly id: string
  readonly duplicate: boolean
}

interface QueueBody {
  readonly counts: Readonly<Record<'waiting' | 'delayed' | 'blocked' | 'running', number>>
}

/** The fields of a take or a reports request that the history needs. */
export interface WorkerRequestBody {
  readonly request_id?: string
  readonly take?: { readonly request_id: string }
  readonly reports?: readonly JobReport[]
}

export interface WorkerResponseBody {
  readonly jobs: readonly JobLease[]
  readonly results?: readonly { readonly status: string }[]
}

export const DEAD_LETTER_TOPIC = 'failed-jobs'
export const LEASE_MS = 1_000

const DAY_MS = 86_400_000
const CHECKED_QUEUE = {
  retry: { attempts: 100, delay_ms: 50, delay_max_ms: 200 },
  dead_letter: DEAD_LETTER_TOPIC,
  retention_ms: 100 * DAY_MS,
  retention_jobs: 1_000_000,
  failed_retention_ms: 100 * DAY_MS,
  failed_retention_jobs: 1_000_000,
  deduplication_window_ms: 100 * DAY_MS,
}
const LIMITS: Readonly<Record<string, QueueLimits>> = {
  limited: { concurrency: 3, group_concurrency: 2 },
  throttled: { rate_limit: { limit: 6, window: '1s' }, group_rate_limit: { limit: 4, window: '1s' } },
}
const QUEUES = {
  /** Each job completes, possibly after failed attempts. */
  flaky: CHECKED_QUEUE,
  /** Every attempt fails. */
  failing: { ...CHECKED_QUEUE, retry: { ...CHECKED_QUEUE.retry, attempts: 2 } },
  /** Each job has one attempt, which fails or is interrupted. */
  once: { ...CHECKED_QUEUE, retry: { attempts: 1, stalls: 0 } },
  /** Has no workers until the end, so its payloads must survive every trim of the log. */
  backlog: CHECKED_QUEUE,
  /** Its workers renew their leases, so that some outlast a failover. */
  limited: { ...CHECKED_QUEUE, ...LIMITS.limited },
  /** An operator also pauses it. */
  throttled: { ...CHECKED_QUEUE, ...LIMITS.throttled },
  /** Its workers never finish, and their leases outlast the run. Only the timeout ends a job, without isolation. */
  hanging: { ...CHECKED_QUEUE, retry: { attempts: 1, stalls: 0 }, timeout_ms: 100 },
  /** An operator promotes, cancels, retries and deletes its jobs. */
  operated: CHECKED_QUEUE,
}
/** At full size, this many jobs fill more than one segment, so that the log is trimmed. */
const FILLER_JOBS_PER_TURN = 100
const ACTIONS = ['complete', 'complete', 'complete', 'fail', 'release', 'renew', 'abandon'] as const
const GROUPS = ['ann', 'ann', 'ann', 'bob', undefined]
const BATCH_JOBS_MAX = 5
const DELAY_MS_MAX = 3_000
const SNOOZE_MS = 400
/** A delay that outlasts the run and any step of all clocks. */
const PARKED_MS = DAY_MS / 2
const RETRY_BACKOFF_MS = 100
/** The dead-letter topic is an invalid target until the queue's leader has its metadata. */
const TRANSIENT_PROBLEMS = /idempotency-key-in-progress|invalid-target/

/** Producers and unreliable workers for the simulator and the crash tests. They use the HTTP API. */
export class JobWorkload {
  readonly history = new JobHistory()
  readonly #environment: JobEnvironment
  /** Acknowledged jobs that have a deduplication ID. */
  readonly #repeatable: { readonly queue: string; readonly job: NewJob }[] = []
  /** The job that was last acknowledged in each queue. */
  readonly #newest = new Map<string, { readonly name: string; readonly id: string }>()
  readonly #fillerQueues: readonly string[]
  #fillerCount = 0
  #sequence = 0

  constructor(environment: JobEnvironment) {
    this.#environment = environment
    this.#fillerQueues = environment.fillerQueues ?? ['filler']
  }

  /** Creates the queues. `DEAD_LETTER_TOPIC` must exist. */
  async createQueues(): Promise<void> {
    const fillers = this.#fillerQueues.map((queue) => [queue, { retention_jobs: 1 }] as const)
    await Promise.all(
      [...Object.entries(QUEUES), ...fillers].map(([queue, body]) =>
        this.#call({ method: 'PUT', path: `queues/${queue}`, body }),
      ),
    )
  }

  /** Runs all clients until `isFinished` returns true. */
  async run(isFinished: () => boolean): Promise<void> {
    const { sleep, random, pauseMs } = this.#environment
    const steps = [
      () => this.#produce(this.#pick(['flaky', 'flaky', 'flaky', 'failing', 'backlog']), 'producer'),
      ...['flaky', 'flaky', 'failing', 'limited', 'limited'].map(
        (queue) => () => this.#workUnreliably(queue),
      ),
      () => this.#workReliably('throttled'),
      () => this.#refill(),
      () => this.#pick([this.#operate, this.#pause, this.#hang]).call(this),
      () => this.#enqueueDuplicate(),
      () => this.#interrupt(),
      () => this.#growLog(),
    ]
    await Promise.all(
      steps.map(async (step) => {
        for (; !isFinished(); await sleep(random() * pauseMs)) await step()
      }),
    )
  }

  /** Finishes the remaining jobs, then checks the final state of every job. */
  async drain(): Promise<void> {
    await Promise.all(Object.keys(QUEUES).map((queue) => this.#finishJobs(queue)))
    for (const [queue, limits] of Object.entries(LIMITS)) this.history.checkLimits(queue, limits)
    await mapConcurrently(this.history.acknowledgedJobs(), async (job) =>
      this.history.checkFinal(job.payload.name, await this.lookUp(job)),
    )
  }

  /** Resolves to null if the job does not exist. */
  lookUp({ queue, id }: { readonly queue: string; readonly id: string }): Promise<StoredJob | null> {
    return this.#call({ method: 'GET', path: `queues/${queue}/jobs/${id}` })
  }

  /**
   * Sends a request once, and records any reports and leases in the history. If a lease replaces an earlier
   * one, a report with the old token is sent at the worst time: before the new worker can report.
   */
  async send(request: JobRequest): Promise<HttpReply | null> {
    const queue = /^queues\/(\w+)\/(take|reports)$/.exec(request.path)?.[1]
    if (queue === undefined) return await this.#environment.send(request)
    const { request_id: takeId, take, reports = [] } = request.body as WorkerRequestBody
    const requestId = takeId ?? take?.request_id
    if (requestId !== undefined) this.history.requesting(requestId, this.#environment.nowMs())
    const recorders = reports.map((report) => this.history.reporting(report, this.#environment.nowMs()))
    const reply = await this.#environment.send(request)
    if (reply?.status !== 200) return reply
    const { jobs, results = [] } = reply.body as WorkerResponseBody
    for (const [index, record] of recorders.entries()) record(results[index]!.status)
    const staleReports = jobs.flatMap((lease) => {
      const token = this.history.leased(lease, requestId!, this.#environment.nowMs())
      return token === null ? [] : [reportOf(queue, { ...lease, token }, this.#pick(ACTIONS))]
    })
    if (staleReports.length > 0) await this.send(reportsRequest(queue, staleReports))
    return reply
  }

  /** Enqueues random jobs. Some depend on an earlier job of the batch, or on the queue's newest job. */
  async #produce(queue: string, slot: string): Promise<void> {
    const { random } = this.#environment
    const isLimited = queue in LIMITS
    const length = isLimited ? BATCH_JOBS_MAX : 1 + Math.floor(random() * BATCH_JOBS_MAX)
    const newest = this.#newest.get(queue)
    const candidates = newest === undefined ? [] : [newest]
    const jobs = Array.from({ length }, (_, index) => {
      const dependencies = candidates.filter(() => !isLimited && random() < 0.15)
      const delayMs = !isLimited && random() < 0.3 ? Math.floor(random() * DELAY_MS_MAX) : 0
      const job = this.#planJob(queue, delayMs, {
        group: this.#pick(GROUPS),
        dependsOn: dependencies.map(({ name }) => name),
        ...(queue === 'failing' && failure(dependencies.length > 0 ? 'DependencyFailed' : undefined)),
      })
      candidates.push({ name: job.payload.name, id: `#${index}` })
      return { ...job, depends_on: dependencies.map(({ id }) => id) }
    })
    if ((await this.#enqueue(queue, jobs, slot)) === null) this.history.checkFinal(newest!.name, null)
  }

  /**
   * Enqueues a batch, and returns its IDs, or null if the broker does not know a dependency. Either deduplication
   * IDs or an Idempotency-Key make its retries safe.
   */
  async #enqueue(queue: string, planned: readonly NewJob[], slot: string): Promise<readonly string[] | null> {
    const isDeduplicated = queue !== 'operated' && this.#environment.random() < 0.5
    const jobs = planned.map((job) => (isDeduplicated ? { ...job, deduplication_id: job.payload.name } : job))
    const enqueued = await this.#call<{ readonly jobs: readonly EnqueuedJob[] } | null>({
      method: 'POST',
      path: `queues/${queue}/job-batches`,
      body: { jobs },
      ...(!isDeduplicated && { idempotencyKey: this.#nextKey(slot) }),
    })
    if (enqueued === null) return null
    for (const [index, job] of jobs.entries()) {
      const { id, duplicate } = enqueued.jobs[index]!
      this.history.acknowledged(job.payload.name, id, duplicate)
      this.#newest.set(queue, { name: job.payload.name, id })
      if (isDeduplicated) this.#repeatable.push({ queue, job: { ...job, depends_on: [] } })
    }
    return enqueued.jobs.map(({ id }) => id)
  }

  #planJob(queue: string, delayMs: number, plan: Partial<PlannedJob>): NewJob {
    const { random, nowMs } = this.#environment
    const name = `job-${++this.#sequence}`
    const payload = { name, data: `${name} "é€\n`.repeat(40 * random() ** 4) }
    const startMsMin = nowMs() + delayMs - CLOCK_ERROR_MS
    this.history.planned({ queue, payload, finalState: 'completed', startMsMin, ...plan })
    return { payload, priority: this.#pick([0, 0, 1, 9]), delay_ms: delayMs, group: plan.group }
  }

  /** Keeps a short backlog in the queues with limits, so that the limits apply and the queues still drain fast. */
  async #refill(): Promise<void> {
    const queue = this.#pick(Object.keys(LIMITS))
    if ((await this.#unfinishedCount(queue)) <= BATCH_JOBS_MAX + 1) await this.#produce(queue, 'refill')
  }

  async #pause(): Promise<void> {
    await this.#post('operator', 'queues/throttled/pause')
    const endPause = this.history.paused('throttled')
    await this.#environment.sleep(this.#environment.random() * LEASE_MS)
    endPause()
    await this.#post('operator', 'queues/throttled/resume')
  }

  async #interrupt(): Promise<void> {
    const plan = { ...failure(undefined), isAtMostOnce: true }
    await this.#enqueue('once', [this.#planJob('once', 0, plan)], 'once')
    await this.#workUnreliably('once')
  }

  async #hang(): Promise<void> {
    await this.#enqueue('hanging', [this.#planJob('hanging', 0, failure('JobTimeout'))], 'operator')
    await this.#workReliably('hanging')
  }

  /**
   * Enqueues a chain of three jobs whose first is delayed, and applies an action to that job, alone or in bulk.
   * The other two must inherit its cancellation or fail. Cancelled jobs are then retried.
   */
  async #operate(): Promise<void> {
    const queue = 'operated'
    const action = this.#pick(['promote', 'cancel', 'delete'] as const)
    const isDelete = action === 'delete'
    const jobs = [this.#planJob(queue, PARKED_MS, isDelete ? { finalState: 'deleted' } : { startMsMin: 0 })]
    for (const index of [0, 1]) {
      const plan = { dependsOn: [jobs[index]!.payload.name], ...(isDelete && failure('DependencyFailed')) }
      jobs.push({ ...this.#planJob(queue, 0, plan), depends_on: [`#${index}`] })
    }
    const path = `queues/${queue}/jobs/${(await this.#enqueue(queue, jobs, 'operator'))![0]}`
    const inBulk = (body: object) => this.#post('operator', `queues/${queue}/job-actions`, body)
    if (this.#environment.random() < 0.5) await inBulk({ action, state: 'delayed' })
    else if (isDelete) await this.#call({ method: 'DELETE', path, idempotencyKey: this.#nextKey('operator') })
    else await this.#post('operator', `${path}/${action}`)
    await this.#finishJobs(queue)
    if (action !== 'cancel') return
    await inBulk({ action: 'retry', state: 'cancelled' })
    await this.#finishJobs(queue)
  }

  async #enqueueDuplicate(): Promise<void> {
    if (this.#repeatable.length === 0) return
    const { queue, job } = this.#pick(this.#repeatable)
    const request = { method: 'POST', path: `queues/${queue}/jobs`, body: job } as const
    const { id, duplicate } = await this.#call<EnqueuedJob>(request)
    this.history.acknowledged(job.payload.name, id, duplicate)
  }

  async #growLog(): Promise<void> {
    const payload = 'x'.repeat(this.#environment.fillerBytes)
    const turn = Math.floor(this.#fillerCount / FILLER_JOBS_PER_TURN)
    this.#fillerCount++
    const path = `queues/${this.#fillerQueues[turn % this.#fillerQueues.length]}/jobs`
    const { id } = await this.#post<EnqueuedJob>('filler', path, { payload })
    await this.#post('filler', `${path}/${id}/cancel`)
  }

  /** Takes jobs and reports a random action for each, sometimes too late. Renewed jobs are then abandoned. */
  async #workUnreliably(queue: string): Promise<void> {
    const { sleep, random } = this.#environment
    const leases = await this.#take(queue, BATCH_JOBS_MAX, LEASE_MS)
    if (leases.length === 0) return
    for (let renewals = queue === 'limited' ? this.#pick([1, 3]) : 0; renewals > 0; renewals--) {
      await sleep((random() * LEASE_MS) / 2)
      await this.#reportAll(queue, leases, 'renew')
    }
    await sleep(2 * LEASE_MS * random() ** 3)
    const reports = leases.map((lease) => ({
      ...reportOf(queue, lease, this.#pick(ACTIONS)),
      delay_ms: this.#pick([0, SNOOZE_MS]),
    }))
    do await this.#call(reportsRequest(queue, reports))
    while (random() < 0.2)
  }

  async #workReliably(queue: string): Promise<void> {
    const leases = await this.#take(queue, 1_000, queue === 'hanging' ? DAY_MS : 10 * LEASE_MS)
    if (leases.length > 0) await this.#reportAll(queue, leases, queue === 'hanging' ? 'renew' : 'complete')
  }

  async #finishJobs(queue: string): Promise<void> {
    while ((await this.#unfinishedCount(queue)) > 0) await this.#workReliably(queue)
  }

  async #reportAll(queue: string, leases: readonly JobLease[], action: JobReport['action']): Promise<void> {
    await this.#call(
      reportsRequest(
        queue,
        leases.map((lease) => reportOf(queue, lease, action)),
      ),
    )
  }

  async #take(queue: string, jobsMax: number, leaseMs: number): Promise<readonly JobLease[]> {
    const body = {
      request_id: `take-${++this.#sequence}`,
      max_jobs: jobsMax,
      lease_ms: leaseMs,
      wait_ms: 500,
    }
    return (await this.#call<WorkerResponseBody>({ method: 'POST', path: `queues/${queue}/take`, body })).jobs
  }

  async #unfinishedCount(queue: string): Promise<number> {
    const { counts } = await this.#call<QueueBody>({ method: 'GET', path: `queues/${queue}` })
    this.history.checkRunning(queue, counts.running, LIMITS[queue] ?? {})
    return counts.waiting + counts.delayed + counts.blocked + counts.running
  }

  /** Sends a write whose late copies have no effect, because the next key of `slot` supersedes them. */
  #post<Body>(slot: string, path: string, body: object = {}): Promise<Body> {
    return this.#call({ method: 'POST', path, body, idempotencyKey: this.#nextKey(slot) })
  }

  /**
   * Retries a request until it succeeds, and returns the response body, or null for a GET of an unknown
   * resource or for an unknown dependency. Throws if the response is another permanent error.
   */
  async #call<Body>(firstRequest: JobRequest): Promise<Body> {
    for (let request = firstRequest; ; await this.#environment.sleep(RETRY_BACKOFF_MS)) {
      const reply = await this.send(request)
      // An overloaded broker returns 408 if it has not read the request in time.
      if (reply === null || reply.status === 503 || reply.status === 408) continue
      if (reply.status < 300) return reply.body as Body
      if (reply.status === 404 && request.method === 'GET') return null as Body
      const problem = JSON.stringify(reply.body)
      if (problem.includes('invalid-dependency')) return null as Body
      if (problem.includes('low on disk space')) request = this.#withNewKey(request)
      else if (!TRANSIENT_PROBLEMS.test(problem))
        throw new Error(`${request.method} ${request.path} failed: ${problem}`)
    }
  }

  /** Replaces the Idempotency-Key of a rejected request, because the old key would return the same response. */
  #withNewKey(request: JobRequest): JobRequest {
    const slot = request.idempotencyKey?.split(':')[1]
    return slot === undefined ? request : { ...request, idempotencyKey: this.#nextKey(slot) }
  }

  #nextKey(slot: string): string {
    return `millrace-slot:${slot}:${++this.#sequence}`
  }

  #pick<Choice>(choices: readonly Choice[]): Choice {
    return choices[Math.floor(this.#environment.random() * choices.length)]!
  }
}

function failure(errorType: string | undefined): Partial<PlannedJob> {
  return { finalState: 'failed', errorType }
}

function reportOf(queue: string, { id, token }: JobLease, action: JobReport['action']): JobReport {
  if (action !== 'complete') return { id, token, action }
  return queue === 'failing' || queue === 'once'
    ? { id, token, action: 'fail' }
    : { id, token, action, result: token }
}

function reportsRequest(queue: string, reports: readonly JobReport[]): JobRequest {
  return { method: 'POST', path: `queues/${queue}/reports`, body: { reports } }
}

/** Sends a request of the job workload to the HTTP API. */
export function sendJobRequest(send: SendRequest, request: JobRequest): Promise<HttpReply | null> {
  const { method, path, body, idempotencyKey } = request
  const headers = idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey }
  return send(method, path, { headers, ...(body && { body }) })
}
