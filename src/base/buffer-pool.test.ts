import { describe, expect, it } from 'vitest'
import { BufferPool } from './buffer-pool.ts'

describe('BufferPool', () => {
  it('reuses a released buffer for a request of the same size class', () => {
    const pool = new BufferPool(1_000_000)
    const buffer = pool.acquire(100_000)
    expect(buffer.length).toBe(131_072)
    pool.release(buffer)
    expect(pool.idleBytes).toBe(131_072)
    expect(pool.acquire(60_000)).not.toBe(buffer)
    expect(pool.acquire(131_072)).toBe(buffer)
    expect(pool.acquire(131_072)).not.toBe(buffer)
    expect(pool.idleBytes).toBe(0)
  })

  it('retains neither buffers beyond its capacity nor very large ones', () => {
    const pool = new BufferPool(200_000)
    const buffers = [pool.acquire(131_072), pool.acquire(131_072), pool.acquire(3_000_000)]
    expect(buffers[2]!.length).toBe(3_000_000)
    for (const buffer of buffers) pool.release(buffer)
    expect(pool.idleBytes).toBe(131_072)
  })

  it('drops the buffers of a burst, and keeps those that were used between two trims', () => {
    const pool = new BufferPool(1_000_000)
    const burst = [16_384, 16_384, 16_384, 65_536].map((bytes) => pool.acquire(bytes))
    for (const buffer of burst) pool.release(buffer)
    BufferPool.trimAll()
    expect(pool.idleBytes).toBe(114_688)
    pool.release(pool.acquire(16_384))
    BufferPool.trimAll()
    expect(pool.idleBytes).toBe(16_384)
    expect(pool.acquireIdle(16_384)).toBe(burst[2])
    expect(pool.acquireIdle(16_384)).toBeNull()
  })

  it('pools a buffer that was requested with length 0', () => {
    const pool = new BufferPool(100_000)
    pool.release(pool.acquire(0))
    expect(pool.idleBytes).toBe(16_384)
  })
})
