import { describe, expect, it } from 'vitest'
import {
  append,
  openDirectory,
  openTestLog,
  SeenOffsets,
  startTerm,
  USES_WAL,
} from '../../../test/support/fixtures/storage.ts'
import type { DataDirectory } from '../directory/data-directory.ts'
import type { MemoryFileSystem } from '../files/memory-file-system.ts'

const LOG_PATH = '/data/t-0/00000000000000000000.log'
const COUNT = 20

type StopMode = 'kill' | 'crash' | 'close'

/**
 * Writes a log, optionally persists its durability claim, and kills the process. `at` is the position of the
 * eleventh batch.
 */
async function writeAndKill(
  isClaimed = true,
): Promise<{ fileSystem: MemoryFileSystem; at: number; byteLength: number }> {
  const { fileSystem, directory, log } = await openTestLog({ hooksOf: () => new SeenOffsets() })
  let byteLength = 0
  let at = 0
  for (let index = 0; index < COUNT; index++) {
    if (index === COUNT / 2) at = byteLength
    byteLength += append(log).length
  }
  await log.flushAll()
  if (isClaimed) directory.journal.writeClaims()
  await directory.journal.durable(directory.journal.lastLsn)
  return { fileSystem: fileSystem.kill(), at, byteLength }
}

async function stop(directory: DataDirectory, fileSystem: MemoryFileSystem, stopMode: StopMode) {
  if (stopMode !== 'close') return fileSystem[stopMode]()
  await directory.close()
  return fileSystem.kill()
}

const corruptions: readonly [
  string,
  (disk: MemoryFileSystem, at: number, byteLength: number) => Promise<void>,
][] = [
  ['zeros', async (disk, at, byteLength) => disk.poke(LOG_PATH, at, Buffer.alloc(byteLength - at))],
  [
    'a corrupt batch that is not claimed as durable yet',
    async (disk, at) => disk.poke(LOG_PATH, at + 62, Buffer.from([0xff])),
  ],
  [
    'a truncated segment',
    async (disk, at) => {
      const file = await disk.open(LOG_PATH, 'update')
      await file.truncate(at)
      await file.sync()
      await file.close()
    },
  ],
  ['a missing segment', async (disk) => disk.unlink(LOG_PATH)],
]

describe('a corrupt log', () => {
  for (const [name, corrupt] of corruptions)
    for (const stopMode of ['kill', 'crash', 'close'] as const)
      it(`stays corrupt and keeps its durability claim across restarts: ${name}, then ${stopMode}`, async () => {
        const { fileSystem, at, byteLength } = await writeAndKill(!name.includes('not claimed'))
        let disk = fileSystem
        await corrupt(disk, at, byteLength)
        await disk.syncDirectory('/data/t-0')
        for (let start = 1; start <= 3; start++) {
          const directory = await openDirectory(disk, { hooksOf: () => new SeenOffsets() })
          const log = directory.get('t', 0)!
          // The write-ahead log has a copy of the corrupt batches, but cannot restore a whole segment.
          if (USES_WAL && name !== 'a missing segment')
            expect([log.damage, log.endOffset]).toEqual([null, COUNT])
          else {
            expect([start, directory.recoveryReports[0]!.outcome, log.appendRejection()]).toEqual([
              start,
              'damaged',
              'damaged',
            ])
            expect(log.group.claim!.offset).toBeGreaterThanOrEqual(COUNT)
            expect(() => startTerm(log, log.replica.hardState.term + 1)).toThrow('corrupt log')
          }
          disk = await stop(directory, disk, stopMode)
        }
      })

  it('recovers if the segment is restored from a copy', async () => {
    const { fileSystem: disk, at } = await writeAndKill()
    const bytes = disk.peek(LOG_PATH)
    disk.poke(LOG_PATH, at, Buffer.alloc(bytes.length - at))
    await openDirectory(disk, { hooksOf: () => new SeenOffsets() })
    const next = disk.kill()
    next.poke(LOG_PATH, 0, bytes)
    const directory = await openDirectory(next, { hooksOf: () => new SeenOffsets() })
    expect([directory.recoveryReports[0]!.outcome, directory.get('t', 0)!.endOffset]).toEqual([
      'intact',
      COUNT,
    ])
  })
})
