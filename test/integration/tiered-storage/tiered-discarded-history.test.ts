// A rollback or a lost object leaves the archive with names, ages and offsets that do not describe the cluster's records.
import { expect, it } from 'vitest'
import { checkArchiveReferences } from '../../../src/backup/archive-references.ts'
import { ArchiveStore } from '../../../src/broker/archive/archive-store.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { copyOfDisk } from '../../support/runtime/copy-of-disk.ts'
import { containsMarker } from '../../support/runtime/find-marker.ts'

const DAY_MS = 86_400_000
const MARKER = 'x-personal-data'

async function start(): Promise<ArchiveFixture> {
  const fixture = await ArchiveFixture.start(1, { 'remote.delete.delay.ms': String(DAY_MS) })
  await fixture.createTopic({ ...TIERED, 'retention.ms': '-1' })
  await fixture.archive('a')
  return fixture
}

/** Restarts the only broker, and resolves to a function that rolls it back to the disk of that moment. */
async function takeSnapshot(fixture: ArchiveFixture): Promise<() => Promise<void>> {
  const { fileSystem } = fixture.running[0]!.broker
  await fixture.stop(fixture.running[0]!)
  const snapshot = await copyOfDisk(fileSystem)
  await fixture.join({}, fileSystem)
  return async () => {
    await fixture.stop(fixture.running[0]!)
    await fixture.join({}, snapshot)
  }
}

it('keeps an object whose successor a rollback has discarded for its own retention', async () => {
  const fixture = await start()
  await fixture.alter({ 'retention.ms': String(DAY_MS) })
  fixture.store.fault = OUTAGE
  await fixture.write('b')
  await fixture.write('c')
  const rollBack = await takeSnapshot(fixture)
  await fixture.eventually(() => fixture.deleteRecords(2), 2)
  fixture.store.fault = null
  await fixture.untilArchived()
  await rollBack()
  await fixture.untilArchived()
  expect(await fixture.read()).toEqual(['a', 'b', 'c'])
})

it('does not expire an object by the age of a missing one', async () => {
  const fixture = await start()
  const { cluster, store } = fixture
  const records = [
    { timestamp: cluster.environment.wallMs() - 2 * DAY_MS, key: null, value: Buffer.from('old') },
  ]
  await cluster.done(produce((await fixture.leader()).client, 't', encodeBatch({ records })))
  await fixture.untilArchived()
  await fixture.archive('c')
  const key = (await store.recordKeys())[1]!
  const object = await store.take(key)
  await takeSnapshot(fixture)
  await fixture.eventually(() => fixture.alter({ 'retention.ms': String(DAY_MS) }), 'NONE')
  await cluster.pass(5_000)
  expect(await fixture.offset(OFFSETS.earliest)).toBe(0)
  await store.direct.put(key, object)
  await fixture.eventually(() => fixture.read(), ['a', 'old', 'c'])
})

it('does not count discarded objects toward retention.bytes', async () => {
  const fixture = await start()
  const rollBack = await takeSnapshot(fixture)
  await fixture.archive('z'.repeat(50_000))
  fixture.store.fault = OUTAGE
  await rollBack()
  await fixture.write('b')
  await fixture.write('c')
  await fixture.alter({ 'retention.bytes': '20000', 'local.retention.bytes': '-2' })
  fixture.store.fault = null
  await fixture.cluster.pass(60_000)
  expect(await fixture.read()).toEqual(['a', 'b', 'c'])
})

it.each(['untiered', 'deleted'])(
  'erases discarded objects of a topic that is %s before its leader has noticed the rollback',
  async (change) => {
    const fixture = await start()
    const { store } = fixture
    const rollBack = await takeSnapshot(fixture)
    await fixture.archive(MARKER)
    store.fault = OUTAGE
    await rollBack()
    await fixture.eventually(() => fixture.offset(OFFSETS.latest), 1)
    if (change === 'untiered')
      await fixture.alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
    const id = await requestErasure(fixture, ['x'])
    if (change === 'deleted') await fixture.deleteTopic()
    store.fault = null
    await untilErased(fixture, id)
    expect(await containsMarker(await store.take((await store.recordKeys())[1]!), MARKER)).toBe(false)
  },
)

it('verifies the objects that only a backup from before a rollback needs', async () => {
  const fixture = await start()
  const { cluster, store } = fixture
  const backups = new MemoryBackups()
  const backUp = () => cluster.done(backups.takeFrom(fixture.running[0]!.broker))
  await fixture.archive('b')
  const rollBack = await takeSnapshot(fixture)
  await fixture.archive('old')
  await backUp()
  const [shared, , discarded] = await store.recordKeys()
  await rollBack()
  await fixture.archive('new')
  await backUp()
  await store.take(discarded!)
  const archive = new ArchiveStore(store.direct, null, backups.environment)
  const headers = await backups.repository.listHeaders()
  const findDamage = async () => (await checkArchiveReferences(backups.repository, headers, archive)).damage
  const older = { backup: 1, startOffset: 2, endOffset: 3 }
  expect(await findDamage()).toMatchObject([older])
  await store.take(shared!)
  expect(await findDamage()).toMatchObject([{ backup: 2, startOffset: 0, endOffset: 1 }, older])
})
