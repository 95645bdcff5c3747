import type { HttpRoute } from '../../base/http-route.ts'
import type { RecordAccess } from './record-access.ts'
import {
  CURSOR,
  PAGE,
  PAGE_QUERY,
  PARTITION,
  RECEIPTS,
  RECORDS_TO_WRITE,
  TOPIC,
  WATCHED,
} from './record-schemas.ts'

const RECORD = {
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
      request: { key: RECORD.key, value: { json: { total: 42 } }, headers: RECORD.headers },
      response: { records: [{ partition: 0, offset: 0, timestamp: RECORD.timestamp }] },
    },
  },
  readPartition: {
    operation: 'readPartition',
    summary: 'Read records from a partition',
    description:
      'Returns a page of committed records from one partition, starting at `offset`. Pass `next` as the `offset` of the following request.',
    example: { parameters: { topic: 'orders', partition: 0 }, response: { records: [RECORD], next: '1' } },
  },
  readRecords: {
    operation: 'readRecords',
    summary: 'Read records from a topic',
    description:
      'Returns a page of committed records from all partitions. The broker does not store your position: pass `next` as the `cursor` of the following request.',
    example: { parameters: { topic: 'orders' }, response: { records: [RECORD], next: '1' } },
  },
  watchRecords: {
    operation: 'watchRecords',
    summary: 'Stream records from a topic',
    description:
      'Streams committed records from all partitions as server-sent events. To resume after a disconnect, send the last event ID in the `Last-Event-ID` header.',
    example: { parameters: { topic: 'orders' }, response: `id: 1\ndata: ${JSON.stringify(RECORD)}\n\n` },
  },
}

/** The routes `/v1/topics/…/records`. */
export function recordRoutes(records: RecordAccess): readonly HttpRoute[] {
  const ofRecords = { group: 'Records' } as const
  const reading = { ...ofRecords, needs: { operation: 'read', type: 'topic', by: 'topic' } } as const
  return [
    {
      method: 'POST',
      path: '/v1/topics/:topic/records',
      ...ofRecords,
      needs: { operation: 'write', type: 'topic', by: 'topic' },
      ...DOCS.writeRecords,
      parameters: { topic: TOPIC },
      body: RECORDS_TO_WRITE,
      answers: { 200: RECEIPTS },
      handle: (request) => records.answer('write', request),
    },
    {
      method: 'GET',
      path: '/v1/topics/:topic/partitions/:partition/records',
      ...reading,
      ...DOCS.readPartition,
      parameters: { topic: TOPIC, partition: PARTITION },
      query: {
        offset: {
          type: 'string',
          pattern: '^(?:earliest|latest|\\d{1,15})$',
          default: 'earliest',
          description:
            'Where to start reading the partition: an offset, `earliest`, or `latest` for new records only.',
        },
        ...PAGE_QUERY,
      },
      answers: { 200: PAGE },
      waits: true,
      handle: (request) => records.answer('readPartition', request),
    },
    {
      method: 'GET',
      path: '/v1/topics/:topic/records',
      ...reading,
      ...DOCS.readRecords,
      parameters: { topic: TOPIC },
      query: {
        cursor: { ...CURSOR, default: 'earliest' },
        ...PAGE_QUERY,
      },
      answers: { 200: PAGE },
      waits: true,
      handle: (request) => records.answer('readTopic', request),
    },
    {
      method: 'GET',
      path: '/v1/topics/:topic/records/watch',
      ...reading,
      ...DOCS.watchRecords,
      parameters: { topic: TOPIC },
      query: {
        cursor: { ...CURSOR, default: 'latest' },
      },
      answers: { 200: WATCHED },
      waits: true,
      handle: (request) => records.answer('watch', request),
    },
  ]
}
