import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { ArchiveAdmin } from '../../../src/broker/archive/archive-admin.ts'
import type { ArchiveContext, ArchiveDependencies } from '../../../src/broker/archive/archive-context.ts'
import { ArchiveStore } from '../../../src/broker/archive/archive-store.ts'
import { ARCHIVE_IDENTITY_ENTRY } from '../../../src/broker/metadata/archive-entry.ts'
import { entryConfigs } from '../../../src/broker/metadata/cluster-entry.ts'
import { replaceFileAtomically } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { rotateKey } from '../../../src/storage/objects/data-encryption-key.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { FaultyStore, isRecordObject, OUTAGE } from '../../support/fakes/faulty-store.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { ArchiveFixture } from '../../support/fixtures/archive-fixture.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const GUIDE = ['tiered-storage.md', 'archive-recovery.md']
  .map((page) => readFileSync(new URL(`../../../docs/operations/${page}`, import.meta.url), 'utf8'))
  .join('')
const WAIT = { timeout: 60_000, interval: 20 }

/** Starts a cluster whose archive has one object for each of the offsets 0 to `objectCount - 1`. */
async function startWith(objectCount: number, brokerCount = 1, settings = {}) {
  const fixture = await ArchiveFixture.start(brokerCount, settings)
  await fixture.createTopic()
  for (let index = 0; index < objectCount; index++) await fixture.archive(`record ${index}`)
  return { fixture, store: fixture.store, keys: await fixture.store.recordKeys() }
}

async function check({ cluster, running }: ArchiveFixture, isFull = false, { broker } = running[0]!) {
  const report = broker.broker.archive.loaded!.admin.startCheck(isFull)
  await cluster.until(() => report.isDone)
  const ranges = report.damaged.map(
    ({ kind, startOffset, endOffset }) => `${kind} ${startOffset}-${endOffset}`,
  )
  return { ...report, ranges }
}

async function flipByte(store: FaultyStore, key: string, position: number): Promise<void> {
  const bytes = await store.take(key)
  bytes[position]! ^= 1
  await store.direct.put(key, bytes)
}

describe('archive check', () => {
  it('reports each missing or corrupt range on any broker, and writes nothing', async () => {
    const { fixture, store, keys } = await startWith(8, 2)
    const leader = await fixture.leader()
    const follower = fixture.running.find((member) => member !== leader)!
    expect(await check(fixture, true, follower)).toMatchObject({
      error: null,
      objects: 8,
      ranges: [],
      unaccounted: [],
    })
    await store.take(keys[0]!)
    await store.take(keys[2]!)
    await flipByte(store, keys[3]!, 20)
    await flipByte(store, keys[5]!, 560)
    await store.direct.put(keys[7]!, (await store.take(keys[7]!)).subarray(0, -1))
    store.requests.length = 0
    const ranges = ['missing 0-1', 'missing 2-3', 'corrupt 3-4', 'corrupt 7-8']
    expect((await check(fixture, false, follower)).ranges).toEqual(ranges)
    expect((await check(fixture, true, leader)).ranges).toEqual(ranges.toSpliced(3, 0, 'corrupt 5-6'))
    expect(new Set(store.requests.map(([operation]) => operation))).toEqual(new Set(['get', 'scan']))
    await store.take(keys[7]!)
    await fixture.deleteRecords(4)
    expect((await check(fixture)).ranges).toEqual(['missing 7-8'])
    await flipByte(store, keys[6]!, 20)
    expect((await check(fixture)).ranges).toEqual(['corrupt 6-8'])
  })

  it('groups unaccounted objects, and accepts those that wait for their deletion', async () => {
    const { fixture, store, keys } = await startWith(1, 1, { 'remote.delete.delay.ms': '86400000' })
    await fixture.deleteTopic()
    const [clusterId, topicId, , folderId, name] = keys[0]!.split('/')
    const [folder, orphan] = [0, 7].map((partition) => `${clusterId}/${topicId}/${partition}/${folderId}/`)
    for (const key of [
      `${folder}notes`,
      `${orphan}${name}`,
      `~other/a/0/ab/${name}`,
      `~other/b/0/ab/${name}`,
    ])
      await store.direct.put(key, Buffer.from('abc'))
    expect((await check(fixture)).unaccounted).toEqual([
      { prefix: `${folder}notes`, objects: 1, bytes: 3 },
      { prefix: orphan, objects: 1, bytes: 3 },
      { prefix: '~other/', objects: 2, bytes: 6 },
    ])
  })

  it('does not report an outage, a failed mount or a deletion during the check as damage', async () => {
    const { fixture, store, keys } = await startWith(2)
    store.fault = OUTAGE
    expect(await check(fixture)).toMatchObject({ error: '503 Slow Down', ranges: [] })
    store.fault = null
    const identity = await store.take('archive-id')
    expect(await check(fixture)).toMatchObject({ error: expect.stringContaining('mounted'), ranges: [] })
    await store.direct.put('archive-id', identity)
    let resume: (() => void) | null = null
    store.fault = async (operation, key, send) => {
      if (operation === 'scan' && key !== 'keys/' && resume === null)
        await new Promise<void>((resolve) => (resume = resolve))
      return send()
    }
    const report = fixture.running[0]!.broker.broker.archive.loaded!.admin.startCheck(false)
    await fixture.cluster.until(() => resume !== null)
    await fixture.deleteRecords(1)
    await store.take(keys[0]!)
    resume!()
    await fixture.cluster.until(() => report.isDone)
    expect(report).toMatchObject({ error: null, damaged: [] })
  })

  it('ends when another check replaces it', async () => {
    const { fixture } = await startWith(1)
    const { admin } = fixture.running[0]!.broker.broker.archive.loaded!
    const first = admin.startCheck(true)
    expect(await check(fixture)).toMatchObject({ error: null, objects: 1 })
    expect([first.isDone, first.objects, admin.poll(first.id)]).toEqual([true, 0, null])
  })
})

