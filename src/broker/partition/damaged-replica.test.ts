import { expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { readAll } from '../../../test/support/fixtures/storage.ts'
import { forceSingleVoter } from '../../storage/inspection/force-single-voter.ts'

it('a replica that loses power before journaling its term drops the records of that term and can lead again', async () => {
  const group = await ReplicaGroup.open(['1', '2', '3'])
  const [first] = group.replicas
  const { consensus } = first!.partition!.replica
  let isElected = false
  // The term mark never reaches the disk, but the records after it do.
  first!.fileSystem.delay = ({ path }) =>
    isElected && !path.endsWith('.log') && !path.endsWith('t-0') ? new Promise(() => {}) : Promise.resolve()
  consensus.campaign()
  for (let turn = 0; turn < 50 && !isElected; turn++) {
    for (const message of group.messages.splice(0)) {
      group.deliver(message)
      isElected ||= consensus.role === 'elected'
    }
    if (!isElected) await group.pass()
    if (!isElected) consensus.tick()
  }
  expect(consensus.role).toBe('elected')
  for (let index = 0; index < 3; index++) group.produce(first!, 'never acknowledged')
  await first!.partition!.log.flushAll()
  group.stop(first!, true)
  first!.fileSystem.delay = () => Promise.resolve()
  await group.start(first!)
  const { replica } = first!.partition!.log
  expect([replica.claim, replica.position().offset]).toEqual([null, 0])
  await group.elect(first!)
  first!.partition!.replica.consensus.tick()
  await group.settle()
  expect(first!.partition!.replica.isReadyLeader).toBe(true)
})

it('a log whose start offset is inside a torn batch recovers as empty and catches up', async () => {
  const [group, first, second] = await ReplicaGroup.withLeader(['1'], ['2'])
  group.produce(first, 'value', 10)
  await group.settle()
  await first.partition!.replica.deleteBefore(3)
  const { consensus } = first.partition!.replica
  // The segment file is created, but no write to it completes.
  second.fileSystem.delay = ({ kind, path }) =>
    kind === 'write' && path.endsWith('.log') ? new Promise(() => {}) : Promise.resolve()
  consensus.setLearners(['2'])
  await group.settle()
  expect(second.partition!.log.endOffset).toBe(10)
  group.stop(second, false)
  second.fileSystem.delay = () => Promise.resolve()
  await group.start(second)
  const { log } = second.partition!
  expect([log.damage, log.startOffset, log.endOffset]).toEqual([null, 3, 3])
  consensus.reportUnreachable('2')
  await group.settle()
  expect(log.endOffset).toBe(10)
})

it('a follower whose committed records diverge from the leader is logged, and catches up after a restart', async () => {
  const [group, first, second] = await ReplicaGroup.withLeader(['1', '2', '3'])
  group.produce(first, 'known to all')
  await group.settle()
  const { log } = first.partition!
  const copy = { group: log.group, endOffset: log.endOffset }
  await first.directory.close()
  group.stop(first, false)
  await group.electWithout(second, first)
  group.produce(second, 'committed')
  await group.settle()
  // Unsafe recovery: the operator assumed that the other replicas were lost.
  await forceSingleVoter(first.fileSystem, '/data', [copy])
  await group.start(first)
  await group.elect(first)
  const { consensus } = first.partition!.replica
  consensus.setLearners(['2'])
  await group.settle()
  expect(first.lines[0]).toMatch(/^ERROR a follower's committed records differ .* replica=2/)
  group.stop(second, false)
  await group.start(second)
  consensus.reportUnreachable('2')
  await group.settle()
  expect((await readAll(second.partition!.log)).equals(await readAll(first.partition!.log))).toBe(true)
})

it('a damaged replica that was once the only voter is rebuilt from the leader, even after several restarts', async () => {
  const group = await ReplicaGroup.open(['1'], ['2', '3'], { segmentBytesMax: 500 })
  const [first, second] = group.replicas
  const voters = ['1', '2', '3']
  await group.elect(first!)
  for (let index = 0; index < 10; index++) group.produce(first!, `value ${index}`)
  first!.partition!.replica.consensus.setLearners(voters)
  await group.settle()
  first!.partition!.replica.consensus.changeVoters(voters)
  await group.settle()
  await group.elect(second!)
  // Without segment summaries, a lost first file cannot be treated as a gap, and the log is discarded.
  first!.partition!.log.batches.summaries.retain([])
  first!.directory.journal.writeClaims()
  await group.settle()
  group.stop(first!, false)
  await first!.fileSystem.unlink('/data/t-0/00000000000000000000.log')
  for (let start = 0; start < 2; start++) {
    await group.start(first!)
    await group.pass()
    group.stop(first!, false)
  }
  await group.start(first!)
  expect(first!.partition!.replica.isLeaderForClients).toBe(false)
  second!.partition!.replica.consensus.reportUnreachable('1')
  await group.settle()
  expect((await readAll(first!.partition!.log)).equals(await readAll(second!.partition!.log))).toBe(true)
})
