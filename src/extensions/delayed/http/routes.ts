import { sumBy } from '../../../base/collections.ts'
import { sleep } from '../../../base/timing.ts'
import { bindRoutes, defineRoute } from '../../../endpoint/define-route.ts'
import { defineProblems, failWith, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import {
  CURSOR_SCHEMA,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  object,
  ownershipProperties,
  string,
} from '../../../endpoint/json-schemas.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { SourceTopic } from '../../../state-machine/service/input/source-topics.ts'
import { DELAYED_COPIES_TOPIC, delayQueueKey } from '../manifest.ts'
import type { DelayedCommand, DelayedReply, PendingRecordsQuery } from '../state/delayed-machine.ts'
import { DELAYED_ROUTE_DOCS } from './route-docs.ts'

/** Schema of the path parameter that names a delay topic. */
const DELAY_TOPIC_PARAMETER = {
  topic: string(
    'The name of a delay topic, which holds records until they are due and then delivers them to the topic in its `delayed.target` config.',
  ),
} as const

const SCHEDULE_ID = string(
  'The ID of a delayed record: its `schedule-id` header. If it has none, its partition and offset, such as `0-17`.',
)

/** Pagination parameters for listing pending delayed records. */
const DELAYED_LIST_QUERY = {
  cursor: { ...CURSOR_SCHEMA, pattern: '^(-?\\d{1,16}_\\d{1,9}_\\d{1,15})?$' },
  limit: integer('The maximum number of delayed records per page. Use 0 to get only their total count.', {
    minimum: 0,
    maximum: 1_000,
    default: 100,
  }),
} as const

/** Response schema for one page of pending delayed records. */
const DELAYED_PAGE_SCHEMA = object('DelayedPage', {
  description: 'A page of pending delayed records.',
  properties: {
    waiting: nonNegativeInteger(
      'The total number of delayed records in the topic that are waiting for their delivery time.',
    ),
    records: {
      type: 'array',
      items: object('DelayedRecord', {
        description: 'A delayed record that has not been delivered yet.',
        properties: {
          schedule_id: SCHEDULE_ID,
          partition: { type: 'integer', minimum: 0 },
          offset: { type: 'integer', minimum: 0 },
          scheduled_for: string('When the delayed record is due for delivery.'),
        },
      }),
      description: 'The pending delayed records, sorted by due time, partition and offset.',
    },
    next: NEXT_PAGE_SCHEMA,
    ...ownershipProperties('delivery'),
  },
  required: ['waiting', 'records', 'next'],
})

/** Response schema for cancelling a delayed record. */
const CANCELLED_RECORD_SCHEMA = object('CancelledRecord', {
  description: 'The delayed record was cancelled and will not be delivered.',
  properties: { schedule_id: SCHEDULE_ID },
})

/** Builds an RFC 9457 error response for the delayed records API. */
const delayedProblem = defineProblems({
  'not-found': { status: 404, title: 'Delay topic or delayed record not found' },
  'not-ready': { status: 503, title: 'Delayed records are temporarily unavailable' },
})

type DelayedPort = RoutePort<DelayedCommand, DelayedReply, PendingRecordsQuery>
type PartitionPage = Extract<DelayedReply, { readonly count: number }>

/** Returns the HTTP routes that list and cancel delayed records. See docs/guides/delayed-records.md. */
export function delayedRoutes(port: DelayedPort): readonly HttpRoute[] {
  return bindRoutes('Delayed', DELAYED_ROUTE_DOCS, port, { listDelayed, cancelDelayed })
}

/** Returns a delay topic, or ends the HTTP request with 404 if `topic` is not one. */
function findDelayTopic(port: DelayedPort, topic: string): SourceTopic {
  const found = topic === DELAYED_COPIES_TOPIC ? null : port.sourceTopics?.find(topic, true)
  return found ?? failWith(notADelayTopic(topic))
}

function unavailable(topic: string): ProblemResponse {
  return delayedProblem(
    'not-ready',
    `the pending delayed records of delay topic ${topic} are unavailable because a partition has no leader: try again`,
  )
}

function notADelayTopic(topic: string): ProblemResponse {
  return delayedProblem(
    'not-found',
    `${topic} is not a delay topic (one that holds records for later delivery): it does not exist, or its delayed.target config is not set`,
  )
}

const listDelayed = defineRoute('GET', '/v1/delayed/:topic', {
  requires: { operation: 'read', type: 'topic', nameParameter: 'topic' },
  parameters: DELAY_TOPIC_PARAMETER,
  query: DELAYED_LIST_QUERY,
  responseSchemas: { 200: DELAYED_PAGE_SCHEMA },
  async handle({ parameters: { topic }, query: { cursor, limit }, aborted }, port: DelayedPort) {
    const { topicId, partitionCount, owner, denial } = findDelayTopic(port, topic)
    const queues = Array.from({ length: partitionCount }, (_, partition) => ({ topicId, partition }))
    const read = async (query: PendingRecordsQuery): Promise<PartitionPage> => {
      if (await port.isUnused()) return { count: 0, records: [] }
      const page = await port.query(delayQueueKey(query.queue), query)
      return isRejected(page) ? failWith(unavailable(topic)) : (page as PartitionPage)
    }
    const totals = await Promise.all(
      queues.map(async (queue) => {
        // The log start offset excludes deleted records, even if the state machine has not processed the deletion.
        const { startOffset } =
          (await port.sourceTopics!.endOf(queue, Number.MAX_SAFE_INTEGER)) ?? failWith(unavailable(topic))
        const { count } = await read({ queue, startOffset, fromOffset: 0, countMax: 0 })
        return { queue, startOffset, count }
      }),
    )
    const waiting = sumBy(totals, ({ count }) => count)
    // A topic whose delayed.target was removed is listed until its last pending record is dead-lettered.
    if (waiting === 0 && port.sourceTopics!.find(topic) === null) return notADelayTopic(topic)
    let found: (PartitionPage['records'][number] & { readonly partition: number })[] = []
    for (const { queue, startOffset } of totals.filter(({ count }) => limit > 0 && count > 0)) {
      const { partition } = queue
      const first = firstAt(cursor, partition)
      for (let fromOffset: number | null = 0; fromOffset !== null && !aborted.aborted; ) {
        // One extra record detects a next page.
        const page = await read({ queue, startOffset, fromOffset, countMax: limit + 1, first })
        // A leader of release 0.1 ignores `first`, and returns the next records by offset.
        const { nextOffset = page.records.length > limit ? page.records.at(-1)!.offset + 1 : null } = page
        const listed = page.records.filter(
          ({ dueMs, offset }) => (dueMs - first.dueMs || offset - first.offset) >= 0,
        )
        // The sort is stable, so equal due times stay in the order of partition and offset.
        found = found
          .concat(listed.map((record) => ({ ...record, partition })))
          .sort((a, b) => a.dueMs - b.dueMs)
          .slice(0, limit + 1)
        fromOffset = nextOffset
        await sleep(port.environment!, 0)
      }
    }
    const records = found.slice(0, limit).map(({ name, partition, offset, dueMs }) => ({
      schedule_id: name,
      partition,
      offset,
      scheduled_for: new Date(dueMs).toISOString(),
    }))
    const extra = found[limit]
    const next = extra ? `${extra.dueMs}_${extra.partition}_${extra.offset}` : null
    return jsonResponse(200, { waiting, records, next, ...ownershipFields(owner, denial) })
  },
})

/** Returns where a page starts in one partition. The cursor has the due time, partition and offset of a record. */
function firstAt(cursor: string, partition: number) {
  if (cursor === '') return { dueMs: Number.MIN_SAFE_INTEGER, offset: 0 }
  const [dueMs = 0, cursorPartition = 0, offset = 0] = cursor.split('_').map(Number)
  if (partition === cursorPartition) return { dueMs, offset }
  return { dueMs, offset: partition < cursorPartition ? Number.MAX_SAFE_INTEGER : 0 }
}

const cancelDelayed = defineRoute('DELETE', '/v1/delayed/:topic/:schedule_id', {
  requires: { operation: 'write', type: 'topic', nameParameter: 'topic' },
  parameters: { ...DELAY_TOPIC_PARAMETER, schedule_id: SCHEDULE_ID },
  responseSchemas: { 200: CANCELLED_RECORD_SCHEMA },
  async handle(request, port: DelayedPort) {
    const { topic, schedule_id: name } = request.parameters
    const { topicId, partitionCount } = findDelayTopic(port, topic)
    const replies = await Promise.all(
      Array.from({ length: partitionCount }, (_, partition) => {
        const queue = { topicId, partition }
        return port.submit(delayQueueKey(queue), { queue, name }, request)
      }),
    )
    if (replies.some((reply) => 'isCancelled' in reply && reply.isCancelled))
      return jsonResponse(200, { schedule_id: name })
    if (replies.some(isRejected)) return unavailable(topic)
    return delayedProblem(
      'not-found',
      `delay topic ${topic} has no pending record with schedule ID ${name}: the delayed record may already have been delivered or cancelled`,
    )
  },
})
