import { decodeAssignment, encodeAssignment } from '../../../src/kafka-client/consume/consumer-protocol.ts'
import type { RequestOf } from '../../../src/protocol/api.ts'
import {
  defaultConsumerGroupHeartbeatRequest,
  defaultConsumerProtocolSubscription,
  writeConsumerProtocolSubscription,
} from '../../../src/protocol/generated/index.ts'
import { encodeVersioned } from '../../../src/protocol/version-prefix.ts'
import {
  adminActions,
  deleteGroup,
  type Member,
  nextEpoch,
  offsetActions,
  trackEpoch,
} from './common-actions.ts'
import type { Action, Conversation, Workload } from './conversation.ts'

type Heartbeat = RequestOf<'ConsumerGroupHeartbeat'>

interface Consumer extends Member {
  readonly instanceId: string | null
  /** The assignments that the member received, latest first. */
  readonly assignments: NonNullable<Heartbeat['topicPartitions']>[]
}

const TIMEOUT_MS = 300_000
const ODD_FIELDS: Partial<Heartbeat>[] = [
  { groupId: '' },
  { memberId: '' },
  { memberEpoch: -3 },
  { instanceId: '' },
  { rackId: ' ' },
  { rackId: 'r' },
  { rebalanceTimeoutMs: -1 },
  { topicPartitions: null },
  { subscribedTopicNames: null },
  { serverAssignor: 'bogus' },
  { subscribedTopicRegex: '(?=a)' },
  { subscribedTopicRegex: '' },
]

function consumer(memberId: string, instanceId: string | null = null): Consumer {
  return { memberId, instanceId, epoch: 0, assignments: [[]] }
}

async function heartbeat(talk: Conversation, member: Consumer, topics: readonly string[]): Promise<void> {
  const memberEpoch = nextEpoch(talk, member)
  const isFull = memberEpoch === 0 || talk.random.chance(0.15)
  const [latest = [], previous = []] = member.assignments
  const response = await talk.call('ConsumerGroupHeartbeat', 1, {
    ...defaultConsumerGroupHeartbeatRequest(),
    groupId: talk.groupId,
    memberId: member.memberId,
    instanceId: member.instanceId,
    memberEpoch,
    // Only the range assignor has exactly one correct result.
    ...(isFull && {
      rebalanceTimeoutMs: TIMEOUT_MS,
      serverAssignor: 'range',
      subscribedTopicNames: talk.subsetOf(topics, 0.75),
    }),
    topicPartitions: memberEpoch === 0 ? [] : talk.mostly(latest, 0.5, null, null, previous, []),
    ...talk.mostly({}, 0.1, ...ODD_FIELDS),
  })
  trackEpoch(member, response)
  if (response.assignment !== null) member.assignments.unshift(response.assignment.topicPartitions)
}

async function prepare(talk: Conversation, consumers: readonly Consumer[], others: readonly Member[] = []) {
  const { random, groupId } = talk
  const topics = [await talk.createTopic('a', 3), await talk.createTopic('b', 4), talk.name('missing')]
  await talk.configureGroup({ 'consumer.assignment.interval.ms': 0, 'consumer.session.timeout.ms': 60_000 })
  const remove = () => {
    const { memberId, instanceId } = random.pick(consumers)
    const member = {
      memberId: talk.mostly(memberId, 0.3, ''),
      groupInstanceId: talk.mostly(instanceId, 0.3, null),
      reason: null,
    }
    return talk.call('LeaveGroup', 5, { groupId, memberId: '', members: [member] })
  }
  const actions: Action[] = [
    [12 * consumers.length, () => heartbeat(talk, random.pick(consumers), topics)],
    [2, remove],
    [1, () => deleteGroup(talk)],
    ...adminActions(talk, 'ConsumerGroupDescribe'),
    ...offsetActions(talk, [...consumers, ...others], topics),
  ]
  return { topics, actions }
}

/** Dynamic and static members of a consumer group (KIP-848), their offsets, and changes of their topics. */
export const consumerWorkload: Workload = async (talk) => {
  const { topics, actions } = await prepare(talk, [
    consumer('m1'),
    consumer('m2'),
    consumer('m3', 'i'),
    consumer('m4', 'i'),
  ])
  let count = 3
  const addPartition = async () => {
    await talk.call('CreatePartitions', 3, {
      topics: [{ name: topics[0]!, count: ++count, assignments: null }],
      timeoutMs: TIMEOUT_MS,
      validateOnly: false,
    })
    await talk.settle()
  }
  const deleteTopic = async () => {
    await talk.call('DeleteTopics', 5, { topicNames: [topics[1]!], topics: [], timeoutMs: TIMEOUT_MS })
    await talk.settle()
  }
  return [...actions, [0.5, addPartition], [0.2, deleteTopic]]
}

