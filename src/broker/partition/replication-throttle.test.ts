import { describe, expect, it } from 'vitest'
import { ReplicaGroup } from '../../../test/support/fixtures/replica-group.ts'
import { type Environment, ManualEnvironment } from '../../base/environment.ts'
import { uuidFromRandom } from '../../base/uuid.ts'
import {
  FollowerCatchUp,
  ReplicationThrottle,
  type ReplicationThrottleRules,
} from './replication-throttle.ts'

const MIB = 1024 * 1024
const topicId = uuidFromRandom(Buffer.alloc(16, 1))

function rules(bytesPerSecond: number, isStrict = false, countMax = 2): ReplicationThrottleRules {
  return {
    concurrencyMax: () => countMax,
    limitsOf: () => ({ quotas: [{ name: 'a', bytesPerSecond }], isStrict }),
  }
}

/** Starts an endless catch-up that sends 1 MiB whenever the throttle allows it. */
function startCatchUp(
  throttle: ReplicationThrottle,
  partition: number,
): { readonly copy: FollowerCatchUp; sentBytes: number } {
  const state = {
    copy: new FollowerCatchUp({ topicId, partition, follower: '2' }, 0, () => sendMore()),
    sentBytes: 0,
  }
  const sendMore = (): void => {
    while (throttle.tryAcquire(state.copy, MIB)) {
      throttle.recordSent(state.copy, MIB)
      state.sentBytes += MIB
    }
  }
  sendMore()
  return state
}

describe('ReplicationThrottle', () => {
  it('limits the combined byte rate of all catch-ups', () => {
    const environment = new ManualEnvironment()
    const throttle = new ReplicationThrottle(environment)
    throttle.rules = rules(10 * MIB)
    const catchUps = [startCatchUp(throttle, 0), startCatchUp(throttle, 1)]
    environment.advance(10_000)
    const sentMiB = catchUps.reduce((sum, { sentBytes }) => sum + sentBytes, 0) / MIB
    expect(sentMiB).toBeGreaterThan(95)
    expect(sentMiB).toBeLessThan(110)
  })

  it('slows down under event loop lag, unless the rate was set explicitly', () => {
    const sentMiB = (isStrict: boolean): number => {
      const clock = new ManualEnvironment()
      const laggingEnvironment: Environment = {
        monotonicMs: () => clock.monotonicMs(),
        wallMs: () => clock.wallMs(),
        setTimer: (delayMs, callback) => clock.setTimer(delayMs + 12, callback),
        defer: (callback) => clock.defer(callback),
        randomBytes: (count) => clock.randomBytes(count),
        random: () => clock.random(),
      }
      const throttle = new ReplicationThrottle(laggingEnvironment)
      throttle.rules = rules(10 * MIB, isStrict)
      const state = startCatchUp(throttle, 0)
      clock.advance(20_000)
      return state.sentBytes / MIB
    }
    expect(sentMiB(true)).toBeGreaterThan(180)
    expect(sentMiB(false)).toBeLessThan(80)
    expect(sentMiB(false)).toBeGreaterThan(40)
  })

  it('limits concurrent catch-ups and starts the next when one ends', () => {
    const environment = new ManualEnvironment()
    const throttle = new ReplicationThrottle(environment)
    throttle.rules = rules(10 * MIB)
    const catchUps = [0, 1, 2].map((partition) => startCatchUp(throttle, partition))
    environment.advance(1000)
    expect(catchUps.map(({ sentBytes }) => sentBytes > 0)).toEqual([true, true, false])
    throttle.release(catchUps[0]!.copy)
    environment.advance(1000)
    expect(catchUps[2]!.sentBytes).toBeGreaterThan(0)
  })

  it('outpaces the growth of the log, unless the rate was set explicitly', () => {
    for (const isStrict of [false, true]) {
      const environment = new ManualEnvironment()
      const throttle = new ReplicationThrottle(environment)
      throttle.rules = rules(MIB, isStrict)
      const state = startCatchUp(throttle, 0)
      for (let second = 1; second <= 10; second++) {
        state.copy.updateLogSize(second * 20 * MIB)
        environment.advance(1000)
      }
      expect(state.sentBytes / MIB > 200).toBe(!isStrict)
      if (isStrict) expect(state.sentBytes / MIB).toBeLessThan(13)
    }
  })

  it('resumes when a rate of 0 is raised', () => {
    const environment = new ManualEnvironment()
    const throttle = new ReplicationThrottle(environment)
    throttle.rules = rules(0, true)
    const state = startCatchUp(throttle, 0)
    environment.advance(10_000)
    expect(state.sentBytes).toBe(0)
    throttle.rules = rules(MIB, true)
    environment.advance(3000)
    expect(state.sentBytes).toBeGreaterThan(0)
  })
})

