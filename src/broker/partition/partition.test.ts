import { describe, expect, it } from 'vitest'
import { batchOf } from '../../../test/support/data-requests.ts'
import { openTestLog, startTerm } from '../../../test/support/storage.ts'
import { settled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { LogLeftError } from '../../machine/machine-log.ts'
import { ERROR_CODES, errorName, isRetriable } from '../../protocol/error-codes.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { takenRecords } from '../../protocol/records-check.ts'
import type { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { ProducerStates } from '../../storage/producers/producer-state.ts'
import { listOffsetsHandler } from '../api/data/list-offsets.ts'
import type { RequestContext } from '../net/handler.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { topicConfigOf } from '../options/topic-config.ts'
import { ALONE } from './consensus.ts'
import { MachinePartition } from './machine-partition.ts'
import { Partition } from './partition.ts'
import type { PartitionRegistry } from './registry.ts'

/** A partition of three replicas, of which the one here has been elected and has heard nothing since. */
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
    network: ALONE,
    leadershipChanged: () => {},
    producers: new ProducerStates(),
    config: topicConfigOf(new Map(), BrokerOptions.from({})),
    environment: new ManualEnvironment(),
    logger: silentLogger,
    awaited: new Set(),
    damaged: () => {},
    rebuild: async () => false,
    tokensOf: async () => null,
  })
  const { consensus } = partition.replica
  const reply = { type: 'vote-reply', from: '2', to: '1', term: 3, isGranted: true } as const
  const position = log.replica.position()
  consensus.stand()
  consensus.receive({ ...reply, isPreVote: true, position }, false)
  consensus.receive({ ...reply, from: '3', isPreVote: true, position }, false)
  await journal.durable(journal.lastLsn)
  consensus.receive({ ...reply, isPreVote: false, position }, false)
  await journal.durable(journal.lastLsn)
  return { partition, fileSystem }
}

describe('a leader whose own term is not yet committed', () => {
  it('E14: answers 78 for the latest offset, to older clients 5, and takes batches', async () => {
    const { partition } = await electedPartition()
    expect(partition.replica.isSettled).toBe(false)
    expect(partition.replica.checkLeader(-1)).toBe(0)
    const registry = { get: () => partition } as unknown as PartitionRegistry
    const asked = { partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }
    const request = {
      replicaId: -1,
      isolationLevel: 0,
      timeoutMs: 0,
      topics: [{ name: 't', partitions: [asked] }],
    }
    for (const [apiVersion, code] of [
      [9, ERROR_CODES.OFFSET_NOT_AVAILABLE],
      [4, ERROR_CODES.LEADER_NOT_AVAILABLE],
    ] as const) {
      const context = { apiVersion } as RequestContext
      const answer = await listOffsetsHandler(registry, new ManualEnvironment())(request, context)
      if (typeof answer === 'symbol') throw new Error('no answer')
      expect(answer.topics[0]!.partitions[0]!.errorCode).toBe(code)
      expect(isRetriable(code)).toBe(true)
    }
  })
})

describe('a batch that was judged before it is appended', () => {
  it('is taken by that verdict, but judged anew where the topic has got another config', async () => {
    const { partition } = await electedPartition()
    const keyless = () => encodeBatch({ records: [{ timestamp: 5, key: null, value: null }] })
    const config = { ...partition.config, requiresKeys: true }
    const judged = { config, verdict: takenRecords(5, 1) }
    const appended = () => errorName(partition.append(keyless(), 'written', judged).errorCode)
    partition.config = config
    expect(appended()).toBe('NONE')
    partition.config = { ...config }
    expect(appended()).toBe('INVALID_RECORD')
    partition.config = { ...config, messageBytesMax: 10 }
    expect(appended()).toBe('MESSAGE_TOO_LARGE')
  })
})

describe('a machine that begins anew', () => {
  it('sees what the one before has appended, also what is not written yet', async () => {
    const { partition, fileSystem } = await electedPartition()
    const log = new MachinePartition(partition)
    let write: () => void = () => {}
    fileSystem.delay = ({ kind }) =>
      kind === 'write'
        ? new Promise((resolve) => {
            write = resolve
          })
        : Promise.resolve()
    log.append(batchOf(['queued']))
    let seen = 0
    const replayed = log.replay(() => seen++)
    await settled()
    fileSystem.delay = () => Promise.resolve()
    write()
    await replayed
    expect(seen).toBe(1)
  })

  it('hears of commits in the place of the one before, which nobody keeps', async () => {
    const { partition } = await electedPartition()
    const log = new MachinePartition(partition)
    const heard: string[] = []
    log.onCommit(() => heard.push('before'))
    log.onCommit(() => heard.push('anew'))
    partition.replica.resign()
    expect(heard).toEqual(['anew'])
  })
})

describe('a partition whose broker is about to stop', () => {
  it('tells its machine that it takes nothing, before anything is decided', async () => {
    const { partition } = await electedPartition()
    const log = new MachinePartition(partition)
    expect(log.refusal()).toBeNull()
    partition.drain()
    expect(log.refusal()).toBe('unavailable')
    expect(() => log.append(batchOf(['late']))).toThrow(LogLeftError)
    const appended = partition.append(batchOf(['late']), 'written')
    expect(appended.errorCode).toBe(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
    expect(isRetriable(appended.errorCode)).toBe(true)
  })
})
