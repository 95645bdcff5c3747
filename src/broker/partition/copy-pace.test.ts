import { describe, expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/replica-group.ts'
import { type Environment, ManualEnvironment } from '../../base/environment.ts'
import { uuidFromRandom } from '../../base/uuid.ts'
import { Copy, CopyPace, type CopyRules } from './copy-pace.ts'

const MIB = 1024 * 1024
const topicId = uuidFromRandom(Buffer.alloc(16, 1))

function rules(bytesPerSecond: number, isStrict = false, countMax = 2): CopyRules {
  return { countMax: () => countMax, boundsOf: () => ({ bounds: [{ name: 'a', bytesPerSecond }], isStrict }) }
}

/** A copy that goes on as soon as it may, by a MiB each time, for as long as the clock is moved. */
function running(pace: CopyPace, partition: number): { readonly copy: Copy; sentBytes: number } {
  const state = {
    copy: new Copy({ topicId, partition, follower: '2' }, 0, () => goOn()),
    sentBytes: 0,
  }
  const goOn = (): void => {
    while (pace.mayGoOn(state.copy, MIB)) {
      pace.sent(state.copy, MIB)
      state.sentBytes += MIB
    }
  }
  goOn()
  return state
}

describe('copies to followers that lag behind', () => {
  it('take so many bytes a second together', () => {
    const environment = new ManualEnvironment()
    const pace = new CopyPace(environment)
    pace.rules = rules(10 * MIB)
    const copies = [running(pace, 0), running(pace, 1)]
    environment.advance(10_000)
    const sentMiB = copies.reduce((sum, { sentBytes }) => sum + sentBytes, 0) / MIB
    expect(sentMiB).toBeGreaterThan(95)
    expect(sentMiB).toBeLessThan(110)
  })

  it('make room where a broker has too much to do, unless a throttle was set for them', () => {
    const sentMiB = (isStrict: boolean): number => {
      const clock = new ManualEnvironment()
      const late: Environment = {
        monotonicMs: () => clock.monotonicMs(),
        wallMs: () => clock.wallMs(),
        setTimer: (delayMs, callback) => clock.setTimer(delayMs + 12, callback),
        afterTurn: (callback) => clock.afterTurn(callback),
        randomBytes: (count) => clock.randomBytes(count),
        random: () => clock.random(),
      }
      const pace = new CopyPace(late)
      pace.rules = rules(10 * MIB, isStrict)
      const state = running(pace, 0)
      clock.advance(20_000)
      return state.sentBytes / MIB
    }
    expect(sentMiB(true)).toBeGreaterThan(180)
    expect(sentMiB(false)).toBeLessThan(80)
    expect(sentMiB(false)).toBeGreaterThan(40)
  })

  it('are some partitions at a time, and the next one begins when one has ended', () => {
    const environment = new ManualEnvironment()
    const pace = new CopyPace(environment)
    pace.rules = rules(10 * MIB)
    const copies = [0, 1, 2].map((partition) => running(pace, partition))
    environment.advance(1000)
    expect(copies.map(({ sentBytes }) => sentBytes > 0)).toEqual([true, true, false])
    pace.end(copies[0]!.copy)
    environment.advance(1000)
    expect(copies[2]!.sentBytes).toBeGreaterThan(0)
  })

  it('come nearer however fast the log grows, unless a throttle was set for them', () => {
    for (const isStrict of [false, true]) {
      const environment = new ManualEnvironment()
      const pace = new CopyPace(environment)
      pace.rules = rules(MIB, isStrict)
      const state = running(pace, 0)
      for (let second = 1; second <= 10; second++) {
        state.copy.grewTo(second * 20 * MIB)
        environment.advance(1000)
      }
      expect(state.sentBytes / MIB > 200).toBe(!isStrict)
      if (isStrict) expect(state.sentBytes / MIB).toBeLessThan(13)
    }
  })

  it('go on when a rate of 0 is taken back', () => {
    const environment = new ManualEnvironment()
    const pace = new CopyPace(environment)
    pace.rules = rules(0, true)
    const state = running(pace, 0)
    environment.advance(10_000)
    expect(state.sentBytes).toBe(0)
    pace.rules = rules(MIB, true)
    environment.advance(3000)
    expect(state.sentBytes).toBeGreaterThan(0)
  })
})

describe('a leader', () => {
  it('holds back a new replica, and none that is in sync or without which nothing is committed', async () => {
    const group = await ReplicaGroup.open(['1', '2'], ['3'])
    const [first, second, third] = group.replicas
    await group.elect(first!)
    const pace = new CopyPace(first!.environment)
    pace.rules = rules(MIB, true)
    group.pace = pace
    for (let index = 0; index < 60; index++) group.produce(first!, 'x'.repeat(100_000))
    await group.settle()
    expect(second!.partition!.log.endOffset).toBe(60)
    first!.partition!.replica.consensus.feed(['3'])
    await group.settle()
    const { log } = third!.partition!
    expect(log.endOffset).toBeLessThan(25)
    for (let second = 0; second < 10; second++) {
      first!.environment.advance(1000)
      await group.settle()
    }
    expect(log.endOffset).toBe(60)
    // The second replica was away for long, and its vote is needed.
    group.stop(second!, false)
    first!.partition!.replica.updateInSync(0, (replica) => replica === '2')
    for (let index = 0; index < 60; index++) group.produce(first!, 'x'.repeat(100_000))
    await group.settle()
    await group.start(second!)
    first!.partition!.replica.consensus.unanswered('2')
    await group.settle()
    expect(first!.partition!.replica.highWatermark).toBe(120)
  })
})

describe('the only copy slot of a leader', () => {
  /** Replica 3 never responds. It is fed first, and probed again twice a second, as heartbeats do. */
  async function copyBesideSilentReplica(isReachable: boolean) {
    const group = await ReplicaGroup.open(['1', '2'], ['3', '4'])
    const [leader, , silent, healthy] = group.replicas
    await group.elect(leader!)
    group.pace = new CopyPace(leader!.environment)
    group.pace.rules = rules(100 * MIB, false, 1)
    const { consensus } = leader!.partition!.replica
    group.stop(silent!, false)
    consensus.feed(['3'])
    for (let index = 0; index < 5; index++) group.produce(leader!, 'record')
    await group.settle()
    if (!isReachable) group.unreachable.add('3')
    let wastedCount = 0
    group.sent = ({ to, type }) => {
      if (to === '3' && type === 'append') wastedCount++
    }
    consensus.unanswered('3')
    consensus.feed(['3', '4'])
    for (let beat = 0; beat < 20; beat++) {
      await group.settle()
      leader!.environment.advance(500)
      consensus.unanswered('3')
    }
    return { endOffset: healthy!.partition!.log.endOffset, wastedCount }
  }

  it('is not kept by a follower that makes no progress', async () => {
    expect(await copyBesideSilentReplica(true)).toMatchObject({ endOffset: 5 })
  })

  it('is not used for a replica whose disk was replaced', async () => {
    expect(await copyBesideSilentReplica(false)).toEqual({ endOffset: 5, wastedCount: 0 })
  })
})
