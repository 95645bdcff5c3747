import { bindRoutes, defineRoute, resourceAccess } from '../../endpoint/define-route.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import type { LazyRecordHandlers } from './lazy-record-handlers.ts'
import {
  PARTITION_PARAMETERS,
  READ_PARTITION_QUERY,
  READ_TOPIC_QUERY,
  RECEIPTS,
  RECORD_PAGE,
  RECORD_STREAM,
  RECORDS_TO_WRITE,
  TOPIC_PARAMETERS,
  WATCH_TOPIC_QUERY,
} from './record-schemas.ts'

export const EXAMPLE_RECORD = {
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
    summary: 'Write records to a topic',
    description:
      'Writes one record or an array of up to 1,000, and responds once they are acknowledged as with `acks=all`. A missing topic is created if `auto.create.topics.enable` is true, or if it is `webhook-events`. Each record succeeds or fails on its own, and a retry without an `Idempotency-Key` can create duplicates.',
    example: {
      parameters: { topic: 'orders' },
      request: { key: EXAMPLE_RECORD.key, value: { json: { total: 42 } }, headers: EXAMPLE_RECORD.headers },
      response: { records: [{ partition: 0, offset: 0, timestamp: EXAMPLE_RECORD.timestamp }] },
    },
  },
  readPartition: {
    summary: 'Read records from a partition',
    description:
      'Returns a page of committed records from one partition, starting at `offset`. Pass `next` as the `offset` of the following request.',
    example: {
      parameters: { topic: 'orders', partition: 0 },
      response: { records: [EXAMPLE_RECORD], next: '1' },
    },
  },
  readRecords: {
    summary: 'Read records from a topic',
    description:
      'Returns a page of committed records from all partitions. The broker does not store your position: pass `next` as the `cursor` of the following request.',
    example: { parameters: { topic: 'orders' }, response: { records: [EXAMPLE_RECORD], next: '1' } },
  },
  watchRecords: {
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
  const topicAccess = resourceAccess('topic', 'topic', { parameters: TOPIC_PARAMETERS })
  const readDefaults = { ...topicAccess('read'), longPolls: true } as const
  return bindRoutes('Records', DOCS, undefined, {
    writeRecords: defineRoute('POST', '/v1/topics/:topic/records', {
      ...topicAccess('write'),
      isIdempotent: true,
      rejectsFencing: true,
      body: RECORDS_TO_WRITE,
      responseSchemas: { 200: RECEIPTS },
      handle: (request) => records.run((handlers) => handlers.write(request)),
    }),
    readPartition: defineRoute('GET', '/v1/topics/:topic/partitions/:partition/records', {
      ...readDefaults,
      parameters: PARTITION_PARAMETERS,
      query: READ_PARTITION_QUERY,
      responseSchemas: { 200: RECORD_PAGE },
      handle: (request) => records.run((handlers) => handlers.readPartition(request)),
    }),
    readRecords: defineRoute('GET', '/v1/topics/:topic/records', {
      ...readDefaults,
      query: READ_TOPIC_QUERY,
      responseSchemas: { 200: RECORD_PAGE },
      handle: (request) => records.run((handlers) => handlers.readTopic(request)),
    }),
    watchRecords: defineRoute('GET', '/v1/topics/:topic/records/watch', {
      ...readDefaults,
      query: WATCH_TOPIC_QUERY,
      responseSchemas: { 200: RECORD_STREAM },
      handle: (request) => records.run((handlers) => handlers.watch(request)),
    }),
  })
}
