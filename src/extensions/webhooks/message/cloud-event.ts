import { parsedJson } from '../choice/parsed-json.ts'
import { eventTypeOf } from './event-type.ts'
import { isJson } from './json-syntax.ts'
import { type Content, type Message, timeOf } from './message.ts'
import { member, valueContent, withJsonData } from './plain-content.ts'
import { declaredTypeOf, encodedForHeader, HEADER_BYTES_MAX, isText, likelyTypeOf } from './record-text.ts'

const STRUCTURED_TYPE = 'application/cloudevents+json; charset=utf-8'

/** The headers of Kafka's protocol binding (3.2.3) that hold attributes; what the data is has a place of its own. */
const ATTRIBUTE = /^ce_(?!data$|datacontenttype$)([a-z0-9]{1,100})$/
const JSON_TYPE = /^[^;]*[/+]json\s*(?:;|$)/i

/**
 * A record as a CloudEvent in the binary mode of the HTTP binding: the attributes are headers, the value is the body. Two kinds of records go
 * as `structuredEvent` instead, which receivers know by its type: records that hold a structured event, and values that signature
 * libraries cannot read. Those are all values but JSON, or only values that are not UTF-8 if `isJsonOnly` is false.
 */
export function binaryEvent(message: Message, isJsonOnly: boolean): Content {
  const { value } = message
  const isReadable = isJsonOnly ? value !== null && isJson(value) : value === null || isText(value)
  if (isStructured(message) || !isReadable) return structuredEvent(message)
  const { headers, body } = valueContent(message)
  const own: Record<string, string> = { ...headers }
  for (const [name, text] of Object.entries(attributesOf(message))) own[`ce-${name}`] = encodedForHeader(text)
  return { headers: own, body }
}

/**
 * A record as a CloudEvent that is one JSON object. JSON is in `data` digit by digit as it was written, other text as a string, bytes in
 * `data_base64`; without a value there is none of them. A record that holds a structured event goes as it is.
 */
export function structuredEvent(message: Message): Content {
  const { value, headers } = message
  if (isStructured(message)) return valueContent(message)
  return { headers: { 'content-type': STRUCTURED_TYPE }, body: structuredBody() }

  function structuredBody(): Buffer {
    const attributes = attributesOf(message)
    if (value === null) return Buffer.from(JSON.stringify(attributes))
    const datacontenttype = declaredTypeOf(headers) ?? likelyTypeOf(value)
    const members = { ...attributes, datacontenttype }
    if (!JSON_TYPE.test(datacontenttype))
      return Buffer.from(JSON.stringify({ ...members, ...member('data', value) }))
    const parsed = parsedJson(value)
    if (parsed !== null) return withJsonData(members, parsed.text)
    // A string would be taken for JSON, which the value is not.
    return Buffer.from(JSON.stringify({ ...members, data_base64: value.toString('base64') }))
  }
}

function isStructured({ headers, value }: Message): boolean {
  return (
    value !== null && declaredTypeOf(headers)?.startsWith('application/cloudevents') === true && isJson(value)
  )
}

/**
 * The attributes of the event that a record is: those that its headers `ce_…` name, and for the others `id` (the `webhook-id`), `source`
 * (the topic), `type`, `time` and `partitionkey` (the key, where it is text of up to 1 KiB).
 */
function attributesOf(message: Message): Readonly<Record<string, string>> {
  const { id, topic, key, value, headers } = message
  const told: Record<string, string> = {}
  for (const { key: name, value: text } of headers) {
    const attribute = ATTRIBUTE.exec(name)?.[1]
    if (attribute !== undefined && text !== null && text.length > 0) told[attribute] = text.toString()
  }
  const time = timeOf(message)
  const isShown = key !== null && key.length > 0 && key.length <= HEADER_BYTES_MAX && isText(key)
  return {
    specversion: '1.0',
    id,
    source: `/topics/${topic}`,
    type: told['type'] ?? eventTypeOf(headers, value) ?? topic,
    ...(time === null ? {} : { time }),
    ...(isShown ? { partitionkey: key.toString() } : {}),
    ...told,
  }
}
