import { describe, expect, it } from 'vitest'
import {
  append,
  appendFlushed,
  openAsLeader,
  openDirectory,
  SeenOffsets,
  USES_WAL,
} from '../../../test/support/fixtures/storage.ts'
import type { DataDirectory } from '../directory/data-directory.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'

const HOOKS = { hooksOf: () => new SeenOffsets() }
const MUTATING_OPERATIONS = new Set(['write', 'sync', 'truncate', 'rename', 'unlink', 'sync-directory'])

/** Records the disk operations on the log `t-0` from now on, as `kind name`. */
function recordOperations(fileSystem: MemoryFileSystem): string[] {
  const seen: string[] = []
  fileSystem.onOperation = ({ kind, path }) => {
    if (path === '/data/t-0' || path.startsWith('/data/t-0/')) seen.push(`${kind} ${path.slice(10)}`.trim())
    return null
  }
  return seen
}

function mutationsIn(operations: readonly string[]): string[] {
  return operations.filter((operation) => MUTATING_OPERATIONS.has(operation.split(' ')[0]!))
}

/** Returns a disk on which the log `t-0` has `count` batches and was shut down cleanly. */
async function closedLogWith(count: number): Promise<MemoryFileSystem> {
  const fileSystem = new MemoryFileSystem()
  const directory = await openDirectory(fileSystem, HOOKS)
  const log = await openAsLeader(directory)
  await appendFlushed(log, count)
  log.highWatermark = log.durableEndOffset
  await directory.close()
  return fileSystem
}

async function reopen(fileSystem: MemoryFileSystem): Promise<DataDirectory> {
  const directory = await openDirectory(fileSystem, HOOKS)
  await openAsLeader(directory)
  return directory
}

describe('an empty log', () => {
  it('has no file except partition.metadata', async () => {
    const fileSystem = await closedLogWith(0)
    expect(await fileSystem.list('/data/t-0')).toEqual(['partition.metadata'])
  })

  it('needs one directory listing at startup and no I/O at checkpoint or shutdown', async () => {
    const fileSystem = await closedLogWith(0)
    const seen = recordOperations(fileSystem)
    const directory = await reopen(fileSystem)
    expect(seen).toEqual(['list'])
    await directory.checkpoint()
    await directory.close()
    expect(seen).toEqual(['list'])
  })

  it('survives a crash and accepts appends', async () => {
    const fileSystem = new MemoryFileSystem()
    await openAsLeader(await openDirectory(fileSystem, HOOKS))
    const next = fileSystem.crash()
    const log = await openAsLeader(await openDirectory(next, HOOKS))
    await appendFlushed(log)
    const restarted = await openDirectory(next.crash(), HOOKS)
    expect(restarted.get('t', 0)!.endOffset).toBe(1)
    expect(restarted.recoveryReports).toMatchObject([{ outcome: 'intact' }])
  })

  it('adds no journal record at shutdown', async () => {
    const fileSystem = await closedLogWith(0)
    const directory = await reopen(fileSystem)
    const before = directory.journal.lastLsn
    await directory.close()
    expect(directory.journal.lastLsn).toBe(before + 1)
  })
})

