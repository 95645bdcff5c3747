import type { JobState } from './job-commands.ts'
import {
  read24,
  read40,
  read48,
  readSize,
  rowsOf,
  write24,
  write40,
  write48,
  writeSize,
} from './row-fields.ts'

/**
 * The stages of a job, each with the state that clients see. Rows store the index.
 */
export const STATE_OF_STAGE = {
  waiting: 'waiting',
  delayed: 'delayed',
  blocked: 'blocked',
  /** Waits for the end of an earlier job with the same deduplication ID. */
  debounced: 'blocked',
  running: 'running',
  /** Cancelled while running. */
  stopping: 'running',
  completed: 'completed',
  failed: 'failed',
  /** Failed, and exempt from retention until its dead letter is in the output buffer. */
  'dead-lettering': 'failed',
  cancelled: 'cancelled',
  /** Past its retention, but a dependent job may still need its result or its retry. */
  'pinned-completed': 'completed',
  'pinned-failed': 'failed',
  'pinned-cancelled': 'cancelled',
  /** Removed by retention, but its deduplication ID is still in use. */
  tombstone: null,
  /** Appears only in events, to delete the row. */
  removed: null,
  /** Removed by retention just after its end. A client that waits for the job can still read the outcome. */
  'expired-completed': null,
  'expired-failed': null,
  'expired-cancelled': null,
  /** Failed, but its worker has passed the failure on to the application. Needs `HANDLED_STAGE_LEVEL`. */
  handled: 'failed',
} as const satisfies Record<string, JobState | null>

/** The first feature level at which a row can have the stage `handled`. */
export const HANDLED_STAGE_LEVEL = 2

/** The state of a job in each stage in which it still has its payload and outcome. */
export const LAST_STATE_OF_STAGE = {
  ...STATE_OF_STAGE,
  'expired-completed': 'completed',
  'expired-failed': 'failed',
  'expired-cancelled': 'cancelled',
} as const

export type Stage = keyof typeof STATE_OF_STAGE
export const STAGES = Object.keys(STATE_OF_STAGE) as readonly Stage[]

/** Returns the position of a stage in `STAGES`. V8 inlines this loop, but not `indexOf`. */
export function stageIndex(stage: Stage): number {
  let index = 0
  while (index < STAGES.length - 1 && STAGES[index] !== stage) index++
  return index
}

/** A keyed 96-bit hash of a deduplication ID. The first word is never 0. */
export type DeduplicationHash = readonly [number, number, number]

/**
 * A decoded copy of a job's row. Times are Unix milliseconds. A decision may change its copy, which has no effect until
 * an event stores it. That is faster than a spread, whose results V8 gives many different shapes.
 */
export interface Job {
  /** Unique across all queues, and increasing within a queue. */
  readonly number: number
  /** The random part of the ID. It distinguishes jobs whose number is issued again after a restore. */
  readonly tag: number
  stage: Stage
  readonly priority: number
  /** The job's name in `JobTable.names`, or 0. */
  readonly nameId: number
  /** The job's own retry policy in `JobTable.retries`, or 0. */
  readonly retryId: number
  /** Whether the scheduler enqueued the job and gets reports on it. `hash` is then the key of its run. */
  readonly isScheduled: boolean
  /** Whether the job may have killed its workers, and so must run alone. */
  readonly isIsolated: boolean
  /** Whether a debounced job has taken the deduplication ID of this finished job, whose payload is thus outdated. */
  readonly isSuperseded: boolean
  /** Whether the running attempt is the job's last start, whatever happens to the queue's settings meanwhile. */
  isAtMostOnce: boolean
  /** Whether the worker has renewed the running attempt, and so is known to have received the job. */
  isReceived: boolean
  /** Whether a worker has ever returned the job, which leaves no attempt in its history. */
  readonly isReleased: boolean
  /** A keyed 40-bit hash of the job's group, or 0 if it has none. */
  readonly group: number
  /** The job's own timeout per attempt, or 0. */
  readonly timeoutMs: number
  attempt: number
  /** The number of lost leases that used no attempt. */
  readonly stallCount: number
  /** The sequence number of the running or next attempt in the job's history. See `nextSequence`. */
  sequence: number
  readonly enqueuedMs: number
  /** When an unfinished job is or was due, or when a finished job ended. */
  atMs: number
  /** The full duration of the latest delay. It bounds the wait after a clock has stepped back. */
  readonly delayMs: number
  readonly payloadOffset: number
  payloadBytes: number
  /** Whether the job completed with a result that could not be stored. */
  isResultDropped: boolean
  /** The token of the last accepted `complete` or `fail`, or 0. */
  reportedToken: number
  hash: DeduplicationHash | null
}

/**
 * The position of each field in a row. Fields are big-endian, so that rows sort by number. Append a new field, raise
 * `ROW_BYTES`, and let 0 mean "not set": `jobCodec` then still reads the shorter rows of older releases.
 */
