import type { RequestOf } from '../../../src/protocol/api.ts'
import { defaultStreamsGroupHeartbeatRequest } from '../../../src/protocol/generated/index.ts'
import { adminActions, deleteGroup, nextEpoch, offsetActions, trackEpoch } from './common-actions.ts'
import type { Conversation, Workload } from './conversation.ts'

type Heartbeat = RequestOf<'StreamsGroupHeartbeat'>
type Topology = NonNullable<Heartbeat['topology']>
type Subtopology = Topology['subtopologies'][number]
type Tasks = Pick<Heartbeat, 'activeTasks' | 'standbyTasks' | 'warmupTasks'>

const NO_TASKS: Tasks = { activeTasks: [], standbyTasks: [], warmupTasks: [] }
const NO_DELAYS = { 'streams.assignment.interval.ms': 0, 'streams.initial.rebalance.delay.ms': 0 }
const ODD_FIELDS: Partial<Heartbeat>[] = [
  { groupId: '' },
  { memberId: '' },
  { instanceId: 'i' },
  { rackId: '' },
  { rackId: 'r' },
  { rebalanceTimeoutMs: -1 },
  { topology: null },
  { standbyTasks: null },
  { taskOffsets: [] },
  { shutdownApplication: true },
  { clientTags: [{ key: 'k', value: 'v' }] },
  { ...NO_TASKS, activeTasks: [{ subtopologyId: 'bogus', partitions: [0] }] },
  { ...NO_TASKS, activeTasks: [{ subtopologyId: 's0', partitions: [9] }] },
  { ...NO_TASKS, warmupTasks: [{ subtopologyId: 's0', partitions: [0] }] },
]

function subtopology(subtopologyId: string, fields: Partial<Subtopology>): Subtopology {
  return {
    subtopologyId,
    sourceTopics: [],
    sourceTopicRegex: [],
    stateChangelogTopics: [],
    repartitionSinkTopics: [],
    repartitionSourceTopics: [],
    copartitionGroups: [],
    ...fields,
  }
}

const internalTopic = (name: string, partitions = 0) => ({
  name,
  partitions,
  replicationFactor: 0,
  topicConfigs: [],
})
const joinFields = (processId: string, topology: Topology) => ({
  ...NO_TASKS,
  rebalanceTimeoutMs: 300_000,
  processId,
  topology,
})

function heartbeat(talk: Conversation, fields: Partial<Heartbeat>) {
  return talk.call('StreamsGroupHeartbeat', 0, {
    ...defaultStreamsGroupHeartbeatRequest(),
    groupId: talk.groupId,
    ...fields,
  })
}

/** Two members of a streams group (KIP-1071). Which task moves is the assignor's choice, so tasks are counted. */
export const streamsWorkload: Workload = async (talk) => {
  const { random } = talk
  const source = await talk.createTopic('a', 2)
  const changelog = await talk.createTopic('log', 2)
  await talk.configureGroup(NO_DELAYS)
  talk.masks['partitions'] = (value: unknown) =>
    Array.isArray(value) && typeof value[0] === 'number' ? `${value.length} of 2` : value
  // Endpoint epochs differ from Kafka's, and Kafka describes a changelog's size only after the next write.
  Object.assign(talk.masks, { endpointInformationEpoch: () => '', stateChangelogTopics: () => '' })
  const subtopologies = [
    subtopology('s0', { sourceTopics: [source], stateChangelogTopics: [internalTopic(changelog)] }),
  ]
  const members = ['m1', 'm2'].map((memberId) => ({
    memberId,
    epoch: 0,
    processId: talk.mostly(memberId, 0.4, 'shared'),
    userEndpoint: talk.mostly({ host: memberId, port: 80 }, 0.4, null),
    assignments: [NO_TASKS],
  }))
  const send = async (member: (typeof members)[number], memberEpoch: number, oddity: number) => {
    const { memberId, userEndpoint } = member
    const [latest = NO_TASKS, previous = NO_TASKS] = member.assignments
    const fields =
      memberEpoch === 0
        ? {
            ...joinFields(member.processId, { epoch: 1, subtopologies }),
            userEndpoint,
          }
        : talk.mostly<Partial<Tasks>>(latest, 4 * oddity, {}, previous)
    const response = await heartbeat(talk, {
      memberId,
      memberEpoch,
      // Matches no epoch, so that every response lists the endpoints.
      endpointInformationEpoch: -5,
      ...fields,
      ...talk.mostly({}, oddity, ...ODD_FIELDS),
    })
    trackEpoch(member, response)
    const { activeTasks, standbyTasks, warmupTasks } = response
    if (activeTasks !== null) member.assignments.unshift({ activeTasks, standbyTasks, warmupTasks })
  }
  const step = async () => {
    const member = random.pick(members)
    const memberEpoch = nextEpoch(talk, member)
    // Kafka needs one more heartbeat to return a task that is being revoked, so revocations finish first.
    const other = members.find((each) => each !== member && each.epoch > 0)
    if (memberEpoch === -1 && other !== undefined)
      for (const _ of ['revoke', 'confirm']) await send(other, other.epoch, 0)
    await send(member, memberEpoch, 0.1)
  }
  return [
    [50, step],
    [2, () => deleteGroup(talk)],
    ...adminActions(talk, 'StreamsGroupDescribe'),
    ...offsetActions(talk, members, [source, changelog], () => [0, 1]),
  ]
}

