import { describe, expect, it } from 'vitest'
import {
  append,
  appendFlushed,
  baseOffsets,
  openAsLeader,
  openDirectory,
  openTestLog,
  readAll,
  startTerm,
} from '../../../test/support/fixtures/storage.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { MemoryFileSystem } from '../files/memory-file-system.ts'

const SEGMENT_BYTES = 20_000
const CONFIG = { shouldPreallocate: true, segmentBytesMax: SEGMENT_BYTES, indexIntervalBytes: 500 }

function segmentFileSizes(fileSystem: MemoryFileSystem, ...bases: readonly number[]): number[] {
  return bases.map((base) => fileSystem.peek(`/data/t-0/${String(base).padStart(20, '0')}.log`).length)
}

describe('segment preallocation', () => {
  it('trims a segment file on roll and on close', async () => {
    const { fileSystem, directory, log } = await openTestLog({ config: CONFIG })
    const batch = append(log, { valueBytes: 5000 })
    await log.flushAll()
    expect(segmentFileSizes(fileSystem, 0)).toEqual([SEGMENT_BYTES])
    for (let count = 1; count < 5; count++) append(log, { valueBytes: 5000 })
    await log.flushAll()
    expect(segmentFileSizes(fileSystem, 0, 3)).toEqual([3 * batch.length, SEGMENT_BYTES])
    expect(baseOffsets(await readAll(log))).toEqual([0, 1, 2, 3, 4])
    await directory.close()
    expect(segmentFileSizes(fileSystem, 0, 3)).toEqual([3 * batch.length, 2 * batch.length])
    const restarted = await openDirectory(fileSystem, { config: CONFIG })
    expect(restarted.recoveryReports[0]).toMatchObject({ outcome: 'clean', endOffset: 5 })
    await restarted.close()
  })

  it.each(['kill', 'crash'] as const)(
    'treats trailing zeros as preallocated space after a %s and reports no truncation',
    async (stopMode) => {
      const { fileSystem, log } = await openTestLog({ config: CONFIG })
      for (let count = 0; count < 5; count++) append(log, { valueBytes: 5000 })
      await log.flushAll()
      const next = fileSystem[stopMode]()
      const directory = await openDirectory(next, { config: CONFIG })
      const restarted = directory.get('t', 0)!
      expect(directory.recoveryReports[0]).toMatchObject({
        outcome: 'intact',
        endOffset: 5,
        truncatedBytes: 0,
      })
      await directory.journal.durable(startTerm(restarted, restarted.replica.hardState.term + 1))
      await appendFlushed(restarted)
      expect(baseOffsets(await readAll(restarted))).toEqual([0, 1, 2, 3, 4, 5])
      await directory.close()
    },
  )

  it("keeps new appends after a kill that left the segment's directory entry unsynced", async () => {
    const { fileSystem, log } = await openTestLog({ config: CONFIG })
    const killed = new Promise<MemoryFileSystem>((resolve) => {
      fileSystem.onOperation = ({ kind, path }) => {
        if (kind === 'sync' && path.endsWith('.log')) resolve(fileSystem.kill())
        return null
      }
    })
    append(log)
    const next = await killed
    expect(segmentFileSizes(next, 0)).toEqual([SEGMENT_BYTES])
    const restarted = await openAsLeader(await openDirectory(next, { config: CONFIG }))
    await appendFlushed(restarted)
    const directory = await openDirectory(next.crash(), { config: CONFIG })
    expect(directory.recoveryReports).toMatchObject([{ outcome: 'intact', endOffset: 1 }])
  })

  it('closes without a free file descriptor and trims the file at the next startup', async () => {
    const { fileSystem, directory, log } = await openTestLog({ config: CONFIG })
    await appendFlushed(log)
    // A file that is idle between two checkpoints is closed, unless the write-ahead log covers it.
    await directory.wal.purge()
    for (let count = 0; count < 2; count++) await directory.checkpoint()
    fileSystem.onOperation = ({ kind }) => (kind === 'open' ? 'no-descriptors' : null)
    await directory.close()
    fileSystem.onOperation = null
    const restarted = await openDirectory(fileSystem, { config: CONFIG })
    expect(restarted.recoveryReports).toMatchObject([{ outcome: 'intact', endOffset: 1, truncatedBytes: 0 }])
    expect(segmentFileSizes(fileSystem, 0)[0]).toBeLessThan(SEGMENT_BYTES)
  })

  it('reports zeroed acknowledged records as corruption', async () => {
    const { fileSystem, directory, log } = await openTestLog({ config: CONFIG })
    const batch = append(log)
    for (let count = 1; count < 4; count++) append(log)
    await directory.close()
    fileSystem.poke('/data/t-0/00000000000000000000.log', batch.length, Buffer.alloc(3 * batch.length))
    const restarted = await openDirectory(fileSystem, { config: CONFIG })
    expect(restarted.recoveryReports[0]).toMatchObject({ outcome: 'damaged', endOffset: 1 })
    await restarted.close()
  })
})

describe('segment.jitter.ms', () => {
  it('shortens the roll time of each segment by a random amount up to the limit', async () => {
    const ages = new Set<number>()
    for (let seed = 1; seed <= 5; seed++) {
      const environment = new ManualEnvironment({ seed })
      const config = { segmentMs: 10_000, segmentJitterMs: 5000 }
      const { directory, log } = await openTestLog({ environment, config })
      // The first segment of a log has no jitter, so measure the second.
      append(log, { timestamp: 1_000_000 })
      append(log, { timestamp: 1_010_001 })
      expect(log.segmentCount).toBe(2)
      let ageMs = 0
      while (log.segmentCount === 2) append(log, { timestamp: 1_010_001 + ++ageMs * 100 })
      expect(ageMs * 100).toBeGreaterThan(5000)
      expect(ageMs * 100).toBeLessThanOrEqual(10_100)
      ages.add(ageMs)
      await log.flushAll()
      await directory.close()
    }
    expect(ages.size).toBeGreaterThan(1)
  })
})