const AT = {
  number: 0,
  tag: 6,
  stage: 9,
  priority: 10,
  attempt: 11,
  enqueuedMs: 12,
  atMs: 18,
  payloadOffset: 24,
  payloadBytes: 30,
  group: 33,
  timeoutMs: 38,
  delayMs: 42,
  stallCount: 47,
  sequence: 48,
  reportedToken: 49,
  hash: 57,
  nameId: 69,
  retryId: 71,
} as const
export const ROW_BYTES = 73
/** The parts of the `priority` byte. A priority has 9 bits, in two's complement, and these are the lower 4. */
const PRIORITY = 0x0f
const SUPERSEDED = 0x10
const SCHEDULED = 0x20
const ISOLATED = 0x40
const RESULT_DROPPED = 0x80
/** The lower bits of the `nameId` field. The others are the upper 5 bits of the priority. */
const NAME_ID_BITS = 11
const NAME_ID = 2 ** NAME_ID_BITS - 1
/** The parts of the `retryId` field. */
const RETRY_ID = 0x3fff
const AT_MOST_ONCE = 0x4000
const RECEIVED = 0x8000
/** The top bit of the `stallCount` byte, whose count never exceeds 100. */
const RELEASED = 0x80
export const TAG_COUNT = 2 ** 24
const HYPHEN = 0x2d
const BASE_36 = Buffer.from('0123456789abcdefghijklmnopqrstuvwxyz')

/** Decodes the row at the position `at`. The result does not refer to `rows`. */
export function decodeJob(rows: DataView, at: number): Job {
  const hash = rows.getInt32(at + AT.hash)
  return {
    number: read48(rows, at + AT.number),
    tag: read24(rows, at + AT.tag),
    stage: STAGES[rows.getUint8(at + AT.stage)]!,
    priority:
      ((rows.getInt16(at + AT.nameId) >> NAME_ID_BITS) << 4) | (rows.getUint8(at + AT.priority) & PRIORITY),
    nameId: rows.getUint16(at + AT.nameId) & NAME_ID,
    retryId: rows.getUint16(at + AT.retryId) & RETRY_ID,
    isAtMostOnce: (rows.getUint16(at + AT.retryId) & AT_MOST_ONCE) !== 0,
    isReceived: rows.getUint16(at + AT.retryId) >= RECEIVED,
    isScheduled: (rows.getUint8(at + AT.priority) & SCHEDULED) !== 0,
    isIsolated: (rows.getUint8(at + AT.priority) & ISOLATED) !== 0,
    isSuperseded: (rows.getUint8(at + AT.priority) & SUPERSEDED) !== 0,
    isResultDropped: rows.getUint8(at + AT.priority) >= RESULT_DROPPED,
    attempt: rows.getUint8(at + AT.attempt),
    enqueuedMs: read48(rows, at + AT.enqueuedMs),
    atMs: read48(rows, at + AT.atMs),
    payloadOffset: read48(rows, at + AT.payloadOffset),
    payloadBytes: readSize(rows, at + AT.payloadBytes),
    group: read40(rows, at + AT.group),
    timeoutMs: rows.getUint32(at + AT.timeoutMs),
    delayMs: read40(rows, at + AT.delayMs),
    stallCount: rows.getUint8(at + AT.stallCount) & ~RELEASED,
    isReleased: rows.getUint8(at + AT.stallCount) >= RELEASED,
    sequence: rows.getUint8(at + AT.sequence),
    reportedToken: rows.getFloat64(at + AT.reportedToken),
    hash: hash === 0 ? null : [hash, rows.getInt32(at + AT.hash + 4), rows.getInt32(at + AT.hash + 8)],
  }
}

