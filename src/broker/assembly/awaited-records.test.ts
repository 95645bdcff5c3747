import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Partition } from '../partition/partition.ts'
import { AwaitedRecords } from './awaited-records.ts'

/** A partition of which retention would delete what is before 90, and before 40 if it kept twice as much. */
function rig(answer: number | null, { isLed = true, topic = 'orders' } = {}) {
  const system = { partitionCount: 6, neededByAny: async () => answer }
  const log = { startOffset: 0, retainedFrom: (_nowMs: number, times = 1) => (times === 1 ? 90 : 40) }
  const awaited = new AwaitedRecords(system, new ManualEnvironment())
  return { log, from: () => awaited.from({ topic, log, replica: { isLed } } as unknown as Partition) }
}

it('retention leaves what workers have not come to', async () => {
  expect(await rig(70).from()).toBe(70)
  expect(await rig(Number.POSITIVE_INFINITY).from()).toBe(Number.POSITIVE_INFINITY)
})

it('retention leaves nothing for longer than twice its time, also where nobody can say what is awaited', async () => {
  expect(await rig(10).from()).toBe(40)
  expect(await rig(null).from()).toBe(40)
})

it('a follower begins where its leader does', async () => {
  expect(await rig(70, { isLed: false }).from()).toBe(0)
})

it('nobody is asked where retention has nothing to delete, or about topics of the broker', () => {
  const idle = rig(7)
  idle.log.startOffset = 90
  expect(idle.from()).toBeNull()
  expect(rig(7, { topic: '__consumer_offsets' }).from()).toBeNull()
})

it('retention keeps the records of a paused webhook until a day after it resumes, unless the disk is nearly full', async () => {
  let pausedFrom = 10
  const system = {
    partitionCount: 6,
    neededByAny: async ({ isPausedOnly }: { isPausedOnly?: boolean }) => (isPausedOnly ? pausedFrom : 10),
  }
  const environment = new ManualEnvironment()
  const log = { ...rig(10).log, isShort: false }
  const partition = { topic: 'orders', log, replica: { isLed: true } } as unknown as Partition
  const awaited = new AwaitedRecords(system, environment, { canPause: true })
  expect(await awaited.from(partition)).toBe(10)
  log.isShort = true
  expect(await awaited.from(partition)).toBe(40)
  log.isShort = false
  pausedFrom = Number.POSITIVE_INFINITY
  expect(await awaited.from(partition)).toBe(10)
  environment.advance(24 * 3_600_000)
  expect(await awaited.from(partition)).toBe(40)
})

it('retention keeps the scheduled calls of a paused webhook', async () => {
  const system = { partitionCount: 6, neededByAny: async () => 10 }
  const partition = { topic: '__webhook_calls', log: rig(10).log, replica: { isLed: true } }
  const awaited = new AwaitedRecords(system, new ManualEnvironment(), { canPause: true })
  expect(await awaited.from(partition as unknown as Partition)).toBe(10)
})
