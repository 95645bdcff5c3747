import { FieldReader } from './field-reader.ts'
import { resemblesDelayHeader } from './misspelt-delay.ts'

/** The headers by which a record of a waiting room says when it is delivered, and under which name it waits. */
export const DELIVER_AT = 'deliver-at'
export const DELIVER_AFTER = 'deliver-after'
export const SCHEDULE_ID = 'schedule-id'
const RUN_ID = 'run-id'

/** The fault by which a topic with `delayed.target` refuses a record: its headers say no time, or no name, or it is larger than a machine can bring on its way. */
export type DeliveryFault = 'no-delivery' | 'misspelt-delivery' | 'no-schedule-id' | 'too-large-to-wait'

/** The most bytes of a record that can wait. */
export const WAITING_BYTES_MAX = 3 * 1024 * 1024

const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const
/** The end of the year 9999. */
const DUE_MS_MAX = 253_402_300_799_999
/** Numbers that are seconds since 1970, of the years 2001 to 2286; as ms they are all in 1970. */
const SECONDS = /^[1-9]\d{9}$/
const TEXT_BYTES_MAX = 64
const ID_BYTES_MAX = 200

const DATE_TIME = /^(\d{4}-\d\d-\d\d)[Tt](\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?([Zz]|[+-]\d\d:\d\d)$/
const LENGTH = /^(\d{1,12})(ms|s|m|h|d)?$/
const DURATION =
  /^P(?=\d|T\d)(?:(\d{1,9})W)?(?:(\d{1,9})D)?(?:T(?=\d)(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,9})(?:\.(\d{1,9}))?S)?)?$/

/** The word of `deliver-at` for a record that is not delivered: it takes back the one that waits under its `schedule-id`. */
const NEVER = 'never'

/**
 * The time that `deliver-at` says, ms since 1970: as such a number, or as RFC 3339 has it. Infinity: never; null: none. Never early: a
 * part of a ms counts as one. Seconds are none: such a record would be delivered at once.
 */
function deliverAtMs(text: string): number | null {
  if (text === NEVER) return Number.POSITIVE_INFINITY
  if (SECONDS.test(text)) return null
  if (/^\d{1,15}$/.test(text)) return within(Number(text))
  const match = DATE_TIME.exec(text)
  if (match === null) return null
  const [, date, time, fraction = '', zone] = match
  const midnightMs = Date.parse(`${date}T00:00:00Z`)
  const ms = Date.parse(`${date}T${time}${zone!.toUpperCase()}`)
  // A 30th of February would be taken for a day in March.
  if (Number.isNaN(ms) || new Date(midnightMs).toISOString().slice(0, 10) !== date) return null
  return within(ms + fractionMs(fraction))
}

/** The length that `deliver-after` says, in ms: as ISO 8601 has it (`PT30S`), or as `30s`, `5m`, or a number of ms. null: none. */
export function deliverAfterMs(text: string): number | null {
  const length = LENGTH.exec(text)
  if (length !== null) return within(Number(length[1]) * UNIT_MS[(length[2] ?? 'ms') as keyof typeof UNIT_MS])
  const match = DURATION.exec(text)
  if (match === null) return null
  const [weeks, days, hours, minutes, seconds] = match.slice(1, 6).map((digits) => Number(digits ?? 0))
  const { w, d, h, m, s } = UNIT_MS
  return within(
    weeks! * w + days! * d + hours! * h + minutes! * m + seconds! * s + fractionMs(match[6] ?? ''),
  )
}

function fractionMs(digits: string): number {
  return digits === '' ? 0 : Math.ceil(Number(digits.slice(0, 9).padEnd(9, '0')) / 1_000_000)
}

function within(ms: number): number | null {
  return ms >= 0 && ms <= DUE_MS_MAX ? ms : null
}

/** Whether an id is one that the broker gives: `PARTITION-OFFSET`. A record that was delivered before still has it, and it names nothing then. */
function isGivenId(id: string): boolean {
  return /^\d{1,10}-\d{1,16}$/.test(id)
}

/** Whether a record may wait under this name: a text of up to 200 bytes that can stand in a path. */
function isScheduleId(id: string): boolean {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what it leaves out.
  return !/^\.{0,2}$|[\x00-\x1F\x7F-\x9F\uFFFD/]/.test(id)
}

/**
 * The delivery that the headers of one record ask for, told of them one after the other. Of a header that is there twice the last one
 * counts, as for Kafka's clients. Reusable by `reset`.
 */
export class DeliveryHeaders {
  fault: DeliveryFault | null = null
  /** null: the record has none of its own. */
  scheduleId: string | null = null
  #atMs: number | null = null
  #afterMs: number | null = null
  /** The `deliver-after` that was read last: records that are sent together mostly wait for as long. */
  #lastAfter = ''
  #lastAfterMs: number | null = null

  get hasTime(): boolean {
    return this.#atMs !== null || this.#afterMs !== null
  }

