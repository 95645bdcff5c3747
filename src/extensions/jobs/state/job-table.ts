import { addTo, getOrCreate, isSameList, sumBy } from '../../../base/collections.ts'
import { PRIORITY_MAX } from '../queue-settings.ts'
import { AttemptIndex, VALUE_MEMORY_BYTES } from './attempt-index.ts'
import { DEPENDENCY_BYTES, DependencyIndex } from './dependencies/dependency-index.ts'
import { JOB_STATES, type JobScan, type JobState } from './job-commands.ts'
import {
  type DeduplicationHash,
  decodeJob,
  exclusiveScheduleOf,
  isFinished,
  isRunning,
  type Job,
  jobIdOf,
  jobNumberOfId,
  LAST_STATE_OF_STAGE,
  laneOf,
  ROW_BYTES,
  ROW_FIELDS,
  STAGES,
  STATE_OF_STAGE,
  type Stage,
  stageIndex,
  writePayloadOffset,
} from './job-row.ts'
import { jobNumberOfKey, recordKey, slotOfKey } from './job-values.ts'
import { GROUP_BYTES, type Group, JobGroups } from './limits/job-groups.ts'
import { allocateRows, read48, rowsOf, write24, write40, write48 } from './row-fields.ts'
import { SortedRows } from './sorted-rows.ts'
import { type TextEntry, TextTable } from './text-table.ts'

/** The memory of a job's row and its entry in the index of its stage, including the unused space in their blocks. */
export const JOB_BYTES = ROW_BYTES + 23
/** The additional memory of a job with a deduplication ID. */
export const HASH_BYTES = 13
/** The disk space that a job reserves until it has the record of an attempt. A shortened record fits in it. */
export const FIRST_RECORD_BYTES = 450
/** The memory of one entry in a map of counts. */
const COUNT_BYTES = 40
/** The maximum number of rows that one step of a scan visits, which takes a few milliseconds. */
const SCAN_ROWS_MAX = 100_000

// Reused for each lookup.
/** Layout: job number (6 bytes). */
const NUMBER_KEY = allocateRows(6)
const NUMBER_END_KEY = allocateRows(NUMBER_KEY.byteLength)
/**
 * Layout: time (6 bytes), zeros (2), job number (6). Before the number, a waiting job has its group (5 bytes), its lane
 * (12 bits), and the distance of its priority from the highest (12 bits).
 */
const ORDER_KEY = allocateRows(14)
const ORDER_NUMBER_AT = 8
/** Follows the keys of all jobs that are ordered by a time. */
const ORDER_END_KEY = rowsOf(Buffer.alloc(ORDER_KEY.byteLength, 0xff))
/** Layout: first word of the deduplication hash (4 bytes), name (2), job number (6). */
const HASH_KEY = allocateRows(12)

/** The jobs of a queue that have one name. */
interface JobName extends TextEntry {
  /** The number of jobs in each of `STAGES`. */
  readonly counts: number[]
  /** The monotonic time at which this leader last started one of the jobs. */
  lastStartMs: number | null
  /** The values of `NAME_COUNTERS` since this broker became the leader. */
  readonly totals: Record<'completed' | 'failed' | 'retried' | 'runSeconds', number>
}

/** The fields by which the waiting jobs of a group sort. */
type Place = Pick<Job, 'priority' | 'number'>

/** The waiting jobs of one lane. */
interface Lane {
  count: number
  /** Since when the lane has had jobs, in Unix milliseconds. */
  sinceMs: number
}

/**
 * The jobs of one queue, indexed by deduplication ID and by stage. The index of a stage has the order in which jobs
 * leave it, so these serve as the priority queue, the delay timers and the retention lists.
 */
