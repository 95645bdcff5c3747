import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { LogTrimmer } from './log-trimmer.ts'
import type { Partition } from './partition.ts'

/** Creates a log whose trim to offset 10 waits for the hold `first`. */
function createHeldLog() {
  const environment = new ManualEnvironment()
  const log = { startOffset: 0, sizeBytes: 100, spareDiskBytes: 1000 }
  const deleteBefore = async (offset: number) => (log.startOffset = offset)
  const replica = { isReadyLeader: true, leaderEpoch: 1, deleteBefore }
  const partition = { log, replica } as unknown as Partition
  const trimmer = new LogTrimmer(environment, silentLogger)
  trimmer.hold('first')
  trimmer.trim(partition, 10)
  expect([log.startOffset, trimmer.startOffsetOf(partition)]).toEqual([0, 10])
  return { environment, log, replica, partition, trimmer }
}

it('a hold expires a minute after its last renewal', () => {
  const { environment, log, trimmer } = createHeldLog()
  environment.advance(50_000)
  trimmer.hold('first')
  environment.advance(59_000)
  expect(log.startOffset).toBe(0)
  environment.advance(1000)
  expect(log.startOffset).toBe(10)
})

it('a later hold does not keep what was already obsolete', () => {
  const { log, partition, trimmer } = createHeldLog()
  trimmer.hold('second')
  trimmer.trim(partition, 20)
  trimmer.release('first')
  expect(log.startOffset).toBe(10)
  trimmer.release('second')
  expect(log.startOffset).toBe(20)
})

it('a hold yields to a shortage of disk space, and then keeps nothing more', () => {
  const { environment, log, partition, trimmer } = createHeldLog()
  log.spareDiskBytes = 100
  environment.advance(1000)
  expect(log.startOffset).toBe(10)
  log.spareDiskBytes = 1000
  trimmer.trim(partition, 20)
  expect(log.startOffset).toBe(20)
})

it('the oldest of too many holds ends', () => {
  const { log, trimmer } = createHeldLog()
  for (let id = 0; id < 16; id++) trimmer.hold(`${id}`)
  expect(log.startOffset).toBe(10)
})

it('a leader change cancels a delayed trim', () => {
  const { log, replica, partition, trimmer } = createHeldLog()
  replica.leaderEpoch++
  expect(trimmer.startOffsetOf(partition)).toBe(0)
  trimmer.release('first')
  expect(log.startOffset).toBe(0)
})
