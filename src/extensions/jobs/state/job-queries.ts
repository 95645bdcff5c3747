import { groupBy } from '../../../base/collections.ts'
import type { ServiceContext } from '../../../state-machine/service/service-machine.ts'
import { revisionOf } from './deduplication.ts'
import type { JobReply, JobScan, JobSummary, StoredAttempt, StoredJob } from './job-commands.ts'
import { isFinished, isRunning, type Job, jobIdOf, LAST_STATE_OF_STAGE } from './job-row.ts'
import {
  HISTORY_ATTEMPTS_MAX,
  jobNumberOfKey,
  payloadKey,
  progressKey,
  readJobValue,
  recordKey,
} from './job-values.ts'
import type { Queue } from './queue-store.ts'

/** A step of a scan ends with the job that takes its stored values past this size. */
export const SCAN_BYTES_MAX = 1024 * 1024
/** The maximum number of jobs whose error type one query looks up. */
const ERROR_LOOKUPS_MAX = 10_000
/** The maximum number of error types in a reply. */
const ERROR_TYPES_MAX = 20
/** The maximum number of messages in a reply, which its error types share equally, and for one type. */
export const ERROR_MESSAGES_MAX = 60
const TYPE_MESSAGES_MAX = 10

/** Returns a job with its payload and the history of its attempts. */
export function showJob(
  queue: Queue,
  job: Job,
  unhandled: ReadonlySet<number>,
  context: ServiceContext,
): JobReply {
  const { readValue } = context
  const readRecord = (key: number) => readJobValue(context, key, queue.jobs.attempts.get(key)?.bytes)
  const attempts: StoredAttempt[] = []
  for (let age = Math.min(job.sequence, HISTORY_ATTEMPTS_MAX); age > 0; age--)
    if (queue.jobs.attempts.get(recordKey(job, age)) !== undefined)
      attempts.push({ record: readRecord(recordKey(job, age)), progress: readValue(progressKey(job, age)) })
  const last = job.sequence > 0 ? readRecord(recordKey(job, 1)) : undefined
  const lease = queue.leases.get(job.number)
  if (lease !== undefined) {
    const { owner, startedMs = job.atMs } = lease
    attempts.push({ record: { owner, startedMs }, progress: readValue(progressKey(job, 0)) })
  }
  return {
    kind: 'job',
    job: summarize(queue, job, unhandled),
    payload: readJobValue(context, payloadKey(job), job.payloadBytes),
    last,
    attempts,
  }
}

/** Runs one step of a scan. An unreadable value is left out, so that it does not hide the other jobs. */
export function scanJobs(
  queue: Queue,
  query: JobScan,
  unhandled: ReadonlySet<number>,
  context: ServiceContext,
): JobReply {
  const { wallMs } = context
  const { jobs: table, hasher } = queue
  const { errorType, messageHash, values, limit } = query
  const errorHash = errorType === undefined ? undefined : hasher.errorType(errorType)
  const jobs: StoredJob[] = []
  let bytes = 0
  let visitCount = 0
  const next = scanCandidates(queue, query, (job) => {
    const record = job.sequence > 0 ? table.attempts.get(recordKey(job, 1)) : undefined
    if (errorHash !== undefined && record?.errorHash !== errorHash) return ++visitCount < ERROR_LOOKUPS_MAX
    if (messageHash !== undefined && (!record?.errorHash || record.messageHash !== messageHash))
      return ++visitCount < ERROR_LOOKUPS_MAX
    if (mayMatchSince(queue, job, query, wallMs)) return ++visitCount < ERROR_LOOKUPS_MAX
    const found = { job: summarize(queue, job, unhandled), revision: revisionOf(job, wallMs) }
    if (values === undefined) return jobs.push(found) < limit
    const isNeeded = record !== undefined && (record.errorHash !== 0 || values === 'results')
    const payload = readJobValue(context, payloadKey(job), job.payloadBytes, true)
    const last = isNeeded ? readJobValue(context, record.key, record.bytes, true) : undefined
    // Only a search goes on to read a large value.
    if (!payload.large || values === 'results') bytes += job.payloadBytes
    if (isNeeded) bytes += record.bytes
    return jobs.push({ payload, last, ...found }) < limit && bytes < SCAN_BYTES_MAX
  })
  return { kind: 'jobs', jobs, next, newest: table.newestNumber(), wallMs }
}

/** Returns whether a job has changed since a scan's `asOfMs`, in a way that can have made it match. */
function mayMatchSince({ leases, stats }: Queue, job: Job, query: JobScan, wallMs: number): boolean {
  const { asOfMs, state, errorType, messageHash, dependsOnAttempts } = query
  if (asOfMs === undefined) return false
  // A time in the future is from a clock that was ahead, so it says nothing about the order.
  const isLater = (ms: number) => ms > asOfMs && ms <= wallMs
  if (isLater(job.enqueuedMs)) return true
  // Without these filters, only a retry makes a job match: the job can then be cancelled again.
  if (
    !dependsOnAttempts &&
    (state ?? errorType ?? messageHash) === undefined &&
    !isLater(Math.floor(stats.lastRetryMs))
  )
    return false
  if (isRunning(job)) return isLater(Math.floor(leases.get(job.number)!.startedMs ?? 0))
  return isLater(isFinished(job) || job.stage === 'waiting' ? job.atMs : job.atMs - job.delayMs)
}

