import { expect, test } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import { commitOf, joinOf, offsetOf } from '../../../test/support/fixtures/group-machine-fixture.ts'
import { nextTurn } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { type Uuid, ZERO_UUID } from '../../base/uuid.ts'
import { TransientLogError } from '../../state-machine/machine-log.ts'
import { GroupCoordinator } from './group-coordinator.ts'
import { GROUP_CONFIG_DEFAULTS } from './groups/group-config.ts'

const OLD_ID = 'the-old-topic-id' as Uuid
const NEW_ID = 'the-new-topic-id' as Uuid
const FETCH_ALL = { kind: 'fetch-offsets', groupId: 'g', topics: null, requireStable: false } as const

function createCoordinator(
  partitionCount = 3,
  topics = { idOf: () => ZERO_UUID, passBarrier: async () => true },
) {
  const environment = new ManualEnvironment()
  const coordinator = new GroupCoordinator({
    topic: { ensure: () => Promise.resolve(true), partitionCount: () => partitionCount },
    topics,
    config: GROUP_CONFIG_DEFAULTS,
    environment,
    logger: silentLogger,
    batchBytesMax: 1_000_000,
  })
  return { environment, coordinator }
}

test('routes each group to its partition and lists the groups of all partitions', async () => {
  const { coordinator } = createCoordinator()
  const logs = [0, 1, 2].map(() => new MemoryMachineLog())
  await Promise.all(logs.map((log, partition) => coordinator.host.lead(partition, log)))
  const groupIds = ['a', 'b', 'c', 'd', 'e', 'f']
  for (const groupId of groupIds) await coordinator.submit<'commit'>(commitOf({ groupId }))
  expect(logs.map(({ batches }) => batches.length)).toEqual([2, 2, 2])
  const listed = await coordinator.listGroups()
  expect('groups' in listed && listed.groups.map(({ groupId }) => groupId).sort()).toEqual(groupIds)
  const described = await coordinator.describeGroups([...groupIds, 'a'])
  expect([...described.keys()]).toEqual(groupIds)
})

test('keeps the other partitions available if one fails to load', async () => {
  const { coordinator } = createCoordinator()
  const broken = new MemoryMachineLog()
  broken.replay = () => Promise.reject(new Error('bad sector'))
  await coordinator.host.lead(coordinator.host.partitionOf('a')!, broken)
  await coordinator.host.lead(coordinator.host.partitionOf('b')!, new MemoryMachineLog())
  expect(await coordinator.submit<'commit'>(commitOf({ groupId: 'a' }))).toEqual({ rejected: 'unavailable' })
  expect(await coordinator.submit<'commit'>(commitOf({ groupId: 'b' }))).toMatchObject({ errors: ['NONE'] })
})

test('retries loading a partition after running out of file descriptors', async () => {
  const { coordinator, environment } = createCoordinator(1)
  const log = new MemoryMachineLog()
  const replay = log.replay.bind(log)
  log.replay = () => Promise.reject(new TransientLogError('too many open files'))
  await coordinator.host.lead(0, log)
  expect(await coordinator.submit<'commit'>(commitOf())).toEqual({ rejected: 'unavailable' })
  environment.advance(1_000)
  await nextTurn()
  log.replay = replay
  environment.advance(1_000)
  await nextTurn()
  expect(await coordinator.submit<'commit'>(commitOf())).toMatchObject({ errors: ['NONE'] })
  coordinator.host.close()
})

test.each([
  ['the offsets partition was unavailable', 'refuse'],
  ['an append failed and the state machine was reloaded', 'drop'],
])('deletes the offsets of a deleted topic even if %s', async (_, failure) => {
  const { coordinator, environment } = createCoordinator(1)
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 1), offsetOf(0, 2, { topic: 'u' })] }))
  if (failure === 'refuse') log.setRejection('unavailable')
  else log.appendError = new Error('no space')
  coordinator.onTopicDeleted('t', ZERO_UUID)
  await nextTurn()
  log.setRejection(null)
  log.appendError = null
  for (let second = 0; second < 3; second++) {
    environment.advance(1_000)
    await nextTurn()
  }
  const fetched = await coordinator.submit<'fetch-offsets'>({
    kind: 'fetch-offsets',
    groupId: 'g',
    topics: null,
    requireStable: true,
  })
  expect('topics' in fetched && fetched.topics.map(({ topic }) => topic)).toEqual(['u'])
})

