import type { HttpRoute } from '../../extensions/api/http-route.ts'
import type { LazyRecordHandlers } from './lazy-record-handlers.ts'
import {
  PARTITION_PARAMETER,
  RECEIPTS,
  RECORD_CURSOR,
  RECORD_PAGE,
  RECORD_PAGE_QUERY,
  RECORD_STREAM,
  RECORDS_TO_WRITE,
  TOPIC_PARAMETER,
} from './record-schemas.ts'

const EXAMPLE_RECORD = {
  topic: 'orders',
  partition: 0,
  offset: 0,
  timestamp: 1_790_000_000_000,
  key: 'order-17',
  value: '{"total":42}',
  headers: [{ key: 'source', value: 'web' }],
}

const DOCS = {
  writeRecords: {
    operation: 'writeRecords',
    summary: 'Write records to a topic',
    description:
      'Writes one record or an array of up to 1,000, and responds once they are acknowledged as with `acks=all`. A missing topic is created if `auto.create.topics.enable` is true. Each record succeeds or fails on its own, and a retry can create duplicates.',
    example: {
      parameters: { topic: 'orders' },
      request: { key: EXAMPLE_RECORD.key, value: { json: { total: 42 } }, headers: EXAMPLE_RECORD.headers },
      response: { records: [{ partition: 0, offset: 0, timestamp: EXAMPLE_RECORD.timestamp }] },
    },
  },
  readPartition: {
    operation: 'readPartition',
    summary: 'Read records from a partition',
    description:
      'Returns a page of committed records from one partition, starting at `offset`. Pass `next` as the `offset` of the following request.',
    example: {
      parameters: { topic: 'orders', partition: 0 },
      response: { records: [EXAMPLE_RECORD], next: '1' },
    },
  },
  readRecords: {
    operation: 'readRecords',
    summary: 'Read records from a topic',
    description:
      'Returns a page of committed records from all partitions. The broker does not store your position: pass `next` as the `cursor` of the following request.',
    example: { parameters: { topic: 'orders' }, response: { records: [EXAMPLE_RECORD], next: '1' } },
  },
  watchRecords: {
    operation: 'watchRecords',
    summary: 'Stream records from a topic',
    description:
      'Streams committed records from all partitions as server-sent events. To resume after a disconnect, send the last event ID in the `Last-Event-ID` header.',
    example: {
      parameters: { topic: 'orders' },
      response: `id: 1\ndata: ${JSON.stringify(EXAMPLE_RECORD)}\n\n`,
    },
  },
}

/** Returns the HTTP routes under `/v1/topics/` that produce, consume and stream records. */
export function recordRoutes(records: LazyRecordHandlers): readonly HttpRoute[] {
  const routeDefaults = { group: 'Records' } as const
  const readDefaults = {
    ...routeDefaults,
    requires: { operation: 'read', type: 'topic', nameParameter: 'topic' },
  } as const
  return [
    {
      method: 'POST',
      path: '/v1/topics/:topic/records',
      ...routeDefaults,
      requires: { operation: 'write', type: 'topic', nameParameter: 'topic' },
      ...DOCS.writeRecords,
      parameters: { topic: TOPIC_PARAMETER },
      body: RECORDS_TO_WRITE,
      responseSchemas: { 200: RECEIPTS },
      handle: (request) => records.handle('write', request),
    },
    {
      method: 'GET',
      path: '/v1/topics/:topic/partitions/:partition/records',
      ...readDefaults,
      ...DOCS.readPartition,
      parameters: { topic: TOPIC_PARAMETER, partition: PARTITION_PARAMETER },
      query: {
        offset: {
          type: 'string',
          pattern: '^(?:earliest|latest|\\d{1,15})$',
          default: 'earliest',
          description:
            'Where to start reading the partition: an offset, `earliest`, or `latest` for new records only.',
        },
        ...RECORD_PAGE_QUERY,
      },
      responseSchemas: { 200: RECORD_PAGE },
      longPolls: true,
      handle: (request) => records.handle('readPartition', request),
    },
    {
      method: 'GET',
      path: '/v1/topics/:topic/records',
      ...readDefaults,
      ...DOCS.readRecords,
      parameters: { topic: TOPIC_PARAMETER },
      query: {
        cursor: { ...RECORD_CURSOR, default: 'earliest' },
        ...RECORD_PAGE_QUERY,
      },
      responseSchemas: { 200: RECORD_PAGE },
      longPolls: true,
      handle: (request) => records.handle('readTopic', request),
    },
    {
      method: 'GET',
      path: '/v1/topics/:topic/records/watch',
      ...readDefaults,
      ...DOCS.watchRecords,
      parameters: { topic: TOPIC_PARAMETER },
      query: {
        cursor: { ...RECORD_CURSOR, default: 'latest' },
      },
      responseSchemas: { 200: RECORD_STREAM },
      longPolls: true,
      handle: (request) => records.handle('watch', request),
    },
  ]
}
