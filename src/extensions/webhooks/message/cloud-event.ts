import { parseRecordJson } from '../filter/parse-record-json.ts'
import { bytesField, rawContent, stringifyWithRawData } from './body-formats.ts'
import { eventTypeOf } from './event-type.ts'
import {
  declaredContentType,
  guessContentType,
  HEADER_VALUE_BYTES_MAX,
  isText,
  percentEncodeHeader,
} from './headers.ts'
import { isJson } from './json-syntax.ts'
import { formatMessageTime, type WebhookContent, type WebhookMessage } from './webhook-message.ts'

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
  const isReadable = isJsonOnly ? value !== null && isJson(value) : value === null || isText(value)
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
  const hasTextKey = key !== null && key.length > 0 && key.length <= HEADER_VALUE_BYTES_MAX && isText(key)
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
