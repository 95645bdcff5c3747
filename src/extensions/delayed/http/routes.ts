import { ownershipFields } from '../../../security/model/owner.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { SourceTopic } from '../../../state-machine/service/source-topics.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { DELAYED_COPIES_TOPIC } from '../state/copied-record.ts'
import type { DelayedCommand, DelayedReply, PendingRecordsQuery } from '../state/delayed-machine.ts'
import { delayQueueKey } from '../state/pending-records-digest.ts'
import { delayedProblem } from './problems.ts'
import { DELAYED_ROUTE_DOCS } from './route-docs.ts'
import {
  CANCELLED_RECORD_SCHEMA,
  DELAY_TOPIC_PARAMETER,
  DELAYED_LIST_QUERY,
  DELAYED_PAGE_SCHEMA,
  DELAYED_RECORD_PARAMETERS,
} from './schemas.ts'

type DelayedPort = RoutePort<DelayedCommand, DelayedReply, PendingRecordsQuery>
type PartitionPage = Extract<DelayedReply, { readonly count: number }>

/** Returns the HTTP routes that list and cancel delayed records. See docs/guides/delayed-records.md. */
export function delayedRoutes(port: DelayedPort): readonly HttpRoute[] {
  return [
    {
      method: 'GET',
      path: '/v1/delayed/:topic',
      requires: { operation: 'read', type: 'topic', nameParameter: 'topic' },
      group: 'Delayed',
      operation: 'listDelayed',
      ...DELAYED_ROUTE_DOCS.listDelayed,
      parameters: DELAY_TOPIC_PARAMETER,
      query: DELAYED_LIST_QUERY,
      responseSchemas: { 200: DELAYED_PAGE_SCHEMA },
      handle: (request) =>
        withDelayTopic(port, request, (delayTopic) => listPending(port, delayTopic, request)),
    },
    {
      method: 'DELETE',
      path: '/v1/delayed/:topic/:schedule_id',
      requires: { operation: 'write', type: 'topic', nameParameter: 'topic' },
      group: 'Delayed',
      operation: 'cancelDelayed',
      ...DELAYED_ROUTE_DOCS.cancelDelayed,
      parameters: DELAYED_RECORD_PARAMETERS,
      responseSchemas: { 200: CANCELLED_RECORD_SCHEMA },
      handle: (request) =>
        withDelayTopic(port, request, (delayTopic) => cancelRecord(port, delayTopic, request)),
    },
  ]
}

/**
 * Calls `handle` with the delay topic named in the path. Responds with 404 if it is not a delay topic, and
 * with 503 if the service is unavailable.
 */
async function withDelayTopic(
  port: DelayedPort,
  { parameters: { topic } }: HttpRequest,
  handle: (delayTopic: SourceTopic) => Promise<HttpResponse | Rejected>,
): Promise<HttpResponse> {
  const delayTopic = topic === DELAYED_COPIES_TOPIC ? null : (port.sourceTopics?.find(topic!, true) ?? null)
  if (delayTopic === null) return notADelayTopic(topic!)
  const response = await handle(delayTopic)
  return isRejected(response)
    ? delayedProblem(
        'not-ready',
        `the pending delayed records of delay topic ${topic} are unavailable because a partition has no leader: try again`,
      )
    : response
}

function notADelayTopic(topic: string): HttpResponse {
  return delayedProblem(
    'not-found',
    `${topic} is not a delay topic (one that holds records for later delivery): it does not exist, or its delayed.target config is not set`,
  )
}

async function listPending(
  port: DelayedPort,
  delayTopic: SourceTopic,
  { query, parameters: { topic } }: HttpRequest,
): Promise<HttpResponse | Rejected> {
  const { cursor, limit } = query
  const [fromPartition, fromOffset] = cursor === '' ? [0, 0] : cursor!.split('-').map(Number)
  const countMax = Number(limit)
  const partitions = Array.from({ length: delayTopic.partitionCount }, (_, partition) => partition)
  const totals = await Promise.all(
    partitions.map((partition) => queryPartition(port, { ...delayTopic, partition }, 0, 0)),
  )
  const rejected = totals.find(isRejected)
  if (rejected !== undefined) return rejected
  const waiting = (totals as PartitionPage[]).reduce((sum, { count }) => sum + count, 0)
  // A topic whose delayed.target was removed is listed until its last pending record is dead-lettered.
  if (waiting === 0 && port.sourceTopics!.find(topic!) === null) return notADelayTopic(topic!)
  const records: object[] = []
  let next: string | null = null
  for (let partition = fromPartition!; partition < partitions.length && next === null; partition++) {
    if (countMax === 0 || (totals[partition] as PartitionPage).count === 0) continue
    const from = partition === fromPartition ? fromOffset! : 0
    // Fetch one extra record to detect a next page.
    const page = await queryPartition(port, { ...delayTopic, partition }, from, countMax - records.length + 1)
    if (isRejected(page)) return page
    for (const { name, offset, dueMs } of page.records) {
      const scheduledFor = new Date(dueMs).toISOString()
      if (records.length === countMax) next = `${partition}-${offset}`
      else records.push({ schedule_id: name, partition, offset, scheduled_for: scheduledFor })
    }
  }
  return jsonResponse(200, {
    waiting,
    records,
    next,
    ...ownershipFields(delayTopic.owner, delayTopic.denial),
  })
}

async function queryPartition(
  port: DelayedPort,
  { topicId, partition }: PartitionId,
  fromOffset: number,
  countMax: number,
): Promise<PartitionPage | Rejected> {
  const queue = { topicId, partition }
  // Get the log start offset to exclude deleted records, even if the state machine has not processed the
  // deletion yet.
  const end = await port.sourceTopics!.endOf(queue, Number.MAX_SAFE_INTEGER)
  if (end === null) return { rejected: 'not-leader' }
  if (await port.isUnused()) return { count: 0, records: [] }
  const query = { queue, startOffset: end.startOffset, fromOffset, countMax }
  return (await port.query(delayQueueKey(queue), query)) as PartitionPage | Rejected
}

async function cancelRecord(
  port: DelayedPort,
  { topicId, partitionCount }: SourceTopic,
  request: HttpRequest,
): Promise<HttpResponse | Rejected> {
  const { topic, schedule_id: name } = request.parameters as { topic: string; schedule_id: string }
  const partitions = Array.from({ length: partitionCount }, (_, partition) => partition)
  const replies = await Promise.all(
    partitions.map((partition) => {
      const queue = { topicId, partition }
      return port.submit(delayQueueKey(queue), { queue, name }, request)
    }),
  )
  if (replies.some((reply) => 'isCancelled' in reply && reply.isCancelled))
    return jsonResponse(200, { schedule_id: name })
  return (
    replies.find(isRejected) ??
    delayedProblem(
      'not-found',
      `delay topic ${topic} has no pending record with schedule ID ${name}: the delayed record may already have been delivered or cancelled`,
    )
  )
}
