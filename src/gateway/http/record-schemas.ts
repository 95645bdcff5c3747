import {
  arrayOf,
  eventStream,
  exactObject,
  integer,
  number,
  OPENAPI_SCHEMA,
  object,
  string,
} from '../../endpoint/json-schemas.ts'

/** The maximum number of records that one request can write or read. */
const RECORDS_MAX = 1000
const WAIT_SECONDS_MAX = 30

/** The schema of the topic name in a URL path. */
export const TOPIC_PARAMETERS = { topic: string('The topic name.', { pattern: '^[a-zA-Z0-9._-]{1,249}$' }) }

const PARTITION_NUMBER = { type: 'integer', minimum: 0, maximum: 2 ** 31 - 1 } as const

/** The schemas of the topic name and partition number in a URL path. */
export const PARTITION_PARAMETERS = {
  ...TOPIC_PARAMETERS,
  partition: { ...PARTITION_NUMBER, description: 'The partition number, starting at 0.' },
}

const BASE64 = '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$'

const ENCODED_CONTENT_KEYWORDS = {
  properties: {
    base64: string('Binary data, encoded as base64.', { pattern: BASE64 }),
    json: { description: 'Any JSON value. The broker stores it as JSON text.' },
  },
  minProperties: 1,
  maxProperties: 1,
  additionalProperties: false,
} as const
const CONTENT_DESCRIPTION =
  'A record key, value or header value: a string, null, `{"base64": "..."}` for binary data, or `{"json": ...}` for a JSON value.'
const CONTENT = {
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
} as const

const HEADER = exactObject('NewHeader', {
  properties: { key: { type: 'string' }, value: CONTENT },
  required: ['key'],
})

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
    [OPENAPI_SCHEMA]: arrayOf(
      HEADER,
      'Record headers. Names may repeat. An object that maps names to values is also accepted.',
      { 'x-also': { type: 'object', additionalProperties: CONTENT } },
    ),
  },
  partition: {
    ...PARTITION_NUMBER,
    description: 'The partition to write to. Default: chosen from the key, as Kafka clients do.',
  },
  timestamp: integer(
    'The record timestamp, in milliseconds since the Unix epoch, or -1 for none. Default: the current time.',
    { minimum: -1, maximum: Number.MAX_SAFE_INTEGER },
  ),
  topic: string('Ignored. Accepted so that you can write back a record that you read.'),
  offset: integer('Ignored. The broker assigns the offset.'),
} as const

const RECORD_KEYWORDS = {
  required: ['value'],
  properties: RECORD_PROPERTIES,
  additionalProperties: false,
} as const
const NEW_RECORD = {
  title: 'NewRecord',
  type: 'object',
  description: 'A record to write.',
  ...RECORD_KEYWORDS,
} as const
const RECORD_ARRAY_KEYWORDS = { minItems: 1, maxItems: RECORDS_MAX, items: NEW_RECORD } as const

/**
 * The schema of a produce request body: one record or an array of records. JSON Schema applies the object
 * keywords only to objects, and the array keywords only to arrays.
 */
export const RECORDS_TO_WRITE = {
  type: ['object', 'array'],
  ...RECORD_KEYWORDS,
  ...RECORD_ARRAY_KEYWORDS,
  [OPENAPI_SCHEMA]: {
    title: 'NewRecords',
    description: 'One record, or an array of up to 1,000 records.',
    anyOf: [NEW_RECORD, { type: 'array', ...RECORD_ARRAY_KEYWORDS }],
  },
} as const

/** The schema of a produce response: the partition, offset and timestamp of each stored record. */
export const RECEIPTS = object('Receipts', {
  description: 'The partition and offset of each stored record, in request order.',
  properties: {
    records: {
      type: 'array',
      items: object('Receipt', {
        description: 'The partition, offset and timestamp of a stored record.',
        properties: {
          partition: PARTITION_NUMBER,
          offset: { type: 'integer' },
          timestamp: integer('The record timestamp, in milliseconds since the Unix epoch.'),
        },
      }),
    },
  },
})

const STORED_CONTENT = {
  title: 'StoredContent',
  description:
    'A record key, value or header value: a string, null, or `{"base64": "..."}` if the bytes are not valid UTF-8.',
  anyOf: [
    { type: 'string' },
    object('StoredBytes', {
      description: 'Binary data, encoded as base64.',
      properties: { base64: { type: 'string', pattern: BASE64 } },
    }),
    { type: 'null' },
  ],
} as const

/** The schema of a record in a response. */
export const RECORD = object('StoredRecord', {
  description: 'A stored record. You can pass it unchanged to `writeRecords`.',
  properties: {
    topic: { type: 'string' },
    partition: PARTITION_NUMBER,
    offset: { type: 'integer', minimum: 0 },
    timestamp: integer(
      'The record timestamp, in milliseconds since the Unix epoch, or -1 if the producer set none.',
    ),
    key: STORED_CONTENT,
    value: STORED_CONTENT,
    headers: {
      type: 'array',
      items: object('StoredHeader', { properties: { key: { type: 'string' }, value: STORED_CONTENT } }),
    },
  },
})

/** The response schema for a page of records. */
export const RECORD_PAGE = object('RecordPage', {
  description: 'A page of records, ordered by offset within each partition.',
  properties: {
    records: { type: 'array', items: RECORD },
    next: string(
      'Pass this value as `cursor` (or `offset`, for one partition) to read the next page of records.',
    ),
  },
})

/** The response schema for records streamed as server-sent events. */
export const RECORD_STREAM = eventStream(
  'A stream of server-sent events. Each `data` is one record as JSON, and each `id` is the cursor that follows that record.',
)

/** The schema of the `cursor` query parameter, which sets the start position in all partitions of a topic. */
const RECORD_CURSOR = string(
  'Where to start reading the topic: the `next` value of the previous page, `earliest`, or `latest` for new records only.',
  { pattern: '^(?:earliest|latest|\\d{1,15}(?:\\.\\d{1,15})*)$' },
)

/** The schemas of the `limit` and `wait` query parameters for reading a page of records. */
export const RECORD_PAGE_QUERY = {
  limit: integer('The maximum number of records to return.', {
    minimum: 1,
    maximum: RECORDS_MAX,
    default: 100,
  }),
  wait: number('How long to wait for a record if none is available, in seconds (long polling).', {
    minimum: 0,
    maximum: WAIT_SECONDS_MAX,
    default: 0,
  }),
} as const

export const READ_PARTITION_QUERY = {
  offset: string(
    'Where to start reading the partition: an offset, `earliest`, or `latest` for new records only.',
    { pattern: '^(?:earliest|latest|\\d{1,15})$', default: 'earliest' },
  ),
  ...RECORD_PAGE_QUERY,
}
export const READ_TOPIC_QUERY = { cursor: { ...RECORD_CURSOR, default: 'earliest' }, ...RECORD_PAGE_QUERY }
export const WATCH_TOPIC_QUERY = { cursor: { ...RECORD_CURSOR, default: 'latest' } }
