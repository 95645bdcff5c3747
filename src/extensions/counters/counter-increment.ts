import { type Int64, parseInt64 } from '../../base/int64.ts'
import { nameEquals, RecordFieldReader } from '../../protocol/record-field-reader.ts'
import type { DecodedRecord, RecordCursor } from '../../protocol/records.ts'
import {
  COUNTER_HEADER_PREFIX,
  parseSketchHeader,
  parseSketchHeaders,
  SKETCH_UPDATES_MAX,
  type SketchHeaderErrorKind,
  type SketchUpdate,
} from './counter-sketch-headers.ts'

/**
 * Matches a valid counter name. Excludes `.` and `..`, which are special in URL paths, and U+FFFD, which
 * indicates invalid UTF-8. Control characters are listed explicitly, because the pattern is published to
 * clients and not every language supports `\p{Cc}`.
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern rejects control characters.
export const COUNTER_NAME = /^(?!\.{1,2}$)[^\x00-\x1F\x7F-\x9F\uD800-\uDFFF\uFFFD]{1,200}$/u
const ASCII_NAME_BYTES_MAX = 200
/** The header with the amount to add. If it is absent, the record's value is the amount. */
const AMOUNT_HEADER = 'counter.incr'
/** Maximum length of a decimal int64, including the sign. */
const AMOUNT_BYTES_MAX = 20
/** Maximum UTF-8 size of a counter name. */
const NAME_BYTES_MAX = 800
/** Any integer with this many digits fits in an int64. */
const INT64_SAFE_DIGITS_MAX = 18
/** Any integer with this many digits is below 2^53. */
const EXACT_DIGITS_MAX = 15

/** A counter increment, parsed from a record of a topic that feeds the counter service. */
export interface Increment {
  readonly name: string
  readonly by: Int64
  /**
   * Updates to the counter's distinct-count, top-k or quantile sketches, from the record's headers. Omitted
   * if there are none.
   */
  readonly sketchUpdates?: readonly SketchUpdate[]
}

/** Why a record is not a valid counter increment: its key, amount or sketch headers are invalid. */
export type IncrementErrorKind = 'invalid-counter-name' | 'invalid-counter-amount' | SketchHeaderErrorKind

/**
 * Parses a record as a counter increment, or returns why the record is invalid. The key is the counter name.
 * The amount is the `counter.incr` header, else the record's value, else 1.
 */
export function parseIncrement({ key, value, headers }: DecodedRecord): Increment | IncrementErrorKind {
  if (key === null || !isCounterName(key, 0, key.length)) return 'invalid-counter-name'
  const header = headers.find((candidate) => candidate.key === AMOUNT_HEADER)
  const by =
    header === undefined && (value === null || value.length === 0) ? 1 : parseAmount(header ?? { value })
  if (by === null) return 'invalid-counter-amount'
  const sketchUpdates = headers.length === 0 ? [] : parseSketchHeaders(headers)
  if (typeof sketchUpdates === 'string') return sketchUpdates
  return sketchUpdates.length === 0
    ? { name: key.toString(), by }
    : { name: key.toString(), by, sketchUpdates }
}

function parseAmount({ value }: Pick<DecodedRecord, 'value'>): Int64 | null {
  return value === null || value.length > AMOUNT_BYTES_MAX ? null : parseInt64(value.toString('latin1'))
}

/**
 * Returns a record's increment amount without allocating, in the common cases: a short integer in the value
 * or in the only header, or no amount (1). Returns null if the caller must fall back to `parseIncrement`.
 */
export function tryParseSimpleAmount(record: RecordCursor): number | null {
  const { bytes, headerCount, valueLength } = record
  if (headerCount === 0)
    return valueLength <= 0 ? 1 : parseSafeInteger(bytes, record.valuePosition, valueLength)
  const { headerKeyLength, headerKeyPosition, headerValuePosition, headerValueLength } = record
  const isSimple = headerCount === 1 && nameEquals(AMOUNT_HEADER, bytes, headerKeyPosition, headerKeyLength)
  return isSimple ? parseSafeInteger(bytes, headerValuePosition, headerValueLength) : null
}

/**
 * Parses a signed decimal integer of up to 15 digits. Returns null for anything else, including longer valid
 * integers.
 */
