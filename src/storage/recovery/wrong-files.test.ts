import { expect, it } from 'vitest'
import { flush, openCompacted, persistProgress } from '../../../test/support/fixtures/compacted-log.ts'
import { appendKeyed, compact } from '../../../test/support/fixtures/compaction.ts'
import { openDirectory, readBytes, snapshotFile } from '../../../test/support/fixtures/storage.ts'
import { uuidFromRandom } from '../../base/uuid.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { replicaIdOf } from '../../raft/model/replica-id.ts'
import { writeFileAndSync } from '../files/file-system.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Log } from '../log/log.ts'
import { hasWrongBatches, LogScrubber } from './log-scrubber.ts'
import { SegmentPatcher } from './segment-patcher.ts'

const SEGMENT = '/data/t-0/00000000000000000000.log'

function isScrubClean(log: Log): Promise<boolean> {
  const scrubber = new LogScrubber(log)
  const cursor = scrubber.createCursor(scrubber.sealedSegments()[0]!)
  return scrubber.scrubNext(cursor, () => expect.unreachable()).then(() => !hasWrongBatches(cursor))
}

/** Returns a closed data directory. Those of different IDs have files of the same names and sizes. */
async function diskOf(id: number): Promise<MemoryFileSystem> {
  const disk = new MemoryFileSystem()
  const directoryId = uuidFromRandom(Buffer.alloc(16, id))
  await (await openDirectory(disk, { directoryId })).close()
  const { log, producers, directory } = await openCompacted(disk)
  log.replica.assignId(replicaIdOf(1, directoryId, 0))
  const records = [{ timestamp: id, key: null, value: null }]
  const batch = encodeBatch({ records, leaderEpoch: 1, producerId: id, producerEpoch: 0, baseSequence: 0 })
  log.append(batch)
  producers.append(batch, 0)
  await log.rollSegment()
  await directory.close()
  return disk
}

async function observe(disk: MemoryFileSystem) {
  const { log, producers } = await openCompacted(disk)
  if (!(await isScrubClean(log))) return 'detected'
  return [await snapshotFile(producers.takeSnapshot()!), await log.maxTimestampOffset(1)]
}

it('every file from another data directory is detected, or has no effect', async () => {
  const own = await diskOf(1)
  const other = await diskOf(2)
  const expected = await observe(own)
  const detected: string[] = []
  for (const folder of ['/data', '/data/t-0'])
    for (const name of (await other.list(folder)).filter((name) => name !== 't-0')) {
      const disk = await diskOf(1)
      await writeFileAndSync(disk, `${folder}/${name}`, other.peek(`${folder}/${name}`))
      const observed = await observe(disk).catch((error) => (error.kind === 'mismatch' ? 'detected' : error))
      if (observed === 'detected') detected.push(name)
      else expect(observed, name).toEqual(expected)
    }
  expect(detected).toEqual(['meta.properties', 'raft.journal', '00000000000000000000.log'])
})

/** Returns a log whose first segment has one batch for each string of one-letter keys. */
async function logOf(batches: readonly string[], isCompacted: boolean) {
  const opened = await openCompacted()
  const { log, producers } = opened
  for (const keys of batches)
    appendKeyed(
      log,
      producers,
      Array.from(keys, (key) => ({ key, value: 'v' })),
    )
  await log.rollSegment()
  appendKeyed(log, producers, [{ key: 'last', value: 'v' }])
  await flush(opened)
  if (isCompacted) await compact(log, producers, persistProgress(opened))
  return opened
}

it('a scrub detects a batch that has moved within a compaction gap', async () => {
  const { directory, fileSystem } = await logOf(['a', 'b', 'a'], true)
  await directory.close()
  const { log } = await openCompacted(fileSystem)
  expect(await isScrubClean(log)).toBe(true)
  fileSystem.poke(SEGMENT, 7, Buffer.of(0))
  expect(await isScrubClean(log)).toBe(false)
})

it.each([
  ['the same batch', 'b', true],
  ['a batch with records that were removed here', 'ab', false],
])(
  'patches a compacted segment only with what it had: the source has %s',
  async (_title, keys, isPatched) => {
    const source = await logOf(['a', keys, 'a'], false)
    const read = async (from: number, to: number) => (await readBytes(source.log, from, 1000, to)).bytes
    const { log, fileSystem } = await logOf(['a', keys, 'a'], true)
    const intact = Buffer.from(fileSystem.peek(SEGMENT))
    log.replica.markDamaged(new StorageError('corrupt', SEGMENT, 'a flipped bit'))
    // Every byte after the base offset.
    for (let at = 8; at < batchBytes(intact, 0); at++) {
      const damaged = Buffer.from(intact).fill(intact[at]! ^ 4, at, at + 1)
      fileSystem.poke(SEGMENT, 0, damaged)
      await SegmentPatcher.forLog(log, () => false)!.apply([read])
      expect(fileSystem.peek(SEGMENT).equals(isPatched ? intact : damaged), `byte ${at}`).toBe(true)
    }
  },
)