  reset(): void {
    this.fault = null
    this.scheduleId = null
    this.#atMs = null
    this.#afterMs = null
  }

  /** Takes a header whose name and value lie there; `valueLength` is −1 for null. */
  take(bytes: Buffer, nameStart: number, nameLength: number, valueStart: number, valueLength: number): void {
    if (isNamed(DELIVER_AT, bytes, nameStart, nameLength))
      this.#atMs = this.#time(deliverAtMs, bytes, valueStart, valueLength)
    else if (isNamed(DELIVER_AFTER, bytes, nameStart, nameLength))
      this.#afterMs = this.#time(this.#readAfter, bytes, valueStart, valueLength)
    else if (isNamed(SCHEDULE_ID, bytes, nameStart, nameLength)) this.#takeId(bytes, valueStart, valueLength)
    else if (this.scheduleId !== null && isNamed(RUN_ID, bytes, nameStart, nameLength))
      this.#takeRunId(bytes, valueStart, valueLength)
  }

  /** The scheduler gives all runs of a schedule the same `schedule-id`. Each waits under its run ID, so that none replaces another. */
  #takeRunId(bytes: Buffer, start: number, length: number): void {
    const runId = bytes.utf8Slice(start, start + Math.max(0, Math.min(length, 2 * ID_BYTES_MAX)))
    if (!runId.startsWith(`${this.scheduleId}@`)) return
    this.scheduleId = length <= ID_BYTES_MAX && isScheduleId(runId) ? runId : null
  }

  readonly #readAfter = (text: string): number | null => {
    if (text !== this.#lastAfter) {
      this.#lastAfter = text
      this.#lastAfterMs = deliverAfterMs(text)
    }
    return this.#lastAfterMs
  }

  #time(parse: (text: string) => number | null, bytes: Buffer, start: number, length: number): number | null {
    const isText = length > 0 && length <= TEXT_BYTES_MAX
    const ms = isText ? parse(bytes.latin1Slice(start, start + length)) : null
    if (ms === null) this.fault ??= 'no-delivery'
    return ms
  }

  #takeId(bytes: Buffer, start: number, length: number): void {
    const id = length > 0 && length <= ID_BYTES_MAX ? bytes.utf8Slice(start, start + length) : ''
    if (!isScheduleId(id)) this.fault ??= 'no-schedule-id'
    else this.scheduleId = isGivenId(id) ? null : id
  }

  /** The time of delivery of a record with this timestamp, or infinity: `deliver-at` counts before `deliver-after`; without either it is the timestamp. */
  dueMs(timestamp: number): number {
    return this.#atMs ?? Math.min(DUE_MS_MAX, Math.max(0, timestamp) + (this.#afterMs ?? 0))
  }
}

/** Whether a header name is exactly `deliver-at` or `deliver-after`. */
export function isDelayHeader(bytes: Buffer, start: number, length: number): boolean {
  return isNamed(DELIVER_AT, bytes, start, length) || isNamed(DELIVER_AFTER, bytes, start, length)
}

function isNamed(name: string, bytes: Buffer, start: number, length: number): boolean {
  if (length !== name.length) return false
  for (let index = 0; index < length; index++)
    if (bytes[start + index] !== name.charCodeAt(index)) return false
  return true
}

const delivery = new DeliveryHeaders()
const fields = new FieldReader()

/**
 * Goes through so many records that lie in `bytes` from `position` on, whose shape has been checked, and tells of each whose headers
 * don't say when it is delivered. A record without such headers costs nothing.
 */
export function checkDeliveries(
  recordCount: number,
  bytes: Buffer,
  position: number,
  onFault: (index: number, fault: DeliveryFault) => void,
): void {
  fields.at = position
  for (let index = 0; index < recordCount; index++) {
    if (fields.beginRecord(bytes) > WAITING_BYTES_MAX) onFault(index, 'too-large-to-wait')
    for (let field = 0; field < 2; field++) {
      const length = fields.varint(bytes)
      fields.at += Math.max(0, length)
    }
    const headerCount = fields.varint(bytes)
    if (headerCount > 0) {
      const fault = headersFault(bytes, headerCount)
      if (fault !== null) onFault(index, fault)
    }
    fields.at = fields.recordEnd
  }
}

function headersFault(bytes: Buffer, count: number): DeliveryFault | null {
  const headersStart = fields.at
  delivery.reset()
  for (let left = count; left > 0; left--) {
    fields.readHeader(bytes)
    delivery.take(bytes, fields.nameStart, fields.nameLength, fields.valueStart, fields.valueLength)
  }
  if (delivery.fault !== null || delivery.hasTime) return delivery.fault
  // A record without a delivery time is due at once, which is wrong if the producer has misspelt the header.
  fields.at = headersStart
  for (let left = count; left > 0; left--) {
    fields.readHeader(bytes)
    if (resemblesDelayHeader(bytes, fields.nameStart, fields.nameLength)) return 'misspelt-delivery'
  }
  return null
}
