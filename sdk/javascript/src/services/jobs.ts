import { InvalidRequestError, NotFoundError, WaitTimeoutError } from '../errors.ts'
import type { EnqueuedJob, Job, JobSummary, ListedJob, NewJob, Retry } from '../generated/paths.ts'
import type { RequestInput } from '../http-client.ts'
import { backoffMs, sleep } from '../time.ts'
import { Batcher } from '../transport/batcher.ts'
import { toJobValue, toJson } from '../transport/encoding.ts'
import { rejectUnknownOptions } from '../transport/options.ts'
import { type Fence, isPermanent, type ListFilter, type Transport } from '../transport/transport.ts'
import { describeFailure } from './job-failure.ts'
import type { JobHandler, JobHandlers } from './job-handlers.ts'
import { isTracing, startSpan } from './tracing.ts'
import { Worker, type WorkerOptions } from './worker.ts'

/** The options of one job. */
export interface EnqueueOptions {
  /** The kind of job, such as `send-email`. A worker selects its handler by this name. */
  readonly name?: string | undefined
  /** How long to wait before a worker can take the job. Default: 0. */
  readonly delayMs?: number | undefined
  /** From 0 to 9. Workers receive jobs with a higher priority first. Default: 0. */
  readonly priority?: number | undefined
  /** If a job with this ID is unfinished or was enqueued recently, you get that job instead of a new one. */
  readonly deduplicationId?: string | undefined
  /** Replaces a job with the same `deduplicationId` that is not running, or runs after one that is. */
  readonly debounce?: boolean | undefined
  /** Overrides fields of the queue's retry policy, such as `{ attempts: 5, delay_ms: 1000 }`. */
  readonly retry?: RequestInput<Retry> | undefined
  /** Each attempt fails after this time. Default: the queue's `timeout_ms`. */
  readonly timeoutMs?: number | undefined
  /** A key such as a customer ID. Groups take turns, and the queue's group limits apply to each. */
  readonly group?: string | undefined
  /**
   * The IDs of jobs in the same queue that must complete first. In `enqueueMany`, `#N` names the earlier job with
   * index N.
   */
  readonly dependsOn?: readonly string[] | undefined
}

/** The payload type, and optionally the result type, of each queue. They are not checked at runtime. */
export type QueueTypes<Types> = {
  readonly [Name in keyof Types]: { readonly payload: unknown; readonly result?: unknown }
}
/** Allows any queue name, payload and result. */
export type UntypedQueues = Record<string, { readonly payload: unknown }>

type ResultOf<Type> = Type extends { readonly result: infer Result } ? Result : unknown
type TypedJob<Type extends { readonly payload: unknown }> = Job & {
  payload: Type['payload']
  result: ResultOf<Type> | null
}

interface WaitOptions {
  /** How long to wait for the job to finish. Default: no limit. */
  readonly timeoutMs?: number | undefined
  /** Cancels the wait, but not the job. */
  readonly signal?: AbortSignal | undefined
}

const FINISHED_STATES: readonly Job['state'][] = ['completed', 'failed', 'cancelled']

