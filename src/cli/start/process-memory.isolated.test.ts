import { expect, it } from 'vitest'
import { BufferPool, TRIM_INTERVAL_MS } from '../../base/buffer-pool.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { freeBuffer } from '../../base/free-buffer.ts'
import { defaultServiceMemoryBytes, manageProcessMemory, trimMemory } from './process-memory.ts'

const MIB = 1024 * 1024
const hasGlibc = 'glibcVersionRuntime' in (process.report.getReport() as { header: object }).header

it.runIf(hasGlibc)('returns the free memory between live buffers to the operating system', async () => {
  const buffers = Array.from({ length: 2048 }, () => Buffer.allocUnsafeSlow(MIB / 16).fill(1))
  for (const [index, buffer] of buffers.entries()) if (index % 8 !== 7) freeBuffer(buffer)
  const before = process.memoryUsage.rss()
  await trimMemory()
  expect(before - process.memoryUsage.rss()).toBeGreaterThan(64 * MIB)
  expect(buffers.at(-1)!.at(-1)).toBe(1)
})

it('drops unused pooled buffers periodically', () => {
  const pool = new BufferPool(MIB)
  const environment = new ManualEnvironment()
  pool.release(pool.acquire(MIB))
  BufferPool.trimAll()
  manageProcessMemory(environment)
  expect(pool.idleBytes).toBe(MIB)
  environment.advance(TRIM_INTERVAL_MS)
  expect(pool.idleBytes).toBe(0)
})

it.each([
  [1, 512, 259, 128],
  [1, 8192, 2096, 1572],
  [4, 8192, 2096, 512],
])(
  'gives each of %i processes with %i MiB and a heap of %i MiB a budget of %i MiB',
  (count, memory, heap, budget) => {
    expect(defaultServiceMemoryBytes(count, memory * MIB, heap * MIB)).toBe(budget * MIB)
  },
)
