import { describe, expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/replica-group.ts'
import { readAll } from '../../../test/support/storage.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { Message } from '../../raft/messages.ts'

describe('the replicas of a partition', () => {
  it('have what their leader has committed, byte for byte', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, second, third] = group.replicas
    await group.elect(first!)
    const leader = first!.partition!
    expect(leader.replica.isSettled).toBe(true)
    for (let index = 0; index < 20; index++) group.produce(first!, `value ${index}`)
    await group.settle()
    expect(leader.replica.highWatermark).toBe(20)
    const bytes = await readAll(leader.log)
    for (const { partition } of [second!, third!]) {
      expect((await readAll(partition!.log)).equals(bytes)).toBe(true)
      expect(partition!.replica.checkLeader(-1)).not.toBe(0)
    }
    await group.elect(second!)
    expect(second!.partition!.replica.highWatermark).toBe(20)
    expect(leader.replica.checkLeader(-1)).not.toBe(0)
  })

  it('are sent later what the disk of the leader does not give at once', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, second, third] = group.replicas
    await group.elect(first!)
    let failures = 0
    first!.fileSystem.onOperation = ({ kind }) => {
      if (kind !== 'read' || failures > 0) return null
      failures++
      return 'io'
    }
    group.produce(first!, 'x'.repeat(100_000))
    await group.settle()
    expect(failures).toBe(1)
    expect(second!.partition!.log.endOffset).toBe(0)
    first!.environment.advance(1_000)
    await group.settle()
    const bytes = await readAll(first!.partition!.log)
    for (const { partition } of [second!, third!])
      expect((await readAll(partition!.log)).equals(bytes)).toBe(true)
    expect(first!.partition!.replica.highWatermark).toBe(1)
  })

  it('cut off what only a deposed leader has', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, second, third] = group.replicas
    await group.elect(first!)
    group.produce(first!, 'kept')
    await group.settle()
    for (let index = 0; index < 5; index++) group.produce(first!, 'lost')
    await group.pass()
    await group.electWithout(second!, first!)
    expect(second!.partition!.replica.isSettled).toBe(true)
    group.produce(second!, 'new')
    second!.partition!.replica.consensus.unanswered('1')
    await group.settle()
    const bytes = await readAll(second!.partition!.log)
    for (const { partition } of [first!, third!])
      expect((await readAll(partition!.log)).equals(bytes)).toBe(true)
    expect(first!.partition!.log.endOffset).toBe(2)
  })

  it.each(['the first file is gone', 'the end is gone'])(
    'R-4: do not lead while they lack what they held once, and do when they have it again: %s',
    async (damage) => {
      const group = await ReplicaGroup.open(['1', '2', '3'], [], { segmentBytesMax: 500 })
      const [first, , third] = group.replicas
      await group.elect(first!)
      for (let index = 0; index < 20; index++) group.produce(first!, `value ${index}`)
      await group.settle()
      // Without segment summaries, a lost first file cannot be treated as a gap, and the log is discarded.
      third!.partition!.log.batches.summaries.retain([])
      third!.directory.journal.writeClaims()
      await group.settle()
      group.stop(third!, false)
      const names = (await third!.fileSystem.list('/data/t-0')).filter((name) => name.endsWith('.log'))
      const lost = damage.startsWith('the first') ? names[0] : names.at(-1)
      await third!.fileSystem.unlink(`/data/t-0/${lost}`)
      await group.start(third!)
      const { consensus } = third!.partition!.replica
      consensus.stand()
      expect(consensus.role).toBe('follower')
      first!.partition!.replica.consensus.unanswered('3')
      await group.settle()
      expect((await readAll(third!.partition!.log)).equals(await readAll(first!.partition!.log))).toBe(true)
      await group.elect(third!)
      expect(third!.partition!.replica.isSettled).toBe(true)
    },
  )

  it.each([0, 3])(
    'go on with a lone leader that has begun anew since it fed them, also where nothing was added: %i records',
    async (recordCount) => {
      const group = await ReplicaGroup.open(['1'], ['2'])
      const [first, second] = group.replicas
      await group.elect(first!)
      for (let index = 0; index < recordCount; index++) group.produce(first!, `value ${index}`)
      const feed = async (): Promise<void> => {
        first!.partition!.replica.consensus.feed(['2'])
        await group.settle()
      }
      await feed()
      for (let start = 0; start < 3; start++) {
        group.stop(first!, false)
        await group.start(first!)
        await group.elect(first!)
        await feed()
      }
      group.produce(first!, 'more')
      await group.settle()
      expect(second!.partition!.log.marks.list()).toEqual(first!.partition!.log.marks.list())
      expect((await readAll(second!.partition!.log)).equals(await readAll(first!.partition!.log))).toBe(true)
    },
  )

  it('begin anew where a lone leader has lost all that it had sent them before it was on its disk', async () => {
    const group = await ReplicaGroup.open(['1'], ['2'])
    const [first, second] = group.replicas
    await group.elect(first!)
    first!.partition!.replica.consensus.feed(['2'])
    await group.settle()
    // The file is synced as soon as it is made, and not with the record.
    let syncCount = 0
    first!.fileSystem.delay = ({ kind, path }) =>
      kind === 'sync' && path.endsWith('.log') && ++syncCount > 1 ? new Promise(() => {}) : Promise.resolve()
    group.produce(first!, 'lost')
    await group.settle()
    expect(second!.partition!.log.endOffset).toBe(1)
    group.stop(first!, true)
    first!.fileSystem.delay = () => Promise.resolve()
    await group.start(first!)
    await group.elect(first!)
    group.produce(first!, 'new')
    first!.partition!.replica.consensus.feed(['2'])
    await group.settle()
    expect((await readAll(second!.partition!.log)).equals(await readAll(first!.partition!.log))).toBe(true)
  })

  it('are led by one of them when their leader leaves, also where the first in line is lost meanwhile', async () => {
    const voters = ['2', '3', '4']
    const group = await ReplicaGroup.open(['1'], voters)
    const [first, second, ...others] = group.replicas
    await group.elect(first!)
    const { consensus } = first!.partition!.replica
    consensus.feed(voters)
    await group.settle()
    consensus.changeVoters(voters)
    let recordCount = 0
    while (consensus.role !== 'resigning') {
      group.produce(first!, `value ${recordCount++}`)
      for (const message of group.messages.splice(0)) group.deliver(message)
      await group.pass()
    }
    expect(consensus.matchOf('2')!.offset).toBeLessThan(recordCount)
    group.stop(second!, false)
    await group.settle()
    const leader = others.find(({ partition }) => partition!.replica.isLed)
    expect(leader?.partition?.replica.highWatermark).toBe(recordCount)
  })

  it('start where their leader starts, though they hear of it before they have written that far', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first, second, third] = group.replicas
    await group.elect(first!)
    group.produce(first!, 'followed')
    await group.settle()
    const late: Message[] = []
    const withoutThird = async (): Promise<void> => {
      for (let turn = 0; turn < 30; turn++) {
        const messages = group.messages.splice(0)
        late.push(...messages.filter(({ to }) => to === '3'))
        for (const message of messages) if (message.to !== '3') group.deliver(message)
        await group.pass()
      }
    }
    for (let index = 0; index < 5; index++) group.produce(first!, `value ${index}`)
    await withoutThird()
    await first!.partition!.replica.deleteBefore(4)
    group.produce(first!, 'one more')
    await withoutThird()
    // All in one turn: its disk has done nothing yet.
    for (const message of late) group.deliver(message)
    await group.settle()
    group.produce(first!, 'the last')
    await group.settle()
    const starts = [first!, second!, third!].map(({ partition }) => partition!.log.startOffset)
    expect(starts).toEqual([4, 4, 4])
  })
})

