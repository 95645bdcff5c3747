import { describe, expect, it, vi } from 'vitest'
import { DirectorySource } from '../../test/support/fakes/directory-backup-source.ts'
import { fill, flush, openCompacted, persistProgress } from '../../test/support/fixtures/compacted-log.ts'
import { appendKeyed, compact } from '../../test/support/fixtures/compaction.ts'
import { MemoryBackups } from '../../test/support/fixtures/memory-backups.ts'
import { append, appendFlushed, readAll, startTerm, TOPIC_ID } from '../../test/support/fixtures/storage.ts'
import { type Environment, systemEnvironment } from '../base/environment.ts'
import { uuidFromRandom } from '../base/uuid.ts'
import type { DataDirectory } from '../storage/directory/data-directory.ts'
import { MemoryFileSystem } from '../storage/files/memory-file-system.ts'
import type { Log } from '../storage/log/log.ts'
import { DirectoryStore } from '../storage/objects/directory-store.ts'
import { listObjects, StoreError } from '../storage/objects/object-store.ts'
import { PartitionReadError } from './cluster-source.ts'
import { LiveExtents } from './repository/pack-file-compaction.ts'
import { readExtents } from './repository/pack-file-writer.ts'
import { PackReader } from './repository/pack-reader.ts'
import { verifyRepository } from './verify-repository.ts'

/** An environment whose timers fire without delay. */
const IMMEDIATE_TIMERS: Environment = {
  ...systemEnvironment,
  setTimer: (_delayMs, callback) => systemEnvironment.setTimer(0, callback),
}

async function newLog(
  directory: DataDirectory,
  partition: number,
  topic = 't',
  topicId = TOPIC_ID,
): Promise<Log> {
  const spec = { topic, topicId, partition, replicaId: '1', voters: ['1'] }
  const log = await directory.createPartition(spec)
  startTerm(log, 1)
  return log
}

/** Creates a backup source with two partition logs of one batch each, and an empty repository. */
async function createSource(environment = systemEnvironment) {
  const source = await DirectorySource.open(new MemoryFileSystem())
  const first = await newLog(source.directory, 0)
  const second = await newLog(source.directory, 1)
  for (const log of [first, second]) {
    await appendFlushed(log, 1, { records: 3 })
  }
  return { source, first, second, backups: new MemoryBackups(undefined, environment) }
}

/** Reads the contents of `log` from the latest backup. */
async function backedUpBytes({ store, repository }: MemoryBackups, log: Log): Promise<Buffer> {
  const backup = (await repository.latest())!
  const live = new LiveExtents(backup.partitions)
  const parts: Buffer[] = []
  for (const pack of backup.packs)
    for (const extent of await readExtents(store, pack))
      if (live.ownerOf(pack, extent)?.partition === log.partition)
        for await (const bytes of new PackReader(store, pack).read(extent)) parts.push(bytes)
  return Buffer.concat(parts)
}

const intact = {
  backupCount: expect.any(Number),
  partial: [],
  packCount: expect.any(Number),
  byteLength: expect.any(Number),
  deletedBytes: 0,
  errors: [],
}

describe('the log of a service', () => {
  async function createServiceSource() {
    const { source } = await createSource()
    const log = await newLog(
      source.directory,
      2,
      '__millrace_scheduler',
      uuidFromRandom(Buffer.alloc(16, 0xcc)),
    )
    for (const records of [3, 2]) append(log, { records })
    await log.flushAll()
    return { source, log, backups: new MemoryBackups() }
  }

  it('is read first, and held only until then', async () => {
    const { source, backups } = await createServiceSource()
    const holds: string[] = []
    source.beforeRead = async ({ topic }) => void holds.push(`${topic}: ${source.holds.size}`)
    await backups.take(source)
    expect(holds).toEqual(['__millrace_scheduler: 1', 't: 0', 't: 0'])
  })

  it('is backed up from a broker that does not support holds', async () => {
    const { source, log, backups } = await createServiceSource()
    source.setHold = () => Promise.reject(new Error('not found'))
    await backups.take(source)
    expect(await backedUpBytes(backups, log)).toEqual(await readAll(log))
  })

  it('is read again if its start offset has moved back', async () => {
    const { source, log, backups } = await createServiceSource()
    const snapshot = await source.takeSnapshot()
    const partitions = snapshot.partitions.map((partition) => ({ ...partition, startOffset: 3 }))
    vi.spyOn(source, 'takeSnapshot').mockResolvedValueOnce({ ...snapshot, partitions })
    await backups.take(source)
    await backups.take(source)
    expect(await backedUpBytes(backups, log)).toEqual(await readAll(log))
  })
})

