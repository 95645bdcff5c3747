import { expect, test } from 'vitest'
import { commitOf, joinOf, offsetOf } from '../../../test/support/group-machine-rig.ts'
import { MemoryMachineLog } from '../../../test/support/memory-machine-log.ts'
import { nextTurn } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { type Uuid, ZERO_UUID } from '../../base/uuid.ts'
import { LogLackError } from '../../machine/machine-log.ts'
import { GroupCoordinator } from './group-coordinator.ts'
import { GROUP_CONFIG_DEFAULTS } from './groups/group-config.ts'

const OLD_ID = 'the-old-topic-id' as Uuid
const NEW_ID = 'the-new-topic-id' as Uuid
const FETCH_ALL = { kind: 'fetch-offsets', groupId: 'g', topics: null, requireStable: false } as const

function coordinated(partitionCount = 3, topics = { idOf: () => ZERO_UUID, passBarrier: async () => true }) {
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

test('a group goes to its own partition, and the groups of all partitions are listed', async () => {
  const { coordinator } = coordinated()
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

test('a partition that can not be loaded is not available, and the others are', async () => {
  const { coordinator } = coordinated()
  const broken = new MemoryMachineLog()
  broken.replay = () => Promise.reject(new Error('bad sector'))
  await coordinator.host.lead(coordinator.host.partitionOf('a')!, broken)
  await coordinator.host.lead(coordinator.host.partitionOf('b')!, new MemoryMachineLog())
  expect(await coordinator.submit<'commit'>(commitOf({ groupId: 'a' }))).toEqual({ refused: 'unavailable' })
  expect(await coordinator.submit<'commit'>(commitOf({ groupId: 'b' }))).toMatchObject({ errors: ['NONE'] })
})

test('a partition that could not be loaded for a lack of descriptors is, when there are some again', async () => {
  const { coordinator, environment } = coordinated(1)
  const log = new MemoryMachineLog()
  const replay = log.replay.bind(log)
  log.replay = () => Promise.reject(new LogLackError('too many open files'))
  await coordinator.host.lead(0, log)
  expect(await coordinator.submit<'commit'>(commitOf())).toEqual({ refused: 'unavailable' })
  environment.advance(1_000)
  await nextTurn()
  log.replay = replay
  environment.advance(1_000)
  await nextTurn()
  expect(await coordinator.submit<'commit'>(commitOf())).toMatchObject({ errors: ['NONE'] })
  coordinator.host.close()
})

test.each([
  ['the partition was not ready to hear of it', 'refuse'],
  ['its machine was dropped with the answer', 'drop'],
])('a deleted topic takes its offsets with it also where %s', async (_, how) => {
  const { coordinator, environment } = coordinated(1)
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 1), offsetOf(0, 2, { topic: 'u' })] }))
  if (how === 'refuse') log.refuse('unavailable')
  else log.appendError = new Error('no space')
  coordinator.topicDeleted('t', ZERO_UUID)
  await nextTurn()
  log.refuse(null)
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

test('a deletion that is made up for spares what was committed since in another topic of that name', async () => {
  const { coordinator, environment } = coordinated(1)
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  await coordinator.submit<'commit'>(commitOf({ offsets: [offsetOf(0, 1), offsetOf(1, 1)] }))
  log.refuse('unavailable')
  coordinator.topicDeleted('t', ZERO_UUID)
  await nextTurn()
  log.refuse(null)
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

test('a leadership that comes back finds what was committed, and closing refuses what is parked', async () => {
  const { coordinator, environment } = coordinated(1)
  const log = new MemoryMachineLog()
  await coordinator.host.lead(0, log)
  await coordinator.submit<'commit'>(commitOf())
  coordinator.host.resign(0)
  expect(await coordinator.submit<'commit'>(commitOf())).toEqual({ refused: 'not-leader' })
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
  expect(await parked).toEqual({ refused: 'not-leader' })
  expect(environment.pendingTimers).toBe(0)
})

test('a producer ends its transaction in the offsets topic, durably', async () => {
  const { coordinator } = coordinated(1)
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

test('groups whose machine met a fault of the broker are loaded again from their log, and keep no memory twice', async () => {
  const { coordinator, environment } = coordinated(1)
  await coordinator.host.lead(0, new MemoryMachineLog())
  await coordinator.submit<'commit'>(commitOf({ groupId: 'a' }))
  const keptBytes = coordinator.memory.all.usedBytes
  const poison = { ...joinOf({ groupId: 'b' }), protocols: null as never }
  expect(await coordinator.submit<'join'>(poison)).toEqual({ refused: 'unavailable' })
  expect(coordinator.memory.all.usedBytes).toBe(0)
  environment.advance(1_000)
  await nextTurn()
  expect(coordinator.memory.all.usedBytes).toBe(keptBytes)
  const again = await coordinator.submit<'commit'>(commitOf({ groupId: 'a', offsets: [offsetOf(0, 6)] }))
  expect(again).toMatchObject({ errors: ['NONE'] })
})

test('members are given up when their connection is gone, and what they kept with them', async () => {
  const { coordinator } = coordinated(1)
  await coordinator.host.lead(0, new MemoryMachineLog())
  await coordinator.submit<'join'>(joinOf())
  const keptBytes = coordinator.memory.all.usedBytes
  let leave = () => {}
  const onClose = (callback: () => void) => {
    leave = callback
    return () => {}
  }
  const parked = coordinator.submit<'join'>(joinOf(), { onClose })
  expect(coordinator.memory.all.usedBytes).toBeGreaterThan(keptBytes)
  leave()
  expect(await parked).toMatchObject({ error: 'UNKNOWN_MEMBER_ID' })
  expect(coordinator.memory.all.usedBytes).toBe(keptBytes)
})

test('an offset with its own retention does not survive the re-creation of its topic', async () => {
  const { coordinator } = coordinated(1, { idOf: () => NEW_ID, passBarrier: async () => true })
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
  const { coordinator } = coordinated(1, {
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
  const { coordinator } = coordinated(1, { idOf: () => NEW_ID, passBarrier })
  await coordinator.host.lead(0, new MemoryMachineLog())
  const commit = () => coordinator.commitByName(commitOf({ offsets: [offsetOf(0, 7, { topicId: NEW_ID })] }))
  const first = commit()
  attempts[0]!(false)
  expect([await first, await commit()]).toEqual([{ refused: 'unavailable' }, { refused: 'unavailable' }])
  attempts[1]!(true)
  await nextTurn()
  const third = commit()
  attempts[2]!(true)
  expect(await third).toMatchObject({ errors: ['NONE'] })
})
