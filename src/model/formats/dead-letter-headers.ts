import type { RecordHeader } from '../../protocol/records.ts'
import { QUEUE_HEADER, WEBHOOK_ENDPOINT_HEADER } from './service-records.ts'

/** The prefix of Kafka Connect's dead-letter headers. Their numeric values are decimal strings. */
export const CONNECT_PREFIX = '__connect.errors.'
/** The prefix of the headers that a broker sets on the dead letters of a share group (KIP-1191). */
export const SHARE_PREFIX = '__dlq.errors.'
/** The header that counts how often a record was redriven (republished from the dead-letter topic). */
export const REDRIVE_COUNT_HEADER = 'redrive-count'
/** The header of a retry or dead letter that holds the timestamp of the original record. */
export const RETRY_TIMESTAMP = 'retry.timestamp'

const FAILURE_HEADER_PREFIXES = [
  CONNECT_PREFIX,
  'kafka_dlt-',
  'kafka_original-',
  'kafka_exception-',
  'retry_topic-',
  'springDeserializerException',
  'retry.',
]

/** Returns whether Kafka Connect, Spring Kafka or Millrace adds a header on failure. A redrive removes those. */
export function isFailureHeader(name: string): boolean {
  return FAILURE_HEADER_PREFIXES.some((prefix) => name.startsWith(prefix))
}

const MESSAGE = `${CONNECT_PREFIX}exception.message`

/**
 * The trailer of each kind of dead letter that a broker writes: the headers that follow those of the user.
 * `first` starts the trailer, and the names in `last` end it.
 *
 * No record of a service may end with a header that a user chose. Otherwise a user could have the service
 * write a forged trailer (ADR 71).
 */
export const DEAD_LETTER_TRAILERS = [
  { kind: 'webhook', first: WEBHOOK_ENDPOINT_HEADER, last: [`${CONNECT_PREFIX}connector.name`, MESSAGE] },
  { kind: 'delayed', first: `${CONNECT_PREFIX}topic`, last: [`${CONNECT_PREFIX}offset`, MESSAGE] },
  { kind: 'queue', first: 'job-id', last: [MESSAGE, QUEUE_HEADER] },
  { kind: 'share', first: `${SHARE_PREFIX}topic`, last: [`${SHARE_PREFIX}topic.id`] },
  { kind: 'share', first: `${SHARE_PREFIX}topic`, last: [`${SHARE_PREFIX}record.omitted`] },
] as const

/**
 * Returns the headers that a broker added when it dead-lettered a record. Returns null if a client wrote the
 * record, or if a service only passed it on, as a delay topic does.
 */
export function brokerTrailerOf(record: {
  readonly headers: readonly RecordHeader[]
  readonly isFromService?: boolean
}): readonly RecordHeader[] | null {
  const { headers, isFromService = false } = record
  const trailer = DEAD_LETTER_TRAILERS.find(({ last }) =>
    last.every((name, index) => headers.at(index - last.length)?.key === name),
  )
  if (!isFromService || trailer === undefined) return null
  return headers.slice(headers.findLastIndex(({ key }) => key === trailer.first))
}
