import { describe, expect, it } from 'vitest'
import { ANONYMOUS } from '../../../base/access.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../protocol/generated/produce-fetch.ts'
import { encodeBatch } from '../../../protocol/records.ts'
import type { RequestContext } from '../../net/handler.ts'
import type { BatchThreads } from '../../partition/batch-threads.ts'
import type { Partition } from '../../partition/partition.ts'
import { failedRead } from '../../partition/partition-read.ts'
import { RecentRefusal } from '../../partition/recent-refusal.ts'
import type { PartitionRegistry } from '../../partition/registry.ts'
import { fetchHandler } from './fetch.ts'
import { FetchSessions } from './fetch-sessions.ts'
import { produceHandler } from './produce/produce.ts'

const { NOT_LEADER_OR_FOLLOWER, OFFSET_OUT_OF_RANGE, OUT_OF_ORDER_SEQUENCE_NUMBER } = ERROR_CODES

/** A partition that is led here as far as this broker knows. Its log ends at 5, and it has not seen what producers wrote since. */
function ledHere(isStillFollowed: boolean) {
  const environment = new ManualEnvironment()
  const partition = {
    log: { startOffset: 0, endOffset: 5, refusal: () => null },
    config: { codec: null },
    refused: new RecentRefusal(environment),
    refusal: () => null,
    append: () => ({ errorCode: OUT_OF_ORDER_SEQUENCE_NUMBER, message: null, recordErrors: [] }),
    read: () => failedRead(),
    replica: {
      isLed: true,
      answersAsLeader: true,
      isSettled: true,
      highWatermark: 5,
      leaderEpoch: 1,
      checkLeader: () => 0,
      readEnd: () => 5,
      confirmLeadership: () => Promise.resolve(isStillFollowed),
    },
  } as unknown as Partition
  const registry = {
    get: () => partition,
    isInternal: () => false,
    whenSure: () => null,
  } as unknown as PartitionRegistry
  const context = {
    apiVersion: 7,
    waits: () => true,
    connection: { closed: false, principal: ANONYMOUS },
  } as unknown as RequestContext
  return { environment, registry, context }
}

async function produced(isStillFollowed: boolean): Promise<number> {
  const { environment, registry, context } = ledHere(isStillFollowed)
  const gate = { admit: () => Promise.reject(new Error('no transactions here')) }
  const handler = produceHandler(registry, gate, {} as BatchThreads, environment)
  const records = encodeBatch({ records: [{ key: null, value: null }], producerId: 1, baseSequence: 9 })
  const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
  const answer = await handler({ transactionalId: null, acks: -1, timeoutMs: 1000, topicData }, context)
  if (typeof answer === 'symbol') throw new Error('not answered')
  return answer.responses[0]!.partitionResponses[0]!.errorCode
}

async function fetched(isStillFollowed: boolean): Promise<number> {
  const { environment, registry, context } = ledHere(isStillFollowed)
  const sessions = new FetchSessions(environment, 1)
  const handler = fetchHandler({
    registry,
    environment,
    sessions,
    responseBytesMax: 1000,
    brokersFor: () => [],
    readReplicas: null,
    quotas: null,
    authorizer: null,
  })
  const partitions = [{ ...defaultFetchRequestTopicPartition(), fetchOffset: 9 }]
  const topics = [{ topic: 't', topicId: ZERO_UUID, partitions }]
  const answer = await handler({ ...defaultFetchRequest(), topics }, context)
  if (typeof answer === 'symbol') throw new Error('not answered')
  return answer.responses[0]!.partitions[0]!.errorCode
}

describe('a leader that does not know yet that there is another one', () => {
  it('refuses no producer for what its log lacks', async () => {
    expect([await produced(true), await produced(false)]).toEqual([
      OUT_OF_ORDER_SEQUENCE_NUMBER,
      NOT_LEADER_OR_FOLLOWER,
    ])
  })

  it('tells no consumer that there is no such offset', async () => {
    expect([await fetched(true), await fetched(false)]).toEqual([OFFSET_OUT_OF_RANGE, NOT_LEADER_OR_FOLLOWER])
  })
})
