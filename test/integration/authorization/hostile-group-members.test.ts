import { expect, it, onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import * as messages from '../../../src/protocol/generated/index.ts'
import { encodeVersioned } from '../../../src/protocol/version-prefix.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { subscription } from '../../support/fixtures/group-machine-fixture.ts'
import { startAclBroker } from './acl-broker.ts'
import { connectAs } from './connect-as.ts'

const TOPIC = 2
const GROUP = 3

/** Starts a broker on which bob may read every resource of `readableTypes`, and nothing else. */
async function start(readableTypes = [GROUP], settings = {}) {
  const broker = await startAclBroker({ 'offsets.topic.num.partitions': '1', ...settings })
  onTestFinished(() => broker.stop())
  const admin = await connectAs(broker.port, 'admin')
  const allowRead = { principal: 'User:bob', host: '*', operation: 3, permissionType: 3 }
  await admin.call('CreateAcls', 3, {
    creations: readableTypes.map((resourceType) => ({
      ...allowRead,
      resourceType,
      resourceName: '*',
      resourcePatternType: 3,
    })),
  })
  await admin.call('FindCoordinator', 3, { key: 'g', keyType: 0, coordinatorKeys: [] })
  return { admin, bob: await connectAs(broker.port, 'bob') }
}

function shareFetch(client: WireClient, groupId: string, topicId = ZERO_UUID) {
  const topics = [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }]
  const request = { ...messages.defaultShareFetchRequest(), groupId, memberId: 'm', topics }
  return client.call('ShareFetch', 1, { ...request, maxRecords: 1 })
}

async function openSession(client: WireClient, groupId: string): Promise<number> {
  return (await shareFetch(client, groupId)).errorCode
}

it.each([{ 'group.share.max.share.sessions': '200' }, { 'group.share.memory.max.bytes': '1048576' }])(
  'opens a share session after another user has exhausted %o',
  async (settings) => {
    const { admin, bob } = await start([GROUP], settings)
    const errorCodes = await Promise.all(Array.from({ length: 500 }, (_, id) => openSession(bob, `${id}`)))
    expect(errorCodes.at(-1)).toBe(ERROR_CODES.SHARE_SESSION_LIMIT_REACHED)
    expect(await openSession(admin, 'victim')).toBe(ERROR_CODES.NONE)
    expect(await openSession(bob, 'another')).toBe(ERROR_CODES.SHARE_SESSION_LIMIT_REACHED)
  },
)

it('rejects IDs that no share group or subtopology can have before it uses them as keys', async () => {
  const { bob } = await start()
  const id = 'x'.repeat(20_000)
  const { errorCode } = await bob.call('StreamsGroupHeartbeat', 0, {
    ...messages.defaultStreamsGroupHeartbeatRequest(),
    groupId: 'g',
    memberId: 'm',
    memberEpoch: 1,
    standbyTasks: [],
    warmupTasks: [],
    activeTasks: [{ subtopologyId: id, partitions: [0] }],
  })
  expect([errorCode, await openSession(bob, id)]).toEqual(Array(2).fill(ERROR_CODES.INVALID_REQUEST))
})

it('does not reveal through a group migration whether a hidden topic exists', async () => {
  const { admin, bob } = await start()
  await createTopics(admin, ['secret'])
  const probe = async (topic: string) => {
    const groupId = topic
    const { memberId, generationId } = await bob.call('JoinGroup', 0, {
      ...messages.defaultJoinGroupRequest(),
      groupId,
      sessionTimeoutMs: 60_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: subscription(topic) }],
    })
    const value = { assignedPartitions: [{ topic, partitions: [0] }], userData: null }
    const assignment = Buffer.from(encodeVersioned(messages.writeConsumerProtocolAssignment, 0, value))
    await bob.call('SyncGroup', 0, {
      ...messages.defaultSyncGroupRequest(),
      groupId,
      memberId,
      generationId,
      assignments: [{ memberId, assignment }],
    })
    await bob.call('ConsumerGroupHeartbeat', 1, {
      ...messages.defaultConsumerGroupHeartbeatRequest(),
      groupId,
      memberId: 'm',
      rebalanceTimeoutMs: 1000,
      subscribedTopicNames: [],
      topicPartitions: [],
    })
    const request = { groupIds: [groupId], includeAuthorizedOperations: false }
    const { errorCode, groupEpoch, members } = (await bob.call('ConsumerGroupDescribe', 1, request))
      .groups[0]!
    return { errorCode, groupEpoch, memberCount: members.length }
  }
  const expected = { errorCode: 0, groupEpoch: 1, memberCount: 2 }
  expect([await probe('absent'), await probe('secret')]).toEqual([expected, expected])
})

it('denies a share fetch from a state topic to a user who may read every ordinary topic', async () => {
  const { admin, bob } = await start([GROUP, TOPIC])
  await createTopics(admin, ['jobs'])
  const errorCodes = []
  for (const topicName of ['jobs', '__millrace_share_state']) {
    const { responses: initialized } = await admin.call('AlterShareGroupOffsets', 0, {
      groupId: 'g',
      topics: [{ topicName, partitions: [{ partitionIndex: 0, startOffset: 0 }] }],
    })
    const { responses } = await shareFetch(bob, 'g', initialized[0]!.topicId)
    errorCodes.push(responses[0]!.partitions[0]!.errorCode)
  }
  expect(errorCodes).toEqual([ERROR_CODES.NONE, ERROR_CODES.TOPIC_AUTHORIZATION_FAILED])
})
