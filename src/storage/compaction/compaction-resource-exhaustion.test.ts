import { describe, expect, it } from 'vitest'
import {
  appendKeyed,
  appendMarker,
  compact,
  readCommitted,
} from '../../../test/support/fixtures/compaction.ts'
import {
  baseOffsets,
  openDirectory,
  openTestLog,
  readAll,
  readBytes,
} from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { releaseSource } from '../../base/byte-source.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { MemoryFileSystem } from '../files/memory-file-system.ts'
import { TailCache } from '../log/tail-cache.ts'
import { ProducerStateManager } from '../producers/producer-state-manager.ts'

/**
 * Opens a log with many small segments, three keys and an aborted transaction, all below the high watermark.
 */
async function dirtyLog(options: Parameters<typeof openTestLog>[0] = {}) {
  const opened = await openTestLog({
    config: { segmentBytesMax: 1000 },
    tailCache: new TailCache(0),
    ...options,
  })
  const { log } = opened
  const producers = new ProducerStateManager()
  const writer = { producerId: 7, sequence: 0, isTransactional: true }
  appendKeyed(log, producers, [{ key: 'aborted', value: 'a' }], { writer })
  appendMarker(log, producers, writer, false)
  for (let index = 0; index < 60; index++)
    appendKeyed(log, producers, [{ key: `k${index % 3}`, value: `${index}` }])
  await log.flushAll()
  log.highWatermark = log.endOffset
  return { ...opened, producers }
}

