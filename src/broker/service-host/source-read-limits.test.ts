import { expect, test } from 'vitest'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { SourceLimit } from '../../state-machine/service/input/inbox.ts'
import type { Partition } from '../partition/partition.ts'
import { SourceReadLimits } from './source-read-limits.ts'

test('a retry from an earlier leader epoch does not mark a source as drained', async () => {
  const environment = new ManualEnvironment()
  const replica = { isReadyLeader: true, leaderEpoch: 1 }
  const attempts: (number | null)[] = []
  const storeLimit = async ({ untilOffset }: SourceLimit) => attempts.push(untilOffset) > 1
  // The topic is no longer a source, so a new leadership starts without a reader.
  const readers = { limitOf: () => (replica.leaderEpoch === 1 ? 5 : null), drain() {} }
  const limits = new SourceReadLimits({ storeLimit } as never, readers, { environment } as never)
  const stored = limits.store({ replica } as Partition)
  await promisesSettled()
  replica.leaderEpoch = 3
  environment.advance(1_000)
  await stored
  expect(attempts).toEqual([5])
})
