import { beforeEach, expect, it } from 'vitest'
import { ReplicaGroup } from '../../../../../test/support/fixtures/replica-group.ts'
import { promisesSettled } from '../../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../../base/environment.ts'
import { ZERO_UUID } from '../../../../base/uuid.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { encodeBatch } from '../../../../protocol/records.ts'
import type { RequestContext } from '../../../net/handler.ts'
import type { BatchWorkerPool } from '../../../partition/batch-worker-pool.ts'
import type { PartitionRegistry } from '../../../partition/partition-registry.ts'
import { produceHandler } from './produce.ts'

const NEW_LEADER = { leaderId: 2, leaderEpoch: 5 }

let environment: ManualEnvironment
let isNewLeaderKnown: boolean
let response: unknown

/** Produces to a partition whose leadership has moved, before the metadata shows the new leader. */
beforeEach(async () => {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  await group.elect(group.replicas[1]!)
  environment = new ManualEnvironment()
  isNewLeaderKnown = false
  response = null
  const registry = {
    get: () => group.replicas[0]!.partition,
    isInternal: () => false,
    nodeId: 1,
    get image() {
      const partitions = [{ leader: isNewLeaderKnown ? NEW_LEADER.leaderId : 1 }]
      return { topics: new Map([['t', { partitions }]]) }
    },
    currentLeader: () => (isNewLeaderKnown ? NEW_LEADER : { leaderId: -1, leaderEpoch: -1 }),
  } as unknown as PartitionRegistry
  const verifier = { admit: () => Promise.reject(new Error('unexpected transactional write')) }
  const handler = produceHandler(registry, verifier, {} as BatchWorkerPool, environment)
  const records = encodeBatch({ records: [{ key: null, value: null }] })
  const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
  const context = { apiVersion: 12, keepFrame: () => {}, connection: {} } as unknown as RequestContext
  const request = { transactionalId: null, acks: -1, timeoutMs: 1000, topicData }
  void Promise.resolve(handler(request, context)).then((result) => {
    response = result
  })
  await promisesSettled()
})

const rejection = (currentLeader: object) => ({
  responses: [{ partitionResponses: [{ errorCode: ERROR_CODES.NOT_LEADER_OR_FOLLOWER, currentLeader }] }],
})

it('delays the Produce response during a leader transfer until the new leader is known', async () => {
  environment.advance(100)
  await promisesSettled()
  expect(response).toBeNull()
  isNewLeaderKnown = true
  environment.advance(10)
  await promisesSettled()
  expect(response).toMatchObject(rejection(NEW_LEADER))
})

it('responds without a leader hint if no new leader is known after 500 ms', async () => {
  for (let passedMs = 0; passedMs < 500; passedMs += 10) {
    environment.advance(10)
    await promisesSettled()
  }
  expect(response).toMatchObject(rejection({ leaderId: -1 }))
})
