import { describe, expect, it } from 'vitest'
import { expectedArchiveId } from '../../../src/broker/archive/archive-identity.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { jsonOf, runCliOnClock } from '../../support/clients/run-cli.ts'
import { FaultyStore, OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { rollBack, takeDiskSnapshot } from '../../support/fixtures/rollback.ts'

/* A replica may delete a record that clients can read only if it has proof that the archive has that record. */

const KEEP_LOCAL = { 'local.retention.bytes': '-2' }
const WITH_METRICS = { 'http.listener': '127.0.0.1:0' }

const archiveOf = ({ broker }: Member) => broker.broker.archive.loaded!

/** Resolves to the first offset and the end offset of a broker's local log. */
async function localRange({ broker }: Member): Promise<[number, number] | undefined> {
  const log = (await broker.broker.erasures.load()).context.registry.get('t', 0)?.log
  return log && [log.startOffset, log.endOffset]
}

async function failingCount({ broker }: Member): Promise<number> {
  const { text } = await broker.broker.metrics!.scrape()
  return Number(text.match(/^millrace_archive_failing_partitions\{topic="t"\} (\d+)/m)?.[1])
}

/** Resolves to the archive's problems in `cluster health`, as JSON. */
async function archiveProblems({ cluster, running }: ArchiveFixture): Promise<string[]> {
  const result = await runCliOnClock(cluster, running[0]!.broker.port, 'cluster health --json')
  const [{ problems }] = jsonOf(result) as [{ problems: { kind: string }[] }]
  return problems.filter(({ kind }) => kind === 'archive-failing').map((problem) => JSON.stringify(problem))
}

/** Starts a stopped broker again, with `store` as its archive. */
function rejoin(fixture: ArchiveFixture, { broker }: Member, store: FaultyStore): Promise<Member> {
  fixture.cluster.archiveStore = store
  return fixture.join({}, broker.fileSystem)
}

async function restartWith(fixture: ArchiveFixture, member: Member, store: FaultyStore): Promise<Member> {
  await fixture.stop(member)
  return rejoin(fixture, member, store)
}

describe('brokers with different archives', () => {
  /** Starts three replicas with the local record `a`, and stops a follower. */
  async function startWithStoppedFollower() {
    const fixture = await ArchiveFixture.start(3, WITH_METRICS)
    await fixture.createTopic({ ...TIERED, ...KEEP_LOCAL })
    await fixture.write('a')
    const leader = await fixture.leader()
    const stopped = fixture.running.findLast((member) => member !== leader)!
    await fixture.eventually(() => localRange(stopped), [0, 1])
    await fixture.stop(stopped)
    return { fixture, stopped }
  }

  it('keep every record if any one machine is lost with its archive', async () => {
    const fixture = await ArchiveFixture.start(1)
    while (fixture.running.length < 3) {
      fixture.cluster.archiveStore = new FaultyStore()
      await fixture.join()
    }
    const rejecting = async () => fixture.running.map((member) => archiveOf(member).problem !== null)
    await fixture.eventually(rejecting, [false, true, true])
    // Only the first broker can upload, so it must be the leader.
    const brokerIds = fixture.running.map(({ broker }) => broker.broker.nodeId)
    const topic = {
      name: 't',
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ partitionIndex: 0, brokerIds }],
      configs: Object.entries(TIERED).map(([name, value]) => ({ name, value })),
    }
    const request = { timeoutMs: 60_000, validateOnly: false, topics: [topic] }
    await fixture.cluster.done(fixture.running[0]!.client.call('CreateTopics', 5, request))
    await fixture.write('a', 'b')
    await fixture.eventually(() => localRange(fixture.running[0]!), [2, 2])
    await fixture.cluster.pass(10_000)
    expect(fixture.running.map(({ lines }) => lines.join().includes('opened the archive'))).toEqual([
      true,
      false,
      false,
    ])
    await fixture.stop(fixture.running[0]!)
    for (const member of fixture.running) expect(await localRange(member)).toEqual([0, 2])
    await fixture.eventually(() => fixture.read(), ['a', 'b'])
  })

  it('a follower keeps its records and is reported, until it has the right archive', async () => {
    const { fixture, stopped } = await startWithStoppedFollower()
    const follower = await rejoin(fixture, stopped, new FaultyStore())
    await fixture.write('b')
    await fixture.eventually(() => localRange(follower), [0, 2])
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    await fixture.cluster.pass(10_000)
    expect(await Promise.all(fixture.running.map(localRange))).toEqual([
      [2, 2],
      [2, 2],
      [0, 2],
    ])
    expect(await Promise.all(fixture.running.map(failingCount))).toEqual([0, 0, 1])
    expect(await archiveProblems(fixture)).toEqual([
      expect.stringMatching(/keeps its local records: .*not the archive of this cluster/),
      expect.stringMatching(/cannot be archived .*t \[0\]/),
    ])
    // Records that are deleted for clients need no proof.
    expect(await fixture.deleteRecords(1)).toBe(1)
    await fixture.eventually(() => localRange(follower), [1, 2])

    const fixed = await restartWith(fixture, follower, fixture.store)
    await fixture.eventually(() => localRange(fixed), [2, 2])
    expect([await failingCount(fixed), await archiveProblems(fixture)]).toEqual([0, []])
  })

  it("a follower that is behind the leader's local log rejects the reset, until it has the right archive", async () => {
    const { fixture, stopped } = await startWithStoppedFollower()
    await fixture.alter(TIERED)
    await fixture.archive('b', 'c')
    await fixture.alter(KEEP_LOCAL)
    await fixture.write('d')
    const follower = await rejoin(fixture, stopped, new FaultyStore())
    await fixture.cluster.pass(10_000)
    expect([await localRange(follower), await failingCount(follower)]).toEqual([[0, 1], 1])

    const fixed = await restartWith(fixture, follower, fixture.store)
    await fixture.eventually(() => localRange(fixed), [3, 4])
    expect(await fixture.read()).toEqual(['a', 'b', 'c', 'd'])
  })

  it('a follower that has deferred a reset catches up when its archive responds, without a restart', async () => {
    const { fixture, stopped } = await startWithStoppedFollower()
    await fixture.alter(TIERED)
    await fixture.archive('b', 'c')
    fixture.store.fault = OUTAGE
    const follower = await rejoin(fixture, stopped, fixture.store)
    await fixture.cluster.pass(10_000)
    expect(await localRange(follower)).toEqual([0, 1])
    fixture.store.fault = null
    await fixture.eventually(() => localRange(follower), [3, 3])
  })

  it('a follower keeps the records of an object that is missing, until that is put back', async () => {
    const { fixture, stopped } = await startWithStoppedFollower()
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    const [key] = await fixture.store.recordKeys()
    const object = await fixture.store.take(key!)
    const follower = await rejoin(fixture, stopped, fixture.store)
    await fixture.cluster.pass(10_000)
    expect([await localRange(follower), await failingCount(follower)]).toEqual([[0, 1], 1])
    await fixture.store.direct.put(key!, object)
    await fixture.eventually(() => localRange(follower), [1, 1])
  })

  it('the controller chooses another archive only until a topic has used one', async () => {
    const fixture = await ArchiveFixture.start()
    const chosenId = async () => expectedArchiveId(archiveOf(fixture.running[0]!).context.metadata.image)
    await fixture.eventually(async () => (await chosenId()) !== null, true)
    const mistakenId = await chosenId()
    const corrected = new FaultyStore()
    await restartWith(fixture, fixture.running[0]!, corrected)
    await fixture.eventually(async () => (await chosenId()) !== mistakenId, true)
    const correctedId = await chosenId()
    await fixture.createTopic()
    await fixture.archive('a')
    expect([(await corrected.recordKeys()).length, await fixture.store.recordKeys()]).toEqual([1, []])

    const member = await restartWith(fixture, fixture.running[0]!, fixture.store)
    await fixture.eventually(async () => /not the archive of/.test(`${archiveOf(member).problem}`), true)
    expect(await chosenId()).toBe(correctedId)
  })

  it('while a deleted topic has objects, the controller chooses another archive only at another URL', async () => {
    const fixture = await ArchiveFixture.start(1, { 'remote.delete.delay.ms': '86400000' })
    await fixture.createTopic()
    await fixture.archive('a')
    await fixture.deleteTopic()
    const mountPoint = new FaultyStore()
    const member = await restartWith(fixture, fixture.running[0]!, mountPoint)
    await fixture.createTopic()
    await fixture.write('b')
    await fixture.cluster.pass(10_000)
    expect([archiveOf(member).problem, await mountPoint.recordKeys()]).toEqual([
      expect.stringMatching(/archive/),
      [],
    ])
    const replacement = new FaultyStore('/replacement')
    await restartWith(fixture, member, replacement)
    await fixture.eventually(async () => (await replacement.recordKeys()).length, 1)
  })
})

