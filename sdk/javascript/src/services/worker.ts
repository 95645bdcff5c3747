import { types } from 'node:util'
import { HungHandlerError, LeaseLostError, UnavailableError } from '../errors.ts'
import type { LeasedJob } from '../generated/models.ts'
import type { JobReportResult, LeasedJobs, NextJobsRequest } from '../generated/paths.ts'
import type { RequestInput } from '../http-client.ts'
import type { AsJson } from '../json-types.ts'
import { DEFAULT_LEASE_MS, leaseTiming } from '../lease.ts'
import { backoffMs, sleep } from '../time.ts'
import { BATCH_ITEMS_MAX, Batcher } from '../transport/batcher.ts'
import { logError, logWarning, processName, uniqueId } from '../transport/node-runtime.ts'
import { rejectUnknownOptions, validInteger } from '../transport/options.ts'
import { fromWire } from '../transport/spelling.ts'
import { isPermanent, LONG_POLL_MS_MAX, type Transport } from '../transport/transport.ts'
import {
  type AttemptContext,
  type AttemptOutcome,
  type EncodedReport,
  GRACE_MS,
  JobAttempt,
} from './job-attempt.ts'
import { describeFailure } from './job-failure.ts'
import { combineHandlers, type JobHandler, type JobHandlers, type JobHook } from './job-handlers.ts'
import { guardResult } from './job-result.ts'

/** The options of a job worker. */
export interface WorkerOptions<Payload = unknown> {
  /** The maximum number of jobs that run at the same time. Default: 1. */
  readonly concurrency?: number | undefined
  /** How long a job stays leased to a crashed worker, from 1 s to 1 day. Default: 30 s. */
  readonly leaseMs?: number | undefined
  /** A unique name for this process, shown with its jobs. Default: host name, process ID and a random suffix. */
  readonly owner?: string | undefined
  /** Wraps each handler. If it throws after the handler has succeeded, the job still completes. */
  readonly around?: JobHook<Payload> | undefined
  /**
   * Receives the first error of each outage, during which the worker keeps retrying, and a `HungHandlerError` for
   * each handler that ignores its signal. Default: log it to stderr.
   */
  readonly onError?: ((error: unknown) => void) | undefined
  /**
   * Called after each attempt is reported, with the error if it failed or its result could not be sent. Default:
   * log a job's final failure with `console.error`, and an attempt that will be retried with `console.warn`.
   */
  readonly onOutcome?:
    | ((job: LeasedJob & { payload: AsJson<Payload> }, outcome: AttemptOutcome, error?: unknown) => void)
    | undefined
}

const DEFAULT_STOP_TIMEOUT_MS = 30_000
const DAY_MS = 86_400_000
/** A worker frees the slots of this many hung handlers, or of `concurrency` if that is more. */
const TOLERATED_HUNG_MIN = 10
/** The fraction of its lease after which a running job gets a renewal timer. */
const SHORT_JOB_FRACTION = 1 / 50

/** A running job worker. It renews the leases of its jobs, and retries through outages of any length. */
export class Worker {
  /**
   * Resolves when the worker has stopped. Rejects if a wrong credential, a missing permission or an unknown queue
   * stopped it. If you do not handle that rejection, Node.js ends the process.
   */
  readonly done: Promise<void>
  readonly #transport: Transport
  readonly #path: { readonly queue: string }
  readonly #handler: JobHandler
  readonly #names: string[] | undefined
  readonly #owner: string
  readonly #onError: (error: unknown) => void
  readonly #onOutcome: NonNullable<WorkerOptions['onOutcome']>
  readonly #context: AttemptContext
  readonly #timing: ReturnType<typeof leaseTiming>
  readonly #attempts = new Set<JobAttempt>()
  /** Aborts when the worker must take no more jobs. */
  readonly #stopping = new AbortController()
  /** Aborts when the worker no longer waits for handlers or retries reports. */
  readonly #abandoned = new AbortController()
  /** The slots that neither hold a job nor are reserved by a request for jobs. */
  #freeSlotCount: number
  readonly #concurrency: number
  /** The number of hung handlers, minus the tolerated number. If positive, that many occupy a slot. */
  #excessHungCount: number
  #shortJobTimer: { cancel(): void } | undefined
  #wake = (): void => {}
  #isInOutage = false
  #fatalError: unknown

