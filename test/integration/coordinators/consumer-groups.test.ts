import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { RequestOf } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultConsumerGroupHeartbeatRequest } from '../../../src/protocol/generated/consumer-groups.ts'
import { defaultStreamsGroupHeartbeatRequest } from '../../../src/protocol/generated/streams-groups.ts'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'

const { GROUP_ID_NOT_FOUND, INVALID_GROUP_ID, INVALID_REQUEST, UNSUPPORTED_ASSIGNOR } = ERROR_CODES
const settings = { 'offsets.topic.num.partitions': '1' }

async function connect(port: number) {
  const client = await WireClient.open(port)
  onTestFinished(() => client.close())
  await createTopics(client, ['t'])
  await client.call('FindCoordinator', 3, { key: 'g', keyType: 0, coordinatorKeys: [] })
  const describe = () =>
    client.call('DescribeGroups', 5, { groups: ['g'], includeAuthorizedOperations: false })
  await expect
    .poll(describe, { timeout: 20_000 })
    .toMatchObject({ groups: [{ errorCode: 0, groupState: 'Dead' }] })
  return client
}

function heartbeat(
  client: WireClient,
  fields: Partial<RequestOf<'ConsumerGroupHeartbeat'>> = {},
  version = 1,
) {
  return client.call('ConsumerGroupHeartbeat', version, {
    ...defaultConsumerGroupHeartbeatRequest(),
    groupId: 'g',
    memberId: 'a',
    rebalanceTimeoutMs: 60_000,
    subscribedTopicNames: ['t'],
    topicPartitions: [],
    ...fields,
  })
}

it('validates heartbeats, and describes the group', async () => {
  const broker = await MemoryBroker.start(settings)
  onTestFinished(() => broker.stop())
  const client = await connect(broker.port)
  for (const fields of [
    { groupId: ' ' },
    { memberId: '' },
    { instanceId: '' },
    { rackId: '' },
    { memberEpoch: -3 },
    { memberEpoch: -2 },
    { rebalanceTimeoutMs: -1 },
    { topicPartitions: null },
    { subscribedTopicNames: null },
    { subscribedTopicNames: Array(10_001).fill('t') },
    { subscribedTopicNames: Array(20).fill('t'.repeat(30_000)) },
  ])
    expect(await heartbeat(client, fields)).toMatchObject({ errorCode: INVALID_REQUEST, memberId: null })
  expect((await heartbeat(client, { serverAssignor: 'other' })).errorCode).toBe(UNSUPPORTED_ASSIGNOR)
  expect((await heartbeat(client, { memberEpoch: 1 })).errorCode).toBe(GROUP_ID_NOT_FOUND)
  const { memberId } = await heartbeat(client, { memberId: '' }, 0)
  expect(memberId).toHaveLength(22)
  const { groups } = await client.call('ConsumerGroupDescribe', 1, {
    groupIds: ['g', '', 'other'],
    includeAuthorizedOperations: false,
  })
  const assignment = { topicPartitions: [{ topicName: 't', partitions: [0] }] }
  expect(groups).toMatchObject([
    {
      groupState: 'Stable',
      groupEpoch: 2,
      assignorName: 'uniform',
      members: [{ memberId, memberType: 1, assignment }],
    },
    { errorCode: INVALID_GROUP_ID },
    { errorCode: GROUP_ID_NOT_FOUND },
  ])
})

it('loads the code of consumer groups during the replay after a crash, and does not rebalance', async () => {
  const dataDirectory = mkdtempSync(join(tmpdir(), 'millrace-'))
  let broker = await startBroker({ dataDirectory, settings })
  onTestFinished(async () => {
    await broker.stop()
    rmSync(dataDirectory, { recursive: true })
  })
  const joined = await heartbeat(await connect(broker.port))
  await broker.kill()
  broker = await startBroker({ dataDirectory, settings })
  const client = await connect(broker.port)
  const { groups } = await client.call('ListGroups', 5, { statesFilter: [], typesFilter: ['Consumer'] })
  expect(groups).toEqual([
    { groupId: 'g', protocolType: 'consumer', groupState: 'Stable', groupType: 'consumer' },
  ])
  expect(await heartbeat(client, { memberEpoch: joined.memberEpoch })).toEqual(joined)
  expect(broker.log).not.toContain('group coordinator')
})

it('returns UNSUPPORTED_VERSION for the group protocols that are turned off', async () => {
  const broker = await MemoryBroker.start({ ...settings, 'group.coordinator.rebalance.protocols': 'classic' })
  onTestFinished(() => broker.stop())
  const client = await connect(broker.port)
  const disabled = { errorCode: ERROR_CODES.UNSUPPORTED_VERSION }
  const request = { groupIds: ['g'], includeAuthorizedOperations: false }
  expect(await heartbeat(client, {})).toMatchObject(disabled)
  expect(await client.call('StreamsGroupHeartbeat', 0, defaultStreamsGroupHeartbeatRequest())).toMatchObject(
    disabled,
  )
  for (const api of ['ConsumerGroupDescribe', 'StreamsGroupDescribe'] as const)
    expect(await client.call(api, 0, request)).toMatchObject({ groups: [disabled] })
  expect(await client.call('ShareGroupDescribe', 1, request)).toMatchObject({
    groups: [{ errorCode: GROUP_ID_NOT_FOUND }],
  })
})
