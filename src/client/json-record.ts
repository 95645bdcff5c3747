import { jsonText } from '../base/json-text.ts'
import type { OutgoingRecord, RecordHeader } from './record.ts'

/** A record in the form in which it is shown. */
interface ShownRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly key: Buffer | null
  readonly value: Buffer | null
  readonly headers: readonly RecordHeader[]
}

/** Throws an error which says that a record `what`, for instance 'has no value'. */
type Fail = (what: string) => never

const MEMBERS = new Set(['key', 'value', 'headers', 'partition', 'timestamp', 'topic', 'offset'])
const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/

/** Bytes for JSON: the text itself, or `{ "base64": … }` when they are not UTF-8, or always with `base64`. */
export function jsonBytes(bytes: Buffer | null, base64: boolean): string | null | { base64: string } {
  if (bytes === null) return null
  if (base64) return { base64: bytes.toString('base64') }
  try {
    return UTF8.decode(bytes)
  } catch {
    return { base64: bytes.toString('base64') }
  }
}

/** One record as one JSON object, which `recordOfJson` takes. */
export function jsonRecord(record: ShownRecord, base64: boolean): object {
  return {
    topic: record.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp: record.timestampMs,
    key: jsonBytes(record.key, base64),
    value: jsonBytes(record.value, base64),
    headers: record.headers.map(({ key, value }) => ({ key, value: jsonBytes(value, base64) })),
  }
}

/** The timestamp of a record without one, as it is read. */
const NO_TIMESTAMP = -1

/**
 * The record that a parsed JSON object says: `key`, `value` (a text, null, `{"base64": …}` or `{"json": …}`), `headers`,
 * `partition`, `timestamp`; `topic` and `offset` are passed over. Only `value` must be there.
 */
export function recordOfJson(parsed: unknown, fail: Fail): OutgoingRecord {
  if (!isObject(parsed)) return fail('is not a JSON object')
  const unknown = Object.keys(parsed).find((name) => !MEMBERS.has(name))
  if (unknown !== undefined) fail(`has an unknown field '${unknown}'`)
  if (!('value' in parsed)) fail(`has no 'value' field (use null for a tombstone)`)
  const whole = (value: unknown, name: string, min = 0): number =>
    Number.isSafeInteger(value) && Number(value) >= min
      ? Number(value)
      : fail(`has an invalid '${name}': expected an integer of at least ${min}`)
  const { key, value, headers, partition, timestamp } = parsed
  return {
    key: bytesOf(key, 'key', fail),
    value: bytesOf(value, 'value', fail),
    headers: headersOf(headers, fail),
    ...(partition === undefined ? {} : { partition: whole(partition, 'partition') }),
    ...(timestamp === undefined ? {} : { timestampMs: whole(timestamp, 'timestamp', NO_TIMESTAMP) }),
  }
}

function headersOf(headers: unknown, fail: Fail): RecordHeader[] {
  if (headers === undefined || headers === null) return []
  if (isObject(headers))
    return Object.entries(headers).map(([key, value]) => ({
      key,
      value: bytesOf(value, `headers.${key}`, fail),
    }))
  if (!Array.isArray(headers)) return fail(`has invalid 'headers': expected an object or an array`)
  return headers.map((header: unknown) => {
    if (!isObject(header) || typeof header['key'] !== 'string') return fail(`has a header without a 'key'`)
    return { key: header['key'], value: bytesOf(header['value'], `headers.${header['key']}`, fail) }
  })
}

function bytesOf(value: unknown, name: string, fail: Fail): Buffer | null {
  if (value === null || value === undefined) return null
  if (typeof value === 'string') return Buffer.from(value)
  if (isObject(value) && Object.keys(value).length === 1) {
    const { base64, json } = value
    if (json !== undefined) return bytesOfJson(json, name, fail)
    if (typeof base64 === 'string' && BASE64.test(base64)) return Buffer.from(base64, 'base64')
  }
  return fail(`has an invalid '${name}': expected a string, null, {"base64":"…"} or {"json":…}`)
}

/** Numbers that are doubtful, in JSON as it is written here: long ones, and null in the place of one that is too large. */
const DOUBTFUL = /\d{16}|\de\+|null/

function bytesOfJson(json: unknown, name: string, fail: Fail): Buffer {
  const text = jsonText(json)
  if (text === null) return fail(`has a '${name}' whose JSON is nested too deeply`)
  if (DOUBTFUL.test(text))
    JSON.stringify(json, (_key, part: unknown) => {
      // Whoever sent it may have written other digits.
      if (typeof part === 'number' && Math.abs(part) > Number.MAX_SAFE_INTEGER)
        fail(`has a number in '${name}' that is too large to store exactly: send the JSON as a string`)
      return part
    })
  return Buffer.from(text)
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
