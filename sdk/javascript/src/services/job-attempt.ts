import { inspect } from 'node:util'
import { LeaseLostError, NonRetryableError } from '../errors.ts'
import type { JobReport, JobReportResult, LeasedJob } from '../generated/paths.ts'
import { Lease } from '../lease.ts'
import type { ClientTime } from '../time.ts'
import { toJsonWith } from '../transport/encoding.ts'

/** A serialized `JobReport`. If `freesSlot` is true, the worker can take another job in the same request. */
export interface EncodedReport {
  readonly json: string
  readonly freesSlot: boolean
}

/** The part of a worker that its attempts use. */
export interface AttemptContext {
  readonly time: ClientTime
  readonly leaseMs: number
  /** Sends a report, retrying through outages. Never rejects. */
  report(report: EncodedReport): Promise<JobReportResult>
}

/** How an attempt at a job ended. `lost` means that the broker did not confirm the worker's report. */
export type AttemptOutcome = 'completed' | 'failed' | 'cancelled' | 'released' | 'lost'

/** Keeps a report small. The broker truncates the error further. */
const ERROR_CHARACTERS_MAX = 10_000

/** One attempt at a leased job: runs the handler, renews the lease, and reports exactly one outcome. */
export class JobAttempt {
  readonly #context: AttemptContext
  readonly #job: LeasedJob
  readonly #lease: Lease
  readonly #cancellation = new AbortController()
  #isStopping = false
  #error: unknown
  #end: (outcome: AttemptOutcome, report: string) => void = () => {}
  /** Resolves when the outcome has been reported. */
  readonly reported: Promise<AttemptOutcome>

  constructor(context: AttemptContext, job: LeasedJob, leaseStartMs: number) {
    this.#context = context
    this.#job = job
    this.#lease = new Lease({
      time: context.time,
      durationMs: context.leaseMs,
      startMs: leaseStartMs,
      renew: () => this.#renew(),
      onLost: (cause) => this.#cancel(`lost the lease on job ${job.id}: ${cause}`),
    })
    this.reported = new Promise<[AttemptOutcome, string]>((resolve) => {
      this.#end = (...ending) => resolve(ending)
    }).then((ending) => this.#reportOutcome(...ending))
  }

  /** The cause of a failed attempt. The broker stores only its message, without the stack. */
  get error(): unknown {
    return this.#error
  }

  async run(handler: (job: LeasedJob, signal: AbortSignal) => unknown): Promise<void> {
    const { signal } = this.#cancellation
    const { id, token } = this.#job
    try {
      const result = await handler({ ...this.#job }, signal)
      // A cancelled handler may have returned early, so its result does not count.
      signal.throwIfAborted()
      this.#end(
        'completed',
        toJsonWith('result', result, { id, token, action: 'complete' } satisfies JobReport),
      )
    } catch (error) {
      this.#end(
        this.#isStopping ? 'cancelled' : 'failed',
        this.#recordFailure(signal.aborted ? signal.reason : error),
      )
    }
  }

  /** Cancels the handler without waiting for it, and returns the job to its queue. */
  release(): void {
    this.#end('released', this.#encode({ action: 'release' }))
    this.#cancel(`job ${this.#job.id} was released, because its worker stopped`)
  }

  async #renew(): Promise<boolean> {
    const { status } = await this.#context.report({
      json: this.#encode({ action: 'renew' }),
      freesSlot: false,
    })
    this.#isStopping ||= status === 'stopping'
    if (this.#isStopping) this.#cancel(`job ${this.#job.id} was cancelled`)
    return status !== 'lease-lost'
  }

  async #reportOutcome(outcome: AttemptOutcome, json: string): Promise<AttemptOutcome> {
    this.#lease.close()
    const { status } = await this.#context.report({ json, freesSlot: true })
    if (status !== 'result-too-large') return status === 'lease-lost' ? 'lost' : outcome
    const failure = this.#recordFailure("the job's result is too large or nested too deeply")
    await this.#context.report({ json: failure, freesSlot: false })
    return 'failed'
  }

  #cancel(message: string): void {
    this.#cancellation.abort(new LeaseLostError(message))
  }

  /** Stores the cause of a failure, and returns its report. */
  #recordFailure(thrown: unknown): string {
    this.#error = thrown
    const text = thrown instanceof Error || typeof thrown === 'string' ? String(thrown) : inspect(thrown)
    const retryable = !(thrown instanceof NonRetryableError)
    return this.#encode({ action: 'fail', error: text.slice(0, ERROR_CHARACTERS_MAX), retryable })
  }

  #encode(fields: Omit<JobReport, 'id' | 'token'>): string {
    return JSON.stringify({ id: this.#job.id, token: this.#job.token, ...fields })
  }
}