export class JobTable {
  readonly attempts = new AttemptIndex((number, bytes) => {
    if (this.stageOf(number) === 'completed') this.completedDiskBytes += bytes
  })
  readonly dependencies = new DependencyIndex()
  readonly groups = new JobGroups()
  readonly names = new TextTable<JobName>(() => ({
    text: null,
    rowCount: 0,
    counts: STAGES.map(() => 0),
    lastStartMs: null,
    totals: { completed: 0, failed: 0, retried: 0, runSeconds: 0 },
  }))
  /** The jobs' own retry policies, as JSON. */
  readonly retries = new TextTable<TextEntry>(() => ({ text: null, rowCount: 0 }))
  /** The lanes that have waiting jobs. See `laneOf`. */
  readonly lanes = new Map<number, Lane>()
  readonly #rows = new SortedRows(NUMBER_KEY.byteLength, ROW_BYTES)
  /** By `stageIndex`. With one index for all stages, each move of a job would need two searches. */
  readonly #orders: (SortedRows | undefined)[] = STAGES.map(() => undefined)
  readonly #hashes = new SortedRows(HASH_KEY.byteLength)
  readonly #counts = STAGES.map(() => 0)
  /** The number of waiting jobs by the Unix second in which they became available. */
  readonly #waitingBySecond = new Map<number, number>()
  /** The number of jobs that the scheduler has enqueued. */
  scheduledCount = 0
  /** The number of unfinished jobs by `exclusiveScheduleOf`. */
  readonly busySchedules = new Map<number, number>()
  /** The part of `diskBytes` that the completed jobs take. */
  completedDiskBytes = 0
  #rowBytes = 0
  #payloadBytes = 0
  #unattemptedCount = 0
  /** The number of failed and unfinished jobs that have the record of an attempt. */
  #unsuccessfulCount = 0

