import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../src/protocol/generated/index.ts'
import type { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, createTopics, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { startAclBroker } from './acl-broker.ts'
import { connectAs } from './connect-as.ts'

const READ = 3
const WRITE = 4
const END = -1
const DENIED = ERROR_CODES.TOPIC_AUTHORIZATION_FAILED

let broker: MemoryBroker
let admin: WireClient
let bob: WireClient

beforeAll(async () => {
  broker = await startAclBroker()
  admin = await connectAs(broker.port, 'admin')
  await createTopics(admin, ['ours', 'theirs'])
})

beforeEach(async () => {
  bob = await connectAs(broker.port, 'bob')
})

afterAll(() => broker.stop())

const rule = (operation: number) => ({ operation, principal: 'User:bob', host: '*' })

async function allow(operation: number, resourceName: string): Promise<void> {
  const pattern = { resourceType: 2, resourceName, resourcePatternType: 3, permissionType: 3 }
  await admin.call('CreateAcls', 3, { creations: [{ ...rule(operation), ...pattern }] })
}

async function revoke(operation: number, resourceNameFilter: string): Promise<void> {
  const filter = { resourceTypeFilter: 2, resourceNameFilter, patternTypeFilter: 3, permissionType: 3 }
  const principal = { principalFilter: 'User:bob', hostFilter: '*', operation }
  await admin.call('DeleteAcls', 3, { filters: [{ ...filter, ...principal }] })
}

function fetchFrom(offset: number, maxWaitMs: number) {
  const partition = { ...defaultFetchRequestTopicPartition(), fetchOffset: offset, partitionMaxBytes: 1000 }
  const topics = [{ topic: 'ours', topicId: ZERO_UUID, partitions: [partition] }]
  return { ...defaultFetchRequest(), maxWaitMs, minBytes: 1, topics }
}

it('applies a revoked permission to the next incremental fetch of a session', async () => {
  await allow(READ, 'ours')
  const first = await bob.call('Fetch', 12, { ...fetchFrom(0, 0), sessionEpoch: 0 })
  expect(first.responses[0]!.partitions[0]!.errorCode).toBe(0)
  await revoke(READ, 'ours')
  const { sessionId } = first
  const next = await bob.call('Fetch', 12, { ...fetchFrom(0, 0), sessionId, sessionEpoch: 1, topics: [] })
  expect(next.responses[0]!.partitions[0]).toMatchObject({ errorCode: DENIED, highWatermark: -1 })
})

it('returns no records to a waiting fetch after its permission is revoked', async () => {
  await allow(READ, 'ours')
  const { offset } = await offsetAt(admin, 'ours', END)
  const waiting = bob.call('Fetch', 12, fetchFrom(offset, 30_000))
  // The broker reads bob's fetch before it serves the admin's connection.
  await revoke(READ, 'ours')
  await produce(admin, 'ours', batchOf(['secret']))
  const { partitions } = (await waiting).responses[0]!
  expect(partitions[0]).toMatchObject({ errorCode: DENIED, highWatermark: -1 })
  expect(partitions[0]!.records?.length ?? 0).toBe(0)
})

it('closes the connection on a denied acks=0 produce, but writes to the allowed topics', async () => {
  await allow(WRITE, 'ours')
  const before = (await offsetAt(admin, 'ours', END)).offset
  const partitionData = [{ index: 0, records: batchOf(['v']) }]
  const topicData = ['ours', 'theirs'].map((name) => ({ name, topicId: ZERO_UUID, partitionData }))
  bob.sendOneWay('Produce', 9, { transactionalId: null, acks: 0, timeoutMs: 1000, topicData })
  await bob.closed
  expect((await offsetAt(admin, 'ours', END)).offset).toBe(before + 1)
  expect((await offsetAt(admin, 'theirs', END)).offset).toBe(0)
  await revoke(WRITE, 'ours')
})

it('authorizes a Metadata request by the topic id, not by the name sent with it', async () => {
  await allow(READ, 'ours')
  const flags = { includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false }
  const requestMetadata = (client: WireClient, name: string, topicId = ZERO_UUID) =>
    client.call('Metadata', 12, { ...flags, topics: [{ name, topicId }], allowAutoTopicCreation: false })
  const { topicId } = (await requestMetadata(admin, 'theirs')).topics[0]!
  const { topics } = await requestMetadata(bob, 'ours', topicId)
  expect(topics.map(({ errorCode, partitions }) => [errorCode, partitions.length])).toEqual([[DENIED, 0]])
  await revoke(READ, 'ours')
})

it('lists no topics to a user without permissions in Metadata v0, where empty means all', async () => {
  const flags = { includeClusterAuthorizedOperations: false, includeTopicAuthorizedOperations: false }
  const { topics, brokers } = await bob.call('Metadata', 0, {
    ...flags,
    topics: [],
    allowAutoTopicCreation: true,
  })
  expect(topics).toEqual([])
  expect(brokers).toHaveLength(1)
})