function parseSafeInteger(bytes: Buffer, start: number, length: number): number | null {
  const isNegative = bytes[start] === 0x2d
  const digitsStart = isNegative || bytes[start] === 0x2b ? start + 1 : start
  const end = start + length
  if (end <= digitsStart || end - digitsStart > EXACT_DIGITS_MAX) return null
  let value = 0
  for (let index = digitsStart; index < end; index++) {
    const digit = bytes[index]! - 0x30
    if (digit < 0 || digit > 9) return null
    value = value * 10 + digit
  }
  return isNegative ? 0 - value : value
}

const fields = new RecordFieldReader()

/**
 * Calls `onError` for each record that `parseIncrement` would reject, among `recordCount` well-formed records
 * that start at `position`. Typical records cause no allocation.
 */
export function validateIncrements(
  recordCount: number,
  bytes: Buffer,
  position: number,
  onError: (index: number, error: IncrementErrorKind) => void,
): void {
  fields.position = position
  for (let index = 0; index < recordCount; index++) {
    fields.beginRecord(bytes)
    const keyLength = fields.varint(bytes)
    const keyEnd = fields.position + Math.max(0, keyLength)
    const hasName = keyLength >= 0 && isCounterName(bytes, fields.position, keyEnd)
    fields.position = keyEnd
    const error = hasName ? validateValueAndHeaders(bytes) : 'invalid-counter-name'
    if (error !== null) onError(index, error)
    fields.position = fields.recordEnd
  }
}

/**
 * Validates a record's amount and sketch headers, and returns the error or null. `fields` must be positioned
 * at the record's value.
 */
function validateValueAndHeaders(bytes: Buffer): IncrementErrorKind | null {
  const valueLength = fields.varint(bytes)
  const valueStart = fields.position
  fields.position += Math.max(0, valueLength)
  let hasValidAmount: boolean | null = null
  let hasValidSketchHeaders = true
  let updateCount = 0
  for (let remaining = fields.varint(bytes); remaining > 0; remaining--) {
    fields.readHeader(bytes)
    const { nameStart, nameLength, valueStart: start, valueLength: length } = fields
    if (
      nameEquals(COUNTER_HEADER_PREFIX, bytes, nameStart, Math.min(nameLength, COUNTER_HEADER_PREFIX.length))
    ) {
      if (nameEquals(AMOUNT_HEADER, bytes, nameStart, nameLength))
        hasValidAmount ??= length >= 0 && isInt64Text(bytes, start, start + length)
      else {
        const value = length < 0 ? null : bytes.subarray(start, start + length)
        const update = parseSketchHeader(bytes.utf8Slice(nameStart, nameStart + nameLength), value)
        hasValidSketchHeaders &&= update !== 'invalid-sketch-header'
        if (update !== null) updateCount++
      }
    }
  }
  hasValidAmount ??= valueLength <= 0 || isInt64Text(bytes, valueStart, valueStart + valueLength)
  if (!hasValidAmount) return 'invalid-counter-amount'
  if (!hasValidSketchHeaders) return 'invalid-sketch-header'
  return updateCount > SKETCH_UPDATES_MAX ? 'too-many-sketch-headers' : null
}

/** Returns whether `bytes[start, end)` is a valid counter name. */
export function isCounterName(bytes: Buffer, start: number, end: number): boolean {
  let isSimple = end - start <= ASCII_NAME_BYTES_MAX && end > start && bytes[start] !== 0x2e
  for (let index = start; isSimple && index < end; index++)
    isSimple = bytes[index]! >= 0x20 && bytes[index]! < 0x7f
  return isSimple || (end - start <= NAME_BYTES_MAX && COUNTER_NAME.test(bytes.utf8Slice(start, end)))
}

function isInt64Text(bytes: Buffer, start: number, end: number): boolean {
  const digitsStart = bytes[start] === 0x2b || bytes[start] === 0x2d ? start + 1 : start
  let isSimple = end > digitsStart && end - digitsStart <= INT64_SAFE_DIGITS_MAX
  for (let index = digitsStart; isSimple && index < end; index++)
    isSimple = bytes[index]! >= 0x30 && bytes[index]! <= 0x39
  return isSimple || (end - start <= AMOUNT_BYTES_MAX && parseInt64(bytes.latin1Slice(start, end)) !== null)
}
