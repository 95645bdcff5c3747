import { describe, expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { readAll } from '../../../test/support/fixtures/storage.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { RaftMessage } from '../../raft/messages.ts'

describe('partition replication', () => {
  it('copies committed batches to the followers byte for byte', async () => {
    const [group, first, second, third] = await ReplicaGroup.withLeader(['1', '2', '3'])
    const leader = first.partition!
    expect(leader.replica.isHighWatermarkCurrent).toBe(true)
    for (let index = 0; index < 20; index++) group.produce(first, `value ${index}`)
    await group.settle()
    expect(leader.replica.highWatermark).toBe(20)
    const bytes = await readAll(leader.log)
    for (const { partition } of [second, third]) {
      expect((await readAll(partition!.log)).equals(bytes)).toBe(true)
      expect(partition!.replica.checkLeader(-1)).not.toBe(0)
    }
    await group.elect(second)
    expect(second.partition!.replica.highWatermark).toBe(20)
    expect(leader.replica.checkLeader(-1)).not.toBe(0)
  })

  it('retries after a read error on the leader', async () => {
    const [group, first, second, third] = await ReplicaGroup.withLeader(['1', '2', '3'])
    let failures = 0
    first.fileSystem.onOperation = ({ kind }) => {
      if (kind !== 'read' || failures > 0) return null
      failures++
      return 'io'
    }
    group.produce(first, 'x'.repeat(100_000))
    await group.settle()
    expect(failures).toBe(1)
    expect(second.partition!.log.endOffset).toBe(0)
    first.environment.advance(1_000)
    await group.settle()
    const bytes = await readAll(first.partition!.log)
    for (const { partition } of [second, third])
      expect((await readAll(partition!.log)).equals(bytes)).toBe(true)
    expect(first.partition!.replica.highWatermark).toBe(1)
  })

  it('truncates records that only a deposed leader has', async () => {
    const [group, first, second, third] = await ReplicaGroup.withLeader(['1', '2', '3'])
    group.produce(first, 'kept')
    await group.settle()
    for (let index = 0; index < 5; index++) group.produce(first, 'lost')
    await group.pass()
    await group.electWithout(second, first)
    expect(second.partition!.replica.isHighWatermarkCurrent).toBe(true)
    group.produce(second, 'new')
    second.partition!.replica.consensus.reportUnreachable('1')
    await group.settle()
    const bytes = await readAll(second.partition!.log)
    for (const { partition } of [first, third])
      expect((await readAll(partition!.log)).equals(bytes)).toBe(true)
    expect(first.partition!.log.endOffset).toBe(2)
  })

  it.each(['the first segment is missing', 'the last segment is missing'])(
    'R-4: a replica that lost data cannot lead until it has caught up: %s',
    async (damage) => {
      const [group, first, , third] = await ReplicaGroup.withLeader(['1', '2', '3'], [], {
        segmentBytesMax: 500,
      })
      for (let index = 0; index < 20; index++) group.produce(first, `value ${index}`)
      await group.settle()
      // Without segment summaries, a lost first file cannot be treated as a gap, and the log is discarded.
      third.partition!.log.batches.summaries.retain([])
      third.directory.journal.writeClaims()
      await group.settle()
      group.stop(third, false)
      const names = (await third.fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.log'))
      const lost = damage.startsWith('the first') ? names[0] : names.at(-1)
      await third.fileSystem.unlink(`/data/t-0/${lost}`)
      await group.start(third)
      const { consensus } = third.partition!.replica
      consensus.campaign()
      expect(consensus.role).toBe('follower')
      first.partition!.replica.consensus.reportUnreachable('3')
      await group.settle()
      expect((await readAll(third.partition!.log)).equals(await readAll(first.partition!.log))).toBe(true)
      await group.elect(third)
      expect(third.partition!.replica.isHighWatermarkCurrent).toBe(true)
    },
  )

  it.each([0, 3])(
    'resumes replication to a learner after the only voter restarts with %i records',
    async (recordCount) => {
      const [group, first, second] = await ReplicaGroup.withLeader(['1'], ['2'])
      for (let index = 0; index < recordCount; index++) group.produce(first, `value ${index}`)
      const replicate = async (): Promise<void> => {
        first.partition!.replica.consensus.setLearners(['2'])
        await group.settle()
      }
      await replicate()
      for (let start = 0; start < 3; start++) {
        group.stop(first, false)
        await group.start(first)
        await group.elect(first)
        await replicate()
      }
      group.produce(first, 'more')
      await group.settle()
      expect(second.partition!.log.marks.list()).toEqual(first.partition!.log.marks.list())
      expect((await readAll(second.partition!.log)).equals(await readAll(first.partition!.log))).toBe(true)
    },
  )

  it('resets a learner if the only voter loses records that it replicated before fsync', async () => {
    const [group, first, second] = await ReplicaGroup.withLeader(['1'], ['2'])
    first.partition!.replica.consensus.setLearners(['2'])
    await group.settle()
    // Let the fsync at segment creation succeed, and block the one for the record.
    let syncCount = 0
    first.fileSystem.delay = ({ kind, path }) =>
      kind === 'sync' && path.endsWith('.log') && ++syncCount > 1 ? new Promise(() => {}) : Promise.resolve()
    group.produce(first, 'lost')
    await group.settle()
    expect(second.partition!.log.endOffset).toBe(1)
    group.stop(first, true)
    first.fileSystem.delay = () => Promise.resolve()
    await group.start(first)
    await group.elect(first)
    group.produce(first, 'new')
    first.partition!.replica.consensus.setLearners(['2'])
    await group.settle()
    expect((await readAll(second.partition!.log)).equals(await readAll(first.partition!.log))).toBe(true)
  })

  it('elects a new voter when the leader is removed, even if the first successor fails', async () => {
    const voters = ['2', '3', '4']
    const [group, first, second, ...others] = await ReplicaGroup.withLeader(['1'], voters)
    const { consensus } = first.partition!.replica
    consensus.setLearners(voters)
    await group.settle()
    consensus.changeVoters(voters)
    let recordCount = 0
    while (consensus.role !== 'resigning') {
      group.produce(first, `value ${recordCount++}`)
      for (const message of group.messages.splice(0)) group.deliver(message)
      await group.pass()
    }
    expect(consensus.matchOf('2')!.offset).toBeLessThan(recordCount)
    group.stop(second, false)
    await group.settle()
    const leader = others.find(({ partition }) => partition!.replica.isReadyLeader)
    expect(leader?.partition?.replica.highWatermark).toBe(recordCount)
  })

  it("applies the leader's log start offset on a follower that has not yet written that far", async () => {
    const [group, first, second, third] = await ReplicaGroup.withLeader(['1', '2', '3'])
    group.produce(first, 'followed')
    await group.settle()
    const delayed: RaftMessage[] = []
    const withoutThird = async (): Promise<void> => {
      for (let turn = 0; turn < 30; turn++) {
        const messages = group.messages.splice(0)
        delayed.push(...messages.filter(({ to }) => to === '3'))
        for (const message of messages) if (message.to !== '3') group.deliver(message)
        await group.pass()
      }
    }
    for (let index = 0; index < 5; index++) group.produce(first, `value ${index}`)
    await withoutThird()
    await first.partition!.replica.deleteBefore(4)
    group.produce(first, 'one more')
    await withoutThird()
    // Deliver everything in one event loop iteration, before the follower writes anything.
    for (const message of delayed) group.deliver(message)
    await group.settle()
    group.produce(first, 'the last')
    await group.settle()
    const starts = [first, second, third].map(({ partition }) => partition!.log.startOffset)
    expect(starts).toEqual([4, 4, 4])
  })
})

describe('a write that requires more replicas than a quorum', () => {
  /**
   * Commits a record on replicas 1 and 2, and withholds the messages to replica 3. `codes` collects the
   * producer's error codes.
   */
  async function appendWithLaggingReplica() {
    const [group, first] = await ReplicaGroup.withLeader(['1', '2', '3'])
    const { replica } = first.partition!
    replica.updateInSync(1000)
    group.produce(first, 'a record')
    const codes: number[] = []
    replica.whenReached('committed', 1, 1000, { onComplete: (code) => codes.push(code) }, 3)
    const toThird: RaftMessage[] = []
    for (let turn = 0; turn < 20; turn++) {
      for (const message of group.messages.splice(0))
        if (message.to === '3') toThird.push(message)
        else group.deliver(message)
      await group.pass()
    }
    expect([replica.highWatermark, codes]).toEqual([1, []])
    return { group, replica, codes, toThird }
  }

  it('is acknowledged when all required replicas have it', async () => {
    const { group, codes, toThird } = await appendWithLaggingReplica()
    group.messages.push(...toThird)
    await group.settle()
    expect(codes).toEqual([0])
  })

  it('fails if a required replica leaves the ISR', async () => {
    const { replica, codes } = await appendWithLaggingReplica()
    replica.updateInSync(1000, (id) => id === '3')
    expect(codes).toEqual([ERROR_CODES.NOT_ENOUGH_REPLICAS_AFTER_APPEND])
    expect(replica.inSync).toEqual(['1', '2'])
  })

  it("fails immediately if the leader's disk is full", async () => {
    const [group, first] = await ReplicaGroup.withLeader(['1', '2', '3'])
    first.fileSystem.capacityBytes = first.fileSystem.usedBytes()
    const codes: number[] = []
    for (const replicasMin of [1, 3]) {
      const endOffset = group.produce(first, 'no room') + 1
      const waiter = { onComplete: (errorCode: number) => void codes.push(errorCode) }
      first.partition!.replica.whenReached('committed', endOffset, 30_000, waiter, replicasMin)
    }
    await group.settle()
    expect(codes).toEqual([ERROR_CODES.KAFKA_STORAGE_ERROR, ERROR_CODES.KAFKA_STORAGE_ERROR])
  })
})
