import { InvalidRequestError, NotFoundError, WaitTimeoutError } from '../errors.ts'
import type {
  BulkJobAction,
  BulkJobResult,
  EnqueuedJob,
  Job,
  JobSummary,
  ListedJob,
  Retry,
} from '../generated/models.ts'
import type { AsJson } from '../json-types.ts'
import { backoffMs, sleep } from '../time.ts'
import { Batcher } from '../transport/batcher.ts'
import { scopedKey, toJobValue, toJson } from '../transport/encoding.ts'
import {
  type IdempotencyOption,
  type Key,
  keyText,
  rejectEmptyFilters,
  rejectExtraOptions,
  rejectUnknownOptions,
} from '../transport/options.ts'
import { type Input, toWire, wholeMs } from '../transport/spelling.ts'
import { type Fence, isPermanent, type ListFilter, type Transport } from '../transport/transport.ts'
import type { JobHandler, JobHandlers } from './job-handlers.ts'
import { guardResult } from './job-result.ts'
import { isTracing, traceSend } from './tracing.ts'
import { Worker, type WorkerOptions } from './worker.ts'

/** The options of one job. */
export interface JobOptions {
  /** The kind of job, such as `send-email`. A worker selects its handler by this name. */
  readonly name?: string | undefined
  /** How long to wait before a worker can take the job. A fraction is rounded up, and a negative delay counts as 0. Default: 0. */
  readonly delayMs?: number | undefined
  /** When a worker can take the job, instead of `delayMs`. A string is an RFC 3339 timestamp. */
  readonly runAt?: Date | string | undefined
  /** From -255 to 255. Workers receive jobs with a higher priority first. Default: 0. */
  readonly priority?: number | undefined
  /** If a job with this ID and `name` is unfinished, you get that job instead of a new one. See also `idempotencyKey`. */
  readonly deduplicationId?: Key | undefined
  /** Replaces a job with the same `name` and `deduplicationId` that is not running, or runs after one that is. */
  readonly debounce?: boolean | undefined
  /** Overrides fields of the queue's retry policy, such as `{ attempts: 5, delayMs: 1000 }`. */
  readonly retry?: Input<Retry> | undefined
  /** Never starts the handler twice, even after a crash. It sets `{ attempts: 1, stalls: 0 }` in `retry`. */
  readonly atMostOnce?: boolean | undefined
  /** Each attempt fails after this time. Default: the queue's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** A key such as a customer ID. Groups take turns, and the queue's group limits apply to each. */
  readonly group?: Key | undefined
  /**
   * The IDs of jobs in the same queue that must complete first. In `enqueueMany`, `#N` names the earlier job with
   * index N.
   */
  readonly dependsOn?: readonly string[] | undefined
}

/** The options of `jobs.enqueue`. */
export type EnqueueOptions = JobOptions & IdempotencyOption

export const JOB_OPTIONS = [
  'name',
  'delayMs',
  'runAt',
  'priority',
  'deduplicationId',
  'debounce',
  'retry',
  'atMostOnce',
  'timeoutMs',
  'group',
  'dependsOn',
] as const
const ENQUEUE_OPTIONS = [...JOB_OPTIONS, 'idempotencyKey'] as const
const BATCH_FIELDS = [...JOB_OPTIONS, 'payload'] as const

/** The payload type, and optionally the result type, of each queue. They are not checked at runtime. */
export type QueueTypes<Types> = {
  readonly [Name in keyof Types]: { readonly payload: unknown; readonly result?: unknown }
}
/** Allows any queue name, payload and result. */
export type UntypedQueues = Record<string, { readonly payload: unknown }>

type ResultOf<Type> = Type extends { readonly result: infer Result } ? Result : unknown
type TypedJob<Type extends { readonly payload: unknown }> = Job & {
  payload: AsJson<Type['payload']>
  /** Reading it throws `ResultDroppedError` if the job completed, but its result could not be stored. */
  result: AsJson<ResultOf<Type>> | null
}

interface WaitOptions {
  /** How long to wait for the job to finish. Default: no limit. */
  readonly timeoutMs?: number | undefined
  /** Cancels the wait, but not the job. */
  readonly signal?: AbortSignal | undefined
}

interface LookupOptions {
  /** The name of the job, or `''` for a job without one. Default: any name. */
  readonly name?: string | undefined
}

