import { expect, it, onTestFinished, vi } from 'vitest'
import { archiveStatesOf } from '../../../src/broker/archive/archive-state.ts'
import { SEAL } from '../../../src/broker/archive/folder-index.ts'
import { erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { MetadataNode } from '../../../src/broker/metadata/metadata-node.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { isRecordObject, OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { requestErasure } from '../../support/fixtures/erasure.ts'

/* A new folder must not hide the records that another replica has only in the archive. */

const VALUES = ['a', 'b', 'c']

const metadataOf = ({ broker }: Member) => broker.broker.archive.loaded!.context.metadata

async function partitionOf({ broker }: Member) {
  return (await broker.broker.erasures.load()).context.registry.get('t', 0)!
}

async function elect(fixture: ArchiveFixture, member: Member): Promise<void> {
  const { replica } = await partitionOf(member)
  await fixture.eventually(async () => {
    const { consensus } = (await partitionOf(await fixture.leader())).replica
    consensus.withGroup((group) => group.transferLeadership(replica.consensus.self))
    return replica.isReadyLeader && (await fixture.leader()) === member
  }, true)
}

/** Starts three replicas that have `VALUES` in both tiers. */
async function start() {
  const fixture = await ArchiveFixture.start(3, { 'auto.leader.rebalance.enable': 'false' })
  await fixture.createTopic({ ...TIERED, 'local.retention.bytes': '-2' })
  for (const value of VALUES) await fixture.write(value)
  const first = await fixture.leader()
  await fixture.cluster.done((await partitionOf(first)).log.rollSegment())
  await fixture.untilObjectCount(VALUES.length)
  const second = fixture.running.findLast((member) => member !== first)!
  return { fixture, first, second, key: (await fixture.store.recordKeys())[0]! }
}

/** Loses the first object after only `first` has deleted its records. `second` then leads, and can upload only that one. */
async function startRepair() {
  const { fixture, first, second, key } = await start()
  const { cluster, store } = fixture
  const { log } = await partitionOf(first)
  store.fault = (operation, name, send) => (log.startOffset > 0 ? OUTAGE(operation, name, send) : send())
  await fixture.alter(TIERED)
  await cluster.until(() => log.startOffset === VALUES.length)
  const object = await store.take(key)
  let failedCount = 0
  store.fault = (operation, name, send) => {
    if (operation !== 'put' || !isRecordObject(name) || name.endsWith('0.0')) return send()
    failedCount++
    return OUTAGE(operation, name, send)
  }
  await elect(fixture, second)
  await cluster.until(() => failedCount >= 2)
  return { fixture, first, second, putBack: () => store.direct.put(key, object) }
}

it('keeps the old folder if a former leader returns before the new one has its records', async () => {
  const { fixture, first, putBack } = await startRepair()
  await elect(fixture, first)
  fixture.store.fault = null
  await fixture.write('d')
  const { log } = await partitionOf(first)
  await fixture.cluster.until(() => log.startOffset === 4)
  expect(await fixture.read(1)).toEqual(['b', 'c', 'd'])
  await putBack()
  await fixture.eventually(() => fixture.read(), [...VALUES, 'd'])
  await fixture.deleteRecords(3)
  await fixture.untilObjectCount(1)
}, 60_000)

it('erases an abandoned draft, and blocks its late upload', async () => {
  const { fixture, first, putBack } = await startRepair()
  const { store } = fixture
  await elect(fixture, first)
  const [, lateKey] = store.requests.findLast(([type, key]) => type === 'put' && isRecordObject(key))!
  store.fault = null
  await putBack()
  await requestErasure(fixture, ['a', 'b'])
  const { image } = metadataOf(first)
  await fixture.eventually(async () => [...erasuresOf(image)].map(({ completion }) => !!completion), [true])
  expect(await store.take(lateKey)).toEqual(SEAL)
  await fixture.eventually(() => fixture.read(), ['c'])
}, 60_000)

it('replaces a lost object from a replica that has kept its records, in one folder despite retries', async () => {
  const { fixture, first } = await startRepair()
  fixture.store.fault = null
  await fixture.untilArchived()
  await elect(fixture, first)
  expect(await fixture.read()).toEqual(VALUES)
  expect([...archiveStatesOf(metadataOf(first).image)][0]!.state.folders).toHaveLength(2)
}, 60_000)

it('rejects the late folder of a deposed leader after the next leader has deleted local records', async () => {
  const { fixture, first, second, key } = await start()
  const { cluster, store } = fixture
  const metadata = metadataOf(first)
  const submit = metadata.submit.bind(metadata)
  const delayed: (() => Promise<unknown>)[] = []
  vi.spyOn(metadata, 'submit').mockImplementation((command) => {
    if (!JSON.stringify(command).includes('folders')) return submit(command)
    return new Promise((resolve) => delayed.push(() => submit(command).then(resolve)))
  })
  const object = await store.take(key)
  await fixture.alter(TIERED)
  await cluster.until(() => delayed.length > 0)
  vi.restoreAllMocks()
  await store.direct.put(key, object)
  await elect(fixture, second)
  await fixture.untilArchived()
  await cluster.done(delayed[0]!())
  await fixture.archive('d')
  expect(await fixture.read()).toEqual([...VALUES, 'd'])
}, 60_000)

it.each([
  [0, false],
  [1, false],
  [2, false],
  [1, true],
])(
  'handles tiering that starts below the log start of another replica (%i uploads, recovered metadata: %s)',
  async (count, isRecovered) => {
    const fixture = await ArchiveFixture.start(3, { 'auto.leader.rebalance.enable': 'false' })
    const { cluster, store } = fixture
    await fixture.createTopic({ 'segment.ms': '1' })
    for (const value of VALUES) await fixture.write(value)
    const first = await fixture.leader()
    const { log } = await partitionOf(first)
    // The leader's retention deletes two records, and the leader stops before a follower learns that.
    for (const member of fixture.running)
      vi.spyOn((await partitionOf(member)).replica.consensus, 'receive').mockImplementation(() => {})
    await cluster.done(log.advanceStartTo(2))
    await fixture.stop(first)
    vi.restoreAllMocks()
    await fixture.write('d')
    expect(await fixture.offset(OFFSETS.earliest)).toBe(0)
    let putCount = 0
    store.fault = (operation, key, send) =>
      operation === 'put' && isRecordObject(key) && putCount++ >= count
        ? OUTAGE(operation, key, send)
        : send()
    await fixture.alter({ 'remote.storage.enable': 'true' })
    await cluster.until(() => putCount > count)
    if (isRecovered) {
      const spy = vi.spyOn(MetadataNode.prototype, 'mayHaveLostChanges', 'get').mockReturnValue(true)
      onTestFinished(() => spy.mockRestore())
    }
    await elect(fixture, await fixture.join({}, first.broker.fileSystem))
    store.fault = null
    // The gap can then be a lost object, so the records before it must stay.
    if (isRecovered) {
      await fixture.untilObjectCount(2)
      return expect(await fixture.offset(OFFSETS.earliest)).toBe(0)
    }
    await fixture.alter(TIERED)
    await fixture.archive('e')
    const startOffset = (await fixture.offset(OFFSETS.earliest)) as number
    expect(await fixture.read(startOffset)).toEqual([...VALUES, 'd', 'e'].slice(count === 2 ? 0 : 2))
  },
  60_000,
)
