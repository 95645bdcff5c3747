import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { yieldingEnvironment } from '../../../test/support/fakes/yielding-environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import { BATCH_HEADER_BYTES, writeBatchCrc } from '../../protocol/record-batch.ts'
import { encodeBatch, readRecord } from '../../protocol/records.ts'
import { replaceBatchBody } from '../../protocol/records-body.ts'
import { BatchWorkerPool } from './batch-worker-pool.ts'
import type { Partition } from './partition.ts'
import { SourcePartition } from './service-input-partition.ts'

class CountingWorkerPool extends BatchWorkerPool {
  decompressedCount = 0

  override async run(...task: Parameters<BatchWorkerPool['run']>): ReturnType<BatchWorkerPool['run']> {
    const result = await super.run(...task)
    if (result.batch !== null) this.decompressedCount++
    return result
  }
}

function sourceOf(batch: Buffer) {
  const read = () => ({
    errorCode: 0,
    source: { byteLength: batch.length, parts: [batch] },
    abortedTransactions: [],
  })
  const log = { durableEndOffset: Number.POSITIVE_INFINITY }
  const partition = {
    topicId: 'a topic with 16b' as Uuid,
    index: 0,
    readWithTimeout: read,
    log,
  } as unknown as Partition
  const threads = new CountingWorkerPool(null)
  const environment = yieldingEnvironment()
  return { source: new SourcePartition(partition, threads, environment), threads, environment }
}

const manyRecords = (count: number, value: Buffer) =>
  encodeBatch({ records: Array.from({ length: count }, () => ({ key: null, value })) })

/** Returns the offsets that a single `visit` call yields. */
async function read(source: SourcePartition, offset: number) {
  const offsets: number[] = []
  const endOffset = await source.visit(offset, (record) => offsets.push(record.offset) > 0)
  return { offsets, endOffset }
}

describe('reading from the middle of a large batch', () => {
  it('yields to the event loop while skipping consumed records', async () => {
    const { source, environment } = sourceOf(manyRecords(50_000, Buffer.from('x')))
    const { offsets, endOffset } = await read(source, 49_999)
    expect(offsets).toEqual([49_999])
    expect(endOffset).toBe(50_000)
    expect(environment.turns).toBeGreaterThan(40)
  })
})

describe('a gzip batch that understates its uncompressed size', () => {
  it('is decompressed on a worker thread', async () => {
    const plain = manyRecords(100, Buffer.alloc(10_000))
    const body = plain.subarray(BATCH_HEADER_BYTES)
    const members = [gzipSync(body.subarray(0, -10)), gzipSync(body.subarray(-10))]
    const { source, threads } = sourceOf(replaceBatchBody(plain, 0, Buffer.concat(members), 'gzip'))
    expect((await read(source, 0)).offsets).toHaveLength(100)
    expect(threads.decompressedCount).toBe(1)
  })
})

describe('a large, partially compacted batch', () => {
  it('is decompressed on a worker thread', async () => {
    const plain = manyRecords(101, Buffer.alloc(10_000))
    const body = plain.subarray(BATCH_HEADER_BYTES)
    const compacted = replaceBatchBody(plain, 0, gzipSync(body.subarray(body.length / 101)), 'gzip')
    compacted.writeInt32BE(100, BATCH_HEADER_BYTES - 4)
    writeBatchCrc(compacted, 0)
    const { source, threads } = sourceOf(compacted)
    const { offsets } = await read(source, 0)
    expect(offsets).toEqual(Array.from({ length: 100 }, (_, index) => index + 1))
    expect(threads.decompressedCount).toBe(1)
  })
})

describe('a record that the visitor declines', () => {
  it('is the first record of the next visit', async () => {
    const batch = encodeBatch({ records: Array.from({ length: 5 }, () => ({ key: null, value: null })) })
    const { source } = sourceOf(batch)
    const visited: number[] = []
    const acceptBefore = (end: number) => (record: { readonly offset: number }) => {
      visited.push(record.offset)
      return record.offset < end
    }
    expect(await source.visit(0, acceptBefore(2))).toBe(2)
    expect(await source.visit(2, acceptBefore(9))).toBe(5)
    expect(visited).toEqual([0, 1, 2, 2, 3, 4])
  })
})

describe('consecutive lookups in one large batch', () => {
  it('decompress the batch only once', async () => {
    const headers = [{ key: 'a', value: Buffer.from('b') }]
    const records = Array.from({ length: 100 }, () => ({ key: null, value: Buffer.alloc(10_000), headers }))
    const { source, threads } = sourceOf(encodeBatch({ records, compression: 'gzip' }))
    for (const offset of [10, 50, 50, 99]) {
      const visited: unknown[] = []
      await source.visit(offset, (record) => {
        visited.push([record.offset, readRecord(record).headers.length])
        return false
      })
      expect(visited).toEqual([[offset, 1]])
    }
    expect(threads.decompressedCount).toBe(1)
  })
})
