import type { ConsumedRecord, OutgoingRecord, RecordHeader } from '../client/record.ts'
import { DELIVER_AFTER, DELIVER_AT, SCHEDULE_ID } from '../protocol/delivery.ts'

/** The history of a record that failed: in its retry topic, and in the dead-letter topic. */
export interface FailedBefore {
  /** How often its handler has failed. */
  readonly attempts: number
  /** When that was the first time, ms since 1970; null: never. */
  readonly firstFailedMs: number | null
}

/** A record as its handler gets it: as it was read first, whatever topics it has gone through since. */
export interface FoundRecord extends FailedBefore {
  readonly record: ConsumedRecord
}

/** `TOPIC/PARTITION/OFFSET` of the record as it was read first. */
const RETRY_ORIGIN = 'retry.origin'
/** The timestamp that it had there. */
export const RETRY_TIMESTAMP = 'retry.timestamp'
export const RETRY_ATTEMPTS = 'retry.attempts'
export const RETRY_FIRST_FAILED = 'retry.first-failed-at'
const RETRY_REASON = 'retry.reason'
/** Stands before the names of headers that the record had itself and that mean something else on the way. */
const KEPT = 'retry.kept.'
const OWN_PREFIX = 'retry.'
/** The headers of a delivery by the broker (docs/guides/delayed-records.md): before it and after it. */
const DELIVERY = new Set([
  DELIVER_AT,
  DELIVER_AFTER,
  SCHEDULE_ID,
  'scheduled-for',
  'scheduled-in',
  'fired-at',
])
/** The longest name under which a record can wait. */
const SCHEDULE_ID_BYTES_MAX = 200
const REASON_LENGTH_MAX = 1_000

function isOwn(name: string): boolean {
  return name.startsWith(OWN_PREFIX) || DELIVERY.has(name)
}

/** A header with a text. */
export function textHeader(key: string, text: string | number): RecordHeader {
  return { key, value: Buffer.from(String(text)) }
}

/** The text of a header; of several with the name the last one's, as for Kafka's clients. null: there is none. */
export function headerText(headers: readonly RecordHeader[], name: string): string | null {
  return headers.findLast(({ key }) => key === name)?.value?.toString() ?? null
}

/** The whole number in a header, as `headerText` has it; null: there is none. */
export function headerNumber(headers: readonly RecordHeader[], name: string): number | null {
  const text = headerText(headers, name)
  return text !== null && /^-?\d{1,15}$/.test(text) ? Number(text) : null
}

/** The message of an error, short enough for a header. */
export function reasonOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).slice(0, REASON_LENGTH_MAX)
}

/**
 * The record as it goes to the retry topic. Its own headers come back unchanged when it is read there by `foundRecord`. With a delay it
 * goes to the waiting room before, under a name: written twice, it waits once.
 */
export function retriedRecord(
  { topic, partition, offset, timestampMs, key, value, headers }: ConsumedRecord,
  history: FailedBefore,
  reason: string | null,
  delayMs: number | null,
): OutgoingRecord {
  // In a topic that was deleted and made again another record lies in its place.
  const name = `${topic}-${partition}-${offset}-${timestampMs}`
  const told = [
    ...headers.map((header) => (isOwn(header.key) ? { ...header, key: `${KEPT}${header.key}` } : header)),
    textHeader(RETRY_ORIGIN, `${topic}/${partition}/${offset}`),
    textHeader(RETRY_TIMESTAMP, timestampMs),
  ]
  if (history.attempts > 0) told.push(textHeader(RETRY_ATTEMPTS, history.attempts))
  if (history.firstFailedMs !== null)
    told.push(textHeader(RETRY_FIRST_FAILED, new Date(history.firstFailedMs).toISOString()))
  if (reason !== null) told.push(textHeader(RETRY_REASON, reason))
  if (delayMs !== null) told.push(textHeader(DELIVER_AFTER, delayMs))
  if (delayMs !== null && name.length <= SCHEDULE_ID_BYTES_MAX) told.push(textHeader(SCHEDULE_ID, name))
  return { key, value, headers: told }
}

/** The record that a handler gets for one that was read, and how often it has failed. Only those of the retry topic have a past. */
export function foundRecord(read: ConsumedRecord, retryTopic: string): FoundRecord {
  const told = read.topic === retryTopic ? headerText(read.headers, RETRY_ORIGIN) : null
  const origin = /^([^/]+)\/(\d+)\/(\d+)$/.exec(told ?? '')
  if (origin === null) return { record: read, attempts: 0, firstFailedMs: null }
  const [, topic, partition, offset] = origin
  const headers: RecordHeader[] = []
  for (const header of read.headers)
    if (header.key.startsWith(KEPT)) headers.push({ ...header, key: header.key.slice(KEPT.length) })
    else if (!isOwn(header.key)) headers.push(header)
  const firstFailedMs = Date.parse(headerText(read.headers, RETRY_FIRST_FAILED) ?? '')
  return {
    record: {
      ...read,
      topic: topic!,
      partition: Number(partition),
      offset: Number(offset),
      timestampMs: headerNumber(read.headers, RETRY_TIMESTAMP) ?? read.timestampMs,
      headers,
    },
    // Anybody may write there, and fewer than none would be tried for ever.
    attempts: Math.max(0, headerNumber(read.headers, RETRY_ATTEMPTS) ?? 0),
    firstFailedMs: Number.isNaN(firstFailedMs) ? null : firstFailedMs,
  }
}
