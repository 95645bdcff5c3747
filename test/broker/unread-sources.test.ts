import { afterEach, describe, expect, it, vi } from 'vitest'
import { CoordinatorPartitions } from '../../src/broker/assembly/coordinator-partitions.ts'
import { SourceLimits } from '../../src/broker/assembly/source-limits.ts'
import { counters } from '../../src/extensions/counters/system.ts'
import { delayed } from '../../src/extensions/delayed/system.ts'
import { SystemHost } from '../../src/machine/system/system-host.ts'
import { ERROR_CODES } from '../../src/protocol/error-codes.ts'
import { manual } from '../support/turns.ts'
import { WaitingRoomRig } from '../support/waiting-rooms.ts'

const SETTINGS = { 'log.retention.check.interval.ms': '200', 'log.cleaner.backoff.ms': '200' }
const CLEANUPS = {
  retention: { 'retention.ms': '500' },
  compaction: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
}
const COUNT = 4

let rig: WaitingRoomRig

afterEach(() => {
  vi.restoreAllMocks()
  return rig.stop()
})

async function pass(ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 200) await rig.pass(200)
}

async function alter(
  changes: Readonly<Record<string, string | null>>,
  client = rig.client,
  errorCode = 0,
): Promise<void> {
  const configs = Object.entries(changes).map(([name, value]) => ({
    ...{ name, value },
    configOperation: value === null ? 1 : 0,
  }))
  const request = { resources: [{ resourceType: 2, resourceName: 'source', configs }], validateOnly: false }
  const { responses } = await rig.done(client.call('IncrementalAlterConfigs', 1, request))
  expect(responses[0]!.errorCode).toBe(errorCode)
}

async function counted(): Promise<number> {
  const response = fetch(`${rig.broker.httpUrl}/v1/counters/source/key`).then((one) => one.json())
  return Number(((await rig.done(response)) as { value: string }).value)
}

const deadLettered = async () => (await rig.valuesOf('source.dlq')).length

describe.each(['retention', 'compaction'] as const)('%s waits for a service to read', (cleanup) => {
  it.each([
    ['a counted topic', counters, 'counter.enable', false, counted],
    ['a topic that is no longer counted', counters, 'counter.enable', true, counted],
    ['a former delay topic', delayed, 'delayed.target', true, deadLettered],
  ])('%s', async (_, system, config, isRemoved, processed) => {
    rig = await WaitingRoomRig.start(SETTINGS, system.another())
    await rig.done(rig.broker.createTopic(rig.client, 'source', { [config]: 'true', 'segment.ms': '100' }))
    await pass(400)
    vi.spyOn(SystemHost.prototype, 'take').mockResolvedValue({ refused: 'unavailable' })
    for (let index = 0; index < COUNT; index++) {
      await rig.write('source', [{ key: Buffer.from('key'), value: Buffer.from('1') }])
      await pass(200)
    }
    if (isRemoved) {
      await alter({ [config]: null })
      // Like a follower, a new leader has no reader until it has found the partition's stored limit.
      vi.spyOn(SystemHost.prototype, 'storedLimits').mockResolvedValue(null)
      await rig.restart()
    }
    await alter(CLEANUPS[cleanup])
    await pass(2_000)
    expect(await rig.valuesOf('source')).toHaveLength(COUNT)

    vi.restoreAllMocks()
    await pass(4_000)
    expect(await processed()).toBe(COUNT)
    expect((await rig.valuesOf('source')).length).toBeLessThan(COUNT)
  })
})

it('a slow duplicate of a config removal does not make a drained topic a source again', async () => {
  rig = await WaitingRoomRig.start(SETTINGS)
  await rig.done(rig.broker.createTopic(rig.client, 'source', { 'delayed.target': 'target' }))
  await pass(400)
  let resume = () => {}
  const resumed = new Promise<boolean>((resolve) => {
    resume = () => resolve(true)
  })
  const ensure = vi.spyOn(CoordinatorPartitions.prototype, 'ensure').mockReturnValueOnce(resumed)
  const duplicate = alter({ 'delayed.target': null }, await rig.broker.connect())
  while (ensure.mock.calls.length === 0) await rig.settle()
  await alter({ 'delayed.target': null })
  await pass(400)
  resume()
  await duplicate

  await rig.write('source', [{ value: Buffer.from('ordinary') }])
  await rig.restart()
  await pass(3_000)
  expect(await deadLettered()).toBe(0)
})

it('a duplicate removal whose registration arrives after the drain does not make the topic a source again', async () => {
  rig = await WaitingRoomRig.start(SETTINGS)
  // The leader has not registered the partition, so both removals do.
  const leaderStore = vi.spyOn(SourceLimits.prototype, 'store').mockResolvedValue()
  await rig.done(rig.broker.createTopic(rig.client, 'source', { 'delayed.target': 'target' }))
  await pass(400)
  leaderStore.mockRestore()
  const { storeLimit } = SystemHost.prototype
  const resumed = manual<void>()
  const slow = vi.spyOn(SystemHost.prototype, 'storeLimit')
  slow.mockImplementationOnce(async function (this: SystemHost<unknown, unknown, unknown>, limit) {
    await resumed.promise
    return storeLimit.call(this, limit)
  })
  const duplicate = alter({ 'delayed.target': null }, await rig.broker.connect())
  while (slow.mock.calls.length === 0) await rig.settle()
  await alter({ 'delayed.target': null })
  await pass(400)
  resumed.resolve()
  await duplicate

  await rig.write('source', [{ value: Buffer.from('ordinary') }])
  await rig.restart()
  await pass(3_000)
  expect(await deadLettered()).toBe(0)
})

it('counting cannot be turned on for a topic that is already compacted', async () => {
  rig = await WaitingRoomRig.start(SETTINGS, counters.another())
  await rig.done(rig.broker.createTopic(rig.client, 'source', CLEANUPS.compaction))
  await alter({ 'counter.enable': 'true' }, rig.client, ERROR_CODES.INVALID_CONFIG)
  await alter({ 'cleanup.policy': 'delete' })
  await alter({ 'counter.enable': 'true' })
})

it('a lower retention.ms frees an ordinary topic after the delayed records service has become unavailable', async () => {
  rig = await WaitingRoomRig.start(SETTINGS)
  await rig.done(rig.broker.createTopic(rig.client, 'waiting', { 'delayed.target': 'target' }))
  await rig.done(rig.broker.createTopic(rig.client, 'source', {}))
  await rig.write('source', [{ value: Buffer.from('old') }])
  await pass(600)
  vi.spyOn(SystemHost.prototype, 'isDrained').mockResolvedValue(null)
  await alter(CLEANUPS.retention)
  await pass(600)
  expect(await rig.valuesOf('source')).toEqual([])
})
