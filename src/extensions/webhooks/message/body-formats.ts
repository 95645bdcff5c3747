import { isUtf8 } from 'node:buffer'
import { isJson } from '../../../base/json-syntax.ts'
import { parseRecordJson } from '../../../base/record-json.ts'
import { eventTypeOf } from '../filter/parsed-record.ts'
import {
  declaredContentType,
  guessContentType,
  HEADER_VALUE_BYTES_MAX,
  percentEncodeHeader,
} from './headers.ts'
import { formatMessageTime, type WebhookContent, type WebhookMessage } from './webhook-message.ts'

const EMPTY = Buffer.alloc(0)
/**
 * The maximum size of a record key or value that a webhook's JSON body embeds as text. Larger text is
 * embedded as base64, because JSON escapes can make it six times as long.
 */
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
  if (value === null || isUtf8(value)) return rawContent(message)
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
function bytesField(name: string, bytes: Buffer | null): Readonly<Record<string, string | null>> {
  if (bytes === null || (bytes.length <= TEXT_BYTES_MAX && isUtf8(bytes)))
    return { [name]: bytes?.toString() ?? null }
  return { [`${name}_base64`]: bytes.toString('base64') }
}

/**
 * Serializes an object with an extra `data` field whose JSON text is inserted verbatim, so that large numbers
 * keep their precision.
 */
function stringifyWithRawData(fields: object, data: string): Buffer {
  return Buffer.from(`${JSON.stringify(fields).slice(0, -1)},"data":${data}}`)
}

const STRUCTURED_TYPE = 'application/cloudevents+json; charset=utf-8'

/**
 * Matches record headers that hold CloudEvents attributes (Kafka protocol binding, 3.2.3). The data and its
 * content type are handled separately.
 */
const ATTRIBUTE_HEADER = /^ce_(?!data$|datacontenttype$)([a-z0-9]{1,100})$/
const JSON_TYPE = /^[^;]*[/+]json\s*(?:;|$)/i

/**
 * Encodes a record as a CloudEvent in HTTP binary mode: attributes become headers and the value becomes the
 * body.
 *
 * Uses structured mode, which receivers detect by content type, if the record already holds a structured
 * event or signature libraries cannot read the value. They need JSON if `isJsonOnly`, and otherwise UTF-8.
 */
export function binaryCloudEvent(message: WebhookMessage, isJsonOnly: boolean): WebhookContent {
  const { value } = message
  const isReadable = isJsonOnly ? value !== null && isJson(value) : value === null || isUtf8(value)
  if (isStructured(message) || !isReadable) return structuredCloudEvent(message)
  const { headers, body } = rawContent(message)
  const eventHeaders: Record<string, string> = { ...headers }
  for (const [name, text] of Object.entries(attributesOf(message)))
    eventHeaders[`ce-${name}`] = percentEncodeHeader(text)
  return { headers: eventHeaders, body }
}

/**
 * Encodes a record as a CloudEvent in structured mode (one JSON object). JSON goes in `data` verbatim, other
 * text as a string, and binary data in `data_base64`. A null value has neither field. A record that already
 * holds a structured event is sent unchanged.
 */
export function structuredCloudEvent(message: WebhookMessage): WebhookContent {
  const { value, headers } = message
  if (isStructured(message)) return rawContent(message)
  return { headers: { 'content-type': STRUCTURED_TYPE }, body: structuredBody() }

  function structuredBody(): Buffer {
    const attributes = attributesOf(message)
    if (value === null) return Buffer.from(JSON.stringify(attributes))
    const datacontenttype = declaredContentType(headers) ?? guessContentType(value)
    const fields = { ...attributes, datacontenttype }
    if (!JSON_TYPE.test(datacontenttype))
      return Buffer.from(JSON.stringify({ ...fields, ...bytesField('data', value) }))
    const parsed = parseRecordJson(value)
    if (parsed !== null) return stringifyWithRawData(fields, parsed.text)
    // The content type is JSON but the value could not be parsed. A string in `data` would be mistaken for
    // the JSON value.
    return Buffer.from(JSON.stringify({ ...fields, data_base64: value.toString('base64') }))
  }
}

function isStructured({ headers, value }: WebhookMessage): boolean {
  return (
    value !== null &&
    declaredContentType(headers)?.startsWith('application/cloudevents') === true &&
    isJson(value)
  )
}

/**
 * Returns a record's CloudEvents attributes. Its `ce_*` headers override the defaults: `id` (the
 * `webhook-id`), `source` (the topic), `type`, `time` and `partitionkey` (the key, if it is text of up to 1
 * KiB).
 */
function attributesOf(message: WebhookMessage): Readonly<Record<string, string>> {
  const { id, topic, key, value, headers } = message
  const headerAttributes: Record<string, string> = {}
  for (const { key: name, value: text } of headers) {
    const attribute = ATTRIBUTE_HEADER.exec(name)?.[1]
    if (attribute !== undefined && text !== null && text.length > 0)
      headerAttributes[attribute] = text.toString()
  }
  const time = formatMessageTime(message)
  const hasTextKey = key !== null && key.length > 0 && key.length <= HEADER_VALUE_BYTES_MAX && isUtf8(key)
  return {
    specversion: '1.0',
    id,
    source: `/topics/${topic}`,
    type: headerAttributes['type'] ?? eventTypeOf(headers, value) ?? topic,
    ...(time === null ? {} : { time }),
    ...(hasTextKey ? { partitionkey: key.toString() } : {}),
    ...headerAttributes,
  }
}
