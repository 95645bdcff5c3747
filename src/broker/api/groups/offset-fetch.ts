import { groupBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { COPIED_OFFSET_EPOCH, LINK_CLIENT_ID, RELEASED_OFFSET_EPOCH } from '../../../model/broker/link.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultOffsetFetchResponse,
  type OffsetFetchRequestGroup,
  type OffsetFetchResponseGroup,
  type OffsetFetchResponseGroupTopic,
} from '../../../protocol/generated/index.ts'
import type { FetchedOffset, TopicPartitions } from '../../coordinator/groups/group-types.ts'
import type { Handler } from '../../net/handler.ts'
import { coordinatorErrorCode } from './coordinator-error-code.ts'
import type { GroupApiPorts, TopicResolver } from './handler-dependencies.ts'

const GROUP_ERROR_SINCE = 2
const GROUP_LIST_SINCE = 8
export const TOPIC_IDS_SINCE = 10

/**
 * Handles OffsetFetch: returns a group's committed offsets.
 *
 * - A partition without an offset and an unknown group are not errors (F9). An unknown topic ID is an error.
 * - Duplicate groups and partitions get one result, whereas Kafka 4.3 repeats the offsets and their metadata.
 *
 * Versions:
 * - 2: a group-level error has its own field. Earlier versions set it on each partition.
 * - 8: a request can contain several groups (KIP-709).
 * - 10: uses topic IDs instead of names.
 */
export function offsetFetchHandler(ports: GroupApiPorts): Handler<'OffsetFetch'> {
  return async (request, { apiVersion, clientId }) => {
    const isLink = clientId === LINK_CLIENT_ID
    const response = defaultOffsetFetchResponse()
    if (apiVersion >= GROUP_LIST_SINCE) {
      const usesTopicIds = apiVersion >= TOPIC_IDS_SINCE
      const timeSlice = new TimeSlice(ports.environment)
      const fetched = await timeSlice.map(dedupeGroups(request.groups), (group) =>
        fetchGroup(ports, group, request.requireStable, usesTopicIds, isLink),
      )
      return { ...response, groups: await Promise.all(fetched) }
    }
    const topics = request.topics?.map((topic) => ({ ...topic, topicId: ZERO_UUID })) ?? null
    const requested = { groupId: request.groupId, memberId: null, memberEpoch: -1, topics }
    const group = await fetchGroup(ports, requested, request.requireStable, false, isLink)
    if (group.errorCode === ERROR_CODES.NONE) return { ...response, topics: group.topics }
    if (apiVersion >= GROUP_ERROR_SINCE) return { ...response, errorCode: group.errorCode }
    return {
      ...response,
      topics: (topics ?? []).map(({ name, partitionIndexes }) => ({
        name,
        partitions: noOffsets(partitionIndexes, group.errorCode),
      })),
    }
  }
}

async function fetchGroup(
  { coordinator, topics }: GroupApiPorts,
  requested: OffsetFetchRequestGroup,
  requireStable: boolean,
  usesTopicIds: boolean,
  isLink: boolean,
): Promise<OffsetFetchResponseGroup> {
  const group = { groupId: requested.groupId, topics: [], errorCode: ERROR_CODES.NONE }
  const { known, unknown } = resolveTopics(requested.topics, usesTopicIds, topics)
  const { memberId, memberEpoch } = requested
  const reply = await coordinator.fetchOffsets({
    kind: 'fetch-offsets',
    groupId: requested.groupId,
    topics: known,
    requireStable,
    member: memberId === null && memberEpoch < 0 ? undefined : { id: memberId ?? '', epoch: memberEpoch },
  })
  if ('rejected' in reply) return { ...group, errorCode: coordinatorErrorCode(reply.rejected) }
  if (reply.error !== undefined) return { ...group, errorCode: ERROR_CODES[reply.error] }
  const fetched: OffsetFetchResponseGroupTopic[] = []
  for (const { topic, partitions } of reply.topics) {
    const topicId = usesTopicIds ? topics.idOf(topic) : ZERO_UUID
    if (topicId === null) continue
    fetched.push({
      name: usesTopicIds ? '' : topic,
      topicId,
      partitions: partitions.map((offset) => offsetResult(offset, isLink)),
    })
  }
  return { ...group, topics: [...fetched, ...unknown] }
}

/** Merges request entries for the same group. If any entry requests all topics, so does the merged entry. */
function dedupeGroups(groups: readonly OffsetFetchRequestGroup[]): Iterable<OffsetFetchRequestGroup> {
  return Array.from(groupBy(groups, ({ groupId }) => groupId).values(), (entries) => {
    const isAllTopics = entries.some(({ topics }) => topics === null)
    return { ...entries[0]!, topics: isAllTopics ? null : entries.flatMap(({ topics }) => topics!) }
  })
}

/**
 * Resolves the requested topics to names (`known`), and builds error results for topic IDs that do not exist
 * (`unknown`).
 */
function resolveTopics(
  requested: OffsetFetchRequestGroup['topics'],
  usesTopicIds: boolean,
  topics: TopicResolver,
): { readonly known: readonly TopicPartitions[] | null; readonly unknown: OffsetFetchResponseGroupTopic[] } {
  const unknown: OffsetFetchResponseGroupTopic[] = []
  if (requested === null) return { known: null, unknown }
  const known: TopicPartitions[] = []
  for (const entries of groupBy(requested, ({ topicId, name }) => `${topicId}${name}`).values()) {
    const { name, topicId } = entries[0]!
    const partitionIndexes = [...new Set(entries.flatMap((entry) => entry.partitionIndexes))]
    const topic = usesTopicIds ? topics.nameOf(topicId) : name
    if (topic !== null) known.push({ topic, partitions: partitionIndexes })
    else
      unknown.push({
        name: '',
        topicId,
        partitions: noOffsets(partitionIndexes, ERROR_CODES.UNKNOWN_TOPIC_ID),
      })
  }
  return { known, unknown }
}

/** Returns the OffsetFetch results of partitions whose offsets are unavailable because of an error. */
export function noOffsets(partitionIndexes: readonly number[], errorCode: number) {
  const result = { committedOffset: -1, committedLeaderEpoch: -1, metadata: '', errorCode }
  return partitionIndexes.map((partitionIndex) => ({ partitionIndex, ...result }))
}

function offsetResult({ partition, offset, leaderEpoch, metadata, error }: FetchedOffset, isLink: boolean) {
  const isMark = leaderEpoch === COPIED_OFFSET_EPOCH || leaderEpoch === RELEASED_OFFSET_EPOCH
  return {
    partitionIndex: partition,
    committedOffset: offset,
    committedLeaderEpoch: isMark && !isLink ? -1 : leaderEpoch,
    metadata,
    errorCode: ERROR_CODES[error],
  }
}
