import { DESCRIBED_AS, type JsonSchema } from '../../base/http-route.ts'

/** The most records that are written by one request, or read by one. */
const RECORDS_MAX = 1000
const WAIT_SECONDS_MAX = 30

/** The name of a topic in a path. */
export const TOPIC: JsonSchema = {
  type: 'string',
  pattern: '^[a-zA-Z0-9._-]{1,249}$',
  description: 'The topic name.',
}

const PARTITION_NUMBER: JsonSchema = { type: 'integer', minimum: 0, maximum: 2 ** 31 - 1 }

/** The number of a partition in a path. */
export const PARTITION: JsonSchema = {
  ...PARTITION_NUMBER,
  description: 'The partition number, starting at 0.',
}

const BASE64 = '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$'

const ENCODED_WORDS = {
  properties: {
    base64: { type: 'string', pattern: BASE64, description: 'Binary data, encoded as base64.' },
    json: { description: 'Any JSON value. The broker stores it as JSON text.' },
  },
  minProperties: 1,
  maxProperties: 1,
  additionalProperties: false,
}
const BYTES_DESCRIPTION =
  'A record key, value or header value: a string, null, `{"base64": "..."}` for binary data, or `{"json": ...}` for a JSON value.'
const BYTES: JsonSchema = {
  type: ['string', 'null', 'object'],
  ...ENCODED_WORDS,
  description: BYTES_DESCRIPTION,
  [DESCRIBED_AS]: {
    title: 'Content',
    description: BYTES_DESCRIPTION,
    anyOf: [
      { type: 'string' },
      {
        title: 'EncodedContent',
        type: 'object',
        description: 'Binary data or a JSON value. Set exactly one field.',
        ...ENCODED_WORDS,
      },
      { type: 'null' },
    ],
  },
}

const HEADER: JsonSchema = {
  title: 'NewHeader',
  type: 'object',
  required: ['key'],
  properties: { key: { type: 'string' }, value: BYTES },
}

const RECORD_MEMBERS = {
  key: BYTES,
  value: BYTES,
  headers: {
    type: ['array', 'object'],
    description:
      'Record headers: an object that maps names to values, or an array of `{key, value}` objects if names repeat.',
    items: HEADER,
    additionalProperties: BYTES,
    // Java has no name for a choice of which one is a map.
    [DESCRIBED_AS]: {
      type: 'array',
      items: HEADER,
      description: 'Record headers. Names may repeat. An object that maps names to values is also accepted.',
      'x-also': { type: 'object', additionalProperties: BYTES },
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

const RECORD_WORDS = { required: ['value'], properties: RECORD_MEMBERS, additionalProperties: false }
const NEW_RECORD: JsonSchema = {
  title: 'NewRecord',
  type: 'object',
  description: 'A record to write.',
  ...RECORD_WORDS,
}
const SEVERAL = { minItems: 1, maxItems: RECORDS_MAX, items: NEW_RECORD }

/** One record, or an array of them: the words about members count for an object, those about items for an array. */
export const RECORDS_TO_WRITE: JsonSchema = {
  type: ['object', 'array'],
  ...RECORD_WORDS,
  ...SEVERAL,
  [DESCRIBED_AS]: {
    title: 'NewRecords',
    description: 'One record, or an array of up to 1,000 records.',
    anyOf: [NEW_RECORD, { type: 'array', ...SEVERAL }],
  },
}

/** Where records came to lie. */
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

const SHOWN_BYTES: JsonSchema = {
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
    key: SHOWN_BYTES,
    value: SHOWN_BYTES,
    headers: {
      type: 'array',
      items: {
        title: 'StoredHeader',
        type: 'object',
        required: ['key', 'value'],
        properties: { key: { type: 'string' }, value: SHOWN_BYTES },
      },
    },
  },
}

/** A page of records. */
export const PAGE: JsonSchema = {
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

/** Records as server-sent events. */
export const WATCHED: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    'A stream of server-sent events. Each `data` is one record as JSON, and each `id` is the cursor that follows that record.',
}

/** The place where reading all partitions begins. */
export const CURSOR: JsonSchema = {
  type: 'string',
  pattern: '^(?:earliest|latest|\\d{1,15}(?:\\.\\d{1,15})*)$',
  description:
    'Where to start reading the topic: the `next` value of the previous page, `earliest`, or `latest` for new records only.',
}

/** The query of whoever reads a page. */
export const PAGE_QUERY: Readonly<Record<string, JsonSchema>> = {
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
