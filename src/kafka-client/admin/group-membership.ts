import { type ApiError, ERROR_CODES } from '../../protocol/error-codes.ts'
import type { ConsumerGroupDescribeResponseGroup } from '../../protocol/generated/consumer-groups.ts'
import type { DescribeGroupsResponseGroup } from '../../protocol/generated/groups.ts'
import type { ShareGroupDescribeResponseGroup } from '../../protocol/generated/share-groups.ts'
import type { StreamsGroupDescribeResponseGroup } from '../../protocol/generated/streams-groups.ts'
import { ignoreClientError, KafkaError, missingEntryError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { Connection } from '../connection/connection.ts'
import { CONSUMER_PROTOCOL, decodeAssignment, groupBudget } from '../consume/consumer-protocol.ts'
import { flattenTopics, type TopicPartition } from '../topic-partition.ts'

/** Kafka's group types: the classic protocol, KIP-848, KIP-932 and KIP-1071. */
export const GROUP_TYPES = ['classic', 'consumer', 'share', 'streams'] as const
export type GroupType = (typeof GROUP_TYPES)[number]

/** The tasks of a Kafka Streams thread, named `SUBTOPOLOGY_PARTITION` as in its logs. */
type StreamsTasks = Readonly<Record<'active' | 'standby', readonly string[]>>

/** A group member and its assigned partitions. Optional fields exist only in some group types. */
export interface MemberDescription {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  /** The partitions that the member reads. In a streams group, these are the inputs of its active tasks. */
  readonly assignment: readonly TopicPartition[]
  /** The partitions that the member will read when the current rebalance is complete. */
  readonly targetAssignment?: readonly TopicPartition[]
  readonly epoch?: number
  readonly subscribedRegex?: string
  /** Whether a member of a consumer group has not migrated from the classic protocol yet. */
  readonly isClassic?: boolean
  readonly processId?: string
  readonly tasks?: StreamsTasks
  readonly targetTasks?: StreamsTasks
}

/** The topics of one part of a Kafka Streams topology. `sources` includes repartition topics. */
interface Subtopology {
  readonly id: string
  readonly sources: readonly string[]
  readonly repartitionSinks: readonly string[]
  readonly changelogs: readonly string[]
}

/** A group's state and members. A classic group has no epochs, and only a streams group has a topology. */
export interface GroupMembership {
  readonly groupId: string
  readonly state: string
  readonly type: GroupType
  readonly assignor: string
  readonly members: readonly MemberDescription[]
  readonly epoch?: number
  readonly assignmentEpoch?: number
  readonly topology?: readonly Subtopology[]
}

const DESCRIBE_APIS = {
  classic: 'DescribeGroups',
  consumer: 'ConsumerGroupDescribe',
  share: 'ShareGroupDescribe',
  streams: 'StreamsGroupDescribe',
} as const
/** The errors for a group of another type, and for a group type that is disabled. */
const ABSENT_ERRORS: readonly number[] = [ERROR_CODES.GROUP_ID_NOT_FOUND, ERROR_CODES.UNSUPPORTED_VERSION]
const MEMBER_TYPE_CLASSIC = 0
/** Limits the input partitions listed for a streams group, because a small topology can imply millions. */
const TASK_INPUTS_MAX = 20_000
/** Limits the part of a subtopology ID that is repeated in the name of each task. */
const SUBTOPOLOGY_ID_LENGTH_MAX = 32

/** Converts the group type in a ListGroups response. A broker that omits it has only classic groups. */
export function toGroupType(listed: string): GroupType {
  return GROUP_TYPES.find((type) => type === listed.toLowerCase()) ?? 'classic'
}

/**
 * Returns the state and members of a group of any type. Each type has its own API, so they are tried in turn.
 * @throws KafkaError such as GROUP_ID_NOT_FOUND
 */
export function describeMembership(cluster: Cluster, groupId: string): Promise<GroupMembership> {
  const operation = `describe group ${groupId}`
  const subject = { kind: 'group', name: groupId } as const
  return cluster.withRetries({ groupId }, async () => {
    const connection = await cluster.connection(await cluster.coordinator(groupId), 'main')
    for (const type of GROUP_TYPES) {
      if (!connection.supports(DESCRIBE_APIS[type])) continue
      const [result] = await requestMemberships(connection, type, [groupId])
      if (result === undefined) throw missingEntryError(`group ${groupId}`)
      if (ABSENT_ERRORS.includes(result.errorCode)) continue
      throwOnError(result.errorCode, operation, result.errorMessage, subject)
      const group = result.decode()
      if (group.state !== 'Dead') return group
    }
    throw new KafkaError(ERROR_CODES.GROUP_ID_NOT_FOUND, operation, { subject })
  })
}

/**
 * Describes groups of one type in one request to their coordinator, without retries. A decoded group can be ten times
 * as large as its bytes, so each result decodes its group on demand.
 */
export async function requestMemberships(connection: Connection, type: GroupType, groupIds: string[]) {
  const convert = <Entry extends ApiError & { groupId: string }>(
    { groups }: { groups: Entry[] },
    from: (entry: Entry) => GroupMembership,
  ) =>
    groups.map((entry) => ({
      errorCode: entry.errorCode,
      errorMessage: entry.errorMessage,
      groupId: entry.groupId,
      decode: () => from(entry),
    }))
  switch (type) {
    case 'classic':
      return convert(await connection.request(DESCRIBE_APIS[type], { groups: groupIds }), fromClassicGroup)
    case 'consumer':
      return convert(await connection.request(DESCRIBE_APIS[type], { groupIds }), fromConsumerGroup)
    case 'share':
      return convert(await connection.request(DESCRIBE_APIS[type], { groupIds }), fromShareGroup)
    case 'streams':
      return convert(await connection.request(DESCRIBE_APIS[type], { groupIds }), fromStreamsGroup)
  }
}

function fromClassicGroup(group: DescribeGroupsResponseGroup): GroupMembership {
  const budget = groupBudget()
  // The group leader supplies the bytes, so they may be malformed.
  const assignmentOrEmpty = (bytes: Buffer): TopicPartition[] => {
    try {
      return decodeAssignment(bytes, budget)
    } catch (error) {
      return ignoreClientError(error) ?? []
    }
  }
  return {
    groupId: group.groupId,
    state: group.groupState,
    type: 'classic',
    assignor: group.protocolData,
    members: group.members.map(({ memberId, groupInstanceId, clientId, clientHost, memberAssignment }) => ({
      memberId,
      instanceId: groupInstanceId,
      clientId,
      clientHost,
      assignment: group.protocolType === CONSUMER_PROTOCOL ? assignmentOrEmpty(memberAssignment) : [],
    })),
  }
}

function fromConsumerGroup(group: ConsumerGroupDescribeResponseGroup): GroupMembership {
  const members = group.members.map((member) => ({
    ...memberFields(member),
    assignment: partitionsOf(member.assignment),
    targetAssignment: partitionsOf(member.targetAssignment),
    isClassic: member.memberType === MEMBER_TYPE_CLASSIC,
    ...(member.subscribedTopicRegex && { subscribedRegex: member.subscribedTopicRegex }),
  }))
  return { ...groupFields(group), type: 'consumer', assignor: group.assignorName, members }
}

function fromShareGroup(group: ShareGroupDescribeResponseGroup): GroupMembership {
  const members = group.members.map((member) => ({
    ...memberFields(member),
    assignment: partitionsOf(member.assignment),
  }))
  return { ...groupFields(group), type: 'share', assignor: group.assignorName, members }
}

type TaskAssignment = StreamsGroupDescribeResponseGroup['members'][number]['assignment']

function fromStreamsGroup(group: StreamsGroupDescribeResponseGroup): GroupMembership {
  const topology = (group.topology?.subtopologies ?? []).map((part) => ({
    id: part.subtopologyId,
    sources: [...part.sourceTopics, ...part.repartitionSourceTopics.map(({ name }) => name)],
    repartitionSinks: part.repartitionSinkTopics,
    changelogs: part.stateChangelogTopics.map(({ name }) => name),
  }))
  const sources = new Map(topology.map((part) => [part.id, part.sources]))
  let inputCount = 0
  const inputsOf = ({ activeTasks }: TaskAssignment) =>
    activeTasks.flatMap(({ subtopologyId, partitions }) => {
      const topics = sources.get(subtopologyId) ?? []
      inputCount += topics.length * partitions.length
      return inputCount > TASK_INPUTS_MAX ? [] : flattenTopics(topics.map((topic) => ({ topic, partitions })))
    })
  const members = group.members.map((member) => ({
    ...memberFields(member),
    assignment: inputsOf(member.assignment),
    processId: member.processId,
    tasks: tasksOf(member.assignment),
    targetTasks: tasksOf(member.targetAssignment),
  }))
  return { ...groupFields(group), type: 'streams', assignor: '', members, topology }
}

function tasksOf({ activeTasks, standbyTasks }: TaskAssignment): StreamsTasks {
  const namesOf = (tasks: typeof activeTasks) =>
    tasks.flatMap(({ subtopologyId, partitions }) =>
      ascending(partitions).map((index) => `${subtopologyId.slice(0, SUBTOPOLOGY_ID_LENGTH_MAX)}_${index}`),
    )
  return { active: namesOf(activeTasks), standby: namesOf(standbyTasks) }
}

type DescribedGroup =
  | ConsumerGroupDescribeResponseGroup
  | ShareGroupDescribeResponseGroup
  | StreamsGroupDescribeResponseGroup

function groupFields({ groupId, groupState, groupEpoch, assignmentEpoch }: DescribedGroup) {
  return { groupId, state: groupState, epoch: groupEpoch, assignmentEpoch }
}

function memberFields(member: DescribedGroup['members'][number]) {
  const { memberId, clientId, clientHost, memberEpoch: epoch } = member
  return {
    memberId,
    instanceId: 'instanceId' in member ? member.instanceId : null,
    clientId,
    clientHost,
    epoch,
  }
}

function partitionsOf({ topicPartitions }: ShareGroupDescribeResponseGroup['members'][number]['assignment']) {
  const topics = topicPartitions.map(({ topicName, partitions }) => ({
    topic: topicName,
    partitions: ascending(partitions),
  }))
  return flattenTopics(topics.sort((a, b) => (a.topic < b.topic ? -1 : 1)))
}

function ascending(numbers: readonly number[]): number[] {
  return numbers.toSorted((a, b) => a - b)
}