describe('a leader', () => {
  it('throttles a new replica, but not one that is in sync or needed for a quorum', async () => {
    const [group, first, second, third] = await ReplicaGroup.withLeader(['1', '2'], ['3'])
    const throttle = new ReplicationThrottle(first.environment)
    throttle.rules = rules(MIB, true)
    group.throttle = throttle
    for (let index = 0; index < 60; index++) group.produce(first, 'x'.repeat(100_000))
    await group.settle()
    expect(second.partition!.log.endOffset).toBe(60)
    first.partition!.replica.consensus.setLearners(['3'])
    await group.settle()
    const { log } = third.partition!
    expect(log.endOffset).toBeLessThan(25)
    for (let second = 0; second < 10; second++) {
      first.environment.advance(1000)
      await group.settle()
    }
    expect(log.endOffset).toBe(60)
    // The second replica falls far behind, and nothing can be committed without it.
    group.stop(second, false)
    first.partition!.replica.updateInSync(0, (replica) => replica === '2')
    for (let index = 0; index < 60; index++) group.produce(first, 'x'.repeat(100_000))
    await group.settle()
    await group.start(second)
    first.partition!.replica.consensus.reportUnreachable('2')
    await group.settle()
    expect(first.partition!.replica.highWatermark).toBe(120)
  })
})

describe('the only catch-up slot of a leader', () => {
  /**
   * Sets up throttled replication in which replica 3 never responds. Its catch-up starts first, and it is
   * probed twice a second, as by heartbeats.
   */
  async function catchUpWithUnresponsiveReplica(isReachable: boolean) {
    const [group, leader, , unresponsive, healthy] = await ReplicaGroup.withLeader(['1', '2'], ['3', '4'])
    group.throttle = new ReplicationThrottle(leader.environment)
    group.throttle.rules = rules(100 * MIB, false, 1)
    const { consensus } = leader.partition!.replica
    group.stop(unresponsive, false)
    consensus.setLearners(['3'])
    for (let index = 0; index < 5; index++) group.produce(leader, 'record')
    await group.settle()
    if (!isReachable) group.unreachable.add('3')
    let wastedCount = 0
    group.onSend = ({ to, type }) => {
      if (to === '3' && type === 'append') wastedCount++
    }
    consensus.reportUnreachable('3')
    consensus.setLearners(['3', '4'])
    for (let heartbeat = 0; heartbeat < 20; heartbeat++) {
      await group.settle()
      leader.environment.advance(500)
      consensus.reportUnreachable('3')
    }
    return { endOffset: healthy.partition!.log.endOffset, wastedCount }
  }

  it('is not kept by a follower that makes no progress', async () => {
    expect(await catchUpWithUnresponsiveReplica(true)).toMatchObject({ endOffset: 5 })
  })

  it('is not used for a replica whose disk was replaced', async () => {
    expect(await catchUpWithUnresponsiveReplica(false)).toEqual({ endOffset: 5, wastedCount: 0 })
  })
})
