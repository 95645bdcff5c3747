import type { ServiceContext, ValueText, ValueWrite } from '../../../state-machine/service/service-machine.ts'
import { valueBytesOf } from '../../../state-machine/service/values/value-block.ts'
import type { RequestReply } from '../../../state-machine/state-machine.ts'
import { type AttemptValue, encodeAttemptValues, VALUE_MEMORY_BYTES } from './attempt-index.ts'
import type { JobDependencies } from './dependencies/dependency-index.ts'
import type { JobReply } from './job-commands.ts'
import type { JobDecision } from './job-decision.ts'
import {
  encodeJobs,
  exclusiveScheduleOf,
  isFinished,
  type Job,
  jobIdOf,
  jobNumberOfId,
  STATE_OF_STAGE,
  type Stage,
  unblocked,
} from './job-row.ts'
import {
  type AttemptError,
  type AttemptRecord,
  encodeValue,
  HISTORY_ATTEMPTS_MAX,
  nextSequence,
  progressKey,
  recordKey,
  type ValueContent,
  withBody,
} from './job-values.ts'
import { SHORT_ERROR_LENGTH } from './leases/attempts.ts'
import type { Lease } from './leases/lease-index.ts'
import type { JobsEvent, Queue } from './queue-store.ts'
import { reportChanges } from './scheduled/run-reports.ts'

/** An attempt's record up to this length is stored as it is, even in a full queue. */
const SHORT_RECORD_LENGTH = 250

/** The text of an attempt's record, and the inputs that can differ within one step. */
interface EncodedRecord extends Pick<AttemptRecord, 'attempt' | 'outcome'> {
  readonly lease: Lease | undefined
  readonly error: AttemptError | null
  readonly header: string
}

/** Collects the changes that one step makes to the jobs of a queue. Its lookups include those changes. */
export class JobChanges {
  readonly queue: Queue
  readonly wallMs: number
  readonly values: ValueWrite[] = []
  readonly #context: ServiceContext
  /** The errors to report to the scheduler, by job number. */
  readonly #runErrors = new Map<number, string | undefined>()
  readonly #jobs = new Map<number, Job>()
  readonly #attempts: AttemptValue[] = []
  readonly #dependencies: JobDependencies[] = []
  /** Jobs that were leased together mostly end with equal records, which are then encoded once. */
  #lastRecord: EncodedRecord | null = null
  #storedBytes = 0

  constructor(queue: Queue, context: ServiceContext) {
    this.queue = queue
    this.wallMs = context.wallMs
    this.#context = context
  }

  get size(): number {
    return this.#jobs.size
  }

