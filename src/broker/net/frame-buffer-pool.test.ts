import { expect, test } from 'vitest'
import { FrameBufferPool } from './frame-buffer-pool.ts'

const KIB = 1024
const MIB = 1024 * KIB

test('reuses a released buffer for the same size class', () => {
  const pool = new FrameBufferPool({ recycling: true })
  const first = pool.acquire(70 * KIB, 70 * KIB)
  const second = pool.acquire(100 * KIB, 100 * KIB)
  expect([first.length, second.length]).toEqual([128 * KIB, 128 * KIB])
  expect(second.buffer).not.toBe(first.buffer)
  pool.release(first)
  expect(pool.idleBytes).toBe(128 * KIB)
  expect(pool.acquire(64 * KIB, 64 * KIB).buffer).not.toBe(first.buffer)
  expect(pool.acquire(65 * KIB, 65 * KIB)).toBe(first)
  expect(pool.idleBytes).toBe(0)
  expect([pool.allocatedCount, pool.reusedCount]).toEqual([3, 1])
})

test('returns a large enough buffer at every size class boundary', () => {
  const pool = new FrameBufferPool({ recycling: true })
  for (let bytes = 4 * KIB; bytes <= 4 * MIB; bytes *= 2)
    for (const requested of [bytes - 1, bytes, bytes + 1]) {
      const buffer = pool.acquire(requested, requested)
      expect(buffer.length).toBeGreaterThanOrEqual(requested)
      expect(buffer.length).toBeLessThan(2 * requested + 1)
      pool.release(buffer)
    }
})

test('prefers a pooled buffer that fits the entire frame', () => {
  const pool = new FrameBufferPool({ recycling: true })
  const full = pool.acquire(2 * MIB, 2 * MIB)
  const part = pool.acquire(MIB, MIB)
  pool.release(full)
  pool.release(part)
  expect(pool.acquire(MIB, 1.5 * MIB)).toBe(full)
  expect(pool.acquire(MIB, 1.5 * MIB)).toBe(part)
  expect(pool.acquire(MIB, 1.5 * MIB).length).toBe(MIB)
})

test('limits pooled bytes and never pools tiny or huge buffers', () => {
  const pool = new FrameBufferPool({ recycling: true, idleBytesMax: MIB })
  const buffers = Array.from({ length: 3 }, () => pool.acquire(512 * KIB, 512 * KIB))
  for (const buffer of buffers) pool.release(buffer)
  expect(pool.idleBytes).toBe(MIB)
  const bounded = new FrameBufferPool({ recycling: true })
  bounded.release(bounded.acquire(100, 100))
  bounded.release(bounded.acquire(3 * MIB, 3 * MIB))
  expect(bounded.idleBytes).toBe(0)
  expect(bounded.acquire(3 * MIB, 3 * MIB).length).toBe(3 * MIB)
})

test('does not recycle buffers by default', () => {
  const pool = new FrameBufferPool()
  const buffer = pool.acquire(70 * KIB, 70 * KIB)
  expect(buffer.length).toBe(70 * KIB)
  pool.release(buffer)
  expect(pool.idleBytes).toBe(0)
  expect(pool.acquire(70 * KIB, 70 * KIB)).not.toBe(buffer)
})

test('throws if only a slice of a buffer is released', () => {
  const pool = new FrameBufferPool({ recycling: true })
  const buffer = pool.acquire(128 * KIB, 128 * KIB)
  expect(() => pool.release(buffer.subarray(0, 64 * KIB))).toThrow('in full')
})

test('fills released buffers with the poison byte', () => {
  const pool = new FrameBufferPool({ recycling: true, poisonByte: 0xee })
  const buffer = pool.acquire(64 * KIB, 64 * KIB).fill(1)
  pool.release(buffer)
  expect(buffer.every((byte) => byte === 0xee)).toBe(true)
})
