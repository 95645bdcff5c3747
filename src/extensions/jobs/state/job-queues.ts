import { sumBy } from '../../../base/collections.ts'
import type { PageRequest } from '../../../base/page-collector.ts'
import { validateVersionCondition } from '../../../endpoint/version-condition.ts'
import {
  replyWith,
  type ServiceContext,
  type ValueWrite,
} from '../../../state-machine/service/service-machine.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { deduplicationHasher, holdsDeduplicationId } from './deduplication.ts'
import type {
  JobCommand,
  JobQuery,
  JobRejection,
  JobReply,
  JobSummary,
  NewJob,
  QueueState,
} from './job-commands.ts'
import { queueDenialReason } from './job-dead-letters.ts'
import type { JobDecision } from './job-decision.ts'
import {
  type DeduplicationHash,
  isFinished,
  isRunning,
  type Job,
  jobIdOf,
  outcomeKey,
  payloadKey,
  STATE_OF_STAGE,
  TAG_COUNT,
} from './job-row.ts'
import { JobTable } from './job-table.ts'
import { cancelLeaseTimer } from './leases/attempts.ts'
import type { QueueMaintenance } from './queue-maintenance.ts'
import { JOB_BYTES, jobEvents, type Queue, type QueueStore, queueBytes } from './queue-store.ts'
import { topicEffect } from './topic-effects.ts'

/** The jobs of further queues are reported as one sum per state, which bounds the time of a scrape. */
const METRIC_QUEUES_MAX = 500
const RESULT_DROPPED_ERROR =
  "the job completed, but its result was dropped because the queue had no disk space: shorten the queue's retention, add disk space or raise service.storage.bytes"

/** Handles the commands and queries with which clients manage queues, and add and inspect jobs. */
export class JobQueues {
  readonly #queues: QueueStore
  readonly #maintenance: QueueMaintenance
  /** The number of jobs added since this broker became the leader. */
  enqueuedCount = 0

  constructor(queues: QueueStore, maintenance: QueueMaintenance) {
    this.#queues = queues
    this.#maintenance = maintenance
  }

  decide(
    command: Exclude<JobCommand, { kind: 'poll' | 'withdraw' }>,
    requestId: number,
    context: ServiceContext,
  ): JobDecision {
    const queue = this.#queues.get(command.queue)
    if ('condition' in command && command.condition !== undefined) {
      const error = validateVersionCondition(command.condition, queue?.stored.version ?? null)
      if (error !== null) return replyWith(requestId, { kind: 'version-conflict', error })
    }
    if (command.kind === 'put-queue') return this.#put(queue, command, requestId, context)
    if (queue === undefined) return replyWith(requestId, queueNotFound(command.queue))
    if (command.kind === 'delete-queue') return this.#delete(queue, requestId, context)
    if (command.kind === 'enqueue') return this.#enqueue(queue, command.jobs, requestId, context)
    const job = queue.jobs.find(command.id)
    if (job === undefined) return replyWith(requestId, jobNotFound(command))
    const changed = command.kind === 'cancel-job' ? cancel(job, context.wallMs) : retry(job)
    if (typeof changed === 'string') {
      const detail = `job ${command.id} is ${STATE_OF_STAGE[job.stage]}: ${changed}`
      return replyWith(requestId, jobRejection('job-state-conflict', detail))
    }
    return replyWith(
      requestId,
      { kind: 'job-changed', job: summarize(queue, changed) },
      jobEvents(queue, [changed]),
    )
  }

  query(query: JobQuery, context: ServiceContext): JobReply {
    if (query.kind === 'list-queues') return this.#list(query.page, context)
    const queue = this.#queues.get(query.queue)
    if (queue === undefined) return queueNotFound(query.queue)
    if (query.kind === 'show-queue') return { kind: 'queue', state: describe(queue, context), isNew: false }
    if (query.kind === 'list-jobs') {
      const { jobs, next } = queue.jobs.page(query.state, query.after, query.limit)
      return { kind: 'jobs', jobs: jobs.map((job) => summarize(queue, job)), next }
    }
    const job = queue.jobs.find(query.id)
    if (job === undefined) return jobNotFound(query)
    const [outcome, none] = [context.readValue(outcomeKey(job)), { text: null }]
    const [result, error] = job.stage === 'completed' ? [outcome, none] : [none, outcome]
    return {
      kind: 'job',
      job: summarize(queue, job),
      payload: context.readValue(payloadKey(job)),
      result,
      error: job.isResultDropped ? { text: RESULT_DROPPED_ERROR } : error,
    }
  }

