import { describe, expect, it } from 'vitest'
import { fill, flush, kept, openCompacted } from '../../test/support/compacted-log.ts'
import { compact } from '../../test/support/compaction.ts'
import { DirectorySource } from '../../test/support/directory-source.ts'
import { MemoryBackups } from '../../test/support/memory-backups.ts'
import { append, readAll, startTerm, TOPIC_ID } from '../../test/support/storage.ts'
import { type Environment, systemEnvironment } from '../base/environment.ts'
import { uuidFromRandom } from '../base/uuid.ts'
import type { DataDirectory } from '../storage/directory/data-directory.ts'
import { MemoryFileSystem } from '../storage/files/memory-file-system.ts'
import type { Log } from '../storage/log/log.ts'
import { MovedError } from './cluster-source.ts'
import { readExtents } from './repository/pack.ts'
import { PackReader } from './repository/pack-reader.ts'
import { LiveExtents } from './repository/pack-upkeep.ts'
import { DirectoryStore } from './store/directory-store.ts'
import { StoreError } from './store/object-store.ts'
import { verify } from './verify.ts'

/** Its timers are due at once. */
const HASTY: Environment = {
  ...systemEnvironment,
  setTimer: (_delayMs, callback) => systemEnvironment.setTimer(0, callback),
}

async function newLog(directory: DataDirectory, partition: number): Promise<Log> {
  const wanted = { topic: 't', topicId: TOPIC_ID, partition, replicaId: '1', voters: ['1'] }
  const log = await directory.createPartition(wanted)
  startTerm(log, 1)
  return log
}

/** A cluster of bare logs, two of them with a batch. */
async function someLogs(): Promise<{ source: DirectorySource; first: Log; second: Log }> {
  const source = await DirectorySource.open(new MemoryFileSystem())
  const first = await newLog(source.directory, 0)
  const second = await newLog(source.directory, 1)
  for (const log of [first, second]) {
    append(log, { records: 3 })
    await log.flushAll()
  }
  return { source, first, second }
}

/** The bytes that the last backup has of a log. */
async function backedBytes({ store, repository }: MemoryBackups, log: Log): Promise<Buffer> {
  const backup = (await repository.latest())!
  const live = new LiveExtents(backup.partitions)
  const parts: Buffer[] = []
  for (const pack of backup.packs)
    for (const extent of await readExtents(store, pack))
      if (live.ownerOf(pack, extent)?.partition === log.partition)
        for await (const bytes of new PackReader(store, pack).read(extent)) parts.push(bytes)
  return Buffer.concat(parts)
}

const whole = {
  backupCount: expect.any(Number),
  partial: [],
  packCount: expect.any(Number),
  byteLength: expect.any(Number),
  faults: [],
}

