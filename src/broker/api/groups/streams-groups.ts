import { TimeSlice } from '../../../base/time-slice.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { type ApiError, apiError, invalidRequest } from '../../../protocol/error-codes.ts'
import {
  defaultStreamsGroupDescribeResponseGroup,
  defaultStreamsGroupHeartbeatResponse,
} from '../../../protocol/generated/streams-groups.ts'
import { JOIN_EPOCH, LEAVE_EPOCH } from '../../coordinator/groups/heartbeat/member.ts'
import { NO_PARTITIONS } from '../../coordinator/groups/heartbeat/partitions.ts'
import { STREAMS_GROUP } from '../../coordinator/groups/streams/streams-group.ts'
import { streamsHeartbeat } from '../../coordinator/groups/streams/streams-heartbeat.ts'
import { STATUS_CODES, type TaskLayout } from '../../coordinator/groups/streams/task-layout.ts'
import { toTaskLists } from '../../coordinator/groups/streams/tasks.ts'
import type { InternalTopicInfo, Topology } from '../../coordinator/groups/streams/topology.ts'
import type { HandlersFor } from '../../net/handler.ts'
import type { GroupApiPorts } from './handler-dependencies.ts'
import { checkEnabled, clientOf, describeHeartbeatGroups, runHeartbeat } from './heartbeat-groups.ts'
import { StreamsTopicCreator } from './streams-topic-creator.ts'
import { SUBTOPOLOGY_ID_BYTES_MAX, validateTopologyFields } from './streams-topology-checks.ts'

const CLIENT_TAGS_MAX = 100
/** The maximum size of a process ID, an endpoint's host, and a client tag's key or value. */
const MEMBER_TEXT_BYTES_MAX = 255

/** Creates the handlers of the Kafka Streams rebalance protocol (KIP-1071). */
export function streamsGroupHandlers(
  ports: GroupApiPorts,
): HandlersFor<'StreamsGroupHeartbeat' | 'StreamsGroupDescribe'> {
  const topicCreator = new StreamsTopicCreator(ports)
  return {
    async StreamsGroupHeartbeat(request, context) {
      const client = { connectionId: context.connection.id, ...clientOf(context) }
      const result =
        checkEnabled(ports, STREAMS_GROUP) ??
        validateHeartbeat(request) ??
        (await runHeartbeat(ports, request, context, (group, decision) =>
          streamsHeartbeat(group, request, client, decision),
        ))
      if ('errorCode' in result) return { ...defaultStreamsGroupHeartbeatResponse(), ...result }
      const response = { ...defaultStreamsGroupHeartbeatResponse(), ...result.response }
      if (result.endpoints !== undefined)
        response.partitionsByUserEndpoint = await new TimeSlice(ports.environment).run(result.endpoints)
      if (result.incompleteTopology !== undefined) {
        const failures = await topicCreator.create(result.incompleteTopology, context)
        response.status = response.status!.map((status) =>
          status.statusCode === STATUS_CODES.MISSING_INTERNAL_TOPICS
            ? { ...status, statusDetail: [status.statusDetail, ...failures].join('; ') }
            : status,
        )
      }
      result.onResponse?.()
      return response
    },
    StreamsGroupDescribe: (request) =>
      describeHeartbeatGroups(ports, request, {
        type: STREAMS_GROUP,
        defaultResult: defaultStreamsGroupDescribeResponseGroup,
        describeGroup: (group, decision) => ({
          topology: group.topology && describeTopology(group.topology, group.layout(decision)),
        }),
        describeMember: ({ id, metadata, current, target }) => ({
          ...metadata,
          memberId: id,
          memberEpoch: current.epoch,
          taskOffsets: [],
          taskEndOffsets: [],
          assignment: toTaskLists(current.assigned),
          targetAssignment: toTaskLists(target ?? NO_PARTITIONS),
          isClassic: false,
        }),
      }),
  }
}

function validateHeartbeat(request: RequestOf<'StreamsGroupHeartbeat'>): ApiError | null {
  const { memberEpoch, topology, activeTasks, standbyTasks, warmupTasks } = request
  const topologyError = topology && validateTopologyFields(topology)
  if (topologyError !== null) return apiError('STREAMS_INVALID_TOPOLOGY', topologyError)
  for (const field of ['groupId', 'memberId', 'rackId'] as const)
    if (request[field]?.trim() === '') return invalidRequest(`The field ${field} must not be blank.`)
  if (request.instanceId !== null) return unsupported('static members')
  if (request.taskOffsets !== null || request.taskEndOffsets !== null) return unsupported('task offsets')
  if (warmupTasks !== null && warmupTasks.length > 0) return unsupported('warm-up tasks')
  if (topology?.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0))
    return unsupported('source topic patterns')
  if (memberEpoch < LEAVE_EPOCH) return invalidRequest(`The member epoch ${memberEpoch} is invalid.`)
  const lists = [activeTasks, standbyTasks, warmupTasks]
  if (memberEpoch === JOIN_EPOCH) {
    if (request.rebalanceTimeoutMs === -1 || topology === null || lists.some((list) => list?.length !== 0))
      return invalidRequest('A join needs a rebalance timeout, a topology and three empty task lists.')
  } else if (topology !== null) return invalidRequest('Only a join can have a topology.')
  if (lists.includes(null) && lists.some((list) => list !== null))
    return invalidRequest('A heartbeat must have all three task lists or none.')
  if (
    lists.some((list) => list?.some(({ subtopologyId }) => subtopologyId.length > SUBTOPOLOGY_ID_BYTES_MAX))
  )
    return invalidRequest(`A subtopology ID can have at most ${SUBTOPOLOGY_ID_BYTES_MAX} bytes.`)
  const tags = request.clientTags ?? []
  if (tags.length > CLIENT_TAGS_MAX)
    return invalidRequest(`A member can have at most ${CLIENT_TAGS_MAX} client tags.`)
  const texts = [
    request.processId,
    request.userEndpoint?.host,
    ...tags.flatMap(({ key, value }) => [key, value]),
  ]
  if (texts.some((text) => Buffer.byteLength(text ?? '') > MEMBER_TEXT_BYTES_MAX))
    return invalidRequest(
      `A process ID, endpoint host or client tag can have at most ${MEMBER_TEXT_BYTES_MAX} bytes.`,
    )
  return null
}

function unsupported(feature: string): ApiError {
  return invalidRequest(`Streams groups do not support ${feature}. Use group.protocol=classic.`)
}

/** Returns a topology in sorted order. Once all its topics exist, it has their derived partition counts. */
function describeTopology({ epoch, subtopologies }: Topology, layout: TaskLayout | null) {
  const withCounts = (topics: readonly InternalTopicInfo[]) =>
    topics
      .map((topic) => ({ ...topic, partitions: layout?.partitionCounts.get(topic.name) ?? topic.partitions }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  const described = subtopologies.map((subtopology) => ({
    subtopologyId: subtopology.subtopologyId,
    sourceTopics: subtopology.sourceTopics.toSorted(),
    repartitionSinkTopics: subtopology.repartitionSinkTopics.toSorted(),
    stateChangelogTopics: withCounts(subtopology.stateChangelogTopics),
    repartitionSourceTopics: withCounts(subtopology.repartitionSourceTopics),
  }))
  return { epoch, subtopologies: described.sort((a, b) => (a.subtopologyId < b.subtopologyId ? -1 : 1)) }
}