  /** Yields the number of jobs by queue and state. */
  *samples(): Generator<ServiceSample, void, undefined> {
    const queues = [...this.#queues.from()]
    const others = queues.splice(METRIC_QUEUES_MAX)
    for (const { stored, jobs } of queues)
      for (const [state, value] of Object.entries(jobs.countsByState()))
        yield { labels: { queue: stored.name, state }, value }
    const counts = others.map(({ jobs }) => jobs.countsByState())
    for (const state of Object.keys(counts[0] ?? {}) as (keyof (typeof counts)[number])[])
      yield { labels: { queue: '__other', state }, value: sumBy(counts, (count) => count[state]) }
  }

  #list({ prefix, after, limit }: PageRequest, context: ServiceContext): JobReply {
    const states: QueueState[] = []
    for (const queue of this.#queues.from(after > prefix ? after : prefix)) {
      if (!queue.stored.name.startsWith(prefix)) break
      if (states.length === limit) return { kind: 'queues', states, hasMore: true }
      if (queue.stored.name !== after) states.push(describe(queue, context))
    }
    return { kind: 'queues', states, hasMore: false }
  }

  #put(
    queue: Queue | undefined,
    { queue: name, settings, owner }: Extract<JobCommand, { kind: 'put-queue' }>,
    requestId: number,
    context: ServiceContext,
  ): JobDecision {
    const before = queue?.stored
    const isSame = before !== undefined && JSON.stringify(before.settings) === JSON.stringify(settings)
    const version = isSame ? before.version : context.uniqueId()
    const hashKey = before?.hashKey ?? context.uniqueId() + context.uniqueId()
    const stored = { name, settings, owner, version, hashKey }
    const state = describe({ stored, jobs: queue?.jobs ?? new JobTable() }, context)
    // The route has authorized the owner. If this broker's ACLs lag behind, dead letters wait.
    if (settings.dead_letter !== undefined && state.denial === null) {
      const effect = topicEffect(
        settings.dead_letter,
        { key: Buffer.from(name), value: null },
        owner,
        context,
      )
      if (typeof effect === 'string')
        return replyWith(requestId, jobRejection('invalid-target', `dead_letter of queue ${name}: ${effect}`))
    }
    const transferReason = queue && this.#queues.transferRejection(queue, stored)
    if (transferReason) {
      const detail = `cannot become the owner of queue ${name}: ${transferReason}: save it as its current owner`
      return replyWith(requestId, jobRejection('too-many-jobs', detail))
    }
    // A full queue accepts new settings, because a shorter retention frees memory.
    const addedBytes = queueBytes(stored) - (before === undefined ? 0 : 2 * queueBytes(before))
    const reason = this.#queues.memoryOf(stored).rejection(addedBytes)
    if (reason !== null) {
      const detail = `cannot save queue ${name}: ${reason}: delete unused queues`
      return replyWith(requestId, jobRejection('too-many-queues', detail))
    }
    return replyWith(requestId, { kind: 'queue', state, isNew: queue === undefined }, [
      { kind: 'queue-saved', queue: stored },
    ])
  }

  #delete(queue: Queue, requestId: number, context: ServiceContext): JobDecision {
    const { name } = queue.stored
    return {
      events: [{ kind: 'queue-deleted', queue: name }],
      replies: [{ requestId, reply: { kind: 'queue', state: describe(queue, context), isNew: false } }],
      timers: [this.#maintenance.stop(name), ...Array.from(queue.leases.keys(), cancelLeaseTimer)],
    }
  }

  #enqueue(
    queue: Queue,
    newJobs: readonly NewJob[],
    requestId: number,
    context: ServiceContext,
  ): JobDecision {
    const { stored } = queue
    const firstNumber = this.#queues.reserveNumbers(queue, newJobs.length)
    const hashOf = deduplicationHasher(stored.hashKey)
    const addedById = new Map<string, Job>()
    const added: Job[] = []
    /** Finished jobs whose deduplication ID passes to a new job. */
    const superseded: Job[] = []
    const values: ValueWrite[] = []
    const duplicates: number[] = []
    const ids = newJobs.map((newJob, index) => {
      const { deduplicationId: id, payload } = newJob
      const hash = id === undefined ? null : hashOf(id)
      const holder = hash && (addedById.get(id!) ?? queue.jobs.findByHash(hash))
      if (holder && holdsDeduplicationId(holder, stored.settings, context.wallMs)) {
        duplicates.push(index)
        return jobIdOf(holder)
      }
      if (holder) superseded.push({ ...holder, hash: null })
      const job = createJob(newJob, firstNumber + index, hash, context)
      if (id !== undefined) addedById.set(id, job)
      added.push(job)
      values.push({ key: payloadKey(job), text: payload })
      return jobIdOf(job)
    })
    const reason =
      this.#queues.memoryOf(stored).rejection(added.length * JOB_BYTES) ??
      this.#queues.diskOf(stored).rejection(sumBy(added, (job) => job.payloadBytes))
    if (reason !== null) {
      const detail = `cannot add jobs to queue ${stored.name}: ${reason}: wait for workers to finish jobs, or shorten the queue's retention`
      return replyWith(requestId, jobRejection('too-many-jobs', detail))
    }
    this.enqueuedCount += added.length
    const events = jobEvents(queue, [...superseded, ...added])
    return { events, values, replies: [{ requestId, reply: { kind: 'enqueued', ids, duplicates } }] }
  }
}

