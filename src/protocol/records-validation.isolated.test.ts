import { gzipSync } from 'node:zlib'
import { beforeAll, describe, expect, it } from 'vitest'
import { capturedBytes } from '../../test/support/data/captured-file-reader.ts'
import { writeInt32 } from '../base/bytes.ts'
import { compress, DECOMPRESSION_LIMITS, DecompressionScratch, loadCompression } from './compression.ts'
import {
  BATCH_HEADER_BYTES,
  COMPRESSIONS,
  type Compression,
  compressionCode,
  writeBatchCrc,
} from './record-batch.ts'
import { RecordCursor } from './record-cursor.ts'
import { decodeRecords, encodeBatch, type RecordFormatErrorKind } from './records.ts'
import {
  NO_RECORD_CONSTRAINTS,
  type RecordConstraints,
  type RecordValidationResult,
  STORED_RECORD_CONSTRAINTS,
  validateRecords,
} from './records-validation.ts'

const scratch = new DecompressionScratch(1 << 20)
const TIME = 1_700_000_000_000

function validate(
  batch: Buffer,
  constraints: RecordConstraints = NO_RECORD_CONSTRAINTS,
): RecordValidationResult {
  return validateRecords(batch, constraints, DECOMPRESSION_LIMITS, scratch)
}

/**
 * Wraps `body` in a batch whose header declares `count` records. `block` overrides the compressed payload.
 */
function batchWith(
  body: Buffer,
  {
    count = 1,
    codec = 'none' as Compression,
    block = null as Buffer | null,
    code = compressionCode(codec),
  } = {},
): Buffer {
  const header = encodeBatch({ records: [{ timestamp: TIME, key: null, value: null }] })
  const payload = block ?? (codec === 'none' ? body : compress(codec, body))
  const batch = Buffer.concat([header.subarray(0, BATCH_HEADER_BYTES), payload])
  writeInt32(batch, 8, batch.length - 12)
  batch[22] = code
  writeInt32(batch, 23, count - 1)
  writeInt32(batch, 57, count)
  writeBatchCrc(batch, 0)
  return batch
}

interface RecordFields {
  size?: number[]
  attributes?: number
  timestamp?: number[]
  offset?: number[]
  key?: number[]
  value?: number[]
  headers?: number[]
  trailing?: number[]
}

/** Encodes a length below 2^13 as a zigzag varint. */
function encodeLength(bytes: number): number[] {
  return bytes < 0x40 ? [bytes * 2] : [((bytes * 2) & 0x7f) | 0x80, bytes >> 6]
}

/**
 * Encodes a record with key "k" and value "v". `fields` overrides raw bytes; varints are zigzag-encoded, so 2
 * means 1.
 */
function record(fields: RecordFields = {}): Buffer {
  const body = [
    fields.attributes ?? 0,
    ...(fields.timestamp ?? [0]),
    ...(fields.offset ?? [0]),
    ...(fields.key ?? [2, 0x6b]),
    ...(fields.value ?? [2, 0x76]),
    ...(fields.headers ?? [0]),
    ...(fields.trailing ?? []),
  ]
  return Buffer.from([...(fields.size ?? encodeLength(body.length)), ...body])
}

const secondRecord = (fields: RecordFields = {}): Buffer => record({ offset: [2], ...fields })
const pair = Buffer.concat([record(), secondRecord()])
const paddedVarint = (bytes: number, last = 0): number[] => [...new Array<number>(bytes - 1).fill(0x80), last]

beforeAll(loadCompression)