  /** Returns whether the histories of the jobs must stop growing. The values of this step count too. */
  isFull(): boolean {
    return this.queue.isFull(this.#attempts.length * VALUE_MEMORY_BYTES, this.#storedBytes)
  }

  get(number: number): Job | undefined {
    return this.#jobs.get(number) ?? this.queue.jobs.get(number)
  }

  /** Returns the job with an ID from a client, unless it was removed. */
  find(id: string): Job | undefined {
    const job = this.get(jobNumberOfId(id))
    return job !== undefined && STATE_OF_STAGE[job.stage] !== null && jobIdOf(job) === id ? job : undefined
  }

  stageOf(number: number): Stage {
    return this.#jobs.get(number)?.stage ?? this.queue.jobs.stageOf(number)
  }

  /** Stores a job. If it ends, the job that was debounced behind it becomes available. */
  set(job: Job): void {
    this.#jobs.set(job.number, job)
    if (job.hash === null || !isFinished(job) || this.queue.jobs.count('debounced') === 0) return
    for (const next of this.withSameHash(job))
      if (next.stage === 'debounced' && next.number > job.number) this.set(unblocked(next, this.wallMs))
  }

  /** Returns the other jobs with a job's name and deduplication ID, without those that this step adds. */
  withSameHash({ hash, nameId, number }: Job): Job[] {
    const jobs = hash === null ? [] : this.queue.jobs.findByHash(hash, nameId)
    return jobs.filter((job) => job.number !== number).map((job) => this.get(job.number)!)
  }

  /** Returns whether the retry of a finished job would break the overlap policy of its schedule. */
  wouldOverlap(job: Job): boolean {
    const schedule = exclusiveScheduleOf(job)
    const isOpen = (other: Job) => exclusiveScheduleOf(other) === schedule && !isFinished(other)
    return (
      schedule !== 0 && (this.queue.jobs.busySchedules.has(schedule) || [...this.#jobs.values()].some(isOpen))
    )
  }

  /** Ends a job in a finished stage. */
  finish(job: Job, stage: 'completed' | 'failed' | 'handled' | 'cancelled'): void {
    const state = STATE_OF_STAGE[stage]
    const hasDeadLetter = state === 'failed' && this.queue.stored.settings.dead_letter !== undefined
    this.countOutcome(job, state)
    // A job that this one was debounced behind must not be retried, even after retention has removed this one.
    if (job.hash !== null && state !== 'cancelled' && !job.isScheduled)
      for (const older of this.withSameHash(job))
        if (older.number < job.number) this.#jobs.set(older.number, { ...older, isSuperseded: true })
    job.stage = hasDeadLetter ? 'dead-lettering' : stage
    job.atMs = this.wallMs
    this.set(job)
  }

  /** Adds an outcome to the metrics and the history of the queue. */
  countOutcome({ nameId }: Job, outcome: 'completed' | 'failed' | 'cancelled' | 'retried'): void {
    const { stats, jobs } = this.queue
    stats.counts[outcome]++
    if (outcome === 'cancelled') return
    stats.history.add(outcome, 1, this.wallMs)
    jobs.names.get(nameId).totals[outcome]++
  }

  dependenciesOf(number: number): readonly number[] {
    const changed = this.#dependencies.findLast(([dependent]) => dependent === number)
    return changed?.[1] ?? this.queue.jobs.dependencies.dependenciesOf(number)
  }

  setDependencies(dependent: number, dependencies: readonly number[]): void {
    this.#dependencies.push([dependent, dependencies])
  }

  /**
   * Stores the record of the attempt that held `lease`, and removes the oldest one from a full history. In a full
   * queue, it is shortened and replaces the previous record. Without a lease, the record explains why the job did
   * not start. Changes `job`, which you must then pass to `set` or `finish`.
   */
  addRecord(
    job: Job,
    lease: Lease | undefined,
    outcome: AttemptRecord['outcome'],
    error: AttemptError | null,
    result: ValueText = '',
  ): void {
    const { wallMs: endedMs, queue } = this
    const { owner = '', startedMs = endedMs } = lease ?? {}
    if (lease !== undefined) {
      const runSeconds = Math.max(0, endedMs - startedMs) / 1_000
      queue.stats.runTime.record(runSeconds)
      queue.jobs.names.get(job.nameId).totals.runSeconds += runSeconds
    }
    const { attempt } = job
    let last = this.#lastRecord
    if (
      !last ||
      last.lease !== lease ||
      last.attempt !== attempt ||
      last.outcome !== outcome ||
      last.error !== error
    ) {
      const header = this.#encodeRecord({ attempt, owner, startedMs, endedMs, outcome, ...error })
      last = this.#lastRecord = { lease, attempt, outcome, error, header }
    }
    this.store(recordKey(job, 0), withBody(last.header, result), error)
    if (job.isScheduled) this.#runErrors.set(job.number, error?.error)
    if (job.sequence >= HISTORY_ATTEMPTS_MAX) this.#removeRecord(job, HISTORY_ATTEMPTS_MAX)
    if (job.sequence > 0 && this.isFull()) this.#removeRecord(job, 1)
    job.sequence = nextSequence(job)
  }

  #encodeRecord(record: AttemptRecord): string {
    const header = encodeValue(record)
    return header.length > SHORT_RECORD_LENGTH && this.isFull() ? encodeValue(shorten(record)) : header
  }

  #removeRecord(job: Job, age: number): void {
    this.store(recordKey(job, age), '')
    this.store(progressKey(job, age), '')
  }

  /** Stores a value of an attempt. An empty text removes the value. */
  store(key: number, content: string | ValueContent, error: AttemptError | null = null): void {
    const value = typeof content === 'string' ? { key, text: content } : { key, ...content }
    const errorHash = error === null ? 0 : this.queue.hasher.errorType(error.errorType)
    const messageHash = error === null ? 0 : this.queue.hasher.errorMessage(error.errorType, error.error)
    const bytes = valueBytesOf(value)
    this.#storedBytes += bytes
    this.#attempts.push({ key, offset: 0, bytes, errorHash, messageHash })
    if (bytes > 0) this.values.push(value)
  }

  /** Returns the step that stores the changes, with `replies`. */
  toDecision(replies: readonly RequestReply<JobReply>[] = []): Omit<JobDecision, 'next'> {
    if (this.#jobs.size + this.#dependencies.length === 0) return { events: [], replies }
    const jobs = [...this.#jobs.values()]
    const event: JobsEvent = { kind: 'jobs', queue: this.queue.stored.name, rows: encodeJobs(jobs) }
    if (this.#attempts.length > 0) event.attempts = encodeAttemptValues(this.#attempts)
    if (this.#dependencies.length > 0) event.dependencies = this.#dependencies
    const errorOf = ({ number }: Job) => ({ error: this.#runErrors.get(number) })
    const effects = reportChanges(this.queue, jobs, errorOf, this.#context)
    return { events: [event], replies, values: this.values, effects }
  }
}

/** Drops a record's stack and cause. Other text is cut to printable ASCII, which takes one byte per character. */
function shorten({ errorStack: _stack, errorCause: _cause, ...record }: AttemptRecord): AttemptRecord {
  const cut = (text: string) => text.slice(0, SHORT_ERROR_LENGTH).replace(/[^ -~]/g, '?')
  const { owner, error, errorType } = record
  return { ...record, owner: cut(owner), error: error && cut(error), errorType: errorType && cut(errorType) }
}