describe('a backup', () => {
  it('reads only what the repository does not have', async () => {
    const { source, first, second } = await someLogs()
    const backups = new MemoryBackups()
    await backups.take(source)
    expect(source.reads.splice(0)).toEqual(['t-0@0', 't-1@0'])
    append(second, { records: 2 })
    await second.flushAll()
    const { newBytes, sequence } = await backups.take(source)
    expect(source.reads.splice(0)).toEqual(['t-1@3'])
    expect({ sequence, isSmall: newBytes < 250 }).toEqual({ sequence: 2, isSmall: true })
    expect((await backups.take(source)).newBytes).toBe(0)
    for (const log of [first, second]) expect(await backedBytes(backups, log)).toEqual(await readAll(log))
    expect(await verify(backups.repository, false)).toEqual(whole)
  })

  it('needs few packs, however many came before it', async () => {
    const { source, first, second } = await someLogs()
    const backups = new MemoryBackups()
    for (let round = 0; round < 70; round++) {
      append(round % 3 === 0 ? first : second)
      await Promise.all([first.flushAll(), second.flushAll()])
      await backups.take(source)
    }
    const { packs } = (await backups.repository.latest())!
    expect(packs.length).toBeLessThan(25)
    for (const log of [first, second]) expect(await backedBytes(backups, log)).toEqual(await readAll(log))
    expect(await verify(backups.repository, false)).toEqual(whole)
    const heads = await backups.repository.heads()
    await backups.repository.delete(heads.slice(0, -1), () => true)
    expect(await verify(backups.repository, false)).toEqual({
      ...whole,
      backupCount: 1,
      packCount: packs.length,
    })
    await source.close()
  })

  it('reads a log anew that has lost its end and gone on', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    append(first, { records: 5 })
    await first.flushAll()
    await backups.take(source)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 3 })
    startTerm(first, 2)
    append(first, { records: 9 })
    await first.flushAll()
    source.reads.splice(0)
    await backups.take(source)
    expect(source.reads).toEqual(['t-0@0'])
    expect(await backedBytes(backups, first)).toEqual(await readAll(first))
  })

  it('reads a log anew that went on with what another copy had of an earlier epoch', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    startTerm(first, 2)
    append(first, { records: 5 })
    await first.flushAll()
    await backups.take(source)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 3 })
    append(first, { records: 9 })
    startTerm(first, 3)
    await first.flushAll()
    source.reads.splice(0)
    await backups.take(source)
    expect(source.reads).toEqual(['t-0@0'])
    expect(await backedBytes(backups, first)).toEqual(await readAll(first))
  })

  it('reads nothing of a log that had only leaders without records since', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    for (const term of [2, 3, 4]) {
      await source.directory.journal.durable(startTerm(first, term))
      await backups.take(source)
    }
    expect(first.marks.count).toBe(2)
    expect(source.reads).toEqual(['t-0@0', 't-1@0'])
  })

  it('has every key of a log that is compacted while it is read', async () => {
    const opened = await openCompacted()
    const source = new DirectorySource(opened.directory)
    source.tombstones = new Map([['t', 60_000]])
    fill(opened, 10)
    await flush(opened)
    source.beforeRead = async () => {
      if (source.cutCount > 1) return
      fill(opened, 20)
      await flush(opened)
      expect(await compact(opened.log, opened.producers, kept(opened))).toMatchObject({ isComplete: true })
    }
    const backups = new MemoryBackups()
    await backups.take(source)
    const text = (await backedBytes(backups, opened.log)).toString('latin1')
    for (const key of ['k0', 'k1', 'k2', 'k3', 'k4']) expect(text).toContain(key)
    expect(source.cutCount).toBe(2)
    await source.close()
  })

  it('takes another cut where a log begins anew while it is read', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    let isFirst = true
    source.beforeRead = async ({ partition }) => {
      if (partition !== 0 || !isFirst) return
      isFirst = false
      append(first, { records: 4 })
      await first.flushAll()
      first.highWatermark = first.endOffset
      await first.advanceStartTo(3)
    }
    const { partitions } = await backups.take(source)
    expect(partitions.find(({ partition }) => partition === 0)).toMatchObject({
      startOffset: 3,
      endOffset: 7,
    })
    expect(await verify(backups.repository, false)).toEqual(whole)
  })

  it('reads compacted topics anew once a tombstone may have come and gone', async () => {
    const { source } = await someLogs()
    const backups = new MemoryBackups()
    source.tombstones = new Map([['t', 60_000]])
    source.takenAtMs = Date.now() - 10_000
    await backups.take(source)
    source.reads.splice(0)
    await backups.take(source)
    expect(source.reads).toEqual([])
    source.takenAtMs = Date.now() - 31_000
    await backups.take(source)
    await backups.take(source)
    expect(source.reads).toEqual(['t-0@0', 't-1@0'])
  })

  it('has what was read before of a partition that is lost, says so, and goes on there when it is back', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    await backups.take(source)
    const before = await readAll(first)
    append(first, { records: 5 })
    await first.flushAll()
    source.lost.add('t-0')
    for (let count = 0; count < 20; count++)
      expect(await backups.take(source, true)).toMatchObject({ behindCount: 1, behind: ['t:0'] })
    expect(await backedBytes(backups, first)).toEqual(before)
    expect(await verify(backups.repository, false)).toMatchObject({ faults: [], partial: { length: 20 } })
    source.lost.clear()
    source.reads.splice(0)
    expect(await backups.take(source)).toMatchObject({ behindCount: 0, behind: [] })
    expect(source.reads).toEqual(['t-0@3'])
    expect(await backedBytes(backups, first)).toEqual(await readAll(first))
  })

  it('reads a compacted partition anew that was lost for a while, since tombstones may have come and gone', async () => {
    const { source } = await someLogs()
    const backups = new MemoryBackups()
    source.tombstones = new Map([['t', 60_000]])
    source.takenAtMs = Date.now()
    await backups.take(source)
    source.lost.add('t-0')
    await backups.take(source, true)
    source.lost.clear()
    source.reads.splice(0)
    await backups.take(source)
    expect(source.reads).toEqual(['t-0@0'])
  })

  it('has what was read before of a partition that was read anew and lost then', async () => {
    const { source, first, second } = await someLogs()
    const backups = new MemoryBackups(undefined, HASTY)
    append(first, { records: 5 })
    await first.flushAll()
    await backups.take(source)
    const before = await readAll(first)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 3 })
    startTerm(first, 2)
    append(first, { records: 1 })
    await first.flushAll()
    append(second)
    await second.flushAll()
    const { read } = source
    let isFirst = true
    source.read = async function* (partition, from) {
      if (partition.partition === 0) yield* read.call(source, partition, from)
      else if (isFirst) {
        isFirst = false
        source.lost.add('t-0')
        throw new MovedError('elsewhere')
      } else yield* read.call(source, partition, from)
    }
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    expect(await backedBytes(backups, first)).toEqual(before)
    expect(await verify(backups.repository, false)).toMatchObject({ faults: [] })
  })

  it('has every key that it had of a log that is compacted each time it is read', async () => {
    const opened = await openCompacted()
    const source = new DirectorySource(opened.directory)
    source.tombstones = new Map([['t', 60_000]])
    fill(opened, 10)
    await flush(opened)
    const backups = new MemoryBackups(undefined, HASTY)
    await backups.take(source)
    source.takenAtMs += 3_600_000
    source.beforeRead = async () => {
      fill(opened, 20)
      await flush(opened)
      await compact(opened.log, opened.producers, kept(opened))
    }
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    const text = (await backedBytes(backups, opened.log)).toString('latin1')
    for (const key of ['k0', 'k1', 'k2', 'k3', 'k4']) expect(text).toContain(key)
    await source.close()
  })

  it('is not kept from the others by a partition that can’t be read, if it may be partial', async () => {
    const { source, first, second } = await someLogs()
    const backups = new MemoryBackups(undefined, HASTY)
    await backups.take(source)
    for (const log of [first, second]) {
      append(log, { records: 2 })
      await log.flushAll()
    }
    source.beforeRead = async ({ partition }) => {
      if (partition === 0) throw new MovedError('damaged')
    }
    await expect(backups.take(source)).rejects.toThrow('damaged')
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    expect(await backedBytes(backups, second)).toEqual(await readAll(second))
    const cutCount = source.cutCount
    expect(await backups.take(source, true)).toMatchObject({ behind: ['t:0'] })
    // Nobody waits again for what has not healed since.
    expect(source.cutCount).toBe(cutCount + 1)
  })

  it('never lacks a topic by which others are understood', async () => {
    const { source } = await someLogs()
    const backups = new MemoryBackups(undefined, HASTY)
    const topic = { topic: '__consumer_offsets', topicId: uuidFromRandom(Buffer.alloc(16, 8)), partition: 0 }
    const log = await source.directory.createPartition({ ...topic, replicaId: '1', voters: ['1'] })
    startTerm(log, 1)
    append(log)
    await log.flushAll()
    source.beforeRead = async ({ topic: name }) => {
      if (name === topic.topic) throw new MovedError('damaged')
    }
    await expect(backups.take(source, true)).rejects.toThrow('damaged')
  })

  it('is refused where the backups are of another cluster', async () => {
    const { source } = await someLogs()
    const backups = new MemoryBackups()
    await backups.take(source)
    const other = await someLogs()
    await expect(backups.take(other.source)).rejects.toThrow(/use a separate repository for each cluster/)
  })

  it('that was broken off leaves nothing that counts, and what it wrote is deleted', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    await backups.take(source)
    append(first)
    await first.flushAll()
    const { put } = backups.store
    backups.store.put = async (key, content) => {
      if (key.startsWith('backups/')) throw new StoreError('unavailable', 'gone')
      await put.call(backups.store, key, content)
    }
    await expect(backups.take(source)).rejects.toThrow('gone')
    backups.store.put = put
    expect(await backups.store.list('packs/')).toHaveLength(2)
    expect(await backups.repository.delete([], () => true)).toBeGreaterThan(0)
    expect(await backups.store.list('packs/')).toHaveLength(1)
    expect((await backups.take(source)).sequence).toBe(2)
    expect(await backedBytes(backups, first)).toEqual(await readAll(first))
  })

  it('is found out when it has records twice, which no restore takes', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    await backups.take(source)
    await first.replica.truncateTo({ term: 1, minor: 0, offset: 0 })
    startTerm(first, 2)
    append(first, { records: 3 })
    await first.flushAll()
    const backup = await backups.take(source)
    expect(await verify(backups.repository, false)).toEqual(whole)
    const partitions = backup.partitions.map((partition) => ({ ...partition, since: 1 }))
    await backups.repository.commit({ ...backup, sequence: 3, partitions })
    expect((await verify(backups.repository, false)).faults).toEqual([
      'backup 3 has duplicate or out-of-order records in t [0] from offset 0',
    ])
  })

  it('is not taken where a pack is lost that it needs, before or meanwhile', async () => {
    const { source, first } = await someLogs()
    const backups = new MemoryBackups()
    const { put } = backups.store
    backups.store.put = async (key, content) => {
      await put.call(backups.store, key, content)
      if (key.startsWith('packs/')) await backups.store.delete(key)
    }
    await expect(backups.take(source)).rejects.toThrow('is missing')
    expect(await backups.repository.latest()).toBeNull()
    backups.store.put = put
    const { packs } = await backups.take(source)
    append(first)
    await first.flushAll()
    await backups.store.delete(`packs/${packs[0]!.name}`)
    await expect(backups.take(source)).rejects.toThrow('back up to a new repository')
    expect(await backups.store.list('packs/')).toEqual([])
  })

  it('is found out when it is damaged, or lacks a pack', async () => {
    const { source } = await someLogs()
    const fileSystem = new MemoryFileSystem()
    const backups = new MemoryBackups(new DirectoryStore('/backups', fileSystem, systemEnvironment))
    const { packs } = await backups.take(source)
    const path = `/backups/packs/${packs[0]!.name}`
    const file = await fileSystem.open(path, 'update')
    await file.write([Buffer.from('x')], 70)
    expect((await verify(backups.repository, true)).faults).toEqual([])
    expect((await verify(backups.repository, false)).faults).toEqual([
      expect.stringContaining('checksum mismatch'),
    ])
    await fileSystem.unlink(path)
    expect((await verify(backups.repository, true)).faults).toEqual([`${path} is missing`])
  })
})

