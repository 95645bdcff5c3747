import {
  brokerTrailerOf,
  CONNECT_PREFIX,
  isFailureHeader,
  REDRIVE_COUNT_HEADER,
  RETRY_TIMESTAMP,
  SHARE_PREFIX,
} from '../../model/formats/dead-letter-headers.ts'
import { DELIVER_AFTER, DELIVER_AT, SCHEDULE_ID } from '../../model/formats/delay-headers.ts'
import {
  QUEUE_HEADER,
  WEBHOOK_CALLS_TOPIC,
  WEBHOOK_ENDPOINT_HEADER,
} from '../../model/formats/service-records.ts'
import { validateTopicName } from '../../model/formats/topic-name.ts'
import { headerText, textHeader } from '../../protocol/record-fields.ts'
import type { ConsumedRecord, OutgoingRecord, RecordHeader } from '../record.ts'
import { containing } from '../search/record-filter.ts'
import {
  headerNumber,
  RETRY_ATTEMPTS,
  RETRY_FIRST_FAILED,
  type RetryHistory,
  toRetryRecord,
  truncatedErrorMessage,
} from './retry-record.ts'

/**
 * The header that names the group's retry topic, so that a redriven record reaches only the group that failed
 * to process it.
 */
const RETRY_TOPIC_HEADER = 'retry.topic'
/** The prefix that escapes a consumed record's delay headers, which a dead-letter topic would reject. */
const ESCAPE_PREFIX = 'dlq.kept.'
const DELAY_HEADERS = [DELIVER_AT, DELIVER_AFTER]
const STACK_LENGTH_MAX = 4_000

/** A record whose last handler attempt failed, with the error and the consumer group. */
interface FinalFailure extends RetryHistory {
  readonly record: ConsumedRecord
  readonly error: unknown
  readonly group: string
  readonly retryTopic: string
}

/**
 * Builds the record for the dead-letter topic. Keeps the original headers, and adds Kafka Connect's error
 * headers and the retry history.
 */
export function toDeadLetterRecord(failure: FinalFailure): OutgoingRecord {
  const { record, error, group, retryTopic, attempts, firstFailedMs } = failure
  const { topic, partition, offset, timestampMs, key, value, headers } = record
  const failureHeaders: [name: string, text: string | number][] = [
    [`${CONNECT_PREFIX}topic`, topic],
    [`${CONNECT_PREFIX}partition`, partition],
    [`${CONNECT_PREFIX}offset`, offset],
    [`${CONNECT_PREFIX}connector.name`, group],
    [`${CONNECT_PREFIX}exception.class.name`, error instanceof Error ? error.name : typeof error],
    [`${CONNECT_PREFIX}exception.message`, truncatedErrorMessage(error)],
    [RETRY_TIMESTAMP, timestampMs],
    [RETRY_ATTEMPTS, attempts],
    [RETRY_TOPIC_HEADER, retryTopic],
  ]
  if (error instanceof Error && error.stack !== undefined)
    failureHeaders.push([`${CONNECT_PREFIX}exception.stacktrace`, error.stack.slice(0, STACK_LENGTH_MAX)])
  if (firstFailedMs !== null) failureHeaders.push([RETRY_FIRST_FAILED, new Date(firstFailedMs).toISOString()])
  const names = new Set(failureHeaders.map(([name]) => name))
  return {
    key,
    value,
    headers: [
      ...headers.filter((header) => !names.has(header.key)).map(escapeDelayHeader),
      ...failureHeaders.map(([name, text]) => textHeader(name, text)),
    ],
  }
}

function escapeDelayHeader(header: RecordHeader): RecordHeader {
  return DELAY_HEADERS.includes(header.key) ? { ...header, key: ESCAPE_PREFIX + header.key } : header
}

function restoreDelayHeader(header: RecordHeader): RecordHeader {
  return { ...header, key: DELAY_HEADERS.find((name) => header.key === ESCAPE_PREFIX + name) ?? header.key }
}

/**
 * Returns the headers that describe a failure. For a broker's dead letter, these exclude the headers of the
 * failed record, with which its producer could choose the destination of a redrive.
 */
function failureHeadersOf(letter: ConsumedRecord): readonly RecordHeader[] {
  return brokerTrailerOf(letter) ?? letter.headers
}

/**
 * The origin and failure details of a dead-letter record, parsed from its headers. Missing details are null.
 */
