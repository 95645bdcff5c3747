import { describe, expect, it } from 'vitest'
import {
  append,
  baseOffsets,
  openDirectory,
  openTestLog,
  readBytes,
  SeenOffsets,
} from '../../../test/support/fixtures/storage.ts'
import type { ManualEnvironment } from '../../base/environment.ts'
import type { MemoryFileSystem } from '../files/memory-file-system.ts'
import type { Log } from './log.ts'
import { TailCache } from './tail-cache.ts'

const FIRST_SEGMENT = '/data/t-0/00000000000000000000'
const hooksOf = () => new SeenOffsets()

/** Writes a log, closes it cleanly and deletes the offset index of its first segment. */
async function withoutIndex(count: number, segmentBytesMax: number) {
  const config = { segmentBytesMax, indexIntervalBytes: 4096 }
  const { fileSystem, directory, log } = await openTestLog({ config, hooksOf })
  const sizes: number[] = []
  for (let index = 0; index < count; index++) sizes.push(append(log, { valueBytes: 900 }).length)
  await log.flushAll()
  await directory.close()
  await fileSystem.unlink(`${FIRST_SEGMENT}.index`)
  return { fileSystem, sizes, config }
}

async function reopen(fileSystem: MemoryFileSystem, config: object) {
  const directory = await openDirectory(fileSystem, { config, tailCache: new TailCache(0), hooksOf })
  return { directory, log: directory.get('t', 0)! }
}

/** Returns the base offset of the first batch that a read from `offset` returns. */
async function firstBaseOffset(log: Log, offset: number): Promise<number> {
  return baseOffsets((await readBytes(log, offset, 5000, log.endOffset)).bytes)[0]!
}

describe('offset index rebuild', () => {
  it('serves correct records to readers that arrive during the rebuild', async () => {
    const { fileSystem, config } = await withoutIndex(1500, 500_000)
    for (let ticks = 0; ticks < 60; ticks += 2) {
      const { directory, log } = await reopen(fileSystem, config)
      const first = firstBaseOffset(log, 0)
      for (let tick = 0; tick < ticks; tick++) await Promise.resolve()
      expect([ticks, await firstBaseOffset(log, 400), await first]).toEqual([ticks, 400, 0])
      await directory.close()
      await fileSystem.unlink(`${FIRST_SEGMENT}.index`)
    }
  })

  it('fails only reads that must pass a corrupt batch', async () => {
    const { fileSystem, sizes, config } = await withoutIndex(300, 100_000)
    const at = sizes.slice(0, 20).reduce((sum, size) => sum + size, 0)
    fileSystem.poke(`${FIRST_SEGMENT}.log`, at + 16, Buffer.from([0x42]))
    const { log } = await reopen(fileSystem, config)
    for (let round = 0; round < 2; round++) {
      await expect(firstBaseOffset(log, 50)).rejects.toMatchObject({ kind: 'corrupt', position: at })
      expect(await firstBaseOffset(log, 10)).toBe(10)
      expect(await firstBaseOffset(log, 200)).toBe(200)
    }
  })
})

describe('the time index of a closed segment', () => {
  const config = { segmentBytesMax: 20_000, indexIntervalBytes: 200 }
  const START = 1_700_000_000_000
  const COUNT = 600

  async function expectTimestampLookups(log: Log): Promise<void> {
    const found: (number | undefined)[] = []
    for (let index = 0; index < COUNT; index++)
      found.push((await log.offsetForTimestamp(START + index * 10, COUNT))?.offset)
    expect(found).toEqual(Array.from({ length: COUNT }, (_, index) => index))
  }

  it('is complete after a power failure, even if an older version had reached the disk', async () => {
    const { fileSystem, directory, log, environment } = await openTestLog({ config })
    for (let index = 0; index < COUNT; index++) {
      append(log, { timestamp: START + index * 10 })
      if (index !== 50) continue
      await log.flushAll()
      await log.checkpoint()
      for (const name of await fileSystem.list('/data/t-0')) {
        if (!name.endsWith('index')) continue
        const file = await fileSystem.open(`/data/t-0/${name}`, 'update')
        await file.sync()
        await file.close()
      }
      await fileSystem.syncDirectory('/data/t-0')
    }
    await log.flushAll()
    ;(environment as ManualEnvironment).advance(5000)
    await directory.journal.durable(directory.journal.lastLsn)
    const restarted = await openDirectory(fileSystem.crash(), { config })
    await expectTimestampLookups(restarted.get('t', 0)!)
  })

  it('is omitted instead of left incomplete if the disk is full', async () => {
    const { fileSystem, log } = await openTestLog({ config })
    fileSystem.onOperation = ({ kind, path }) =>
      kind === 'write' && path.endsWith('.timeindex') ? 'no-space' : null
    for (let index = 0; index < COUNT; index++) append(log, { timestamp: START + index * 10 })
    await log.flushAll()
    expect((await fileSystem.list('/data/t-0')).filter((name) => name.endsWith('index'))).toEqual([])
    await expectTimestampLookups(log)
    const next = fileSystem.kill()
    const restarted = await openDirectory(next, { config })
    await expectTimestampLookups(restarted.get('t', 0)!)
    await restarted.close()
    expect(await next.list('/data/t-0')).toContain('00000000000000000000.timeindex')
  })
})
