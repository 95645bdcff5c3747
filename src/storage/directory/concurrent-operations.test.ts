import { describe, expect, it } from 'vitest'
import {
  append,
  appendFlushed,
  baseOffsets,
  openTestLog,
  readAll,
  SeenOffsets,
} from '../../../test/support/fixtures/storage.ts'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { DiskOperation, MemoryFileSystem } from '../files/memory-file-system.ts'

const MEGABYTE = 1_000_000

/** Blocks matching disk operations until the returned function is called. */
function blockOperations(
  fileSystem: MemoryFileSystem,
  shouldBlock: (operation: DiskOperation) => boolean,
): () => void {
  const blocked: (() => void)[] = []
  fileSystem.delay = (operation) =>
    shouldBlock(operation) ? new Promise((resolve) => blocked.push(resolve)) : Promise.resolve()
  return () => {
    fileSystem.delay = () => Promise.resolve()
    for (const resume of blocked.splice(0)) resume()
  }
}

describe('checkpoint races', () => {
  it('writes a snapshot once if a checkpoint and a segment roll both need it', async () => {
    const { log, directory, fileSystem } = await openTestLog({
      hooksOf: () => new SeenOffsets(),
      config: { segmentBytesMax: 6 * MEGABYTE },
    })
    for (let index = 0; index < 5; index++) append(log, { valueBytes: MEGABYTE })
    const release = blockOperations(fileSystem, ({ kind, path }) => kind === 'write' && path.endsWith('.log'))
    const checkpoint = directory.checkpoint()
    await settled()
    for (let index = 0; index < 3; index++) append(log, { valueBytes: MEGABYTE })
    release()
    // Slow down the snapshot write so that the two overlap.
    fileSystem.delay = ({ path }) => (path.includes('.snapshot') ? settled() : Promise.resolve())
    await log.flushAll()
    await checkpoint
    expect(directory.failure).toBeNull()
    const names = await fileSystem.list('/data/t-0')
    expect(names.filter((name) => name.includes('.snapshot'))).toEqual(['00000000000000000005.snapshot'])
    expect(fileSystem.peek('/data/t-0/00000000000000000005.snapshot').toString()).toBe('[]')
  })

  it('delays the deletion of a log until a pending checkpoint ends, without failing either', async () => {
    for (const blocked of ['write', 'open'] as const) {
      const { log, directory, fileSystem } = await openTestLog({ hooksOf: () => new SeenOffsets() })
      await appendFlushed(log, 3, { valueBytes: MEGABYTE })
      const suffix = blocked === 'write' ? '.log' : '.index'
      const release = blockOperations(
        fileSystem,
        ({ kind, path }) => kind === blocked && path.endsWith(suffix),
      )
      for (let index = 0; index < 5; index++) append(log, { valueBytes: MEGABYTE })
      const checkpoint = directory.checkpoint()
      await settled()
      const deletion = directory.deletePartition(log)
      await settled()
      expect(await fileSystem.list('/data')).toContain('t-0')
      release()
      await Promise.all([deletion, checkpoint])
      expect(directory.failure).toBeNull()
      await directory.close()
    }
  })
})

describe('log start offset races', () => {
  it('resolves concurrent advances only after the new offset is durable', async () => {
    const { log, fileSystem } = await openTestLog()
    await appendFlushed(log, 9)
    log.highWatermark = 9
    const release = blockOperations(
      fileSystem,
      ({ kind, path }) => kind === 'sync' && path.endsWith('raft.journal'),
    )
    const resolved: number[] = []
    const first = log.advanceStartTo(5).then(() => resolved.push(1))
    const second = log.advanceStartTo(5).then(() => resolved.push(2))
    const below = log.advanceStartTo(3).then(() => resolved.push(3))
    await settled()
    expect(resolved).toEqual([])
    release()
    await Promise.all([first, second, below])
    expect(log.startOffset).toBe(5)
  })

  it('deletes only expired records if retention overlaps with DeleteRecords and appends', async () => {
    const environment = new ManualEnvironment()
    const { log, fileSystem } = await openTestLog({
      environment,
      config: { segmentBytesMax: 300, retentionMs: 1000 },
    })
    await appendFlushed(log, 6, { timestamp: environment.wallMs() })
    log.onProgress = () => {
      log.highWatermark = log.durableEndOffset
    }
    log.highWatermark = 6
    environment.advance(5000)
    const release = blockOperations(fileSystem, ({ kind, path }) => kind === 'open' && path.endsWith('6.log'))
    const retention = log.applyRetention(environment.wallMs())
    await settled()
    await log.advanceStartTo(5)
    for (let index = 0; index < 10; index++) append(log, { timestamp: environment.wallMs() })
    release()
    expect(await retention).toBe(1)
    await log.flushAll()
    expect(baseOffsets(await readAll(log))).toEqual([6, 7, 8, 9, 10, 11, 12, 13, 14, 15])
  })
})
