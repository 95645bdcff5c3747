import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { ownershipFields } from '../../base/owner.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import type { SourceTopic } from '../../machine/system/source-topics.ts'
import type { RoutePort } from '../../machine/system/system.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import { COPIES_TOPIC } from './copied-record.ts'
import type { DelayedCommand, DelayedReply, WaitingQuery } from './machine.ts'
import { problem } from './problem.ts'
import { DOCS } from './route-docs.ts'
import { CANCELLED, LIST_QUERY, RECORD_PARAMETERS, TOPIC_PARAMETER, WAITING_PAGE } from './shapes.ts'
import { roomKey } from './waiting-digest.ts'

type DelayedPort = RoutePort<DelayedCommand, DelayedReply, WaitingQuery>
type WaitingPart = Extract<DelayedReply, { readonly count: number }>

/** The HTTP routes of delayed records; see docs/guides/delayed-records.md. */
export function delayedRoutes(port: DelayedPort): readonly HttpRoute[] {
  return [
    {
      method: 'GET',
      path: '/v1/delayed/:topic',
      needs: { operation: 'read', type: 'topic', by: 'topic' },
      group: 'Delayed',
      operation: 'listDelayed',
      ...DOCS.listDelayed,
      parameters: TOPIC_PARAMETER,
      query: LIST_QUERY,
      answers: { 200: WAITING_PAGE },
      handle: (request) => inRoom(port, request, (room) => list(port, room, request)),
    },
    {
      method: 'DELETE',
      path: '/v1/delayed/:topic/:schedule_id',
      needs: { operation: 'write', type: 'topic', by: 'topic' },
      group: 'Delayed',
      operation: 'cancelDelayed',
      ...DOCS.cancelDelayed,
      parameters: RECORD_PARAMETERS,
      answers: { 200: CANCELLED },
      handle: (request) => inRoom(port, request, (room) => cancel(port, room, request)),
    },
  ]
}

/** Asks about the waiting room that the path names, or says why there is none. */
async function inRoom(
  port: DelayedPort,
  { parameters: { topic } }: HttpRequest,
  ask: (room: SourceTopic) => Promise<HttpAnswer | Refused>,
): Promise<HttpAnswer> {
  const room = topic === COPIES_TOPIC ? null : (port.sourceTopics?.find(topic!, true) ?? null)
  if (room === null) return notADelayTopic(topic!)
  const answer = await ask(room)
  return isRefused(answer)
    ? problem(
        'not-ready',
        `the pending delayed records of delay topic ${topic} are unavailable because a partition has no leader: try again`,
      )
    : answer
}

function notADelayTopic(topic: string): HttpAnswer {
  return problem(
    'not-found',
    `${topic} is not a delay topic (one that holds records for later delivery): it does not exist, or its delayed.target config is not set`,
  )
}

async function list(
  port: DelayedPort,
  room: SourceTopic,
  { query, parameters: { topic } }: HttpRequest,
): Promise<HttpAnswer | Refused> {
  const { cursor, limit } = query
  const [fromPartition, fromOffset] = cursor === '' ? [0, 0] : cursor!.split('-').map(Number)
  const countMax = Number(limit)
  const partitions = Array.from({ length: room.partitionCount }, (_, partition) => partition)
  const parts = await Promise.all(partitions.map((partition) => partOf(port, { ...room, partition }, 0, 0)))
  const refused = parts.find(isRefused)
  if (refused !== undefined) return refused
  const waiting = (parts as WaitingPart[]).reduce((sum, { count }) => sum + count, 0)
  // A topic whose delayed.target was removed is listed until its last pending record is dead-lettered.
  if (waiting === 0 && port.sourceTopics!.find(topic!) === null) return notADelayTopic(topic!)
  const records: object[] = []
  let next: string | null = null
  for (let partition = fromPartition!; partition < partitions.length && next === null; partition++) {
    if (countMax === 0 || (parts[partition] as WaitingPart).count === 0) continue
    const from = partition === fromPartition ? fromOffset! : 0
    // One more tells whether there is a next page.
    const part = await partOf(port, { ...room, partition }, from, countMax - records.length + 1)
    if (isRefused(part)) return part
    for (const { name, offset, dueMs } of part.records) {
      const scheduledFor = new Date(dueMs).toISOString()
      if (records.length === countMax) next = `${partition}-${offset}`
      else records.push({ schedule_id: name, partition, offset, scheduled_for: scheduledFor })
    }
  }
  return jsonAnswer(200, { waiting, records, next, ...ownershipFields(room.owner, room.denial) })
}

async function partOf(
  port: DelayedPort,
  { topicId, partition }: PartitionId,
  fromOffset: number,
  countMax: number,
): Promise<WaitingPart | Refused> {
  const room = { topicId, partition }
  // What was deleted waits no longer, whether or not the machine has heard of it.
  const end = await port.sourceTopics!.endOf(room, Number.MAX_SAFE_INTEGER)
  if (end === null) return { refused: 'not-leader' }
  if (await port.isUnused()) return { count: 0, records: [] }
  const query = { room, startOffset: end.startOffset, fromOffset, countMax }
  return (await port.query(roomKey(room), query)) as WaitingPart | Refused
}

async function cancel(
  port: DelayedPort,
  { topicId, partitionCount }: SourceTopic,
  request: HttpRequest,
): Promise<HttpAnswer | Refused> {
  const { topic, schedule_id: name } = request.parameters as { topic: string; schedule_id: string }
  const partitions = Array.from({ length: partitionCount }, (_, partition) => partition)
  const replies = await Promise.all(
    partitions.map((partition) => {
      const room = { topicId, partition }
      return port.submit(roomKey(room), { room, name }, request)
    }),
  )
  if (replies.some((reply) => 'isCancelled' in reply && reply.isCancelled))
    return jsonAnswer(200, { schedule_id: name })
  return (
    replies.find(isRefused) ??
    problem(
      'not-found',
      `delay topic ${topic} has no pending record with schedule ID ${name}: the delayed record may already have been delivered or cancelled`,
    )
  )
}