/** Like `JobTable.scan`, but uses an index if the query has an ID or a deduplication ID. */
function scanCandidates(
  { jobs, hasher }: Queue,
  query: JobScan,
  visit: (job: Job) => boolean,
): number | null {
  const { id, deduplicationId, after, before } = query
  if (id === undefined && deduplicationId === undefined) return jobs.scan(query, visit)
  const found =
    deduplicationId === undefined
      ? [jobs.find(id!)]
      : jobs.findByHash(hasher.deduplicationId(deduplicationId))
  let last: number | null = null
  for (const job of query.isOldestFirst ? found : found.reverse()) {
    if (last !== null) return last
    if (job === undefined || (id !== undefined && jobIdOf(job) !== id)) continue
    const range = { after: Math.max(after, job.number - 1), before: Math.min(before, job.number + 1) }
    jobs.scan({ ...query, ...range }, (match) => {
      if (!visit(match)) last = match.number
      return false
    })
  }
  return null
}

/** Groups the most recently failed jobs by the type of their last error, and then by its message. */
export function groupErrors(
  { jobs }: Queue,
  name: string | undefined,
  { readValue }: ServiceContext,
): JobReply {
  const nameId = name === undefined ? undefined : (jobs.names.idOf(name) ?? null)
  if (nameId === null) return { kind: 'errors', errors: [], failedCount: 0 }
  // A pinned job is the cause of other failures, so those must not displace it.
  const pinned = jobs.lastRecordKeys('pinned-failed', ERROR_LOOKUPS_MAX / 2, nameId)
  const newest: number[] = []
  for (const stage of ['dead-lettering', 'failed', 'handled'] as const)
    newest.push(...jobs.lastRecordKeys(stage, ERROR_LOOKUPS_MAX - pinned.length - newest.length, nameId))
  const records = newest
    .concat(pinned)
    .map((key) => jobs.attempts.get(key) ?? { key, errorHash: 0, messageHash: 0 })
  const lastJob = (group: typeof records) => jobs.get(jobNumberOfKey(group[0]!.key))!
  const types = largestGroups(records, (each) => each.errorHash, ERROR_TYPES_MAX)
  const messagesMax = Math.min(TYPE_MESSAGES_MAX, Math.floor(ERROR_MESSAGES_MAX / types.length))
  const errors = types.map((ofType) => ({
    count: ofType.length,
    endedMs: lastJob(ofType).atMs,
    messages: largestGroups(ofType, (each) => each.messageHash, messagesMax).map((group) => ({
      id: jobIdOf(lastJob(group)),
      last: readValue(group[0]!.key, true),
      count: group.length,
      hash: group[0]!.messageHash,
    })),
  }))
  return { kind: 'errors', errors, failedCount: jobs.countsByState(nameId).failed }
}

function largestGroups<Item>(items: Item[], keyOf: (item: Item) => number, countMax: number): Item[][] {
  return [...groupBy(items, keyOf).values()].sort((a, b) => b.length - a.length).slice(0, countMax)
}

/** Returns the fields of a job that need no disk read. `unhandled` has the names that no worker takes. */
export function summarize({ leases, jobs }: Queue, job: Job, unhandled?: ReadonlySet<number>): JobSummary {
  const { stage, priority, attempt, enqueuedMs, atMs, timeoutMs, isResultDropped } = job
  const id = jobIdOf(job)
  return {
    id,
    name: jobs.names.get(job.nameId).text || null,
    state: LAST_STATE_OF_STAGE[stage]!,
    waitingReason: waitingReasonOf(job, unhandled),
    retry: jobs.retries.get(job.retryId).text || null,
    priority,
    attempt,
    enqueuedMs,
    dueMs: stage === 'delayed' ? atMs : null,
    endedMs: isFinished(job) ? atMs : null,
    owner: leases.get(job.number)?.owner ?? null,
    isPrefetched: leases.get(job.number)?.isPrefetched,
    isStopping: stage === 'stopping',
    timeoutMs: timeoutMs || null,
    isResultDropped,
  }
}

function waitingReasonOf(
  { stage, nameId, isIsolated }: Job,
  unhandled?: ReadonlySet<number>,
): JobSummary['waitingReason'] {
  if (stage !== 'waiting') return stage === 'debounced' ? stage : null
  if (unhandled?.has(nameId)) return 'no-handler'
  return isIsolated ? 'isolated' : null
}
