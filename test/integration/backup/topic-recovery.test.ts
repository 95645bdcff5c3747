import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type { ClusterSource } from '../../../src/backup/cluster-source.ts'
import { planPrune } from '../../../src/backup/prune.ts'
import { type RecoveryOptions, recoverTopic } from '../../../src/backup/recover/recover-topic.ts'
import type { BackupManifest } from '../../../src/backup/repository/manifest.ts'
import { estimateExpiryMs } from '../../../src/backup/retention.ts'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { decodeFetched } from '../../../src/kafka-client/consume/fetched-records.ts'
import type { ConsumedRecord } from '../../../src/kafka-client/record.ts'
import { encodeBatch, type RecordInput } from '../../../src/protocol/records.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { listObjects, type ObjectStore } from '../../../src/storage/objects/object-store.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { openCluster } from '../../support/clients/connect-kafka-client.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { jsonOf, runCli } from '../../support/clients/run-cli.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'
import { OUTAGE } from '../../support/fakes/faulty-store.ts'
import { ArchiveFixture, OFFSETS, TIERED } from '../../support/fixtures/archive-fixture.ts'
import { requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'
import { MemoryStandby, restoredLogs } from '../../support/fixtures/memory-standby.ts'
import { rollBack, takeDiskSnapshot } from '../../support/fixtures/rollback.ts'
import { filesWithMarker } from '../../support/runtime/find-marker.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const DAY_MS = 86_400_000
const NEWEST_ONLY = { last: 1, withinMs: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0 }
const KEEP_LOCAL = { 'local.retention.bytes': '-2' }

/** The cluster into which topics are recovered. Its defaults would reject, change or expire the records. */
let target: MemoryBroker
let targetCount = 0
beforeAll(async () => {
  target = await MemoryBroker.start({
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.num.partitions': '1',
    'log.cleanup.policy': 'compact',
    'log.message.timestamp.type': 'LogAppendTime',
    'log.message.timestamp.before.max.ms': '1',
    'message.max.bytes': '1000',
  })
})
afterAll(() => target.stop())

async function recordsOf(topic: string, partition = 0): Promise<ConsumedRecord[]> {
  const client = await target.connect()
  const records: ConsumedRecord[] = []
  for (let fetchOffset = 0; ; ) {
    const response = await fetchOne(client, topic, { fetchOffset }, { isolationLevel: 1, index: partition })
    expect(response.errorCode).toBe(0)
    const fetched = { topic, partition, bytes: response.records!, aborted: response.abortedTransactions }
    const decoded = decodeFetched(fetched, fetchOffset)
    for (const record of decoded.records) records.push(record)
    fetchOffset = decoded.nextOffset
    if (fetchOffset >= response.highWatermark) return records
  }
}

const valuesOf = async (topic: string) => (await recordsOf(topic)).map(({ value }) => String(value))

async function copyToDisk(store: ObjectStore): Promise<string> {
  const root = testDirectory()
  for (const { key, byteLength } of await listObjects(store, '')) {
    mkdirSync(dirname(`${root}/${key}`), { recursive: true })
    writeFileSync(`${root}/${key}`, await store.get(key, 0, byteLength))
  }
  return root
}

/** A cluster with the topic `t`, and its backups. */
class Original {
  readonly backups = new MemoryBackups()
  readonly fixture: ArchiveFixture

  constructor(fixture: ArchiveFixture) {
    this.fixture = fixture
  }

  static async start(configs = TIERED, settings = {}): Promise<Original> {
    const fixture = await ArchiveFixture.start(1, settings)
    await fixture.createTopic(configs)
    return new Original(fixture)
  }

  backUp(adapt?: (source: ClusterSource) => void): Promise<BackupManifest> {
    return this.fixture.cluster.done(this.backups.takeFrom(this.fixture.running[0]!.broker, adapt))
  }

  /** Runs a `backup` command on a copy of the repository. `ARCHIVE` stands for a copy of the archive. */
  async run(command: string, options = ''): Promise<string> {
    const archive = options.includes('ARCHIVE') ? await copyToDisk(this.fixture.store.direct) : ''
    const line = `backup ${command} ${await copyToDisk(this.backups.store)} ${options.replace('ARCHIVE', archive)}`
    // Pruning compares its clock with the times of the backups, which are simulated.
    const wallMs = () => this.fixture.cluster.environment.wallMs()
    const environment = command === 'prune' ? { ...systemEnvironment, wallMs } : systemEnvironment
    const { exitCode, notes } = await runCli(target.port, line, { environment })
    return `${exitCode}: ${notes.join('\n')}`
  }

  recover(options: string): Promise<string> {
    return this.run('recover', `--topic t ${options}`)
  }

  /** Recovers `t` into a new topic, and resolves to the JSON output and the recovered values. */
  async recoverAll(options = '') {
    const to = `all${targetCount++}`
    const archive = await copyToDisk(this.fixture.store.direct)
    const line = `backup recover ${await copyToDisk(this.backups.store)} --archive ${archive} --topic t --to ${to} --json`
    const result = await runCli(target.port, `${line} ${options}`.trim())
    expect(result.exitCode, result.notes.join()).toBe(0)
    const [report] = jsonOf(result) as { other_topics: { topic_id: string; until: string | null }[] }[]
    return { ...report!, values: await valuesOf(to) }
  }

  /** Prunes all backups but the newest, and resolves to the numbers of those that remain. */
  async prune(nowMs = this.fixture.cluster.environment.wallMs()): Promise<number[]> {
    const { repository } = this.backups
    await repository.delete((await planPrune(repository, NEWEST_ONLY, nowMs)).expired, () => true)
    return (await repository.listHeaders()).map(({ sequence }) => sequence)
  }

  /** Starts a transaction with one record. */
  async begin(value: string): Promise<TransactionalClient> {
    const { cluster, running } = this.fixture
    const client = new TransactionalClient(running[0]!.client, value)
    await cluster.done(client.findCoordinators('g'))
    await this.fixture.eventually(
      async () => (await client.init(undefined, { timeoutMs: 900_000 })).error,
      'NONE',
    )
    await cluster.done(client.addPartitions({ t: [0] }))
    expect((await cluster.done(client.write('t', 0, { value }))).error).toBe('NONE')
    return client
  }

  async end(client: TransactionalClient, isCommitted: boolean): Promise<void> {
    await this.fixture.cluster.done(client.end(isCommitted).then(() => client.settled()))
  }

  /** Resolves to an `--until` option for a time between the earlier and the later events. */
  async mark(): Promise<string> {
    const { cluster } = this.fixture
    await cluster.pass(5)
    const time = new Date(cluster.environment.wallMs()).toISOString()
    await cluster.pass(5)
    return `--until ${time}`
  }
}

describe('backup recover', () => {
  it('keeps partitions, keys, headers and timestamps, and accepts only its own target', async () => {
    const original = new Original(await ArchiveFixture.start())
    const { cluster, running } = original.fixture
    const configs = { 'allow.ignored.headers': 'true', 'retention.ms': '-1' }
    await cluster.done(createTopics(running[0]!.client, ['t'], configs, { partitions: 3 }))
    const headers = [{ key: 'deliver-after', value: Buffer.from('5000') }]
    const records: RecordInput[] = [
      { timestamp: 1_000, key: null, value: Buffer.alloc(2_000_000), headers },
      { timestamp: -1, key: Buffer.from('k'), value: null, headers: [{ key: 'h', value: null }] },
    ]
    const batch = encodeBatch({ records, compression: 'gzip' })
    const written = await cluster.done(produce(running[0]!.client, 't', batch, { index: 2 }))
    expect(written.errorCode).toBe(0)
    await original.backUp()

    expect(await original.recover('--to whole')).toMatch(/^0: .*cannot be recovered.*wrote 2 records/s)
    const sizeOf = ({ key, value, headers }: RecordInput) => ({ key, bytes: value?.length, headers })
    const recovered = await recordsOf('whole', 2)
    expect(recovered.map(sizeOf)).toEqual(records.map(sizeOf))
    expect(recovered.map(({ timestampMs }) => timestampMs)).toEqual([1_000, -1])
    expect(await original.recover('--to whole')).toMatch(/^0: resuming.*wrote 0 records/s)
    expect(await original.recover('--to whole --until 1h')).toMatch(/^1: .*target of another recovery/)
    await createTopics(await target.connect(), ['foreign'], {}, { partitions: 3 })
    expect(await original.recover('--to foreign')).toMatch(/^1: .*is not the target of this recovery/s)
    expect(await original.recover('--to x --until yesterday')).toMatch(/^2: .*'yesterday': expected a time/)
    expect(await original.run('recover', '--topic other --to x')).toMatch(/^3: .*has the topic other/)
  })

  it('recovers exactly the records of a backup at its time, whatever the timestamps of later ones', async () => {
    const original = await Original.start({})
    const { fixture } = original
    const timestamp = await fixture.write('a')
    const { takenAtMs } = await original.backUp()
    const late = encodeBatch({ records: [{ timestamp, key: null, value: Buffer.from('late') }] })
    await fixture.cluster.done(produce(fixture.running[0]!.client, 't', late))
    await fixture.cluster.pass(5)
    await original.backUp()
    const valuesAt = async (ms: number) => (await original.recoverAll(`--until @${ms}`)).values
    expect([await valuesAt(takenAtMs), await valuesAt(takenAtMs + 1)]).toEqual([['a'], ['a', 'late']])
  })

  it('recovers a topic as it was at a time, across DeleteRecords, a deletion and a new topic', async () => {
    const original = await Original.start({})
    const { fixture } = original
    await fixture.write('a')
    const beforeBackups = await original.mark()
    await fixture.write('b')
    const slow = await original.begin('slow')
    await original.backUp()
    await fixture.write('c')
    const beforeCommit = await original.mark()
    await original.end(slow, true)
    const beforeMistake = await original.mark()
    await fixture.write('mistake')
    await fixture.deleteRecords(2)
    await original.backUp()
    await fixture.deleteTopic()
    await original.backUp()
    const afterDeletion = await original.mark()
    await fixture.createTopic({})
    await fixture.write('new')
    await original.backUp()

    for (const [index, [until, values]] of (
      [
        [beforeBackups, ['a']],
        [beforeCommit, ['a', 'b', 'c']],
        [beforeMistake, ['a', 'b', 'slow', 'c']],
        [afterDeletion, ['slow', 'c', 'mistake']],
      ] as const
    ).entries()) {
      expect(await original.recover(`--to at${index} ${until}`)).toMatch(/^0: /)
      expect(await valuesOf(`at${index}`)).toEqual(values)
    }
    expect(await original.recover('--to newest')).toMatch(/^0: .*created again.*pass --until 2/s)
    expect(await valuesOf('newest')).toEqual(['new'])
  })

  it('joins the archive, the backup and newer archived records, and skips nothing unless asked', async () => {
    const original = await Original.start()
    const { fixture } = original
    await fixture.archive('a')
    await original.end(await original.begin('aborted in the archive'), false)
    await fixture.archive('b')
    await fixture.alter(KEEP_LOCAL)
    await original.end(await original.begin('aborted in the backup'), false)
    const committed = await original.begin('c')
    const aborted = await original.begin('aborted later')
    await original.backUp()
    await original.end(committed, true)
    await original.end(aborted, false)
    await fixture.alter(TIERED)
    await fixture.archive('d')
    await fixture.deleteTopic()

    expect(await original.recover('--to tiered')).toMatch(/^2: .*--archive/)
    const absent = `${testDirectory()}/absent`
    expect(await original.recover(`--to tiered --archive ${absent}`)).toMatch(/^2: .*is not the archive/)
    expect(existsSync(absent)).toBe(false)
    expect(await original.recover('--to tiered --archive ARCHIVE')).toMatch(
      /^0: .*ends at offset 11.*cannot be recovered/s,
    )
    expect(await valuesOf('tiered')).toEqual(['a', 'b', 'c', 'd'])
    expect(await original.recover('--to local --skip-missing')).toMatch(/^0: .*open: 2.*offsets 0 to 3/s)
    expect(await valuesOf('local')).toEqual([])

    await fixture.store.take((await fixture.store.recordKeys())[0]!)
    const damaged = '--to damaged --archive ARCHIVE'
    expect(await original.recover(damaged)).toMatch(/^3: .*cannot read offsets 0 to 0 of t \[0\]/s)
    expect(await original.recover(`${damaged} --skip-missing`)).toMatch(
      /^0: resuming.*skipped offsets 0 to 0/s,
    )
    expect(await valuesOf('damaged')).toEqual(['b', 'c', 'd'])
  })

  it('does not continue a restored cluster with the records of its original', async () => {
    const original = await Original.start()
    await original.fixture.archive('shared')
    await original.backUp()
    await original.fixture.archive('only in the original')
    const restored = new Original(await ArchiveFixture.start(0, {}, original.fixture.store))
    restored.fixture.cluster.environment.advance(120_000)
    await restored.fixture.join({}, await original.backups.restore())
    await restored.backUp()
    expect(await restored.recover('--to restored --archive ARCHIVE')).toMatch(/^0: /)
    expect(await valuesOf('restored')).toEqual(['shared'])
  })

  it('leaves out erased records of the archive and of an older backup', async () => {
    const original = await Original.start()
    const { fixture } = original
    await fixture.archive('a', 'x-archived')
    await fixture.alter(KEEP_LOCAL)
    await fixture.write('x-local', 'b')
    await original.backUp()
    const until = await original.mark()
    await requestErasure(fixture, ['x'])
    await fixture.write('x-later')
    await original.backUp()
    expect(await original.recover(`--to erased --archive ARCHIVE ${until}`)).toMatch(/^0: /)
    expect(await valuesOf('erased')).toEqual(['a', 'b'])
    expect(await original.recover('--to erased-later --archive ARCHIVE')).toMatch(/^0: /)
    expect(await valuesOf('erased-later')).toEqual(['a', 'b', 'x-later'])
  })

  it('needs the key of an encrypted archive', async () => {
    const keyFile = `${testDirectory()}/key`
    const disk = new MemoryFileSystem()
    writeFileSync(keyFile, 'ab'.repeat(32))
    disk.poke('/key', 0, Buffer.from('ab'.repeat(32)))
    const original = new Original(await ArchiveFixture.start(0, { 'remote.storage.key.file': '/key' }))
    await original.fixture.join({}, disk)
    await original.fixture.createTopic()
    await original.fixture.archive('secret')
    await original.backUp()
    const options = '--to encrypted --archive ARCHIVE'
    expect(await original.recover(options)).toMatch(/^2: .*is encrypted/)
    expect(await original.recover(`${options} --archive-key-file ${keyFile}`)).toMatch(/^0: /)
    expect(await valuesOf('encrypted')).toEqual(['secret'])
  })

  it('writes each record once, although a run is cut off, its backup is pruned, and two copies run', async () => {
    const original = await Original.start({})
    const { fixture, backups } = original
    const open = await original.begin('committed after the backup')
    const values = Array.from({ length: 41_000 }, (_, index) => String(index))
    for (let from = 0; from < values.length; from += 10_000)
      await fixture.cluster.done(
        produce(fixture.running[0]!.client, 't', batchOf(values.slice(from, from + 10_000))),
      )
    const first = await original.backUp()
    const run = async (beforeRequest: (api: string) => Promise<unknown> | undefined = () => undefined) => {
      const cluster = await openCluster(`127.0.0.1:${target.port}`)
      onTestFinished(() => cluster.close())
      const send = cluster.sendToCoordinator.bind(cluster)
      cluster.sendToCoordinator = (async (...args: Parameters<typeof send>) => {
        await beforeRequest(args[1])
        return send(...args)
      }) as typeof send
      const options: RecoveryOptions = {
        cluster,
        repository: backups.repository,
        archive: null,
        topic: 't',
        target: { name: 'once' },
        until: null,
        skipsMissing: false,
        signal: new AbortController().signal,
        log() {},
        onProgress() {},
      }
      return recoverTopic(options)
    }

    // The first run stalls before its third commit, while the second one takes over.
    let commitCount = 0
    const takeOver = async () => {
      await original.end(open, true)
      await fixture.write('newer')
      await original.backUp()
      await backups.repository.delete([first], () => true)
      expect(await run()).toMatchObject({ isComplete: true, recordCount: 21_000 })
    }
    const stalled = run((api) => (api === 'EndTxn' && ++commitCount === 3 ? takeOver() : undefined))
    await expect(stalled).rejects.toThrow('another one started')
    expect((await valuesOf('once')).join()).toBe(values.join())
  })
})

const LONG_DELAY = { 'remote.delete.delay.ms': String(DAY_MS) }

describe('a recovery from several sources', () => {
  it('suggests a time that recovers all of an earlier topic, whatever its timestamps, also after a prune', async () => {
    const original = await Original.start(TIERED, LONG_DELAY)
    const { fixture } = original
    await fixture.archive('a')
    await original.backUp()
    const records = [
      { timestamp: fixture.cluster.environment.wallMs() + 30_000, key: null, value: Buffer.from('ahead') },
    ]
    await fixture.cluster.done(produce(fixture.running[0]!.client, 't', encodeBatch({ records })))
    await fixture.write('b')
    await fixture.eventually(async () => Number(await fixture.offset(OFFSETS.tiered)) >= 1, true)
    const archivedEnd = Number(await fixture.offset(OFFSETS.tiered)) + 1
    await fixture.deleteTopic()
    await fixture.createTopic({})
    await original.backUp()
    const { other_topics } = await original.recoverAll()
    await original.mark()
    await original.backUp()
    expect(await original.prune()).toEqual([1, 3])
    expect(await original.recoverAll(`--until ${other_topics[0]!.until}`)).toMatchObject({
      values: ['a', 'ahead', 'b'].slice(0, archivedEnd),
      complete: false,
      partitions: [{ from: 0, to: archivedEnd, missing: [], ending: 'unknown' }],
    })
  })

  it('bridges two backups with the archive, even without the first one', async () => {
    const original = await Original.start(TIERED, LONG_DELAY)
    const { fixture } = original
    await original.backUp()
    await fixture.archive('a')
    await fixture.archive('b')
    await fixture.alter(KEEP_LOCAL)
    await fixture.write('c')
    const until = await original.mark()
    await fixture.deleteRecords(2)
    await original.backUp()
    const all = { values: ['a', 'b', 'c'], complete: true, partitions: [{ to: 3, ending: 'backup' }] }
    expect(await original.recoverAll(until)).toMatchObject(all)
    expect(await original.prune()).toEqual([2])
    expect(await original.recoverAll(until)).toMatchObject(all)
    expect(await original.recoverAll()).toMatchObject({ values: ['c'] })
    await fixture.alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
    await original.backUp()
    await original.prune()
    expect(await original.recoverAll(until)).toMatchObject(all)
  })

  it('continues after records that were deleted between two backups, and reports them in every run', async () => {
    const original = await Original.start({})
    const { fixture } = original
    await fixture.write('a')
    await original.backUp()
    await fixture.write('lost', 'lost')
    await fixture.write('b')
    const until = await original.mark()
    await fixture.write('too late')
    await fixture.deleteRecords(3)
    await original.backUp()
    expect(await original.recoverAll(until)).toMatchObject({
      values: ['a', 'b'],
      partitions: [{ from: 0, to: 4, missing: [{ from: 1, to: 3, reason: 'deleted' }], ending: 'timestamp' }],
    })
    for (let run = 0; run < 2; run++) {
      const output = await original.recover(`--to gap ${until}`)
      expect(output).toMatch(/^0: .*skipped offsets 1 to 2 of t \[0\], which were deleted/s)
      expect(output).not.toContain('complete')
    }
  })

  it('finds topics that no backup had, or had only before their first upload', async () => {
    const original = await Original.start(TIERED, LONG_DELAY)
    const { fixture } = original
    await original.backUp()
    for (const value of ['first', 'second']) {
      await fixture.archive(value)
      await fixture.deleteTopic()
      await fixture.createTopic()
    }
    await original.backUp()
    await original.backUp()
    await original.prune()
    const [second, first] = (await original.recoverAll()).other_topics
    expect((await original.recoverAll(`--until ${first!.until}`)).values).toEqual(['first'])
    expect(second!.until).toBeNull()
    expect(await original.recoverAll(`--topic-id=${second!.topic_id}`)).toMatchObject({
      values: ['second'],
      original_configs: null,
    })
    const other = `--to other --archive ${testDirectory()} --until ${first!.until}`
    expect(await original.recover(other)).toMatch(/^2: .*is not the archive/)
  })

  it('takes the records of a missing object from an older backup, and reports a corrupt last object', async () => {
    const original = await Original.start({ ...TIERED, ...KEEP_LOCAL })
    const { fixture } = original
    await fixture.write('a')
    await original.backUp()
    await fixture.alter(TIERED)
    await fixture.untilArchived()
    await fixture.archive('b')
    await original.backUp()
    await fixture.archive('c')
    const keys = await fixture.store.recordKeys()
    for (const key of [keys[0]!, keys.at(-1)!]) await fixture.store.take(key)
    await fixture.store.direct.put(keys.at(-1)!, Buffer.alloc(600))
    expect(await original.recover('--to last --archive ARCHIVE')).toMatch(/cannot read offsets 2 to 2/)
    expect(await original.recoverAll('--skip-missing')).toMatchObject({
      values: ['a', 'b'],
      partitions: [{ missing: [{ from: 2, to: 3, reason: 'archive' }], ending: 'unknown' }],
    })
  })

  it('does not take the records of a missing object from a backup before a rollback', async () => {
    const original = await Original.start({ ...TIERED, ...KEEP_LOCAL })
    const { fixture } = original
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.write('old')
    await original.backUp()
    await rollBack(fixture, snapshot)
    await fixture.alter(TIERED)
    await fixture.archive('new')
    await fixture.archive('b')
    await original.backUp()
    for (const key of (await fixture.store.recordKeys()).slice(0, -1)) await fixture.store.take(key)
    expect(await original.recoverAll('--skip-missing')).toMatchObject({
      values: ['b'],
      partitions: [{ missing: [{ from: 0, to: 1, reason: 'archive' }] }],
    })
  })

  it('never joins the records from both sides of a rollback', async () => {
    const original = await Original.start({})
    const { fixture } = original
    await fixture.write('shared')
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.write('old')
    await original.backUp()
    const beforeRollback = await original.mark()
    await rollBack(fixture, snapshot)
    await fixture.write('new 1')
    await fixture.write('new 2')
    const afterRollback = await original.mark()
    await original.backUp()
    expect(await original.recoverAll(beforeRollback)).toMatchObject({
      values: ['shared', 'old'],
      partitions: [{ conflict: { from: 1, to: 3 }, ending: 'unknown' }],
    })
    expect(await original.recoverAll(afterRollback)).toMatchObject({
      values: ['shared', 'new 1', 'new 2'],
      partitions: [{ conflict: { from: 1, to: 2 }, ending: 'backup' }],
    })
  })
})

describe('a recovery of what was archived after the last backup', () => {
  const UNTIERED = { 'segment.ms': '1' }

  it.each([
    ['tiered', { ...TIERED, ...KEEP_LOCAL }],
    ['not tiered', UNTIERED],
  ])('finds the first folder of a topic that was %s, also after its deletion', async (_, configs) => {
    const original = await Original.start(configs)
    const { fixture } = original
    await fixture.write('a')
    await original.backUp()
    const atBackup = `--until ${new Date((await original.backUp()).takenAtMs).toISOString()}`
    await fixture.alter(TIERED)
    await fixture.archive('b')
    const until = await original.mark()
    await fixture.archive('c')
    await fixture.deleteTopic()
    expect((await original.recoverAll()).values).toEqual(['a', 'b', 'c'])
    expect((await original.recoverAll(until)).values).toEqual(['a', 'b'])
    expect((await original.recoverAll(atBackup)).values).toEqual(['a'])
    expect(await original.recover(`--to hint${targetCount++}`)).toMatch(
      /unless it was tiered and you pass --archive/,
    )
  })

  it('joins the folders from before and after tiering was off', async () => {
    const original = await Original.start(TIERED, LONG_DELAY)
    const { fixture } = original
    await fixture.archive('a')
    await original.backUp()
    await fixture.archive('b')
    await fixture.alter({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
    await fixture.alter(TIERED)
    await fixture.archive('c')
    expect(await original.recoverAll()).toMatchObject({
      values: ['a', 'b', 'c'],
      partitions: [{ missing: [] }],
    })
  })

  it('follows a rollback into its new folder, unless the time precedes it', async () => {
    const original = await Original.start()
    const { fixture } = original
    await fixture.archive('shared')
    await original.backUp()
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.archive('old')
    const beforeRollback = await original.mark()
    await rollBack(fixture, snapshot)
    await fixture.archive('new 1')
    await fixture.archive('new 2')
    expect(await original.recoverAll()).toMatchObject({
      values: ['shared', 'new 1', 'new 2'],
      partitions: [{ conflict: { from: 1, to: 2 } }],
    })
    expect((await original.recoverAll(beforeRollback)).values).toEqual(['shared', 'old'])
  })

  it('ignores a folder that a rollback has discarded before the backup', async () => {
    const original = await Original.start()
    const { fixture } = original
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.archive('discarded')
    await rollBack(fixture, snapshot)
    await original.backUp()
    expect((await original.recoverAll()).values).toEqual([])
  })

  it('finds an added partition', async () => {
    const original = await Original.start()
    const { fixture } = original
    const { client } = fixture.running[0]!
    await original.backUp()
    const topics = [{ name: 't', count: 3, assignments: null }]
    await fixture.cluster.done(
      client.call('CreatePartitions', 3, { topics, timeoutMs: 30_000, validateOnly: false }),
    )
    const records = [{ timestamp: fixture.cluster.environment.wallMs(), key: null, value: Buffer.from('a') }]
    await fixture.eventually(
      async () => (await produce(client, 't', encodeBatch({ records }), { index: 2 })).errorCode,
      0,
    )
    await fixture.untilObjectCount(1)
    expect(await original.recover('--to added --archive ARCHIVE')).toMatch(/^0: /)
    expect((await recordsOf('added', 2)).map(({ value }) => String(value))).toEqual(['a'])
  })

  it('finds a topic that was created again, and names the earlier one', async () => {
    const original = await Original.start(TIERED, LONG_DELAY)
    const { fixture } = original
    await fixture.archive('first')
    await original.backUp()
    await fixture.deleteTopic()
    await fixture.createTopic()
    await fixture.archive('second', 'x-erased')
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    const { values, other_topics: others } = await original.recoverAll()
    expect(values).toEqual(['second'])
    expect((await original.recoverAll(`--topic-id=${others[0]!.topic_id}`)).values).toEqual(['first'])
  })

  it('leaves out an erased key in an object that is put back', async () => {
    const original = await Original.start()
    const { fixture } = original
    const { store } = fixture
    await original.backUp()
    await fixture.archive('a', 'x-erased')
    const [key] = await store.recordKeys()
    const previous = await store.direct.get(key!, 0, 10_000)
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    await fixture.archive('x-later')
    await store.take(key!)
    await store.direct.put(key!, previous)
    expect((await original.recoverAll()).values).toEqual(['a', 'x-later'])
  })

  it("applies a successor's erasure to a topic that the successor does not know", async () => {
    const original = new Original(await ArchiveFixture.start())
    await original.backUp()
    await original.fixture.createTopic()
    await original.fixture.archive('a', 'x-erased')
    const restored = await ArchiveFixture.start(0, {}, original.fixture.store)
    restored.cluster.environment.advance(120_000)
    const { broker } = await restored.join({}, await original.backups.restore())
    await restored.cluster.done(broker.broker.archive.loaded!.admin.adopt(false))
    await restored.createTopic()
    await restored.archive('x-new')
    await untilErased(restored, await requestErasure(restored, ['x']))
    expect((await original.recoverAll()).values).toEqual(['a'])
  })
})

describe('a recovery after an erasure', () => {
  it('leaves out the key in a partition of a deleted topic that had archived nothing', async () => {
    const original = new Original(
      await ArchiveFixture.start(1, { ...LONG_DELAY, 'http.listener': '127.0.0.1:0' }),
    )
    const { fixture } = original
    const { client, broker } = fixture.running[0]!
    await fixture.cluster.done(createTopics(client, ['t'], { ...TIERED, ...KEEP_LOCAL }, { partitions: 2 }))
    const timestamp = fixture.cluster.environment.wallMs()
    const records = ['x', 'y'].map((key) => ({ timestamp, key: Buffer.from(key), value: Buffer.from(key) }))
    await fixture.cluster.done(produce(client, 't', encodeBatch({ records }), { index: 1 }))
    for (const value of ['a', 'b']) await fixture.write(value)
    await fixture.untilObjectCount(1)
    await original.backUp()
    await fixture.deleteTopic()
    const body = JSON.stringify({ keys: ['x'], confirm: true })
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
    const requesting = fetch(`${broker.httpUrl}/v1/erasures`, init).then((response) => response.json())
    await untilErased(fixture, ((await fixture.cluster.done(requesting)) as { id: string }).id)
    await original.backUp()
    expect(await original.recover('--to quiet --archive ARCHIVE')).toMatch(/^0: /)
    expect((await recordsOf('quiet', 1)).map(({ value }) => String(value))).toEqual(['y'])
  })

  it.each(['no backup', 'a backup', 'a backup and a prune'])(
    'leaves out the key in a previous version of an object, if %s followed the request',
    async (followed) => {
      const original = await Original.start()
      const { fixture } = original
      const { store } = fixture
      await fixture.archive('a', 'x-erased')
      await original.backUp()
      const [key] = await store.recordKeys()
      const previous = await store.direct.get(key!, 0, 10_000)
      await untilErased(fixture, await requestErasure(fixture, ['x']))
      await fixture.archive('x-later')
      if (followed !== 'no backup') await original.backUp()
      if (followed.endsWith('prune')) expect(await original.prune()).toEqual([2])
      await store.take(key!)
      await store.direct.put(key!, previous)
      expect((await original.recoverAll()).values).toEqual(['a', 'x-later'])
    },
  )

  it.each(['a continued folder', 'an unlisted folder'])(
    'leaves out the key in an object of %s that a rollback has discarded, and that is put back',
    async (folder) => {
      const original = await Original.start()
      const { fixture } = original
      const { store } = fixture
      const early = await takeDiskSnapshot(fixture)
      await fixture.archive('a')
      await original.backUp()
      const snapshot = folder === 'an unlisted folder' ? early : await takeDiskSnapshot(fixture)
      await fixture.archive('b', 'x-discarded')
      const key = (await store.recordKeys())[1]!
      const previous = await store.direct.get(key, 0, 10_000)
      await rollBack(fixture, snapshot)
      await untilErased(fixture, await requestErasure(fixture, ['x']))
      await store.take(key)
      await store.direct.put(key, previous)
      expect((await original.recoverAll()).values).toEqual(['a', 'b'])
    },
  )

  it.each([
    ['a continued folder', false],
    ['a continued folder', true],
    ['an unlisted folder', false],
  ])(
    'leaves out the key in a discarded object of %s that was missing during the request (later backup: %s)',
    async (folder, hasLaterBackup) => {
      const original = await Original.start()
      const { fixture } = original
      const { store } = fixture
      const early = await takeDiskSnapshot(fixture)
      await fixture.archive('a')
      await original.backUp()
      const snapshot = folder === 'an unlisted folder' ? early : await takeDiskSnapshot(fixture)
      await fixture.archive('b', 'x-discarded')
      const missing = new Map<string, Buffer>()
      for (const key of (await store.recordKeys()).slice(snapshot === early ? 0 : 1))
        missing.set(key, await store.take(key))
      await rollBack(fixture, snapshot)
      await untilErased(fixture, await requestErasure(fixture, ['x']))
      if (hasLaterBackup) await original.backUp()
      for (const [key, object] of missing) await store.direct.put(key, object)
      expect((await original.recoverAll()).values).toEqual(['a', 'b'])
    },
  )

  it('keeps a later record with an old timestamp, if the topic was deleted while the request was open', async () => {
    const original = await Original.start(TIERED, { 'remote.delete.delay.ms': `${DAY_MS}` })
    const { fixture } = original
    const { store } = fixture
    await fixture.archive('a', 'x-erased')
    await fixture.archive('b')
    await original.backUp()
    // The missing object keeps the request open.
    const key = (await store.recordKeys())[0]!
    const object = await store.take(key)
    const id = await requestErasure(fixture, ['x'])
    fixture.producerAheadMs = -DAY_MS
    await fixture.archive('x-later')
    await fixture.deleteTopic()
    await store.direct.put(key, object)
    await untilErased(fixture, id)
    expect((await original.recoverAll()).values).toEqual(['a', 'b', 'x-later'])
  })

  it('leaves out the key in all records of a backup from before a rollback, as a restore does', async () => {
    const original = await Original.start({})
    const { fixture, backups } = original
    await fixture.write('a')
    const snapshot = await takeDiskSnapshot(fixture)
    await fixture.write('b', 'x-discarded')
    const earlier = await original.backUp()
    const beforeRollback = await original.mark()
    await rollBack(fixture, snapshot)
    await untilErased(fixture, await requestErasure(fixture, ['x']))
    await fixture.write('x-later')
    await original.backUp()
    expect((await original.recoverAll(beforeRollback)).values).toEqual(['a', 'b'])
    expect(await filesWithMarker(await backups.restore(earlier), '/data', 'x-discarded')).toEqual([])
    expect((await original.recoverAll()).values).toEqual(['a', 'x-later'])
  })
})

it('reports that a backup lacks its archived records after a rollback of the disks and the archive', async () => {
  const original = await Original.start()
  const { fixture } = original
  await fixture.archive('a')
  const snapshot = await takeDiskSnapshot(fixture)
  await fixture.archive('discarded')
  await original.backUp()
  // A new leader has neither uploaded the object itself nor seen it.
  fixture.store.fault = OUTAGE
  await takeDiskSnapshot(fixture)
  await fixture.eventually(() => fixture.offset(OFFSETS.latest), 2)
  await original.backUp()
  fixture.store.fault = null
  const beforeRollback = await original.mark()
  expect(await original.run('verify', '--archive ARCHIVE')).toMatch(/checked it: 0 gaps/)
  await fixture.store.take((await fixture.store.recordKeys())[1]!)
  await rollBack(fixture, snapshot)
  await fixture.archive('new')
  await original.backUp()
  const lacks = /backup 2 lacks offsets 0 to 1 of t \[0\]: the archive has other records/
  expect(await original.run('verify', '--archive ARCHIVE')).toMatch(lacks)
  expect(await original.recover(`--to rewritten --archive ARCHIVE ${beforeRollback}`)).toMatch(lacks)
  expect((await original.recoverAll()).values).toEqual(['a', 'new'])
})

describe('pruning', () => {
  it('keeps the last backup of a deleted tiered topic for the delay, and no longer', async () => {
    const original = await Original.start({ ...TIERED, ...KEEP_LOCAL, 'segment.ms': '1000000' })
    const { fixture } = original
    await original.backUp()
    await fixture.write('never uploaded')
    const last = await original.backUp()
    await fixture.deleteTopic()
    const noticed = await original.backUp()
    expect(estimateExpiryMs([last], noticed, NEWEST_ONLY)).toBe(noticed.takenAtMs + 8_000)
    expect(await original.run('prune', '--keep-last 1')).toMatch(
      /^0: kept backup 2 until .* deleted tiered topic t\ndeleted 1 backup/,
    )
    expect(await original.run('prune', '--keep-last 1 --drop-deleted-topics')).toMatch(
      /^0: deleted 2 backups/,
    )
    expect(await original.prune(noticed.takenAtMs + DAY_MS)).toEqual([2, 3])
    expect((await original.recoverAll()).values).toEqual(['never uploaded'])
    await fixture.cluster.pass(8_000)
    expect((await original.backUp()).deletedTopics).toBeUndefined()
    expect(await original.prune()).toEqual([4])
  })

  it('keeps nothing for a deleted topic that is not tiered', async () => {
    const original = await Original.start({})
    await original.backUp()
    await original.fixture.deleteTopic()
    await original.backUp()
    expect(await original.prune()).toEqual([2])
  })
})

describe('the backup of a tiered topic', () => {
  const rangeOf = ({ partitions }: BackupManifest) =>
    partitions.filter(({ topic }) => topic === 't').flatMap((entry) => [entry.startOffset, entry.endOffset])
  const contentOf = async (store: ObjectStore) => {
    const objects = await listObjects(store, 'packs/')
    return (await Promise.all(objects.map(({ key, byteLength }) => store.get(key, 0, byteLength)))).join()
  }

  it('has only local records, also on a standby and after pruning', async () => {
    const original = await Original.start({ ...TIERED, ...KEEP_LOCAL })
    const { fixture, backups } = original
    const standby = new MemoryStandby(backups.repository)
    await fixture.write('an archived record')
    const first = await original.backUp()
    await standby.catchUp()
    await fixture.alter(TIERED)
    await fixture.archive('never local in a backup')
    await fixture.alter(KEEP_LOCAL)
    await fixture.write('local')
    expect(rangeOf(await original.backUp())).toEqual([2, 3])
    expect(await contentOf(backups.store)).toContain('an archived record')
    await backups.repository.delete([first], () => true)
    expect(await contentOf(backups.store)).not.toMatch(/an archived record|never local/)
    await standby.catchUp()
    await standby.promote(true)
    expect((await restoredLogs(standby.disk))['t-0']).toMatchObject({
      startOffset: 2,
      batches: { length: 1 },
    })
    const promoted = await ArchiveFixture.start(0, {}, fixture.store)
    promoted.cluster.environment.advance(120_000)
    await promoted.join({}, standby.disk)
    await promoted.eventually(
      () => promoted.read(),
      ['an archived record', 'never local in a backup', 'local'],
    )
  })

  it('needs one attempt if local retention overtakes every read, and refers to all older records', async () => {
    const original = await Original.start()
    const { fixture, backups } = original
    const values = ['a', 'b']
    for (const [offset, value] of values.entries()) {
      await fixture.alter(KEEP_LOCAL)
      await fixture.write(value)
      let attemptCount = 0
      const backup = await original.backUp((source) => {
        const takeSnapshot = source.takeSnapshot.bind(source)
        source.takeSnapshot = async (isPartial) => {
          const snapshot = await takeSnapshot(isPartial)
          attemptCount++
          await fixture.alter(TIERED)
          await fixture.untilArchived()
          return snapshot
        }
      })
      expect([attemptCount, rangeOf(backup)]).toEqual([1, [offset, offset + 1]])
    }
    expect(await original.run('verify', '--archive ARCHIVE')).toMatch(/^0: .*0 gaps/)
    const restored = await ArchiveFixture.start(0, {}, fixture.store)
    restored.cluster.environment.advance(120_000)
    await restored.join({}, await backups.restore())
    await restored.eventually(() => restored.read(), values)
  })

  it('is reported as referring to the archive, with the offsets that are missing', async () => {
    const original = await Original.start()
    const { fixture } = original
    await fixture.archive('a')
    await fixture.archive('b')
    await original.backUp()
    const until = await original.mark()
    await fixture.deleteRecords(1)
    await fixture.untilObjectCount(1)
    await original.backUp()

    const notice = /^0: backup 2 refers to an archive.*pass --archive/
    expect(await original.run('verify')).toMatch(notice)
    const restored = await original.run('restore', `--data ${testDirectory()}`)
    expect(restored).toMatch(notice)
    expect(restored).toMatch(/millrace start .* --set remote.storage.url=/)
    const gap = /^0: .*backup 1 lacks offsets 0 to 0 of t \[0\]/s
    expect(await original.run('verify', '--archive ARCHIVE')).toMatch(gap)
    expect(await original.run('restore', `--data ${testDirectory()} --archive ARCHIVE ${until}`)).toMatch(gap)
    await fixture.store.take((await fixture.store.recordKeys())[0]!)
    expect(await original.run('verify', '--archive ARCHIVE')).toMatch(/^1: .*backup 2 lacks offsets 1 to 1/s)
  })
})
