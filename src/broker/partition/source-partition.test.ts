import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { hurriedEnvironment } from '../../../test/support/hurried.ts'
import type { Uuid } from '../../base/uuid.ts'
import { BATCH_HEADER_BYTES, sealBatch } from '../../protocol/record-batch.ts'
import { encodeBatch, readRecord } from '../../protocol/records.ts'
import { withBody } from '../../protocol/records-body.ts'
import { BatchThreads } from './batch-threads.ts'
import type { Partition } from './partition.ts'
import { SourcePartition } from './source-partition.ts'

class CountedThreads extends BatchThreads {
  /** The batches that were unpacked. */
  unpacked = 0

  override async run(...task: Parameters<BatchThreads['run']>): ReturnType<BatchThreads['run']> {
    const result = await super.run(...task)
    if (result.batch !== null) this.unpacked++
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
  const partition = { topicId: 'a topic with 16b' as Uuid, index: 0, read, log } as unknown as Partition
  const threads = new CountedThreads(null)
  const environment = hurriedEnvironment()
  return { source: new SourcePartition(partition, threads, environment), threads, environment }
}

const manyRecords = (count: number, value: Buffer) =>
  encodeBatch({ records: Array.from({ length: count }, () => ({ key: null, value })) })

/** Reads as far as one visit goes. */
async function read(source: SourcePartition, offset: number) {
  const offsets: number[] = []
  const endOffset = await source.visit(offset, (record) => offsets.push(record.offset) > 0)
  return { offsets, endOffset }
}

describe('a source that is read on from within a large batch', () => {
  it('passes over what was taken in turns of the event loop', async () => {
    const { source, environment } = sourceOf(manyRecords(50_000, Buffer.from('x')))
    const { offsets, endOffset } = await read(source, 49_999)
    expect(offsets).toEqual([49_999])
    expect(endOffset).toBe(50_000)
    expect(environment.turns).toBeGreaterThan(40)
  })
})

describe('a block of gzip that says less than it comes to', () => {
  it('is unpacked by a thread', async () => {
    const plain = manyRecords(100, Buffer.alloc(10_000))
    const body = plain.subarray(BATCH_HEADER_BYTES)
    const members = [gzipSync(body.subarray(0, -10)), gzipSync(body.subarray(-10))]
    const { source, threads } = sourceOf(withBody(plain, 0, Buffer.concat(members), 'gzip'))
    expect((await read(source, 0)).offsets).toHaveLength(100)
    expect(threads.unpacked).toBe(1)
  })
})

describe('a large batch of which compaction has left a part', () => {
  it('is unpacked by a thread', async () => {
    const plain = manyRecords(101, Buffer.alloc(10_000))
    const body = plain.subarray(BATCH_HEADER_BYTES)
    const left = withBody(plain, 0, gzipSync(body.subarray(body.length / 101)), 'gzip')
    left.writeInt32BE(100, BATCH_HEADER_BYTES - 4)
    sealBatch(left, 0)
    const { source, threads } = sourceOf(left)
    const { offsets } = await read(source, 0)
    expect(offsets).toEqual(Array.from({ length: 100 }, (_, index) => index + 1))
    expect(threads.unpacked).toBe(1)
  })
})

describe('a record that was not taken', () => {
  it('is the first one next time, also where the ones before it are gone', async () => {
    const batch = encodeBatch({ records: Array.from({ length: 5 }, () => ({ key: null, value: null })) })
    const { source } = sourceOf(batch)
    const shown: number[] = []
    const takeBefore = (end: number) => (record: { readonly offset: number }) => {
      shown.push(record.offset)
      return record.offset < end
    }
    expect(await source.visit(0, takeBefore(2))).toBe(2)
    expect(await source.visit(2, takeBefore(9))).toBe(5)
    expect(shown).toEqual([0, 1, 2, 2, 3, 4])
  })
})

describe('a large batch of which some records are looked for, one after the other', () => {
  it('is unpacked once', async () => {
    const headers = [{ key: 'a', value: Buffer.from('b') }]
    const records = Array.from({ length: 100 }, () => ({ key: null, value: Buffer.alloc(10_000), headers }))
    const { source, threads } = sourceOf(encodeBatch({ records, compression: 'gzip' }))
    for (const offset of [10, 50, 50, 99]) {
      const shown: unknown[] = []
      await source.visit(offset, (record) => {
        shown.push([record.offset, readRecord(record).headers.length])
        return false
      })
      expect(shown).toEqual([[offset, 1]])
    }
    expect(threads.unpacked).toBe(1)
  })
})