describe('incremental backup', () => {
  it('reads only what the repository does not have', async () => {
    const { source, first, second, backups } = await createSource()
    await backups.take(source)
    expect(source.reads.splice(0)).toEqual(['t-0@0', 't-1@0'])
    await appendFlushed(second, 1, { records: 2 })
    const { newBytes, sequence } = await backups.take(source)
    expect(source.reads.splice(0)).toEqual(['t-1@3'])
    expect({ sequence, isSmall: newBytes < 250 }).toEqual({ sequence: 2, isSmall: true })
    expect((await backups.take(source)).newBytes).toBe(0)
    for (const log of [first, second]) expect(await backedUpBytes(backups, log)).toEqual(await readAll(log))
    expect(await verifyRepository(backups.repository, false)).toEqual(intact)
  })

  it('references few packs even after many backups', async () => {
    const { source, first, second, backups } = await createSource()
    for (let round = 0; round < 70; round++) {
      append(round % 3 === 0 ? first : second)
      await Promise.all([first.flushAll(), second.flushAll()])
      await backups.take(source)
    }
    const { packs } = (await backups.repository.latest())!
    expect(packs.length).toBeLessThan(25)
    for (const log of [first, second]) expect(await backedUpBytes(backups, log)).toEqual(await readAll(log))
    expect(await verifyRepository(backups.repository, false)).toEqual(intact)
    const heads = await backups.repository.listHeaders()
    await backups.repository.delete(heads.slice(0, -1), () => true)
    expect(await verifyRepository(backups.repository, false)).toEqual({
      ...intact,
      backupCount: 1,
      packCount: packs.length,
    })
    await source.close()
  })

  it('drops expired records from its packs, and keeps all others', async () => {
    const { source, first, second, backups } = await createSource()
    for (const log of [first, first, second]) {
      await appendFlushed(log, 1, { valueBytes: 5000 })
      await backups.take(source)
    }
    first.highWatermark = first.endOffset
    await first.advanceStartTo(first.endOffset)
    const { packs, byteLength } = await backups.take(source)
    expect([packs.length, byteLength]).toEqual([2, second.sizeBytes])
    expect(await backedUpBytes(backups, second)).toEqual(await readAll(second))
    expect(await verifyRepository(backups.repository, false)).toEqual(intact)
  })

  it('neither adds nor deletes a backup after losing the repository lock', async () => {
    const { source, backups } = await createSource()
    const backup = await backups.take(source)
    vi.spyOn(backups.store, 'lock').mockResolvedValue({
      isHeld: true,
      confirm: async () => false,
      release: async () => {},
    })
    await expect(backups.take(source)).rejects.toThrow('lost the lock')
    await expect(backups.repository.delete([backup], () => false)).rejects.toThrow('lost the lock')
    expect(await backups.repository.latest()).toEqual(backup)
  })

  it('rereads a log that was truncated and then appended to', async () => {
    const { source, first, backups } = await createSource()
    await appendFlushed(first, 1, { records: 5 })
    await backups.take(source)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 3 })
    startTerm(first, 2)
    await appendFlushed(first, 1, { records: 9 })
    source.reads.splice(0)
    await backups.take(source)
    expect(source.reads).toEqual(['t-0@0'])
    expect(await backedUpBytes(backups, first)).toEqual(await readAll(first))
  })

  it('rereads a log whose tail was replaced by records from an earlier epoch', async () => {
    const { source, first, backups } = await createSource()
    startTerm(first, 2)
    await appendFlushed(first, 1, { records: 5 })
    await backups.take(source)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 3 })
    append(first, { records: 9 })
    startTerm(first, 3)
    await first.flushAll()
    source.reads.splice(0)
    await backups.take(source)
    expect(source.reads).toEqual(['t-0@0'])
    expect(await backedUpBytes(backups, first)).toEqual(await readAll(first))
  })

  it('reads nothing after leader changes without new records', async () => {
    const { source, first, backups } = await createSource()
    for (const term of [2, 3, 4]) {
      await source.directory.journal.durable(startTerm(first, term))
      await backups.take(source)
    }
    expect(first.marks.count).toBe(2)
    expect(source.reads).toEqual(['t-0@0', 't-1@0'])
  })

  it('keeps every key of a log that is compacted during the read', async () => {
    const opened = await openCompacted()
    const source = new DirectorySource(opened.directory)
    fill(opened, 10)
    await flush(opened)
    source.beforeRead = async () => {
      if (source.snapshotCount > 1) return
      fill(opened, 20)
      await flush(opened)
      expect(await compact(opened.log, opened.producers, persistProgress(opened))).toMatchObject({
        isComplete: true,
      })
    }
    const backups = new MemoryBackups()
    await backups.take(source)
    const text = (await backedUpBytes(backups, opened.log)).toString('latin1')
    for (const key of ['k0', 'k1', 'k2', 'k3', 'k4']) expect(text).toContain(key)
    expect(source.snapshotCount).toBe(2)
    await source.close()
  })

  it('takes a new cluster snapshot if the log start offset advances during the read', async () => {
    const { source, first, backups } = await createSource()
    let isFirst = true
    source.beforeRead = async ({ partition }) => {
      if (partition !== 0 || !isFirst) return
      isFirst = false
      await appendFlushed(first, 1, { records: 4 })
      first.highWatermark = first.endOffset
      await first.advanceStartTo(3)
    }
    const { partitions } = await backups.take(source)
    expect(partitions.find(({ partition }) => partition === 0)).toMatchObject({
      startOffset: 3,
      endOffset: 7,
    })
    expect(await verifyRepository(backups.repository, false)).toEqual(intact)
  })

  it('copies only the part of a large log that compaction has changed', async () => {
    const opened = await openCompacted(undefined, { segmentBytesMax: 1_000_000 })
    const source = new DirectorySource(opened.directory)
    source.isCompacted = true
    const write = async (keys: string) => {
      for (const key of keys) appendKeyed(opened.log, opened.producers, [{ key, value: key.repeat(600_000) }])
      await flush(opened)
    }
    const backups = new MemoryBackups()
    await write('abcdefghi')
    await backups.take(source)
    await write('ez')
    await backups.take(source)
    await compact(opened.log, opened.producers, persistProgress(opened))
    source.reads.splice(0)
    expect((await backups.take(source)).newBytes).toBeLessThan(1_300_000)
    expect((await backups.take(source)).newBytes).toBe(0)
    expect(source.reads).toEqual(['t-0@3'])
    expect(await verifyRepository(backups.repository, false)).toEqual(intact)
  })

  it('fails verification if it has records that the cluster had removed', async () => {
    const opened = await openCompacted()
    const source = new DirectorySource(opened.directory)
    source.isCompacted = true
    fill(opened, 20)
    await flush(opened)
    const backups = new MemoryBackups()
    const { packs } = await backups.take(source)
    await compact(opened.log, opened.producers, persistProgress(opened))
    await backups.repository.commit({ ...(await backups.take(source)), sequence: 3, packs })
    expect((await verifyRepository(backups.repository, true)).errors).toEqual([
      'backup 3 has other records in t [0] than the cluster had',
    ])
  })

  it('postpones erasing if the hourly limit is used up, which verification reports', async () => {
    let nowMs = 0
    const { source, first, backups } = await createSource({ ...systemEnvironment, wallMs: () => nowMs })
    const sweep = { atMs: 0, spentBytes: [0, 0, 2 ** 30] }
    await backups.repository.commit({ ...(await backups.take(source)), sequence: 2, sweep })
    first.highWatermark = first.endOffset
    await first.advanceStartTo(first.endOffset)
    await backups.take(source)
    expect((await verifyRepository(backups.repository, true)).deletedBytes).toBeGreaterThan(0)
    nowMs += 3_600_000
    await backups.take(source)
    expect(await verifyRepository(backups.repository, true)).toEqual(intact)
  })

  it('keeps the earlier data of an unavailable partition, reports it, and catches up later', async () => {
    const { source, first, backups } = await createSource()
    await backups.take(source)
    const before = await readAll(first)
    await appendFlushed(first, 1, { records: 5 })
    source.leaderless.add('t-0')
    for (let count = 0; count < 20; count++)
      expect(await backups.take(source, true)).toMatchObject({ behindCount: 1, behind: ['t:0'] })
    expect(await backedUpBytes(backups, first)).toEqual(before)
    expect(await verifyRepository(backups.repository, false)).toMatchObject({
      errors: [],
      partial: { length: 20 },
    })
    source.leaderless.clear()
    source.reads.splice(0)
    expect(await backups.take(source)).toMatchObject({ behindCount: 0, behind: [] })
    expect(source.reads).toEqual(['t-0@3'])
    expect(await backedUpBytes(backups, first)).toEqual(await readAll(first))
  })

  it('keeps the earlier data of a partition that becomes unavailable after a reread', async () => {
    const { source, first, second, backups } = await createSource(IMMEDIATE_TIMERS)
    await appendFlushed(first, 1, { records: 5 })
    await backups.take(source)
    const before = await readAll(first)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 3 })
    startTerm(first, 2)
    await appendFlushed(first, 1, { records: 1 })
    await appendFlushed(second)
    const { read } = source
    let isFirst = true
    source.read = async function* (partition, from) {
      if (partition.partition === 0) yield* read.call(source, partition, from)
      else if (isFirst) {
        isFirst = false
        source.leaderless.add('t-0')
        throw new PartitionReadError('elsewhere')
      } else yield* read.call(source, partition, from)
    }
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    expect(await backedUpBytes(backups, first)).toEqual(before)
    expect(await verifyRepository(backups.repository, false)).toMatchObject({ errors: [] })
  })

  it('keeps the earlier keys of a log that is compacted during every read', async () => {
    const opened = await openCompacted()
    const source = new DirectorySource(opened.directory)
    fill(opened, 10)
    await flush(opened)
    const backups = new MemoryBackups(undefined, IMMEDIATE_TIMERS)
    await backups.take(source)
    fill(opened, 1)
    await flush(opened)
    source.beforeRead = async () => {
      fill(opened, 20)
      await flush(opened)
      await compact(opened.log, opened.producers, persistProgress(opened))
    }
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    const text = (await backedUpBytes(backups, opened.log)).toString('latin1')
    for (const key of ['k0', 'k1', 'k2', 'k3', 'k4']) expect(text).toContain(key)
    await source.close()
  })

  it('skips an unreadable partition if partial backups are allowed', async () => {
    const { source, first, second, backups } = await createSource(IMMEDIATE_TIMERS)
    await backups.take(source)
    for (const log of [first, second]) {
      await appendFlushed(log, 1, { records: 2 })
    }
    source.beforeRead = async ({ partition }) => {
      if (partition === 0) throw new PartitionReadError('damaged')
    }
    await expect(backups.take(source)).rejects.toThrow('damaged')
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    expect(await backedUpBytes(backups, second)).toEqual(await readAll(second))
    const snapshotCount = source.snapshotCount
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    // A partition that also failed in the previous backup is not retried.
    expect(source.snapshotCount).toBe(snapshotCount + 1)
  })

  it('never skips an essential internal topic', async () => {
    const { source, backups } = await createSource(IMMEDIATE_TIMERS)
    const topic = { topic: '__consumer_offsets', topicId: uuidFromRandom(Buffer.alloc(16, 8)), partition: 0 }
    const log = await source.directory.createPartition({ ...topic, replicaId: '1', voters: ['1'] })
    startTerm(log, 1)
    await appendFlushed(log)
    source.beforeRead = async ({ topic: name }) => {
      if (name === topic.topic) throw new PartitionReadError('damaged')
    }
    await expect(backups.take(source, true)).rejects.toThrow('damaged')
  })

  it('rejects a repository that belongs to another cluster', async () => {
    const { source, backups } = await createSource()
    await backups.take(source)
    const other = await createSource()
    await expect(backups.take(other.source)).rejects.toThrow(/use a separate repository for each cluster/)
  })

  it('commits nothing if interrupted, and its orphaned packs are pruned', async () => {
    const { source, first, backups } = await createSource()
    await backups.take(source)
    await appendFlushed(first)
    const { put } = backups.store
    backups.store.put = async (key, content) => {
      if (key.startsWith('backups/')) throw new StoreError('unavailable', 'gone')
      await put.call(backups.store, key, content)
    }
    await expect(backups.take(source)).rejects.toThrow('gone')
    backups.store.put = put
    expect(await listObjects(backups.store, 'packs/')).toHaveLength(2)
    expect(await backups.repository.delete([], () => true)).toBeGreaterThan(0)
    expect(await listObjects(backups.store, 'packs/')).toHaveLength(1)
    expect((await backups.take(source)).sequence).toBe(2)
    expect(await backedUpBytes(backups, first)).toEqual(await readAll(first))
  })

  it('fails verification if it contains duplicate records', async () => {
    const { source, first, backups } = await createSource()
    const { packs } = await backups.take(source)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 0 })
    startTerm(first, 2)
    await appendFlushed(first, 1, { records: 3 })
    const backup = await backups.take(source)
    expect(await verifyRepository(backups.repository, false)).toEqual(intact)
    const partitions = backup.partitions.map((partition) => ({ ...partition, packOrderMin: 1 }))
    await backups.repository.commit({
      ...backup,
      sequence: 3,
      partitions,
      packs: [...packs, backup.packs.at(-1)!],
    })
    expect((await verifyRepository(backups.repository, false)).errors).toEqual([
      'backup 3 has duplicate or out-of-order records in t [0] from offset 0',
    ])
  })

  it('fails if a required pack is lost before or during the backup', async () => {
    const { source, first, backups } = await createSource()
    const { put } = backups.store
    backups.store.put = async (key, content) => {
      await put.call(backups.store, key, content)
      if (key.startsWith('packs/')) await backups.store.delete(key)
    }
    await expect(backups.take(source)).rejects.toThrow('is missing')
    expect(await backups.repository.latest()).toBeNull()
    backups.store.put = put
    const { packs } = await backups.take(source)
    await appendFlushed(first)
    await backups.store.delete(`packs/${packs[0]!.name}`)
    await expect(backups.take(source)).rejects.toThrow('back up to a new repository')
    expect(await listObjects(backups.store, 'packs/')).toEqual([])
  })

  it('fails verification if a pack is corrupt or missing', async () => {
    const { source } = await createSource()
    const fileSystem = new MemoryFileSystem()
    const backups = new MemoryBackups(new DirectoryStore('/backups', fileSystem, systemEnvironment))
    const { packs } = await backups.take(source)
    const path = `/backups/packs/${packs[0]!.name}`
    const file = await fileSystem.open(path, 'update')
    await file.write([Buffer.from('x')], 70)
    expect((await verifyRepository(backups.repository, true)).errors).toEqual([])
    expect((await verifyRepository(backups.repository, false)).errors).toEqual([
      expect.stringContaining('checksum mismatch'),
    ])
    await fileSystem.unlink(path)
    expect((await verifyRepository(backups.repository, true)).errors).toEqual([`${path} is missing`])
  })
})