test('a retried topic deletion keeps offsets committed since then for a new topic of the same name', async () => {
  const { coordinator, environment } = createCoordinator(1)
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 1), offsetOf(1, 1)] }))
  log.setRejection('unavailable')
  coordinator.onTopicDeleted('t', ZERO_UUID)
  await nextTurn()
  log.setRejection(null)
  environment.advance(500)
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 7)] }))
  environment.advance(500)
  await nextTurn()
  const fetched = await coordinator.submit<'fetch-offsets'>({
    kind: 'fetch-offsets',
    groupId: 'g',
    topics: null,
    requireStable: true,
  })
  expect(fetched).toMatchObject({ topics: [{ topic: 't', partitions: [{ partition: 0, offset: 7 }] }] })
})

test('restores committed offsets on re-election, and rejects parked requests on close', async () => {
  const { coordinator, environment } = createCoordinator(1)
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  await coordinator.submit<'commit'>(commitOf())
  coordinator.host.resign(0)
  expect(await coordinator.submit<'commit'>(commitOf())).toEqual({ rejected: 'not-leader' })
  await coordinator.host.lead(0, new MemoryMachineLog({ batches: log.batches }))
  const fetched = await coordinator.submit<'fetch-offsets'>({
    kind: 'fetch-offsets',
    groupId: 'g',
    topics: null,
    requireStable: true,
  })
  expect(fetched).toMatchObject({ topics: [{ topic: 't', partitions: [{ offset: 5 }] }] })
  await coordinator.submit<'join'>(joinOf())
  const parked = coordinator.submit<'join'>(joinOf())
  coordinator.host.close()
  expect(await parked).toEqual({ rejected: 'not-leader' })
  expect(environment.pendingTimers).toBe(0)
})

test('persists the end of a transaction in the offsets topic', async () => {
  const { coordinator } = createCoordinator(1)
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  const producer = { id: 7, epoch: 2 }
  await coordinator.submit<'transactional-commit'>({
    kind: 'transactional-commit',
    groupId: 'g',
    producerId: producer.id,
    producerEpoch: producer.epoch,
    generation: -1,
    memberId: '',
    instanceId: null,
    offsets: [offsetOf(0, 9)],
  })
  const fetch = { kind: 'fetch-offsets', groupId: 'g', topics: null, requireStable: true } as const
  expect(await coordinator.submit<'fetch-offsets'>(fetch)).toMatchObject({
    topics: [{ partitions: [{ error: 'UNSTABLE_OFFSET_COMMIT' }] }],
  })
  expect(await coordinator.host.endTransaction(0, producer, 1, true)).toBeNull()
  await coordinator.host.lead(0, new MemoryMachineLog({ batches: log.batches }))
  expect(await coordinator.submit<'fetch-offsets'>(fetch)).toMatchObject({
    topics: [{ partitions: [{ offset: 9, error: 'NONE' }] }],
  })
})

test('reloads groups from the log after an internal error without counting their memory twice', async () => {
  const { coordinator, environment } = createCoordinator(1)
  await coordinator.host.lead(0, new MemoryMachineLog())
  await coordinator.submit<'commit'>(commitOf({ groupId: 'a' }))
  const usedBytes = coordinator.memory.total.usedBytes
  const poison = { ...joinOf({ groupId: 'b' }), protocols: null as never }
  expect(await coordinator.submit<'join'>(poison)).toEqual({ rejected: 'unavailable' })
  expect(coordinator.memory.total.usedBytes).toBe(0)
  environment.advance(1_000)
  await nextTurn()
  expect(coordinator.memory.total.usedBytes).toBe(usedBytes)
  const again = await coordinator.submit<'commit'>(commitOf({ groupId: 'a', offsets: [offsetOf(0, 6)] }))
  expect(again).toMatchObject({ errors: ['NONE'] })
})

