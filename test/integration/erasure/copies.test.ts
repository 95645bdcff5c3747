import { expect, it, onTestFinished, vi } from 'vitest'
import type { ErasurePreview } from '../../../sdk/javascript/src/generated/paths.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { EffectWriter } from '../../../src/broker/service-host/effect-writer.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import {
  brokerFilesWithMarker,
  pendingCopies,
  requestErasure,
  untilErased,
} from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { ACCEPT, REJECT, ShareStateFixture } from '../../support/fixtures/share-state-fixture.ts'

const MARKER = 'x-personal-data'
const NOW = { 'deliver-after': '0' }

function untilStored(
  fixture: ArchiveFixture,
  topic: string,
  marker = MARKER,
  isStored = true,
): Promise<void> {
  const find = async () =>
    (await brokerFilesWithMarker(fixture, marker)).some((path) => path.includes(`/${topic}-`))
  return fixture.eventually(find, isStored)
}

it('erases the copies of long-delayed records only if their delay topic is covered', async () => {
  const { fixture, createTopic, produce } = await startServiceCluster(1)
  await createTopic('t')
  for (const [topic, value] of [
    ['d', MARKER],
    ['foreign', 'not-covered'],
  ] as const) {
    await createTopic(topic, { 'delayed.target': 't', 'retention.ms': '100', 'segment.ms': '1' })
    await produce(topic, 'x', value, { 'deliver-after': '3600000' })
    for (let count = 0; count < 8; count++) await produce(topic, 'y', 'done', NOW)
    await untilStored(fixture, '__millrace_delayed_copies', value)
    await untilStored(fixture, topic, value, false)
  }
  await untilErased(fixture, await requestErasure(fixture, ['x'], ['d']))
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  fixture.running[0]!.system.skewMs = 3_600_000
  await fixture.eventually(
    async () => (await fixture.read()).filter((value) => value !== 'done'),
    ['not-covered'],
  )
})

it.each([1, 3])('counts each long-delayed record once in a dry run on %i brokers', async (brokerCount) => {
  const { fixture, call, createTopic, produce } = await startServiceCluster(brokerCount)
  const dryRun = async (topics: string[]) =>
    (await call<ErasurePreview>('POST', 'erasures/preview', { keys: ['x'], topics })).matches
  const counted = (topic: string, count: number) => ({ topic, count, warning: null })
  const later = { 'deliver-after': '3600000' }
  await createTopic('t')
  for (const topic of ['d', 'foreign']) {
    await createTopic(topic, { 'delayed.target': 't', 'retention.ms': '-1', 'segment.ms': '1' })
    await produce(topic, 'x', `${MARKER}-${topic}`, later)
    await produce(topic, 'z', 'other-key', later)
    for (let count = 0; count < 12; count++) await produce(topic, 'y', 'done', NOW)
    expect(await dryRun([topic])).toEqual([counted(topic, 1)])
    await fixture.alter({ 'retention.ms': '100' }, topic)
    await untilStored(fixture, '__millrace_delayed_copies', `${MARKER}-${topic}`)
    await untilStored(fixture, topic, MARKER, false)
  }
  const copied = await call<ErasurePreview>('POST', 'erasures/preview', { keys: ['q', 'x'], topics: ['d'] })
  expect(copied.matched_keys).toEqual([1])
  await fixture.alter({ 'retention.ms': '-1' }, 'd')
  await produce('d', 'x', `${MARKER}-d`, later)
  for (const _ of fixture.running) {
    fixture.running.push(fixture.running.shift()!)
    expect(await dryRun(['d', 't'])).toEqual([counted('d', 2), counted('t', 0)])
  }
  await untilErased(fixture, await requestErasure(fixture, ['x'], ['d']))
  expect(await brokerFilesWithMarker(fixture, `${MARKER}-d`)).toEqual([])
  expect(await dryRun(['d', 'foreign'])).toEqual([counted('d', 0), counted('foreign', 1)])
})

it('sends no erased record from memory, writes no dead letter for one, and continues after them', async () => {
  const { fixture, call, createTopic, produce } = await startServiceCluster(1)
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  let release = () => {}
  const released = new Promise<void>((resolve) => (release = resolve))
  receiver.respond = ({ body }) => (body.includes('other') ? {} : released.then(() => ({ status: 400 })))
  for (const topic of ['t', 't.dlq']) await createTopic(topic)
  for (const value of [`${MARKER}-1`, `${MARKER}-2`]) await produce('t', 'x', value)
  await produce('t', 'y', 'other')
  const retry = { schedule_ms: [] }
  await call('PUT', 'webhooks/w', {
    url: receiver.url,
    topics: ['t'],
    starts_at: 'earliest',
    ordering: 'partition',
    timeout_ms: 30_000,
    retry,
  })
  await fixture.cluster.until(() => receiver.received.length > 0)
  await untilErased(fixture, await requestErasure(fixture, ['x'], ['t', 't.dlq']))
  release()
  await fixture.cluster.until(() => receiver.received.some(({ body }) => body.includes('other')))
  await untilStored(fixture, '__webhook_attempts', 'delivered')
  expect(receiver.received).toHaveLength(2)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
})

