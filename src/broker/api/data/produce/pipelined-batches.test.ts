import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { ReplicaGroup, type TestReplica } from '../../../../../test/support/fixtures/replica-group.ts'
import { ManualEnvironment } from '../../../../base/environment.ts'
import { ZERO_UUID } from '../../../../base/uuid.ts'
import { loadCompression } from '../../../../protocol/compression.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { type BatchInput, encodeBatch } from '../../../../protocol/records.ts'
import type { RequestContext } from '../../../net/handler.ts'
import type { BatchWorkerPool } from '../../../partition/batch-worker-pool.ts'
import type { PartitionRegistry } from '../../../partition/partition-registry.ts'
import { produceHandler } from './produce.ts'

const { NONE, NOT_LEADER_OR_FOLLOWER, OUT_OF_ORDER_SEQUENCE_NUMBER } = ERROR_CODES

/** How long a new leader assumes that a sequence gap comes from batches sent to the previous leader. */
const NEW_LEADER_GRACE_MS = 10_000

describe('pipelined batches of an idempotent producer', () => {
  let group: ReplicaGroup
  let first: TestReplica
  let second: TestReplica

  beforeAll(loadCompression)
  beforeEach(async () => {
    group = await ReplicaGroup.open(['1', '2', '3'])
    ;[first, second] = group.replicas as [TestReplica, TestReplica]
    await group.elect(first)
    first.environment.advance(NEW_LEADER_GRACE_MS)
  })

  /** Produces a batch and returns the error code. Worker threads are not available. */
  async function produce(
    { partition }: TestReplica,
    baseSequence: number,
    batch: BatchInput = { records: [{ key: null, value: null }] },
  ): Promise<number> {
    const registry = {
      get: () => partition,
      isInternal: () => false,
      currentLeader: () => ({ leaderId: -1, leaderEpoch: -1 }),
    } as unknown as PartitionRegistry
    const verifier = { admit: () => Promise.reject(new Error('unexpected transactional write')) }
    const handler = produceHandler(registry, verifier, {} as BatchWorkerPool, new ManualEnvironment())
    const records = encodeBatch({ ...batch, producerId: 1, producerEpoch: 0, baseSequence })
    const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
    const context = { apiVersion: 7, keepFrame: () => {} } as unknown as RequestContext
    const response = handler({ transactionalId: null, acks: -1, timeoutMs: 1000, topicData }, context)
    await group.settle()
    const settled = await response
    if (typeof settled === 'symbol') throw new Error('no response')
    return settled.responses[0]!.partitionResponses[0]!.errorCode
  }

  it('get a retriable error if an earlier batch went to the previous leader', async () => {
    expect(await produce(first, 0)).toBe(NONE)
    await group.elect(second)
    expect(await produce(second, 2)).toBe(NOT_LEADER_OR_FOLLOWER)
    expect([await produce(second, 1), await produce(second, 2)]).toEqual([NONE, NONE])
  })

  it('get a retriable error if the new leader has not committed an entry yet', async () => {
    expect(await produce(first, 0)).toBe(NONE)
    const { consensus } = second.partition!.replica
    consensus.campaign()
    while (consensus.role !== 'elected') {
      for (const message of group.messages.splice(0)) group.deliver(message)
      await group.pass()
    }
    expect(await produce(second, 2)).toBe(NOT_LEADER_OR_FOLLOWER)
  })

  it('do not overtake a rejected batch if the partition cannot check their sequence', async () => {
    expect([await produce(second, 7), await produce(second, 8)]).not.toContain(NONE)
    await group.elect(second)
    for (const sequence of [9, 8]) expect(await produce(second, sequence)).toBe(NOT_LEADER_OR_FOLLOWER)
    for (const sequence of [7, 8, 9]) expect(await produce(second, sequence)).toBe(NONE)
  })

  it('skip the batches that a failover has lost, but none that a leader has rejected', async () => {
    expect(await produce(first, 0)).toBe(NONE)
    first.partition!.replica.consensus.withGroup((raft) =>
      raft.setMirroredEnd(first.partition!.log.endOffset),
    )
    await group.settle()
    await group.elect(second)
    expect(await produce(first, 7)).toBe(NOT_LEADER_OR_FOLLOWER)
    for (const sequence of [8, 9]) expect(await produce(second, sequence)).toBe(NOT_LEADER_OR_FOLLOWER)
    for (const sequence of [7, 8, 9]) expect(await produce(second, sequence)).toBe(NONE)
  })

  it('are rejected by a follower without decompression', async () => {
    const value = Buffer.alloc(1_000_000)
    expect(await produce(second, 0, { records: [{ key: null, value }], compression: 'gzip' })).toBe(
      NOT_LEADER_OR_FOLLOWER,
    )
  })

  it('get OUT_OF_ORDER_SEQUENCE_NUMBER for a gap on an established leader', async () => {
    expect(await produce(first, 0)).toBe(NONE)
    expect(await produce(first, 2)).toBe(OUT_OF_ORDER_SEQUENCE_NUMBER)
    expect(await produce(second, 1)).toBe(NOT_LEADER_OR_FOLLOWER)
    await group.elect(second)
    second.environment.advance(NEW_LEADER_GRACE_MS)
    expect(await produce(second, 2)).toBe(OUT_OF_ORDER_SEQUENCE_NUMBER)
  })
})