interface DeadLetterInfo {
  /** The topic from which the record was originally consumed. */
  readonly topic: string | null
  readonly partition: number | null
  readonly offset: number | null
  readonly reason: string | null
  /** The class name of the error. */
  readonly error: string | null
  /** The consumer group or connector that failed to process the record. */
  readonly group: string | null
  /** How often the record has already been republished from the dead-letter topic. */
  readonly redrives: number
}

/**
 * Returns whether the headers mark a dead-letter record. Records in Spring Kafka's retry topics use other
 * header names and do not match.
 */
export function isDeadLetter(headers: readonly RecordHeader[]): boolean {
  return hasClientFailure(headers) || parseShareOrigin(headers) !== null
}

function hasClientFailure(headers: readonly RecordHeader[]): boolean {
  return headers.some(({ key }) => key.startsWith(CONNECT_PREFIX) || key.startsWith('kafka_dlt-'))
}

/**
 * Returns the position of the record that a share group dead-lettered, or null for any other record. Only
 * Millrace sets `topicId`. Any writer of the dead-letter topic can forge these headers.
 */
export function parseShareOrigin(headers: readonly RecordHeader[]) {
  const topic = headerText(headers, `${SHARE_PREFIX}topic`) ?? ''
  const partition = headerNumber(headers, `${SHARE_PREFIX}partition`)
  const offset = headerNumber(headers, `${SHARE_PREFIX}offset`)
  // A client that fails on a share group's dead letter keeps its headers and adds its own.
  if (validateTopicName(topic) !== null || partition === null || offset === null || hasClientFailure(headers))
    return null
  return { topic, partition, offset, topicId: headerText(headers, `${SHARE_PREFIX}topic.id`) }
}

/** Returns whether a record is a share group's dead letter without a copy of the key and value. */
export function isReferenceOnly({ key, value, headers }: ConsumedRecord): boolean {
  return key === null && value === null && parseShareOrigin(headers) !== null
}

/**
 * Parses the dead-letter headers written by Millrace, a share group, Kafka Connect or Spring Kafka. Returns
 * null if there are none.
 */
export function parseDeadLetterInfo(letter: ConsumedRecord): DeadLetterInfo | null {
  const headers = failureHeadersOf(letter)
  if (!isDeadLetter(headers) && headerText(headers, 'kafka_original-topic') === null) return null
  const text = (...names: readonly string[]): string | null => {
    for (const name of names) {
      const found = headerText(headers, name)
      if (found !== null) return found
    }
    return null
  }
  const origin = parseShareOrigin(headers)
  if (origin !== null) {
    const { topic, partition, offset } = origin
    const reason = text(`${SHARE_PREFIX}message`)
    const group = text(`${SHARE_PREFIX}group`)
    return { topic, partition, offset, reason, error: null, group, redrives: 0 }
  }
  const readInteger = (connect: string, spring: string): number | null => {
    const digits = text(`${CONNECT_PREFIX}${connect}`)
    if (digits !== null) return /^\d{1,15}$/.test(digits) ? Number(digits) : null
    return readSpringInteger(headers, `kafka_dlt-${spring}`) ?? readSpringInteger(headers, `kafka_${spring}`)
  }
  return {
    topic: text(`${CONNECT_PREFIX}topic`, 'kafka_dlt-original-topic', 'kafka_original-topic'),
    partition: readInteger('partition', 'original-partition'),
    offset: readInteger('offset', 'original-offset'),
    reason: text(
      `${CONNECT_PREFIX}exception.message`,
      'kafka_dlt-exception-message',
      'kafka_exception-message',
    ),
    error: text(`${CONNECT_PREFIX}exception.class.name`, 'kafka_dlt-exception-fqcn', 'kafka_exception-fqcn'),
    group: text(
      `${CONNECT_PREFIX}connector.name`,
      'kafka_dlt-original-consumer-group',
      'kafka_original-consumer-group',
    ),
    redrives: headerNumber(letter.headers, REDRIVE_COUNT_HEADER) ?? 0,
  }
}

/**
 * Reads a Spring Kafka header as a big-endian integer of 4 or 8 bytes. Returns null if it is missing or has
 * another size.
 */
function readSpringInteger(headers: readonly RecordHeader[], name: string): number | null {
  const bytes = headers.findLast(({ key }) => key === name)?.value
  if (bytes?.length === 4) return bytes.readInt32BE()
  return bytes?.length === 8 ? Number(bytes.readBigInt64BE()) : null
}

