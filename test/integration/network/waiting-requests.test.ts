import { afterAll, beforeAll, expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
  defaultFindCoordinatorRequest,
  defaultJoinGroupRequest,
} from '../../../src/protocol/generated/index.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const MIB = 1024 * 1024

let broker: MemoryBroker
let producer: WireClient

/**
 * Request memory fits one maximum-size request, and the initial group rebalance is delayed by ten minutes.
 */
beforeAll(async () => {
  broker = await MemoryBroker.start({
    'socket.request.max.bytes': String(MIB),
    'queued.max.request.bytes': String(MIB),
    'queued.max.waiting.request.bytes': '100000',
    'group.initial.rebalance.delay.ms': '600000',
    'offsets.topic.num.partitions': '1',
  })
  producer = await broker.connect()
  await broker.createTopic(producer, 't')
  await producer.call('FindCoordinator', 0, { ...defaultFindCoordinatorRequest(), key: 'g' })
})

afterAll(() => broker.stop())

function join(client: WireClient, groupId: string, metadataBytes: number): Promise<unknown> {
  const protocols = [{ name: 'range', metadata: Buffer.alloc(metadataBytes) }]
  return client.call('JoinGroup', 0, {
    ...defaultJoinGroupRequest(),
    groupId,
    sessionTimeoutMs: 600_000,
    protocolType: 'consumer',
    protocols,
  })
}

it('waiting JoinGroup requests do not starve producers of request memory', async () => {
  const members = await Promise.all(Array.from({ length: 4 }, () => broker.connect()))
  const joins = members.map((member, index) => join(member, `g-${index}`, 900_000).catch(() => 'closed'))
  const large = batchOf(['x'.repeat(900_000)])
  for (let count = 0; count < 3; count++) expect((await produce(producer, 't', large)).errorCode).toBe(0)
  for (const member of members) member.close()
  expect(await Promise.all(joins)).toEqual(['closed', 'closed', 'closed', 'closed'])
})

/** Builds a Fetch request at the log end of `partitionCount` partitions. */
function fetchRequest(partitionCount: number, maxWaitMs: number) {
  const indexes = Array.from({ length: partitionCount }, (_, index) => index)
  const partitions = indexes.map((partition) => ({ ...defaultFetchRequestTopicPartition(), partition }))
  const topics = [{ topic: 'wide', topicId: ZERO_UUID, partitions }]
  return { ...defaultFetchRequest(), maxWaitMs, minBytes: 1, maxBytes: MIB, topics }
}

it('a fetch too large to wait returns immediately and is throttled, but a small one waits', async () => {
  await broker.createTopic(producer, 'wide', {}, 300)
  const reader = await broker.connect()
  // A fetch whose wait ends while its partitions are read is complete, and is not throttled.
  const large = await reader.call('Fetch', 12, fetchRequest(300, 600_000))
  expect(large.throttleTimeMs).toBeGreaterThan(0)
  expect(large.responses[0]!.partitions).toHaveLength(300)
  const small = await producer.call('Fetch', 12, fetchRequest(1, 100))
  expect(small.throttleTimeMs).toBe(0)
})
