import { describe, expect, it } from 'vitest'
import {
  append,
  baseOffsets,
  openDirectory,
  openTestLog,
  readBytes,
  SeenOffsets,
} from '../../../test/support/fixtures/storage.ts'
import type { Log } from './log.ts'
import { TailCache } from './tail-cache.ts'

const PATH = '/data/t-0/00000000000000000000.log'
const BATCHES = 40
const RECORDS = 4
const CORRUPT_BATCH = 13

/**
 * Opens a two-segment log without a tail cache. `flip` flips a bit in the base offset of batch number
 * CORRUPT_BATCH.
 */
async function filledLog() {
  const config = { segmentBytesMax: 12_000, indexIntervalBytes: 1024 }
  const options = { config, tailCache: new TailCache(0), hooksOf: () => new SeenOffsets() }
  const opened = await openTestLog(options)
  let position = 0
  for (let index = 0; index < BATCHES; index++) {
    const { length } = append(opened.log, { records: RECORDS, valueBytes: 80 })
    if (index < CORRUPT_BATCH) position += length
  }
  await opened.log.flushAll()
  const flip = (bit: number): void => {
    const at = position + 7 - (bit >> 3)
    opened.fileSystem.poke(PATH, at, Buffer.from([opened.fileSystem.peek(PATH)[at]! ^ (1 << (bit & 7))]))
  }
  return { ...opened, options, flip }
}

async function expectReadStopsAtCorruption(log: Log): Promise<void> {
  const { bytes } = await readBytes(log, 0, 1_000_000, log.endOffset)
  expect(baseOffsets(bytes)).toEqual(Array.from({ length: CORRUPT_BATCH }, (_, index) => index * RECORDS))
  await expect(readBytes(log, CORRUPT_BATCH * RECORDS, 1_000_000, log.endOffset)).rejects.toMatchObject({
    kind: 'corrupt',
  })
}

describe.each([0, 1, 2, 3, 5, 22, 40])('a flip of bit %i in a base offset', (bit) => {
  it('is never served after a restart', async () => {
    const { fileSystem, directory, options, flip } = await filledLog()
    await directory.close()
    flip(bit)
    await expectReadStopsAtCorruption((await openDirectory(fileSystem, options)).get('t', 0)!)
  })

  it('is never served after the next retention check', async () => {
    const { log, flip } = await filledLog()
    await log.applyRetention(0)
    flip(bit)
    await expectReadStopsAtCorruption(log)
  })
})
