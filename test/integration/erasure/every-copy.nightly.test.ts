import { randomBytes } from 'node:crypto'
import { Redis } from 'ioredis'
import { expect, it, onTestFinished, vi } from 'vitest'
import type { BackupManifest } from '../../../src/backup/repository/manifest.ts'
import { Repository } from '../../../src/backup/repository/repository.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { EffectWriter } from '../../../src/broker/service-host/effect-writer.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { loadCodecIfNeeded } from '../../../src/protocol/compression.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { DirectoryStore } from '../../../src/storage/objects/directory-store.ts'
import { listObjects, type ObjectStore } from '../../../src/storage/objects/object-store.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { ArchiveFixture, TIERED } from '../../support/fixtures/archive-fixture.ts'
import {
  brokerFilesWithMarker,
  pendingCopies,
  untilAllErased,
  untilErased,
} from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby } from '../../support/fixtures/memory-standby.ts'
import { MirrorControl } from '../../support/fixtures/mirror-control.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { containsMarker, filesWithMarker } from '../../support/runtime/find-marker.ts'

const MARKER = 'x-personal-data'
const STATE_MARKER = 'deleted-service-state'
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
const SETTINGS = { 'remote.storage.key.file': '/archive.key', 'remote.delete.delay.ms': '86400000' }
const ENCRYPTED = { 'log.encryption.key.file': '/archive.key' }
const ARCHIVE_KEY = Buffer.from(randomBytes(32).toString('base64'))

type Site = Awaited<ReturnType<typeof startServiceCluster>>

const markedFiles = (disk: MemoryFileSystem) => filesWithMarker(disk, '/data', MARKER)
const directoriesOf = (files: readonly string[]) =>
  [...new Set(files.map((path) => path.split('/')[2]))].sort()
const contextOf = async ({ broker }: Member) => (await broker.broker.erasures.load()).context

async function withKey(disk = new MemoryFileSystem()): Promise<MemoryFileSystem> {
  disk.poke('/archive.key', 0, ARCHIVE_KEY)
  return disk
}

async function hasMarker(
  store: Pick<ObjectStore, 'get'>,
  objects: readonly { key: string; byteLength: number }[],
  marker = MARKER,
): Promise<boolean> {
  for (const { key, byteLength } of objects)
    if (await containsMarker(await store.get(key, 0, byteLength), marker)) return true
  return false
}

/** Reads the objects through a broker, which decrypts them. */
async function isInArchive({ running, cluster, store: { direct } }: ArchiveFixture): Promise<boolean> {
  const { store } = (await contextOf(running[0]!)).archive.loaded!.context
  await cluster.done(store.identify(null))
  const objects = (await listObjects(store, '')).filter(({ key }) => /\/\d{20}\.\d+$/.test(key))
  expect(await hasMarker(direct, await listObjects(direct, ''))).toBe(false)
  return cluster.done(hasMarker(store, objects))
}

/** Returns the disk of a broker that has stopped as if by `kill -9`. */
function kill({ running, cluster }: ArchiveFixture, member: Member): MemoryFileSystem {
  const disk = member.broker.fileSystem.kill()
  // It never finishes stopping, so its peer connections are closed first.
  void member.broker.broker.mirrors.dependencies.member?.close()
  void member.broker.stop()
  for (const list of [running, cluster.members]) list.splice(list.indexOf(member), 1)
  return disk
}

