import { isUtf8 } from 'node:buffer'
import { jsonText } from '../base/json-text.ts'
import type { ConsumedRecord, OutgoingRecord, RecordHeader } from './record.ts'

/** The record fields that appear in JSON output. */
type SerializableRecord = Omit<ConsumedRecord, 'leaderEpoch'>

/** Throws a validation error. `reason` completes a sentence about the record, for example 'has no value'. */
type Fail = (reason: string) => never

const RECORD_FIELDS = new Set(['key', 'value', 'headers', 'partition', 'timestamp', 'topic', 'offset'])
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/

/**
 * Converts bytes to a JSON value: a string if they are valid UTF-8, otherwise `{ "base64": … }`. The `base64`
 * flag forces the second form.
 */
export function bytesToJson(bytes: Buffer | null, base64: boolean): string | null | { base64: string } {
  if (bytes === null) return null
  return base64 || !isUtf8(bytes) ? { base64: bytes.toString('base64') } : bytes.toString()
}

/** Converts a record to the JSON object format that `recordFromJson` accepts. */
export function recordToJson(record: SerializableRecord, base64: boolean) {
  return {
    topic: record.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp: record.timestampMs,
    key: bytesToJson(record.key, base64),
    value: bytesToJson(record.value, base64),
    headers: record.headers.map(({ key, value }) => ({ key, value: bytesToJson(value, base64) })),
  }
}

/** Kafka's sentinel value for a record without a timestamp. */
const NO_TIMESTAMP = -1

/**
 * Converts an object from `parseJson` to a record, and calls `fail` if it is invalid. `value` is required and is a
 * string, null, `{"base64": …}` or `{"json": …}`. `key`, `headers`, `partition` and `timestamp` are optional.
 * `topic` and `offset` are ignored.
 */
export function recordFromJson(parsed: unknown, fail: Fail): OutgoingRecord {
  if (!isObject(parsed)) return fail('is not a JSON object')
  const unknownField = Object.keys(parsed).find((name) => !RECORD_FIELDS.has(name))
  if (unknownField !== undefined) fail(`has an unknown field '${unknownField}'`)
  if (!('value' in parsed)) fail(`has no 'value' field (use null for a tombstone)`)
  const parseInteger = (value: unknown, name: string, min = 0): number =>
    Number.isSafeInteger(value) && Number(value) >= min
      ? Number(value)
      : fail(`has an invalid '${name}': expected an integer of at least ${min}`)
  const { key, value, headers, partition, timestamp } = parsed
  return {
    key: parseBytes(key, 'key', fail),
    value: parseBytes(value, 'value', fail),
    headers: parseHeaders(headers, fail),
    partition: partition === undefined ? undefined : parseInteger(partition, 'partition'),
    timestampMs: timestamp === undefined ? undefined : parseInteger(timestamp, 'timestamp', NO_TIMESTAMP),
  }
}

function parseHeaders(headers: unknown, fail: Fail): RecordHeader[] {
  if (headers === undefined || headers === null) return []
  if (isObject(headers))
    return Object.entries(headers).map(([key, value]) => ({
      key,
      value: parseBytes(value, `headers.${key}`, fail),
    }))
  if (!Array.isArray(headers)) return fail(`has invalid 'headers': expected an object or an array`)
  return headers.map((header: unknown) => {
    if (!isObject(header) || typeof header['key'] !== 'string') return fail(`has a header without a 'key'`)
    return { key: header['key'], value: parseBytes(header['value'], `headers.${header['key']}`, fail) }
  })
}

function parseBytes(value: unknown, name: string, fail: Fail): Buffer | null {
  if (value === null || value === undefined) return null
  if (typeof value === 'string') return Buffer.from(value)
  if (isObject(value) && Object.keys(value).length === 1) {
    const { base64, json } = value
    if (json !== undefined)
      return Buffer.from(jsonText(json) ?? fail(`has a '${name}' whose JSON is nested too deeply`))
    if (typeof base64 === 'string' && BASE64.test(base64)) return Buffer.from(base64, 'base64')
  }
  return fail(`has an invalid '${name}': expected a string, null, {"base64":"…"} or {"json":…}`)
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
