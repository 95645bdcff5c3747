import { types } from 'node:util'
import { LeaseLostError, MillraceError, NonRetryableError, SnoozeError } from '../errors.ts'
import type { LeasedJob } from '../generated/models.ts'
import type { JobReport, JobReportResult } from '../generated/paths.ts'
import { Lease } from '../lease.ts'
import type { ClientTime } from '../time.ts'
import { toJobValue } from '../transport/encoding.ts'
import { describeFailure, toText } from './job-failure.ts'
import { type RunningJob, validPercent } from './running-job.ts'
import { isTracing, type JobSpan, startSpan } from './tracing.ts'

/** A serialized `JobReport`. If `freesSlot` is true, the worker can take another job in the same request. */
export interface EncodedReport {
  readonly json: string
  readonly freesSlot: boolean
}

/** The part of a worker that its attempts use. */
export interface AttemptContext {
  readonly time: ClientTime
  readonly queue: string
  readonly leaseMs: number
  /** False if the handler cannot access its second argument. */
  readonly needsSignal: boolean
  /** Sends a report, retrying through outages. Never rejects. */
  report(report: EncodedReport): Promise<JobReportResult>
  readResult(id: string, signal: AbortSignal): Promise<unknown>
  /** Counts a handler that has ignored its signal. Returns whether its slot is freed. */
  onHung(reason: string): boolean
  onHungReturned(): void
  /** Called once, after the outcome has been reported. `error` is the cause of a failure or a dropped result. */
  onReported(attempt: JobAttempt, outcome: AttemptOutcome, error: unknown): void
}

/** How an attempt at a job ended. `lost` means that the worker lost the lease, so the job can run again unless it is at-most-once. */
export type AttemptOutcome = 'completed' | 'failed' | 'cancelled' | 'snoozed' | 'released' | 'lost'

type ReportFields = Omit<JobReport, 'id' | 'token' | 'result'>

/** An outcome with its report. `result` is JSON text. */
interface Ending {
  readonly outcome: AttemptOutcome
  readonly fields: ReportFields
  readonly result?: string
  readonly error?: unknown
}

type Timer = ReturnType<ClientTime['setTimer']>

/** How long a handler has to end after its signal aborts. The broker allows 2 s after a timeout. */
export const GRACE_MS = 1_000
const PROGRESS_INTERVAL_MS = 1_000
const LOG_LENGTH_MAX = 4_000
const CONCURRENT_READS_MAX = 10
const COMPLETE = { action: 'complete' } as const
const SAFE_TO_REPEAT = { safe_to_repeat: true } as const

/** One attempt at a leased job: runs the handler, renews the lease, and reports exactly one outcome. */
export class JobAttempt {
  readonly job: LeasedJob
  readonly #context: AttemptContext
  readonly #leaseStartMs: number
  readonly #cancellation = new AbortController()
  #hasHandlerStarted = false
  #state: 'leased' | 'running' | 'hung' | 'ended' = 'leased'
  /** Why the signal was aborted. It replaces the handler's outcome, because the handler may return early. */
  #interruption: Ending | undefined
  #lease: Lease | undefined
  #span: JobSpan | null = null
  #reported: { progress?: number; log?: string } | undefined
  #hasUnsentProgress = false
  #progressTimer: Timer | undefined
  /** Ends the timeout, or the grace period after an interruption. */
  #deadlineTimer: Timer | undefined

  constructor(context: AttemptContext, job: LeasedJob, leaseStartMs: number) {
    this.#context = context
    this.job = job
    this.#leaseStartMs = leaseStartMs
  }

