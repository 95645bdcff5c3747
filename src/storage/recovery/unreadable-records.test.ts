import { expect, test } from 'vitest'
import { appendKeyed, compact } from '../../../test/support/fixtures/compaction.ts'
import { openAsLeader, openDirectory, readAll } from '../../../test/support/fixtures/storage.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { createProducerHooks } from '../../broker/partition/producer-state-log-hooks.ts'
import { batchBytes, isBatchCrcValid, stampBatch, writeBatchCrc } from '../../protocol/record-batch.ts'
import { encodeBatch, findRecordFormatError, type RecordInput } from '../../protocol/records.ts'
import { MemoryFileSystem } from '../files/memory-file-system.ts'

// Produce rejects these batches, but a log written by other software may contain them.

const NOW_MS = 1_700_000_000_000
const RECORDS: RecordInput[] = [0, 1].map((index) => ({
  timestamp: NOW_MS + index,
  key: Buffer.from('k1'),
  value: Buffer.from(`v${index}`),
}))

function setRecordCount(batch: Buffer, count: number): void {
  batch.writeInt32BE(count - 1, 23)
  batch.writeInt32BE(count, 57)
}

test.each<[string, (batch: Buffer) => void, Partial<Parameters<typeof encodeBatch>[0]>]>([
  ['uncompressed data marked as gzip', (batch) => batch.writeInt8(1, 22), {}],
  [
    'corrupt gzip data',
    (batch) => batch.writeInt32BE(0x55555555, batch.length - 12),
    { compression: 'gzip' },
  ],
  ['uncompressed data marked as lz4', (batch) => batch.writeInt8(3, 22), {}],
  ['fewer records than declared', (batch) => setRecordCount(batch, 3), {}],
  ['more records than declared', (batch) => setRecordCount(batch, 1), {}],
  ['a record count of 2^31-1', (batch) => setRecordCount(batch, 2 ** 31 - 1), {}],
  ['a record longer than its declared size', (batch) => batch.writeInt8(6, 61), {}],
  ['a max timestamp that matches no record', (batch) => batch.writeBigInt64BE(BigInt(NOW_MS + 999), 35), {}],
])('timestamp lookups and compaction tolerate a stored batch with %s', async (_, change, overrides) => {
  const { producers, hooks } = createProducerHooks()
  const directory = await openDirectory(new MemoryFileSystem(), {
    environment: new ManualEnvironment(),
    config: { segmentBytesMax: 400, indexIntervalBytes: 100, fileDeleteDelayMs: 10, hasDeletePolicy: false },
    hooksOf: () => hooks,
  })
  const log = await openAsLeader(directory)
  const fill = (from: number) => {
    for (let index = from; index < from + 10; index++)
      appendKeyed(log, producers, [
        { key: `k${index % 2}`, value: `v${index}`, timestamp: NOW_MS - 1000 + index },
      ])
  }
  fill(0)
  const bad = encodeBatch({ records: RECORDS, ...overrides })
  change(bad)
  writeBatchCrc(bad, 0)
  stampBatch(bad, 0, log.endOffset, log.marks.last().term)
  const original = Buffer.from(bad)
  log.append(bad)
  const badEndOffset = log.endOffset
  fill(10)
  await log.flushAll()
  log.highWatermark = log.endOffset

  const end = log.endOffset
  expect(await log.offsetForTimestamp(NOW_MS - 1000, end)).toMatchObject({ offset: 0 })
  const found = await log.offsetForTimestamp(NOW_MS + 500, end)
  expect(found === null || found.offset < badEndOffset).toBe(true)
  const latest = await log.maxTimestampOffset(end)
  expect(latest === null || latest.offset < end).toBe(true)

  expect(await compact(log, producers)).toMatchObject({ isComplete: true })
  const bytes = await readAll(log, 1 << 30)
  const batches: Buffer[] = []
  for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
    batches.push(bytes.subarray(at, at + batchBytes(bytes, at)))
  expect(batches.every((batch) => isBatchCrcValid(batch, 0))).toBe(true)
  if (findRecordFormatError(original) !== null)
    expect(batches.some((batch) => batch.equals(original))).toBe(true)
  await directory.close()
})
