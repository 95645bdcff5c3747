import { beforeEach, describe, expect, it } from 'vitest'
import { FakeReplica } from '../../../test/support/fake-replica.ts'
import { ElectionClock } from './election-clock.ts'

describe('the election timeouts of a broker', () => {
  let random = 0.5
  let clock: ElectionClock
  let replica: FakeReplica

  beforeEach(() => {
    random = 0.5
    clock = new ElectionClock(() => random)
    replica = new FakeReplica('1')
  })

  /** It follows a leader on broker 2, which was heard at `nowMs`. */
  const follow = (nowMs: number): void => {
    replica.group.leader = '2'
    clock.heard(2, nowMs)
    clock.follow(replica, 2)
  }

  it('let the preferred replica of a new group stand at once, and again soon for a second', () => {
    clock.begin(replica, true, 0)
    expect(clock.due(0)).toEqual([replica])
    expect(clock.due(50)).toEqual([])
    const stoodMs = [100, 200, 300, 700, 1_000, 1_500, 2_900, 3_000]
    expect(stoodMs.filter((nowMs) => clock.due(nowMs).length > 0)).toEqual([100, 300, 700, 1_500, 3_000])
  })

  it('let the others wait between one and two seconds, another time each time', () => {
    clock.begin(replica, false, 0)
    expect(clock.due(1_499)).toEqual([])
    random = 0.9
    expect(clock.due(1_500)).toEqual([replica])
    expect(clock.due(3_399)).toEqual([])
    expect(clock.due(3_400)).toEqual([replica])
  })

  it('are extended by four times the duration of a slow write of the vote', () => {
    clock.begin(replica, false, 0)
    replica.group.isPersisted = false
    expect(clock.due(4_000)).toEqual([])
    replica.group.isPersisted = true
    expect(clock.due(17_499)).toEqual([])
    expect(clock.due(17_500)).toEqual([replica])
    expect(clock.due(19_000)).toEqual([replica])
  })

  it('do not pass while the peer is heard on which the leader is', () => {
    clock.begin(replica, false, 0)
    follow(0)
    for (let nowMs = 0; nowMs <= 10_000; nowMs += 100) {
      clock.heard(2, nowMs)
      expect(clock.due(nowMs)).toEqual([])
    }
    expect(clock.due(11_234)).toEqual([])
    expect(clock.due(11_235)).toEqual([replica])
  })

  it('are longer where heartbeats come late, until they have come in time for a while', () => {
    clock.begin(replica, false, 0)
    follow(0)
    expect(clock.patienceMs).toBe(0)
    clock.heard(2, 900)
    expect(clock.patienceMs).toBe(1_400)
    expect(clock.isLeaderAlive(replica, 3_299)).toBe(true)
    expect(clock.due(900 + 1_400 + 1_234)).toEqual([])
    expect(clock.due(900 + 1_400 + 1_235)).toEqual([replica])
    for (let nowMs = 1_000; nowMs <= 6_500; nowMs += 100) clock.heard(2, nowMs)
    expect(clock.patienceMs).toBe(0)
  })

  it('are longer after each election that nobody has won, until somebody leads', () => {
    clock.begin(replica, false, 0)
    const lasted: number[] = []
    let sinceMs = 0
    for (let nowMs = 0; lasted.length < 6; nowMs += 100) {
      if (clock.due(nowMs).length === 0) continue
      replica.group.role = 'candidate'
      lasted.push(nowMs - sinceMs)
      sinceMs = nowMs
    }
    expect(lasted).toEqual([1_500, 1_500, 3_000, 4_500, 6_000, 6_000])
    follow(sinceMs)
    clock.unfollow(replica)
    replica.group.role = 'follower'
    expect(clock.due(sinceMs + 1_235)).toEqual([replica])
    expect(clock.due(sinceMs + 1_235 + 1_500)).toEqual([replica])
  })

  it('pass one after the other when a peer is not heard any more', () => {
    const others = [0.2, 0.8, 0.4].map((share, index) => {
      random = share
      const other = new FakeReplica('1', index)
      clock.begin(other, false, 0)
      clock.heard(2, 0)
      clock.follow(other, 2)
      return other
    })
    expect([1_153, 1_154, 1_208, 1_766].map((nowMs) => clock.due(nowMs))).toEqual([
      [],
      [others[0]],
      [others[2]],
      [others[1]],
    ])
  })

  it('pass as of when the leader was heard last, when nobody speaks for it any more', () => {
    clock.begin(replica, false, 0)
    follow(600)
    clock.unfollow(replica)
    clock.heard(2, 2_000)
    expect(clock.due(1_834)).toEqual([])
    expect(clock.due(1_835)).toEqual([replica])
  })

  it('give each voter a turn when a leader is lost, another one first for each partition', () => {
    const turnOf = (self: string, leader: string, partition = 0): { firstMs: number; lastMs: number } => {
      const [firstMs, lastMs] = [0, 0.999].map((share) => {
        random = share
        const other = new FakeReplica(self, partition)
        other.group.leader = leader
        const own = new ElectionClock(() => random)
        own.begin(other, false, 0)
        own.heard(9, 0)
        own.follow(other, 9)
        let nowMs = 0
        while (own.due(nowMs).length === 0) nowMs++
        return nowMs
      })
      return { firstMs: firstMs!, lastMs: lastMs! }
    }
    expect(turnOf('1', '2')).toEqual({ firstMs: 1_100, lastMs: 1_370 })
    expect(turnOf('3', '2')).toEqual({ firstMs: 1_550, lastMs: 1_820 })
    expect(turnOf('1', '2', 1)).toEqual(turnOf('3', '2'))
    expect(turnOf('3', '2', 1)).toEqual(turnOf('1', '2'))
    expect(turnOf('2', '1')).toEqual(turnOf('1', '2'))
    expect(turnOf('2', '3')).toEqual(turnOf('3', '2'))
  })

  it('do not pass for a leader, and begin when it leads no more', () => {
    clock.begin(replica, true, 0)
    clock.lead(replica)
    expect(clock.due(5_000)).toEqual([])
    clock.restart(replica, 5_000)
    expect(clock.due(6_499)).toEqual([])
    expect(clock.due(6_500)).toEqual([replica])
  })

  it('do not count the time in which the process stood still', () => {
    clock.begin(replica, false, 0)
    follow(1_000)
    clock.stoodStill(60_000)
    expect(clock.isLeaderAlive(replica, 61_999)).toBe(true)
    expect(clock.due(62_234)).toEqual([])
    expect(clock.due(62_235)).toEqual([replica])
  })

  it('tell for a pre-vote whether the leader was heard within the shortest of them', () => {
    clock.begin(replica, false, 0)
    expect(clock.isLeaderAlive(replica, 0)).toBe(false)
    follow(0)
    expect(clock.isLeaderAlive(replica, 999)).toBe(true)
    expect(clock.isLeaderAlive(replica, 1_000)).toBe(false)
    replica.lead()
    expect(clock.isLeaderAlive(replica, 9_000)).toBe(true)
  })

  it('are forgotten with their replica', () => {
    clock.begin(replica, true, 0)
    clock.end(replica)
    expect(clock.due(5_000)).toEqual([])
  })
})
