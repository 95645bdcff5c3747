import { InvalidRequestError, WaitTimeoutError } from '../errors.ts'
import type { EnqueuedJob, Job, JobSummary, NewJob } from '../generated/paths.ts'
import type { RequestInput } from '../http-client.ts'
import { backoffMs, sleep } from '../time.ts'
import { Batcher } from '../transport/batcher.ts'
import { toJsonWith } from '../transport/encoding.ts'
import { rejectUnknownOptions } from '../transport/options.ts'
import type { Fence, ListFilter, Transport } from '../transport/transport.ts'
import { type JobHandler, Worker, type WorkerOptions } from './worker.ts'

/** The options of one job. */
export interface EnqueueOptions {
  /** How long to wait before a worker can take the job. Default: 0. */
  readonly delayMs?: number | undefined
  /** From 0 to 9. Workers receive jobs with a higher priority first. Default: 0. */
  readonly priority?: number | undefined
  /** If a job with this ID is unfinished or was enqueued recently, you get that job instead of a new one. */
  readonly deduplicationId?: string | undefined
}

interface WaitOptions {
  /** How long to wait for the job to finish. Default: no limit. */
  readonly timeoutMs?: number | undefined
  /** Cancels the wait, but not the job. */
  readonly signal?: AbortSignal | undefined
}

const FINISHED_STATES: readonly Job['state'][] = ['completed', 'failed', 'cancelled']

/** Enqueues, inspects and processes one-off jobs. Calls for an unknown queue throw `QueueNotFoundError`. */
export class Jobs {
  readonly #transport: Transport
  readonly #policy: { readonly fence: Fence | undefined }
  readonly #enqueues: Batcher<EnqueuedJob>

  constructor(transport: Transport, fence?: Fence) {
    this.#transport = transport
    this.#policy = { fence }
    this.#enqueues = new Batcher({
      runtime: transport.runtime,
      inFlightMax: 1,
      send: async (queue, jobs, items) => {
        if (items.length > 1) return this.#sendBatch(queue, jobs)
        const input = { path: { queue }, body: items[0]!.json }
        return [await transport.call('post', '/v1/queues/{queue}/jobs', input, this.#policy)]
      },
    })
  }

  /** Returns these calls with a lock's fencing token. A change throws `ConflictError` if the token is stale. */
  fencedBy(lock: Fence): Jobs {
    return new Jobs(this.#transport, lock)
  }

  /**
   * Adds a job with a JSON payload to a queue, and resolves once it is durable. Concurrent calls share a request
   * and keep their order, but an invalid job does not fail the others.
   * @throws PayloadTooLargeError if the payload exceeds 256 KiB as JSON
   * @throws QueueNotFoundError if the queue does not exist
   */
  async enqueue(queue: string, payload: unknown, options: EnqueueOptions = {}): Promise<EnqueuedJob> {
    return await this.#enqueues.add(queue, { json: encodeJob(payload, options) })
  }

  /**
   * Adds up to 1,000 jobs to a queue atomically.
   * @throws PayloadTooLargeError if one payload exceeds 256 KiB as JSON, or all jobs together exceed 1 MiB
   */
  async enqueueMany(
    queue: string,
    jobs: readonly (EnqueueOptions & { readonly payload: unknown })[],
  ): Promise<EnqueuedJob[]> {
    if (!jobs.every((job) => 'payload' in Object(job)))
      throw new InvalidRequestError("each job must be an object such as { payload: 'hello' }")
    const encoded = jobs.map(({ payload, ...options }) => encodeJob(payload, options))
    return jobs.length === 0 ? [] : this.#sendBatch(queue, `[${encoded.join()}]`)
  }

  /**
   * Returns a job with its payload, result and error.
   * @throws NotFoundError if the job does not exist, or its retention has ended
   */
  get(queue: string, id: string): Promise<Job> {
    return this.#transport.call('get', '/v1/queues/{queue}/jobs/{id}', { path: { queue, id } })
  }

  /** Yields the jobs of a queue, without their payloads. */
  list(queue: string, filter: ListFilter<'/v1/queues/{queue}/jobs'> = {}): AsyncGenerator<JobSummary> {
    return this.#transport.list('/v1/queues/{queue}/jobs', 'jobs', { path: { queue }, query: filter })
  }

  /** Cancels an unfinished job. If the job is running, its handler's signal aborts at the next renewal. */
  cancel(queue: string, id: string): Promise<JobSummary> {
    return this.#transport.call(
      'post',
      '/v1/queues/{queue}/jobs/{id}/cancel',
      { path: { queue, id } },
      this.#policy,
    )
  }

  /**
   * Returns a failed or cancelled job to its queue.
   * @throws ConflictError if the job is in another state
   */
  retry(queue: string, id: string): Promise<JobSummary> {
    return this.#transport.call(
      'post',
      '/v1/queues/{queue}/jobs/{id}/retry',
      { path: { queue, id } },
      this.#policy,
    )
  }

  /**
   * Polls until a job is completed, failed or cancelled, and returns it.
   * @throws WaitTimeoutError if the job is unfinished after `timeoutMs`
   */
  async waitFor(queue: string, id: string, options: WaitOptions = {}): Promise<Job> {
    rejectUnknownOptions(options, ['timeoutMs', 'signal'])
    const { timeoutMs = Number.POSITIVE_INFINITY, signal } = options
    const { runtime, closed } = this.#transport
    const deadlineMs = runtime.monotonicMs() + timeoutMs
    const path = { queue, id }
    for (let pollCount = 0; ; pollCount++) {
      const job = await this.#transport.call('get', '/v1/queues/{queue}/jobs/{id}', { path }, { signal })
      if (FINISHED_STATES.includes(job.state)) return job
      const remainingMs = deadlineMs - runtime.monotonicMs()
      if (remainingMs <= 0)
        throw new WaitTimeoutError(`job ${id} was still ${job.state} after ${timeoutMs} ms`)
      await sleep(runtime, Math.min(backoffMs(pollCount), remainingMs), signal, closed)
    }
  }

  /**
   * Starts a worker that passes the jobs and schedule runs of a queue to `handler`. A job can run more than once,
   * but the broker accepts only one result.
   */
  worker<Payload = unknown>(
    queue: string,
    handler: JobHandler<Payload>,
    options: WorkerOptions = {},
  ): Worker {
    const { stoppers } = this.#transport
    const stop = () => worker.stop({ timeoutMs: 0 })
    const worker: Worker = new Worker(this.#transport, queue, handler as JobHandler, options, () =>
      stoppers.delete(stop),
    )
    stoppers.add(stop)
    return worker
  }

  async #sendBatch(queue: string, jobs: string): Promise<EnqueuedJob[]> {
    const input = { path: { queue }, body: `{"jobs":${jobs}}` }
    return (await this.#transport.call('post', '/v1/queues/{queue}/job-batches', input, this.#policy)).jobs
  }
}

function encodeJob(payload: unknown, options: EnqueueOptions): string {
  rejectUnknownOptions(options, ['delayMs', 'priority', 'deduplicationId'])
  const { delayMs, priority, deduplicationId } = options
  const fields: RequestInput<Omit<NewJob, 'payload'>> = {
    delay_ms: delayMs,
    priority,
    deduplication_id: deduplicationId,
  }
  return toJsonWith('payload', payload, fields)
}
