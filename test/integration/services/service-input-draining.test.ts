import { afterEach, describe, expect, it, vi } from 'vitest'
import { StateMachineTopic } from '../../../src/broker/cluster/state-machine-topic.ts'
import { SourceReadLimits } from '../../../src/broker/service-host/source-read-limits.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { InputClient } from '../../../src/state-machine/service/input/input-client.ts'
import { DelayTopicFixture } from '../../support/fixtures/delay-topic-fixture.ts'
import { deferred } from '../../support/runtime/wait.ts'

const SETTINGS = { 'log.retention.check.interval.ms': '200', 'log.cleaner.backoff.ms': '200' }
const CLEANUPS = {
  retention: { 'retention.ms': '500' },
  compaction: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
}
const COUNT = 4

let fixture: DelayTopicFixture

afterEach(() => {
  vi.restoreAllMocks()
  return fixture.stop()
})

async function pass(ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 200) await fixture.pass(200)
}

async function alter(
  changes: Readonly<Record<string, string | null>>,
  client = fixture.client,
  errorCode = 0,
): Promise<void> {
  const configs = Object.entries(changes).map(([name, value]) => ({
    name,
    value,
    configOperation: value === null ? 1 : 0,
  }))
  const request = { resources: [{ resourceType: 2, resourceName: 'source', configs }], validateOnly: false }
  const { responses } = await fixture.done(client.call('IncrementalAlterConfigs', 1, request))
  expect(responses[0]!.errorCode).toBe(errorCode)
}

async function counted(): Promise<number> {
  const response = fetch(`${fixture.broker.httpUrl}/v1/counters/source/key`).then((one) => one.json())
  return Number(((await fixture.done(response)) as { value: string }).value)
}

const deadLettered = async () => (await fixture.valuesOf('source.dlq')).length

describe.each(['retention', 'compaction'] as const)('%s waits for a service to read', (cleanup) => {
  it.each([
    ['a counted topic', counterService, 'counter.enable', false, counted],
    ['a topic that is no longer counted', counterService, 'counter.enable', true, counted],
    ['a former delay topic', delayedService, 'delayed.target', true, deadLettered],
  ])('%s', async (_, service, config, isRemoved, processed) => {
    fixture = await DelayTopicFixture.start(SETTINGS, service.clone())
    await fixture.done(
      fixture.broker.createTopic(fixture.client, 'source', { [config]: 'true', 'segment.ms': '100' }),
    )
    await pass(400)
    vi.spyOn(InputClient.prototype, 'consume').mockResolvedValue({ rejected: 'unavailable' })
    for (let index = 0; index < COUNT; index++) {
      await fixture.write('source', [{ key: Buffer.from('key'), value: Buffer.from('1') }])
      await pass(200)
    }
    if (isRemoved) {
      await alter({ [config]: null })
      // Like a follower, a new leader has no reader until it has found the partition's stored limit.
      vi.spyOn(InputClient.prototype, 'storedLimits').mockResolvedValue(null)
      await fixture.restart()
    }
    await alter(CLEANUPS[cleanup])
    await pass(2_000)
    expect(await fixture.valuesOf('source')).toHaveLength(COUNT)

    vi.restoreAllMocks()
    await pass(4_000)
    expect(await processed()).toBe(COUNT)
    expect((await fixture.valuesOf('source')).length).toBeLessThan(COUNT)
  })
})

it('a slow duplicate of a config removal does not make a drained topic a source again', async () => {
  fixture = await DelayTopicFixture.start(SETTINGS)
  await fixture.done(fixture.broker.createTopic(fixture.client, 'source', { 'delayed.target': 'target' }))
  await pass(400)
  let resume = () => {}
  const resumed = new Promise<boolean>((resolve) => {
    resume = () => resolve(true)
  })
  const ensure = vi.spyOn(StateMachineTopic.prototype, 'ensure').mockReturnValueOnce(resumed)
  const duplicate = alter({ 'delayed.target': null }, await fixture.broker.connect())
  while (ensure.mock.calls.length === 0) await fixture.settle()
  await alter({ 'delayed.target': null })
  await pass(400)
  resume()
  await duplicate

  await fixture.write('source', [{ value: Buffer.from('ordinary') }])
  await fixture.restart()
  await pass(3_000)
  expect(await deadLettered()).toBe(0)
})

it('a duplicate removal whose registration arrives after the drain does not make the topic a source again', async () => {
  fixture = await DelayTopicFixture.start(SETTINGS)
  // The leader has not registered the partition, so both removals do.
  const leaderStore = vi.spyOn(SourceReadLimits.prototype, 'store').mockResolvedValue()
  await fixture.done(fixture.broker.createTopic(fixture.client, 'source', { 'delayed.target': 'target' }))
  await pass(400)
  leaderStore.mockRestore()
  const { storeLimit } = InputClient.prototype
  const resumed = deferred<void>()
  const slow = vi.spyOn(InputClient.prototype, 'storeLimit')
  slow.mockImplementationOnce(async function (this: InputClient, limit) {
    await resumed.promise
    return storeLimit.call(this, limit)
  })
  const duplicate = alter({ 'delayed.target': null }, await fixture.broker.connect())
  while (slow.mock.calls.length === 0) await fixture.settle()
  await alter({ 'delayed.target': null })
  await pass(400)
  resumed.resolve()
  await duplicate

  await fixture.write('source', [{ value: Buffer.from('ordinary') }])
  await fixture.restart()
  await pass(3_000)
  expect(await deadLettered()).toBe(0)
})

it('counting cannot be turned on for a topic that is already compacted', async () => {
  fixture = await DelayTopicFixture.start(SETTINGS, counterService.clone())
  await fixture.done(fixture.broker.createTopic(fixture.client, 'source', CLEANUPS.compaction))
  await alter({ 'counter.enable': 'true' }, fixture.client, ERROR_CODES.INVALID_CONFIG)
  await alter({ 'cleanup.policy': 'delete' })
  await alter({ 'counter.enable': 'true' })
})

it('a lower retention.ms frees an ordinary topic after the delayed records service has become unavailable', async () => {
  fixture = await DelayTopicFixture.start(SETTINGS)
  await fixture.done(fixture.broker.createTopic(fixture.client, 'waiting', { 'delayed.target': 'target' }))
  await fixture.done(fixture.broker.createTopic(fixture.client, 'source', {}))
  await fixture.write('source', [{ value: Buffer.from('old') }])
  await pass(600)
  vi.spyOn(InputClient.prototype, 'isDrained').mockResolvedValue(null)
  await alter(CLEANUPS.retention)
  await pass(600)
  expect(await fixture.valuesOf('source')).toEqual([])
})
