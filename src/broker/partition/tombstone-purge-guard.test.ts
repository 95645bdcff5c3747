import { expect, test } from 'vitest'
import { ReplicaGroup, type TestReplica } from '../../../test/support/fixtures/replica-group.ts'

const LEARNER = '4.d.0'

/** A learner that has copied the first of two terms from a leader whose log is purged up to its end. */
async function partialCatchUp() {
  const group = await ReplicaGroup.open(['1.a.0', '2.b.0', '3.c.0'], [LEARNER])
  const [a, b, , learner] = group.replicas as [TestReplica, TestReplica, TestReplica, TestReplica]
  for (const leader of [b, a]) {
    await group.elect(leader)
    group.produce(leader, 'value', 5)
    await group.settle()
  }
  for (const { partition } of [a, b]) partition!.log.batches.raisePurgedEnd(10)
  const deliver = group.deliver.bind(group)
  group.deliver = (message) => {
    if (message.to !== LEARNER || learner.partition!.log.endOffset < 5) deliver(message)
  }
  a.partition!.replica.consensus.setLearners([LEARNER])
  await group.settle()
  group.deliver = deliver
  expect(learner.partition!.log.endOffset).toBe(5)
  const resumeFrom = async ({ partition }: TestReplica): Promise<unknown[]> => {
    partition!.replica.consensus.setLearners([LEARNER])
    partition!.replica.consensus.reportUnreachable(LEARNER)
    await group.settle()
    return [learner.partition!.log.endOffset, group.rebuildRequests]
  }
  return { group, a, b, learner, resumeFrom }
}

test('a catch-up from the same leader resumes and persists the purged offset', async () => {
  const { group, a, learner, resumeFrom } = await partialCatchUp()
  expect(await resumeFrom(a)).toEqual([10, []])
  group.stop(learner, true)
  await group.start(learner)
  expect(learner.partition!.log.batches.purgedEnd).toBe(10)
})

test('a catch-up restarts after the leader has purged again', async () => {
  const { a, resumeFrom } = await partialCatchUp()
  a.partition!.log.batches.purgeCount++
  expect(await resumeFrom(a)).toEqual([5, [LEARNER]])
})

test('a catch-up restarts after a leader change', async () => {
  const { group, b, resumeFrom } = await partialCatchUp()
  await group.elect(b)
  expect(await resumeFrom(b)).toEqual([5, [LEARNER]])
})
