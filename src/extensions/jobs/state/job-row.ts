import type { JobState } from './job-commands.ts'

/**
 * The stages of a job, each with the state that clients see. Rows store the index, and listing requires the
 * stages of a state to be adjacent.
 */
export const STATE_OF_STAGE = {
  waiting: 'waiting',
  delayed: 'delayed',
  running: 'running',
  /** Cancelled while running. */
  stopping: 'running',
  completed: 'completed',
  failed: 'failed',
  /** Failed, and exempt from retention until its dead letter is in the outbox. */
  'dead-lettering': 'failed',
  cancelled: 'cancelled',
  /** Removed by retention, but its deduplication ID is still in use. */
  tombstone: null,
  /** Appears only in events, to delete the row. */
  removed: null,
} as const satisfies Record<string, JobState | null>

export type Stage = keyof typeof STATE_OF_STAGE
export const STAGES = Object.keys(STATE_OF_STAGE) as readonly Stage[]

/** A keyed 96-bit hash of a deduplication ID. The first word is never 0. */
export type DeduplicationHash = readonly [number, number, number]

/** A decoded copy of a job's row. Times are Unix milliseconds. */
export interface Job {
  /** Unique across all queues, and increasing within a queue. */
  readonly number: number
  /** The random part of the ID. It distinguishes jobs whose number is issued again after a restore. */
  readonly tag: number
  readonly stage: Stage
  readonly priority: number
  readonly attempt: number
  readonly enqueuedMs: number
  /** When a delayed job is due, or when a finished job ended. */
  readonly atMs: number
  readonly payloadOffset: number
  readonly payloadBytes: number
  /** The outcome is the result of a completed job, and otherwise the last error. It has 0 bytes if absent. */
  readonly outcomeOffset: number
  readonly outcomeBytes: number
  /** Whether the job completed while there was no disk space for its result. */
  readonly isResultDropped: boolean
  /** The token of the last accepted `complete` or `fail`, or 0. */
  readonly reportedToken: number
  readonly hash: DeduplicationHash | null
}

/** The position of each field in a row. Fields are big-endian, so that rows sort by number. */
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
  outcomeOffset: 33,
  outcomeBytes: 39,
  reportedToken: 42,
  hash: 50,
} as const
export const ROW_BYTES = 62
/** The bit of the `priority` byte that stores `isResultDropped`. */
const RESULT_DROPPED = 0x80
export const TAG_COUNT = 2 ** 24

/** Decodes the row at the position `at`. The result does not refer to `rows`. */
export function decodeJob(rows: Buffer, at: number): Job {
  const hash = rows.readInt32BE(at + AT.hash)
  return {
    number: rows.readUIntBE(at + AT.number, 6),
    tag: rows.readUIntBE(at + AT.tag, 3),
    stage: STAGES[rows[at + AT.stage]!]!,
    priority: rows[at + AT.priority]! & ~RESULT_DROPPED,
    isResultDropped: rows[at + AT.priority]! >= RESULT_DROPPED,
    attempt: rows[at + AT.attempt]!,
    enqueuedMs: rows.readUIntBE(at + AT.enqueuedMs, 6),
    atMs: rows.readUIntBE(at + AT.atMs, 6),
    payloadOffset: rows.readUIntBE(at + AT.payloadOffset, 6),
    payloadBytes: rows.readUIntBE(at + AT.payloadBytes, 3),
    outcomeOffset: rows.readUIntBE(at + AT.outcomeOffset, 6),
    outcomeBytes: rows.readUIntBE(at + AT.outcomeBytes, 3),
    reportedToken: rows.readDoubleBE(at + AT.reportedToken),
    hash: hash === 0 ? null : [hash, rows.readInt32BE(at + AT.hash + 4), rows.readInt32BE(at + AT.hash + 8)],
  }
}

/** Encodes jobs as consecutive rows. Times are rounded down to whole milliseconds. */
export function encodeJobs(jobs: readonly Job[]): Buffer {
  const rows = Buffer.allocUnsafe(jobs.length * ROW_BYTES)
  let at = 0
  for (const job of jobs) {
    rows.writeUIntBE(job.number, at + AT.number, 6)
    rows.writeUIntBE(job.tag, at + AT.tag, 3)
    rows[at + AT.stage] = STAGES.indexOf(job.stage)
    rows[at + AT.priority] = job.priority | (job.isResultDropped ? RESULT_DROPPED : 0)
    rows[at + AT.attempt] = job.attempt
    rows.writeUIntBE(Math.floor(job.enqueuedMs), at + AT.enqueuedMs, 6)
    rows.writeUIntBE(Math.floor(job.atMs), at + AT.atMs, 6)
    rows.writeUIntBE(job.payloadOffset, at + AT.payloadOffset, 6)
    rows.writeUIntBE(job.payloadBytes, at + AT.payloadBytes, 3)
    rows.writeUIntBE(job.outcomeOffset, at + AT.outcomeOffset, 6)
    rows.writeUIntBE(job.outcomeBytes, at + AT.outcomeBytes, 3)
    rows.writeDoubleBE(job.reportedToken, at + AT.reportedToken)
    for (let word = 0; word < 3; word++) rows.writeInt32BE(job.hash?.[word] ?? 0, at + AT.hash + 4 * word)
    at += ROW_BYTES
  }
  return rows
}

/** Returns the key under which a job's payload is stored on disk. */
export function payloadKey({ number }: Job): number {
  return 2 * number
}

/** Returns the key under which a job's result or error is stored on disk. */
export function outcomeKey({ number }: Job): number {
  return 2 * number + 1
}

export function jobNumberOfKey(key: number): number {
  return Math.floor(key / 2)
}

/** Reads the log offset of a job's stored value from its row. Returns undefined if it has no such value. */
export function readValueOffset(rows: Buffer, at: number, key: number): number | undefined {
  const position = valuePosition(at, key)
  return rows.readUIntBE(position + 6, 3) === 0 ? undefined : rows.readUIntBE(position, 6)
}

export function writeValueOffset(rows: Buffer, at: number, key: number, offset: number): void {
  rows.writeUIntBE(offset, valuePosition(at, key), 6)
}

function valuePosition(at: number, key: number): number {
  return at + (key % 2 === 0 ? AT.payloadOffset : AT.outcomeOffset)
}

/** Returns the ID by which clients know a job. Unlike a run ID, it has no `@`. */
export function jobIdOf({ number, tag }: Job): string {
  return `${number}-${tag.toString(36)}`
}

/** Extracts the number from a job ID, or returns 0, which no job has. */
export function jobNumberOfId(id: string): number {
  const number = Number.parseInt(id, 10)
  return number > 0 && number < 2 ** 48 ? number : 0
}

export function isRunning({ stage }: Job): boolean {
  return stage === 'running' || stage === 'stopping'
}

export function isFinished(job: Job): boolean {
  return job.stage !== 'waiting' && job.stage !== 'delayed' && !isRunning(job)
}