function createJob(
  { payload, delayMs = 0, priority = 0 }: NewJob,
  number: number,
  hash: DeduplicationHash | null,
  { wallMs, random }: ServiceContext,
): Job {
  return {
    number,
    tag: Math.floor(random() * TAG_COUNT),
    stage: delayMs > 0 ? 'delayed' : 'waiting',
    priority,
    attempt: 0,
    enqueuedMs: wallMs,
    atMs: wallMs + delayMs,
    payloadOffset: 0,
    payloadBytes: Buffer.byteLength(payload),
    outcomeOffset: 0,
    outcomeBytes: 0,
    isResultDropped: false,
    reportedToken: 0,
    hash,
  }
}

/** Returns the job after a cancellation, or why it cannot be cancelled. */
function cancel(job: Job, wallMs: number): Job | string {
  if (job.stage === 'cancelled') return job
  if (isFinished(job)) return 'only an unfinished job can be cancelled'
  return isRunning(job) ? { ...job, stage: 'stopping' } : { ...job, stage: 'cancelled', atMs: wallMs }
}

/** Returns the job with all of its attempts available again, or why it cannot be retried. */
function retry(job: Job): Job | string {
  if (!isFinished(job) || job.stage === 'completed') return 'only a failed or cancelled job can be retried'
  return { ...job, stage: 'waiting', attempt: 0 }
}

function describe(
  { stored, jobs }: Pick<Queue, 'stored' | 'jobs'>,
  { denialOf }: ServiceContext,
): QueueState {
  const { name, settings, owner, version } = stored
  return {
    name,
    settings,
    owner,
    version,
    counts: jobs.countsByState(),
    denial: queueDenialReason(stored, denialOf),
  }
}

function summarize({ leases }: Queue, job: Job): JobSummary {
  const { stage, priority, attempt, enqueuedMs, atMs } = job
  const id = jobIdOf(job)
  return {
    id,
    state: STATE_OF_STAGE[stage]!,
    priority,
    attempt,
    enqueuedMs,
    dueMs: stage === 'delayed' ? atMs : null,
    endedMs: isFinished(job) ? atMs : null,
    owner: leases.get(id)?.owner ?? null,
    isStopping: stage === 'stopping',
  }
}

export function jobRejection(reason: JobRejection, detail: string): JobReply {
  return { kind: 'job-rejected', reason, detail }
}

export function queueNotFound(name: string): JobReply {
  return jobRejection('queue-not-found', `queue ${name} does not exist: create it first`)
}

function jobNotFound({ queue, id }: { readonly queue: string; readonly id: string }): JobReply {
  return jobRejection(
    'job-not-found',
    `queue ${queue} has no job ${id}: the ID is wrong, or retention has removed the job`,
  )
}
