import { messageOf } from '../../base/errors.ts'
import { RETRY_TIMESTAMP } from '../../model/formats/dead-letter-headers.ts'
import { DELIVER_AFTER, DELIVER_AT, SCHEDULE_ID } from '../../model/formats/delay-headers.ts'
import { RETRY_ORIGIN } from '../../model/formats/record-origin.ts'
import { headerText, textHeader } from '../../protocol/record-fields.ts'
import type { ConsumedRecord, OutgoingRecord, RecordHeader } from '../record.ts'

/** A record's failure history, carried in headers in the retry and dead-letter topics. */
export interface RetryHistory {
  /** The number of failed handler calls. */
  readonly attempts: number
  /** The time of the first failure in milliseconds since the Unix epoch, or null if there was none. */
  readonly firstFailedMs: number | null
}

/** A record as it was originally consumed, before any retry topics, together with its failure history. */
export interface RecordWithHistory extends RetryHistory {
  readonly record: ConsumedRecord
}

export const RETRY_ATTEMPTS = 'retry.attempts'
export const RETRY_FIRST_FAILED = 'retry.first-failed-at'
const RETRY_REASON = 'retry.reason'
/**
 * The prefix that escapes a record's original headers if their names collide with retry or delayed-delivery
 * headers.
 */
const ESCAPE_PREFIX = 'retry.kept.'
const RETRY_PREFIX = 'retry.'
/**
 * The headers that the broker reads or adds when it delivers a delayed record. See
 * docs/guides/delayed-records.md.
 */
const DELAYED_DELIVERY_HEADERS = new Set([
  DELIVER_AT,
  DELIVER_AFTER,
  SCHEDULE_ID,
  'scheduled-for',
  'scheduled-in',
  'fired-at',
])
/** The maximum size of a delayed record's schedule ID. */
const SCHEDULE_ID_BYTES_MAX = 200
const REASON_LENGTH_MAX = 1_000

function isReservedHeader(name: string): boolean {
  return name.startsWith(RETRY_PREFIX) || DELAYED_DELIVERY_HEADERS.has(name)
}

/** Returns a header's value as a decimal integer, or null if it is missing or not an integer. */
export function headerNumber(headers: readonly RecordHeader[], name: string): number | null {
  const text = headerText(headers, name)
  return text !== null && /^-?\d{1,15}$/.test(text) ? Number(text) : null
}

/** Returns an error's message, truncated for use in a record header. */
export function truncatedErrorMessage(error: unknown): string {
  return messageOf(error).slice(0, REASON_LENGTH_MAX)
}

/**
 * Builds the record for the retry topic, from which `restoreOriginalRecord` recovers the original and its
 * headers. With `delayMs`, adds the headers for the delay topic, including a schedule ID that deduplicates
 * repeated writes.
 */
export function toRetryRecord(
  { topic, partition, offset, timestampMs, key, value, headers }: ConsumedRecord,
  history: RetryHistory,
  reason: string | null,
  delayMs: number | null,
): OutgoingRecord {
  // Include the timestamp, because a recreated topic can have a different record at the same offset.
  const scheduleId = `${topic}-${partition}-${offset}-${timestampMs}`
  const retryHeaders = [
    ...headers.map((header) =>
      isReservedHeader(header.key) ? { ...header, key: `${ESCAPE_PREFIX}${header.key}` } : header,
    ),
    textHeader(RETRY_ORIGIN, `${topic}/${partition}/${offset}`),
    textHeader(RETRY_TIMESTAMP, timestampMs),
  ]
  if (history.attempts > 0) retryHeaders.push(textHeader(RETRY_ATTEMPTS, history.attempts))
  if (history.firstFailedMs !== null)
    retryHeaders.push(textHeader(RETRY_FIRST_FAILED, new Date(history.firstFailedMs).toISOString()))
  if (reason !== null) retryHeaders.push(textHeader(RETRY_REASON, reason))
  if (delayMs !== null) retryHeaders.push(textHeader(DELIVER_AFTER, delayMs))
  if (delayMs !== null && scheduleId.length <= SCHEDULE_ID_BYTES_MAX)
    retryHeaders.push(textHeader(SCHEDULE_ID, scheduleId))
  return { key, value, headers: retryHeaders }
}

/**
 * Restores the original record and its failure history from a record in the retry topic. Records from other
 * topics are returned unchanged, with an empty history.
 */
export function restoreOriginalRecord(consumed: ConsumedRecord, retryTopic: string): RecordWithHistory {
  const originHeader = consumed.topic === retryTopic ? headerText(consumed.headers, RETRY_ORIGIN) : null
  const origin = /^([^/]+)\/(\d+)\/(\d+)$/.exec(originHeader ?? '')
  if (origin === null) return { record: consumed, attempts: 0, firstFailedMs: null }
  const [, topic, partition, offset] = origin
  const headers: RecordHeader[] = []
  for (const header of consumed.headers)
    if (header.key.startsWith(ESCAPE_PREFIX))
      headers.push({ ...header, key: header.key.slice(ESCAPE_PREFIX.length) })
    else if (!isReservedHeader(header.key)) headers.push(header)
  const firstFailedMs = Date.parse(headerText(consumed.headers, RETRY_FIRST_FAILED) ?? '')
  return {
    record: {
      ...consumed,
      topic: topic!,
      partition: Number(partition),
      offset: Number(offset),
      timestampMs: headerNumber(consumed.headers, RETRY_TIMESTAMP) ?? consumed.timestampMs,
      headers,
    },
    // The header is untrusted, and a negative count could cause endless retries.
    attempts: Math.max(0, headerNumber(consumed.headers, RETRY_ATTEMPTS) ?? 0),
    firstFailedMs: Number.isNaN(firstFailedMs) ? null : firstFailedMs,
  }
}
