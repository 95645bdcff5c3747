import { sumBy } from '../../../base/collections.ts'
import { replyWith, type ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { valueBytesOf } from '../../../state-machine/service/values/value-block.ts'
import { priorityError, YEAR_MS } from '../queue-settings.ts'
import { hashOfRunKey } from '../run-messages.ts'
import { holdsDeduplicationId } from './deduplication.ts'
import { DEPENDENCY_BYTES } from './dependencies/dependency-index.ts'
import { JobChanges } from './job-changes.ts'
import type { JobReply, NewJob } from './job-commands.ts'
import type { JobDecision } from './job-decision.ts'
import { jobRejection } from './job-rejections.ts'
import {
  isFinished,
  isRunning,
  type Job,
  jobIdOf,
  jobNumberOfId,
  STATE_OF_STAGE,
  TAG_COUNT,
} from './job-row.ts'
import { FIRST_RECORD_BYTES, HASH_BYTES, JOB_BYTES } from './job-table.ts'
import { encodeValue, payloadKey, type ValueContent, withBody } from './job-values.ts'
import { GROUP_BYTES, GROUPS_MAX } from './limits/job-groups.ts'
import {
  type Queue,
  type QueueEvent,
  type QueueStore,
  TEXT_TABLES,
  type TextTableName,
} from './queue-store.ts'
import { TEXTS_MAX } from './text-table.ts'

/** Adds all of the jobs to a queue, or none of them. */
export function enqueueJobs(
  store: QueueStore,
  queue: Queue,
  newJobs: readonly NewJob[],
  requestId: number,
  context: ServiceContext,
): JobDecision {
  const tooLate = newJobs.find(({ runAtMs = 0 }) => runAtMs > context.wallMs + YEAR_MS)
  if (tooLate) {
    const detail = `run_at is ${Math.ceil((tooLate.runAtMs! - context.wallMs) / 86_400_000)} days ahead, but the maximum is 366: use a schedule`
    return replyWith(requestId, jobRejection('bad-request', detail))
  }
  const texts = planTexts(queue, newJobs)
  if ('kind' in texts) return replyWith(requestId, texts)
  const batch = new EnqueueBatch(queue, texts, store.reserveNumbers(queue, newJobs.length), context)
  for (const newJob of newJobs) {
    const rejection = batch.add(newJob)
    if (rejection !== null) return replyWith(requestId, rejection)
  }
  const { added, ids, duplicates } = batch
  const otherBytes = texts.addedBytes + batch.dependencyCount * DEPENDENCY_BYTES
  const rejection = added.length === 0 ? null : capacityRejection(store, queue, added, otherBytes)
  if (rejection !== null) return replyWith(requestId, rejection)
  queue.stats.counts.enqueued += ids.length - duplicates.length
  queue.stats.history.add('enqueued', ids.length - duplicates.length, context.wallMs)
  const reply = { kind: 'enqueued', ids, duplicates } as const
  if (added.length === 0) return replyWith(requestId, reply)
  const decision = batch.changes.toDecision([{ requestId, reply }])
  return texts.events.length === 0 ? decision : { ...decision, events: [...texts.events, ...decision.events] }
}

/** Stages the jobs of one request in order, so that each can duplicate, replace or depend on an earlier one. */
class EnqueueBatch {
  readonly changes: JobChanges
  /** The jobs to store. Their payloads have the same indexes in `changes.values`. */
  readonly added: Job[] = []
  /** The ID to return for each job of the request so far. */
  readonly ids: string[] = []
  /** The indexes in `ids` of the jobs that got the ID of an existing job. */
  readonly duplicates: number[] = []
  dependencyCount = 0
  readonly #texts: PlannedTexts
  readonly #firstNumber: number
  readonly #context: ServiceContext
  /** By name and deduplication ID, the latest job of this request. It hides those in the queue. */
  readonly #addedById = new Map<string, Job[]>()

  constructor(queue: Queue, texts: PlannedTexts, firstNumber: number, context: ServiceContext) {
    this.changes = new JobChanges(queue, context)
    this.#texts = texts
    this.#firstNumber = firstNumber
    this.#context = context
  }

  /** Stages the next job of the request, or returns why the whole request is rejected. */
  add(newJob: NewJob): JobReply | null {
    const error = priorityError(newJob, this.#context.featureLevel)
    if (error !== null) return jobRejection('bad-request', error)
    const { changes, ids } = this
    const { queue } = changes
    const { deduplicationId: id, debounces = false } = newJob
    const index = ids.length
    const texts = this.#texts
    const hash = id === undefined ? null : queue.hasher.deduplicationId(id)
    const nameId = texts.names?.get(TEXT_OF.names(newJob)) ?? 0
    const holders =
      hash === null ? [] : (this.#addedById.get(`${nameId} ${id}`) ?? queue.jobs.findByHash(hash, nameId))
    const holder = findHolder(holders, newJob, changes)
    if (holder && !debounces) {
      this.duplicates.push(index)
      ids.push(jobIdOf(holder))
      return null
    }
    const dependsOn = newJob.dependsOn?.length ? resolveIds(newJob.dependsOn, ids, changes) : undefined
    if (typeof dependsOn === 'string') return jobRejection('invalid-dependency', dependsOn)
    const text = payloadText(newJob, holder && !isRunning(holder) ? this.#dependenciesOf(holder) : dependsOn)
    const number = this.#firstNumber + index
    const fresh = createJob(queue, newJob, { number, nameId, hash, text, texts }, this.#context)
    const job = holder ? debounce(fresh, holder) : fresh
    if (job.number === number) this.#releaseDeduplicationId(holders, holder, debounces)
    else this.duplicates.push(index)
    this.#store(job, text, holder)
    if (dependsOn) {
      changes.setDependencies(job.number, dependsOn.map(jobNumberOfId))
      this.dependencyCount += dependsOn.length
    }
    if (id !== undefined) this.#addedById.set(`${nameId} ${id}`, [job])
    ids.push(jobIdOf(job))
    return null
  }

  /** Returns the IDs of a job's dependencies, oldest first, for the job that replaces it. */
  #dependenciesOf({ number }: Job): string[] | undefined {
    const jobs = this.changes
      .dependenciesOf(number)
      .toSorted((a, b) => a - b)
      .flatMap((each) => this.changes.get(each) ?? [])
    return jobs.length === 0 ? undefined : jobs.map(jobIdOf)
  }

  /** Takes a new job's deduplication ID from the older jobs, except for the running one that the new job follows. */
  #releaseDeduplicationId(holders: readonly Job[], running: Job | undefined, isSuperseded: boolean): void {
    const { changes } = this
    for (const other of holders)
      if (other !== running)
        changes.set({ ...(changes.get(other.number) ?? other), hash: null, isSuperseded })
  }

  #store(job: Job, text: ValueContent, holder: Job | undefined): void {
    this.changes.set(job)
    // A batch stores only a job's last payload. A checkpoint would copy that once for each earlier one.
    const earlier = holder ? this.added.indexOf(holder) : -1
    const slot = earlier < 0 ? this.added.length : earlier
    this.added[slot] = job
    this.changes.values[slot] = { key: payloadKey(job), ...text }
  }
}

/** Returns the job that a new job with the same name and deduplication ID duplicates, replaces or follows. */
function findHolder(
  jobs: readonly Job[],
  { debounces }: NewJob,
  { queue, wallMs }: JobChanges,
): Job | undefined {
  return jobs.findLast((job) =>
    debounces ? !isFinished(job) : holdsDeduplicationId(job, queue.stored.settings, wallMs),
  )
}

/** A replaced job keeps its ID, history and dependencies, so clients and jobs that wait for it get the new result. */
function debounce(job: Job, holder: Job): Job {
  if (isRunning(holder)) return { ...job, stage: 'debounced' }
  const { number, tag, sequence, reportedToken, stage } = holder
  return {
    ...job,
    number,
    tag,
    sequence,
    reportedToken,
    stage: STATE_OF_STAGE[stage] === 'blocked' ? stage : job.stage,
  }
}

/** The numbers for the names and retry policies of new jobs, and the events that define them. */
interface PlannedTexts extends Partial<Record<TextTableName, Map<string, number>>> {
  readonly events: QueueEvent[]
  addedBytes: number
}

const TEXT_OF = {
  names: ({ name }: NewJob) => name ?? '',
  retries: ({ retry }: NewJob) => (retry ? JSON.stringify(retry, Object.keys(retry).sort()) : ''),
}

function planTexts({ jobs, stored }: Queue, newJobs: readonly NewJob[]): PlannedTexts | JobReply {
  const texts: PlannedTexts = { events: [], addedBytes: 0 }
  for (const table of TEXT_TABLES) {
    if (!newJobs.some(TEXT_OF[table])) continue
    const plan = jobs[table].plan(newJobs.map(TEXT_OF[table]))
    if (plan === null) {
      const advice =
        table === 'names' ? 'names: put IDs into the payload, not the name' : 'retry policies: use fewer'
      return jobRejection(
        'too-many-names',
        `cannot add jobs to queue ${stored.name}: its jobs, including finished ones, can have at most ${TEXTS_MAX} different ${advice}`,
      )
    }
    texts[table] = plan.ids
    texts.addedBytes += plan.addedBytes
    const definitions = Array.from(plan.ids, ([text, id]) => [id, text] as const)
    if (plan.addedBytes > 0) texts.events.push({ kind: 'texts', queue: stored.name, table, definitions })
  }
  return texts
}

/** Returns the distinct IDs of a job's dependencies, or an error. `earlier` has the IDs of the batch so far. */
function resolveIds(
  references: readonly string[],
  earlier: readonly string[],
  changes: JobChanges,
): string[] | string {
  const ids = new Set<string>()
  for (const reference of references) {
    const id = /^#\d+$/.test(reference) ? earlier[Number(reference.slice(1))] : reference
    if (id === undefined)
      return `job #${earlier.length} of the request cannot depend on ${reference}: to prevent cycles, a job can depend only on earlier jobs`
    const expired = changes.queue.jobs.find(id, true)
    // The next sweep pins the job for its new dependent.
    if (expired?.stage === 'expired-completed' && changes.stageOf(expired.number) === expired.stage)
      changes.set({ ...changes.get(expired.number)!, stage: 'completed' })
    if (changes.find(id) === undefined)
      return `cannot depend on job ${id}: queue ${changes.queue.stored.name} has no such job, or retention has removed it`
    ids.add(id)
  }
  return [...ids]
}

function payloadText(job: NewJob, dependsOn: readonly string[] | undefined): ValueContent {
  const { deduplicationId, group, traceparent, tracestate, run } = job
  const hasHeader = (deduplicationId ?? group ?? dependsOn ?? traceparent ?? run) !== undefined
  const header = hasHeader ? { deduplicationId, group, dependsOn, traceparent, tracestate, run } : null
  return withBody(encodeValue(header), job.payload)
}

function createJob(
  { hasher }: Queue,
  newJob: NewJob,
  {
    number,
    nameId,
    hash,
    text,
    texts,
  }: Pick<Job, 'number' | 'nameId' | 'hash'> & { text: ValueContent; texts: PlannedTexts },
  { wallMs, random }: ServiceContext,
): Job {
  const { runAtMs, priority = 0, timeoutMs = 0, group, dependsOn, runKey } = newJob
  const delayMs = runAtMs === undefined ? (newJob.delayMs ?? 0) : Math.max(0, runAtMs - wallMs)
  return {
    number,
    tag: Math.floor(random() * TAG_COUNT),
    stage: dependsOn?.length ? 'blocked' : delayMs > 0 ? 'delayed' : 'waiting',
    priority,
    nameId,
    retryId: texts.retries?.get(TEXT_OF.retries(newJob)) ?? 0,
    isScheduled: runKey !== undefined,
    isIsolated: false,
    isSuperseded: false,
    isAtMostOnce: false,
    isReceived: false,
    isReleased: false,
    isResultDropped: false,
    attempt: 0,
    enqueuedMs: wallMs,
    atMs: wallMs + delayMs,
    payloadOffset: 0,
    payloadBytes: valueBytesOf(text),
    group: hasher.group(group),
    timeoutMs,
    // An absolute time stays as it is if the clock steps back.
    delayMs: runAtMs !== undefined && delayMs > 0 ? YEAR_MS : delayMs,
    stallCount: 0,
    sequence: 0,
    reportedToken: 0,
    hash: runKey === undefined ? hash : hashOfRunKey(runKey),
  }
}

function capacityRejection(
  store: QueueStore,
  queue: Queue,
  added: readonly Job[],
  otherBytes: number,
): JobReply | null {
  const { stored, jobs } = queue
  const newGroups = new Set(added.map(({ group }) => group).filter((group) => jobs.groups.isNew(group)))
  if (newGroups.size > 0 && jobs.groups.size + newGroups.size > GROUPS_MAX) {
    const detail = `cannot add jobs to queue ${stored.name}: at most ${GROUPS_MAX} groups can have unfinished jobs: wait for workers to finish jobs, or use fewer groups`
    return jobRejection('too-many-groups', detail)
  }
  const rowBytes = sumBy(added, ({ hash }) => (hash === null ? JOB_BYTES : JOB_BYTES + HASH_BYTES))
  const reason =
    store
      .memoryOf(stored)
      .rejection(rowBytes + newGroups.size * GROUP_BYTES + otherBytes + jobs.lastErrorBytes) ??
    store.diskOf(stored).rejection(sumBy(added, (job) => job.payloadBytes + FIRST_RECORD_BYTES))
  if (reason === null) return null
  const windowAdvice = queue.rates.group_rate_limit ? ' or the window of its group_rate_limit' : ''
  const { failed } = jobs.countsByState()
  const failedAdvice = failed === 0 ? '' : `retry or delete its failed jobs (${failed}), `
  const detail = `cannot add jobs to queue ${stored.name}: ${reason}: ${failedAdvice}wait for workers to finish jobs, or shorten the queue's retention${windowAdvice}`
  return jobRejection('too-many-jobs', detail)
}
