import { expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'

it('followers that use their reserved disk space let a new leader commit its term, but accept no records', async () => {
  const [group, first, second] = await ReplicaGroup.withLeader(['1', '2', '3'])
  group.produce(first, 'committed')
  await group.settle()
  for (const { directory } of group.replicas) directory.health.isReserveReleased = true
  group.produce(first, 'truncated')
  await group.electWithout(second, first)
  const { replica, log } = second.partition!
  expect([replica.isReadyLeader, replica.highWatermark]).toEqual([true, 1])
  group.produce(second, 'waiting')
  replica.consensus.reportUnreachable('1')
  await group.settle()
  expect(first.partition!.log.replica.position()).toEqual({ ...log.replica.position(), offset: 1 })
  expect(replica.highWatermark).toBe(1)
  for (const { directory, partition } of group.replicas) {
    directory.health.isReserveReleased = false
    partition!.replica.consensus.onLogProgress()
  }
  await group.settle()
  expect(group.replicas.map(({ partition }) => partition!.log.endOffset)).toEqual([2, 2, 2])
})

it.each([
  [1000, true],
  [10, false],
])(
  'a full follower stores the records that a new leader must commit, within %i reserved bytes',
  async (failoverBytes, isReady) => {
    const [group, first, second] = await ReplicaGroup.withLeader(['1', '2', '3'])
    const third = group.replicas[2]!
    Object.assign(third.directory.health, { isReserveReleased: true, failoverBytes })
    group.produce(first, 'committed')
    await group.settle()
    expect(third.partition!.log.endOffset).toBe(0)
    await group.electWithout(second, first)
    expect(second.partition!.replica.isReadyLeader).toBe(isReady)
  },
)
