import { describe, expect, it } from 'vitest'
import { ReplicaGroup, type TestReplica } from '../../../test/support/fixtures/replica-group.ts'
import { readAll } from '../../../test/support/fixtures/storage.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import { decodeJournalFrame, encodeJournalFrame } from '../../storage/journal/journal-record.ts'

const VOTERS = ['1', '2', '3']

/**
 * Writes `count` Raft terms without records directly to the replicas' journals, as earlier builds stored
 * them, and restarts the replicas.
 */
async function restartWithMarks(group: ReplicaGroup, count: number, votersOf: (term: number) => string[]) {
  for (const replica of group.replicas.slice(0, VOTERS.length)) {
    const { journal } = replica.directory
    const { ref, marks } = [...journal.groups.values()][0]!
    const last = marks.last()
    const startOffset = replica.partition!.log.endOffset
    for (let term = last.term + 1; term <= last.term + count; term++) {
      const mark = { ...last, term, startOffset, voters: votersOf(term) }
      journal.append({ type: 'mark', ref, mark, dropsEmpty: false })
    }
    await journal.durable(
      journal.append({ type: 'hard-state', ref, term: marks.last().term, votedFor: null }),
    )
    group.stop(replica, false)
    await group.start(replica)
  }
}

async function expectSameLog(replica: TestReplica, leader: TestReplica): Promise<void> {
  const { log } = replica.partition!
  expect(log.replica.position()).toEqual(leader.partition!.log.replica.position())
  expect((await readAll(log)).equals(await readAll(leader.partition!.log))).toBe(true)
  expect([replica.lines, leader.lines]).toEqual([[], []])
}

describe('a partition that has many elections and no writes', () => {
  it('keeps a bounded number of marks, and catches up a replica whose last term was dropped', async () => {
    const [group, first, second, absent] = await ReplicaGroup.withLeader(VOTERS)
    group.produce(first, 'before')
    await group.settle()
    await group.elect(second)
    await group.elect(first)
    const { term } = absent.partition!.log.marks.last()
    absent.partition!.replica.consensus.receive(
      {
        type: 'heartbeat',
        from: '1',
        to: '3',
        term,
        commit: first.partition!.replica.consensus.commit,
        startOffset: 0,
      },
      true,
    )
    for (let election = 0; election < 20; election++)
      await group.electWithout(election % 2 === 0 ? second : first, absent)
    const { log, replica } = first.partition!
    expect(replica.leaderEpoch).toBe(term + 20)
    expect([log.marks.count, log.marks.find(term, 0)]).toEqual([10, -1])
    expect(log.endOffsetForEpoch(term).endOffset).toBe(1)
    group.produce(first, 'after')
    replica.consensus.reportUnreachable('3')
    await group.settle()
    await expectSameLog(absent, first)
  })

  it('drops the surplus marks of an existing journal at start, and fills a new replica', async () => {
    const [group, first, , , added] = await ReplicaGroup.withLeader(VOTERS, ['4'])
    group.produce(first, 'kept')
    await group.settle()
    await restartWithMarks(group, 2_000, () => VOTERS)
    expect(first.partition!.log.marks.count).toBe(10)
    await group.elect(first)
    first.partition!.replica.consensus.setLearners(['4'])
    await group.settle()
    await expectSameLog(added, first)
  })

  it('keeps every change of voters, and sends them in messages of bounded size', async () => {
    const group = await ReplicaGroup.open(VOTERS, ['4'])
    const [first, , , added] = group.replicas as [TestReplica, TestReplica, TestReplica, TestReplica]
    await restartWithMarks(group, 100, (term) => (term % 2 === 0 ? VOTERS : [...VOTERS, `gone-${term}`]))
    let entriesMax = 0
    group.onSend = (message) => {
      if (message.type === 'append') entriesMax = Math.max(entriesMax, message.entries.length)
    }
    await group.elect(first)
    first.partition!.replica.consensus.setLearners(['4'])
    await group.settle()
    await expectSameLog(added, first)
    expect([added.partition!.log.marks.count, entriesMax]).toEqual([102, 16])
  })
})

it('the journal stores a log that is adopted with more than 1 MiB of leader epochs', () => {
  const markOf = (term: number): Mark => ({ term, minor: 0, startOffset: term, voters: [], oldVoters: null })
  const marks = Array.from({ length: 100_000 }, (_, term) => markOf(term))
  const identity = { ref: 1, topicId: 'x'.repeat(16) as never, topic: 't', partition: 0, replicaId: '' }
  const frame = encodeJournalFrame({ type: 'create', ...identity, term: 0, startOffset: 0, marks }, 1, 1)
  expect(frame.length).toBeGreaterThan(1024 * 1024)
  expect(decodeJournalFrame(frame, 0)?.byteLength).toBe(frame.length)
})
