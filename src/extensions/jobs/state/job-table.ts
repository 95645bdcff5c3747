import { isSameList } from '../../../base/collections.ts'
import type { JobState } from './job-commands.ts'
import {
  type DeduplicationHash,
  decodeJob,
  isRunning,
  type Job,
  jobIdOf,
  jobNumberOfId,
  jobNumberOfKey,
  ROW_BYTES,
  readValueOffset,
  STAGES,
  STATE_OF_STAGE,
  type Stage,
  writeValueOffset,
} from './job-row.ts'
import { SortedRows } from './sorted-rows.ts'

const PRIORITY_MAX = 9

// Reused for each lookup.
/** Layout: job number (6 bytes). */
const NUMBER_KEY = Buffer.alloc(6)
/** Layout: stage (1 byte), rank in the stage (6), job number (6). */
const ORDER_KEY = Buffer.alloc(13)
const STAGE_END_KEY = Buffer.alloc(ORDER_KEY.length)
/** Layout: first word of the deduplication hash (4 bytes), job number (6). */
const HASH_KEY = Buffer.alloc(10)

/**
 * The jobs of one queue, with two indexes. The order index sorts each stage in the order in which its jobs
 * leave it, so it serves as the priority queue, the delay timers and the retention list.
 */
export class JobTable {
  readonly #rows = new SortedRows(NUMBER_KEY.length, ROW_BYTES)
  readonly #order = new SortedRows(ORDER_KEY.length)
  readonly #hashes = new SortedRows(HASH_KEY.length)
  readonly #counts = STAGES.map(() => 0)
  #size = 0
  #valueBytes = 0

  get size(): number {
    return this.#size
  }

  /** The size of all payloads, results and errors on disk. */
  get valueBytes(): number {
    return this.#valueBytes
  }

  count(stage: Stage): number {
    return this.#counts[STAGES.indexOf(stage)]!
  }

  /** Counts the jobs of a finished stage that ended after `wallMs`. */
  countEndedAfter(stage: Stage, wallMs: number): number {
    STAGE_END_KEY[0] = STAGES.indexOf(stage) + 1
    return this.#order.countBetween(orderKey(stage, Math.floor(wallMs) + 1, 0), STAGE_END_KEY)
  }

  countsByState(): Record<JobState, number> {
    const counts = { waiting: 0, delayed: 0, running: 0, completed: 0, failed: 0, cancelled: 0 }
    for (const stage of STAGES) {
      const state = STATE_OF_STAGE[stage]
      if (state !== null) counts[state] += this.count(stage)
    }
    return counts
  }

  get(number: number): Job | undefined {
    return this.#rows.get(numberKey(number), decodeJob)
  }

  /** Returns the job with an ID from a client, unless retention has removed it. */
  find(id: string): Job | undefined {
    const job = this.get(jobNumberOfId(id))
    return job !== undefined && job.stage !== 'tombstone' && jobIdOf(job) === id ? job : undefined
  }

  findByHash(hash: DeduplicationHash): Job | undefined {
    return this.#hashes
      .range(
        hashKey(hash, 0),
        4,
        Number.POSITIVE_INFINITY,
        (keys, at) => this.get(keys.readUIntBE(at + 4, 6))!,
      )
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

  /** Returns a page of the jobs in one state or in all states. `cursor` is the previous `next`, or empty. */
  page(state: JobState | null, cursor: string, limit: number): { jobs: Job[]; next: string | null } {
    const from = orderKey(state ?? 'waiting', 0, 0)
    from.write(cursor, 'base64url')
    const jobs = this.#inOrder(from, limit + 1, ({ stage }) =>
      state === null ? stage !== 'tombstone' : STATE_OF_STAGE[stage] === state,
    )
    return { jobs, next: jobs.length > limit ? orderKeyOf(jobs.pop()!).toString('base64url') : null }
  }

  #inOrder(from: Buffer, countMax: number, accepts: (job: Job) => boolean): Job[] {
    return this.#order.range(from, 0, countMax, (keys, at) => {
      const job = this.get(keys.readUIntBE(at + 7, 6))!
      return accepts(job) ? job : undefined
    })
  }

  /** Adds, replaces or removes a job, given also as its `row`. Returns the change in the number of jobs. */
  set(job: Job, row: Buffer): number {
    const before = this.get(job.number)
    const isKept = job.stage !== 'removed'
    if (before !== undefined) {
      this.#order.delete(orderKeyOf(before))
      this.#tally(before, -1)
    }
    if (isKept) {
      this.#rows.set(row)
      this.#order.set(orderKeyOf(job))
      this.#tally(job, 1)
    } else this.#rows.delete(row)
    const hash = isKept ? job.hash : null
    if (before?.hash?.[0] !== hash?.[0]) {
      if (before?.hash) this.#hashes.delete(hashKey(before.hash, job.number))
      if (hash) this.#hashes.set(hashKey(hash, job.number))
    }
    return Number(isKept) - Number(before !== undefined)
  }

  #tally({ stage, payloadBytes, outcomeBytes }: Job, sign: 1 | -1): void {
    this.#size += sign
    this.#counts[STAGES.indexOf(stage)]! += sign
    this.#valueBytes += sign * (payloadBytes + outcomeBytes)
  }

  valueOffset(key: number): number | undefined {
    return this.#rows.get(numberKey(jobNumberOfKey(key)), (rows, at) => readValueOffset(rows, at, key))
  }

  setValueOffset(key: number, offset: number): void {
    this.#rows.get(numberKey(jobNumberOfKey(key)), (rows, at) => writeValueOffset(rows, at, key, offset))
  }
}

function numberKey(number: number): Buffer {
  NUMBER_KEY.writeUIntBE(number, 0, 6)
  return NUMBER_KEY
}

function orderKeyOf(job: Job): Buffer {
  return orderKey(job.stage, rankOf(job), job.number)
}

function rankOf(job: Job): number {
  if (job.stage === 'waiting') return PRIORITY_MAX - job.priority
  if (job.stage === 'tombstone') return job.enqueuedMs
  return isRunning(job) ? 0 : job.atMs
}

function orderKey(stage: Stage, rank: number, number: number): Buffer {
  ORDER_KEY[0] = STAGES.indexOf(stage)
  ORDER_KEY.writeUIntBE(rank, 1, 6)
  ORDER_KEY.writeUIntBE(number, 7, 6)
  return ORDER_KEY
}

function hashKey([word]: DeduplicationHash, number: number): Buffer {
  HASH_KEY.writeInt32BE(word, 0)
  HASH_KEY.writeUIntBE(number, 4, 6)
  return HASH_KEY
}