  constructor(
    transport: Transport,
    queue: string,
    handlers: JobHandler | JobHandlers,
    options: WorkerOptions,
    onStopped: () => void,
  ) {
    const { handler, names, needsSignal } = combineHandlers(handlers, options.around)
    rejectUnknownOptions(options, ['concurrency', 'leaseMs', 'owner', 'around', 'onError', 'onOutcome'])
    const { runtime } = transport
    const leaseMs = validInteger('leaseMs', options.leaseMs ?? DEFAULT_LEASE_MS, 1_000, DAY_MS)
    const reports = new Batcher<JobReportResult, EncodedReport>({
      runtime,
      inFlightMax: 2,
      send: (_, json, items) => this.#sendReports(json, items),
    })
    this.#transport = transport
    this.#path = { queue }
    this.#handler = handler
    this.#names = names
    this.#owner = options.owner ?? processName()
    this.#onError = options.onError ?? ((error) => logWorkerError(queue, error))
    this.#onOutcome = options.onOutcome ?? logFailure
    this.#context = {
      time: runtime,
      queue,
      leaseMs,
      needsSignal,
      report: (report) => reports.add(queue, report),
      readResult: async (id, signal) =>
        guardResult(
          await transport.request('get /v1/queues/{queue}/jobs/{id}', { path: { queue, id } }, { signal }),
        ).result,
      onHung: (reason) => this.#onHung(reason),
      onHungReturned: () => this.#freeSlots(this.#excessHungCount-- > 0 ? 1 : 0),
      onReported: (attempt, outcome, error) => {
        this.#attempts.delete(attempt)
        if (this.#attempts.size === 0) this.#wake()
        this.#notify(attempt.job, outcome, error)
      },
    }
    this.#timing = leaseTiming(leaseMs)
    this.#concurrency = validInteger('concurrency', options.concurrency ?? 1, 1)
    this.#freeSlotCount = this.#concurrency
    this.#excessHungCount = -Math.max(TOLERATED_HUNG_MIN, this.#concurrency)
    this.done = this.#run().finally(onStopped)
  }