describe('a log that has been idle since startup', () => {
  it('writes nothing at checkpoint or shutdown', async () => {
    const fileSystem = await closedLogWith(3)
    const directory = await reopen(fileSystem)
    const seen = recordOperations(fileSystem)
    await directory.checkpoint()
    await directory.close()
    expect(mutationsIn(seen)).toEqual([])
  })

  it('lists its directory once and opens each file at most once', async () => {
    const fileSystem = await closedLogWith(3)
    const seen = recordOperations(fileSystem)
    await reopen(fileSystem)
    expect(seen.filter((operation) => operation.startsWith('list'))).toEqual(['list'])
    const opened = seen.filter((operation) => operation.startsWith('open'))
    expect(new Set(opened).size).toBe(opened.length)
    expect(mutationsIn(seen)).toEqual([])
  })

  it('updates its snapshot and leader epoch checkpoint after an append', async () => {
    const fileSystem = await closedLogWith(3)
    const directory = await reopen(fileSystem)
    append(directory.get('t', 0)!, { valueBytes: 20_000 })
    await directory.close()
    expect(fileSystem.peek('/data/t-0/leader-epoch-checkpoint').toString()).toBe('0\n2\n1 0\n2 3\n')
    const seen = new SeenOffsets()
    await openDirectory(fileSystem, { hooksOf: () => seen })
    expect(seen.restoredAt).toBe(4)
  })

  it('writes its leader epoch checkpoint after a crash', async () => {
    const fileSystem = new MemoryFileSystem()
    const log = await openAsLeader(await openDirectory(fileSystem, HOOKS))
    await appendFlushed(log)
    const next = fileSystem.crash()
    const directory = await reopen(next)
    await directory.checkpoint()
    expect(next.peek('/data/t-0/leader-epoch-checkpoint').toString()).toBe('0\n1\n1 0\n')
  })

  it('rewrites its leader epoch checkpoint after a kill only if the file is wrong', async () => {
    const killed = (await closedLogWith(3)).kill()
    const path = '/data/t-0/leader-epoch-checkpoint'
    const original = killed.peek(path).toString()
    await reopen(killed)
    const later = killed.kill()
    const seen = recordOperations(later)
    await (await reopen(later)).close()
    expect(mutationsIn(seen)).toEqual([])
    await reopen(later)
    const last = later.kill()
    last.poke(path, 0, Buffer.from('0\n1\n7 0\n'))
    await (await reopen(last)).close()
    expect(last.peek(path).toString()).toBe(original)
  })
})

describe('a log with few records', () => {
  it('has no index files while its indexes are empty', async () => {
    const fileSystem = await closedLogWith(3)
    const names = await fileSystem.list('/data/t-0')
    expect(names.filter((name) => name.startsWith('0'))).toEqual([`${'0'.repeat(20)}.log`])
  })

  it('needs one listing and two reads at startup, for the indexes and the producer state', async () => {
    const fileSystem = await closedLogWith(3)
    const seen = recordOperations(fileSystem)
    await reopen(fileSystem)
    expect(seen.map((operation) => operation.split(' ')[0])).toEqual(['list', 'stat', 'open', 'read', 'read'])
  })

  it.skipIf(USES_WAL)(
    'is fsynced after a kill only if it has records beyond its durability claim',
    async () => {
      const fileSystem = new MemoryFileSystem()
      const directory = await openDirectory(fileSystem, HOOKS)
      const log = await openAsLeader(directory)
      await appendFlushed(log)
      directory.journal.writeClaims()
      await directory.journal.durable(directory.journal.lastLsn)
      const claimedDisk = fileSystem.kill()
      const seen = recordOperations(claimedDisk)
      const second = await reopen(claimedDisk)
      expect(mutationsIn(seen)).toEqual([])
      append(second.get('t', 0)!)
      await second.get('t', 0)!.flushAll()
      const unclaimedDisk = claimedDisk.kill()
      const laterOperations = recordOperations(unclaimedDisk)
      await reopen(unclaimedDisk)
      expect(mutationsIn(laterOperations)).toContain('sync 00000000000000000000.log')
      expect(mutationsIn(laterOperations)).toContain('sync-directory')
    },
  )

  it('creates index files with the first entry and keeps them after truncation', async () => {
    const fileSystem = await closedLogWith(3)
    const directory = await reopen(fileSystem)
    const log = directory.get('t', 0)!
    for (let count = 0; count < 4; count++) append(log, { valueBytes: 4_000 })
    await directory.checkpoint()
    expect(await fileSystem.list('/data/t-0')).toContain(`${'0'.repeat(20)}.index`)
    const { marks } = log
    await log.replica.truncateTo(marks.position(3))
    await directory.close()
    expect(fileSystem.peek(`/data/t-0/${'0'.repeat(20)}.index`).length).toBe(0)
    const restarted = await openDirectory(fileSystem, HOOKS)
    expect(restarted.recoveryReports).toMatchObject([{ outcome: 'clean', endOffset: 3 }])
  })
})