/** Enqueues, inspects and processes one-off jobs. Calls for an unknown queue throw `QueueNotFoundError`. */
export class Jobs<Types extends QueueTypes<Types> = UntypedQueues> {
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
  fencedBy(lock: Fence): Jobs<Types> {
    return new Jobs(this.#transport, lock)
  }

  /**
   * Adds a job with a JSON payload to a queue, and resolves once it is durable. Concurrent calls share a request
   * and keep their order, but an invalid job does not fail the others.
   * @throws PayloadTooLargeError if the payload exceeds 256 KiB as JSON
   * @throws QueueNotFoundError if the queue does not exist
   */
  async enqueue<Name extends keyof Types & string>(
    queue: Name,
    payload: Types[Name]['payload'],
    options?: EnqueueOptions,
  ): Promise<EnqueuedJob> {
    const json = encodeJob(payload, options)
    // The call may share a batch with others, so an index would name another caller's job.
    if (options?.dependsOn?.some?.((id) => /^#/.test(id)))
      throw new InvalidRequestError(
        "dependsOn needs job IDs: an index such as '#0' works only in enqueueMany",
      )
    if (!isTracing()) return await this.#enqueues.add(queue, { json })
    return await traceSend(queue, undefined, (addContext) =>
      this.#enqueues.add(queue, { json: addContext(json) }),
    )
  }

  /**
   * Adds up to 1,000 jobs to a queue atomically.
   * @throws PayloadTooLargeError if one payload exceeds 256 KiB as JSON, or all jobs together exceed 1 MiB
   */
  async enqueueMany<Name extends keyof Types & string>(
    queue: Name,
    jobs: readonly (EnqueueOptions & { readonly payload: Types[Name]['payload'] })[],
  ): Promise<EnqueuedJob[]> {
    if (!jobs.every((job) => 'payload' in Object(job)))
      throw new InvalidRequestError("each job must be an object such as { payload: 'hello' }")
    const encoded = jobs.map(({ payload, ...options }) => encodeJob(payload, options))
    if (jobs.length === 0) return []
    if (!isTracing()) return this.#sendBatch(queue, `[${encoded.join()}]`)
    return traceSend(queue, jobs.length, (addContext) =>
      this.#sendBatch(queue, `[${encoded.map(addContext).join()}]`),
    )
  }

  /**
   * Returns a job with its payload, result and attempts.
   * @throws NotFoundError if the job does not exist, or its retention has ended
   */
  get<Name extends keyof Types & string>(queue: Name, id: string): Promise<TypedJob<Types[Name]>>
  get(queue: string, id: string): Promise<Job> {
    return this.#transport.call('get', '/v1/queues/{queue}/jobs/{id}', { path: { queue, id } })
  }

  /** Yields the jobs of a queue that match a filter, newest first, with their payloads and last errors. */
  list<Name extends keyof Types & string>(
    queue: Name,
    filter: ListFilter<'/v1/queues/{queue}/jobs'> = {},
  ): AsyncGenerator<ListedJob & { payload: Types[Name]['payload'] }> {
    return this.#transport.list('/v1/queues/{queue}/jobs', 'jobs', { path: { queue }, query: filter })
  }

  /** Returns the latest job with a deduplication ID, or null. */
  async find<Name extends keyof Types & string>(
    queue: Name,
    deduplicationId: string,
  ): Promise<TypedJob<Types[Name]> | null> {
    for await (const { id } of this.list(queue, deduplicationFilter(deduplicationId))) {
      try {
        return await this.get(queue, id)
      } catch (error) {
        if (!(error instanceof NotFoundError)) throw error
      }
    }
    return null
  }

  /** Atomically cancels the unfinished jobs with a deduplication ID. Returns whether there were any. */
  async cancelByDeduplicationId(queue: keyof Types & string, deduplicationId: string): Promise<boolean> {
    const body = { action: 'cancel', ...deduplicationFilter(deduplicationId) } as const
    const input = { path: { queue }, body }
    const { changed } = await this.#transport.call('post', '/v1/queues/{queue}/job-actions', input, this.#policy)
    return changed > 0
  }

  /** Cancels an unfinished job. If the job is running, its handler's signal aborts at the next renewal. */
  cancel(queue: keyof Types & string, id: string): Promise<JobSummary> {
    return this.#change('cancel', queue, id)
  }

  /**
   * Returns a failed or cancelled job to its queue.
   * @throws ConflictError if the job is in another state
   */
  retry(queue: keyof Types & string, id: string): Promise<JobSummary> {
    return this.#change('retry', queue, id)
  }

  /**
   * Makes a delayed job available to workers now.
   * @throws ConflictError if the job is in another state
   */
  promote(queue: keyof Types & string, id: string): Promise<JobSummary> {
    return this.#change('promote', queue, id)
  }

  /**
   * Deletes a job. The unfinished jobs that depend on it fail.
   * @throws ConflictError if the job is running
   */
  async delete(queue: keyof Types & string, id: string): Promise<void> {
    await this.#transport.call(
      'delete',
      '/v1/queues/{queue}/jobs/{id}',
      { path: { queue, id } },
      this.#policy,
    )
  }

  /**
   * Polls until a job is completed, failed or cancelled, and returns it.
   * @throws WaitTimeoutError if the job is unfinished after `timeoutMs`
   */
  waitFor<Name extends keyof Types & string>(
    queue: Name,
    id: string,
    options?: WaitOptions,
  ): Promise<TypedJob<Types[Name]>>
  async waitFor(queue: string, id: string, options: WaitOptions = {}): Promise<Job> {
    rejectUnknownOptions(options, ['timeoutMs', 'signal'])
    const { timeoutMs = Number.POSITIVE_INFINITY, signal } = options
    const { runtime, closed } = this.#transport
    const deadlineMs = runtime.monotonicMs() + timeoutMs
    const path = { queue, id }
    for (let pollCount = 0; ; pollCount++) {
      const job = await this.#transport
        .call('get', '/v1/queues/{queue}/jobs/{id}', { path }, { signal, requiredField: 'state' })
        .catch((error: unknown) => {
          if (isPermanent(error) || signal?.aborted || runtime.monotonicMs() >= deadlineMs) throw error
          return null
        })
      if (job !== null && FINISHED_STATES.includes(job.state)) return job
      const remainingMs = Math.max(0, deadlineMs - runtime.monotonicMs())
      if (job !== null && remainingMs === 0)
        throw new WaitTimeoutError(`job ${id} was still ${job.state} after ${timeoutMs} ms`)
      await sleep(runtime, Math.min(backoffMs(pollCount), remainingMs), signal, closed)
    }
  }

  /**
   * Starts a worker. A single handler receives all jobs of the queue. With one handler per name, jobs with other
   * names wait for another worker. A job can run more than once, but the broker accepts only one result.
   */
  worker<Payload = unknown>(
    queue: string extends keyof Types ? string : never,
    handler: JobHandler<Payload> | JobHandlers<NoInfer<Payload>>,
    options?: WorkerOptions<Payload>,
  ): Worker
  /** Starts a worker for a queue whose payload and result types the client declares. */
  worker<Name extends keyof Types & string>(
    queue: Name,
    handler: JobHandler<Types[Name]['payload'], ResultOf<Types[Name]>> | JobHandlers<Types[Name]['payload'], ResultOf<Types[Name]>>,
    options?: WorkerOptions<Types[Name]['payload']>,
  ): Worker
  worker(queue: string, handler: JobHandler<never> | JobHandlers<never>, options: WorkerOptions<never> = {}): Worker {
    const { stoppers } = this.#transport
    const stop = () => worker.stop({ timeoutMs: 0 })
    const worker: Worker = new Worker(
      this.#transport,
      queue,
      handler as JobHandler | JobHandlers,
      options as WorkerOptions,
      () => stoppers.delete(stop),
    )
    stoppers.add(stop)
    return worker
  }

  #change(action: 'cancel' | 'retry' | 'promote', queue: string, id: string): Promise<JobSummary> {
    const input = { path: { queue, id } }
    return this.#transport.call('post', `/v1/queues/{queue}/jobs/{id}/${action}`, input, this.#policy)
  }

  async #sendBatch(queue: string, jobs: string): Promise<EnqueuedJob[]> {
    const input = { path: { queue }, body: `{"jobs":${jobs}}` }
    return (await this.#transport.call('post', '/v1/queues/{queue}/job-batches', input, this.#policy)).jobs
  }
}

/** An undefined ID would be omitted from the request, which would then select every job. */
function deduplicationFilter(id: string) {
  if (typeof id === 'string') return { deduplication_id: id }
  throw new InvalidRequestError(`the deduplication ID must be a string; got ${typeof id}`)
}

function encodeJob(payload: unknown, options: EnqueueOptions | undefined): string {
  const json = `{"payload":${toJobValue("the job's payload", payload)}}`
  if (options === undefined) return json
  rejectUnknownOptions(options, ['name', 'delayMs', 'priority', 'deduplicationId', 'debounce', 'retry', 'timeoutMs', 'group', 'dependsOn'])
  return withFields(json, {
    name: options.name,
    delay_ms: options.delayMs,
    priority: options.priority,
    deduplication_id: options.deduplicationId,
    debounce: options.debounce,
    retry: options.retry,
    timeout_ms: options.timeoutMs,
    group: options.group,
    depends_on: options.dependsOn,
  })
}

function withFields(json: string, fields: RequestInput<Omit<NewJob, 'payload'>>): string {
  const others = toJson('the job', fields)
  return others === '{}' ? json : `${others.slice(0, -1)},${json.slice(1)}`
}

/** Runs `send` in a producer span. `addContext` adds the span's trace context to a serialized job. */
async function traceSend<Result extends EnqueuedJob | EnqueuedJob[]>(
  queue: string,
  batchSize: number | undefined,
  send: (addContext: (json: string) => string) => Promise<Result>,
): Promise<Result> {
  const span = await startSpan(queue, { batchSize })
  const context = span?.traceContext() ?? {}
  try {
    const result = await send((json) => withFields(json, context))
    span?.end({ id: 'id' in result ? result.id : undefined })
    return result
  } catch (error) {
    span?.end({ failure: describeFailure(error) })
    throw error
  }
}
