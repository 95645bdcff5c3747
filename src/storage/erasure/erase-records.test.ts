import { expect, it } from 'vitest'
import {
  type CompactedLog,
  fill,
  flush,
  NOW_MS,
  openCompacted,
} from '../../../test/support/fixtures/compacted-log.ts'
import { appendKeyed, appendMarker, readCommitted } from '../../../test/support/fixtures/compaction.ts'
import { filesWithMarker } from '../../../test/support/runtime/find-marker.ts'
import { IS_FULL_SIZE } from '../../../test/support/runtime/test-size.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { readByteSource, releaseSource } from '../../base/byte-source.ts'
import type { ErasedRecords } from '../compaction/compaction-filter.ts'
import type { DiskFault } from '../files/memory-file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Log } from '../log/log.ts'
import { SegmentPatcher } from '../recovery/segment-patcher.ts'
import { eraseSegment, removeOldFiles } from './erase-records.ts'

const MARKER = 'personal-data'
const PERSONAL = { key: 'x', value: MARKER, timestamp: NOW_MS + 5 }

/** Erases the key `x`. Resolves to whether that is complete. */
async function erase(log: Log): Promise<boolean> {
  const { endOffset } = log
  const erased: ErasedRecords = {
    endOffset,
    cost: 1,
    isErased: ({ bytes, keyPosition }) => bytes[keyPosition] === 0x78,
  }
  const options = { bytesPerSecondMax: Number.POSITIVE_INFINITY, isStopped: () => false }
  for (let offset = 0; offset < endOffset; ) {
    const step = await eraseSegment(log, offset, erased, options)
    if (step.endOffset === offset) return false
    offset = step.endOffset
  }
  return removeOldFiles(log, endOffset)
}

/** Opens a log with the marker in its first and its active segment. The last batch has nothing else. */
async function openWithMarker(): Promise<CompactedLog> {
  const opened = await openCompacted()
  const { log, producers } = opened
  const writer = { producerId: 9, sequence: 0, isTransactional: true }
  appendKeyed(log, producers, [PERSONAL, { key: 'a', value: 'aborted' }], { writer })
  appendMarker(log, producers, writer, false)
  fill(opened, 6)
  appendKeyed(log, producers, [{ key: 'a', value: 'kept', timestamp: NOW_MS + 1 }, PERSONAL], {
    compression: 'gzip',
  })
  appendKeyed(log, producers, [PERSONAL])
  await flush(opened)
  await settled()
  return opened
}

const markedFiles = ({ fileSystem, log }: CompactedLog) => filesWithMarker(fileSystem, log.path, MARKER)
const otherRecords = async (log: Log) => (await readCommitted(log, 300)).filter(({ key }) => key !== 'x')

it.each(['crash', 'kill'] as const)(
  'keeps the other records after a %s at each disk operation',
  async (stop) => {
    // A short run alternates between the two ways to stop.
    const step = IS_FULL_SIZE ? 1 : 2
    for (let failing = stop === 'crash' ? 0 : step - 1, count = 1; failing <= count; failing += step) {
      const opened = await openWithMarker()
      const { log, fileSystem } = opened
      const before = await otherRecords(log)
      let seen = 0
      fileSystem.onOperation = (): DiskFault | null => (seen++ >= failing ? 'io' : null)
      const isDone = await erase(log).catch((error) =>
        error instanceof StorageError ? false : Promise.reject(error),
      )
      if (!isDone) count = failing + step
      else expect(failing).toBeGreaterThan(30)
      const restarted = await openCompacted(fileSystem[stop]())
      expect([restarted.log.damage, restarted.log.endOffset]).toEqual([null, log.endOffset])
      if (!isDone) expect(await erase(restarted.log)).toBe(true)
      expect(await markedFiles(restarted)).toEqual([])
      expect(await otherRecords(restarted.log)).toEqual(before)
    }
  },
)

it.each(['', '.cleaned'])(
  'leaves no file behind if the disk is full for *%s, and finishes later',
  async (suffix) => {
    const opened = await openWithMarker()
    const { log, fileSystem } = opened
    const names = await fileSystem.list(log.path)
    fileSystem.onOperation = ({ kind, path }) =>
      kind === 'write' && path.endsWith(suffix) ? 'no-space' : null
    await expect(erase(log)).rejects.toMatchObject({ kind: 'no-space' })
    expect(await fileSystem.list(log.path)).toEqual(names)
    fileSystem.onOperation = null
    opened.environment.advance(60_000)
    await settled()
    expect(await erase(log)).toBe(true)
    expect(await markedFiles(opened)).toEqual([])
  },
)

it('rewrites only the segments that match, and reads later records without I/O', async () => {
  const opened = await openWithMarker()
  const { log } = opened
  const { list } = log.batches.segments
  const before = [...list]
  const marked = await markedFiles(opened)
  await erase(log)
  expect(before.filter((segment) => !list.includes(segment)).map(({ logPath }) => logPath)).toEqual(marked)
  expect(before.length).toBeGreaterThan(marked.length)
  const { endOffset } = log
  fill(opened, 2)
  await flush(opened)
  log.batches.tailCache.clear()
  const read = log.read(endOffset, 1000, log.endOffset, true)
  expect(read).toMatchObject({ endOffset: log.endOffset })
  if ('source' in read) releaseSource(read.source)
})

it('finds no erased record by timestamp', async () => {
  const { log } = await openWithMarker()
  await erase(log)
  const kept = { offset: log.endOffset - 3, timestamp: NOW_MS + 1 }
  expect(await log.maxTimestampOffset(log.endOffset)).toMatchObject(kept)
  expect(await log.offsetForTimestamp(NOW_MS + 1, log.endOffset)).toMatchObject(kept)
  expect(await log.offsetForTimestamp(NOW_MS + 2, log.endOffset)).toBeNull()
})

it.each(['0.torn', 'log.torn', 'log.cleaned'])(
  'is not done while a file *.%s can have the records',
  async (suffix) => {
    const { log, fileSystem } = await openWithMarker()
    const path = `${log.path}/${'0'.repeat(19)}1.${suffix}`
    await (await fileSystem.open(path, 'create')).close()
    await expect(erase(log)).rejects.toMatchObject({ path })
    await fileSystem.unlink(path)
    expect(await erase(log)).toBe(true)
  },
)

it('patches a damaged batch from a replica that has erased the same records', async () => {
  const source = await openWithMarker()
  const target = await openWithMarker()
  for (const { log } of [source, target]) await erase(log)
  const path = target.log.segmentPathOf(0)
  const intact = Buffer.from(target.fileSystem.peek(path))
  target.fileSystem.poke(path, 70, Buffer.from('!'))
  target.log.replica.markDamaged(new StorageError('corrupt', path, 'test'))
  const read = async (from: number, to: number) => {
    const result = await source.log.read(from, 1000, to, true)
    return 'source' in result ? readByteSource(result.source) : null
  }
  await SegmentPatcher.forLog(target.log, () => false)!.apply([read])
  expect(target.fileSystem.peek(path)).toEqual(intact)
})
