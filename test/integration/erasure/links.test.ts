import { expect, it, onTestFinished, vi } from 'vitest'
import { LinkQueries, mirrorReportsOf } from '../../../src/broker/erasure/link-queries.ts'
import { deferredErasuresOf, erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { MirrorPartition } from '../../../src/broker/mirror/fetch/mirror-partition.ts'
import { MirrorStopped } from '../../../src/broker/mirror/fetch/mirror-steps.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { deleteTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { FaultyStore } from '../../support/fakes/faulty-store.ts'
import { TIERED } from '../../support/fixtures/archive-fixture.ts'
import { objectsWithMarker } from '../../support/fixtures/erasure.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { batchesOf } from '../../support/fixtures/mirror-control.ts'

/* A link reports a request as done only if its cluster has none of the records. Each value is its producer's address. */

/** A request waits for the files of deleted topics. */
const SETTINGS = { 'log.segment.delete.delay.ms': '1' }
const start = () => LinkedCluster.start({ settings: SETTINGS })
const partsOf = ({ api }: LinkedCluster) => api.brokers[0]!.broker.mirrors.dependencies

async function cli({ api }: LinkedCluster, line: string): Promise<number> {
  const { port, httpUrl } = api.brokers[0]!
  return (await runCli(port, `${line} --http ${httpUrl}`)).exitCode
}

/** Erases the key of all records, and resolves to a function that returns the link's report. */
async function erase(source: LinkedCluster): Promise<() => string | undefined> {
  const request = { keys: ['k'], confirm: true }
  const { id } = (await source.api.call<{ id: string }>('POST', '/v1/erasures', request)).body
  return () => mirrorReportsOf(partsOf(source).metadata.image, id)[0]?.state
}

const untilDone = (report: () => string | undefined) => eventually(async () => expect(report()).toBe('done'))

async function hasRecordsOf(cluster: LinkedCluster, writer: LinkedCluster): Promise<boolean> {
  const batches = await batchesOf(partsOf(cluster).registry.get('orders', 0)!.log)
  return Buffer.concat(batches).includes(writer.address)
}

async function startWithArchivedMirror(...others: string[]) {
  const store = new FaultyStore()
  const settings = {
    ...SETTINGS,
    'remote.storage.url': '/archive',
    'log.retention.check.interval.ms': '50',
  }
  const [a, b] = await Promise.all([
    start(),
    LinkedCluster.start({ settings, dependencies: { archiveStore: store } }),
  ])
  for (const name of ['orders', ...others]) await a.create(name, 1)
  await b.mirror(a)
  await alterConfigs(b.kafka, { kind: 'topic', name: 'orders' }, new Map(Object.entries(TIERED)))
  await eventually(async () => expect(await objectsWithMarker(store, a.address)).toBe(1))
  return { a, b, store }
}

it.each(['copied again', 'gone at the source'])(
  'erases the archived objects of a deleted mirror whose topic is %s',
  async (fate) => {
    const { a, b, store } = await startWithArchivedMirror()
    await b.link('pause l')
    await deleteTopic(b.kafka, 'orders')
    const report = await erase(a)
    if (fate === 'gone at the source') await deleteTopic(a.kafka, 'orders')
    await b.link('resume l')
    await untilDone(report)
    expect(await objectsWithMarker(store, a.address)).toBe(0)
  },
)

it.each([
  ['alter l --exclude orders', 'delete', 'alter l --exclude orders,other'],
  ['pause l', 'delete', 'alter l --topics payments', 'resume l'],
  ['failover l --topics orders', 'delete'],
])('reports no request as done while the archive has a deleted mirror, after %s', async (...steps) => {
  const { a, b, store } = await startWithArchivedMirror('payments')
  for (const step of steps)
    if (step === 'delete') await deleteTopic(b.kafka, 'orders')
    else expect(await b.link(step)).toMatchObject({ exitCode: 0 })
  const report = await erase(a)
  for (const cluster of [a, b])
    await eventually(async () =>
      expect(erasuresOf(partsOf(cluster).metadata.image)).toMatchObject([
        { completion: { removedDisks: [] } },
      ]),
    )
  await b.expectProblem('orders', /reports none as done/)
  await b.nextRound()
  expect([report(), await objectsWithMarker(store, a.address)]).toEqual(['pending', 1])
})

it.each(['promoted', 'deleted at the source'])(
  'reports no request as done while a mirror is %s',
  async (fate) => {
    const [a, b] = await Promise.all([start(), start()])
    for (const name of ['orders', 'payments']) await a.create(name, 1)
    await b.mirror(a)
    if (fate === 'promoted') await b.link('failover l --topics orders')
    else await deleteTopic(a.kafka, 'orders')
    const report = await erase(a)
    for (const cluster of [a, b])
      await eventually(async () =>
        expect(erasuresOf(partsOf(cluster).metadata.image)).toMatchObject([
          { completion: { removedDisks: [] } },
        ]),
      )
    await b.expectProblem('orders', /reports none as done/)
    await b.nextRound()
    expect([report(), await hasRecordsOf(b, a)]).toEqual(['pending', true])
    await deleteTopic(b.kafka, 'orders')
    await untilDone(report)
  },
)

async function expectNeverDone(report: () => string | undefined, mirror: LinkedCluster, warning: RegExp) {
  await eventually(async () =>
    expect(erasuresOf(partsOf(mirror).metadata.image)).toMatchObject([{ completion: { removedDisks: [] } }]),
  )
  await mirror.expectProblem('orders', warning)
  await mirror.nextRound()
  expect(report()).toBe('pending')
}

it('reports no request as done while a topic has the records of a deleted link', async () => {
  const [a, b] = await Promise.all([start(), start()])
  await a.create('orders', 1)
  await b.mirror(a)
  for (const step of ['failover l', 'delete l']) expect(await b.link(step)).toMatchObject({ exitCode: 0 })
  await a.create('payments', 1)
  await b.mirror(a, '--topics payments')
  const report = await erase(a)
  await expectNeverDone(report, b, /reports none as done/)
  expect(await hasRecordsOf(b, a)).toBe(true)
  await deleteTopic(b.kafka, 'orders')
  await untilDone(report)
})

it('does not report a request for an earlier source topic as done in an attached topic', async () => {
  const [a, b] = await Promise.all([start(), start()])
  await b.create('orders')
  const report = await erase(b)
  await eventually(async () => expect(erasuresOf(partsOf(b).metadata.image, true)).toEqual([]))
  await deleteTopic(b.kafka, 'orders')
  await a.create('orders', 1)
  await b.mirror(a)
  for (const step of ['failover l', 'delete l']) expect(await b.link(step)).toMatchObject({ exitCode: 0 })
  await a.mirror(b, '--topics orders --attach')
  await expectNeverDone(report, a, /earlier topic with this name/)
})

/** Stops a mirror of five records, whose source then reports that each request ends at offset 2. */
async function startStoppedMirror(state: MirrorStopped['state']) {
  const [a, b] = await Promise.all([start(), start()])
  await a.create('orders', 5)
  await b.mirror(a)
  const receive = vi
    .spyOn(MirrorPartition.prototype, 'receive')
    .mockRejectedValue(new MirrorStopped(state, 'stopped'))
  onTestFinished(() => receive.mockRestore())
  await b.expectStatus({ state: 'stopped' })
  const { describe } = LinkQueries.prototype
  const spy = vi.spyOn(LinkQueries.prototype, 'describe').mockImplementation(function (
    this: LinkQueries,
    ...args
  ) {
    return { ...describe.apply(this, args), topics: [{ endOffsets: [2], partitions: null }] }
  })
  onTestFinished(() => spy.mockRestore())
  return { a, b }
}

it("erases the records of a diverged mirror beyond the source's end offsets", async () => {
  const { a, b } = await startStoppedMirror('diverged')
  await untilDone(await erase(a))
  expect(await hasRecordsOf(b, a)).toBe(false)
})

it('waits for an overtaken mirror with later records, which can be newer than the request', async () => {
  const { a, b } = await startStoppedMirror('overtaken')
  const report = await erase(a)
  await eventually(async () => expect(report()).toBe('pending'))
  for (let count = 0; count < 3; count++) await b.nextRound()
  const { image } = partsOf(b).metadata
  expect(erasuresOf(image)).toEqual([])
  expect(deferredErasuresOf(image, 'l')).toMatchObject([{ topics: [{ endOffsets: [2] }] }])
})

it("applies the source's requests during a failback, and rejects its own", async () => {
  const [a, b] = await Promise.all([start(), start()])
  await a.create('orders', 1)
  await b.mirror(a)
  expect(await cli(a, 'cluster fence --reason switch')).toBe(0)
  expect(await b.link('promote l --quiet-period 0s')).toMatchObject({ exitCode: 0 })
  await b.link('delete l')
  const report = await erase(b)
  await b.produce('orders')
  expect(await cli(a, 'cluster fence --reason failback --allow-links')).toBe(0)
  await a.mirror(b, '--topics orders --attach')
  await untilDone(report)
  expect([await hasRecordsOf(a, a), await hasRecordsOf(a, b)]).toEqual([false, true])
  const erasures = await a.api.brokers[0]!.broker.erasures.load()
  const own = await erasures.prepare([partsOf(a).metadata.image.topics.get('orders')!], [Buffer.from('k')])
  await expect(erasures.submit(own, 'User:test')).rejects.toThrow(/fenced/)
  expect(await cli(b, 'cluster fence --reason switch')).toBe(0)
  expect(await a.link('promote l --quiet-period 0s')).toMatchObject({ exitCode: 0 })
})

it.each(['has', 'lacks'])(
  'keeps its own erasure after a restore of a backup that %s the mirror',
  async (state) => {
    const [a, b] = await Promise.all([start(), start()])
    await a.create(state === 'has' ? 'orders' : 'other', 1)
    await b.mirror(a)
    const backups = new MemoryBackups()
    const older = await backups.takeFrom(b.api.brokers[0]!)
    if (state === 'lacks') await a.create('orders', 1)
    await a.produce('orders')
    const untilEnd = (cluster: LinkedCluster, offset: number) =>
      eventually(async () =>
        expect(partsOf(cluster).registry.get('orders', 0)?.replica.highWatermark).toBe(offset),
      )
    const untilErased = (cluster: LinkedCluster) =>
      eventually(async () => expect(erasuresOf(partsOf(cluster).metadata.image, true)).toEqual([]))
    await untilEnd(b, 2)
    await erase(b)
    await untilErased(b)
    await backups.takeFrom(b.api.brokers[0]!)
    await a.produce('orders')
    const dependencies = { fileSystem: await backups.restore(older) }
    const restored = await LinkedCluster.start({ settings: SETTINGS, dependencies })
    await restored.link('resume l')
    await untilEnd(restored, 3)
    await untilErased(restored)
    const batches = await batchesOf(partsOf(restored).registry.get('orders', 0)!.log)
    expect(batches.flatMap((batch) => decodeRecords(batch)).map(({ offset }) => offset)).toEqual([2])
    expect(await restored.link('verify l')).toMatchObject({ exitCode: 0 })
  },
)