  /** The number of rows, including those that clients do not see. */
  get size(): number {
    return sumBy(this.#counts, (count) => count)
  }

  /**
   * The memory for the last error of each job that has not succeeded. A job was admitted without it, and stores it even
   * in a full queue. It therefore counts only against this queue, so that an outage does not stop the other queues.
   */
  get lastErrorBytes(): number {
    return Math.min(this.attempts.memoryBytes, this.#unsuccessfulCount * VALUE_MEMORY_BYTES)
  }

  /** The memory that the queue's owner is charged, which excludes `lastErrorBytes`. */
  get memoryBytes(): number {
    return (
      this.#rowBytes +
      this.names.memoryBytes +
      this.retries.memoryBytes +
      (this.attempts.memoryBytes - this.lastErrorBytes) +
      this.dependencies.size * DEPENDENCY_BYTES +
      this.groups.size * GROUP_BYTES +
      (this.#waitingBySecond.size + this.busySchedules.size) * COUNT_BYTES
    )
  }

  /** The size of all payloads and attempts on disk, and the space that jobs have reserved. */
  get diskBytes(): number {
    return this.#payloadBytes + this.attempts.diskBytes + this.reservedDiskBytes
  }

  get reservedDiskBytes(): number {
    return this.#unattemptedCount * FIRST_RECORD_BYTES
  }

  /** Returns when the oldest waiting job became available, rounded down to a second, or else infinity. */
  waitingSinceMs(): number {
    let oldest = Number.POSITIVE_INFINITY
    for (const second of this.#waitingBySecond.keys()) oldest = Math.min(oldest, second)
    return oldest * 1_000
  }

  count(stage: Stage): number {
    return this.#counts[stageIndex(stage)]!
  }

  /** Counts the jobs of a finished stage that ended after `wallMs`. */
  countEndedAfter(stage: Stage, wallMs: number): number {
    return this.#orderOf(stage).countBetween(orderKey(Math.floor(wallMs) + 1, 0), ORDER_END_KEY)
  }

  /** Running jobs are in no index, because their leases identify them. */
  #orderOf(stage: Stage): SortedRows {
    const index = stageIndex(stage)
    this.#orders[index] ??= new SortedRows(ORDER_KEY.byteLength)
    return this.#orders[index]
  }

  /** Counts all jobs, or those with one name. */
  countsByState(nameId?: number): Record<JobState, number> {
    return sumByState([nameId === undefined ? this.#counts : this.names.get(nameId).counts])
  }

  /** Counts the jobs of several tables together. */
  static totalsByState(tables: readonly JobTable[]): Record<JobState, number> {
    return sumByState(tables.map((table) => table.#counts))
  }

  get(number: number): Job | undefined {
    return this.#rows.get(numberKey(number), decodeJob)
  }

  stageOf(number: number): Stage {
    return this.#rows.get(numberKey(number), ROW_FIELDS.stage) ?? 'removed'
  }

  /** Returns the job with an ID from a client, unless retention has removed it. See `STATE_OF_STAGE` for expired jobs. */
  find(id: string, includesExpired = false): Job | undefined {
    const job = this.get(jobNumberOfId(id))
    const states = includesExpired ? LAST_STATE_OF_STAGE : STATE_OF_STAGE
    return job !== undefined && states[job.stage] !== null && jobIdOf(job) === id ? job : undefined
  }

  /**
   * Returns the jobs with a deduplication ID, oldest first, of one name or of all. A name has two if one was
   * debounced behind the other.
   */
  findByHash(hash: DeduplicationHash, nameId?: number): Job[] {
    const read = (keys: DataView, at: number) => this.get(read48(keys, at + 6))!
    return this.#hashes
      .range(hashKey(hash, nameId ?? 0, 0), nameId === undefined ? 4 : 6, Number.POSITIVE_INFINITY, read)
      .filter((job) => isSameList(job.hash!, hash))
      .sort((a, b) => a.number - b.number)
  }

  /** Returns up to `countMax` jobs with a number above `number`, in order. */
  after(number: number, countMax: number): Job[] {
    return this.#rows.range(numberKey(number + 1), 0, countMax, decodeJob)
  }

  /** Returns up to `countMax` jobs from the front of a stage, ending before the first that is not accepted. */
  first(stage: Stage, countMax: number, accepts: (job: Job) => boolean): Job[] {
    if (this.count(stage) === 0) return []
    return this.#orderOf(stage).range(orderKey(0, 0), 0, countMax, (keys, at) => {
      const job = this.get(read48(keys, at + ORDER_NUMBER_AT))!
      return accepts(job) ? job : undefined
    })
  }

  /** Like `first`, for the waiting jobs of one group that follow the job `last`. Merges `lanes` by priority and age. */
  waitingOf(
    group: Group,
    lanes: readonly number[],
    last: Job | undefined,
    countMax: number,
    accepts: (job: Job) => boolean,
  ): Job[] {
    const heads = lanes.map((lane) => this.#placeAfter(group.id, lane, last))
    if (last === undefined && heads.includes(undefined)) {
      const empty = new Set(lanes.filter((_, index) => heads[index] === undefined))
      group.lanes = group.lanes.filter((lane) => !empty.has(lane))
    }
    const jobs: Job[] = []
    while (jobs.length < countMax) {
      let best = 0
      for (let index = 1; index < heads.length; index++) if (precedes(heads[index], heads[best])) best = index
      const place = heads[best]
      if (place === undefined) break
      const job = this.get(place.number)!
      if (!accepts(job)) break
      if (jobs.push(job) < countMax) heads[best] = this.#placeAfter(group.id, lanes[best]!, place)
    }
    return jobs
  }

  /** Returns the place of a group's next job in a lane, or without `last` that of its first. */
  #placeAfter(group: number, lane: number, last: Place | undefined): Place | undefined {
    const from = waitingKey(group, lane, last?.priority ?? PRIORITY_MAX, (last?.number ?? 0) + 1)
    return this.#orderOf('waiting').range(from, 6, 1, (keys, at) =>
      keys.getUint16(at + 5) >> 4 === lane
        ? {
            priority: PRIORITY_MAX - (keys.getUint16(at + 6) & 0xfff),
            number: read48(keys, at + ORDER_NUMBER_AT),
          }
        : undefined,
    )[0]
  }

  /** Returns the last record's key for up to `countMax` jobs of a finished stage, the last to end first. */
  lastRecordKeys(stage: Stage, countMax: number, nameId?: number): number[] {
    const found: number[] = []
    let leftCount = Math.min(countMax, this.count(stage))
    if (leftCount > 0)
      this.#orderOf(stage).scan(ORDER_END_KEY, -1, (keys, at) => {
        const number = read48(keys, at + ORDER_NUMBER_AT)
        this.#rows.get(numberKey(number), (rows, rowAt) => {
          if (nameId === undefined || ROW_FIELDS.nameId(rows, rowAt) === nameId)
            found.push(recordKey({ number, sequence: ROW_FIELDS.sequence(rows, rowAt) }, 1))
        })
        return --leftCount > 0
      })
    return found
  }