describe('backup repository', () => {
  /** Creates a directory repository with two backups. */
  async function twoBackups() {
    const fileSystem = new MemoryFileSystem()
    const backups = new MemoryBackups(new DirectoryStore('/b', fileSystem, systemEnvironment))
    const { source } = await createSource()
    for (const _ of [1, 2]) await backups.take(source)
    return { fileSystem, backups, source }
  }

  it('neither reads nor deletes unrelated files', async () => {
    const { fileSystem, backups, source } = await twoBackups()
    for (const key of ['backups/notes', 'packs/notes', 'mine/report.tmp'])
      await backups.store.put(key, Buffer.from('x'))
    await backups.take(source)
    expect(await verifyRepository(backups.repository, false)).toMatchObject({ backupCount: 3, errors: [] })
    await backups.repository.delete([], () => true)
    expect(await fileSystem.list('/b/packs')).toContain('notes')
    expect(await fileSystem.list('/b/mine')).toEqual(['report.tmp'])
  })

  it.each([
    ['is empty', () => ''],
    ['has a modified timestamp', (text: string) => text.replace('"takenAtMs":1', '"takenAtMs":2')],
  ])('keeps other backups readable and deletes no packs if one manifest %s', async (_, change) => {
    const { fileSystem, backups } = await twoBackups()
    const { store, repository } = backups
    const key = 'backups/0000000001'
    const changed = Buffer.from(change(fileSystem.peek(`/b/${key}`).toString('latin1')), 'latin1')
    await store.delete(key)
    await store.put(key, changed)
    expect(await repository.listHeaders(() => {})).toMatchObject([{ sequence: 2 }])
    const faults = [expect.stringContaining(key)]
    expect(await verifyRepository(repository, false)).toMatchObject({ backupCount: 2, errors: faults })
    await expect(repository.delete([], () => true)).rejects.toMatchObject({ kind: 'corrupt' })
  })
})

it('verification ignores a backup that is pruned meanwhile', async () => {
  const { source, first, backups } = await createSource()
  const { repository } = backups
  const old = await backups.take(source)
  first.highWatermark = first.endOffset
  await first.advanceStartTo(first.endOffset)
  await backups.take(source)
  vi.spyOn(repository, 'findLostPacks').mockImplementationOnce(async (packs) => {
    expect(await repository.delete([old], () => true)).toBeGreaterThan(0)
    return repository.findLostPacks(packs)
  })
  expect(await verifyRepository(repository, false)).toEqual({ ...intact, backupCount: 1 })
})