  async run(handler: (job: RunningJob, signal: AbortSignal) => unknown): Promise<void> {
    const { time, queue, needsSignal } = this.#context
    const { timeoutMs } = this.job
    this.#state = 'running'
    let ending: Ending
    try {
      if (isTracing()) this.#span = await startSpan(queue, { job: this.job })
      if (this.#interruption) throw this.#cancellation.signal.reason
      const signal = (needsSignal ? this.#cancellation.signal : undefined) as AbortSignal
      if (timeoutMs !== undefined) this.#deadlineTimer = time.setTimer(timeoutMs, () => this.#timeOut())
      const job = Object.assign(new JobFunctions(this), this.job)
      this.#hasHandlerStarted = true
      const result = await (this.#span ? this.#span.run(() => handler(job, signal)) : handler(job, signal))
      ending = completionOf(result)
    } catch (error) {
      ending = this.#interruption ?? endingOf(error)
    }
    this.#onReturned(this.#interruption ?? ending)
  }

  /** Starts to renew the lease. The worker delays this call, so that a short job needs no timer. */
  keepLease(): void {
    if (this.#state !== 'running') return
    this.#lease ??= new Lease({
      time: this.#context.time,
      durationMs: this.#context.leaseMs,
      startMs: this.#leaseStartMs,
      renew: () => this.#renew(),
      onLost: (cause) => this.#abandon(cause),
    })
  }

  /** Stops the handler, and returns the job to its queue. The broker fails an at-most-once job that has started. */
  release(): void {
    const outcome = this.job.atMostOnce && this.#hasHandlerStarted ? 'failed' : 'released'
    this.#interrupt(outcome, `job ${this.job.id} was released, because its worker stopped`, 'release')
  }

  setProgress(percent: number): void {
    if (!Number.isNaN(validPercent(percent)))
      this.#updateProgress({ progress: Math.min(Math.max(percent, 0), 100) })
  }

  log(line: string): void {
    const earlier = this.#reported?.log === undefined ? '' : `${this.#reported.log}\n`
    this.#updateProgress({ log: (earlier + toText(line)).slice(-LOG_LENGTH_MAX) })
  }

  async dependencyResults(): Promise<unknown[]> {
    const { dependsOn: ids = [] } = this.job
    const read = (id: string) => this.#context.readResult(id, this.#cancellation.signal)
    const results: unknown[] = []
    while (results.length < ids.length) {
      const nextIds = ids.slice(results.length, results.length + CONCURRENT_READS_MAX)
      results.push(...(await Promise.all(nextIds.map(read))))
    }
    return results
  }

  #updateProgress(change: { progress?: number; log?: string }): void {
    this.#reported = { ...this.#reported, ...change }
    this.#hasUnsentProgress = true
    this.#scheduleProgress()
  }

  /** Only one progress report is in flight, so that an older one cannot replace a newer one. */
  #scheduleProgress(): void {
    if (this.#state !== 'running' || !this.#hasUnsentProgress) return
    this.#progressTimer ??= this.#context.time.setTimer(PROGRESS_INTERVAL_MS, async () => {
      this.#hasUnsentProgress = false
      if (!(await this.#renew(this.#reported))) this.#abandon('the broker rejected its renewal')
      this.#progressTimer = undefined
      this.#scheduleProgress()
    })
  }

  async #renew(progress?: Pick<JobReport, 'progress' | 'log'>): Promise<boolean> {
    const { id, token } = this.job
    const json = JSON.stringify({ id, token, action: 'renew', ...progress } satisfies JobReport)
    const { status } = await this.#context.report({ json, freesSlot: false })
    if (status === 'stopping') this.#interrupt('cancelled', `job ${id} was cancelled`, 'fail', 'JobCancelled')
    return status !== 'lease-lost'
  }

