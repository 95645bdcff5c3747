import { expect, it, vi } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Partition } from '../partition/partition.ts'
import { WorkerRetentionGuard } from './worker-retention-guard.ts'

/** Stubs a partition whose retention would delete up to offset 90, or up to 40 with doubled retention. */
function createFixture(neededOffset: number | null, { isLed = true, topic = 'orders' } = {}) {
  const neededByAny = vi.fn(async () => neededOffset)
  const service = { partitionCount: 6, neededByAny }
  const partition = {
    topic,
    replica: { isReadyLeader: isLed },
    isRetentionUrgent: false,
    startOffset: 0,
    startOffsetAfterTimeLimit: () => 20,
    startOffsetAfterRetention: (_nowMs: number, times = 1) => (times === 1 ? 90 : 40),
  }
  const guard = new WorkerRetentionGuard(service, new ManualEnvironment())
  return {
    partition,
    neededByAny,
    from: () => guard.firstNeededOffset(partition as unknown as Partition),
  }
}

it('retention keeps records that workers have not processed', async () => {
  expect(await createFixture(70).from()).toBe(70)
  expect(await createFixture(Number.POSITIVE_INFINITY).from()).toBe(Number.POSITIVE_INFINITY)
})

it.each([10, null])(
  'at twice the retention, records wait for their dead letters unless the disk is nearly full (%s)',
  async (offset) => {
    const { partition, neededByAny, from } = createFixture(offset)
    expect(await from()).toBe(offset ?? 0)
    expect(neededByAny).toHaveBeenLastCalledWith(expect.objectContaining({ desiredStartOffset: 40 }))
    partition.isRetentionUrgent = true
    expect(await from()).toBe(40)
  },
)

it('a follower leaves the log start offset to its leader', async () => {
  expect(await createFixture(70, { isLed: false }).from()).toBe(0)
})

it('workers are not queried for internal topics or if there is nothing to delete', () => {
  const idle = createFixture(7)
  idle.partition.startOffset = 90
  expect(idle.from()).toBeNull()
  expect(createFixture(7, { topic: '__consumer_offsets' }).from()).toBeNull()
})

it('retention keeps the scheduled calls of a paused webhook', async () => {
  const service = { partitionCount: 6, neededByAny: async () => 10 }
  const { partition } = createFixture(10, { topic: '__webhook_calls' })
  const guard = new WorkerRetentionGuard(service, new ManualEnvironment())
  expect(await guard.firstNeededOffset(partition as unknown as Partition)).toBe(10)
})

it('the size limit expires undelivered calls only if the disk is nearly full', async () => {
  const { partition, neededByAny, from } = createFixture(10, { topic: '__webhook_calls' })
  await from()
  expect(neededByAny).toHaveBeenLastCalledWith(expect.objectContaining({ desiredStartOffset: 20 }))
  partition.isRetentionUrgent = true
  expect(await from()).toBe(40)
})
