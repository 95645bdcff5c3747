import { expect, it } from 'vitest'
import { BlockingIoPolicy } from './blocking-io-policy.ts'

it('permits blocking I/O only inside allowBlocking', async () => {
  const policy = new BlockingIoPolicy()
  expect(policy.shouldBlock()).toBe(false)
  const first = await policy.allowBlocking(async () => policy.shouldBlock())
  expect(first).toBe(true)
  expect(policy.shouldBlock()).toBe(false)
})

it('permits blocking I/O until the outermost scope ends, even if a nested scope fails', async () => {
  const policy = new BlockingIoPolicy()
  await policy.allowBlocking(async () => {
    await expect(policy.allowBlocking(() => Promise.reject(new Error('lost')))).rejects.toThrow('lost')
    expect(policy.shouldBlock()).toBe(true)
  })
  expect(policy.shouldBlock()).toBe(false)
})

it('uses the thread pool for 64 calls after a slow blocking call', async () => {
  const policy = new BlockingIoPolicy()
  await policy.allowBlocking(async () => {
    policy.recordDuration(0.01)
    expect(policy.shouldBlock()).toBe(true)
    policy.recordDuration(3)
    const next = Array.from({ length: 65 }, () => policy.shouldBlock())
    expect(next.slice(0, 64)).not.toContain(true)
    expect(next[64]).toBe(true)
  })
})
