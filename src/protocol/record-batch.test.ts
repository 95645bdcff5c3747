import { describe, expect, it } from 'vitest'
import { capturedBytes } from '../../test/support/data/captured-file-reader.ts'
import { writeInt16, writeInt32, writeInt64 } from '../base/bytes.ts'
import {
  addToSequence,
  batchAttributes,
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchBytes,
  batchCompression,
  batchCrc,
  batchHasDeleteHorizon,
  batchHasLogAppendTime,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLastSequence,
  batchLeaderEpoch,
  batchMagic,
  batchMaxTimestamp,
  batchNextOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  isBatchCrcValid,
  stampBatch,
  stampCreateTime,
  stampLogAppendTime,
  validateBatchHeader,
  validateProducedBatch,
  writeBatchCrc,
} from './record-batch.ts'
import { type BatchInput, encodeBatch } from './records.ts'

const RECORDS = [
  { timestamp: 1000, key: Buffer.from('k'), value: Buffer.from('one') },
  { timestamp: 3000, key: null, value: Buffer.from('two') },
  { timestamp: 2000, key: null, value: null },
]

function batchOf(input: Partial<BatchInput> = {}): Buffer {
  return encodeBatch({ records: RECORDS, ...input })
}

/** Builds a batch and applies `change` to it. Recomputes the CRC by default. */
function modifiedBatch(change: (batch: Buffer) => void, updatesCrc = true): Buffer {
  const batch = batchOf()
  change(batch)
  if (updatesCrc) writeBatchCrc(batch, 0)
  return batch
}

function validate(batch: Buffer): string | null {
  return validateProducedBatch(batch, 0, batch.length)
}

describe('batch header accessors', () => {
  it('read every field of a batch at a non-zero position', () => {
    const batch = batchOf({
      baseOffset: 2 ** 40 + 7,
      leaderEpoch: 12,
      producerId: 2 ** 45 + 1,
      producerEpoch: 77,
      baseSequence: 2 ** 31 - 2,
      isTransactional: true,
      compression: 'gzip',
    })
    const buffer = Buffer.concat([Buffer.alloc(5, 0xff), batch, Buffer.alloc(5, 0xff)])
    const read = {
      baseOffset: batchBaseOffset(buffer, 5),
      bytes: batchBytes(buffer, 5),
      leaderEpoch: batchLeaderEpoch(buffer, 5),
      magic: batchMagic(buffer, 5),
      lastOffset: batchLastOffset(buffer, 5),
      nextOffset: batchNextOffset(buffer, 5),
      baseTimestamp: batchBaseTimestamp(buffer, 5),
      maxTimestamp: batchMaxTimestamp(buffer, 5),
      producerId: batchProducerId(buffer, 5),
      producerEpoch: batchProducerEpoch(buffer, 5),
      baseSequence: batchBaseSequence(buffer, 5),
      count: batchRecordCount(buffer, 5),
      compression: batchCompression(buffer, 5),
      isTransactional: batchIsTransactional(buffer, 5),
      isControl: batchIsControl(buffer, 5),
      hasLogAppendTime: batchHasLogAppendTime(buffer, 5),
      hasDeleteHorizon: batchHasDeleteHorizon(buffer, 5),
    }
    expect(read).toEqual({
      baseOffset: 2 ** 40 + 7,
      bytes: batch.length,
      leaderEpoch: 12,
      magic: 2,
      lastOffset: 2 ** 40 + 9,
      nextOffset: 2 ** 40 + 10,
      baseTimestamp: 1000,
      maxTimestamp: 3000,
      producerId: 2 ** 45 + 1,
      producerEpoch: 77,
      baseSequence: 2 ** 31 - 2,
      count: 3,
      compression: 'gzip',
      isTransactional: true,
      isControl: false,
      hasLogAppendTime: false,
      hasDeleteHorizon: false,
    })
  })

  it('G2: wrap sequences from 2^31-1 to 0, even within a batch', () => {
    expect(
      batchLastSequence(batchOf({ producerId: 1, producerEpoch: 0, baseSequence: 2 ** 31 - 2 }), 0),
    ).toBe(0)
    expect(
      batchLastSequence(batchOf({ producerId: 1, producerEpoch: 0, baseSequence: 2 ** 31 - 3 }), 0),
    ).toBe(2 ** 31 - 1)
    expect(batchLastSequence(batchOf(), 0)).toBe(-1)
    expect(addToSequence(2 ** 31 - 1, 1)).toBe(0)
  })

  it('return the numeric code of an unknown codec', () => {
    expect(
      batchCompression(
        modifiedBatch((batch) => writeInt16(batch, 21, 6)),
        0,
      ),
    ).toBe(6)
  })
})

