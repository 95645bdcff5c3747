import { parseRecordJson } from '../filter/parse-record-json.ts'
import { eventTypeOf } from './event-type.ts'
import { declaredContentType, guessContentType, isText } from './headers.ts'
import { isJson } from './json-syntax.ts'
import { formatMessageTime, type WebhookContent, type WebhookMessage } from './webhook-message.ts'

const EMPTY = Buffer.alloc(0)
/** Larger text is embedded as base64, because JSON escapes can make it six times as long. */
const TEXT_BYTES_MAX = 2 * 1024 * 1024

/**
 * Returns the unchanged record value as a request body, which is empty for a null value. The content type
 * comes from the record's `content-type` header, or is guessed.
 */
export function rawContent({ value, headers }: WebhookMessage): WebhookContent {
  if (value === null || value.length === 0) return { headers: {}, body: EMPTY }
  return { headers: { 'content-type': declaredContentType(headers) ?? guessContentType(value) }, body: value }
}

/**
 * Returns the record value as a text body. A value that is not UTF-8 is sent as base64 with
 * `webhook-encoding: base64`, because many receivers decode the body as text before verifying its signature.
 */
export function textContent(message: WebhookMessage): WebhookContent {
  const { value } = message
  if (value === null || isText(value)) return rawContent(message)
  const headers = { 'content-type': 'text/plain; charset=utf-8', 'webhook-encoding': 'base64' }
  return { headers, body: Buffer.from(value.toString('base64')) }
}

/**
 * Returns the record value as the body if it is JSON. Otherwise returns a JSON envelope, marked with
 * `webhook-encoding: envelope`.
 */
export function jsonContent(message: WebhookMessage): WebhookContent {
  const { value } = message
  if (value !== null && isJson(value))
    return {
      headers: { 'content-type': declaredContentType(message.headers) ?? 'application/json' },
      body: value,
    }
  const { headers, body } = envelopeContent(message)
  return { headers: { ...headers, 'webhook-encoding': 'envelope' }, body }
}

/**
 * Wraps a record in the JSON envelope that Standard Webhooks recommends: `type` (the event type, or else the
 * topic), `timestamp` (or null), `key` and `data`.
 *
 * `data` holds JSON of up to 1 MiB verbatim, other text as a string, and null for a tombstone. A key or value
 * that is not UTF-8 goes in `key_base64` or `data_base64` instead.
 */
export function envelopeContent(message: WebhookMessage): WebhookContent {
  const { headers, key, value, topic } = message
  const parsed = parseRecordJson(value)
  const type = eventTypeOf(headers, value, () => parsed?.json) ?? topic
  const fields = { type, timestamp: formatMessageTime(message), ...bytesField('key', key) }
  const body =
    parsed === null
      ? Buffer.from(JSON.stringify({ ...fields, ...bytesField('data', value) }))
      : stringifyWithRawData(fields, parsed.text)
  return { headers: { 'content-type': 'application/json' }, body }
}

/**
 * Returns a JSON field for `bytes`: text under `name`, or base64 under `name` plus `_base64` if the bytes are
 * binary or large.
 */
export function bytesField(name: string, bytes: Buffer | null): Readonly<Record<string, string | null>> {
  if (bytes === null || (bytes.length <= TEXT_BYTES_MAX && isText(bytes)))
    return { [name]: bytes?.toString() ?? null }
  return { [`${name}_base64`]: bytes.toString('base64') }
}

/**
 * Serializes an object with an extra `data` field whose JSON text is inserted verbatim, so that large numbers
 * keep their precision.
 */
export function stringifyWithRawData(fields: object, data: string): Buffer {
  return Buffer.from(`${JSON.stringify(fields).slice(0, -1)},"data":${data}}`)
}