  /**
   * Stops taking jobs, and waits for the running ones. After `timeoutMs` (default: 30 s), aborts their signals,
   * waits up to 1 s more, and returns them to the queue without using an attempt. An at-most-once job fails instead.
   * Only a wrong option rejects.
   */
  async stop(options: { readonly timeoutMs?: number | undefined } = {}): Promise<void> {
    rejectUnknownOptions(options, ['timeoutMs'])
    const { timeoutMs = DEFAULT_STOP_TIMEOUT_MS } = options
    this.#stopTaking()
    const timer = this.#transport.runtime.setTimer(timeoutMs, () => this.#abandon())
    await this.done.catch(() => {})
    timer.cancel()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #run(): Promise<void> {
    // A report in flight can still add jobs, but its own attempt stays in the set until then.
    while (!this.#stopping.signal.aborted || this.#attempts.size > 0) {
      if (this.#freeSlotCount > 0 && !this.#stopping.signal.aborted) await this.#poll()
      else
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
    }
    this.#shortJobTimer?.cancel()
    if (this.#fatalError !== undefined) throw this.#fatalError
  }

  /** Long-polls for jobs to fill the free slots. A busy worker gets its jobs through `#sendReports` instead. */
  async #poll(): Promise<void> {
    const slotCount = Math.min(this.#freeSlotCount, BATCH_ITEMS_MAX)
    this.#freeSlotCount -= slotCount
    const request = this.#takeRequest(slotCount)
    const take = (waitMs: number, signal?: AbortSignal) => {
      const input = { path: this.#path, body: { ...request, wait_ms: waitMs } }
      return this.#transport.call('post', '/v1/queues/{queue}/take', input, {
        ...this.#policy(),
        waitMs,
        signal,
      })
    }
    // A lease counts from the start of the poll, so a longer wait could deliver one that is nearly lost.
    const waitMs = Math.floor(Math.min(this.#timing.renewAfterMs, LONG_POLL_MS_MAX))
    const { signal } = this.#stopping
    // An aborted poll may have leased jobs. Repeating it returns them, so that they can be released.
    const recover = (error: unknown) => (error === signal.reason ? take(0) : Promise.reject(error))
    await this.#fillSlots(slotCount, signal, () => take(waitMs, signal).catch(recover))
  }

  /** Sends reports, and takes a job for each slot that they free. */
  async #sendReports(json: string, reports: readonly EncodedReport[]): Promise<readonly JobReportResult[]> {
    const slotCount = reports.filter(({ freesSlot }) => freesSlot).length
    const mustTake = slotCount > 0 && !this.#stopping.signal.aborted
    const take = mustTake ? `,"take":${JSON.stringify(this.#takeRequest(slotCount))}` : ''
    const input = { path: this.#path, body: `{"reports":${json}${take}}` }
    const response = await this.#fillSlots(slotCount, this.#abandoned.signal, () =>
      this.#transport.call('post', '/v1/queues/{queue}/reports', input, this.#policy()),
    )
    return response?.results ?? reports.map(() => ({ status: 'lease-lost' }))
  }

  /**
   * Repeats a request until it succeeds, starts the jobs in its response, and frees the rest of its reserved
   * slots. Returns null if the request fails after `giveUp` has aborted.
   */
  async #fillSlots<Response extends LeasedJobs>(
    slotCount: number,
    giveUp: AbortSignal,
    send: () => Promise<Response>,
  ): Promise<Response | null> {
    const { time, leaseMs } = this.#context
    for (let retryCount = 0; ; retryCount++) {
      const sentMs = time.monotonicMs()
      try {
        const response = await send()
        this.#isInOutage = false
        // After a failover or a pause, too little of the leases may be left. Repeating the request renews them.
        if (response.jobs.length > 0 && time.monotonicMs() - sentMs > leaseMs / 2 && !giveUp.aborted) continue
        for (const job of response.jobs) this.#start(fromWire(job), sentMs)
        this.#freeSlots(slotCount - response.jobs.length)
        return response
      } catch (error) {
        this.#handleFailure(error)
        if (giveUp.aborted) return null
        await sleep(time, backoffMs(retryCount, this.#timing.retryDelayMs), giveUp)
      }
    }
  }

  #start(job: LeasedJob, leaseStartMs: number): void {
    const attempt = new JobAttempt(this.#context, job, leaseStartMs)
    this.#attempts.add(attempt)
    this.#shortJobTimer ??= this.#context.time.setTimer(this.#context.leaseMs * SHORT_JOB_FRACTION, () => {
      this.#shortJobTimer = undefined
      for (const running of this.#attempts) running.keepLease()
    })
    if (this.#stopping.signal.aborted) attempt.release()
    else void attempt.run(this.#handler)
  }

  /** An error in the callback would end the process, and repeat the finished jobs that are not yet reported. */
  #notify(job: LeasedJob, outcome: AttemptOutcome, error: unknown): void {
    try {
      const returned: unknown = this.#onOutcome(job, outcome, error)
      if (types.isPromise(returned)) returned.catch(logCallbackError)
    } catch (thrown) {
      logCallbackError(thrown)
    }
  }

  #freeSlots(count: number): void {
    this.#freeSlotCount += count
    if (count > 0) this.#wake()
  }

  #onHung(reason: string): boolean {
    const freesSlot = ++this.#excessHungCount <= 0
    const blocksWorker = this.#excessHungCount === this.#concurrency
    const effect = blocksWorker
      ? 'hung handlers occupy all slots, so the worker cannot take jobs and must be restarted'
      : `${freesSlot ? 'its slot was freed' : 'it keeps its slot'}; make the handler end when its signal aborts`
    const message = `${reason}, but its handler was still running ${GRACE_MS} ms later: ${effect}`
    queueMicrotask(() => this.#onError(new HungHandlerError(message, blocksWorker)))
    return freesSlot
  }

  #handleFailure(error: unknown): void {
    if (isPermanent(error)) {
      this.#fatalError ??= error
      this.#abandon()
    } else if (!this.#isInOutage) {
      this.#isInOutage = true
      // Deferred, so that a callback that throws cannot break the retry loop.
      queueMicrotask(() => this.#onError(error))
    }
  }

  #stopTaking(): void {
    this.#stopping.abort()
    this.#wake()
  }

  #abandon(): void {
    this.#stopTaking()
    this.#abandoned.abort()
    for (const attempt of this.#attempts) attempt.release()
  }

  #takeRequest(slotCount: number): RequestInput<NextJobsRequest> {
    return {
      request_id: uniqueId(),
      owner: this.#owner,
      names: this.#names,
      lease_ms: this.#context.leaseMs,
      max_jobs: slotCount,
    }
  }

  #policy() {
    return {
      resend: 'as-is',
      isUrgent: true,
      requiredField: 'jobs',
      attemptTimeoutMs: this.#timing.attemptTimeoutMs,
    } as const
  }
}

function logWorkerError(queue: string, error: unknown): void {
  if (error instanceof HungHandlerError) logError(`a handler for queue ${queue} is hung`, error.message)
  // A broker restart is routine, and its stack trace shows nothing of the application.
  else
    logError(
      `the worker for queue ${queue} will retry`,
      error instanceof UnavailableError ? error.message : error,
    )
}

function logCallbackError(error: unknown): void {
  logError('the onOutcome callback failed', error)
}

function logFailure(job: LeasedJob, outcome: AttemptOutcome, error?: unknown): void {
  const { id, attempt, lastAttempt, atMostOnce } = job
  if (outcome === 'failed' && !lastAttempt && describeFailure(error).retryable !== false)
    logWarning(`attempt ${attempt} of job ${id} failed, and will be retried`, error)
  else if (outcome === 'failed') logError(`attempt ${attempt} of job ${id} failed permanently`, error)
  else if (outcome === 'lost' && atMostOnce)
    logError(
      `job ${id} failed, because it may not start again`,
      error ?? new LeaseLostError('the worker lost its lease'),
    )
  else if (outcome === 'completed' && error) logError(`job ${id} completed without its result`, error)
}