test('removes a joining member and frees its memory when its connection closes', async () => {
  const { coordinator } = createCoordinator(1)
  await coordinator.host.lead(0, new MemoryMachineLog())
  await coordinator.submit<'join'>(joinOf())
  const usedBytes = coordinator.memory.total.usedBytes
  let disconnect = () => {}
  const onClose = (callback: () => void) => {
    disconnect = callback
    return () => {}
  }
  const parked = coordinator.submit<'join'>(joinOf(), { onClose })
  expect(coordinator.memory.total.usedBytes).toBeGreaterThan(usedBytes)
  disconnect()
  expect(await parked).toMatchObject({ error: 'UNKNOWN_MEMBER_ID' })
  expect(coordinator.memory.total.usedBytes).toBe(usedBytes)
})

test('an offset with its own retention does not survive the re-creation of its topic', async () => {
  const { coordinator } = createCoordinator(1, { idOf: () => NEW_ID, passBarrier: async () => true })
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  const offsets = [offsetOf(0, 7, { topicId: OLD_ID }), offsetOf(1, 8, { topicId: NEW_ID })]
  await coordinator.submit<'commit'>(commitOf({ offsets, retentionMs: 60_000 }))
  await coordinator.host.lead(0, new MemoryMachineLog({ batches: log.batches }))
  expect(await coordinator.fetchOffsets(FETCH_ALL)).toMatchObject({
    topics: [{ partitions: [{ offset: 8 }] }],
  })
})

test("a new coordinator with stale metadata does not overwrite the offset of a topic's successor", async () => {
  let currentId = NEW_ID
  const { coordinator } = createCoordinator(1, {
    idOf: () => currentId,
    passBarrier: async () => currentId === NEW_ID,
  })
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 7, { topicId: NEW_ID })] }))
  currentId = OLD_ID
  await coordinator.host.lead(0, new MemoryMachineLog({ batches: log.batches }))
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 8, { topicId: OLD_ID })] }))
  currentId = NEW_ID
  expect(await coordinator.fetchOffsets(FETCH_ALL)).toMatchObject({
    topics: [{ partitions: [{ offset: 7 }] }],
  })
})

test('commits do not wait for the read barrier while it keeps failing', async () => {
  const attempts: ((isCurrent: boolean) => void)[] = []
  const passBarrier = () => new Promise<boolean>((resolve) => attempts.push(resolve))
  const { coordinator } = createCoordinator(1, { idOf: () => NEW_ID, passBarrier })
  await coordinator.host.lead(0, new MemoryMachineLog())
  const commit = () => coordinator.commitByName(commitOf({ offsets: [offsetOf(0, 7, { topicId: NEW_ID })] }))
  const first = commit()
  attempts[0]!(false)
  expect([await first, await commit()]).toEqual([{ rejected: 'unavailable' }, { rejected: 'unavailable' }])
  attempts[1]!(true)
  await nextTurn()
  const third = commit()
  attempts[2]!(true)
  expect(await third).toMatchObject({ errors: ['NONE'] })
})

test.each([null, OLD_ID])('stale metadata does not hide an offset without a quorum (ID: %s)', async (id) => {
  const topics = { idOf: () => id as Uuid, passBarrier: async () => false, isQuorumLost: () => true }
  const { coordinator } = createCoordinator(1, topics)
  await coordinator.host.lead(0, new MemoryMachineLog())
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 7, { topicId: NEW_ID })] }))
  expect(await coordinator.fetchOffsets(FETCH_ALL)).toEqual({ rejected: 'loading' })
  topics.idOf = () => NEW_ID
  expect(await coordinator.fetchOffsets(FETCH_ALL)).toMatchObject({
    topics: [{ partitions: [{ offset: 7 }] }],
  })
})
