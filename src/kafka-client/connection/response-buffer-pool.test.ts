import { expect, it } from 'vitest'
import { ResponseBufferPool } from './response-buffer-pool.ts'

it('reuses a buffer after any slice of it is released, and ignores a double release', () => {
  const memory = new ResponseBufferPool()
  const first = memory.acquire(100_000)
  expect(memory.acquire(100_000)).not.toBe(first)
  memory.release(first.subarray(50, 60))
  memory.release(first)
  memory.release(Buffer.alloc(100_000))
  expect(memory.acquire(90_000)).toBe(first)
  expect(memory.acquire(90_000)).not.toBe(first)
})
