import { LARGE_VALUE_BYTES } from '../../../model/broker/large-values.ts'
import type {
  StoredValue,
  ValueReader,
  ValueText,
  ValueWrite,
} from '../../../state-machine/service/service-machine.ts'

/*
 * A job keeps its variable-size data on disk, as stored values (ADR 63). Each value has the key
 * `32 * number + slot`. Slot 0 is the payload. The other slots form a ring with two slots per attempt: its
 * record, which is written when the attempt ends, and the progress that its worker reports.
 */
const SLOT_COUNT = 32
const RING_SIZE = 15
/** The number of ended attempts that a job keeps. */
export const HISTORY_ATTEMPTS_MAX = 10

/** The fields of a job's row that determine its keys. */
interface JobKeys {
  readonly number: number
  readonly sequence: number
}

/** The fields that are stored with a job's payload, and passed on to its worker. */
export interface JobHeader {
  readonly deduplicationId?: string | undefined
  readonly group?: string | undefined
  readonly dependsOn?: readonly string[] | undefined
  /** The schedule run that enqueued the job. Only the scheduler can set it. */
  readonly run?: { readonly id: string; readonly schedule: string; readonly scheduledFor: string } | undefined
  /** The W3C trace context of the producer. */
  readonly traceparent?: string | undefined
  readonly tracestate?: string | undefined
}

/** Why an attempt failed. `error` is the message. */
export interface AttemptError {
  readonly error?: string | undefined
  readonly errorType?: string | undefined
  readonly errorCause?: string | undefined
  readonly errorStack?: string | undefined
  /** Whether the worker has passed the failure on, so that the job needs no operator if this attempt is its last. */
  readonly isHandled?: boolean | undefined
}

/** The progress that a handler has reported so far. Each report replaces both fields. */
export interface AttemptProgress {
  /** A percentage. */
  readonly progress?: number | undefined
  /** Log lines, separated by line feeds. */
  readonly log?: string | undefined
}

/** How an attempt can end. An attempt that is released or snoozed leaves no record. */
export const ATTEMPT_OUTCOMES = ['completed', 'failed', 'timed-out', 'lease-lost', 'cancelled'] as const

/** An attempt that has ended. It is stored as the header of the result. Times are Unix milliseconds. */
export interface AttemptRecord extends AttemptError {
  readonly attempt: number
  readonly owner: string
  readonly startedMs: number
  readonly endedMs: number
  readonly outcome: (typeof ATTEMPT_OUTCOMES)[number]
}

/** Builds the start of a stored value: one line with a JSON header, which may be empty. */
export function encodeValue(header: JobHeader | AttemptRecord | AttemptProgress | null): string {
  return `${header === null ? '' : JSON.stringify(header)}\n`
}

export type ValueContent = Omit<ValueWrite, 'key'>

/** Appends a payload or result to the result of `encodeValue`. */
export function withBody(header: string, body: ValueText): ValueContent {
  return typeof body === 'string' ? { text: header + body } : { text: header, tail: body }
}

/** Splits a stored value. Both parts are empty if the value is missing. */
export function decodeValue<Header>(text: ValueText | null | undefined): [Partial<Header>, body: ValueText] {
  if (!text) return [{}, '']
  const end = text.indexOf('\n')
  return [end > 0 ? JSON.parse(String(text.slice(0, end))) : {}, text.slice(end + 1)]
}

/** A stored value in a reply. A large one is left out, so that replies stay small. `read-value` returns it. */
export interface JobValue extends StoredValue {
  readonly large?: { readonly key: number; readonly bytes: number }
}

/** Reads a value of a known size for a reply. See `ValueReader.readValue`. */
export function readJobValue(
  { readValue }: ValueReader,
  key: number,
  bytes = 0,
  isOptional = false,
): JobValue {
  return bytes > LARGE_VALUE_BYTES ? { text: null, large: { key, bytes } } : readValue(key, isOptional)
}

export function payloadKey({ number }: Pick<JobKeys, 'number'>): number {
  return SLOT_COUNT * number
}

/** Returns the key of an attempt's record. `age` is 0 for the running or next attempt, and 1 for the last. */
export function recordKey(job: JobKeys, age: number): number {
  return payloadKey(job) + 1 + 2 * ((job.sequence + RING_SIZE - age) % RING_SIZE)
}

export function progressKey(job: JobKeys, age: number): number {
  return recordKey(job, age) + 1
}

/** Returns the sequence number after a job's current one. It fits in a byte, and is 0 only for a new job. */
export function nextSequence({ sequence }: JobKeys): number {
  return sequence + 1 === 17 * RING_SIZE ? RING_SIZE : sequence + 1
}

export function jobNumberOfKey(key: number): number {
  return Math.floor(key / SLOT_COUNT)
}

export function slotOfKey(key: number): number {
  return key % SLOT_COUNT
}
