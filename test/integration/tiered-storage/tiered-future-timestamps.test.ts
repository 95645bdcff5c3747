import { expect, it } from 'vitest'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { ArchiveFixture, OFFSETS } from '../../support/fixtures/archive-fixture.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'

const YEAR_MS = 365 * 24 * 60 * 60 * 1000
const LOCAL_RETENTION = { 'remote.storage.enable': 'true', 'local.retention.ms': '20000' }

/** Starts brokers whose topic has one record, dated a year ahead by default. */
async function startWithFutureRecord(count: number, configs: Record<string, string>, aheadMs = YEAR_MS) {
  const fixture = await ArchiveFixture.start(count)
  await fixture.createTopic({ ...configs, 'message.timestamp.after.max.ms': String(2 * aheadMs) })
  const timestamp = fixture.cluster.environment.wallMs() + aheadMs
  const records = [{ timestamp, key: null, value: Buffer.from('future') }]
  await fixture.eventually(
    async () => (await produce((await fixture.leader()).client, 't', encodeBatch({ records }))).errorCode,
    0,
  )
  return fixture
}

it('KAFKA-20609: counts the local retention of a segment with a future timestamp from its last write', async () => {
  const fixture = await startWithFutureRecord(1, LOCAL_RETENTION)
  await fixture.cluster.pass(15_000)
  await fixture.write('a')
  await fixture.cluster.pass(15_000)
  expect(await fixture.offset(OFFSETS.local)).toBe(0)
  await fixture.untilArchived()
  expect(await fixture.read()).toEqual(['future', 'a'])
})

it.each([
  ['after a restart', 1],
  ['on a new leader', 3],
])('releases a local segment with a future timestamp %s', async (_, count) => {
  const fixture = await startWithFutureRecord(count, LOCAL_RETENTION)
  const leader = await fixture.leader()
  await fixture.stop(leader)
  if (count === 1) await fixture.join({}, leader.broker.fileSystem)
  await fixture.eventually(() => fixture.offset(OFFSETS.local), 1)
  expect(await fixture.read()).toEqual(['future'])
})

it('closes and uploads a segment that starts with a future timestamp after segment.ms', async () => {
  const fixture = await startWithFutureRecord(1, { 'remote.storage.enable': 'true', 'segment.ms': '5000' })
  await fixture.write('a')
  await fixture.cluster.pass(5000)
  await fixture.write('b')
  await fixture.eventually(() => fixture.offset(OFFSETS.tiered), 1)
})

it.each([
  ['a tiered topic', { 'remote.storage.enable': 'true' }],
  ['a topic that is not tiered', {}],
])('keeps a record with a future timestamp beyond retention.ms in %s, as Kafka does', async (_, configs) => {
  const fixture = await startWithFutureRecord(1, { ...configs, 'retention.ms': '1000' })
  await fixture.cluster.pass(10_000)
  expect(await fixture.read()).toEqual(['future'])
})

it('archives, restores and finds a record whose timestamp is above 2^53, as a link can copy it', async () => {
  const fixture = await startWithFutureRecord(1, LOCAL_RETENTION, 2 ** 61)
  await fixture.eventually(() => fixture.offset(OFFSETS.local), 1)
  const backups = new MemoryBackups()
  await fixture.cluster.done(backups.takeFrom(fixture.running[0]!.broker))
  const restored = await ArchiveFixture.start(0, {}, fixture.store)
  restored.cluster.environment.advance(120_000)
  await restored.join({}, await backups.restore())
  await restored.leader()
  expect([await restored.read(), await restored.offset(2 ** 52)]).toEqual([['future'], 0])
})
