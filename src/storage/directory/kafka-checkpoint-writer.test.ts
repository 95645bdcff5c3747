import { expect, it } from 'vitest'
import { openTestLog } from '../../../test/support/fixtures/storage.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Log } from '../log/log.ts'
import { KafkaCheckpointWriter } from './kafka-checkpoint-writer.ts'

it('coalesces concurrent writes of cleaner-offset-checkpoint and stores the latest offsets', async () => {
  const { fileSystem, log } = await openTestLog()
  const exports = new KafkaCheckpointWriter(fileSystem, new ManualEnvironment(), '/data')
  let passes = 0
  const logs: Iterable<Log> = {
    [Symbol.iterator]: () => {
      passes++
      return [log].values()
    },
  }
  log.cleanedEnd = 1
  const first = exports.writeCleanerCheckpoint(logs)
  const second = exports.writeCleanerCheckpoint(logs)
  await Promise.resolve()
  await Promise.resolve()
  log.cleanedEnd = 2
  const later = Array.from({ length: 100 }, () => exports.writeCleanerCheckpoint(logs))
  await Promise.all([first, second, ...later])
  expect(passes).toBeLessThanOrEqual(2)
  expect(fileSystem.peek('/data/cleaner-offset-checkpoint').toString()).toBe('0\n1\nt 0 2\n')
})