/** Encodes jobs as consecutive rows. Times are rounded down to whole milliseconds. */
export function encodeJobs(jobs: readonly Job[]): Buffer {
  const encoded = Buffer.allocUnsafe(jobs.length * ROW_BYTES)
  const rows = rowsOf(encoded)
  let at = 0
  for (const job of jobs) {
    write48(rows, at + AT.number, job.number)
    write24(rows, at + AT.tag, job.tag)
    rows.setUint8(at + AT.stage, stageIndex(job.stage))
    const flags =
      (job.isSuperseded ? SUPERSEDED : 0) |
      (job.isScheduled ? SCHEDULED : 0) |
      (job.isIsolated ? ISOLATED : 0) |
      (job.isResultDropped ? RESULT_DROPPED : 0)
    rows.setUint8(at + AT.priority, (job.priority & PRIORITY) | flags)
    rows.setUint16(at + AT.nameId, ((job.priority >> 4) << NAME_ID_BITS) | job.nameId)
    const attemptFlags = (job.isAtMostOnce ? AT_MOST_ONCE : 0) | (job.isReceived ? RECEIVED : 0)
    rows.setUint16(at + AT.retryId, job.retryId | attemptFlags)
    rows.setUint8(at + AT.attempt, job.attempt)
    write48(rows, at + AT.enqueuedMs, job.enqueuedMs)
    write48(rows, at + AT.atMs, job.atMs)
    write48(rows, at + AT.payloadOffset, job.payloadOffset)
    writeSize(rows, at + AT.payloadBytes, job.payloadBytes)
    write40(rows, at + AT.group, job.group)
    rows.setUint32(at + AT.timeoutMs, job.timeoutMs)
    write40(rows, at + AT.delayMs, job.delayMs)
    rows.setUint8(at + AT.stallCount, job.stallCount | (job.isReleased ? RELEASED : 0))
    rows.setUint8(at + AT.sequence, job.sequence)
    rows.setFloat64(at + AT.reportedToken, job.reportedToken)
    for (let word = 0; word < 3; word++) rows.setInt32(at + AT.hash + 4 * word, job.hash?.[word] ?? 0)
    at += ROW_BYTES
  }
  return encoded
}

/** Reads one field of the row at the position `at`, which is faster than decoding the row. */
export const ROW_FIELDS = {
  number: (rows: DataView, at: number) => read48(rows, at + AT.number),
  stage: (rows: DataView, at: number) => STAGES[rows.getUint8(at + AT.stage)]!,
  nameId: (rows: DataView, at: number) => rows.getUint16(at + AT.nameId) & NAME_ID,
  sequence: (rows: DataView, at: number) => rows.getUint8(at + AT.sequence),
  enqueuedMs: (rows: DataView, at: number) => read48(rows, at + AT.enqueuedMs),
  /** Undefined if the payload was removed. */
  payloadOffset: (rows: DataView, at: number) =>
    read24(rows, at + AT.payloadBytes) === 0 ? undefined : read48(rows, at + AT.payloadOffset),
}

export function writePayloadOffset(rows: DataView, at: number, offset: number): void {
  write48(rows, at + AT.payloadOffset, offset)
}

/** Returns the ID by which clients know a job. */
export function jobIdOf({ number, tag }: Pick<Job, 'number' | 'tag'>): string {
  // `tag.toString(36)` is several times slower, so it formats only the few tags with less than five digits.
  if (tag < 36 ** 4) return `${number}-${tag.toString(36)}`
  const digit = (weight: number) => BASE_36[Math.floor(tag / weight) % 36]!
  return (
    number + String.fromCharCode(HYPHEN, digit(36 ** 4), digit(36 ** 3), digit(36 ** 2), digit(36), digit(1))
  )
}

/** Extracts the number from a job ID, or returns 0, which no job has. */
export function jobNumberOfId(id: string): number {
  const number = Number.parseInt(id, 10)
  return number > 0 && number < 2 ** 48 ? number : 0
}

export function isRunning({ stage }: Job): boolean {
  return stage === 'running' || stage === 'stopping'
}

export function isPinned(stage: Stage): boolean {
  return stage === 'pinned-completed' || stage === 'pinned-failed' || stage === 'pinned-cancelled'
}

/** Returns whether a job has ended. That includes the stages that clients do not see. */
export function isFinished(job: Job): boolean {
  const { stage } = job
  return (
    stage !== 'waiting' &&
    stage !== 'delayed' &&
    stage !== 'blocked' &&
    stage !== 'debounced' &&
    !isRunning(job)
  )
}

/** Returns a hash of a job's schedule if that allows only one unfinished job, and otherwise 0. See `newRunKey`. */
export function exclusiveScheduleOf({ isScheduled, hash }: Pick<Job, 'isScheduled' | 'hash'>): number {
  return isScheduled ? hash![2] : 0
}

/** Returns the job as available to workers after `delayMs`. */
export function availableIn(job: Job, delayMs: number, wallMs: number): Job {
  return { ...job, stage: delayMs > 0 ? 'delayed' : 'waiting', atMs: wallMs + delayMs, delayMs }
}

/** Returns a blocked job as available to workers after the rest of its delay. */
export function unblocked(job: Job, wallMs: number): Job {
  // If the clock has stepped back, more than the job's full delay may seem to be left.
  return availableIn(job, Math.max(0, Math.min(job.delayMs, job.atMs - wallMs)), wallMs)
}

export const LANE_COUNT = 4_096

/** Returns a waiting job's lane, which is below `LANE_COUNT`. A worker can take either all jobs of a lane or none. */
export function laneOf({ nameId, isIsolated }: Job): number {
  return 2 * nameId + Number(isIsolated)
}

export function nameIdOfLane(lane: number): number {
  return lane >> 1
}

export function isIsolatedLane(lane: number): boolean {
  return lane % 2 === 1
}
