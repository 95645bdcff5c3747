import { hash, randomBytes } from 'node:crypto'
import { pack, unpack } from 'msgpackr'
import { expect } from 'vitest'
import { silentLogger } from '../../../src/base/logger.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { pendingMigrationOf, writeFormatVersion } from '../../../src/storage/directory/directory-format.ts'
import { openEncryptedDirectory, recordFiles } from '../../../src/storage/encryption/encrypted-directory.ts'
import { type FileSystem, readFileIfExists } from '../../../src/storage/files/file-system.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { migrateDirectory } from '../../../src/storage/migration/migrate-directory.ts'
import { openDirectory } from '../../support/fixtures/storage.ts'
import { FORMAT_12, readReleaseFile } from '../releases.ts'
import { type Copy, type DataSet, diskWith, type Files, filesOf } from './data-set.ts'

const READS = ['read', 'stat', 'list']
/** The second phase of the migration has fewer operations than this. A stride skips none of them. */
const FINAL_OPERATIONS = 25

export const OLD_DATA: DataSet = unpack(readReleaseFile(FORMAT_12, 'data-set.msgpack.br'))

/** Resolves to the copy `killed` after a power failure that has left the queue `in-wal` only in the write-ahead log. */
export async function filesWithWal(): Promise<Files> {
  const disk = diskWith(OLD_DATA.copies.killed.files)
  // Both formats have the same write-ahead log.
  await writeFormatVersion(disk, '/data', 13)
  const directory = await openDirectory(disk, { walLimits: { writeRateMin: -1, fileBytes: 2 ** 24 } })
  const value = pack({
    kind: 'queue-saved',
    queue: { name: 'in-wal', settings: {}, version: 'v', hashKey: 'key0' },
  })
  for (const log of directory.logs.values()) {
    if (log.topic !== '__millrace_jobs') continue
    // The write-ahead log takes over once its file exists.
    for (let count = 0; count < 5; count++) {
      const records = [
        {
          timestamp: OLD_DATA.wallMs,
          key: null,
          value: count < 4 ? pack({ kind: 'queue-deleted', queue: 'none' }) : value,
        },
      ]
      log.append(encodeBatch({ baseOffset: log.endOffset, leaderEpoch: log.marks.last().term, records }))
      await log.flushAll()
    }
  }
  const crashed = disk.crash()
  await writeFormatVersion(crashed, '/data', 12)
  return filesOf(crashed, '/data', '/archive', '/etc')
}

/** Returns the file system that a broker would use, which decrypts the copy `encrypted`. */
async function openDisk(disk: MemoryFileSystem, copy: Copy): Promise<FileSystem> {
  if (copy !== 'encrypted') return disk
  const key = Buffer.from(disk.peek('/etc/data.key').toString(), 'base64')
  return (await openEncryptedDirectory(disk, '/data', [key], randomBytes)).fileSystem
}

export async function migrate(disk: MemoryFileSystem, copy: Copy): Promise<void> {
  await migrateDirectory({ fileSystem: await openDisk(disk, copy), path: '/data', logger: silentLogger })
}

/** Resolves to the hashes of all segments, including those for a rollback, and the names of the indexes of the jobs. */
async function contentOf(disk: MemoryFileSystem, copy: Copy) {
  const fileSystem = await openDisk(disk, copy)
  const segments: Record<string, string> = {}
  for await (const path of recordFiles(fileSystem, '/data'))
    segments[path] = hash('sha1', (await readFileIfExists(fileSystem, path))!)
  const paths = Object.keys(await filesOf(disk, '/data'))
  return {
    segments,
    others: paths.filter((path) =>
      /^\/data\/(__millrace_jobs|before-migration\/(raft\.j|format-version$))/.test(path),
    ),
    phase: await pendingMigrationOf(fileSystem, '/data'),
  }
}

/**
 * Stops the migration of a copy before every `stride`th operation that changes the disk, by a kill and by a power failure.
 * Checks that a second run has the result of an undisturbed one. Resolves to the phases in which it was stopped.
 */
export async function checkInterruptions(
  copy: Copy,
  stride: number,
  random: () => number,
  files = OLD_DATA.copies[copy].files,
): Promise<Set<string | null>> {
  const undisturbed = diskWith(files)
  let total = 0
  undisturbed.delay = async ({ kind }) => {
    if (!READS.includes(kind)) total++
  }
  await migrate(undisturbed, copy)
  const finalSteps = total - FINAL_OPERATIONS
  const expected = await contentOf(undisturbed, copy)
  const phases = new Set<string | null>()
  for (let stop = 0; ; stop = stop >= finalSteps ? stop + 1 : Math.min(stop + stride, finalSteps))
    for (const losesPower of [false, true]) {
      const disk = diskWith(files)
      let count = 0
      const stopped = new Promise<MemoryFileSystem>((resolve) => {
        disk.delay = async ({ kind }) => {
          if (!READS.includes(kind) && count++ === stop)
            resolve(losesPower ? disk.crash(random) : disk.kill())
        }
      })
      const next = await Promise.race([stopped, migrate(disk, copy)])
      if (next === undefined) return phases
      const phase = await pendingMigrationOf(next, '/data')
      phases.add(phase)
      // The migration has ended, and a start syncs the directory when it opens the journal.
      if (phase === null) await next.syncDirectory('/data')
      await migrate(next, copy)
      expect(await contentOf(next.crash(), copy), `operation ${stop}`).toEqual(expected)
    }
}