  /**
   * Passes the jobs in a scan's range, state, name and time span to `visit`, until it returns false or the step has
   * visited enough rows. Returns the number of the last visited row, or null if the range is complete.
   */
  scan(query: Omit<JobScan, 'kind' | 'queue' | 'limit'>, visit: (job: Job) => boolean): number | null {
    const { after, before, isOldestFirst, state, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = query
    const nameId = query.name === undefined ? undefined : (this.names.idOf(query.name) ?? null)
    if (nameId === null) return null
    if (state !== undefined && this.countsByState(nameId)[state] === 0) return null
    let leftCount = Math.min(SCAN_ROWS_MAX, this.countBetween(after, before))
    let last = 0
    if (leftCount === 0) return null
    this.#rows.scan(numberKey(isOldestFirst ? after + 1 : before), isOldestFirst ? 1 : -1, (rows, at) => {
      const rowState = STATE_OF_STAGE[ROW_FIELDS.stage(rows, at)]
      const hasState = rowState !== null && rowState === (state ?? rowState)
      const enqueuedMs = hasState ? ROW_FIELDS.enqueuedMs(rows, at) : Number.NaN
      const isMatch =
        enqueuedMs >= sinceMs &&
        enqueuedMs < untilMs &&
        (nameId === undefined || ROW_FIELDS.nameId(rows, at) === nameId)
      if ((!isMatch || visit(decodeJob(rows, at))) && --leftCount > 0) return true
      last = ROW_FIELDS.number(rows, at)
      return false
    })
    const restCount = isOldestFirst ? this.countBetween(last, before) : this.countBetween(after, last)
    return restCount > 0 ? last : null
  }

  /** Counts the rows with a number from `after` to `before`, both exclusive. */
  countBetween(after: number, before: number): number {
    return after + 1 >= before
      ? 0
      : this.#rows.countBetween(numberKey(after + 1), numberKey(before, NUMBER_END_KEY))
  }

  /** Returns the highest number of a job, or 0. */
  newestNumber(): number {
    let newest = 0
    this.#rows.scan(numberKey(2 ** 48 - 1), -1, (rows, at) => {
      newest = ROW_FIELDS.number(rows, at)
      return false
    })
    return newest
  }

  /** Adds, replaces or removes a job, given also as its row at the position `at`. Returns the job that it replaced. */
  set(job: Job, rows: DataView, at: number): Job | undefined {
    const before = this.get(job.number)
    const isKept = job.stage !== 'removed'
    if (before !== undefined && !isRunning(before)) this.#orderOf(before.stage).delete(orderKeyOf(before))
    if (isKept) {
      this.#rows.set(rows, at)
      if (!isRunning(job)) this.#orderOf(job.stage).set(orderKeyOf(job))
      this.#tally(job, 1)
    } else this.#rows.delete(numberKey(job.number))
    if (before !== undefined) this.#tally(before, -1)
    if (before?.stage === 'waiting') this.#pruneLanes(this.groups.get(before.group))
    if (!isKept || job.stage === 'tombstone') this.attempts.removeJob(job.number)
    this.dependencies.onChanged(job)
    const hash = isKept ? job.hash : null
    if (before?.hash?.[0] !== hash?.[0]) {
      if (before?.hash) this.#hashes.delete(hashKey(before.hash, before.nameId, job.number))
      if (hash) this.#hashes.set(hashKey(hash, job.nameId, job.number))
    }
    return before
  }

  /** A group's lanes are not charged, so their number must stay proportional to that of its waiting jobs. */
  #pruneLanes(group: Group | undefined): void {
    if (group === undefined || group.lanes.length <= 2 * group.waitingCount) return
    group.lanes = group.lanes.filter((lane) => this.#placeAfter(group.id, lane, undefined) !== undefined)
  }

  #tally(job: Job, sign: 1 | -1): void {
    const stage = stageIndex(job.stage)
    const name = this.names.get(job.nameId)
    this.#counts[stage]! += sign
    name.counts[stage]! += sign
    name.rowCount += sign
    if (job.isScheduled) this.scheduledCount += sign
    if (exclusiveScheduleOf(job) !== 0 && !isFinished(job))
      addTo(this.busySchedules, exclusiveScheduleOf(job), sign)
    if (job.retryId > 0) this.retries.get(job.retryId).rowCount += sign
    this.#rowBytes += sign * (job.hash === null ? JOB_BYTES : JOB_BYTES + HASH_BYTES)
    this.#payloadBytes += sign * job.payloadBytes
    if (job.stage === 'completed')
      this.completedDiskBytes += sign * (job.payloadBytes + this.attempts.bytesOf(job.number))
    if (job.sequence === 0) this.#unattemptedCount += isFinished(job) ? 0 : sign
    else if (!isFinished(job) || STATE_OF_STAGE[job.stage] === 'failed') this.#unsuccessfulCount += sign
    this.groups.tally(job, sign)
    if (job.stage !== 'waiting') return
    addTo(this.#waitingBySecond, Math.floor(job.atMs / 1_000), sign)
    const lane = getOrCreate(this.lanes, laneOf(job), () => ({ count: 0, sinceMs: job.atMs }))
    lane.count += sign
    lane.sinceMs = Math.min(lane.sinceMs, job.atMs)
    if (lane.count === 0) this.lanes.delete(laneOf(job))
  }

  valueOffset(key: number): number | undefined {
    if (slotOfKey(key) > 0) return this.attempts.get(key)?.offset
    return this.#rows.get(numberKey(jobNumberOfKey(key)), ROW_FIELDS.payloadOffset)
  }

  setValueOffset(key: number, offset: number): void {
    if (slotOfKey(key) > 0) this.attempts.setOffset(key, offset)
    else this.#rows.get(numberKey(jobNumberOfKey(key)), (rows, at) => writePayloadOffset(rows, at, offset))
  }
}

