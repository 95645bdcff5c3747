import { mapConcurrently } from '../../../src/backup/repository/repository.ts'
import type { HttpReply } from '../../process/crash/http-request.ts'
import { JobHistory, type JobLease, type JobPayload, type JobReport, type StoredJob } from './job-history.ts'

/** An HTTP request. `path` is relative to /v1/. */
export interface JobRequest {
  readonly method: 'GET' | 'PUT' | 'POST'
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
}

interface EnqueuedJob {
  readonly id: string
  readonly duplicate: boolean
}

interface QueueBody {
  readonly counts: Readonly<Record<'waiting' | 'delayed' | 'running', number>>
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
  deduplication_window_ms: 100 * DAY_MS,
}
const QUEUES = {
  /** Each job completes, possibly after failed attempts. */
  flaky: CHECKED_QUEUE,
  /** Every attempt fails. */
  failing: { ...CHECKED_QUEUE, retry: { ...CHECKED_QUEUE.retry, attempts: 2 } },
  /** Has no workers until the end, so its payloads must survive every trim of the log. */
  backlog: CHECKED_QUEUE,
  /** Receives large jobs that are cancelled at once, to cause checkpoints. */
  filler: { retention_jobs: 1 },
}
const ACTIONS = ['complete', 'complete', 'complete', 'fail', 'release', 'renew'] as const
const PRODUCERS = 2
const BATCH_JOBS_MAX = 5
const DELAY_MS_MAX = 3_000
/** The tolerated difference between the clocks of a client and a broker. */
const CLOCK_ERROR_MS = 10
const RETRY_BACKOFF_MS = 100
/** The dead-letter topic is an invalid target until the scheduler's leader has its metadata. */
const TRANSIENT_PROBLEMS = /idempotency-key-in-progress|invalid-target/

/** Producers and unreliable workers for the simulator and the crash tests. They use the HTTP API. */
export class JobWorkload {
  readonly history = new JobHistory()
  readonly #environment: JobEnvironment
  /** Acknowledged jobs that have a deduplication ID. */
  readonly #repeatable: { readonly queue: string; readonly job: NewJob }[] = []
  #sequence = 0

  constructor(environment: JobEnvironment) {
    this.#environment = environment
  }

  /** Creates the queues. `DEAD_LETTER_TOPIC` must exist. */
  async createQueues(): Promise<void> {
    for (const [queue, body] of Object.entries(QUEUES))
      await this.#call({ method: 'PUT', path: `queues/${queue}`, body })
  }