it('erases a record that is redriven during the request, unless its key was produced again before', async () => {
  const { fixture, createTopic, produce } = await startServiceCluster(1)
  await createTopic('t')
  const erasures = await fixture.running[0]!.broker.broker.erasures.load()
  const keys = ['x', 'y'].map((key) => Buffer.from(key))
  const erasure = await fixture.cluster.done(
    erasures.prepare([erasures.context.metadata.image.topics.get('t')!], keys),
  )
  await produce('t', 'y', 'later')
  await produce('t', 'x', MARKER, { 'redrive-count': '1' })
  await produce('t', 'y', 'later-redriven', { 'redrive-count': '1' })
  await fixture.cluster.done(erasures.submit(erasure, 'User:test'))
  await untilErased(fixture, erasure.id)
  expect(await fixture.read()).toEqual(['later', 'later-redriven'])
})

it('erases a delayed record that an output buffer delivers after the request, and keeps later records of its key', async () => {
  const { fixture, call, createTopic, produce } = await startServiceCluster(3)
  await createTopic('t')
  await createTopic('d', { 'delayed.target': 't' })
  const blocked = vi.spyOn(EffectWriter.prototype, 'deliver').mockResolvedValue({ kind: 'unavailable' })
  onTestFinished(() => blocked.mockRestore())
  await produce('d', 'x', MARKER, NOW)
  await produce('d', 'y', 'other', NOW)
  await untilStored(fixture, '__millrace_delayed')
  const id = await requestErasure(fixture, ['x'], ['d', 't'])
  await produce('t', 'x', 'later')
  await produce('d', 'x', 'later-delayed', NOW)
  await fixture.eventually(() => pendingCopies(fixture, id), ['services null'])
  await fixture.cluster.pass(4000)
  expect(await pendingCopies(fixture, id)).toEqual(['services null'])
  blocked.mockRestore()
  await untilErased(fixture, id)
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  expect(await fixture.read()).toEqual(['later', 'other', 'later-delayed'])
  expect(await call('GET', 'delayed/d')).toMatchObject({ records: [] })
})

it('erases a record that an output buffer delivers after the restore of an older backup', async () => {
  const { fixture, createTopic, produce } = await startServiceCluster(1)
  await createTopic('t')
  await createTopic('d', { 'delayed.target': 't' })
  const blocked = vi.spyOn(EffectWriter.prototype, 'deliver').mockResolvedValue({ kind: 'unavailable' })
  onTestFinished(() => blocked.mockRestore())
  await produce('d', 'x', MARKER, NOW)
  await produce('d', 'y', 'other', NOW)
  await untilStored(fixture, '__millrace_delayed')
  const backups = new MemoryBackups(new DirectoryStore('/backups', new MemoryFileSystem(), systemEnvironment))
  const backUp = () => fixture.cluster.done(backups.takeFrom(fixture.running[0]!.broker))
  const old = await backUp()
  blocked.mockRestore()
  await fixture.write('a', 'b', 'c', 'd')
  const id = await requestErasure(fixture, ['x'], ['d', 't'])
  await untilErased(fixture, id)
  await backUp()
  const restored = await ArchiveFixture.start(0, {}, undefined, BUILT_IN_SERVICES)
  restored.cluster.environment.advance(120_000)
  await restored.join({}, await backups.restore(old))
  await restored.write('x-new')
  await untilErased(restored, id)
  expect(await brokerFilesWithMarker(restored, MARKER)).toEqual([])
  expect((await restored.read()).sort()).toEqual(['other', 'x-new'])
})

it("erases a share group's dead letters, and lets the group and a counter pass the erased records", async () => {
  const { fixture, call, createTopic, produce } = await startServiceCluster(1)
  const queue = new ShareStateFixture(fixture.cluster)
  await queue.prepare()
  await createTopic('dlq.jobs', { 'errors.deadletterqueue.group.enable': 'true' })
  await queue.configure({
    'errors.deadletterqueue.topic.name': 'dlq.jobs',
    'errors.deadletterqueue.copy.record.enable': 'true',
  })
  await queue.reset(0)
  await produce('jobs', 'x', MARKER)
  await queue.fetch()
  await queue.acknowledge(0, REJECT)
  await untilStored(fixture, 'dlq.jobs')
  for (const key of ['x', 'y', 'x']) await produce('jobs', key, key === 'x' ? MARKER : '1')
  await untilErased(fixture, await requestErasure(fixture, ['x'], ['jobs', 'dlq.jobs']))
  expect(await brokerFilesWithMarker(fixture, MARKER)).toEqual([])
  await queue.fetch()
  await queue.acknowledge(2, ACCEPT)
  await fixture.eventually(() => queue.fetch().then(() => queue.offsets()), [[4, 0]])
  await fixture.alter({ 'counter.enable': 'true' }, 'jobs')
  await produce('jobs', 'y', '1')
  await fixture.eventually(async () => (await call<{ value: string }>('GET', 'counters/jobs/y')).value, '2')
})
