import { addTo, isSameList } from '../../../base/collections.ts'
import { AttemptIndex } from './attempt-index.ts'
import { DEPENDENCY_BYTES, DependencyIndex } from './dependencies/dependency-index.ts'
import { JOB_STATES, type JobScan, type JobState } from './job-commands.ts'
import {
  type DeduplicationHash,
  decodeJob,
  isRunning,
  type Job,
  jobIdOf,
  jobNumberOfId,
  ROW_BYTES,
  ROW_FIELDS,
  STAGES,
  STATE_OF_STAGE,
  type Stage,
  stageIndex,
  writePayloadOffset,
} from './job-row.ts'
import { jobNumberOfKey, recordKey, slotOfKey } from './job-values.ts'
import { GROUP_BYTES, JobGroups } from './limits/job-groups.ts'
import { allocateRows, read48, write48 } from './row-fields.ts'
import { SortedRows } from './sorted-rows.ts'

/** The memory of a job's row and its entry in the order index, including the unused space in their blocks. */
export const JOB_BYTES = 89
/** The additional memory of a job with a deduplication ID. */
export const HASH_BYTES = 11
/** The memory of one second in which waiting jobs became available. */
const SECOND_BYTES = 40
const PRIORITY_MAX = 9
/** The maximum number of rows that one step of a scan visits, which takes a few milliseconds. */
const SCAN_ROWS_MAX = 100_000

// Reused for each lookup.
/** Layout: job number (6 bytes). */
const NUMBER_KEY = allocateRows(6)
const NUMBER_END_KEY = allocateRows(NUMBER_KEY.byteLength)
/** Layout: stage (1 byte), rank in the stage (6), job number (6). */
const ORDER_KEY = allocateRows(13)
const STAGE_END_KEY = allocateRows(ORDER_KEY.byteLength)
/** Layout: first word of the deduplication hash (4 bytes), job number (6). */
const HASH_KEY = allocateRows(10)

/**
 * The jobs of one queue, with two indexes. The order index sorts each stage in the order in which its jobs
 * leave it, so it serves as the priority queue, the delay timers and the retention list.
 */
export class JobTable {
  readonly attempts = new AttemptIndex()
  readonly dependencies = new DependencyIndex()
  readonly groups = new JobGroups()
  readonly #rows = new SortedRows(NUMBER_KEY.byteLength, ROW_BYTES)
  readonly #order = new SortedRows(ORDER_KEY.byteLength)
  readonly #hashes = new SortedRows(HASH_KEY.byteLength)
  readonly #counts = STAGES.map(() => 0)
  /** The number of waiting jobs by the Unix second in which they became available. */
  readonly #waitingBySecond = new Map<number, number>()
  #rowBytes = 0
  #payloadBytes = 0

  get memoryBytes(): number {
    return (
      this.#rowBytes +
      this.attempts.memoryBytes +
      this.dependencies.size * DEPENDENCY_BYTES +
      this.groups.size * GROUP_BYTES +
      this.#waitingBySecond.size * SECOND_BYTES
    )
  }

  /** The size of all payloads and attempts on disk. */
  get diskBytes(): number {
    return this.#payloadBytes + this.attempts.diskBytes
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
    STAGE_END_KEY.setUint8(0, stageIndex(stage) + 1)
    return this.#order.countBetween(orderKey(stage, Math.floor(wallMs) + 1, 0), STAGE_END_KEY)
  }

  countsByState(): Record<JobState, number> {
    const counts = Object.fromEntries(JOB_STATES.map((state) => [state, 0])) as Record<JobState, number>
    for (const stage of STAGES) {
      const state = STATE_OF_STAGE[stage]
      if (state !== null) counts[state] += this.count(stage)
    }
    return counts
  }

  get(number: number): Job | undefined {
    return this.#rows.get(numberKey(number), decodeJob)
  }

  stageOf(number: number): Stage {
    return this.#rows.get(numberKey(number), ROW_FIELDS.stage) ?? 'removed'
  }

  /** Returns the job with an ID from a client, unless retention has removed it. */
  find(id: string): Job | undefined {
    const job = this.get(jobNumberOfId(id))
    return job !== undefined && job.stage !== 'tombstone' && jobIdOf(job) === id ? job : undefined
  }

  findByHash(hash: DeduplicationHash): Job | undefined {
    return this.#hashes
      .range(hashKey(hash, 0), 4, Number.POSITIVE_INFINITY, (keys, at) => this.get(read48(keys, at + 4))!)
      .find((job) => isSameList(job.hash!, hash))
  }

  /** Returns up to `countMax` jobs with a number above `number`, in order. */
  after(number: number, countMax: number): Job[] {
    return this.#rows.range(numberKey(number + 1), 0, countMax, decodeJob)
  }

  /** Returns up to `countMax` jobs from the front of a stage, ending before the first that is not accepted. */
  first(stage: Stage, countMax: number, accepts: (job: Job) => boolean): Job[] {
    if (this.count(stage) === 0) return []
    return this.#inOrder(orderKey(stage, 0, 0), countMax, (job) => job.stage === stage && accepts(job))
  }

