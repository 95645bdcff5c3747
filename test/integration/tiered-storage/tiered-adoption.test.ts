import { expect, it } from 'vitest'
import { listObjects } from '../../../src/storage/objects/object-store.ts'
import { runCliOnClock } from '../../support/clients/run-cli.ts'
import { ArchiveFixture, OFFSETS } from '../../support/fixtures/archive-fixture.ts'
import { pendingCopies, requestErasure } from '../../support/fixtures/erasure.ts'

const ADOPTED = 'the cluster successor has adopted the archive'

async function startAdopted() {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic()
  await fixture.archive('a')
  await fixture.archive('x')
  const key = `${fixture.running[0]!.broker.broker.clusterId}/adopted-by`
  await fixture.store.direct.put(key, Buffer.from('successor'))
  return { fixture, undo: () => fixture.store.take(key) }
}

async function restart(fixture: ArchiveFixture): Promise<void> {
  const member = fixture.running[0]!
  await fixture.stop(member)
  await fixture.join({}, member.broker.fileSystem)
}

async function reportsAdoption({ cluster, running }: ArchiveFixture): Promise<boolean> {
  const result = await runCliOnClock(cluster, running[0]!.broker.port, 'cluster health --json')
  return JSON.stringify(result).includes(ADOPTED)
}

it.each(['running', 'restarted'])(
  'a %s cluster changes nothing in an archive that was adopted, and keeps its local records',
  async (kind) => {
    const { fixture, undo } = await startAdopted()
    const objects = await listObjects(fixture.store.direct, '')
    if (kind === 'restarted') await restart(fixture)
    await fixture.write('b')
    await fixture.write('c')
    await fixture.eventually(() => fixture.deleteRecords(1), 1)
    const id = await requestErasure(fixture, ['x'])
    await fixture.cluster.pass(30_000)
    expect(await listObjects(fixture.store.direct, '')).toEqual(objects)
    expect([await fixture.offset(OFFSETS.local), await fixture.read(2)]).toEqual([2, ['b', 'c']])
    expect(await pendingCopies(fixture, id)).not.toEqual([])
    expect(fixture.running[0]!.lines.join()).toContain(ADOPTED)
    expect(await reportsAdoption(fixture)).toBe(true)

    await undo()
    await fixture.untilArchived()
    await fixture.eventually(() => reportsAdoption(fixture), false)
  },
)

it('a broker reports an adoption when it starts, although it has nothing to upload', async () => {
  const { fixture } = await startAdopted()
  await restart(fixture)
  await fixture.eventually(() => reportsAdoption(fixture), true)
})
