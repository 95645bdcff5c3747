import { defineRoute } from '../../../endpoint/define-route.ts'
import { jsonResponse } from '../../../endpoint/http-route.ts'
import { arrayOf, integer, object } from '../../../endpoint/json-schemas.ts'
import { recordToJson } from '../../../kafka-client/json-record.ts'
import { gatewayProblemResponse } from '../../http/problem.ts'
import { EXAMPLE_RECORD } from '../../http/record-routes.ts'
import { PARTITION_PARAMETERS, RECORD, TOPIC_PARAMETERS } from '../../http/record-schemas.ts'
import type { AdminContext } from '../admin-route.ts'
import {
  EXAMPLE_PAGE,
  FOUND_RECORD_FIELDS,
  OFFSET_RANGE,
  SEARCH_PAGE_FIELDS,
  SEARCH_QUERY,
  scannerOf,
  search,
} from './record-search.ts'

const requires = { operation: 'read', type: 'topic', nameParameter: 'topic' } as const

const SEARCH_PAGE = object('RecordSearchPage', {
  description: 'The matching records between two cursors, and the progress of the search.',
  properties: {
    records: arrayOf(
      object('FoundRecord', {
        description: 'A record that matches a search.',
        properties: FOUND_RECORD_FIELDS,
      }),
      'The matches, in the direction of the search.',
    ),
    ...SEARCH_PAGE_FIELDS,
  },
})

/** The routes that find records. */
export const RECORD_SEARCH_ROUTES = {
  searchRecords: defineRoute('GET', '/v1/topics/:topic/records/search', {
    summary: 'Search the records of a topic',
    description:
      'Returns the committed records that match all filters. Filters are case-sensitive. Each partition stays in offset order, and partitions are merged by timestamp. A request ends when the page is full or its budget is spent: repeat it with `next` as the `cursor` until `remaining` is 0. All fetched bytes count towards `consumer_byte_rate`.',
    example: {
      parameters: { topic: 'orders', key: 'order-17' },
      response: { records: [{ ...EXAMPLE_RECORD, value_bytes: 12, shortened: false }], ...EXAMPLE_PAGE },
    },
    requires,
    parameters: TOPIC_PARAMETERS,
    query: SEARCH_QUERY,
    responseSchemas: { 200: SEARCH_PAGE },
    handle: async (request, { cluster }: AdminContext) =>
      jsonResponse(200, await search(cluster, request, () => ({}))),
  }),
  getRecord: defineRoute('GET', '/v1/topics/:topic/partitions/:partition/records/:offset', {
    summary: 'Get one record',
    description: 'Returns the whole committed record at an offset.',
    example: { parameters: { topic: 'orders', partition: 0, offset: 0 }, response: EXAMPLE_RECORD },
    requires,
    parameters: { ...PARTITION_PARAMETERS, offset: integer('The offset of the record.', OFFSET_RANGE) },
    responseSchemas: { 200: RECORD },
    async handle(request, { cluster }: AdminContext) {
      const { topic, partition, offset } = request.parameters
      const scan = scannerOf(cluster, request)
      const page = await scan({
        topic,
        partition,
        direction: 'forward',
        from: { kind: 'offset', offset },
        recordsMax: 1,
        bytesMax: 1,
      })
      const [record] = page.records
      const [skipped] = page.skipped
      const location = `offset ${offset} of ${topic} [${partition}]`
      if (record?.offset === offset) return jsonResponse(200, recordToJson(record, false))
      if (skipped?.offset === offset)
        return gatewayProblemResponse(
          'record-rejected',
          `cannot read ${location} because ${skipped.reason}: use a Kafka client`,
        )
      if (page.unavailable.length > 0 || (page.remainingCount > 0 && page.next === page.previous))
        return gatewayProblemResponse(
          'unavailable',
          `cannot read ${location} because of a failover or a client quota: retry shortly`,
        )
      return gatewayProblemResponse(
        'not-found',
        `there is no committed record at ${location}: it was deleted, compacted or aborted, or has not been written yet`,
      )
    },
  }),
}
