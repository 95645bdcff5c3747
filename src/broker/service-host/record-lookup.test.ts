import { expect, it, vi } from 'vitest'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { encodeBatch, RecordCursor } from '../../protocol/records.ts'
import type { BuiltInService } from '../../state-machine/service/define-service.ts'
import type { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { SourcePartition } from '../partition/service-input-partition.ts'
import type { DeadLetterRetentionGuard } from './dead-letter-retention-guard.ts'
import { OffsetSearch, RecordLookup } from './record-lookup.ts'

const NO_DEAD_LETTERS = { configsOfNewTopic: () => [] } as unknown as DeadLetterRetentionGuard
const TOPIC_ID = 'waiting room id ' as Uuid
const RECREATED_TOPIC_ID = 'made again later' as Uuid

/** Looks up offset 3 in a local partition whose log starts at offset 5. */
function findIn(topicId: Uuid, replica: { lastStableOffset: number; isConfirmed: boolean }) {
  const partition = {
    topic: 'room',
    topicId,
    index: 0,
    startOffset: 5,
    log: { startOffset: 5, endOffset: 9, sizeBytes: 100 },
    replica: { ...replica, isReadyLeader: true, confirmLeadership: async () => replica.isConfirmed },
  }
  const registry = {
    get: () => partition,
    getById: (id: Uuid) => (id === topicId ? partition : undefined),
  } as unknown as PartitionRegistry
  const lookups = new RecordLookup(
    {
      metadata: { image: { topicsById: new Map([[TOPIC_ID, { name: 'room' }]]) } } as unknown as MetadataNode,
      registry,
      calls: { serve: () => {}, request: () => null } as unknown as PartitionLeaderRpc,
      batchThreads: {} as BatchWorkerPool,
      environment: new ManualEnvironment(),
      logger: silentLogger,
    },
    NO_DEAD_LETTERS,
  ).forService({ sources: null } as BuiltInService, 1)
  return lookups.find({ topicId: TOPIC_ID, partition: 0 }, [3])
}

it('only the confirmed leader of the same topic id reports a record as deleted', async () => {
  const confirmed = { lastStableOffset: 9, isConfirmed: true }
  expect(await findIn(TOPIC_ID, confirmed)).toEqual({ records: [], endOffset: 4 })
  expect(await findIn(TOPIC_ID, { ...confirmed, isConfirmed: false })).toBeNull()
  expect(await findIn(TOPIC_ID, { ...confirmed, lastStableOffset: 3 })).toBeNull()
  expect(await findIn(RECREATED_TOPIC_ID, confirmed)).toBeNull()
})

it('logs an error and backs off only if the controller rejects a topic that does not exist', async () => {
  const environment = new ManualEnvironment()
  const error = vi.fn()
  const attempts: string[] = []
  const metadata = {
    image: { topics: new Map() },
    async createTopics(creations: readonly { readonly name: string }[]) {
      const { name } = creations[0]!
      attempts.push(name)
      if (name === 'raced')
        return { topics: [{ errorCode: ERROR_CODES.TOPIC_ALREADY_EXISTS, message: 'exists' }] }
      return name === 'unreached'
        ? { rejected: 'unavailable' }
        : { topics: [{ message: 'there is no room' }] }
    },
  }
  const lookups = new RecordLookup(
    {
      metadata: metadata as unknown as MetadataNode,
      registry: {} as PartitionRegistry,
      calls: null,
      batchThreads: {} as BatchWorkerPool,
      environment,
      logger: { ...silentLogger, error },
    },
    NO_DEAD_LETTERS,
  ).forService({ sources: null } as BuiltInService, 1)
  for (let second = 0; second < 10; second++) {
    for (const name of ['unreached', 'refused', 'raced']) lookups.createTopic(name)
    await promisesSettled()
    environment.advance(1_000)
  }
  expect(attempts.filter((name) => name === 'unreached')).toHaveLength(10)
  expect(attempts.filter((name) => name === 'refused')).toHaveLength(1)
  expect(error.mock.calls.map(([, fields]) => fields.topic)).toEqual(['refused'])
})

async function find(batch: Buffer, offsets: readonly number[], recordBytesMax: number) {
  const visit: SourcePartition['visit'] = async (_, consume) => {
    const cursor = new RecordCursor(batch)
    while (cursor.next() && consume(cursor));
    return cursor.offset
  }
  const search = new OffsetSearch({ startOffset: 0, visit } as SourcePartition, offsets, recordBytesMax)
  await search.run(1)
  return search.records
}

it('measures a header name with invalid UTF-8 as a service would write it', async () => {
  const key = 'x'.repeat(500)
  const batch = encodeBatch({ records: [{ key: null, value: null, headers: [{ key, value: null }] }] })
  expect(await find(batch, [0], 1_000)).toMatchObject([{ headers: [{ key }] }])
  batch.fill(0xff, batch.indexOf(key), batch.indexOf(key) + key.length)
  expect(await find(batch, [0], 1_000)).toMatchObject([{ isTooLarge: true }])
})

it('counts empty headers towards the size of a result', async () => {
  const headers = Array(10_000).fill({ key: '', value: null })
  const batch = encodeBatch({ records: Array(6).fill({ key: null, value: null, headers }) })
  expect(await find(batch, [0, 1, 2, 3, 4, 5], 100_000)).toHaveLength(4)
})