  #timeOut(): void {
    const message = `job ${this.job.id} exceeded its timeout of ${this.job.timeoutMs} ms`
    this.#interrupt('failed', message, 'fail', 'JobTimeout')
  }

  #abandon(cause: string): void {
    this.#interrupt('lost', `lost the lease on job ${this.job.id}: ${cause}`, 'abandon')
  }

  /** Aborts the signal. The outcome is reported when the handler returns, or after the grace period. */
  #interrupt(
    outcome: AttemptOutcome,
    message: string,
    action: JobReport['action'],
    errorType?: string,
  ): void {
    if (this.#interruption !== undefined || this.#state === 'ended') return
    const error = new LeaseLostError(message)
    const details = errorType
      ? { error: message, error_type: errorType }
      : !this.#hasHandlerStarted && SAFE_TO_REPEAT
    const ending: Ending = {
      outcome,
      fields: { action, ...details },
      ...((errorType || outcome === 'failed') && { error }),
    }
    this.#interruption = ending
    if (this.#state === 'leased') {
      this.#onReturned(ending)
      return
    }
    this.#deadlineTimer?.cancel()
    this.#deadlineTimer = this.#context.time.setTimer(GRACE_MS, () => {
      this.#state = 'hung'
      void this.#report(ending, this.#context.onHung(message))
    })
    this.#cancellation.abort(error)
  }

  #onReturned(ending: Ending): void {
    if (this.#state === 'hung') this.#context.onHungReturned()
    else void this.#report(ending, true)
    this.#state = 'ended'
  }

  async #report(ending: Ending, freesSlot: boolean): Promise<void> {
    const { outcome, fields, error } = ending
    this.#lease?.close()
    this.#deadlineTimer?.cancel()
    this.#progressTimer?.cancel()
    const failure = outcome === 'lost' ? LEASE_LOST : fields.action === 'fail' ? fields : undefined
    this.#span?.end({ id: this.job.id, failure })
    this.#span = null
    const { status } = await this.#context.report({ json: this.#encode(ending), freesSlot })
    const dropped = status === 'result-dropped' ? new MillraceError(RESULT_DROPPED) : undefined
    this.#context.onReported(this, status === 'lease-lost' ? 'lost' : outcome, error ?? dropped)
  }

  #encode({ fields, result }: Ending): string {
    const { id, token } = this.job
    const progress = fields.action === 'release' ? undefined : this.#reported
    const others =
      fields === COMPLETE && progress === undefined
        ? '"action":"complete"}'
        : JSON.stringify({ ...fields, ...progress }).slice(1)
    return `{"id":${JSON.stringify(id)},"token":${token},${result ? `"result":${result},` : ''}${others}`
  }
}

const RESULT_DROPPED = "the result is too large for the broker or the queue: see the job's error"
const LEASE_LOST = { error: 'the worker lost the lease', error_type: 'LeaseExpired' }

/**
 * Returns the ending of a successful attempt. A result that cannot be sent does not fail it.
 * @throws NonRetryableError if the result is a generator, whose work has not run
 */
export function completionOf(result: unknown): Ending {
  if (typeof result === 'object' && types.isGeneratorObject(result))
    throw new NonRetryableError('the job handler returned a generator: run it, and return a value')
  try {
    return { outcome: 'completed', fields: COMPLETE, result: toJobValue('the result', result) }
  } catch (error) {
    return { outcome: 'completed', fields: { ...COMPLETE, error: describeFailure(error).error! }, error }
  }
}

function endingOf(error: unknown): Ending {
  // `instanceof` throws for a revoked Proxy.
  return !types.isProxy(error) && error instanceof SnoozeError
    ? { outcome: 'snoozed', fields: { action: 'release', delay_ms: error.delayMs, ...SAFE_TO_REPEAT } }
    : { outcome: 'failed', fields: { action: 'fail', ...describeFailure(error) }, error }
}

/** The functions of a `RunningJob`. As getters, they cost nothing until used, and the job stays cloneable. */
class JobFunctions {
  readonly #attempt: JobAttempt

  constructor(attempt: JobAttempt) {
    this.#attempt = attempt
  }

  get progress(): RunningJob['progress'] {
    return (percent) => this.#attempt.setProgress(percent)
  }

  get log(): RunningJob['log'] {
    return (line) => this.#attempt.log(line)
  }

  get dependencyResults(): RunningJob['dependencyResults'] {
    return () => this.#attempt.dependencyResults()
  }
}
