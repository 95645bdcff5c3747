import type { JobState } from './job-commands.ts'
import { read24, read48, write24, write48 } from './row-fields.ts'

/**
 * The stages of a job, each with the state that clients see. Rows store the index.
 */
export const STATE_OF_STAGE = {
  waiting: 'waiting',
  delayed: 'delayed',
  blocked: 'blocked',
  running: 'running',
  /** Cancelled while running. */
  stopping: 'running',
  completed: 'completed',
  failed: 'failed',
  /** Failed, and exempt from retention until its dead letter is in the outbox. */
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
  /** A keyed 40-bit hash of the job's group, or 0 if it has none. */
  readonly group: number
  /** The job's own timeout per attempt, or 0. */
  readonly timeoutMs: number
  readonly attempt: number
  /** The number of lost leases that used no attempt. */
  readonly stallCount: number
  /** The sequence number of the running or next attempt in the job's history. See `nextSequence`. */
  readonly sequence: number
  readonly enqueuedMs: number
  /** When an unfinished job is or was due, or when a finished job ended. */
  readonly atMs: number
  /** The full duration of the latest delay. It bounds the wait after a clock has stepped back. */
  readonly delayMs: number
  readonly payloadOffset: number
  readonly payloadBytes: number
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
  group: 33,
  timeoutMs: 38,
  delayMs: 42,
  stallCount: 47,
  sequence: 48,
  reportedToken: 49,
  hash: 57,
} as const
export const ROW_BYTES = 69
/** The bit of the `priority` byte that stores `isResultDropped`. */
const RESULT_DROPPED = 0x80
export const TAG_COUNT = 2 ** 24
const BASE_36 = '0123456789abcdefghijklmnopqrstuvwxyz'

/** Decodes the row at the position `at`. The result does not refer to `rows`. */
export function decodeJob(rows: Buffer, at: number): Job {
  const hash = rows.readInt32BE(at + AT.hash)
  return {
    number: read48(rows, at + AT.number),
    tag: read24(rows, at + AT.tag),
    stage: STAGES[rows[at + AT.stage]!]!,
    priority: rows[at + AT.priority]! & ~RESULT_DROPPED,
    isResultDropped: rows[at + AT.priority]! >= RESULT_DROPPED,
    attempt: rows[at + AT.attempt]!,
    enqueuedMs: read48(rows, at + AT.enqueuedMs),
    atMs: read48(rows, at + AT.atMs),
    payloadOffset: read48(rows, at + AT.payloadOffset),
    payloadBytes: read24(rows, at + AT.payloadBytes),
    group: rows.readUIntBE(at + AT.group, 5),
    timeoutMs: rows.readUInt32BE(at + AT.timeoutMs),
    delayMs: rows.readUIntBE(at + AT.delayMs, 5),
    stallCount: rows[at + AT.stallCount]!,
    sequence: rows[at + AT.sequence]!,
    reportedToken: rows.readDoubleBE(at + AT.reportedToken),
    hash: hash === 0 ? null : [hash, rows.readInt32BE(at + AT.hash + 4), rows.readInt32BE(at + AT.hash + 8)],
  }
}

/** Encodes jobs as consecutive rows. Times are rounded down to whole milliseconds. */
export function encodeJobs(jobs: readonly Job[]): Buffer {
  const rows = Buffer.allocUnsafe(jobs.length * ROW_BYTES)
  let at = 0
  for (const job of jobs) {
    write48(rows, at + AT.number, job.number)
    write24(rows, at + AT.tag, job.tag)
    rows[at + AT.stage] = STAGES.indexOf(job.stage)
    rows[at + AT.priority] = job.priority | (job.isResultDropped ? RESULT_DROPPED : 0)
    rows[at + AT.attempt] = job.attempt
    write48(rows, at + AT.enqueuedMs, job.enqueuedMs)
    write48(rows, at + AT.atMs, job.atMs)
    write48(rows, at + AT.payloadOffset, job.payloadOffset)
    write24(rows, at + AT.payloadBytes, job.payloadBytes)
    rows.writeUIntBE(job.group, at + AT.group, 5)
    rows.writeUInt32BE(job.timeoutMs, at + AT.timeoutMs)
    rows.writeUIntBE(Math.floor(job.delayMs), at + AT.delayMs, 5)
    rows[at + AT.stallCount] = job.stallCount
    rows[at + AT.sequence] = job.sequence
    rows.writeDoubleBE(job.reportedToken, at + AT.reportedToken)
    for (let word = 0; word < 3; word++) rows.writeInt32BE(job.hash?.[word] ?? 0, at + AT.hash + 4 * word)
    at += ROW_BYTES
  }
  return rows
}

/** Reads one field of the row at the position `at`, which is faster than decoding the row. */
export const ROW_FIELDS = {
  number: (rows: Buffer, at: number) => read48(rows, at + AT.number),
  stage: (rows: Buffer, at: number) => STAGES[rows[at + AT.stage]!]!,
  sequence: (rows: Buffer, at: number) => rows[at + AT.sequence]!,
  enqueuedMs: (rows: Buffer, at: number) => read48(rows, at + AT.enqueuedMs),
  /** Undefined if the payload was removed. */
  payloadOffset: (rows: Buffer, at: number) =>
    read24(rows, at + AT.payloadBytes) === 0 ? undefined : read48(rows, at + AT.payloadOffset),
}

export function writePayloadOffset(rows: Buffer, at: number, offset: number): void {
  write48(rows, at + AT.payloadOffset, offset)
}

/** Returns the ID by which clients know a job. Unlike a run ID, it has no `@`. */
export function jobIdOf({ number, tag }: Job): string {
  // `tag.toString(36)` is several times slower.
  let suffix = BASE_36[tag % 36]!
  for (let rest = Math.floor(tag / 36); rest > 0; rest = Math.floor(rest / 36))
    suffix = BASE_36[rest % 36]! + suffix
  return `${number}-${suffix}`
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
  return stage.startsWith('pinned')
}

export function isFinished(job: Job): boolean {
  return job.stage !== 'waiting' && job.stage !== 'delayed' && job.stage !== 'blocked' && !isRunning(job)
}

/** Returns the job as available to workers after `delayMs`. */
export function availableIn(job: Job, delayMs: number, wallMs: number): Job {
  return { ...job, stage: delayMs > 0 ? 'delayed' : 'waiting', atMs: wallMs + delayMs, delayMs }
}
