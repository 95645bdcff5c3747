import { expect, it } from 'vitest'
import { churnBufferPool, retainedBytes } from '../../../../test/support/checkers/retained-bytes.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { toValueBlocks } from './value-block.ts'
import { ValueCache } from './value-cache.ts'

it('keeps no more memory alive than its capacity if values arrive one by one', () => {
  const cache = new ValueCache({ highWatermark: Number.POSITIVE_INFINITY }, 1e6, new ManualEnvironment())
  const offsets = Array.from({ length: 3000 }, (_, offset) => offset)
  for (const offset of offsets) {
    cache.add([[offset, toValueBlocks([{ key: offset, text: `value ${offset}` }])[0]!]])
    churnBufferPool()
  }
  expect(String(cache.get(2999)!.bytes)).toBe('value 2999')
  expect(retainedBytes(offsets.flatMap((offset) => cache.get(offset)?.bytes ?? []))).toBeLessThan(1e6)
})

it('drops a block that exceeds its capacity soon after the block is committed', () => {
  const log = { highWatermark: 0 }
  const environment = new ManualEnvironment()
  const cache = new ValueCache(log, 1_000, environment)
  cache.add([[0, toValueBlocks([{ key: 1, text: Buffer.alloc(2_000) }])[0]!]])
  environment.advance(5_000)
  expect(cache.get(0)).toBeDefined()
  log.highWatermark = 1
  environment.advance(1_000)
  expect(cache.get(0)).toBeUndefined()
})

it('keeps a large batch of small values while they are being read', () => {
  const environment = new ManualEnvironment()
  const cache = new ValueCache({ highWatermark: 1 }, 1_000, environment)
  cache.add([[0, toValueBlocks([1, 2].map((key) => ({ key, text: Buffer.alloc(300_000) })))[0]!]])
  for (let count = 0; count < 10; count++) {
    expect(cache.get(0) !== undefined).toBe(true)
    environment.advance(5_000)
  }
  environment.advance(5_000)
  expect(cache.get(0) === undefined).toBe(true)
})

it('does not copy a block that has its own memory', () => {
  const cache = new ValueCache({ highWatermark: 1 }, 4_000_000, new ManualEnvironment())
  const block = toValueBlocks([{ key: 1, text: Buffer.alloc(600_000) }])[0]!
  cache.add([[0, block]])
  expect(cache.get(0) === block).toBe(true)
})