it.each([
  ['at once', false],
  ['after another restart', true],
])(
  'a broker that was rolled back archives its new records %s, not the discarded ones',
  async (_, restarts) => {
    const fixture = await ArchiveFixture.start()
    await fixture.createTopic()
    await fixture.archive('shared')
    await fixture.alter(KEEP_LOCAL)
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.alter(TIERED)
    await fixture.archive('old 1')
    await rollBack(fixture, snapshot)
    // The record gets the offset, the leader epoch and the size of the archived one.
    await fixture.write('new 1')
    if (restarts) await takeDiskSnapshot(fixture)
    await fixture.alter(TIERED)
    await fixture.archive('new 2')
    expect(await fixture.read()).toEqual(['shared', 'new 1', 'new 2'])
    await takeDiskSnapshot(fixture)
    await fixture.eventually(() => fixture.read(), ['shared', 'new 1', 'new 2'])
  },
)

it('expires each segment by itself, although tiering was turned on after all were closed', async () => {
  const fixture = await ArchiveFixture.start()
  await fixture.createTopic({ 'segment.ms': '1' })
  for (const value of ['a', 'b']) await fixture.write(value)
  await fixture.cluster.pass(20_000)
  for (const value of ['c', 'd']) await fixture.write(value)
  await fixture.alter(TIERED)
  await fixture.untilArchived()
  await fixture.alter({ 'retention.ms': '20000' })
  await fixture.eventually(() => fixture.offset(OFFSETS.earliest), 2)
  expect(await fixture.read(2)).toEqual(['c', 'd'])
  await fixture.untilObjectCount(2)
})
