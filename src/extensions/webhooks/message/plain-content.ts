import { parsedJson } from '../choice/parsed-json.ts'
import { eventTypeOf } from './event-type.ts'
import { isJson } from './json-syntax.ts'
import { type Content, type Message, timeOf } from './message.ts'
import { declaredTypeOf, isText, likelyTypeOf } from './record-text.ts'

const EMPTY = Buffer.alloc(0)
/** Larger text is embedded as base64, because JSON escapes can make it six times as long. */
const TEXT_BYTES_MAX = 2 * 1024 * 1024

/**
 * The value of a record as the body, byte by byte; a record without one has an empty body. Its type is that of the record's header
 * `content-type`, or what it looks like.
 */
export function valueContent({ value, headers }: Message): Content {
  if (value === null || value.length === 0) return { headers: {}, body: EMPTY }
  return { headers: { 'content-type': declaredTypeOf(headers) ?? likelyTypeOf(value) }, body: value }
}

/**
 * The same as text, since many receivers read the body as such before they check its signature, which then fits no longer: bytes that are
 * no UTF-8 go as base64, and `webhook-encoding: base64` says so.
 */
export function textContent(message: Message): Content {
  const { value } = message
  if (value === null || isText(value)) return valueContent(message)
  const headers = { 'content-type': 'text/plain; charset=utf-8', 'webhook-encoding': 'base64' }
  return { headers, body: Buffer.from(value.toString('base64')) }
}

/** The value if it is JSON. Otherwise the envelope, marked with `webhook-encoding: envelope`. */
export function jsonContent(message: Message): Content {
  const { value } = message
  if (value !== null && isJson(value))
    return { headers: { 'content-type': declaredTypeOf(message.headers) ?? 'application/json' }, body: value }
  const { headers, body } = envelopeContent(message)
  return { headers: { ...headers, 'webhook-encoding': 'envelope' }, body }
}

/**
 * A JSON object around the value, as Standard Webhooks advises: `type` (of the event; without one, the topic), `timestamp` (of the record;
 * null: it has none), `key`, and `data`. JSON of up to 1 MiB is in `data` digit by digit as it was written, other text as a string, null for a record
 * without a value. Of a key or value that is no UTF-8 the base64 is in `key_base64` or `data_base64` instead.
 */
export function envelopeContent(message: Message): Content {
  const { headers, key, value, topic } = message
  const parsed = parsedJson(value)
  const type = eventTypeOf(headers, value, () => parsed?.json) ?? topic
  const members = { type, timestamp: timeOf(message), ...member('key', key) }
  const body =
    parsed === null
      ? Buffer.from(JSON.stringify({ ...members, ...member('data', value) }))
      : withJsonData(members, parsed.text)
  return { headers: { 'content-type': 'application/json' }, body }
}

/** A member of an object that has bytes as its value, under the name that says how they are written. */
export function member(name: string, bytes: Buffer | null): Readonly<Record<string, string | null>> {
  if (bytes === null || (bytes.length <= TEXT_BYTES_MAX && isText(bytes)))
    return { [name]: bytes?.toString() ?? null }
  return { [`${name}_base64`]: bytes.toString('base64') }
}

/** The JSON of an object with a further member `data`, whose JSON is taken as it is: large numbers in it stay what they are. */
export function withJsonData(members: object, data: string): Buffer {
  return Buffer.from(`${JSON.stringify(members).slice(0, -1)},"data":${data}}`)
}