describe.each(COMPRESSIONS)('validateRecords (%s)', (codec) => {
  // Kafka 4.3 accepts these too.
  it.each<[string, Buffer, number]>([
    ['a minimal record', record({ key: [1], value: [1] }), 1],
    ['two records', pair, 2],
    ['unused attribute bits', record({ attributes: 0xff }), 1],
    ['an offset delta in five bytes', record({ offset: paddedVarint(5) }), 1],
    ['an offset delta with excess high bits', record({ offset: paddedVarint(5, 0x70) }), 1],
    ['a timestamp delta in ten bytes', record({ timestamp: paddedVarint(10) }), 1],
    ['any negative length as null', record({ key: [3], value: [9] }), 1],
    ['a header without a value', record({ headers: [2, 2, 0x68, 3] }), 1],
    ['a header with an empty name', record({ headers: [2, 0, 2, 0x78] }), 1],
  ])('accepts %s', (_, body, count) => {
    const batch = batchWith(body, { count, codec })
    expect(validate(batch)).toMatchObject({ error: null, rejected: [], bytes: body.length })
    expect(decodeRecords(batch).length).toBe(count)
  })

  // Kafka 4.3 rejects these too, with two exceptions. It accepts a wrong offset delta in an uncompressed
  // batch, and a wrong record size in a compressed batch.
  it.each<[RecordFormatErrorKind, string, Buffer, number, number]>([
    ['bad-varint', 'an offset delta in six bytes', record({ offset: paddedVarint(6) }), 1, 0],
    ['bad-varint', 'a timestamp delta in eleven bytes', record({ timestamp: paddedVarint(11) }), 1, 0],
    ['bad-varint', 'a size in six bytes', record({ size: paddedVarint(6) }), 1, 0],
    ['bad-length', 'a size that is too small', record({ size: [6] }), 1, 0],
    ['bad-length', 'an extra byte after the headers', record({ trailing: [0x7a] }), 1, 0],
    ['bad-length', 'a size that overruns the batch', record({ size: [0xd0, 0x0f] }), 1, 0],
    ['bad-length', 'a negative size', record({ size: [1] }), 1, 0],
    ['bad-headers', 'a negative header count', record({ headers: [1] }), 1, 0],
    ['bad-headers', 'more headers than bytes', record({ headers: [0xc8, 0x01] }), 1, 0],
    ['bad-headers', 'a header without a name', record({ headers: [2, 1, 1] }), 1, 0],
    ['truncated', 'a header name that overruns the record', record({ headers: [2, 8, 0x68] }), 1, 0],
    ['truncated', 'a header value that overruns the record', record({ headers: [2, 2, 0x68, 8] }), 1, 0],
    ['truncated', 'a key that overruns the record', record({ key: [100, 0x6b] }), 1, 0],
    ['truncated', 'a key of 2^31 bytes', record({ key: [0xfe, 0xff, 0xff, 0xff, 0x0f, 0x6b] }), 1, 0],
    ['truncated', 'a value that overruns the record', record({ value: [100, 0x76] }), 1, 0],
    [
      'truncated',
      'a record that ends in its timestamp',
      record({ size: [12], timestamp: paddedVarint(8) }),
      1,
      0,
    ],
    ['bad-offset', 'a first offset delta of 1', record({ offset: [2] }), 1, 0],
    ['bad-offset', 'a negative offset delta', record({ offset: [1] }), 1, 0],
    ['bad-offset', 'a duplicate offset', Buffer.concat([record(), record()]), 2, 1],
    ['bad-offset', 'out-of-order offsets', Buffer.concat([secondRecord(), record()]), 2, 0],
    ['bad-offset', 'a gap in the offsets', Buffer.concat([record(), secondRecord({ offset: [10] })]), 2, 1],
    [
      'trailing-bytes',
      'extra bytes after the last record',
      Buffer.concat([record(), Buffer.from('zz')]),
      1,
      -1,
    ],
    ['trailing-bytes', 'more records than declared', pair, 1, -1],
    ['truncated', 'fewer records than declared', pair, 3, 2],
    ['truncated', 'a count of 2^31-1', pair, 2 ** 31 - 1, 2],
    ['truncated', 'an empty payload', Buffer.alloc(0), 1, 0],
  ])('reports %s for %s', (fault, _, body, count, faultIndex) => {
    const batch = batchWith(body, { count, codec })
    expect(validate(batch)).toMatchObject({ error: fault, errorIndex: faultIndex, decompressionError: null })
  })

  it('computes the max timestamp from the records, ignoring the header', () => {
    const times = [TIME, TIME + 700, TIME + 200, TIME - 2 ** 40]
    const batch = encodeBatch({
      compression: codec,
      records: times.map((timestamp) => ({ timestamp, key: null, value: null })),
    })
    writeInt32(batch, 35, 0x7fffffff)
    expect(validate(batch).maxTimestamp).toBe(TIME + 700)
    const negativeTimestampBatch = encodeBatch({
      compression: codec,
      records: [{ timestamp: -5000, key: null, value: null }],
    })
    expect(validate(negativeTimestampBatch).maxTimestamp).toBe(-1)
  })

  it('reports missing keys and out-of-range timestamps, but accepts timestamp -1', () => {
    const key = Buffer.from('k')
    const records = [
      { timestamp: TIME, key, value: null },
      { timestamp: TIME, key: null, value: null },
      { timestamp: TIME + 1001, key, value: null },
      { timestamp: TIME - 1001, key, value: null },
      { timestamp: -1, key, value: null },
      { timestamp: TIME - 1000, key: Buffer.alloc(0), value: null },
      { timestamp: TIME + 1000, key, value: null },
      { timestamp: -2, key: null, value: null },
    ]
    const constraints = {
      ...NO_RECORD_CONSTRAINTS,
      isKeyRequired: true,
      timestampMin: TIME - 1000,
      timestampMax: TIME + 1000,
    }
    const { rejected } = validate(encodeBatch({ compression: codec, records }), constraints)
    expect(rejected.map(({ index, reason }) => [index, reason])).toEqual([
      [1, 'no-key'],
      [2, 'timestamp'],
      [3, 'timestamp'],
      [7, 'no-key'],
    ])
    expect(validate(encodeBatch({ compression: codec, records }))).toMatchObject({
      error: null,
      rejected: [],
    })
  })

  it('detects truncation at any byte without reading past the batch', () => {
    const records = [0, 1, 2].map((index) => ({
      timestamp: TIME + index * 1000,
      key: Buffer.alloc(index * 70),
      value: Buffer.alloc(100),
      headers: [{ key: 'name', value: null }],
    }))
    const body = encodeBatch({ records }).subarray(BATCH_HEADER_BYTES)
    for (let end = 0; end < body.length; end++) {
      const batch = batchWith(body.subarray(0, end), { count: 3, codec })
      const backingBuffer = Buffer.concat([batch, body.subarray(end), body])
      expect(validate(backingBuffer.subarray(0, batch.length)).error).not.toBe(null)
    }
    expect(validate(batchWith(body, { count: 3, codec })).error).toBe(null)
  })
})