/**
 * The conditions that select the jobs of a bulk action, all of which must hold. `{}` selects all jobs. With `dryRun`,
 * the action only counts.
 */
export type JobFilter = Input<Omit<BulkJobAction, 'action' | 'cursor'>>

/** The outcome of a bulk action. */
export interface BulkResult {
  readonly changed: number
  /** The number of selected jobs whose state did not allow the action. */
  readonly skipped: number
  /** Only for a dry run. Add it to the filter to change at most the jobs that were counted. */
  readonly selection?: string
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
      send: async (queue, jobs, items) =>
        items.length > 1 ? this.#sendBatch(queue, jobs) : [await this.#sendOne(queue, items[0]!.json)],
    })
  }

  /** Returns these calls with a lock's fencing token. A change throws `ConflictError` if the token is stale. */
  fencedBy(lock: Fence, ...extra: []): Jobs<Types> {
    rejectExtraOptions(extra)
    return new Jobs(this.#transport, lock)
  }

  /**
   * Adds a job with a JSON payload to a queue, and resolves once it is durable. Concurrent calls share a request
   * and keep their order, but an invalid job does not fail the others. A call with an idempotency key is sent alone.
   * @throws PayloadTooLargeError if the payload exceeds `service.value.bytes.max` (16 MiB by default)
   * @throws QueueNotFoundError if the queue does not exist
   */
  async enqueue<Name extends keyof Types & string>(
    queue: Name,
    payload: Types[Name]['payload'],
    options?: EnqueueOptions,
  ): Promise<EnqueuedJob> {
    if (options !== undefined) rejectUnknownOptions(options, ENQUEUE_OPTIONS)
    const json = encodeSingleJob(payload, options)
    const key = scopedKey('job', queue, options?.idempotencyKey)
    if (key === undefined && !isTracing()) return await this.#enqueues.add(queue, { json })
    return await traceSend(queue, (context) => {
      const traced = withFields(json, context)
      return key === undefined
        ? this.#enqueues.add(queue, { json: traced })
        : this.#sendOne(queue, traced, key)
    })
  }

  /**
   * Adds up to 1,000 jobs to a queue atomically.
   * @throws PayloadTooLargeError if the payloads together exceed `service.value.bytes.max` (16 MiB by default)
   */
  async enqueueMany<Name extends keyof Types & string>(
    queue: Name,
    jobs: readonly (JobOptions & { readonly payload: Types[Name]['payload'] })[],
    options: IdempotencyOption = {},
  ): Promise<EnqueuedJob[]> {
    if (!jobs.every((job) => 'payload' in Object(job)))
      throw new InvalidRequestError("each job must be an object such as { payload: 'hello' }")
    rejectUnknownOptions(options, ['idempotencyKey'])
    for (const job of jobs) rejectUnknownOptions(job, BATCH_FIELDS)
    const key = scopedKey('job', queue, options.idempotencyKey)
    const encoded = jobs.map((job) => encodeJob(job.payload, job))
    if (jobs.length === 0) return []
    const send = (context?: object) =>
      this.#sendBatch(queue, `[${encoded.map((json) => withFields(json, context)).join()}]`, key)
    return traceSend(queue, send, jobs.length)
  }

  /**
   * Returns a job with its payload, result and attempts.
   * @throws NotFoundError if the job does not exist, or its retention has ended
   */
  get<Name extends keyof Types & string>(queue: Name, id: string): Promise<TypedJob<Types[Name]>>
  get(queue: string, id: string, ...extra: []): Promise<Job> {
    const input = { path: { queue, id }, extra }
    return this.#transport.request('get /v1/queues/{queue}/jobs/{id}', input).then(guardResult)
  }

  /** Yields the jobs of a queue that match a filter, newest first, with their payloads and last errors. */
  list<Name extends keyof Types & string>(
    queue: Name,
    filter?: ListFilter<'/v1/queues/{queue}/jobs'>,
  ): AsyncGenerator<ListedJob & { payload: AsJson<Types[Name]['payload']> }>
  list(queue: string, filter: ListFilter<'/v1/queues/{queue}/jobs'> = {}): AsyncGenerator<ListedJob> {
    return this.#transport.list('/v1/queues/{queue}/jobs', 'jobs', { path: { queue }, query: filter })
  }

  /** Returns the latest job with a deduplication ID, or null. */
  async find<Name extends keyof Types & string>(
    queue: Name,
    deduplicationId: Key,
    options: LookupOptions = {},
  ): Promise<TypedJob<Types[Name]> | null> {
    for await (const { id } of this.list(queue, deduplicationFilter(deduplicationId, options))) {
      try {
        return await this.get(queue, id)
      } catch (error) {
        if (!(error instanceof NotFoundError)) throw error
      }
    }
    return null
  }

  /** Atomically cancels the unfinished jobs with a deduplication ID. Returns whether there were any. */
  async cancelByDeduplicationId(
    queue: keyof Types & string,
    deduplicationId: Key,
    options: LookupOptions = {},
  ): Promise<boolean> {
    return (
      (await this.#changeMany('cancel', queue, deduplicationFilter(deduplicationId, options))).changed > 0
    )
  }

  /** Cancels an unfinished job. If the job is running, its handler's signal aborts at the next renewal. */
  cancel(queue: keyof Types & string, id: string, ...extra: []): Promise<JobSummary> {
    const input = { path: { queue, id }, extra }
    return this.#transport.request('post /v1/queues/{queue}/jobs/{id}/cancel', input, this.#policy)
  }

  /**
   * Returns a failed or cancelled job to its queue.
   * @throws ConflictError if the job is in another state
   */
  retry(queue: keyof Types & string, id: string, ...extra: []): Promise<JobSummary> {
    const input = { path: { queue, id }, extra }
    return this.#transport.request('post /v1/queues/{queue}/jobs/{id}/retry', input, this.#policy)
  }

  /**
   * Makes a delayed job available to workers now.
   * @throws ConflictError if the job is in another state
   */
  promote(queue: keyof Types & string, id: string, ...extra: []): Promise<JobSummary> {
    const input = { path: { queue, id }, extra }
    return this.#transport.request('post /v1/queues/{queue}/jobs/{id}/promote', input, this.#policy)
  }

  /**
   * Deletes a job, even a running one. The unfinished jobs that depend on it fail.
   * @throws ConflictError if an unfinished job needs its result
   */
  async delete(queue: keyof Types & string, id: string, ...extra: []): Promise<void> {
    await this.#transport.request(
      'delete /v1/queues/{queue}/jobs/{id}',
      { path: { queue, id }, extra },
      this.#policy,
    )
  }

  /** Returns the failed jobs that match a filter to their queue. With `state: 'cancelled'`, it selects those instead. */
  retryMany(queue: keyof Types & string, filter: JobFilter, ...extra: []): Promise<BulkResult> {
    return this.#changeMany('retry', queue, filter, extra)
  }

  /** Cancels the unfinished jobs that match a filter. */
  cancelMany(queue: keyof Types & string, filter: JobFilter, ...extra: []): Promise<BulkResult> {
    return this.#changeMany('cancel', queue, filter, extra)
  }

  /** Makes the delayed jobs that match a filter available to workers now. */
  promoteMany(queue: keyof Types & string, filter: JobFilter, ...extra: []): Promise<BulkResult> {
    return this.#changeMany('promote', queue, filter, extra)
  }

  /** Deletes the jobs that match a filter. Without a `state`, that includes waiting and running jobs. */
  deleteMany(queue: keyof Types & string, filter: JobFilter, ...extra: []): Promise<BulkResult> {
    return this.#changeMany('delete', queue, filter, extra)
  }

  /**
   * Polls until a job is completed, failed or cancelled, and returns it. For 10 s after the job's end, that works even
   * if retention has removed it.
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
    const input = { path: { queue, id }, query: { includeExpired: true } }
    for (let pollCount = 0; ; pollCount++) {
      const job = await this.#transport
        .request('get /v1/queues/{queue}/jobs/{id}', input, { signal, requiredField: 'state' })
        .catch((error: unknown) => {
          if (isPermanent(error) || signal?.aborted || runtime.monotonicMs() >= deadlineMs) throw error
          return null
        })
      if (job !== null && FINISHED_STATES.includes(job.state)) return guardResult(job)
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
    handler:
      | JobHandler<Types[Name]['payload'], ResultOf<Types[Name]>>
      | JobHandlers<Types[Name]['payload'], ResultOf<Types[Name]>>,
    options?: WorkerOptions<Types[Name]['payload']>,
  ): Worker
  worker(
    queue: string,
    handler: JobHandler<never> | JobHandlers<never>,
    options: WorkerOptions<never> = {},
  ): Worker {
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

  /** Runs the steps of a bulk action, each of which is atomic. Jobs that are enqueued meanwhile are not selected. */
  async #changeMany(
    action: BulkJobAction['action'],
    queue: string,
    filter: JobFilter,
    extra: readonly unknown[] = [],
  ): Promise<BulkResult> {
    rejectLooseFilter(filter)
    const total: { changed: number; skipped: number; selection?: string } = { changed: 0, skipped: 0 }
    for (let cursor: string | null = ''; cursor !== null; ) {
      const step: BulkJobResult = await this.#transport.request(
        'post /v1/queues/{queue}/job-actions',
        { path: { queue }, body: { ...filter, action, cursor }, extra },
        this.#policy,
      )
      total.changed += step.changed
      total.skipped += step.skipped
      if (step.selection !== undefined) total.selection ??= step.selection
      cursor = step.next
    }
    return total
  }

  #sendOne(queue: string, body: string, idempotencyKey?: string): Promise<EnqueuedJob> {
    const policy = { fence: this.#policy.fence, idempotencyKey }
    return this.#transport.call('post', '/v1/queues/{queue}/jobs', { path: { queue }, body }, policy)
  }

  async #sendBatch(queue: string, jobs: string, idempotencyKey?: string): Promise<EnqueuedJob[]> {
    const input = { path: { queue }, body: `{"jobs":${jobs}}` }
    const policy = { fence: this.#policy.fence, idempotencyKey }
    return (await this.#transport.call('post', '/v1/queues/{queue}/job-batches', input, policy)).jobs
  }
}

