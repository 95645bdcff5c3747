import { expect, it } from 'vitest'
import { BufferPool } from '../../base/buffer-pool.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { pooledRegion } from './pooled-region.ts'

it('reuses the memory of a released region, and never returns the bytes of another', async () => {
  const pool = new BufferPool(1_000_000)
  const environment = new ManualEnvironment()
  const first = pooledRegion(Buffer.from('the first text'), pool, environment)
  first.release()
  first.release()
  expect(pool.idleBytes).toBe(16_384)
  const bytes = Buffer.from('second')
  const second = pooledRegion(bytes, pool, environment)
  bytes.fill(0)
  expect(pool.idleBytes).toBe(0)
  const target = Buffer.alloc(100)
  expect(await first.read(target, 0)).toBe(0)
  expect(target.toString('utf8', 0, await second.read(target, 2))).toBe('cond')
})