  /** Like `first`, for the waiting jobs of one group that follow the job `last`. */
  waitingOf(group: number, last: Job | undefined, countMax: number, accepts: (job: Job) => boolean): Job[] {
    const from = last
      ? orderKey('waiting', rankOf(last), last.number + 1)
      : orderKey('waiting', group * 256, 0)
    return this.#inOrder(
      from,
      countMax,
      (job) => job.stage === 'waiting' && job.group === group && accepts(job),
    )
  }

  /** Returns the last record's key for up to `countMax` jobs of a finished stage, the last to end first. */
  lastRecordKeys(stage: Stage, countMax: number): number[] {
    const found: number[] = []
    const count = Math.min(countMax, this.count(stage))
    STAGE_END_KEY.setUint8(0, stageIndex(stage) + 1)
    if (count > 0)
      this.#order.scan(STAGE_END_KEY, -1, (keys, at) => {
        const number = read48(keys, at + 7)
        const sequence = this.#rows.get(numberKey(number), ROW_FIELDS.sequence)!
        return found.push(recordKey({ number, sequence }, 1)) < count
      })
    return found
  }

  /**
   * Passes the jobs in a scan's range, state and time span to `visit`, until it returns false or the step has
   * visited enough rows. Returns the number of the last visited row, or null if the range is complete.
   */
  scan(query: Omit<JobScan, 'kind' | 'queue' | 'limit'>, visit: (job: Job) => boolean): number | null {
    const { after, before, isOldestFirst, state, sinceMs = 0, untilMs = Number.POSITIVE_INFINITY } = query
    if (state !== undefined && this.countsByState()[state] === 0) return null
    let leftCount = Math.min(SCAN_ROWS_MAX, this.countBetween(after, before))
    let last = 0
    if (leftCount === 0) return null
    this.#rows.scan(numberKey(isOldestFirst ? after + 1 : before), isOldestFirst ? 1 : -1, (rows, at) => {
      const rowState = STATE_OF_STAGE[ROW_FIELDS.stage(rows, at)]
      const hasState = rowState !== null && rowState === (state ?? rowState)
      const enqueuedMs = hasState ? ROW_FIELDS.enqueuedMs(rows, at) : Number.NaN
      const isMatch = enqueuedMs >= sinceMs && enqueuedMs < untilMs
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

  #inOrder(from: DataView, countMax: number, accepts: (job: Job) => boolean): Job[] {
    return this.#order.range(from, 0, countMax, (keys, at) => {
      const job = this.get(read48(keys, at + 7))!
      return accepts(job) ? job : undefined
    })
  }

  /** Adds, replaces or removes a job, given also as its row at the position `at`. Returns the job that it replaced. */
  set(job: Job, rows: DataView, at: number): Job | undefined {
    const before = this.get(job.number)
    const isKept = job.stage !== 'removed'
    if (before !== undefined) this.#order.delete(orderKeyOf(before))
    if (isKept) {
      this.#rows.set(rows, at)
      this.#order.set(orderKeyOf(job))
      this.#tally(job, 1)
    } else this.#rows.delete(numberKey(job.number))
    if (before !== undefined) this.#tally(before, -1)
    if (!isKept || job.stage === 'tombstone') this.attempts.removeJob(job.number)
    this.dependencies.onChanged(job)
    const hash = isKept ? job.hash : null
    if (before?.hash?.[0] !== hash?.[0]) {
      if (before?.hash) this.#hashes.delete(hashKey(before.hash, job.number))
      if (hash) this.#hashes.set(hashKey(hash, job.number))
    }
    return before
  }

  #tally(job: Job, sign: 1 | -1): void {
    this.#counts[stageIndex(job.stage)]! += sign
    this.#rowBytes += sign * (job.hash === null ? JOB_BYTES : JOB_BYTES + HASH_BYTES)
    this.#payloadBytes += sign * job.payloadBytes
    this.groups.tally(job, sign)
    if (job.stage === 'waiting') addTo(this.#waitingBySecond, Math.floor(job.atMs / 1_000), sign)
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
  return orderKey(job.stage, rankOf(job), job.number)
}

function rankOf(job: Job): number {
  if (job.stage === 'waiting') return job.group * 256 + PRIORITY_MAX - job.priority
  if (job.stage === 'tombstone') return job.enqueuedMs
  return isRunning(job) ? 0 : job.atMs
}

function orderKey(stage: Stage, rank: number, number: number): DataView {
  ORDER_KEY.setUint8(0, stageIndex(stage))
  write48(ORDER_KEY, 1, rank)
  write48(ORDER_KEY, 7, number)
  return ORDER_KEY
}

function hashKey([word]: DeduplicationHash, number: number): DataView {
  HASH_KEY.setInt32(0, word)
  write48(HASH_KEY, 4, number)
  return HASH_KEY
}