describe('a batch that more replicas than a quorum are to have', () => {
  /** Replicas 1 to 3, led by 1, with a record that 3 does not get before it is told; the codes that its producer hears. */
  async function appended() {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first] = group.replicas
    await group.elect(first!)
    const { replica } = first!.partition!
    replica.updateInSync(1000)
    group.produce(first!, 'a record')
    const codes: number[] = []
    replica.whenReached('committed', 1, 1000, { reached: (code) => codes.push(code) }, 3)
    const toThird: Message[] = []
    for (let turn = 0; turn < 20; turn++) {
      for (const message of group.messages.splice(0))
        if (message.to === '3') toThird.push(message)
        else group.deliver(message)
      await group.pass()
    }
    expect([replica.highWatermark, codes]).toEqual([1, []])
    return { group, replica, codes, toThird }
  }

  it('is acknowledged when they do', async () => {
    const { group, codes, toThird } = await appended()
    group.messages.push(...toThird)
    await group.settle()
    expect(codes).toEqual([0])
  })

  it('is not acknowledged where one of them is lost', async () => {
    const { replica, codes } = await appended()
    replica.updateInSync(1000, (id) => id === '3')
    expect(codes).toEqual([ERROR_CODES.NOT_ENOUGH_REPLICAS_AFTER_APPEND])
    expect(replica.inSync).toEqual(['1', '2'])
  })

  it('tell producers at once that the disk is full, also those who wait for every copy', async () => {
    const group = await ReplicaGroup.open(['1', '2', '3'])
    const [first] = group.replicas
    await group.elect(first!)
    first!.fileSystem.capacityBytes = first!.fileSystem.usedBytes()
    const codes: number[] = []
    for (const copiesMin of [1, 3]) {
      const endOffset = group.produce(first!, 'no room') + 1
      const waiter = { reached: (errorCode: number) => void codes.push(errorCode) }
      first!.partition!.replica.whenReached('committed', endOffset, 30_000, waiter, copiesMin)
    }
    await group.settle()
    expect(codes).toEqual([ERROR_CODES.KAFKA_STORAGE_ERROR, ERROR_CODES.KAFKA_STORAGE_ERROR])
  })
})
