import { describe, expect, test } from 'vitest'
import { DECOMPRESSION_LIMITS, DecompressionScratch, loadCompression } from './compression.ts'
import { recompressBatch } from './recompression.ts'
import { BATCH_HEADER_BYTES, type Compression, writeBatchCrc } from './record-batch.ts'
import { decodeRecords, encodeBatch } from './records.ts'
import { NO_RECORD_CONSTRAINTS, STORED_RECORD_CONSTRAINTS } from './records-validation.ts'

const words = Array.from({ length: 5000 }, (_, index) => `${(index * 2654435761) % 997}-${index % 91}`)
const batch = encodeBatch({
  records: words.map((word) => ({ timestamp: 1000, key: null, value: Buffer.from(word) })),
})

describe('recompressBatch', () => {
  test.each([
    ['gzip', 1, 9],
    ['zstd', -50, 19],
  ] as const)(
    'compresses with %s at the requested level and preserves the records',
    async (codec, lowLevel, highLevel) => {
      await loadCompression()
      const [lowLevelBatch, highLevelBatch] = [lowLevel, highLevel].map(
        (level) =>
          recompressBatch(
            batch,
            codec,
            level,
            NO_RECORD_CONSTRAINTS,
            DECOMPRESSION_LIMITS,
            new DecompressionScratch(0),
          ).batch!,
      ) as [Buffer, Buffer]
      expect(highLevelBatch.length).toBeLessThan(lowLevelBatch.length)
      for (const converted of [lowLevelBatch, highLevelBatch])
        expect(decodeRecords(converted)).toEqual(decodeRecords(batch))
    },
  )

  test('preserves offset gaps left by compaction', () => {
    const records = ['a', 'b'].map((value) => ({ key: null, value: Buffer.from(value) }))
    const compacted = encodeBatch({ records })
    // Set the offset delta of the second record, and the last offset delta of the batch, to 5.
    compacted[BATCH_HEADER_BYTES + 1 + compacted[BATCH_HEADER_BYTES]! / 2 + 3] = 10
    compacted.writeInt32BE(5, 23)
    writeBatchCrc(compacted, 0)
    const converted = (from: Buffer, codec: Compression) =>
      recompressBatch(
        from,
        codec,
        undefined,
        STORED_RECORD_CONSTRAINTS,
        DECOMPRESSION_LIMITS,
        new DecompressionScratch(0),
      ).batch!
    expect(decodeRecords(compacted).map(({ offset }) => offset)).toEqual([0, 5])
    expect(converted(converted(compacted, 'gzip'), 'none')).toEqual(compacted)
  })

  test('validates the records in the same pass', () => {
    const malformed = Buffer.from(batch)
    malformed[61] = 3
    writeBatchCrc(malformed, 0)
    const converted = recompressBatch(
      malformed,
      'gzip',
      undefined,
      NO_RECORD_CONSTRAINTS,
      DECOMPRESSION_LIMITS,
      new DecompressionScratch(0),
    )
    expect(converted).toMatchObject({ batch: null, validation: { error: 'bad-length', errorIndex: 0 } })
  })
})