describe('batch header updates', () => {
  it('D2: sets the base offset and leader epoch without changing the CRC', () => {
    const batch = batchOf()
    const crc = batchCrc(batch, 0)
    stampBatch(batch, 0, 2 ** 33 + 5, 9)
    expect([batchBaseOffset(batch, 0), batchLeaderEpoch(batch, 0)]).toEqual([2 ** 33 + 5, 9])
    expect(batchCrc(batch, 0)).toBe(crc)
    expect(isBatchCrcValid(batch, 0)).toBe(true)
  })

  it('D2, D8: updates the timestamp type, max timestamp and CRC for LogAppendTime', () => {
    const batch = batchOf()
    const crc = batchCrc(batch, 0)
    stampLogAppendTime(batch, 0, 1_700_000_000_123)
    expect(batchHasLogAppendTime(batch, 0)).toBe(true)
    expect(batchMaxTimestamp(batch, 0)).toBe(1_700_000_000_123)
    expect(batchBaseTimestamp(batch, 0)).toBe(1000)
    expect(batchCrc(batch, 0)).not.toBe(crc)
    expect(isBatchCrcValid(batch, 0)).toBe(true)
  })

  it('clears a LogAppendTime flag set by the producer and leaves other batches unchanged', () => {
    const plain = batchOf()
    const withLogAppendTime = batchOf({ timestampType: 'LogAppendTime' })
    stampCreateTime(withLogAppendTime, 0, batchMaxTimestamp(plain, 0))
    expect(withLogAppendTime.equals(plain)).toBe(true)
    const sealed = Buffer.from(plain)
    sealed[17]! ^= 1
    const before = Buffer.from(sealed)
    stampCreateTime(sealed, 0, batchMaxTimestamp(plain, 0))
    expect(sealed.equals(before)).toBe(true)
  })

  it.each([-1, 0, 5, 1_700_000_000_777, 2 ** 53])(
    'sets the max timestamp to %d and updates the CRC',
    (max) => {
      const batch = batchOf()
      stampCreateTime(batch, 0, max)
      expect(batchMaxTimestamp(batch, 0)).toBe(max)
      expect(isBatchCrcValid(batch, 0)).toBe(true)
    },
  )

  it('keeps a max timestamp that differs only by floating-point rounding', () => {
    const batch = batchOf()
    const nanoseconds = Buffer.from('1796a8b1e5d2c301', 'hex')
    nanoseconds.copy(batch, 35)
    writeBatchCrc(batch, 0)
    stampCreateTime(batch, 0, batchMaxTimestamp(batch, 0) + 256)
    expect(batch.subarray(35, 43).equals(nanoseconds)).toBe(true)
    stampCreateTime(batch, 0, batchMaxTimestamp(batch, 0) + 1_000_000)
    expect(batch.subarray(35, 43).equals(nanoseconds)).toBe(false)
  })
})

describe('validateBatchHeader', () => {
  it('accepts batches from real producers, and compacted or empty batches', () => {
    for (const batch of capturedBytes('batches').values()) {
      expect(validateBatchHeader(batch, 0, batch.length)).toBe(null)
      expect(isBatchCrcValid(batch, 0)).toBe(true)
    }
    const compacted = modifiedBatch((batch) => writeInt32(batch, 23, 90))
    expect(validateBatchHeader(compacted, 0, compacted.length)).toBe(null)
    const emptied = modifiedBatch((batch) => writeInt32(batch, 57, 0))
    expect(validateBatchHeader(emptied, 0, emptied.length)).toBe(null)
  })

  it.each<[string, (batch: Buffer) => void]>([
    ['bad-magic', (batch) => batch.writeInt8(1, 16)],
    ['bad-length', (batch) => writeInt32(batch, 8, 48)],
    ['bad-length', (batch) => writeInt32(batch, 8, -1)],
    ['bad-length', (batch) => writeInt32(batch, 8, -(2 ** 31))],
    ['truncated', (batch) => writeInt32(batch, 8, 2 ** 31 - 1)],
    ['bad-offset', (batch) => writeInt64(batch, 0, -1)],
    ['bad-count', (batch) => writeInt32(batch, 57, 4)],
    ['bad-count', (batch) => writeInt32(batch, 57, -1)],
    ['bad-count', (batch) => writeInt32(batch, 23, -1)],
    ['bad-compression', (batch) => writeInt16(batch, 21, 5)],
  ])('reports %s', (error, change) => {
    const batch = batchOf()
    change(batch)
    expect(validateBatchHeader(batch, 0, batch.length)).toBe(error)
  })

  it('detects truncation at any byte', () => {
    const batch = batchOf()
    for (let end = 0; end < batch.length; end++) expect(validateBatchHeader(batch, 0, end)).toBe('truncated')
  })
})