describe('archive adopt', () => {
  const bucket = new FaultyStore()
  let archiveId: string
  beforeAll(async () => {
    archiveId = await new ArchiveStore(bucket, null, systemEnvironment).identify(null)
  })

  /** Returns the admin of a cluster with this lineage, whose last element is its own ID. */
  function adminOf(...lineage: string[]): ArchiveAdmin {
    const clusterId = lineage.pop()
    const clusterState = new Map(
      lineage.length === 0 ? [] : [['lineage', new Map(entryConfigs({ ancestors: lineage }))]],
    )
    clusterState.set(ARCHIVE_IDENTITY_ENTRY, new Map(entryConfigs({ id: archiveId, url: '/archive' })))
    const metadata = {
      image: { clusterId, clusterState, topicsById: new Map() },
      barrier: { pass: async () => true },
    }
    const context = { metadata, store: new ArchiveStore(bucket, null, systemEnvironment) }
    return new ArchiveAdmin(context as unknown as ArchiveContext, { calls: null } as ArchiveDependencies)
  }

  it('has one winner, which owns the objects of all its ancestors', async () => {
    const admins = ['c', 'd'].map((id) => adminOf('a', 'b', id))
    for (const admin of admins) expect(await admin.adopt(true)).toEqual(['a', 'b'])
    const results = await Promise.allSettled(admins.map((admin) => admin.adopt(false)))
    expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected'])
    const index = results.findIndex(({ status }) => status === 'fulfilled')
    const winner = 'cd'[index]!
    expect(await admins[index]!.adopt(false)).toEqual([])
    for (const loser of [admins[1 - index]!, adminOf('a', 'b'), adminOf('a')])
      await expect(loser.adopt(false)).rejects.toThrow(`the cluster ${winner} has already adopted`)
    expect(await adminOf('a', 'b', winner, 'e').adopt(false)).toEqual([winner])
    expect(await new ArchiveStore(bucket, null, systemEnvironment).ownerOf('a')).toBe('e')
  })
})

it('a running broker keeps its encrypted archive after a key rotation and an outage', async () => {
  const bucket = new FaultyStore()
  const oldKey = Buffer.alloc(32, 1)
  const newKey = Buffer.alloc(32, 2)
  const open = (key: Buffer) => new ArchiveStore(bucket, key, systemEnvironment)
  const running = open(oldKey)
  const id = await running.identify(null)
  await rotateKey(bucket, oldKey, newKey, (count) => systemEnvironment.randomBytes(count))
  bucket.fault = OUTAGE
  await expect(running.identify(id)).rejects.toThrow('503')
  bucket.fault = null
  expect([await running.identify(id), await open(newKey).identify(id)]).toEqual([id, id])
  await expect(open(oldKey).identify(id)).rejects.toThrow('wrong encryption key')
})

