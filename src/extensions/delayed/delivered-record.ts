import type { EffectRecord, FoundRecord } from '../../machine/system/system-machine.ts'
import { DELIVER_AFTER, DELIVER_AT, SCHEDULE_ID } from '../../protocol/delivery.ts'
import type { RecordHeader } from '../../protocol/records.ts'

/** The waiting of a record, as the headers of the delivered one tell it. */
interface Waiting {
  readonly name: string
  readonly dueMs: number
  /** See `firedAtHeader`. */
  readonly firedAt: RecordHeader
}

/** A place in a waiting room, as `scheduled-in` tells it. */
export interface WaitingPlace {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

const SCHEDULED_FOR = 'scheduled-for'
const SCHEDULED_IN = 'scheduled-in'
const FIRED_AT = 'fired-at'
const REASON = '__connect.errors.exception.message'
/** The headers of a delivery. Of one before they are left out: a record that is tried again may have gone round already. */
const OWN = new Set([DELIVER_AT, DELIVER_AFTER, SCHEDULE_ID, SCHEDULED_FOR, SCHEDULED_IN, FIRED_AT])

/** The header that says when records are delivered: one for all that are at a time. */
export function firedAtHeader(nowMs: number): RecordHeader {
  return headerOf(FIRED_AT, timeText(nowMs))
}

/** The record as its target gets it. */
export function deliveredRecord(
  { key, value, headers }: FoundRecord,
  { topic, partition, offset }: WaitingPlace,
  { name, dueMs, firedAt }: Waiting,
): EffectRecord {
  return {
    key,
    value,
    headers: [
      ...headers.filter((header) => !OWN.has(header.key)),
      headerOf(SCHEDULE_ID, name),
      headerOf(SCHEDULED_FOR, timeText(dueMs)),
      headerOf(SCHEDULED_IN, `${topic}/${partition}/${offset}`),
      firedAt,
    ],
  }
}

/**
 * A delivered record as it goes back to its delay topic: due at once, and without a name, which another one may have by now.
 * Its last header is the producer's, so it must not be one by which `cameBack` identifies a delay topic and thus an owner.
 */
export function returnedRecord({ key, value, headers = [] }: EffectRecord): EffectRecord {
  return { key, value, headers: headers.filter((header) => !OWN.has(header.key) && header.key !== REASON) }
}

/** A delivered record or a dead letter whose topic was deleted before it was there. */
interface CameBack {
  /** Without the headers of the dead letter that it was. */
  readonly record: EffectRecord
  readonly place: WaitingPlace
  /** Why it is a dead letter. */
  readonly reason: string
}

/** Tells delivered records and dead letters by their last headers, which are ours; null: it is neither. */
export function cameBack(record: EffectRecord): CameBack | null {
  const { headers = [] } = record
  const last = headers.at(-1)?.key
  if (last === FIRED_AT) {
    const place = placeOf(String(headers.at(-2)!.value).split('/'))
    return {
      record,
      place,
      reason: 'the target topic was deleted before the delayed record was written to it',
    }
  }
  if (last !== REASON) return null
  const [topic, partition, offset, reason] = headers.slice(-4).map(({ value }) => String(value))
  const place = placeOf([topic!, partition!, offset!])
  return { record: { ...record, headers: headers.slice(0, -4) }, place, reason: reason! }
}

function placeOf([topic, partition, offset]: readonly string[]): WaitingPlace {
  return { topic: topic!, partition: Number(partition), offset: Number(offset) }
}

/** A record that can't be delivered, with the headers by which Kafka Connect tells where such a one comes from, and why. */
export function deadLetter(
  { key, value, headers = [] }: EffectRecord,
  { topic, partition, offset }: WaitingPlace,
  reason: string,
): EffectRecord {
  return {
    key,
    value,
    headers: [
      ...headers,
      headerOf('__connect.errors.topic', topic),
      headerOf('__connect.errors.partition', String(partition)),
      headerOf('__connect.errors.offset', String(offset)),
      headerOf(REASON, reason),
    ],
  }
}

function headerOf(key: string, text: string): RecordHeader {
  return { key, value: Buffer.from(text) }
}

function timeText(ms: number): string {
  return new Date(ms).toISOString()
}