describe('files at the place', () => {
  /** Two backups in a directory. */
  async function twoBackups() {
    const fileSystem = new MemoryFileSystem()
    const backups = new MemoryBackups(new DirectoryStore('/b', fileSystem, systemEnvironment))
    const { source } = await someLogs()
    for (const _ of [1, 2]) await backups.take(source)
    return { fileSystem, backups, source }
  }

  it('that are somebody else’s are neither read nor deleted', async () => {
    const { fileSystem, backups, source } = await twoBackups()
    for (const key of ['backups/notes', 'packs/notes', 'mine/report.tmp'])
      await backups.store.put(key, Buffer.from('x'))
    await backups.take(source)
    expect(await verify(backups.repository, false)).toMatchObject({ backupCount: 3, faults: [] })
    await backups.repository.delete([], () => true)
    expect(await fileSystem.list('/b/packs')).toContain('notes')
    expect(await fileSystem.list('/b/mine')).toEqual(['report.tmp'])
  })

  it.each([
    ['is empty', () => ''],
    ['has another time', (text: string) => text.replace('"takenAtMs":1', '"takenAtMs":2')],
  ])('of which one %s leave the other backups to be restored, and all packs', async (_, change) => {
    const { fileSystem, backups } = await twoBackups()
    const { store, repository } = backups
    const key = 'backups/0000000001'
    const changed = Buffer.from(change(fileSystem.peek(`/b/${key}`).toString('latin1')), 'latin1')
    await store.delete(key)
    await store.put(key, changed)
    expect(await repository.heads(() => {})).toMatchObject([{ sequence: 2 }])
    const faults = [expect.stringContaining(key)]
    expect(await verify(repository, false)).toMatchObject({ backupCount: 2, faults })
    await expect(repository.delete([], () => true)).rejects.toMatchObject({ fault: 'damaged' })
  })
})
