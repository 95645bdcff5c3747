import { describe, expect, it } from 'vitest'
import { batchOf } from '../../../test/support/clients/kafka-request-helpers.ts'
import { machineLogOf } from '../../../test/support/fixtures/state-machine-log.ts'
import { openTestLog, startTerm } from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { ERROR_CODES, errorName, isRetriable } from '../../protocol/error-codes.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { validRecordsResult } from '../../protocol/records-validation.ts'
import { LeadershipLostError } from '../../state-machine/machine-log.ts'
import type { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import { listOffsetsHandler } from '../api/data/list-offsets.ts'
import type { RequestContext } from '../net/handler.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import { STANDALONE_NETWORK } from './consensus.ts'
import { Partition } from './partition.ts'
import type { PartitionRegistry } from './partition-registry.ts'

/**
 * Creates a three-replica partition whose local replica has won an election but has not committed its term.
 */
async function electedPartition(): Promise<{ partition: Partition; fileSystem: MemoryFileSystem }> {
  const { log, fileSystem, directory } = await openTestLog()
  const { journal } = directory
  await journal.durable(startTerm(log, 2, ['1', '2', '3']))
  const partition = new Partition({
    topic: 't',
    topicId: log.topicId,
    index: 0,
    log,
    journal,
    self: '1',
    network: STANDALONE_NETWORK,
    onLeadershipChanged: () => {},
    producers: new ProducerStateManager(),
    config: topicConfigOf(new Map(), BrokerOptions.from({})),
    environment: new ManualEnvironment(),
    logger: silentLogger,
    replicasWithWaiters: new Set(),
    onDamage: () => {},
    rebuild: async () => false,
    tokensOf: async () => null,
  })
  const { consensus } = partition.replica
  const reply = { type: 'vote-reply', from: '2', to: '1', term: 3, isGranted: true } as const
  const position = log.replica.position()
  consensus.campaign()
  consensus.receive({ ...reply, isPreVote: true, position }, false)
  consensus.receive({ ...reply, from: '3', isPreVote: true, position }, false)
  await journal.durable(journal.lastLsn)
  consensus.receive({ ...reply, isPreVote: false, position }, false)
  await journal.durable(journal.lastLsn)
  return { partition, fileSystem }
}

describe('a leader whose own term is not yet committed', () => {
  it('E14: returns OFFSET_NOT_AVAILABLE for the latest offset, or LEADER_NOT_AVAILABLE to older clients', async () => {
    const { partition } = await electedPartition()
    expect(partition.replica.isHighWatermarkCurrent).toBe(false)
    expect(partition.replica.checkLeader(-1)).toBe(0)
    const registry = { get: () => partition } as unknown as PartitionRegistry
    const query = { partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }
    const request = {
      replicaId: -1,
      isolationLevel: 0,
      timeoutMs: 0,
      topics: [{ name: 't', partitions: [query] }],
    }
    for (const [apiVersion, code] of [
      [9, ERROR_CODES.OFFSET_NOT_AVAILABLE],
      [4, ERROR_CODES.LEADER_NOT_AVAILABLE],
    ] as const) {
      const context = { apiVersion } as RequestContext
      const response = await listOffsetsHandler(registry, new ManualEnvironment())(request, context)
      if (typeof response === 'symbol') throw new Error('expected a response')
      expect(response.topics[0]!.partitions[0]!.errorCode).toBe(code)
      expect(isRetriable(code)).toBe(true)
    }
  })
})

describe('appending a pre-validated batch', () => {
  it('reuses the validation result unless the topic config has changed', async () => {
    const { partition } = await electedPartition()
    const keyless = () => encodeBatch({ records: [{ timestamp: 5, key: null, value: null }] })
    const config = { ...partition.config, requiresKeys: true }
    const validated = { config, validation: validRecordsResult(5, 1) }
    const appended = () => errorName(partition.append(keyless(), 'written', validated).errorCode)
    partition.config = config
    expect(appended()).toBe('NONE')
    partition.config = { ...config }
    expect(appended()).toBe('INVALID_RECORD')
    partition.config = { ...config, messageBytesMax: 10 }
    expect(appended()).toBe('MESSAGE_TOO_LARGE')
  })
})

describe('a reloaded state machine', () => {
  it('replays batches that the previous instance appended but that are not yet on disk', async () => {
    const { partition, fileSystem } = await electedPartition()
    const log = machineLogOf(partition)
    let finishWrite: () => void = () => {}
    fileSystem.delay = ({ kind }) =>
      kind === 'write'
        ? new Promise((resolve) => {
            finishWrite = resolve
          })
        : Promise.resolve()
    log.append(batchOf(['queued']))
    let batchCount = 0
    const replayed = log.replay(() => batchCount++)
    await settled()
    fileSystem.delay = () => Promise.resolve()
    finishWrite()
    await replayed
    expect(batchCount).toBe(1)
  })

  it('replaces the commit listener of the previous instance', async () => {
    const { partition } = await electedPartition()
    const log = machineLogOf(partition)
    const calls: string[] = []
    log.onCommit(() => calls.push('before'))
    log.onCommit(() => calls.push('anew'))
    partition.replica.resign()
    expect(calls).toEqual(['anew'])
  })
})

describe('a partition during broker shutdown', () => {
  it('reports itself unavailable to its state machine and rejects appends', async () => {
    const { partition } = await electedPartition()
    const log = machineLogOf(partition)
    expect(log.rejection()).toBeNull()
    partition.drain()
    expect(log.rejection()).toBe('unavailable')
    expect(() => log.append(batchOf(['late']))).toThrow(LeadershipLostError)
    const appended = partition.append(batchOf(['late']), 'written')
    expect(appended.errorCode).toBe(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
    expect(isRetriable(appended.errorCode)).toBe(true)
  })
})