/** Writes the marker with the key `x`: with each codec, in transactions, over HTTP, and through the services. */
async function writeRecords({ fixture, call, produce: post }: Site): Promise<void> {
  const { cluster, running } = fixture
  const recordsOf = (...values: string[]) =>
    values.map((value) => ({
      timestamp: cluster.environment.wallMs(),
      key: Buffer.from(value[0]!),
      value: Buffer.from(value),
    }))
  await loadCodecIfNeeded('zstd')
  for (const topic of ['t', 'compacted']) {
    const { client } = await cluster.leaderOf(topic)
    for (const compression of CODECS) {
      const batch = encodeBatch({ records: recordsOf(MARKER, compression), compression })
      expect((await cluster.done(produce(client, topic, batch))).errorCode).toBe(0)
    }
    await post(topic, 'x', MARKER)
  }
  for (const isCommit of [true, false]) {
    const transactionalId = String(isCommit)
    const client = new TransactionalClient(running[0]!.client, transactionalId)
    await cluster.done(client.findCoordinators('g'))
    const { client: wire } = await cluster.leaderOf('__transaction_state')
    const producer = new TransactionalClient(wire, transactionalId)
    await fixture.eventually(async () => (await producer.init()).error, 'NONE')
    await fixture.eventually(() => producer.addPartitions({ t: [0] }), ['NONE'])
    const batch = encodeBatch({
      ...producer.producer,
      baseSequence: 0,
      isTransactional: true,
      records: recordsOf(MARKER),
    })
    const leader = await fixture.leader()
    expect((await cluster.done(produce(leader.client, 't', batch, { transactionalId }))).errorCode).toBe(0)
    expect((await cluster.done(producer.end(isCommit))).error).toBe('NONE')
  }
  await post('delay', 'x', MARKER, { 'deliver-after': '0' })
  await post('delay', 'x', MARKER, { 'deliver-after': '3600000' })
  await call('PUT', 'schedules/s', {
    pattern: '@at 2199-01-01T00:00:00Z',
    target: { topic: 't', key: 'x', value: MARKER },
  })
  await call('POST', 'schedules/s/trigger', {})
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  receiver.respond = () => ({ status: 400 })
  await post('hooked', 'x', MARKER)
  await call('PUT', 'webhooks/w', {
    url: receiver.url,
    topics: ['hooked'],
    starts_at: 'earliest',
    retry: { schedule_ms: [] },
  })
  await fixture.eventually(
    async () => directoriesOf(await brokerFilesWithMarker(fixture, MARKER)).includes('hooked.dlq-0'),
    true,
  )
  await fixture.eventually(
    async () => (await fixture.read()).filter((value) => value === MARKER).length,
    CODECS.length + 4,
  )
  await call('DELETE', 'schedules/s')
}

async function writeAndDeleteState({ fixture, call }: Site): Promise<void> {
  await call('PUT', 'queues/q', {})
  const { id } = await call<{ id: string }>('POST', 'queues/q/jobs', { payload: STATE_MARKER })
  await call('POST', 'counters/web', { name: STATE_MARKER, by: 1 })
  const redis = new Redis(fixture.running[0]!.broker.broker.resp!.port, '127.0.0.1', {
    retryStrategy: () => null,
  })
  await fixture.eventually(() => redis.set('k', STATE_MARKER).catch(String), 'OK')
  await fixture.cluster.done(redis.del('k'))
  redis.disconnect()
  await call('DELETE', `queues/q/jobs/${id}`)
  await call('DELETE', `counters/web/${STATE_MARKER}`)
}

async function startMirror({ cluster, running }: ArchiveFixture) {
  const mirror = await cluster.done(MemoryBroker.start({}, { environment: cluster.environment }))
  onTestFinished(() => cluster.done(mirror.stop()))
  const control = new MirrorControl(
    () => mirror.broker,
    () => cluster.pass(50),
  )
  const link = (fields = {}) => {
    const bootstrap = running.map(({ broker }) => `127.0.0.1:${broker.port}`)
    const topics = ['t', 'compacted', 'hooked*']
    return cluster.done(
      control.putLink({ bootstrap, sourceClusterId: running[0]!.broker.broker.clusterId, topics, ...fields }),
    )
  }
  await link()
  return { mirror, link }
}

/** A restore leaves the markers in the services' logs, until the restored cluster has repeated the requests. */
async function expectCleanRestore({ store }: ArchiveFixture, disk: MemoryFileSystem): Promise<void> {
  const directories = directoriesOf(await markedFiles(disk))
  expect(new Set(directories.map((name) => name!.startsWith('__millrace_')))).toEqual(new Set([true]))
  const restored = await ArchiveFixture.start(0, SETTINGS, store, BUILT_IN_SERVICES)
  restored.cluster.environment.advance(2 * 3_600_000)
  await restored.join(ENCRYPTED, await withKey(disk))
  await restored.write('x-new')
  await untilAllErased(restored)
  await restored.cluster.pass(5000)
  expect(await restored.read()).toEqual([...CODECS, 'archived', 'x-new'])
  // This proves that the search decrypts.
  await restored.eventually(() => filesWithMarker(disk, '/data/compacted-0', 'snappy'), [])
  expect(directoriesOf(await brokerFilesWithMarker(restored, 'snappy'))).toContain('compacted-0')
  for (const marker of [MARKER, STATE_MARKER])
    expect(await brokerFilesWithMarker(restored, marker)).toEqual([])
}

