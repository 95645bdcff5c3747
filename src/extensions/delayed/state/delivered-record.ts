import { DELIVER_AFTER, DELIVER_AT, SCHEDULE_ID } from '../../../model/formats/delay-headers.ts'
import { SCHEDULED_IN } from '../../../model/formats/record-origin.ts'
import { textHeader } from '../../../protocol/record-fields.ts'
import type { RecordHeader } from '../../../protocol/records.ts'
import type { EffectRecord, FoundRecord } from '../../../state-machine/service/service-machine.ts'

/** The schedule ID, due time and delivery time that are added to a delivered record as headers. */
interface DeliveryMetadata {
  readonly name: string
  readonly dueMs: number
  /** The `fired-at` header, which holds the time at which the delayed record is delivered. */
  readonly firedAt: RecordHeader
}

/** The position of a record in its delay topic, as reported in the `scheduled-in` header. */
export interface DelayedRecordLocation {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

const SCHEDULED_FOR = 'scheduled-for'
const FIRED_AT = 'fired-at'
const ERROR_MESSAGE_HEADER = '__connect.errors.exception.message'
/**
 * Scheduling and delivery headers. They are stripped before each delivery, because a retried record may carry
 * those of an earlier delivery.
 */
const DELIVERY_HEADERS = new Set([
  DELIVER_AT,
  DELIVER_AFTER,
  SCHEDULE_ID,
  SCHEDULED_FOR,
  SCHEDULED_IN,
  FIRED_AT,
])

/**
 * Builds the `fired-at` header, which holds the delivery time. Records delivered in the same millisecond can
 * share it.
 */
export function firedAtHeader(nowMs: number): RecordHeader {
  return textHeader(FIRED_AT, new Date(nowMs).toISOString())
}

/**
 * Builds the record for the target topic: the delayed record with its scheduling headers replaced by delivery
 * headers.
 */
export function toDeliveredRecord(
  { key, value, headers }: FoundRecord,
  { topic, partition, offset }: DelayedRecordLocation,
  { name, dueMs, firedAt }: DeliveryMetadata,
): EffectRecord {
  return {
    key,
    value,
    headers: [
      ...headers.filter((header) => !DELIVERY_HEADERS.has(header.key)),
      textHeader(SCHEDULE_ID, name),
      textHeader(SCHEDULED_FOR, new Date(dueMs).toISOString()),
      textHeader(SCHEDULED_IN, `${topic}/${partition}/${offset}`),
      firedAt,
    ],
  }
}

/**
 * Prepares an undeliverable record for writing back to its delay topic. The result is due immediately and has
 * no schedule ID, because another record may use that ID by now.
 *
 * The last header must not be the producer's, because it identifies the record to `parseBouncedRecord` and to
 * a redrive.
 */
export function toRequeuedRecord({ key, value, headers = [] }: EffectRecord): EffectRecord {
  const retained = headers.filter(({ key }) => !DELIVERY_HEADERS.has(key))
  return { key, value, headers: [...retained, textHeader(DELIVER_AFTER, 0)] }
}

/** A delivery or dead letter whose destination topic was deleted before the record was written. */
interface BouncedRecord {
  /** The record without dead-letter headers. */
  readonly record: EffectRecord
  readonly location: DelayedRecordLocation
  /** The error message for the dead letter. */
  readonly reason: string
}

/**
 * Recovers the origin of a failed delivery or dead letter from the trailing headers that this service added.
 * Returns null if the record is neither.
 */
export function parseBouncedRecord(record: EffectRecord): BouncedRecord | null {
  const { headers = [] } = record
  const last = headers.at(-1)?.key
  if (last === FIRED_AT) {
    const location = parseLocation(String(headers.at(-2)!.value).split('/'))
    return {
      record,
      location,
      reason: 'the target topic was deleted before the delayed record was written to it',
    }
  }
  if (last !== ERROR_MESSAGE_HEADER) return null
  const [topic, partition, offset, reason] = headers.slice(-4).map(({ value }) => String(value))
  const location = parseLocation([topic!, partition!, offset!])
  return { record: { ...record, headers: headers.slice(0, -4) }, location, reason: reason! }
}

function parseLocation([topic, partition, offset]: readonly string[]): DelayedRecordLocation {
  return { topic: topic!, partition: Number(partition), offset: Number(offset) }
}

/**
 * Builds a dead letter by appending Kafka Connect's `__connect.errors.*` headers, which give the record's
 * origin and the reason for the failure.
 */
export function toDeadLetterRecord(
  { key, value, headers = [] }: EffectRecord,
  { topic, partition, offset }: DelayedRecordLocation,
  reason: string,
): EffectRecord {
  return {
    key,
    value,
    headers: [
      ...headers,
      textHeader('__connect.errors.topic', topic),
      textHeader('__connect.errors.partition', String(partition)),
      textHeader('__connect.errors.offset', String(offset)),
      textHeader(ERROR_MESSAGE_HEADER, reason),
    ],
  }
}