/** Random topologies, each in a new group. Internal topics exist already, because they are created in the background. */
export const topologyWorkload: Workload = async (talk) => {
  const { random } = talk
  const create = (counts: Record<string, number>) =>
    Promise.all(Object.entries(counts).map(([name, count]) => talk.createTopic(name, count)))
  const sources = await create({ a: 2, b: 2, c: 3 })
  const repartitions = await create({ r0: 2, r1: 3 })
  const changelogs = await create({ log0: 2, log1: 2, log2: 3 })
  await talk.configureGroup(NO_DELAYS)
  const generate = (_: unknown, index: number): Subtopology => {
    const sourceTopics = talk.mostly(
      talk.subsetOf(sources, index === 0 ? 0.6 : 0.3),
      0.05,
      ['__consumer_offsets'],
      ['a b'],
    )
    const inputs = talk.subsetOf(repartitions.slice(Math.max(0, index - 1), index), 0.9)
    return subtopology(`s${index}`, {
      sourceTopics,
      repartitionSourceTopics: inputs.map((name) => internalTopic(name, talk.mostly(0, 0.3, 2, 3))),
      repartitionSinkTopics: talk.subsetOf(repartitions.slice(index, index + 1), 0.8),
      stateChangelogTopics: talk.subsetOf([internalTopic(changelogs[index]!, talk.mostly(0, 0.05, 2))], 0.4),
      copartitionGroups: talk.subsetOf(
        [
          {
            sourceTopics: [...sourceTopics.keys()],
            sourceTopicRegex: [],
            repartitionSourceTopics: [...inputs.keys()],
          },
        ],
        // Kafka sizes a group without source topics by unrelated repartition topics.
        sourceTopics.length > 0 ? 0.5 : 0,
      ),
    })
  }
  const step = async () => {
    const topology = { epoch: 0, subtopologies: Array.from({ length: 1 + random.below(3) }, generate) }
    // If a topology is both invalid and incorrectly copartitioned, Kafka reports only the latter.
    if (
      topology.subtopologies.some(
        (each) => each.sourceTopics.length + each.repartitionSourceTopics.length === 0,
      )
    )
      for (const each of topology.subtopologies) each.copartitionGroups.length = 0
    const { errorCode, memberEpoch } = await heartbeat(talk, { memberId: 'm', ...joinFields('p', topology) })
    // Kafka describes the derived partition counts only after the next write.
    if (errorCode === 0) await heartbeat(talk, { memberId: 'm', memberEpoch, rackId: 'r' })
    await talk.call('StreamsGroupDescribe', 0, {
      groupIds: [talk.groupId],
      includeAuthorizedOperations: false,
    })
    if (errorCode === 0) await heartbeat(talk, { memberId: 'm', memberEpoch: -1 })
    await deleteGroup(talk)
  }
  return [[1, step]]
}
