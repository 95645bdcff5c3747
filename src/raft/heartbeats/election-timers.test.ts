import { beforeEach, describe, expect, it } from 'vitest'
import { FakeReplica } from '../../../test/support/fakes/fake-replica.ts'
import { ElectionTimers } from './election-timers.ts'

describe('ElectionTimers', () => {
  let random = 0.5
  let timers: ElectionTimers
  let replica: FakeReplica

  beforeEach(() => {
    random = 0.5
    timers = new ElectionTimers(() => random)
    replica = new FakeReplica('1')
  })

  /** Makes the replica follow a leader on broker 2 whose last heartbeat arrived at `nowMs`. */
  const follow = (nowMs: number): void => {
    replica.group.leader = '2'
    timers.recordHeartbeat(2, nowMs)
    timers.attach(replica, 2)
  }

  it('lets the preferred replica of a new group campaign immediately and retry quickly at first', () => {
    timers.add(replica, true, 0)
    expect(timers.takeExpired(0)).toEqual([replica])
    expect(timers.takeExpired(50)).toEqual([])
    const pollTimesMs = [100, 200, 300, 700, 1_000, 1_500, 2_900, 3_000]
    expect(pollTimesMs.filter((nowMs) => timers.takeExpired(nowMs).length > 0)).toEqual([
      100, 300, 700, 1_500, 3_000,
    ])
  })

  it('gives other replicas a new random timeout of one to two seconds each time', () => {
    timers.add(replica, false, 0)
    expect(timers.takeExpired(1_499)).toEqual([])
    random = 0.9
    expect(timers.takeExpired(1_500)).toEqual([replica])
    expect(timers.takeExpired(3_399)).toEqual([])
    expect(timers.takeExpired(3_400)).toEqual([replica])
  })

  it('extends the timeout by four times the duration of a slow vote write', () => {
    timers.add(replica, false, 0)
    replica.group.isPersisted = false
    expect(timers.takeExpired(4_000)).toEqual([])
    replica.group.isPersisted = true
    expect(timers.takeExpired(17_499)).toEqual([])
    expect(timers.takeExpired(17_500)).toEqual([replica])
    expect(timers.takeExpired(19_000)).toEqual([replica])
  })

  it("does not time out while heartbeats arrive from the leader's broker", () => {
    timers.add(replica, false, 0)
    follow(0)
    for (let nowMs = 0; nowMs <= 10_000; nowMs += 100) {
      timers.recordHeartbeat(2, nowMs)
      expect(timers.takeExpired(nowMs)).toEqual([])
    }
    expect(timers.takeExpired(11_234)).toEqual([])
    expect(timers.takeExpired(11_235)).toEqual([replica])
  })

  it('extends the timeout after late heartbeats until they arrive on time again', () => {
    timers.add(replica, false, 0)
    follow(0)
    expect(timers.graceMs).toBe(0)
    timers.recordHeartbeat(2, 900)
    expect(timers.graceMs).toBe(1_400)
    expect(timers.isLeaderAlive(replica, 3_299)).toBe(true)
    expect(timers.takeExpired(900 + 1_400 + 1_234)).toEqual([])
    expect(timers.takeExpired(900 + 1_400 + 1_235)).toEqual([replica])
    for (let nowMs = 1_000; nowMs <= 6_500; nowMs += 100) timers.recordHeartbeat(2, nowMs)
    expect(timers.graceMs).toBe(0)
  })

  it('backs off after each failed election until there is a leader', () => {
    timers.add(replica, false, 0)
    const timeoutsMs: number[] = []
    let sinceMs = 0
    for (let nowMs = 0; timeoutsMs.length < 6; nowMs += 100) {
      if (timers.takeExpired(nowMs).length === 0) continue
      replica.group.role = 'candidate'
      timeoutsMs.push(nowMs - sinceMs)
      sinceMs = nowMs
    }
    expect(timeoutsMs).toEqual([1_500, 1_500, 3_000, 4_500, 6_000, 6_000])
    follow(sinceMs)
    timers.detach(replica)
    replica.group.role = 'follower'
    expect(timers.takeExpired(sinceMs + 1_235)).toEqual([replica])
    expect(timers.takeExpired(sinceMs + 1_235 + 1_500)).toEqual([replica])
  })

  it('staggers the timeouts of groups whose leader broker stops sending heartbeats', () => {
    const others = [0.2, 0.8, 0.4].map((fraction, index) => {
      random = fraction
      const other = new FakeReplica('1', index)
      timers.add(other, false, 0)
      timers.recordHeartbeat(2, 0)
      timers.attach(other, 2)
      return other
    })
    expect([1_153, 1_154, 1_208, 1_766].map((nowMs) => timers.takeExpired(nowMs))).toEqual([
      [],
      [others[0]],
      [others[2]],
      [others[1]],
    ])
  })

  it('measures the timeout from the last heartbeat that covered the group', () => {
    timers.add(replica, false, 0)
    follow(600)
    timers.detach(replica)
    timers.recordHeartbeat(2, 2_000)
    expect(timers.takeExpired(1_834)).toEqual([])
    expect(timers.takeExpired(1_835)).toEqual([replica])
  })

  it('gives each voter its own election window, in an order that varies by partition', () => {
    const windowOf = (self: string, leader: string, partition = 0): { firstMs: number; lastMs: number } => {
      const [firstMs, lastMs] = [0, 0.999].map((fraction) => {
        random = fraction
        const other = new FakeReplica(self, partition)
        other.group.leader = leader
        const voterTimers = new ElectionTimers(() => random)
        voterTimers.add(other, false, 0)
        voterTimers.recordHeartbeat(9, 0)
        voterTimers.attach(other, 9)
        let nowMs = 0
        while (voterTimers.takeExpired(nowMs).length === 0) nowMs++
        return nowMs
      })
      return { firstMs: firstMs!, lastMs: lastMs! }
    }
    expect(windowOf('1', '2')).toEqual({ firstMs: 1_100, lastMs: 1_370 })
    expect(windowOf('3', '2')).toEqual({ firstMs: 1_550, lastMs: 1_820 })
    expect(windowOf('1', '2', 1)).toEqual(windowOf('3', '2'))
    expect(windowOf('3', '2', 1)).toEqual(windowOf('1', '2'))
    expect(windowOf('2', '1')).toEqual(windowOf('1', '2'))
    expect(windowOf('2', '3')).toEqual(windowOf('3', '2'))
  })

  it('runs no timeout for a leader and starts one when it steps down', () => {
    timers.add(replica, true, 0)
    timers.suspend(replica)
    expect(timers.takeExpired(5_000)).toEqual([])
    timers.restart(replica, 5_000)
    expect(timers.takeExpired(6_499)).toEqual([])
    expect(timers.takeExpired(6_500)).toEqual([replica])
  })

  it('excludes the duration of a process pause', () => {
    timers.add(replica, false, 0)
    follow(1_000)
    timers.recordPause(60_000)
    expect(timers.isLeaderAlive(replica, 61_999)).toBe(true)
    expect(timers.takeExpired(62_234)).toEqual([])
    expect(timers.takeExpired(62_235)).toEqual([replica])
  })

  it('considers the leader alive for pre-votes within the minimum election timeout', () => {
    timers.add(replica, false, 0)
    expect(timers.isLeaderAlive(replica, 0)).toBe(false)
    follow(0)
    expect(timers.isLeaderAlive(replica, 999)).toBe(true)
    expect(timers.isLeaderAlive(replica, 1_000)).toBe(false)
    replica.lead()
    expect(timers.isLeaderAlive(replica, 9_000)).toBe(true)
  })

  it('cancels the timeout of a removed replica', () => {
    timers.add(replica, true, 0)
    timers.remove(replica)
    expect(timers.takeExpired(5_000)).toEqual([])
  })
})
