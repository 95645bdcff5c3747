import { expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { machineLogOf } from '../../../test/support/fixtures/state-machine-log.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { SliceQueue } from '../../base/time-slice.ts'
import { BATCH_HEADER_BYTES } from '../../protocol/record-batch.ts'
import { TransientLogError } from '../../state-machine/machine-log.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { Partition } from './partition.ts'

function replayCorruptLog(hasOtherVoters: boolean): Promise<void> {
  const error = new StorageError('corrupt', '/data/t-0', 'the batch fails its CRC check')
  const partition = {
    replica: { leaderEpoch: 1, onCommit: () => () => {} },
    log: {
      replica: { hasOtherVoters },
      batches: {},
      flushAll: async () => {},
      forEachBatchFrom: () => Promise.reject(error),
    },
    reportReadError: () => 0,
  }
  return machineLogOf(partition as unknown as Partition).replay(() => {})
}

it('the replay of a corrupt log is retriable only if another replica can repair it', async () => {
  await expect(replayCorruptLog(true)).rejects.toBeInstanceOf(TransientLogError)
  await expect(replayCorruptLog(false)).rejects.toBeInstanceOf(StorageError)
})

it('a replay must be retried if compaction purges tombstones meanwhile', async () => {
  const [group, leader] = await ReplicaGroup.withLeader(['1'])
  group.produce(leader, 'value')
  const partition = leader.partition!
  const replay = machineLogOf(partition).replay(() => partition.log.batches.purgeCount++)
  await expect(replay).rejects.toBeInstanceOf(TransientLogError)
})

it('concurrent replays apply one slice per event loop iteration in total', async () => {
  const [group, leader] = await ReplicaGroup.withLeader(['1'])
  for (let count = 0; count < 10; count++) group.produce(leader, 'value')
  const slices = new SliceQueue(systemEnvironment)
  const batchCounts = [0]
  let isReplaying = true
  const startIteration = (): void => {
    batchCounts.unshift(0)
    if (isReplaying) setImmediate(startIteration)
  }
  startIteration()

  const replay = () =>
    machineLogOf(leader.partition!, slices).replay(() => batchCounts[0]!++, BATCH_HEADER_BYTES)
  await Promise.all([replay(), replay(), replay()])
  isReplaying = false
  expect(batchCounts.filter((count) => count > 0).length).toBeGreaterThanOrEqual(30)
  expect(Math.max(...batchCounts)).toBe(1)
})