  /** Runs all clients until `isFinished` returns true. */
  async run(isFinished: () => boolean): Promise<void> {
    const { sleep, random, pauseMs } = this.#environment
    const steps = [
      ...Array.from({ length: PRODUCERS }, (_, index) => () => this.#enqueue(`producer-${index}`)),
      ...['flaky', 'flaky', 'flaky', 'failing'].map((queue) => () => this.#workUnreliably(queue)),
      () => this.#enqueueDuplicate(),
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
    for (const queue of ['flaky', 'failing', 'backlog'])
      while (await this.#hasUnfinishedJobs(queue)) {
        const leases = await this.#take(queue, 1_000, 10 * LEASE_MS)
        await this.#call(
          reportsRequest(
            queue,
            leases.map((lease) => reportOf(queue, lease, 'complete')),
          ),
        )
      }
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
    const recorders = reports.map((report) => this.history.reporting(report))
    const reply = await this.#environment.send(request)
    if (reply?.status !== 200) return reply
    const { jobs, results = [] } = reply.body as WorkerResponseBody
    for (const [index, record] of recorders.entries()) record(results[index]!.status)
    const staleReports = jobs.flatMap((lease) => {
      const token = this.history.leased(lease, takeId ?? take!.request_id, this.#environment.nowMs())
      return token === null ? [] : [reportOf(queue, { ...lease, token }, this.#pick(ACTIONS))]
    })
    if (staleReports.length > 0) await this.send(reportsRequest(queue, staleReports))
    return reply
  }

  /** Enqueues a batch. Either deduplication IDs or an Idempotency-Key make its retries safe. */
  async #enqueue(producer: string): Promise<void> {
    const { random } = this.#environment
    const queue = this.#pick(['flaky', 'flaky', 'flaky', 'failing', 'backlog'])
    const isDeduplicated = random() < 0.5
    const length = 1 + Math.floor(random() * BATCH_JOBS_MAX)
    const jobs = Array.from({ length }, () => this.#planJob(queue, isDeduplicated))
    const enqueued = await this.#call<{ readonly jobs: readonly EnqueuedJob[] }>({
      method: 'POST',
      path: `queues/${queue}/job-batches`,
      body: { jobs },
      ...(!isDeduplicated && { idempotencyKey: this.#nextKey(producer) }),
    })
    for (const [index, job] of jobs.entries()) {
      const { id, duplicate } = enqueued.jobs[index]!
      this.history.acknowledged(job.payload.name, id, duplicate)
      if (isDeduplicated) this.#repeatable.push({ queue, job })
    }
  }

  #planJob(queue: string, isDeduplicated: boolean): NewJob {
    const { random, nowMs } = this.#environment
    const name = `job-${++this.#sequence}`
    const payload = { name, data: `${name} "é€\n`.repeat(40 * random() ** 4) }
    const delayMs = random() < 0.3 ? Math.floor(random() * DELAY_MS_MAX) : 0
    const finalState = queue === 'failing' ? 'failed' : 'completed'
    this.history.planned({ queue, payload, finalState, startMsMin: nowMs() + delayMs - CLOCK_ERROR_MS })
    const priority = this.#pick([0, 0, 1, 9])
    return { payload, priority, delay_ms: delayMs, ...(isDeduplicated && { deduplication_id: name }) }
  }

  async #enqueueDuplicate(): Promise<void> {
    if (this.#repeatable.length === 0) return
    const { queue, job } = this.#pick(this.#repeatable)
    const request = { method: 'POST', path: `queues/${queue}/jobs`, body: job } as const
    const { id, duplicate } = await this.#call<EnqueuedJob>(request)
    this.history.acknowledged(job.payload.name, id, duplicate)
  }

  async #growLog(): Promise<void> {
    const post = (path: string, body: object) =>
      this.#call<EnqueuedJob>({ method: 'POST', path, body, idempotencyKey: this.#nextKey('filler') })
    const { id } = await post('queues/filler/jobs', { payload: 'x'.repeat(this.#environment.fillerBytes) })
    await post(`queues/filler/jobs/${id}/cancel`, {})
  }

  /** Takes jobs and reports a random action for each, sometimes too late. Renewed jobs are then abandoned. */
  async #workUnreliably(queue: string): Promise<void> {
    const { sleep, random } = this.#environment
    const leases = await this.#take(queue, BATCH_JOBS_MAX, LEASE_MS)
    if (leases.length === 0) return
    await sleep(2 * LEASE_MS * random() ** 3)
    const reports = leases.map((lease) => reportOf(queue, lease, this.#pick(ACTIONS)))
    do await this.#call(reportsRequest(queue, reports))
    while (random() < 0.2)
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

  async #hasUnfinishedJobs(queue: string): Promise<boolean> {
    const { counts } = await this.#call<QueueBody>({ method: 'GET', path: `queues/${queue}` })
    return counts.waiting + counts.delayed + counts.running > 0
  }

  /**
   * Retries a request until it succeeds, and returns the response body, or null for a GET of an unknown
   * resource. Throws if the response is a permanent error.
   */
  async #call<Body>(firstRequest: JobRequest): Promise<Body> {
    for (let request = firstRequest; ; await this.#environment.sleep(RETRY_BACKOFF_MS)) {
      const reply = await this.send(request)
      if (reply === null || reply.status === 503) continue
      if (reply.status < 300) return reply.body as Body
      if (reply.status === 404 && request.method === 'GET') return null as Body
      const problem = JSON.stringify(reply.body)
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

function reportOf(queue: string, { id, token }: JobLease, action: JobReport['action']): JobReport {
  if (action !== 'complete') return { id, token, action }
  return queue === 'failing' ? { id, token, action: 'fail' } : { id, token, action, result: token }
}

function reportsRequest(queue: string, reports: readonly JobReport[]): JobRequest {
  return { method: 'POST', path: `queues/${queue}/reports`, body: { reports } }
}
