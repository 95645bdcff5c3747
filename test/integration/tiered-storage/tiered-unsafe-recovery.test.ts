import { expect, it } from 'vitest'
import { logRepair } from '../../../src/cli/log/log-commands.ts'
import { runCliOnClock } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, TIERED } from '../../support/fixtures/archive-fixture.ts'

/** Loses the disk of the last broker, which has the topic's only replica, and restarts the log at offset 0. */
async function recoverAsEmptyLog(fixture: ArchiveFixture): Promise<void> {
  const { cluster, running } = fixture
  await fixture.stop(running.at(-1)!)
  const member = await cluster.replace(3)
  const { broker } = member
  const { fileSystem } = broker
  while ((await fileSystem.stat('/data/t-0')) === null) await cluster.pass(100)
  const context = { io: new FakeIo(), json: false, fileSystem }
  await cluster.done(
    broker.restartInPlace(async () => {
      expect(await logRepair(context, '/data/t-0', { removeOtherReplicas: true, yes: true })).toBe(0)
    }),
  )
  running.push(Object.assign(member, { client: await broker.connect() }))
}

it.each([0, 2])(
  'an unsafe recovery that reuses offsets loses no new record and no old object (start offset %i)',
  async (startOffset) => {
    const fixture = await ArchiveFixture.start(3)
    const { cluster, store } = fixture
    for (const command of ['topic create t --replication-factor 1', 'partition move t:0 --to 3 --wait 1m'])
      await runCliOnClock(cluster, fixture.running[0]!.broker.port, command)
    await fixture.alter(TIERED)
    for (const value of ['a', 'b', 'c']) await fixture.archive(value)
    const lastKey = (await store.recordKeys()).at(-1)!
    store.fault = OUTAGE
    expect(await fixture.deleteRecords(startOffset)).toBe(startOffset)

    await recoverAsEmptyLog(fixture)
    const values = ['w', 'x', 'y', 'z']
    for (const value of values) await fixture.write(value)
    await cluster.pass(9_000)
    expect(await fixture.read()).toEqual(values)

    // The deletion of the old records stays due until the new ones are archived.
    store.fault = (operation, key, send) => (operation === 'delete' ? OUTAGE(operation, key, send) : send())
    await fixture.untilArchived()
    store.fault = null
    await cluster.pass(2_000)
    expect(await fixture.read()).toEqual(values)
    expect(await store.recordKeys(), 'earlier backups refer to it').toContain(lastKey)

    await fixture.deleteRecords(1)
    await fixture.eventually(async () => (await store.recordKeys()).includes(lastKey), false)
    expect(await fixture.read(1)).toEqual(values.slice(1))
  },
)
