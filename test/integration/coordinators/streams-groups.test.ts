import { afterAll, beforeAll, expect, it } from 'vitest'
import { TOPOLOGY_ELEMENTS_MAX } from '../../../src/broker/api/groups/streams-topology-checks.ts'
import { STATUS_CODES } from '../../../src/broker/coordinator/groups/streams/task-layout.ts'
import type { Topology } from '../../../src/broker/coordinator/groups/streams/topology.ts'
import { AUDIT_TOPIC } from '../../../src/model/security/audit-topic.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import type { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { committedValues } from '../../support/clients/committed-values.ts'
import { fetchOne } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { streamsJoin, topicInfo, topologyOf } from '../../support/fixtures/streams-topology.ts'
import { startAclBroker } from '../authorization/acl-broker.ts'
import { connectAs } from '../authorization/connect-as.ts'

const TOPIC = 2
const GROUP = 3
const ALL = 2
const DESCRIBE = 8
const ALLOW = 3
const PREFIXED = 4
const POLL_OPTIONS = { timeout: 10_000 }

let broker: MemoryBroker
let admin: WireClient
let bob: WireClient

async function connect(): Promise<void> {
  admin = await connectAs(broker.port, 'admin')
  bob = await connectAs(broker.port, 'bob')
  await admin.call('FindCoordinator', 4, { key: '', keyType: 0, coordinatorKeys: ['g'] })
}

beforeAll(async () => {
  broker = await startAclBroker()
  await connect()
  const topics = [{ name: 'shared', numPartitions: 3, replicationFactor: 1, assignments: [], configs: [] }]
  await admin.call('CreateTopics', 7, { topics, timeoutMs: 10_000, validateOnly: false })
  const allow = { principal: 'User:bob', host: '*', permissionType: ALLOW, resourcePatternType: PREFIXED }
  const creations = [
    { ...allow, resourceType: GROUP, resourceName: 'bob', operation: ALL },
    { ...allow, resourceType: TOPIC, resourceName: 'bob', operation: ALL },
    { ...allow, resourceType: TOPIC, resourceName: 'shared', operation: DESCRIBE },
  ]
  await admin.call('CreateAcls', 3, { creations })
})

afterAll(() => broker.stop())

const withChangelog = (...topic: Parameters<typeof topicInfo>) =>
  topologyOf({ sourceTopics: ['shared'], stateChangelogTopics: [topicInfo(...topic)] })

/** Joins a group, and returns the status about missing internal topics, `ready`, or an error code. */
async function join(client: WireClient, groupId: string, topology: Topology): Promise<string> {
  const { errorCode, status } = await client.call(
    'StreamsGroupHeartbeat',
    0,
    streamsJoin(groupId, 'm', topology),
  )
  if (errorCode !== ERROR_CODES.NONE) return String(errorCode)
  return (
    status!.find(({ statusCode }) => statusCode === STATUS_CODES.MISSING_INTERNAL_TOPICS)?.statusDetail ??
    'ready'
  )
}

it('creates internal topics, audits the creation, and describes the group after a restart', async () => {
  const configs = { 'cleanup.policy': 'compact' }
  await expect.poll(() => join(bob, 'bob', withChangelog('bob-log', 0, configs)), POLL_OPTIONS).toBe('ready')
  const readAudit = async () =>
    committedValues((await fetchOne(admin, AUDIT_TOPIC, { fetchOffset: 0 })).records!, []).map((each) =>
      JSON.parse(each),
    )
  await expect
    .poll(readAudit, POLL_OPTIONS)
    .toContainEqual(expect.objectContaining({ api: 'CreateTopics', user: 'bob', names: ['bob-log'] }))
  await broker.restart()
  await connect()
  const describe = () =>
    bob.call('StreamsGroupDescribe', 0, { groupIds: ['bob'], includeAuthorizedOperations: false })
  const topology = { subtopologies: [{ stateChangelogTopics: [topicInfo('bob-log', 3, configs)] }] }
  await expect
    .poll(describe, POLL_OPTIONS)
    .toMatchObject({ groups: [{ topology, members: [{ processId: 'm' }] }] })
})

