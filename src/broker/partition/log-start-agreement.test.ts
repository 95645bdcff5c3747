import { expect, test } from 'vitest'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { ReplicaGroup, type TestReplica } from '../../../test/support/fixtures/replica-group.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { LogMaintenance } from './log-maintenance.ts'
import type { PartitionRegistry } from './partition-registry.ts'

const VOTERS = ['1.a.0', '2.b.0', '3.c.0']

/** Creates a Raft test group whose first replica leads, and whose voters all have ten records. */
async function filledGroup(learners: readonly string[] = []) {
  const [group, a, b, c] = await ReplicaGroup.withLeader(VOTERS, learners)
  for (let count = 0; count < 10; count++) group.produce(a, 'secret')
  await group.settle()
  return { group, a, b, c }
}

/** Delivers the leader's heartbeat directly to the Raft group, as `HeartbeatManager` does. */
function sendHeartbeat(leader: TestReplica, follower: TestReplica): void {
  const { term, commit, startOffset } = leader.partition!.replica.consensus.group
  const heartbeat = {
    type: 'heartbeat',
    from: leader.id,
    to: follower.id,
    term,
    commit,
    startOffset,
  } as const
  follower.partition!.replica.consensus.withGroup((group) => group.step(heartbeat, false))
}

test('a new log start offset is neither acknowledged nor reported until a majority has persisted it', async () => {
  const { group, a, b } = await filledGroup()
  const { replica } = a.partition!
  await replica.deleteBefore(8)
  const results: number[] = []
  void replica.whenStartReplicated('quorum', 1000).then((errorCode) => results.push(errorCode))
  const everywhere = replica.whenStartReplicated('in-sync', 1000)
  await group.settle()
  expect([results, replica.reportedStartOffset]).toEqual([[], 0])
  sendHeartbeat(a, b)
  await group.settle()
  expect([results, replica.reportedStartOffset]).toEqual([[0], 8])
  replica.resign()
  expect(await everywhere).toBe(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
})

test('a deletion times out if no majority persists the log start offset', async () => {
  const { a } = await filledGroup()
  const { replica } = a.partition!
  await replica.deleteBefore(8)
  const result = replica.whenStartReplicated('quorum', 1000)
  const nowMs = a.environment.monotonicMs()
  expect([999, 1000].map((ms) => replica.expireWaiters(nowMs + ms))).toEqual([true, false])
  expect(await result).toBe(ERROR_CODES.REQUEST_TIMED_OUT)
})

test('a replica that missed a deletion serves no deleted record as leader after a power failure', async () => {
  const { group, a, b, c } = await filledGroup()
  sendHeartbeat(a, c)
  await a.partition!.replica.deleteBefore(8)
  sendHeartbeat(a, b)
  await group.settle()
  group.stop(a, true)
  group.stop(b, true)
  await group.start(b)
  const partition = c.partition!
  const served: unknown[] = []
  const read = (): void => {
    if (!partition.replica.isLeaderForClients) return
    const result = partition.read(0, 1000, 'uncommitted', true)
    if (result instanceof Promise || result.source.byteLength > 0) served.push(result)
  }
  group.onSend = read
  partition.replica.onCommit(read)
  await group.electWithout(c, a)
  expect([partition.replica.isReadyLeader, partition.log.startOffset, served]).toEqual([true, 8, []])
})

test('a voter change does not complete until the new majority has the log start offset', async () => {
  const learners = ['4.d.0', '5.e.0']
  const { group, a, b } = await filledGroup(learners)
  const { replica } = a.partition!
  replica.consensus.setLearners(learners)
  await group.settle()
  await replica.deleteBefore(8)
  sendHeartbeat(a, b)
  await group.settle()
  // The learners acknowledge the new voters, but have not received the log start offset.
  const deliver = group.deliver.bind(group)
  group.deliver = (message) => deliver(message.type === 'append' ? { ...message, startOffset: 0 } : message)
  replica.consensus.changeVoters([a.id, ...learners])
  await group.settle()
  expect(replica.consensus.voters.old).not.toBeNull()
  sendHeartbeat(a, group.replicas[3]!)
  await group.settle()
  expect(replica.consensus.voters).toEqual({ current: [a.id, ...learners], old: null })
})

test('retention advances the log start offset on the leader, but not on a follower', async () => {
  const { group, a, b } = await filledGroup()
  sendHeartbeat(a, b)
  for (const { partition, environment } of [a, b]) {
    const { log } = partition!
    log.config = { ...log.config, hasDeletePolicy: true, retentionBytes: 0 }
    await new LogMaintenance({
      registry: { partitions: () => [partition] } as unknown as PartitionRegistry,
      environment,
      logger: recordingLogger('warn').logger,
      intervalMs: 1000,
      producerExpirationMs: () => 1000,
      passBarrier: async () => true,
      firstNeededOffset: () => null,
    }).runOnce()
  }
  await group.settle()
  expect([a, b].map(({ partition }) => partition!.log.startOffset)).toEqual([10, 0])
})