describe('validateRecords with malicious integers', () => {
  const body = encodeBatch({
    records: [0, 1, 2].map((index) => ({
      timestamp: TIME + index * 100,
      key: Buffer.alloc(index, 'k'),
      value: Buffer.alloc(70, 'v'),
      headers: [{ key: 'n', value: Buffer.from('w') }],
    })),
  }).subarray(BATCH_HEADER_BYTES)
  const numbers = [
    [0x01],
    [0x7f],
    [0xff, 0x7f],
    [0xfe, 0xff, 0xff, 0xff, 0x0f],
    [0xff, 0xff, 0xff, 0xff, 0x0f],
    [0x80, 0x80, 0x80, 0x80, 0x10],
    [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
    [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
    new Array<number>(12).fill(0xff),
    new Array<number>(12).fill(0x80),
  ]

  /**
   * Iterates over a batch. Returns the record count and whether the cursor reached the end without an error.
   */
  function read(batch: Buffer): { readonly count: number; readonly isWhole: boolean } {
    const cursor = new RecordCursor(batch)
    let count = 0
    while (cursor.next()) {
      count++
      while (cursor.nextHeader()) expect(cursor.headerKeyLength).toBeGreaterThanOrEqual(0)
      expect(cursor.recordEnd).toBeLessThanOrEqual(cursor.bytes.length)
    }
    return { count, isWhole: cursor.error === null }
  }

  it.each(['overwritten', 'inserted'])(
    'accepts only batches that RecordCursor can read (bytes %s)',
    (placement) => {
      let acceptedCount = 0
      for (let at = 0; at < body.length; at++)
        for (const number of numbers) {
          const rest = body.subarray(
            placement.startsWith('over') ? Math.min(body.length, at + number.length) : at,
          )
          const batch = batchWith(Buffer.concat([body.subarray(0, at), Buffer.from(number), rest]), {
            count: 3,
          })
          const result = validate(batch)
          if (result.error !== null) continue
          acceptedCount++
          expect([at, number, read(batch)]).toEqual([at, number, { count: 3, isWhole: true }])
        }
      // Overwriting bytes within a key or value leaves the batch valid.
      if (placement.startsWith('over')) expect(acceptedCount).toBeGreaterThan(100)
    },
  )

  it.each([-1, -(2 ** 31), 0, 1, 4, 2 ** 31 - 1])(
    'rejects a wrong record count of %d without hanging',
    (count) => {
      const batch = batchWith(body, { count: 3 })
      writeInt32(batch, 57, count)
      writeBatchCrc(batch, 0)
      expect(validate(batch).error).not.toBe(null)
    },
  )
})

describe.each(COMPRESSIONS.slice(1))('decompression bombs (%s)', (codec) => {
  it('reports too-large without decompressing past the limit', () => {
    const block = compress(codec as Exclude<Compression, 'none'>, Buffer.alloc(4_000_000))
    const limits = { bytesMax: 1_000_000, ratioMax: 1, ratioExemptBytes: 1_000_000 }
    const batch = batchWith(Buffer.alloc(0), { codec, block })
    const smallScratch = new DecompressionScratch(64 * 1024)
    const before = process.memoryUsage()
    for (let count = 0; count < 20; count++)
      expect(
        validateRecords(batch, NO_RECORD_CONSTRAINTS, limits, smallScratch).decompressionError,
      ).toMatchObject({ kind: 'too-large' })
    const { rss } = process.memoryUsage()
    expect(rss - before.rss).toBeLessThan(64 * 1024 * 1024)
  })
})

describe('varlongs', () => {
  it.each([
    [[0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01], 2 ** 63],
    [[...paddedVarint(9, 0x80), 0x7f], 2 ** 62],
    [[0x80, 0x80, 0x80, 0x80, 0x10], 2 ** 31],
  ])('decodes %j as a 64-bit integer', (timestamp, delta) => {
    expect(validate(batchWith(record({ timestamp }))).maxTimestamp).toBe(TIME + delta)
  })
})

describe('batches from real producers', () => {
  it.each([...capturedBytes('batches')])('accepts %s', (_, batch) => {
    const result = validate(batch)
    expect(result).toMatchObject({ error: null, rejected: [] })
    expect(result.maxTimestamp).toBe(Number(batch.readBigInt64BE(35)))
  })
})

describe('malformed compressed payloads', () => {
  const body = Buffer.concat([record({ value: [...encodeLength(5000), ...new Array<number>(5000).fill(7)] })])
  const validateBlock = (codec: Compression, block: Buffer): RecordValidationResult =>
    validate(batchWith(body, { codec, block }))

  it.each(COMPRESSIONS.slice(1))('rejects uncompressed, truncated and empty %s payloads', (codec) => {
    const block = compress(codec as 'gzip', body)
    for (const bad of [body, block.subarray(0, -5), Buffer.alloc(0)])
      expect(validateBlock(codec, bad)).toMatchObject({
        error: 'bad-compression',
        decompressionError: { kind: 'corrupt' },
      })
    expect(validateBlock(codec, block).error).toBe(null)
  })

  it.each([5, 6, 7])('rejects unknown codec %d', (code) => {
    expect(validate(batchWith(body, { code }))).toMatchObject({
      error: 'bad-compression',
      decompressionError: null,
    })
  })

  it('accepts multi-member gzip and trailing bytes, as Kafka does', () => {
    const members = Buffer.concat([gzipSync(body.subarray(0, 200)), gzipSync(body.subarray(200))])
    expect(validateBlock('gzip', members).error).toBe(null)
    expect(validateBlock('gzip', Buffer.concat([gzipSync(body), Buffer.alloc(9)])).error).toBe(null)
  })

  it('rejects LZ4 that Kafka clients cannot read: multiple frames, skippable frames and linked blocks', () => {
    const frame = compress('lz4', body)
    const skippable = Buffer.from([0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 0])
    const frames = [compress('lz4', body.subarray(0, 200)), compress('lz4', body.subarray(200))]
    const linked = capturedBytes('frames').get('lz4-linked')
    for (const block of [Buffer.concat(frames), Buffer.concat([skippable, frame]), linked!])
      expect(validateBlock('lz4', block)).toMatchObject({
        error: 'bad-compression',
        decompressionError: { kind: 'corrupt' },
      })
  })

  it('reports too-large for output one byte over the limit', () => {
    const block = gzipSync(Buffer.alloc(1_000_000))
    const limits = { bytesMax: 999_999, ratioMax: 1100, ratioExemptBytes: 999_999 }
    const batch = batchWith(body, { codec: 'gzip', block })
    expect(validateRecords(batch, NO_RECORD_CONSTRAINTS, limits, scratch).decompressionError?.kind).toBe(
      'too-large',
    )
  })
})

it('limits the headers of a produced record, but not of a stored one', () => {
  const records = [10_000, 10_001].map((count) => ({
    key: null,
    value: null,
    headers: Array(count).fill({ key: '', value: null }),
  }))
  const batch = encodeBatch({ records })
  expect(validate(batch)).toMatchObject({ error: 'too-many-headers', errorIndex: 1 })
  expect(validate(batch, STORED_RECORD_CONSTRAINTS).error).toBeNull()
})