it.each([
  ['shared-log', {}, 'TOPIC_AUTHORIZATION_FAILED'],
  ['bob-delay', { 'delayed.target': 'shared' }, 'TOPIC_AUTHORIZATION_FAILED'],
  ['bob-typo', { 'cleanup.policy': 'compat' }, 'INVALID_CONFIG'],
])('does not create %s with %j, and reports %s in the status', async (name, configs, error) => {
  await expect
    .poll(() => join(bob, `bob-${name}`, withChangelog(name, 0, configs)), POLL_OPTIONS)
    .toContain(error)
})

it('neither names nor creates the topics of a topology that the member did not send', async () => {
  const planted = { ...withChangelog('shared-planted'), epoch: 1 }
  await expect.poll(() => join(bob, 'bob-planted', planted), POLL_OPTIONS).toContain('AUTHORIZATION_FAILED')
  expect(await join(admin, 'bob-planted', withChangelog('other'))).toBe("The group's topics are not ready")
  expect(await join(bob, 'bob-planted', planted)).toContain('AUTHORIZATION_FAILED')
})

it('charges internal topics to the mutation quota', async () => {
  const setQuota = (remove: boolean) => {
    const ops = [{ key: 'controller_mutation_rate', value: 0.01, remove }]
    const entries = [{ entity: [{ entityType: 'user', entityName: 'bob' }], ops }]
    return admin.call('AlterClientQuotas', 1, { entries, validateOnly: false })
  }
  const topology = topologyOf({ repartitionSourceTopics: [topicInfo('bob-a', 3), topicInfo('bob-b', 3)] })
  await setQuota(false)
  await expect
    .poll(() => join(bob, 'bob-quota', topology), POLL_OPTIONS)
    .toContain('THROTTLING_QUOTA_EXCEEDED')
  await setQuota(true)
  await expect.poll(() => join(bob, 'bob-quota', topology), POLL_OPTIONS).toBe('ready')
})

it('rejects invalid and oversized topologies', async () => {
  for (const topology of [
    withChangelog('__consumer_offsets'),
    withChangelog('a b'),
    topologyOf(...Array(257).fill({ sourceTopics: ['shared'] })),
    withChangelog('bob-log', 3),
    withChangelog(
      'bob-log',
      0,
      Object.fromEntries([...'abcdefghij'].map((key) => [key, key.repeat(30_000)])),
    ),
    topologyOf({ sourceTopics: ['shared'] }, { sourceTopics: ['shared'], subtopologyId: '0' }),
    topologyOf({ sourceTopics: Array(TOPOLOGY_ELEMENTS_MAX).fill('shared') }),
  ])
    expect(await join(bob, 'bob-invalid', topology)).toBe(String(ERROR_CODES.STREAMS_INVALID_TOPOLOGY))
})

it('rejects malformed heartbeats and unsupported features', async () => {
  const tasks = [{ subtopologyId: '0', partitions: [0] }]
  for (const fields of [
    { memberId: ' ' },
    { rebalanceTimeoutMs: -1 },
    { topology: null },
    { activeTasks: tasks },
    { memberEpoch: 1 },
    { memberEpoch: -2, topology: null },
    { memberEpoch: 1, topology: null, standbyTasks: null },
    { memberEpoch: 1, topology: null, warmupTasks: tasks },
    { instanceId: 'i' },
    { taskOffsets: [] },
    { topology: topologyOf({ sourceTopicRegex: ['.*'] }) },
    { processId: 'p'.repeat(256) },
    { clientTags: Array(101).fill({ key: 'k', value: 'v' }) },
  ]) {
    const request = { ...streamsJoin('bob-malformed', 'm', withChangelog('bob-log')), ...fields }
    const { errorCode } = await bob.call('StreamsGroupHeartbeat', 0, request)
    expect(errorCode, JSON.stringify(fields)).toBe(ERROR_CODES.INVALID_REQUEST)
  }
})
