import { type JsonSchema, OPENAPI_SCHEMA } from '../../extensions/api/http-route.ts'

/** The maximum number of records that one request can write or read. */
const RECORDS_MAX = 1000
const WAIT_SECONDS_MAX = 30

/** The schema of the topic name in a URL path. */
export const TOPIC_PARAMETER: JsonSchema = {
  type: 'string',
  pattern: '^[a-zA-Z0-9._-]{1,249}$',
  description: 'The topic name.',
}

const PARTITION_NUMBER: JsonSchema = { type: 'integer', minimum: 0, maximum: 2 ** 31 - 1 }

/** The schema of the partition number in a URL path. */
export const PARTITION_PARAMETER: JsonSchema = {
  ...PARTITION_NUMBER,
  description: 'The partition number, starting at 0.',
}

const BASE64 = '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$'

const ENCODED_CONTENT_KEYWORDS = {
  properties: {
    base64: { type: 'string', pattern: BASE64, description: 'Binary data, encoded as base64.' },
    json: { description: 'Any JSON value. The broker stores it as JSON text.' },
  },
  minProperties: 1,
  maxProperties: 1,
  additionalProperties: false,
}
const CONTENT_DESCRIPTION =
  'A record key, value or header value: a string, null, `{"base64": "..."}` for binary data, or `{"json": ...}` for a JSON value.'
const CONTENT: JsonSchema = {
  type: ['string', 'null', 'object'],
  ...ENCODED_CONTENT_KEYWORDS,
  description: CONTENT_DESCRIPTION,
  [OPENAPI_SCHEMA]: {
    title: 'Content',
    description: CONTENT_DESCRIPTION,
    anyOf: [
      { type: 'string' },
      {
        title: 'EncodedContent',
        type: 'object',
        description: 'Binary data or a JSON value. Set exactly one field.',
        ...ENCODED_CONTENT_KEYWORDS,
      },
      { type: 'null' },
    ],
  },
}

const HEADER: JsonSchema = {
  title: 'NewHeader',
  type: 'object',
  required: ['key'],
  properties: { key: { type: 'string' }, value: CONTENT },
}

const RECORD_PROPERTIES = {
  key: CONTENT,
  value: CONTENT,
  headers: {
    type: ['array', 'object'],
    description:
      'Record headers: an object that maps names to values, or an array of `{key, value}` objects if names repeat.',
    items: HEADER,
    additionalProperties: CONTENT,
    // Documented as an array, because a generated Java client cannot name a union that includes a map.
    [OPENAPI_SCHEMA]: {
      type: 'array',
      items: HEADER,
      description: 'Record headers. Names may repeat. An object that maps names to values is also accepted.',
      'x-also': { type: 'object', additionalProperties: CONTENT },
    },
  },
  partition: {
    ...PARTITION_NUMBER,
    description: 'The partition to write to. Default: chosen from the key, as Kafka clients do.',
  },
  timestamp: {
    type: 'integer',
    minimum: -1,
    maximum: Number.MAX_SAFE_INTEGER,
    description:
      'The record timestamp, in milliseconds since the Unix epoch, or -1 for none. Default: the current time.',
  },
  topic: {
    type: 'string',
    description: 'Ignored. Accepted so that you can write back a record that you read.',
  },
  offset: { type: 'integer', description: 'Ignored. The broker assigns the offset.' },
}

const RECORD_KEYWORDS = { required: ['value'], properties: RECORD_PROPERTIES, additionalProperties: false }
const NEW_RECORD: JsonSchema = {
  title: 'NewRecord',
  type: 'object',
  description: 'A record to write.',
  ...RECORD_KEYWORDS,
}
const RECORD_ARRAY_KEYWORDS = { minItems: 1, maxItems: RECORDS_MAX, items: NEW_RECORD }

/**
 * The schema of a produce request body: one record or an array of records. JSON Schema applies the object
 * keywords only to objects, and the array keywords only to arrays.
 */
