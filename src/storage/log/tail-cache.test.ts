import { describe, expect, it } from 'vitest'
import { churnBufferPool, retainedBytes } from '../../../test/support/checkers/retained-bytes.ts'
import type { Segment } from './segment.ts'
import { type LogTailCache, TailCache } from './tail-cache.ts'

const SEGMENT = { baseOffset: 0 } as Segment

function fill(run: LogTailCache, count: number, byteLength = 1000): void {
  for (let index = 0; index < count; index++) {
    run.add(Buffer.alloc(byteLength, index), index * 2, index * 2 + 2, SEGMENT, index * byteLength)
  }
}

describe('TailCache', () => {
  it('finds the batch that contains an offset, or the next batch', () => {
    const run = new TailCache(1e6).createLogCache()
    fill(run, 5)
    run.add(Buffer.alloc(10), 20, 21, SEGMENT, 5000)
    expect([0, 1, 2, 9, 10, 15, 20].map((offset) => run.find(offset))).toEqual([0, 0, 1, 4, 5, 5, 5])
    expect(run.find(21)).toBe(-1)
  })

  it('keeps only the newest batches of a log that has its own limit', () => {
    const cache = new TailCache(1e6)
    const run = cache.createLogCache(2)
    fill(run, 5)
    expect([5, 6, 8].map((offset) => run.find(offset))).toEqual([-1, 0, 1])
    expect(cache.usedBytes).toBeLessThan(3000)
  })

  it('removes the entries of deleted logs even if it never fills up', () => {
    const cache = new TailCache(1e6)
    const kept = cache.createLogCache()
    fill(kept, 5)
    for (let index = 0; index < 1000; index++) {
      const run = cache.createLogCache()
      fill(run, 5, 10)
      run.clear()
    }
    expect(cache.entryCount).toBeLessThan(1100)
    expect(kept.count).toBe(5)
  })

  it('stays within its capacity by evicting the oldest batches of any log', () => {
    const cache = new TailCache(12_000)
    const first = cache.createLogCache()
    const second = cache.createLogCache()
    fill(first, 5)
    fill(second, 8)
    expect(cache.usedBytes).toBeLessThanOrEqual(12_000)
    expect(first.count).toBe(2)
    expect(second.count).toBe(8)
    expect(first.find(5)).toBe(-1)
    expect(first.at(first.find(6)).baseOffset).toBe(6)
    fill(second, 0)
    first.clear()
    expect(cache.usedBytes).toBeLessThanOrEqual(8 * 1200)
    expect(first.find(6)).toBe(-1)
  })

  it.each([
    ['other code uses the buffer pool', churnBufferPool],
    ['another log drops its batches early', (busy: LogTailCache) => fill(busy, 8)],
  ])('keeps no more memory alive than its capacity if %s', (_, between) => {
    const cache = new TailCache(1e6)
    const quiet = cache.createLogCache()
    const busy = cache.createLogCache(2)
    for (let offset = 0; offset < 2000; offset++) {
      quiet.add(Buffer.alloc(100), offset, offset + 1, SEGMENT, offset * 100)
      between(busy)
    }
    expect(quiet.count).toBeGreaterThan(100)
    const buffers = Array.from({ length: quiet.count }, (_, index) => quiet.at(index).slab!.bytes)
    expect(retainedBytes(buffers)).toBeLessThan(1.15e6)
  })

  it('drops truncated batches', () => {
    const cache = new TailCache(1e6)
    const run = cache.createLogCache()
    fill(run, 5)
    run.truncateTo(6)
    expect([run.count, run.find(6)]).toEqual([3, -1])
    run.truncateTo(0)
    expect([run.count, cache.usedBytes]).toEqual([0, 0])
  })

  it('ends a range at the offset limit, byte limit or segment boundary', () => {
    const run = new TailCache(1e6).createLogCache()
    fill(run, 5)
    run.add(Buffer.alloc(10), 10, 11, { baseOffset: 10 } as Segment, 0)
    expect(run.endIndexWithin(1, 100, 1e9)).toBe(5)
    expect(run.endIndexWithin(1, 6, 1e9)).toBe(3)
    expect(run.endIndexWithin(1, 7, 1e9)).toBe(3)
    expect(run.endIndexWithin(1, 100, 3999)).toBe(3)
    expect(run.endIndexWithin(1, 100, 1999)).toBe(1)
  })

  it('does not retain a large buffer for a small slice', () => {
    const run = new TailCache(1e6).createLogCache()
    const frame = Buffer.alloc(1_000_000, 1)
    run.add(frame.subarray(0, 100), 0, 1, SEGMENT, 0)
    expect(run.at(0).slab!.bytes.buffer.byteLength).toBeLessThan(100_000)
    run.add(frame.subarray(0, 100_000), 1, 2, SEGMENT, 100)
    expect(run.at(1)).toMatchObject({ slab: null, byteLength: 100_000 })
    run.add(frame, 2, 3, SEGMENT, 100_100)
    expect(run.at(2)).toMatchObject({ slab: null, byteLength: 1_000_000 })
  })

  it('keeps cached bytes intact when the request buffer is reused', () => {
    const run = new TailCache(1e6).createLogCache()
    const frame = Buffer.alloc(4000, 1)
    run.add(frame.subarray(0, 3500), 0, 1, SEGMENT, 0)
    frame.fill(0xee)
    expect(run.copy(0, 1, 3500)!.equals(Buffer.alloc(3500, 1))).toBe(true)
  })

  it('reuses its memory, but never that of a cached batch or of a result', () => {
    const cache = new TailCache(300_000)
    const logs = [cache.createLogCache(), cache.createLogCache(3)]
    const slabs = new Set<unknown>()
    const results: [Buffer, number][] = []
    for (let offset = 0; offset < 4000; offset++) {
      const log = logs[offset % 7 < 5 ? 0 : 1]!
      log.add(Buffer.alloc(1000, offset), offset, offset + 1, SEGMENT, 0)
      slabs.add(log.at(log.count - 1).slab)
      results.push([log.copy(0, 1, 1000)!, log.at(0).baseOffset])
    }
    expect(results.filter(([bytes, offset]) => !bytes.equals(Buffer.alloc(1000, offset)))).toEqual([])
    expect(slabs.size).toBeLessThan(8)
  })
})