function numberKey(number: number, key = NUMBER_KEY): DataView {
  write48(key, 0, number)
  return key
}

function orderKeyOf(job: Job): DataView {
  const { stage, number } = job
  if (stage === 'waiting') return waitingKey(job.group, laneOf(job), job.priority, number)
  return orderKey(stage === 'tombstone' ? job.enqueuedMs : job.atMs, number)
}

/** Returns whether `a` starts before `b`. A lane without a job comes last. */
function precedes(a: Place | undefined, b: Place | undefined): boolean {
  return a !== undefined && (b === undefined || (b.priority - a.priority || a.number - b.number) < 0)
}

function waitingKey(group: number, lane: number, priority: number, number: number): DataView {
  const key = orderKey(0, number)
  write40(key, 0, group)
  write24(key, 5, (lane << 12) | (PRIORITY_MAX - priority))
  return key
}

function orderKey(timeMs: number, number: number): DataView {
  write48(ORDER_KEY, 0, timeMs)
  ORDER_KEY.setUint16(6, 0)
  write48(ORDER_KEY, ORDER_NUMBER_AT, number)
  return ORDER_KEY
}

function hashKey([word]: DeduplicationHash, nameId: number, number: number): DataView {
  HASH_KEY.setInt32(0, word)
  HASH_KEY.setUint16(4, nameId)
  write48(HASH_KEY, 6, number)
  return HASH_KEY
}

/** Adds up lists of counts that are indexed by `stageIndex`. */
function sumByState(lists: readonly ArrayLike<number>[]): Record<JobState, number> {
  const counts = Object.fromEntries(JOB_STATES.map((state) => [state, 0])) as Record<JobState, number>
  for (const byStage of lists)
    for (let index = 0; index < STAGES.length; index++) {
      const state = byStage[index] === 0 ? null : STATE_OF_STAGE[STAGES[index]!]
      if (state !== null) counts[state] += byStage[index]!
    }
  return counts
}
