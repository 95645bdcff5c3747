import { sumBy } from '../../../base/collections.ts'
import { replyWith, type ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { holdsDeduplicationId } from './deduplication.ts'
import { DEPENDENCY_BYTES } from './dependencies/dependency-index.ts'
import { JobChanges } from './job-changes.ts'
import type { JobReply, NewJob } from './job-commands.ts'
import type { JobDecision } from './job-decision.ts'
import { jobRejection } from './job-rejections.ts'
import { type DeduplicationHash, type Job, jobIdOf, jobNumberOfId, TAG_COUNT } from './job-row.ts'
import { HASH_BYTES, JOB_BYTES } from './job-table.ts'
import { encodeValue, payloadKey } from './job-values.ts'
import { GROUP_BYTES, GROUPS_MAX } from './limits/job-groups.ts'
import type { Queue, QueueStore } from './queue-store.ts'

/** Adds all of the jobs to a queue, or none of them. */
export function enqueueJobs(
  store: QueueStore,
  queue: Queue,
  newJobs: readonly NewJob[],
  requestId: number,
  context: ServiceContext,
): JobDecision {
  const changes = new JobChanges(queue, context.wallMs)
  const firstNumber = store.reserveNumbers(queue, newJobs.length)
  const addedById = new Map<string, Job>()
  const added: Job[] = []
  const ids: string[] = []
  const duplicates: number[] = []
  let dependencyCount = 0
  for (const [index, newJob] of newJobs.entries()) {
    const { deduplicationId: id } = newJob
    const hash = id === undefined ? null : queue.hasher.deduplicationId(id)
    const holder = hash && (addedById.get(id!) ?? queue.jobs.findByHash(hash))
    if (holder && holdsDeduplicationId(holder, queue.stored.settings, context.wallMs)) {
      duplicates.push(index)
      ids.push(jobIdOf(holder))
      continue
    }
    if (holder) changes.set({ ...holder, hash: null })
    const dependsOn = newJob.dependsOn?.length ? resolveIds(newJob.dependsOn, ids, changes) : undefined
    if (typeof dependsOn === 'string')
      return replyWith(requestId, jobRejection('invalid-dependency', dependsOn))
    const job = addJob(changes, { ...newJob, dependsOn }, firstNumber + index, hash, context)
    if (id !== undefined) addedById.set(id, job)
    added.push(job)
    ids.push(jobIdOf(job))
    dependencyCount += dependsOn?.length ?? 0
  }
  const rejection = capacityRejection(store, queue, added, dependencyCount)
  if (rejection !== null) return replyWith(requestId, rejection)
  queue.stats.counts.enqueued += added.length
  return { replies: [{ requestId, reply: { kind: 'enqueued', ids, duplicates } }], ...changes.toDecision() }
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
    if (changes.find(id) === undefined)
      return `cannot depend on job ${id}: queue ${changes.queue.stored.name} has no such job, or retention has removed it`
    ids.add(id)
  }
  return [...ids]
}

function addJob(
  changes: JobChanges,
  newJob: NewJob,
  number: number,
  hash: DeduplicationHash | null,
  { wallMs, random }: ServiceContext,
): Job {
  const {
    payload,
    delayMs = 0,
    priority = 0,
    timeoutMs = 0,
    group,
    dependsOn,
    traceparent,
    tracestate,
  } = newJob
  const hasHeader = (group ?? dependsOn ?? traceparent) !== undefined
  const text = encodeValue(hasHeader ? { group, dependsOn, traceparent, tracestate } : null, payload)
  const job: Job = {
    number,
    tag: Math.floor(random() * TAG_COUNT),
    stage: dependsOn ? 'blocked' : delayMs > 0 ? 'delayed' : 'waiting',
    priority,
    isResultDropped: false,
    attempt: 0,
    enqueuedMs: wallMs,
    atMs: wallMs + delayMs,
    payloadOffset: 0,
    payloadBytes: Buffer.byteLength(text),
    group: changes.queue.hasher.group(group),
    timeoutMs,
    delayMs,
    stallCount: 0,
    sequence: 0,
    reportedToken: 0,
    hash,
  }
  changes.set(job)
  changes.values.push({ key: payloadKey(job), text })
  if (dependsOn) changes.setDependencies(number, dependsOn.map(jobNumberOfId))
  return job
}

function capacityRejection(
  store: QueueStore,
  queue: Queue,
  added: readonly Job[],
  dependencyCount: number,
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
      .rejection(rowBytes + newGroups.size * GROUP_BYTES + dependencyCount * DEPENDENCY_BYTES) ??
    store.diskOf(stored).rejection(sumBy(added, (job) => job.payloadBytes))
  if (reason === null) return null
  const windowAdvice = queue.rates.group_rate_limit ? ' or the window of its group_rate_limit' : ''
  const detail = `cannot add jobs to queue ${stored.name}: ${reason}: wait for workers to finish jobs, or shorten the queue's retention${windowAdvice}`
  return jobRejection('too-many-jobs', detail)
}