it('metrics show the upload lag during an outage, and no size while it is unknown', async () => {
  const { fixture, store } = await startWith(1, 3, { 'http.listener': '127.0.0.1:0' })
  const metrics = async () => {
    const { text } = await (await fixture.leader()).broker.broker.metrics!.scrape()
    const series = text.matchAll(/^millrace_archive_(\w+)(?:\{(?:topic="t"|operation="put")\})? (.*)$/gm)
    return Object.fromEntries(Array.from(series, ([, name, value]) => [name!, Number(value)]))
  }
  const before = await metrics()
  expect(before).toMatchObject({ upload_lag_bytes: 0, upload_lag_seconds: 0, failing_partitions: 0 })
  expect(before['transferred_bytes_total']).toBeGreaterThan(before['size_bytes']!)
  store.fault = OUTAGE
  await fixture.write('record 1')
  await fixture.cluster.pass(5000)
  const during = await metrics()
  expect(during).toMatchObject({ upload_lag_bytes: before['size_bytes'], failing_partitions: 1 })
  expect(during['upload_lag_seconds']).toBeGreaterThan(3)
  await fixture.stop(await fixture.leader())
  await fixture.eventually(async () => (await metrics())['failing_partitions'], 1)
  expect(Object.keys(await metrics()).filter((name) => /^(size|upload_lag)/.test(name))).toEqual([])
  for (const includeArchivedSizes of [true, false]) {
    const request = { topics: [{ topic: 't', partitions: [0] }], includeArchivedSizes }
    const { client } = await fixture.leader()
    const { results } = await fixture.cluster.done(client.call('DescribeLogDirs', 4, request))
    // A tagged field with its default value, -1, is not sent.
    expect(results[0]!.topics[0]!.partitions[0]!.archivedSize).toBe(includeArchivedSizes ? -2 : -1)
  }
  store.fault = null
  await fixture.eventually(async () => (await metrics())['size_bytes'], 2 * before['size_bytes']!)
})

it('a broker that cannot open the archive reports that before it has anything to upload', async () => {
  const store = new FaultyStore()
  store.fault = OUTAGE
  const fixture = await ArchiveFixture.start(1, { 'http.listener': '127.0.0.1:0' }, store)
  await fixture.createTopic()
  const { broker } = (await fixture.leader()).broker
  const failing = async () =>
    (await broker.metrics!.scrape()).text.match(/_failing_partitions\{topic="t"\} (\d+)/)?.[1]
  await fixture.eventually(failing, '1')
  store.fault = null
  await fixture.eventually(failing, '0')
})

it('the commands of the guide work with an encrypted directory', async () => {
  const root = testDirectory()
  writeFileSync(`${root}/archive.key`, 'ab'.repeat(32))
  writeFileSync(`${root}/new-archive.key`, 'cd'.repeat(32))
  const settings = {
    'remote.storage.url': `${root}/archive`,
    'remote.storage.key.file': '/keys/archive.key',
    'log.retention.check.interval.ms': '50',
  }
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/keys')
  await replaceFileAtomically(fileSystem, '/keys', 'archive.key', readFileSync(`${root}/archive.key`))
  const api = await AdminApi.start({ settings, dependencies: { fileSystem } })
  onTestFinished(() => api.stop())
  const cli = async (line: string) => {
    const http = line.startsWith('archive ') ? ` --http ${api.httpUrl}` : ''
    const { exitCode, out, notes } = await runCli(api.brokers[0]!.port, line + http, { input: ['hello\n'] })
    return `${exitCode}: ${out}${notes.join('\n')}`
  }
  const commands = [...GUIDE.replaceAll('\\\n', '').matchAll(/^(?:echo \S+ \| )?millrace ([^#\n]*)/gm)].map(
    ([, line]) => line!.trim(),
  )
  const run = (pattern: RegExp) =>
    cli(
      commands
        .find((line) => pattern.test(line))!
        .replace('/mnt/archive', `${root}/archive`)
        .replaceAll('/etc/millrace', root),
    )

  expect(await run(/^topic create/)).toMatch(/^0: /)
  expect(await run(/^produce/)).toMatch(/^0: /)
  await expect.poll(() => run(/^topic describe/), WAIT).toMatch(/size: 0 B local, [1-9]\d* B archived/)
  expect(await run(/^topic list/)).toMatch(/events +1 +1 +0 B +[1-9]\d* B/)
  expect((await api.call('GET', '/v1/topics/events')).body['archived_bytes']).toBeGreaterThan(0)
  expect(await run(/^consume/)).toMatch(/^0: hello/)
  expect(await run(/^archive check --full/)).toMatch(/^0: checked 1 object .*: 0 damaged ranges/)
  expect(await run(/^archive adopt$/)).toMatch(/^0: this cluster already owns/)
  expect(await run(/^archive adopt --confirm/)).toMatch(/^1: .*this is another cluster/)
  expect(await run(/^backup rotate-key/)).toMatch(/^0: rotated/)

  const files = readdirSync(`${root}/archive`, { recursive: true, encoding: 'utf8' })
  rmSync(`${root}/archive/${files.find(isRecordObject)}`)
  expect(await run(/^archive check$/)).toMatch(/^1: missing: events \[0\] offsets 0 to 0: /)
  expect(await run(/^records delete/)).toMatch(/^0: /)
  expect(await run(/^archive check$/)).toMatch(/^0: /)

  rmSync(`${root}/archive/archive-id`)
  await run(/^produce/)
  await expect
    .poll(() => cli('cluster health'), WAIT)
    .toMatch(/^1: .*cannot be archived \(.*mounted\): events \[0\]/s)
  for (const change of [/local.retention.ms=86400000/, /copy.disable=true/, /enable=false/])
    expect(await run(change)).toMatch(/^0: /)
})