/** Returns a filter for dead letters whose failure reason contains `text`. Every record matches empty text. */
export function reasonFilter(text = ''): (record: ConsumedRecord) => boolean {
  const matches = containing(text)
  return (letter) => text === '' || matches(Buffer.from(parseDeadLetterInfo(letter)?.reason ?? ''))
}

/** Returns what failed to process a dead letter: a named webhook, group, queue or topic. */
export function deadLetterSource(letter: ConsumedRecord) {
  const headers = failureHeadersOf(letter)
  const info = parseDeadLetterInfo(letter)
  const webhook = headerText(headers, WEBHOOK_ENDPOINT_HEADER)
  if (webhook !== null && info?.group === `webhook ${webhook}`)
    return { kind: 'webhook', name: webhook } as const
  if (info?.group) return { kind: 'consumer', name: info.group } as const
  const queue = headerText(headers, QUEUE_HEADER)
  if (info?.topic === null && queue !== null) return { kind: 'queue', name: queue } as const
  // The delayed records service sets neither a group nor an error class.
  if (info?.topic && info.error === null && letter.topic === `${info.topic}.dlq`)
    return { kind: 'delayed', name: info.topic } as const
  return null
}

/** A record to produce, with its destination topic. */
export interface AddressedRecord {
  readonly topic: string
  readonly record: OutgoingRecord
}

/**
 * Builds the record that republishes a dead letter, without its failure headers. The destination is
 * `targetTopic` if set, otherwise the group's retry topic, otherwise the original topic. Returns null if no
 * destination is known.
 */
export function toRedriveRecord(
  deadLetter: ConsumedRecord,
  targetTopic: string | null,
): AddressedRecord | null {
  const origin = parseShareOrigin(deadLetter.headers)
  if (origin !== null)
    return { topic: targetTopic ?? origin.topic, record: toRequeuedRecord({ ...deadLetter, headers: [] }) }
  const info = parseDeadLetterInfo(deadLetter)
  const isDelayed = deadLetterSource(deadLetter)?.kind === 'delayed'
  // A delayed record is already due, and its schedule ID could replace a newer pending record.
  const dropped = isDelayed ? [SCHEDULE_ID, ...DELAY_HEADERS] : []
  const kept = deadLetter.headers.filter(({ key }) => !dropped.includes(key) && !isFailureHeader(key))
  const headers = withRedriveCount(kept, (info?.redrives ?? 0) + 1)
  const { key, value } = deadLetter
  const retryTopic = headerText(failureHeadersOf(deadLetter), RETRY_TOPIC_HEADER)
  if (targetTopic !== null) return { topic: targetTopic, record: { key, value, headers } }
  if (info === null || info.topic === null || info.topic === WEBHOOK_CALLS_TOPIC) return null
  // The dead letter of an oversized delayed record only points to the original.
  if (isDelayed && key === null && value === null) return null
  const { topic, partition, offset } = info
  if (retryTopic === null || partition === null || offset === null)
    return { topic, record: { key, value, headers } }
  const timestampMs = headerNumber(deadLetter.headers, RETRY_TIMESTAMP) ?? deadLetter.timestampMs
  const original = {
    ...deadLetter,
    topic,
    partition,
    offset,
    timestampMs,
    headers: headers.map(restoreDelayHeader),
  }
  return { topic: retryTopic, record: toRedrivenRetry(original, info.redrives) }
}

/** Builds the retry topic's record for a consumed record that has already been redriven `redrives` times. */
export function toRedrivenRetry(original: ConsumedRecord, redrives: number): OutgoingRecord {
  const headers = withRedriveCount(original.headers, redrives + 1)
  return toRetryRecord({ ...original, headers }, { attempts: 0, firstFailedMs: null }, null, null)
}

/** Builds the record that returns a share group's failed record to the queue, with its redrive count raised. */
export function toRequeuedRecord({ key, value, headers }: ConsumedRecord): OutgoingRecord {
  const redrives = headerNumber(headers, REDRIVE_COUNT_HEADER) ?? 0
  return { key, value, headers: withRedriveCount(headers, redrives + 1) }
}

function withRedriveCount(headers: readonly RecordHeader[], count: number): RecordHeader[] {
  return [
    ...headers.filter(({ key }) => key !== REDRIVE_COUNT_HEADER),
    textHeader(REDRIVE_COUNT_HEADER, count),
  ]
}