export const RECORDS_TO_WRITE: JsonSchema = {
  type: ['object', 'array'],
  ...RECORD_KEYWORDS,
  ...RECORD_ARRAY_KEYWORDS,
  [OPENAPI_SCHEMA]: {
    title: 'NewRecords',
    description: 'One record, or an array of up to 1,000 records.',
    anyOf: [NEW_RECORD, { type: 'array', ...RECORD_ARRAY_KEYWORDS }],
  },
}

/** The schema of a produce response: the partition, offset and timestamp of each stored record. */
export const RECEIPTS: JsonSchema = {
  title: 'Receipts',
  type: 'object',
  description: 'The partition and offset of each stored record, in request order.',
  required: ['records'],
  properties: {
    records: {
      type: 'array',
      items: {
        title: 'Receipt',
        type: 'object',
        description: 'The partition, offset and timestamp of a stored record.',
        required: ['partition', 'offset', 'timestamp'],
        properties: {
          partition: PARTITION_NUMBER,
          offset: { type: 'integer' },
          timestamp: {
            type: 'integer',
            description: 'The record timestamp, in milliseconds since the Unix epoch.',
          },
        },
      },
    },
  },
}

const STORED_CONTENT: JsonSchema = {
  title: 'StoredContent',
  description:
    'A record key, value or header value: a string, null, or `{"base64": "..."}` if the bytes are not valid UTF-8.',
  anyOf: [
    { type: 'string' },
    {
      title: 'StoredBytes',
      type: 'object',
      description: 'Binary data, encoded as base64.',
      properties: { base64: { type: 'string', pattern: BASE64 } },
      required: ['base64'],
    },
    { type: 'null' },
  ],
}

const RECORD: JsonSchema = {
  type: 'object',
  title: 'StoredRecord',
  description: 'A stored record. You can pass it unchanged to `writeRecords`.',
  required: ['topic', 'partition', 'offset', 'timestamp', 'key', 'value', 'headers'],
  properties: {
    topic: { type: 'string' },
    partition: PARTITION_NUMBER,
    offset: { type: 'integer', minimum: 0 },
    timestamp: {
      type: 'integer',
      description:
        'The record timestamp, in milliseconds since the Unix epoch, or -1 if the producer set none.',
    },
    key: STORED_CONTENT,
    value: STORED_CONTENT,
    headers: {
      type: 'array',
      items: {
        title: 'StoredHeader',
        type: 'object',
        required: ['key', 'value'],
        properties: { key: { type: 'string' }, value: STORED_CONTENT },
      },
    },
  },
}

/** The response schema for a page of records. */
export const RECORD_PAGE: JsonSchema = {
  title: 'RecordPage',
  type: 'object',
  description: 'A page of records, ordered by offset within each partition.',
  required: ['records', 'next'],
  properties: {
    records: { type: 'array', items: RECORD },
    next: {
      type: 'string',
      description:
        'Pass this value as `cursor` (or `offset`, for one partition) to read the next page of records.',
    },
  },
}

/** The response schema for records streamed as server-sent events. */
export const RECORD_STREAM: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    'A stream of server-sent events. Each `data` is one record as JSON, and each `id` is the cursor that follows that record.',
}

/** The schema of the `cursor` query parameter, which sets the start position in all partitions of a topic. */
export const RECORD_CURSOR: JsonSchema = {
  type: 'string',
  pattern: '^(?:earliest|latest|\\d{1,15}(?:\\.\\d{1,15})*)$',
  description:
    'Where to start reading the topic: the `next` value of the previous page, `earliest`, or `latest` for new records only.',
}

/** The schemas of the `limit` and `wait` query parameters for reading a page of records. */
export const RECORD_PAGE_QUERY: Readonly<Record<string, JsonSchema>> = {
  limit: {
    type: 'integer',
    minimum: 1,
    maximum: RECORDS_MAX,
    default: 100,
    description: 'The maximum number of records to return.',
  },
  wait: {
    type: 'number',
    minimum: 0,
    maximum: WAIT_SECONDS_MAX,
    default: 0,
    description: 'How long to wait for a record if none is available, in seconds (long polling).',
  },
}