/** Rejects a filter of which JSON would lose a part, because the rest would select more jobs. */
function rejectLooseFilter(filter: JobFilter): void {
  // Jest runs tests with its own `Object`, so a plain object is one whose prototype has none.
  if (
    typeof filter !== 'object' ||
    !filter ||
    Object.getPrototypeOf(Object.getPrototypeOf(filter) ?? Object.prototype)
  )
    throw new InvalidRequestError(
      "a bulk action needs a plain object as its filter, such as { state: 'failed' }, or {} for all jobs",
    )
  rejectEmptyFilters(filter)
}

/** An undefined ID would be omitted from the request, which would then select every job. */
function deduplicationFilter(id: Key, options: LookupOptions) {
  rejectUnknownOptions(options, ['name'])
  if (typeof keyText(id) === 'string') return { deduplicationId: id, ...options }
  throw new InvalidRequestError(`the deduplication ID must be a string or an integer; got ${typeof id}`)
}

/** Serializes a job that may share a batch with others, in which an index would name another caller's job. */
export function encodeSingleJob(payload: unknown, options: JobOptions | undefined): string {
  if (options?.dependsOn?.some?.((id) => /^#/.test(id)))
    throw new InvalidRequestError("dependsOn needs job IDs: an index such as '#0' works only in enqueueMany")
  return encodeJob(payload, options)
}

function encodeJob(payload: unknown, options: JobOptions | undefined): string {
  const json = `{"payload":${toJobValue("the job's payload", payload)}}`
  if (options === undefined) return json
  const { delayMs, retry } = expandAtMostOnce(options)
  return withFields(json, {
    name: options.name,
    delay_ms: wholeMs('delay_ms', delayMs),
    run_at: options.runAt,
    priority: options.priority,
    deduplication_id: keyText(options.deduplicationId),
    debounce: options.debounce,
    retry: retry && toWire({ $ref: 'Retry' }, retry),
    timeout_ms: wholeMs('timeout_ms', options.timeoutMs),
    group: keyText(options.group),
    depends_on: options.dependsOn,
  })
}

/** Replaces the shorthand `atMostOnce` with the retry policy that it stands for. */
export function expandAtMostOnce<Options extends Pick<JobOptions, 'retry' | 'atMostOnce'>>({
  atMostOnce,
  ...others
}: Options) {
  return atMostOnce ? { ...others, retry: { ...others.retry, attempts: 1, stalls: 0 } } : others
}

/** Adds fields to a serialized object that is not empty. */
export function withFields(json: string, fields: object | undefined): string {
  const others = fields === undefined ? '{}' : toJson('the job', fields)
  return others === '{}' ? json : `${others.slice(0, -1)},${json.slice(1)}`
}