it('leaves the marker in no copy, despite kills, a full disk and a returning replica', async () => {
  const site = await startServiceCluster(3, SETTINGS, withKey)
  const { fixture, call, createTopic, produce: post } = site
  const { cluster, running } = fixture
  await createTopic('t', TIERED)
  await createTopic('compacted', { 'cleanup.policy': 'compact' })
  await createTopic('delay', { 'delayed.target': 't' })
  await createTopic('late', { 'delayed.target': 'compacted' })
  for (const topic of ['hooked', 'hooked.dlq']) await createTopic(topic)
  await writeRecords(site)
  await writeAndDeleteState(site)
  await fixture.archive('archived')

  const { mirror, link } = await startMirror(fixture)
  const mirrored = ['compacted-0', 'hooked-0', 'hooked.dlq-0', 't-0']
  await fixture.eventually(async () => directoriesOf(await markedFiles(mirror.fileSystem)), mirrored)
  const plain = new DirectoryStore('/backups', new MemoryFileSystem(), systemEnvironment)
  const { store } = await Repository.open(plain, { key: randomBytes(32), isForBackup: true, randomBytes })
  const backups = new MemoryBackups(store)
  const backUp = () => cluster.done(backups.takeFrom(running[0]!.broker))
  const isInBackup = ({ packs }: BackupManifest, marker = MARKER) =>
    hasMarker(
      store,
      packs.map(({ name, byteLength }) => ({ key: `packs/${name}`, byteLength })),
      marker,
    )
  const old = await backUp()
  const standby = new MemoryStandby(backups.repository)
  await standby.catchUp()
  expect([await isInArchive(fixture), await isInBackup(old), await isInBackup(old, STATE_MARKER)]).toEqual([
    true,
    true,
    true,
  ])
  expect(await markedFiles(standby.disk)).not.toEqual([])

  // These deliveries reach a tiered and a compacted topic after the request, so they need follow-ups.
  const blocked = vi.spyOn(EffectWriter.prototype, 'deliver').mockResolvedValue({ kind: 'unavailable' })
  onTestFinished(() => blocked.mockRestore())
  for (const topic of ['delay', 'late']) await post(topic, 'x', MARKER, { 'deliver-after': '0' })
  await cluster.pass(3000)
  const withBufferedOutput = await backUp()

  const offline = kill(fixture, running[2]!)
  const full = running[1]!.broker.fileSystem
  const { id } = await call<{ id: string }>('POST', 'erasures', { keys: ['x'], confirm: true })
  full.capacityBytes = full.usedBytes()
  await cluster.pass(5000)
  full.capacityBytes = Number.POSITIVE_INFINITY
  expect(await pendingCopies(fixture, id)).not.toBeNull()

  // The returning replica is killed while it replaces a segment.
  let rewriting: MemoryFileSystem | undefined
  offline.delay = async ({ kind, path }) => {
    if (kind === 'rename' && path.includes('/compacted-0/') && path.includes('.log'))
      rewriting ??= offline.kill()
  }
  const returned = await fixture.join({}, offline)
  await fixture.eventually(async () => rewriting !== undefined, true)
  kill(fixture, returned)
  // It returns with encryption at rest, so it encrypts its segments while it erases.
  await fixture.join(ENCRYPTED, rewriting)
  await fixture.eventually(() => pendingCopies(fixture, id), ['services null'])

  // The controller is killed while the first follow-up is open.
  blocked.mockRestore()
  const contexts = await Promise.all(running.map(contextOf))
  await cluster.until(() => contexts.every(({ metadata }) => erasuresOf(metadata.image).length > 1))
  const controller = running[contexts.findIndex(({ metadata }) => metadata.isActiveController)]!
  await fixture.join(controller.broker.broker.encryption ? ENCRYPTED : {}, kill(fixture, controller))
  await link()
  await untilErased(fixture, id)
  expect(await isInArchive(fixture)).toBe(false)
  // The deleted schedule is service state.
  expect(
    directoriesOf(await brokerFilesWithMarker(fixture, MARKER)).filter((name) => !name!.includes('sched')),
  ).toEqual([])
  await untilErased(
    fixture,
    (await call<{ id: string }>('POST', 'erasures', { services: true, confirm: true })).id,
  )
  for (const marker of [MARKER, STATE_MARKER])
    expect(await brokerFilesWithMarker(fixture, marker)).toEqual([])
  await fixture.eventually(() => markedFiles(mirror.fileSystem), [])
  await fixture.eventually(() => fixture.read(), [...CODECS, 'archived'])

  const clean = await backUp()
  expect([await isInBackup(clean), await isInBackup(clean, STATE_MARKER)]).toEqual([false, false])
  await standby.catchUp()
  for (const marker of [MARKER, STATE_MARKER])
    expect(await filesWithMarker(standby.disk, '/data', marker)).toEqual([])

  for (const backup of [old, withBufferedOutput])
    await expectCleanRestore(fixture, await backups.restore(backup))
}, 900_000)