function protocolsOf(subscribed: string[], owned: ReturnType<typeof decodeAssignment>) {
  const ownedPartitions = [...new Set(owned.map(({ topic }) => topic))].map((topic) => ({
    topic,
    partitions: owned
      .filter((each) => each.topic === topic)
      .map((each) => each.partition)
      .sort(),
  }))
  const subscription = {
    ...defaultConsumerProtocolSubscription(),
    topics: subscribed,
    ownedPartitions,
  }
  return [{ name: 'range', metadata: encodeVersioned(writeConsumerProtocolSubscription, 1, subscription) }]
}

/** Returns the state of the classic group, or `Dead` if the group is missing or has another type. */
async function classicStateOf({ client, groupId }: Conversation): Promise<string> {
  const request = { groups: [groupId], includeAuthorizedOperations: false }
  return (await client.call('DescribeGroups', 5, request)).groups[0]!.groupState
}

/** A group that migrates in both directions. It has one classic member, so that no JoinGroup has to wait. */
export const migrationWorkload: Workload = async (talk) => {
  const member: Member = { memberId: '', epoch: 0 }
  const { topics, actions } = await prepare(talk, [consumer('m1'), consumer('m2', 'i')], [member])
  const identity = () => ({
    groupId: talk.groupId,
    memberId: member.memberId,
    groupInstanceId: 'classic',
    generationId: talk.mostly(member.epoch, 0.1, member.epoch - 1, member.epoch + 1),
  })
  let owned: ReturnType<typeof decodeAssignment> = []
  let subscribed = topics
  let classicState = 'Dead'
  const join = async () => {
    if (talk.random.chance(0.15)) member.memberId = ''
    const reported = classicState === 'Dead' && member.memberId !== '' ? talk.mostly(owned, 0.3, []) : []
    subscribed = talk.mostly(subscribed, 0.2, topics, topics.slice(0, 1))
    const request = {
      ...identity(),
      sessionTimeoutMs: TIMEOUT_MS,
      rebalanceTimeoutMs: TIMEOUT_MS,
      protocolType: 'consumer',
      protocols: protocolsOf(subscribed, reported),
      reason: null,
    }
    const { errorCode, memberId, generationId } = await talk.call('JoinGroup', 9, request, (response) => {
      if (response.memberId !== '') talk.aliases.set(response.memberId, 'classic')
      return response
    })
    Object.assign(member, errorCode === 0 ? { memberId, epoch: generationId } : { memberId: '', epoch: 0 })
  }
  const sync = async () => {
    const assignment = encodeAssignment([0, 1, 2].map((partition) => ({ topic: topics[0]!, partition })))
    const request = {
      ...identity(),
      protocolType: 'consumer',
      protocolName: talk.mostly('range', 0.05, 'other'),
      assignments: [{ memberId: member.memberId, assignment }],
    }
    const response = await talk.call('SyncGroup', 5, request, (each) => ({
      ...each,
      assignment: decodeAssignment(each.assignment),
    }))
    if (response.errorCode === 0) owned = decodeAssignment(response.assignment)
    return response.errorCode === 0
  }
  const leave = async () => {
    await talk.call('LeaveGroup', 5, {
      groupId: talk.groupId,
      memberId: '',
      members: [{ ...identity(), reason: null }],
    })
    member.memberId = ''
  }
  // Assignments differ from Kafka's after a downgrade or an interrupted rebalance, so rebalances complete.
  const completeDowngrade = async () => {
    classicState = await classicStateOf(talk)
    if (classicState !== 'PreparingRebalance') return
    do await join()
    while (!(await sync()))
  }
  const steps: Action[] = [
    ...actions,
    [10, () => (classicState === 'CompletingRebalance' ? sync() : join())],
    [8, sync],
    [8, () => talk.call('Heartbeat', 4, identity())],
    [1, leave],
  ]
  return steps.map(([weight, run]) => [weight, () => run().then(completeDowngrade)])
}