describe('validateProducedBatch', () => {
  it('accepts batches from real producers', () => {
    for (const batch of capturedBytes('batches').values()) {
      const asProduced = Buffer.from(batch)
      stampBatch(asProduced, 0, 0, -1)
      expect(validate(asProduced)).toBe(null)
    }
  })

  it.each<[string, Buffer]>([
    ['nothing', Buffer.alloc(0)],
    ['a truncated header', batchOf().subarray(0, 30)],
    ['a truncated batch', batchOf().subarray(0, -1)],
    ['a batch with a trailing byte', Buffer.concat([batchOf(), Buffer.alloc(1)])],
    ['two batches', Buffer.concat([batchOf(), batchOf()])],
    ['magic 0', modifiedBatch((batch) => batch.writeInt8(0, 16))],
    ['magic 1', modifiedBatch((batch) => batch.writeInt8(1, 16))],
  ])('D1: requires exactly one v2 batch, given %s', (_name, bytes) => {
    expect(validate(bytes)).toBe('invalid-record')
  })

  it.each<[string, Buffer]>([
    ['a flipped bit', modifiedBatch((batch) => batch.writeUInt8(batch[80]! ^ 1, 80), false)],
    ['a wrong CRC together with a wrong count', modifiedBatch((batch) => writeInt32(batch, 57, 9), false)],
    ['magic 3', modifiedBatch((batch) => batch.writeInt8(3, 16))],
    ['a length shorter than the header', modifiedBatch((batch) => writeInt32(batch, 8, 48), false)],
    ['a negative length', modifiedBatch((batch) => writeInt32(batch, 8, -100), false)],
  ])('D3: reports %s as corrupt', (_name, bytes) => {
    expect(validate(bytes)).toBe('corrupt')
  })

  it.each<[string, (batch: Buffer) => void]>([
    ['no records', (batch) => writeInt32(batch, 57, 0)],
    ['a negative count', (batch) => writeInt32(batch, 57, -3)],
    ['a count that the last offset delta contradicts', (batch) => writeInt32(batch, 23, 7)],
    ['a negative last offset delta', (batch) => writeInt32(batch, 23, -1)],
    ['a non-zero base offset', (batch) => writeInt64(batch, 0, 1)],
    ['the control bit', (batch) => writeInt16(batch, 21, 0x20)],
    ['a producer id without a sequence', (batch) => writeInt64(batch, 43, 5)],
  ])('D4: rejects a batch with %s', (_name, change) => {
    expect(validate(modifiedBatch(change))).toBe('invalid-record')
  })

  it('rejects unknown codecs but accepts unused attribute bits', () => {
    expect(validate(modifiedBatch((batch) => writeInt16(batch, 21, 7)))).toBe('unsupported-compression')
    const withUnknownBits = modifiedBatch((batch) => writeInt16(batch, 21, 0x4080))
    expect(validate(withUnknownBits)).toBe(null)
    expect(batchAttributes(withUnknownBits, 0)).toBe(0x4080)
  })

  it('detects every truncation, and every bit flip outside the leader epoch', () => {
    const batch = batchOf()
    for (let end = 0; end < batch.length; end++)
      expect(validateProducedBatch(batch, 0, end)).toBe('invalid-record')
    for (let bit = 0; bit < batch.length * 8; bit++) {
      const flipped = Buffer.from(batch)
      flipped[bit >> 3]! ^= 1 << (bit & 7)
      const isOutsideCrc = bit >> 3 >= 12 && bit >> 3 < 16
      expect(validate(flipped) === null).toBe(isOutsideCrc)
    }
  })
})
