import { TimeSlice } from '../../../base/time-slice.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import type { ApiName, RequestOf, ResponseOf } from '../../../protocol/api.ts'
import { ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import { AUTHORIZED_OPERATIONS_OMITTED } from '../../api/admin/authorized-operations.ts'
import { isReservedTopic } from '../../metadata/internal-topics.ts'
import type { RequestContext } from '../../net/handler.ts'
import { filterGroupOperations, groupOf } from './group-checks.ts'
import {
  chainChecks,
  filterAuthorized,
  GROUP,
  hasPermission,
  mapResponse,
  type RequestCheck,
  type RequestCheckDependencies,
  type RequestChecks,
  requireForEach,
  requirePermission,
  TOPIC,
} from './request-check.ts'

type DescribeApi = 'ConsumerGroupDescribe' | 'ShareGroupDescribe' | 'StreamsGroupDescribe'
type DescribedGroup<A extends DescribeApi> = ResponseOf<A>['groups'][number]

const TOPIC_DENIED = standardError(ERROR_CODES.TOPIC_AUTHORIZATION_FAILED)

const topicNameOf = ({ topicName }: { readonly topicName: string }) => topicName

async function mayDescribeAll(
  { authorizer }: RequestCheckDependencies,
  { connection }: RequestContext,
  timeSlice: TimeSlice,
  topics: Iterable<string>,
): Promise<boolean> {
  for (const topic of topics) {
    if (!authorizer.allows(connection, 'describe', 'topic', topic)) return false
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return true
}

/** Returns a check that denies a whole heartbeat unless the client may describe every topic in it. */
function requireVisibleTopics<A extends ApiName>(
  topicsOf: (request: RequestOf<A>) => Iterable<string> | null,
): RequestCheck<A> {
  return (dependencies, api) => (request, context, handler) => {
    const topics = topicsOf(request)
    if (topics === null) return handler(request, context)
    return mayDescribeAll(dependencies, context, new TimeSlice(dependencies.environment), topics).then(
      (isAllowed) => (isAllowed ? handler(request, context) : { ...api.defaultResponse(), ...TOPIC_DENIED }),
    )
  }
}

/** Returns the entry for a denied group. It has the fields of all three describe APIs. */
function deniedGroup(groupId: string, errorCode: number) {
  return {
    ...standardError(errorCode),
    groupId,
    groupState: '',
    groupEpoch: 0,
    assignmentEpoch: 0,
    assignorName: '',
    topology: null,
    members: [],
    authorizedOperations: AUTHORIZED_OPERATIONS_OMITTED,
  }
}

/** Returns the check of a describe API. A group is denied if it uses a topic that is hidden from the client. */
function checkDescribe<A extends DescribeApi>(
  topicsOf: (group: DescribedGroup<A>) => Iterable<string>,
): RequestCheck<A> {
  // The three APIs differ only in fields that `topicsOf` reads.
  type Any = 'ShareGroupDescribe'
  const hideTopics: RequestCheck<Any> = (dependencies) => (request, context, handler) =>
    mapResponse<Any>(handler(request, context), async (response) => {
      const timeSlice = new TimeSlice(dependencies.environment)
      const groups: DescribedGroup<Any>[] = []
      for (const group of response.groups) {
        const isAllowed = await mayDescribeAll(dependencies, context, timeSlice, topicsOf(group))
        groups.push(isAllowed ? group : deniedGroup(group.groupId, TOPIC_DENIED.errorCode))
      }
      return { ...response, groups }
    })
  return chainChecks<Any>(
    requireForEach(['groupIds', 'groups'], GROUP.describe, (groupId) => groupId, deniedGroup),
    filterGroupOperations(),
    hideTopics,
  ) as unknown as RequestCheck<A>
}

function* assignedTopics({
  members,
}: DescribedGroup<'ConsumerGroupDescribe' | 'ShareGroupDescribe'>): Iterable<string> {
  for (const member of members) {
    yield* member.assignment.topicPartitions.map(topicNameOf)
    if ('targetAssignment' in member) yield* member.targetAssignment.topicPartitions.map(topicNameOf)
  }
}

/** A topology with any other name is rejected with STREAMS_INVALID_TOPOLOGY, whatever the ACLs are. */
function isUsableTopic(name: string): boolean {
  return validateTopicName(name) === null && !isReservedTopic(name)
}

function* topologyTopics({
  topology,
}: Pick<DescribedGroup<'StreamsGroupDescribe'>, 'topology'>): Iterable<string> {
  for (const subtopology of topology?.subtopologies ?? []) {
    yield* subtopology.sourceTopics
    yield* subtopology.repartitionSinkTopics
    for (const { name } of subtopology.repartitionSourceTopics) yield name
    for (const { name } of subtopology.stateChangelogTopics) yield name
  }
}

/** Denies the hidden topics that a DescribeShareGroupOffsets request names, and omits other hidden topics. */
const hideShareOffsets: RequestCheck<'DescribeShareGroupOffsets'> =
  (dependencies) => (request, context, handler) =>
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
    mapResponse<'DescribeShareGroupOffsets'>(handler(request, context), async (response) => {
      const groups = []
      const timeSlice = new TimeSlice(dependencies.environment)
      // The handler returns one result for each requested group, in order.
      for (const [index, group] of response.groups.entries()) {
        const topics = await filterAuthorized(
          dependencies,
          context,
          TOPIC.describe,
          group.topics,
          topicNameOf,
        )
        const requested = group.errorCode === ERROR_CODES.NONE ? request.groups[index]?.topics : null
        for (const { topicName, partitions } of requested ?? []) {
          if (timeSlice.isExpired) await timeSlice.next()
          if (dependencies.authorizer.allows(context.connection, 'describe', 'topic', topicName)) continue
          const denied = { startOffset: -1, leaderEpoch: 0, lag: -1, ...TOPIC_DENIED }
          topics.push({
            topicName,
            topicId: ZERO_UUID,
            partitions: partitions.map((partitionIndex) => ({ partitionIndex, ...denied })),
          })
        }
        groups.push({ ...group, topics })
        if (timeSlice.isExpired) await timeSlice.next()
      }
      return { ...response, groups }
    })

/**
 * The authorization checks for consumer, share and streams groups. Three checks depend on a group's state, so
 * the handlers do them: Describe on the matches of a pattern, Create on a topology's internal topics, and
 * Read on the topics of a share session.
 */
export const GROUP_PROTOCOL_CHECKS = {
  ConsumerGroupHeartbeat: chainChecks(
    requirePermission(GROUP.read, groupOf),
    requireVisibleTopics((request) => request.subscribedTopicNames),
  ),
  ShareGroupHeartbeat: chainChecks(
    requirePermission(GROUP.read, groupOf),
    requireVisibleTopics((request) => request.subscribedTopicNames),
  ),
  StreamsGroupHeartbeat: chainChecks(
    requirePermission(GROUP.read, groupOf),
    requireVisibleTopics((request) => request.topology && [...topologyTopics(request)].filter(isUsableTopic)),
  ),
  ShareFetch: requirePermission(GROUP.read, groupOf),
  ShareAcknowledge: requirePermission(GROUP.read, groupOf),
  ConsumerGroupDescribe: checkDescribe<'ConsumerGroupDescribe'>(assignedTopics),
  ShareGroupDescribe: checkDescribe<'ShareGroupDescribe'>(assignedTopics),
  StreamsGroupDescribe: checkDescribe<'StreamsGroupDescribe'>(topologyTopics),
  DescribeShareGroupOffsets: chainChecks(
    requireForEach(['groups', 'groups'], GROUP.describe, groupOf, ({ groupId }, errorCode) => ({
      groupId,
      topics: [],
      ...standardError(errorCode),
    })),
    hideShareOffsets,
  ),
  AlterShareGroupOffsets: chainChecks(
    requirePermission(GROUP.read, groupOf),
    requireForEach(
      ['topics', 'responses'],
      TOPIC.read,
      topicNameOf,
      ({ topicName, partitions }, _, dependencies, context) => ({
        topicName,
        topicId:
          (hasPermission(dependencies, context, TOPIC.describe, topicName) &&
            dependencies.topics.idOf(topicName)) ||
          ZERO_UUID,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...TOPIC_DENIED })),
      }),
    ),
  ),
  DeleteShareGroupOffsets: chainChecks(
    requirePermission(GROUP.delete, groupOf),
    requireForEach(['topics', 'responses'], TOPIC.read, topicNameOf, ({ topicName }) => ({
      topicName,
      topicId: ZERO_UUID,
      ...TOPIC_DENIED,
    })),
  ),
} satisfies RequestChecks