describe('compaction under resource exhaustion', () => {
  it.each([
    ['EMFILE when opening the .cleaned file', 'open', '.cleaned', 'no-descriptors'],
    ['ENOSPC when writing the .cleaned file', 'write', '.cleaned', 'no-space'],
    ['ENOSPC when writing the transaction index', 'write', '.txnindex.tmp', 'no-space'],
    ['ENOSPC when renaming the .cleaned file', 'rename', '.cleaned', 'no-space'],
  ] as const)('leaves the log unchanged and can be retried after %s', async (_, kind, suffix, fault) => {
    const { log, directory, fileSystem, producers } = await dirtyLog()
    const before = await readCommitted(log)
    fileSystem.onOperation = (operation) =>
      operation.kind === kind && operation.path.endsWith(suffix) ? fault : null
    await expect(compact(log, producers)).rejects.toMatchObject({ kind: fault })
    expect(directory.failure).toBeNull()
    expect(await readCommitted(log)).toEqual(before)
    fileSystem.onOperation = null
    expect(await compact(log, producers)).toMatchObject({ isComplete: true })
    expect((await readCommitted(log)).slice(-3)).toEqual(before.slice(-3))
    expect((await fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.cleaned'))).toEqual([])
  })

  it('rolls back and can be retried after EMFILE when committing the swap', async () => {
    const { log, directory, fileSystem, producers } = await dirtyLog()
    const before = await readCommitted(log)
    let isRenamed = false
    fileSystem.onOperation = ({ kind, path }) => {
      if (kind === 'sync-directory' && isRenamed) return 'no-descriptors'
      if (kind === 'rename') isRenamed = path.endsWith('.cleaned')
      return null
    }
    await expect(compact(log, producers)).rejects.toMatchObject({ kind: 'no-descriptors' })
    expect(directory.failure).toBeNull()
    expect((await fileSystem.list('/data/t-0')).filter((name) => /cleaned|swap/.test(name))).toEqual([])
    fileSystem.onOperation = null
    expect(await compact(log, producers)).toMatchObject({ isComplete: true })
    expect((await readCommitted(log)).slice(-3)).toEqual(before.slice(-3))
  })

  it.each([
    ['ENOSPC when renaming the old segments', 'rename', '.log', 'no-space'],
    ['ENOSPC when renaming the .swap file', 'rename', '.swap', 'no-space'],
    ['EMFILE when syncing the directory', 'sync-directory', '/t-0', 'no-descriptors'],
  ] as const)('retries a committed swap after %s', async (_, kind, suffix, fault) => {
    const environment = new ManualEnvironment()
    const { log, directory, fileSystem, producers } = await dirtyLog({ environment })
    const before = await readCommitted(log)
    let isRenamed = false
    let isSwapCommitted = false
    let faultCount = 0
    fileSystem.onOperation = (operation) => {
      if (isSwapCommitted && faultCount < 2 && operation.kind === kind && operation.path.endsWith(suffix)) {
        faultCount++
        return fault
      }
      if (operation.kind === 'sync-directory' && isRenamed) isSwapCommitted = true
      if (operation.kind === 'rename') isRenamed = operation.path.endsWith('.cleaned')
      return null
    }
    const compaction = compact(log, producers)
    while (faultCount < 2 && directory.failure === null) {
      await settled()
      environment.advance(1000)
    }
    expect(await compaction).toMatchObject({ isComplete: true })
    expect(directory.failure).toBeNull()
    expect((await readCommitted(log)).slice(-3)).toEqual(before.slice(-3))
    expect((await fileSystem.list('/data/t-0')).filter((name) => /cleaned|swap/.test(name))).toEqual([])
  })

  it('does not block shutdown on a full disk, and completes the committed swap at the next startup', async () => {
    const environment = new ManualEnvironment()
    const { log, directory, fileSystem, producers } = await dirtyLog({ environment })
    const before = await readCommitted(log)
    let isStopped = false
    let onDiskFull: () => void = () => {}
    const diskFull = new Promise<void>((resolve) => {
      onDiskFull = resolve
    })
    fileSystem.onOperation = ({ kind, path }) => {
      if (kind !== 'rename' || !path.endsWith('.swap')) return null
      onDiskFull()
      return 'no-space'
    }
    const compaction = compact(log, producers, {
      isStopped: () => isStopped,
      persistCleanedEnd: () => directory.persistCleanedEnds(),
    })
    const rejection = expect(compaction).rejects.toMatchObject({ kind: 'no-space' })
    await diskFull
    await settled()
    isStopped = true
    environment.advance(1000)
    await rejection
    await directory.close()
    fileSystem.onOperation = null
    const restarted = (await openDirectory(fileSystem, { tailCache: new TailCache(0) })).get('t', 0)!
    restarted.highWatermark = restarted.endOffset
    expect((await readCommitted(restarted)).slice(-3)).toEqual(before.slice(-3))
  })
})

it('compaction creates no offset gaps until the log is durably marked as compacted', async () => {
  const { log, directory, fileSystem, producers } = await dirtyLog()
  const cleanedEndMoved = () => directory.persistCleanedEnds()
  fileSystem.onOperation = ({ kind, path }) =>
    kind === 'write' && path.includes('cleaner-offset-checkpoint') ? 'no-space' : null
  await expect(compact(log, producers, { persistCleanedEnd: cleanedEndMoved })).rejects.toMatchObject({
    kind: 'no-space',
  })
  // Free the disk space, then lose power during the next compaction.
  fileSystem.onOperation = null
  const crashed = new Promise<MemoryFileSystem>((resolve) => {
    let swaps = 0
    fileSystem.delay = ({ kind, path }) => {
      if (kind === 'open' && path.endsWith('.cleaned') && swaps++ === 1) resolve(fileSystem.crash())
      return Promise.resolve()
    }
  })
  void compact(log, producers, { persistCleanedEnd: cleanedEndMoved })
  const restarted = (await openDirectory(await crashed, { tailCache: new TailCache(0) })).get('t', 0)!

  for (const offset of [0, 3, 5]) expect((await readBytes(restarted, offset)).bytes.length).toBeGreaterThan(0)
})

it('deleting a log during compaction does not fail the data directory', async () => {
  const { log, directory, fileSystem, producers } = await dirtyLog()
  let resumeOpen: () => void = () => {}
  fileSystem.delay = ({ kind, path }) =>
    kind === 'open' && path.endsWith('.cleaned')
      ? new Promise((resolve) => {
          resumeOpen = resolve
        })
      : Promise.resolve()
  const compaction = compact(log, producers)
  await settled()
  await directory.deletePartition(log)
  resumeOpen()
  expect(await compaction).toMatchObject({ isComplete: false })
  expect(directory.failure).toBeNull()
})

it('reads succeed at every step of a compaction, even with only one cached file descriptor', async () => {
  const fileSlots = { cachedFilesMax: 1, tryAcquire: () => true, release: () => {} }
  const { log, directory, fileSystem, producers } = await dirtyLog({ fileSlots })
  const tail = await log.read(log.endOffset - 1, 1 << 20, log.endOffset, true)
  let isReading = false
  let count = 0
  fileSystem.delay = async ({ kind }) => {
    if (isReading || (kind !== 'rename' && kind !== 'sync-directory')) return
    isReading = true
    for (const offset of [0, 20, 40]) expect((await readBytes(log, offset)).bytes.length).toBeGreaterThan(0)
    count++
    isReading = false
  }
  expect(await compact(log, producers)).toMatchObject({ isComplete: true })
  expect(count).toBeGreaterThan(0)
  if ('source' in tail) releaseSource(tail.source)
  expect(baseOffsets(await readAll(log)).at(-1)).toBe(log.endOffset - 1)
  expect(directory.failure).toBeNull()
})
