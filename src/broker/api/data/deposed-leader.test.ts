import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../protocol/generated/produce-fetch.ts'
import { encodeBatch } from '../../../protocol/records.ts'
import type { RequestContext } from '../../net/handler.ts'
import type { BatchWorkerPool } from '../../partition/batch-worker-pool.ts'
import { failedRead, type Partition } from '../../partition/partition.ts'
import type { PartitionRegistry } from '../../partition/partition-registry.ts'
import { RecentRejections } from '../../partition/recent-produce-rejections.ts'
import { fetchHandler } from './fetch.ts'
import { FetchSessions } from './fetch-sessions.ts'
import { listOffsetsHandler } from './list-offsets.ts'
import { produceHandler } from './produce/produce.ts'

const { NOT_LEADER_OR_FOLLOWER, OFFSET_OUT_OF_RANGE, OUT_OF_ORDER_SEQUENCE_NUMBER } = ERROR_CODES

/**
 * Stubs a partition that this broker believes it leads. The local log ends at offset 5 and is missing later
 * writes.
 */
function createLeader(isStillLeader: boolean) {
  const environment = new ManualEnvironment()
  const partition = {
    log: { startOffset: 0, endOffset: 5, appendRejection: () => null },
    config: { codec: null },
    producers: { needsTagCheck: () => false },
    recentRejections: new RecentRejections(environment),
    appendRejection: () => null,
    append: () => ({ errorCode: OUT_OF_ORDER_SEQUENCE_NUMBER, message: null, recordErrors: [] }),
    read: () => failedRead(),
    replica: {
      consensus: { isRaftLeader: true },
      isReadyLeader: true,
      isLeaderForClients: true,
      isHighWatermarkCurrent: true,
      highWatermark: 5,
      leaderEpoch: 1,
      checkLeader: () => 0,
      readEnd: () => 5,
      confirmLeadership: () => Promise.resolve(isStillLeader),
    },
  } as unknown as Partition
  const registry = {
    get: () => partition,
    isInternal: () => false,
    whenLeadershipFresh: () => null,
  } as unknown as PartitionRegistry
  const context = {
    apiVersion: 7,
    tryPark: () => true,
    connection: { closed: false, principal: ANONYMOUS },
  } as unknown as RequestContext
  return { environment, registry, context }
}

async function produceErrorCode(isStillLeader: boolean): Promise<number> {
  const { environment, registry, context } = createLeader(isStillLeader)
  const verifier = { admit: () => Promise.reject(new Error('unexpected transactional write')) }
  const handler = produceHandler(registry, verifier, {} as BatchWorkerPool, environment)
  const records = encodeBatch({ records: [{ key: null, value: null }], producerId: 1, baseSequence: 9 })
  const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
  const response = await handler({ transactionalId: null, acks: -1, timeoutMs: 1000, topicData }, context)
  if (typeof response === 'symbol') throw new Error('no response')
  return response.responses[0]!.partitionResponses[0]!.errorCode
}

async function fetchErrorCode(isStillLeader: boolean): Promise<number> {
  const { environment, registry, context } = createLeader(isStillLeader)
  const sessions = new FetchSessions(environment, 1)
  const handler = fetchHandler({
    registry,
    environment,
    sessions,
    responseBytesMax: 1000,
    brokersFor: () => [],
    replicaSelector: null,
    quotas: null,
    authorizer: null,
  })
  const partitions = [{ ...defaultFetchRequestTopicPartition(), fetchOffset: 9 }]
  const topics = [{ topic: 't', topicId: ZERO_UUID, partitions }]
  const response = await handler({ ...defaultFetchRequest(), topics }, context)
  if (typeof response === 'symbol') throw new Error('no response')
  return response.responses[0]!.partitions[0]!.errorCode
}

async function latestOffset(isStillLeader: boolean) {
  const { environment, registry, context } = createLeader(isStillLeader)
  const topics = [{ name: 't', partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }] }]
  const request = { replicaId: -1, isolationLevel: 0, timeoutMs: 1000, topics }
  const response = await listOffsetsHandler(registry, environment)(request, context)
  if (typeof response === 'symbol') throw new Error('no response')
  return response.topics[0]!.partitions[0]!
}

describe('a deposed leader that is unaware of its successor', () => {
  it('returns NOT_LEADER_OR_FOLLOWER instead of OUT_OF_ORDER_SEQUENCE_NUMBER', async () => {
    expect([await produceErrorCode(true), await produceErrorCode(false)]).toEqual([
      OUT_OF_ORDER_SEQUENCE_NUMBER,
      NOT_LEADER_OR_FOLLOWER,
    ])
  })

  it('returns NOT_LEADER_OR_FOLLOWER instead of OFFSET_OUT_OF_RANGE', async () => {
    expect([await fetchErrorCode(true), await fetchErrorCode(false)]).toEqual([
      OFFSET_OUT_OF_RANGE,
      NOT_LEADER_OR_FOLLOWER,
    ])
  })

  it('returns NOT_LEADER_OR_FOLLOWER instead of an outdated latest offset', async () => {
    expect(await latestOffset(true)).toMatchObject({ errorCode: 0, offset: 5 })
    expect(await latestOffset(false)).toMatchObject({ errorCode: NOT_LEADER_OR_FOLLOWER, offset: -1 })
  })
})
