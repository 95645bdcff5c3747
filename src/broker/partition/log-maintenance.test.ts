import { expect, it, vi } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { advanceUntilSettled, settled } from '../../../test/support/runtime/wait.ts'
import { AssertionError } from '../../base/assert.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { KEY_RETENTION_MS } from '../../base/key-retention.ts'
import { KEYED_PRODUCER_ID_MIN } from '../../protocol/record-batch-key.ts'
import { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import { type CleanupOptions, LogMaintenance } from './log-maintenance.ts'
import type { Partition } from './partition.ts'

async function expiredPartition(): Promise<Partition> {
  const [group, leader] = await ReplicaGroup.withLeader(['1'])
  group.produce(leader, 'expired')
  await group.settle()
  const { log } = leader.partition!
  log.config = { ...log.config, hasDeletePolicy: true, retentionBytes: 0 }
  return leader.partition!
}

function maintain(partitions: Partition[], firstNeededOffset: CleanupOptions['firstNeededOffset']) {
  const environment = new ManualEnvironment()
  const { logger, lines } = recordingLogger('warn')
  const maintenance = new LogMaintenance({
    environment,
    logger,
    firstNeededOffset,
    intervalMs: 1000,
    registry: { partitions: () => partitions, get: () => partitions[0] } as never,
    producerExpirationMs: () => 1000,
    passBarrier: async () => true,
    isDiskSpaceLow: () => true,
  })
  return { maintenance, lines, run: () => advanceUntilSettled(environment, maintenance.runOnce()) }
}

it('a partition that waits for a service delays no other partition, and is reported once', async () => {
  const held = await expiredPartition()
  const other = await expiredPartition()
  let respond = (_offset: number) => {}
  let response: Promise<number> | null = new Promise((resolve) => (respond = resolve))
  const { maintenance, lines, run } = maintain([held, other], (partition) =>
    partition === held ? response : null,
  )
  await run()
  expect([held.log.startOffset, other.log.startOffset]).toEqual([0, 1])
  respond(0)
  await settled()
  await run()
  expect(maintenance.heldPartitions).toHaveLength(1)
  expect(lines).toEqual([expect.stringContaining('retention kept expired records')])
  response = null
  await run()
  expect([held.log.startOffset, maintenance.heldPartitions.length]).toEqual([1, 0])
})

it('frees expired idempotency keys, also in a partition without records', async () => {
  let nowMs = 0
  const producers = new ProducerStateManager({ expiryMs: () => nowMs })
  producers.keys.set(KEYED_PRODUCER_ID_MIN, 0, { baseSequence: 0, baseOffset: 0, timeMs: 0 })
  const partition = Object.assign(await expiredPartition(), { producers })
  const { run } = maintain([partition], () => null)
  await run()
  expect([partition.log.sizeBytes, producers.isEmpty]).toEqual([0, false])
  nowMs = KEY_RETENTION_MS
  await run()
  expect(producers.isEmpty).toBe(true)
})

it('counts a failure of retention, but does not survive a broken invariant', async () => {
  const partition = await expiredPartition()
  const { maintenance } = maintain([partition], () => null)
  vi.spyOn(partition.log, 'applyRetention')
    .mockRejectedValueOnce(new Error())
    .mockRejectedValueOnce(new AssertionError())
  await maintenance.runOnce()
  await expect(maintenance.runOnce()).rejects.toThrow(AssertionError)
  expect(maintenance.failures).toBe(1)
})
