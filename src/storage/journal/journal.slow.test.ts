import { describe, expect, it } from 'vitest'
import { nextTurn, settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import { DirectoryHealth } from '../files/directory-health.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { Journal } from './journal.ts'

const TOPIC = 't'.repeat(16) as Uuid
const REPLICA = 'r'.repeat(16) as Uuid
const PATH = '/data/raft.journal'

interface Fixture {
  readonly journal: Journal
  readonly environment: ManualEnvironment
  readonly health: DirectoryHealth
  readonly fileSystem: MemoryFileSystem
}

async function open(fileSystem: MemoryFileSystem, compactBytes?: number): Promise<Fixture> {
  const environment = new ManualEnvironment()
  const health = new DirectoryHealth()
  await fileSystem.makeDirectory('/data')
  await fileSystem.syncDirectory('/')
  const options = { fileSystem, environment, health, directory: '/data' }
  const journal = await Journal.open(compactBytes === undefined ? options : { ...options, compactBytes })
  return { journal, environment, health, fileSystem }
}

const CONFLICT = { truncatesBatches: false, keepsClaim: false }

function mark(term: number, startOffset: number, minor = 0): Mark {
  return { term, minor, startOffset, voters: ['1', '2', '3'], oldVoters: minor > 0 ? ['1'] : null }
}

function createGroup(journal: Journal, partition = 0): number {
  const ref = journal.nextRef()
  const identity = { topicId: TOPIC, topic: 'topic', partition, replicaId: REPLICA }
  journal.append({ type: 'create', ref, ...identity, term: 0, startOffset: 0, marks: [mark(0, 0)] })
  return ref
}

async function awaitDurable({ journal }: Fixture): Promise<void> {
  await journal.durable(journal.lastLsn)
}

describe('Journal', () => {
  it('restores all durable records after a crash', async () => {
    const first = await open(new MemoryFileSystem())
    const { journal } = first
    const ref = createGroup(journal)
    const deletedRef = createGroup(journal, 1)
    journal.append({ type: 'hard-state', ref, term: 3, votedFor: '2' })
    journal.append({
      type: 'marks',
      ref,
      keep: { term: 0, minor: 0, offset: 0 },
      append: [mark(3, 0), mark(3, 9, 1)],
      ...CONFLICT,
    })
    journal.append({ type: 'claim', ref, position: { term: 3, minor: 1, offset: 20 } })
    journal.append({
      type: 'marks',
      ref,
      keep: { term: 3, minor: 1, offset: 15 },
      append: [mark(5, 15)],
      ...CONFLICT,
    })
    journal.append({ type: 'log-start', ref, startOffset: 10 })
    journal.append({ type: 'delete', ref: deletedRef })
    await awaitDurable(first)
    journal.append({ type: 'hard-state', ref, term: 9, votedFor: null })
    const restarted = await open(first.fileSystem.crash())
    expect([...restarted.journal.groups.keys()]).toEqual([ref])
    const group = restarted.journal.groups.get(ref)!
    expect(group).toMatchObject({
      topic: 'topic',
      topicId: TOPIC,
      replicaId: REPLICA,
      term: 3,
      votedFor: '2',
    })
    expect(group).toMatchObject({ startOffset: 10, claim: { term: 3, minor: 1, offset: 15 } })
    expect(group.marks.list()).toEqual([mark(3, 9, 1), mark(5, 15)])
    expect(restarted.journal.nextRef()).toBeGreaterThan(deletedRef)
    expect(restarted.journal.wasCleanShutdown).toBe(false)
  })

  it('discards earlier state on a reset and tracks the reset until it completes', async () => {
    const first = await open(new MemoryFileSystem())
    const ref = createGroup(first.journal)
    first.journal.append({ type: 'reset', ref, mark: mark(7, 50, 2), startOffset: 60, keepsClaim: false })
    await awaitDurable(first)
    const second = await open(first.fileSystem.crash())
    const group = second.journal.groups.get(ref)!
    expect(group).toMatchObject({
      startOffset: 60,
      isResetting: true,
      claim: { term: 7, minor: 2, offset: 60 },
    })
    expect(group.marks.list()).toEqual([mark(7, 50, 2)])
    second.journal.append({ type: 'log-start', ref, startOffset: 60 })
    await awaitDurable(second)
    expect((await open(second.fileSystem.crash())).journal.groups.get(ref)!.isResetting).toBe(false)
  })

  it('batches the appends of one event loop iteration into one fsync, without growing the file', async () => {
    const fixture = await open(new MemoryFileSystem())
    createGroup(fixture.journal)
    await awaitDurable(fixture)
    const kinds: string[] = []
    fixture.fileSystem.onOperation = ({ kind }) => {
      kinds.push(kind)
      return null
    }
    const before = fixture.fileSystem.peek(PATH).length
    const refs = Array.from({ length: 200 }, (_, index) => createGroup(fixture.journal, index + 1))
    for (const ref of refs) fixture.journal.append({ type: 'hard-state', ref, term: 1, votedFor: '1' })
    await awaitDurable(fixture)
    expect(kinds).toEqual(['write', 'sync'])
    expect(fixture.fileSystem.peek(PATH).length).toBe(before)
  })

  it('reports a clean shutdown until the next append', async () => {
    const first = await open(new MemoryFileSystem())
    createGroup(first.journal)
    await first.journal.close()
    const second = await open(first.fileSystem.crash())
    expect(second.journal.wasCleanShutdown).toBe(true)
    createGroup(second.journal, 1)
    await awaitDurable(second)
    expect((await open(second.fileSystem.crash())).journal.wasCleanShutdown).toBe(false)
  })

  it('writes durability claims with other records, after one second, or after 64 MiB', async () => {
    const fixture = await open(new MemoryFileSystem())
    const { journal, environment } = fixture
    const ref = createGroup(journal)
    let offset = 0
    journal.registerClaim(ref, () => ({ term: 0, minor: 0, offset }))
    await awaitDurable(fixture)
    offset = 5
    journal.scheduleClaimUpdate(ref, 100)
    journal.append({ type: 'hard-state', ref, term: 1, votedFor: null })
    await awaitDurable(fixture)
    expect(journal.groups.get(ref)!.claim!.offset).toBe(5)
    offset = 8
    journal.scheduleClaimUpdate(ref, 100)
    await Promise.resolve()
    expect(journal.groups.get(ref)!.claim!.offset).toBe(5)
    environment.advance(1000)
    expect(journal.groups.get(ref)!.claim!.offset).toBe(8)
    offset = 20
    journal.scheduleClaimUpdate(ref, 67_108_864)
    expect(journal.groups.get(ref)!.claim!.offset).toBe(20)
  })

  it('waits for disk space without losing records', async () => {
    const fixture = await open(new MemoryFileSystem())
    const { journal, fileSystem, environment } = fixture
    fileSystem.capacityBytes = 100
    const ref = createGroup(journal)
    await nextTurn()
    expect([journal.durableLsn, fixture.health.failure]).toEqual([0, null])
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    environment.advance(1000)
    await awaitDurable(fixture)
    expect((await open(fileSystem.crash())).journal.groups.has(ref)).toBe(true)
  })

  it('retries a rename that fails with ENOSPC during compaction', async () => {
    for (let faultIndex = 0; faultIndex < 4; faultIndex++) {
      const fixture = await open(new MemoryFileSystem(), 100)
      const { journal, fileSystem, environment } = fixture
      let renames = 0
      fileSystem.onOperation = ({ kind }) =>
        kind === 'rename' && renames++ === faultIndex ? 'no-space' : null
      const refs: number[] = []
      for (let partition = 0; partition < 9; partition++) {
        refs.push(createGroup(journal, partition))
        const isDurable = awaitDurable(fixture)
        await settled()
        environment.advance(1000)
        await isDurable
      }
      expect([renames > 4, fixture.health.failure]).toEqual([true, null])
      expect([...(await open(fileSystem.crash())).journal.groups.keys()]).toEqual(refs)
    }
  })

  it('can be abandoned while waiting for disk space', async () => {
    const { journal, fileSystem, environment } = await open(new MemoryFileSystem())
    fileSystem.capacityBytes = 100
    createGroup(journal)
    await settled()
    const ended = journal.abandon()
    environment.advance(1000)
    await ended
  })

  it('treats ENOSPC from fsync as a fatal I/O error', async () => {
    const fixture = await open(new MemoryFileSystem())
    fixture.fileSystem.onOperation = ({ kind }) => (kind === 'sync' ? 'no-space' : null)
    createGroup(fixture.journal)
    await expect(awaitDurable(fixture)).rejects.toMatchObject({ kind: 'io' })
    expect(fixture.health.failure).toMatchObject({ kind: 'io' })
  })

  it.each(['write', 'sync'] as const)('fails permanently after a failed %s', async (kind) => {
    const fixture = await open(new MemoryFileSystem())
    createGroup(fixture.journal)
    await awaitDurable(fixture)
    fixture.fileSystem.onOperation = (operation) => (operation.kind === kind ? 'io' : null)
    createGroup(fixture.journal, 1)
    await expect(awaitDurable(fixture)).rejects.toMatchObject({ kind: 'io' })
    expect(fixture.health.failure).not.toBeNull()
    fixture.fileSystem.onOperation = null
    await expect(awaitDurable(fixture)).rejects.toMatchObject({ kind: 'io' })
  })
})

describe('Journal recovery', () => {
  async function withRecords(groups: number[]): Promise<{ fileSystem: MemoryFileSystem; ends: number[] }> {
    const fixture = await open(new MemoryFileSystem())
    const ends: number[] = []
    let partition = 0
    for (const count of groups) {
      for (let index = 0; index < count; index++) createGroup(fixture.journal, partition++)
      await awaitDurable(fixture)
      ends.push(fixture.journal.byteLength)
    }
    return { fileSystem: fixture.fileSystem.kill(), ends }
  }

  it('truncates a torn write to the last complete record and accepts new appends', async () => {
    const { fileSystem, ends } = await withRecords([1, 1])
    const bytes = fileSystem.peek(PATH)
    for (let tornAt = ends[0]!; tornAt < ends[1]!; tornAt++) {
      const copy = new MemoryFileSystem()
      const torn = Buffer.from(bytes)
      torn.fill(0, tornAt)
      copy.poke(PATH, 0, torn)
      const fixture = await open(copy)
      expect(fixture.journal.groups.size).toBe(1)
      createGroup(fixture.journal, 7)
      await awaitDurable(fixture)
      expect((await open(copy.crash())).journal.groups.size).toBe(2)
    }
  })

  it('reports a bit flip before the last synced write as corruption', async () => {
    const { fileSystem, ends } = await withRecords([1, 1, 1])
    for (let at = 0; at < ends[1]!; at += 7) {
      const copy = new MemoryFileSystem()
      const bytes = fileSystem.peek(PATH)
      bytes[at] = bytes[at]! ^ 0x10
      copy.poke(PATH, 0, bytes)
      await expect(open(copy)).rejects.toMatchObject({ kind: 'corrupt', path: PATH })
    }
  })

  it('treats a hole in the last write as a torn write, even if valid records follow', async () => {
    const { fileSystem, ends } = await withRecords([1, 3])
    const bytes = fileSystem.peek(PATH)
    bytes.fill(0, ends[0]!, ends[0]! + 40)
    const copy = new MemoryFileSystem()
    copy.poke(PATH, 0, bytes)
    const fixture = await open(copy)
    expect(fixture.journal.groups.size).toBe(1)
    createGroup(fixture.journal, 9)
    await awaitDurable(fixture)
    expect((await open(copy.crash())).journal.groups.size).toBe(2)
  })
})

describe('Journal compaction', () => {
  it('repeatedly compacts the journal into a snapshot', async () => {
    let fixture = await open(new MemoryFileSystem(), 2000)
    const ref = createGroup(fixture.journal)
    for (let term = 1; term <= 500; term++) {
      fixture.journal.append({ type: 'hard-state', ref, term, votedFor: String(term % 3) })
      if (term % 7 === 0) await awaitDurable(fixture)
      if (term % 100 === 0) {
        await awaitDurable(fixture)
        fixture = await open(fixture.fileSystem.crash(), 2000)
        expect(fixture.journal.groups.get(ref)).toMatchObject({ term, votedFor: String(term % 3) })
      }
    }
    await awaitDurable(fixture)
    expect(fixture.journal.byteLength).toBeLessThan(4000)
    expect(await fixture.fileSystem.list('/data')).toEqual([
      'raft.journal',
      'raft.journal.old',
      'raft.snapshot',
      'raft.snapshot.old',
    ])
  })

  it('falls back to the previous generation if the snapshot is corrupt', async () => {
    const first = await open(new MemoryFileSystem(), 500)
    const ref = createGroup(first.journal)
    for (let term = 1; term <= 60; term++) {
      first.journal.append({ type: 'hard-state', ref, term, votedFor: null })
      await awaitDurable(first)
    }
    const next = first.fileSystem.kill()
    next.poke('/data/raft.snapshot', 30, Buffer.from([0xff, 0xff, 0xff]))
    expect((await open(next, 500)).journal.groups.get(ref)!.term).toBe(60)
    const last = next.kill()
    last.poke('/data/raft.snapshot.old', 30, Buffer.from([0xff, 0xff, 0xff]))
    await expect(open(last)).rejects.toMatchObject({ kind: 'corrupt' })
  })

  it('loses no durable record if any disk operation fails', async () => {
    for (let faultIndex = 0; ; faultIndex++) {
      const fixture = await open(new MemoryFileSystem(), 300)
      const ref = createGroup(fixture.journal)
      await awaitDurable(fixture)
      let term = 0
      let wasInjected = false
      const base = fixture.fileSystem.operationCount
      fixture.fileSystem.onOperation = ({ index }) => {
        if (index !== base + faultIndex) return null
        wasInjected = true
        return 'io'
      }
      for (let next = 1; next <= 30 && fixture.health.failure === null; next++) {
        fixture.journal.append({ type: 'hard-state', ref, term: next, votedFor: null })
        await awaitDurable(fixture).then(
          () => (term = next),
          () => {},
        )
      }
      const restarted = await open(fixture.fileSystem.crash(), 300)
      expect(restarted.journal.groups.get(ref)!.term).toBeGreaterThanOrEqual(term)
      if (!wasInjected) break
    }
  })
})
