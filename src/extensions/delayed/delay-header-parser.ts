import {
  DELIVER_AFTER,
  DELIVER_AT,
  DUE_MS_MAX,
  parseDeliverAfterMs,
  parseDeliverAtMs,
  SCHEDULE_ID,
} from '../../model/formats/delay-headers.ts'
import { nameEquals, RecordFieldReader } from '../../protocol/record-field-reader.ts'
import { resemblesDelayHeader } from './misspelled-delay-header.ts'

const RUN_ID = 'run-id'

/**
 * Why a delay topic (a topic with `delayed.target`) rejects a record: a delay header is invalid or
 * misspelled, or the record is too large to be forwarded.
 */
export type DelayedRecordErrorKind =
  | 'invalid-delivery-time'
  | 'misspelled-delay-header'
  | 'invalid-schedule-id'
  | 'too-large-to-delay'

/** Maximum size of a record in a delay topic. */
export const DELAYED_RECORD_BYTES_MAX = 3 * 1024 * 1024
const TEXT_BYTES_MAX = 64
const ID_BYTES_MAX = 200

/**
 * Returns whether a schedule ID has the broker-assigned form `PARTITION-OFFSET`. A delivered record keeps
 * such an ID, which is ignored if the record is delayed again.
 */
function isBrokerAssignedId(id: string): boolean {
  return /^\d{1,10}-\d{1,16}$/.test(id)
}

/**
 * Returns whether a schedule ID is usable as a URL path segment. The caller enforces the limit of 200 bytes.
 */
function isValidScheduleId(id: string): boolean {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern rejects control characters.
  return !/^\.{0,2}$|[\x00-\x1F\x7F-\x9F\uFFFD/]/.test(id)
}

/**
 * Parses the delayed-delivery headers of one record. Call `readHeader` for each header, and `reset` before
 * the next record. If a header is repeated, the last value wins, as in Kafka clients.
 */
export class DelayHeaders {
  error: DelayedRecordErrorKind | null = null
  /** The producer-assigned schedule ID, or null if the record has none. */
  scheduleId: string | null = null
  #runId: string | null = null
  #atMs: number | null = null
  #afterMs: number | null = null
  /**
   * The most recently parsed `deliver-after` text. Cached because the records of a batch usually share one
   * delay.
   */
  #lastAfter = ''
  #lastAfterMs: number | null = null

  get hasTime(): boolean {
    return this.#atMs !== null || this.#afterMs !== null
  }

  reset(): void {
    this.error = null
    this.scheduleId = null
    this.#runId = null
    this.#atMs = null
    this.#afterMs = null
  }

  /**
   * Processes one header, located by the positions of its name and value in `bytes`. `valueLength` is -1 for
   * a null value.
   */
  readHeader(
    bytes: Buffer,
    nameStart: number,
    nameLength: number,
    valueStart: number,
    valueLength: number,
  ): void {
    if (nameEquals(DELIVER_AT, bytes, nameStart, nameLength))
      this.#atMs = this.#readTime(parseDeliverAtMs, bytes, valueStart, valueLength)
    else if (nameEquals(DELIVER_AFTER, bytes, nameStart, nameLength))
      this.#afterMs = this.#readTime(this.#parseAfterCached, bytes, valueStart, valueLength)
    else if (nameEquals(SCHEDULE_ID, bytes, nameStart, nameLength))
      this.#readScheduleId(bytes, valueStart, valueLength)
    else if (nameEquals(RUN_ID, bytes, nameStart, nameLength)) {
      this.#runId = bytes.utf8Slice(
        valueStart,
        valueStart + Math.max(0, Math.min(valueLength, 2 * ID_BYTES_MAX)),
      )
      this.#applyRunId()
    }
  }

  /**
   * Uses the `run-id` header as the schedule ID. All runs of a cron schedule share one `schedule-id`, and
   * would otherwise replace each other. A client that copies the record can reorder the two headers.
   */
  #applyRunId(): void {
    const runId = this.#runId
    if (this.scheduleId === null || !runId?.startsWith(`${this.scheduleId}@`)) return
    this.scheduleId = Buffer.byteLength(runId) <= ID_BYTES_MAX && isValidScheduleId(runId) ? runId : null
  }

  readonly #parseAfterCached = (text: string): number | null => {
    if (text !== this.#lastAfter) {
      this.#lastAfter = text
      this.#lastAfterMs = parseDeliverAfterMs(text)
    }
    return this.#lastAfterMs
  }

  #readTime(
    parse: (text: string) => number | null,
    bytes: Buffer,
    start: number,
    length: number,
  ): number | null {
    const hasValidLength = length > 0 && length <= TEXT_BYTES_MAX
    const ms = hasValidLength ? parse(bytes.latin1Slice(start, start + length)) : null
    if (ms === null) this.error ??= 'invalid-delivery-time'
    return ms
  }

  #readScheduleId(bytes: Buffer, start: number, length: number): void {
    const id = length > 0 && length <= ID_BYTES_MAX ? bytes.utf8Slice(start, start + length) : ''
    if (!isValidScheduleId(id)) this.error ??= 'invalid-schedule-id'
    else this.scheduleId = isBrokerAssignedId(id) ? null : id
    this.#applyRunId()
  }

  /**
   * Returns the record's delivery time in Unix milliseconds, or Infinity for `never`. `deliver-at` takes
   * precedence over `deliver-after`. Without either header, the record is due at its `timestamp`.
   */
  dueMs(timestamp: number): number {
    return this.#atMs ?? Math.min(DUE_MS_MAX, Math.max(0, timestamp) + (this.#afterMs ?? 0))
  }
}

const delayHeaders = new DelayHeaders()
const fields = new RecordFieldReader()

/**
 * Validates the size and delay headers of `recordCount` well-formed records that start at `position`. Calls
 * `onError` for each violation. Records without delay headers cause no allocation.
 */
export function validateDelayedRecords(
  recordCount: number,
  bytes: Buffer,
  position: number,
  onError: (index: number, error: DelayedRecordErrorKind) => void,
): void {
  fields.position = position
  for (let index = 0; index < recordCount; index++) {
    if (fields.beginRecord(bytes) > DELAYED_RECORD_BYTES_MAX) onError(index, 'too-large-to-delay')
    for (let field = 0; field < 2; field++) {
      const length = fields.varint(bytes)
      fields.position += Math.max(0, length)
    }
    const headerCount = fields.varint(bytes)
    if (headerCount > 0) {
      const error = validateHeaders(bytes, headerCount)
      if (error !== null) onError(index, error)
    }
    fields.position = fields.recordEnd
  }
}

function validateHeaders(bytes: Buffer, count: number): DelayedRecordErrorKind | null {
  const headersStart = fields.position
  delayHeaders.reset()
  for (let remaining = count; remaining > 0; remaining--) {
    fields.readHeader(bytes)
    delayHeaders.readHeader(bytes, fields.nameStart, fields.nameLength, fields.valueStart, fields.valueLength)
  }
  if (delayHeaders.error !== null || delayHeaders.hasTime) return delayHeaders.error
  // A record without a delivery time is due at once, which is wrong if the producer has misspelt the header.
  fields.position = headersStart
  for (let remaining = count; remaining > 0; remaining--) {
    fields.readHeader(bytes)
    if (resemblesDelayHeader(bytes, fields.nameStart, fields.nameLength)) return 'misspelled-delay-header'
  }
  return null
}
