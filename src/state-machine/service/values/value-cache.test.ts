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
