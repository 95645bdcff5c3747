import { beforeEach, describe, expect, it } from 'vitest'
import { FakeReplica } from '../../../test/support/fakes/fake-replica.ts'
import type { CoalescedHeartbeat } from './coalesced-heartbeat.ts'
import { HeartbeatManager } from './heartbeat-manager.ts'

/** The tests run on broker 1, with brokers 2 and 3 as peers. Replica IDs equal broker IDs. */
describe('HeartbeatManager', () => {
  let nowMs = 0
  let heartbeats: HeartbeatManager
  let sentHeartbeats: { readonly node: number; readonly heartbeat: CoalescedHeartbeat }[]
  let flushCount = 0
  const replicas: FakeReplica[] = []

  const addReplica = (voters?: readonly string[], isPreferred = false): FakeReplica => {
    const replica = new FakeReplica('1', replicas.length, voters)
    replicas.push(replica)
    heartbeats.addReplica(replica, isPreferred, nowMs)
    replica.onChange = () => heartbeats.onReplicaChanged(replica, nowMs)
    return replica
  }

  /** Responds to all heartbeats sent to `nodes`, and drops the others. */
  const respondFrom = (...nodes: readonly number[]): void => {
    for (const { node, heartbeat } of sentHeartbeats.splice(0))
      if (nodes.includes(node))
        heartbeats.handleResponse(
          node,
          { sequence: heartbeat.sequence, notFollowing: [], needsReset: false },
          nowMs,
        )
  }

  /** Advances the time while only `nodes` respond to heartbeats. */
  const advance = (durationMs: number, ...nodes: readonly number[]): void => {
    for (const endMs = nowMs + durationMs; nowMs < endMs; ) {
      nowMs += 100
      heartbeats.tick(nowMs)
      respondFrom(...nodes)
    }
  }

  beforeEach(() => {
    nowMs = 0
    sentHeartbeats = []
    flushCount = 0
    replicas.length = 0
    heartbeats = new HeartbeatManager({
      nowMs,
      findReplica: (_topicId, partition) => replicas[partition] ?? null,
      nodeOf: Number,
      random: () => 0.5,
      send: (node, heartbeat) => sentHeartbeats.push({ node, heartbeat }) > 0,
      scheduleFlush: () => {
        flushCount++
      },
    })
    heartbeats.onConnected(2)
    heartbeats.onConnected(3)
  })

  it('makes a leader step down when a quorum stops responding', () => {
    const replica = addReplica()
    replica.lead()
    advance(5_000, 2)
    expect(replica.calls).toEqual([])
    advance(900)
    expect(replica.calls).toEqual([])
    advance(300)
    expect(replica.calls).toEqual(['stepDown'])
  })

  it('lets a single voter lead without any responses', () => {
    const replica = addReplica(['1'])
    replica.lead()
    advance(5_000)
    expect(replica.calls).toEqual([])
    const results: boolean[] = []
    heartbeats.confirmLeadership(replica, (isLed) => results.push(isLed))
    expect(results).toEqual([true])
    expect(flushCount).toBe(0)
    nowMs += 5_000
    expect(heartbeats.isRecoveringFromPause(nowMs)).toBe(false)
  })

  it('confirms a batch of ReadIndex requests with one heartbeat sent after them', () => {
    const groups = [addReplica(), addReplica()]
    for (const replica of groups) replica.lead()
    advance(200, 2, 3)
    heartbeats.tick(nowMs)
    const results: boolean[] = []
    for (const replica of groups) heartbeats.confirmLeadership(replica, (isLed) => results.push(isLed))
    expect(flushCount).toBe(1)
    respondFrom(2, 3)
    expect(results).toEqual([])
    heartbeats.flush(nowMs)
    expect(sentHeartbeats.map(({ node }) => node)).toEqual([2, 3])
    respondFrom(3)
    expect(results).toEqual([true, true])
  })

  it('confirms no ReadIndex request until the leader has committed in its term', () => {
    const replica = addReplica()
    replica.lead('elected')
    const results: boolean[] = []
    heartbeats.confirmLeadership(replica, (isLed) => results.push(isLed))
    advance(200, 2, 3)
    expect(results).toEqual([])
    replica.lead()
    expect(results).toEqual([true])
  })

  it('fails ReadIndex requests if the replica is not the leader or steps down', () => {
    const replica = addReplica()
    const results: boolean[] = []
    heartbeats.confirmLeadership(replica, (isLed) => results.push(isLed))
    replica.lead()
    heartbeats.confirmLeadership(replica, (isLed) => results.push(isLed))
    expect(results).toEqual([false])
    replica.set({ role: 'follower', leader: '2', term: 2, followers: [] })
    expect(results).toEqual([false, false])
  })

  it('probes a replica that stopped following and announces its group again', () => {
    const replica = addReplica()
    replica.lead()
    heartbeats.tick(nowMs)
    const { heartbeat } = sentHeartbeats.splice(0)[0]!
    const left = heartbeat.announced.map(({ handle }) => handle)
    heartbeats.handleResponse(
      2,
      { sequence: heartbeat.sequence, notFollowing: left, needsReset: false },
      nowMs,
    )
    expect(replica.calls).toEqual(['reportUnreachable 2'])
    heartbeats.tick(nowMs)
    expect(sentHeartbeats.map(({ heartbeat: { announced } }) => announced.length)).toEqual([1, 0])
  })

  it('starts no election because of a process pause, even if a heartbeat arrives before the next tick', () => {
    const replica = addReplica()
    const { topicId, partition, group } = replica
    const announced = {
      handle: 0,
      topicId,
      partition,
      from: '2',
      to: '1',
      term: 1,
      commit: group.commit,
      startOffset: 0,
    }
    const heartbeat = {
      sequence: 1,
      isReset: true,
      announced: [announced],
      updated: [],
      ended: [],
      groupCount: 1,
      intervalMs: 100,
    }
    heartbeats.handleHeartbeat(2, heartbeat, nowMs)
    nowMs = 3_600_000
    expect(heartbeats.isLeaderAlive(replica, nowMs)).toBe(true)
    heartbeats.handleHeartbeat(2, { ...heartbeat, sequence: 2, isReset: false, announced: [] }, nowMs)
    advance(1_100)
    expect(replica.calls).toEqual(['heartbeat'])
    advance(300)
    expect(replica.calls).toEqual(['heartbeat', 'campaign', 'tickPreCandidate'])
  })

  it('blocks a leader after a process pause until a quorum confirms it', () => {
    const replica = addReplica()
    replica.lead()
    advance(500, 2, 3)
    expect(heartbeats.isRecoveringFromPause(nowMs)).toBe(false)
    nowMs += 5_000
    expect(heartbeats.isRecoveringFromPause(nowMs)).toBe(true)
    heartbeats.tick(nowMs)
    expect(heartbeats.isRecoveringFromPause(nowMs)).toBe(true)
    respondFrom(2, 3)
    expect(heartbeats.isRecoveringFromPause(nowMs)).toBe(false)
    expect(replica.calls).toEqual([])
  })

  it('makes a leader step down if no quorum responds after a process pause', () => {
    const replica = addReplica()
    replica.lead()
    advance(500, 2, 3)
    nowMs += 5_000
    advance(400)
    expect(replica.calls).toEqual(['stepDown'])
    expect(heartbeats.isRecoveringFromPause(nowMs)).toBe(false)
  })

  it('announces all groups again after a failed send', () => {
    const sent: CoalescedHeartbeat[] = []
    let canSend = false
    const lossy = new HeartbeatManager({
      nowMs,
      findReplica: () => null,
      nodeOf: Number,
      random: () => 0.5,
      send: (_node, heartbeat) => {
        sent.push(heartbeat)
        return canSend
      },
      scheduleFlush: () => {},
    })
    const replica = new FakeReplica('1', 0, ['1', '2'])
    lossy.onConnected(2)
    lossy.addReplica(replica, false, nowMs)
    replica.onChange = () => lossy.onReplicaChanged(replica, nowMs)
    replica.lead()
    lossy.tick(0)
    canSend = true
    lossy.tick(100)
    expect(sent.map(({ isReset, announced }) => [isReset, announced.length])).toEqual([
      [true, 1],
      [true, 1],
    ])
  })

  /** Like `advance` with all peers responding. Returns the announced intervals of the heartbeats to broker 2. */
  const intervalsSent = (durationMs: number): number[] => {
    const intervals: number[] = []
    for (const endMs = nowMs + durationMs; nowMs < endMs; respondFrom(2, 3)) {
      nowMs += 100
      heartbeats.tick(nowMs)
      for (const { node, heartbeat } of sentHeartbeats) if (node === 2) intervals.push(heartbeat.intervalMs)
    }
    return intervals
  }

  it('sends heartbeats in every tick only while both brokers vote in a group, even as followers', () => {
    expect(intervalsSent(5_000)).toEqual([Number.POSITIVE_INFINITY])
    const replica = addReplica(['2', '3'])
    expect(intervalsSent(5_000)).toEqual([])
    replica.set({ voters: { current: ['1', '3'], old: ['2', '3'] } })
    expect(intervalsSent(300)).toEqual([100, 100, 100])
    replica.set({ voters: { current: ['1', '3'], old: null } })
    expect(intervalsSent(5_000)).toEqual([Number.POSITIVE_INFINITY])
    const other = addReplica()
    expect(intervalsSent(100)).toEqual([100])
    heartbeats.removeReplica(other)
    expect(intervalsSent(5_000)).toEqual([Number.POSITIVE_INFINITY])
  })

  it('sends a learner few heartbeats, but delays no commit, promotion or step-down', () => {
    const replica = addReplica(['1'])
    replica.set({ role: 'leader', leader: '1', followers: ['2'] })
    expect(intervalsSent(1_100)).toEqual([500, 500, 500])
    replica.commitTo(7)
    expect(intervalsSent(100)).toEqual([500])
    replica.set({ voters: { current: ['1', '2'], old: ['1'] } })
    expect(intervalsSent(200)).toEqual([100, 100])
    replica.set({ voters: { current: ['1'], old: null } })
    expect(intervalsSent(200)).toEqual([500])
    replica.set({ role: 'follower', leader: null, followers: [] })
    expect(intervalsSent(100)).toEqual([Number.POSITIVE_INFINITY])
  })

  it('does not wait for the next regular heartbeat to a learner after a process pause', () => {
    addReplica(['1']).set({ role: 'leader', leader: '1', followers: ['2'] })
    advance(100, 2)
    nowMs += 350
    heartbeats.tick(nowMs)
    respondFrom(2)
    expect(heartbeats.isRecoveringFromPause(nowMs)).toBe(false)
  })

  it.each([500, Number.POSITIVE_INFINITY])(
    'fails over on time after a heartbeat interval of %d ms',
    (intervalMs) => {
      const empty = { sequence: 1, isReset: false, announced: [], updated: [], ended: [], groupCount: 0 }
      heartbeats.handleHeartbeat(2, { ...empty, intervalMs }, nowMs)
      advance(Math.min(intervalMs, 60_000))
      const replica = addReplica()
      const { topicId, partition, group } = replica
      const announced = [
        { handle: 0, topicId, partition, from: '2', to: '1', term: 1, commit: group.commit, startOffset: 0 },
      ]
      heartbeats.handleHeartbeat(2, { ...empty, announced, groupCount: 1, intervalMs: 100 }, nowMs)
      advance(1_300)
      expect(replica.calls).toEqual(['heartbeat', 'campaign'])
    },
  )

  it('sends empty heartbeats for a thousand idle groups', () => {
    for (let index = 0; index < 1_000; index++) addReplica().lead()
    advance(200, 2, 3)
    heartbeats.tick(nowMs)
    const emptyHeartbeat = { isReset: false, announced: [], updated: [], ended: [], groupCount: 1_000 }
    expect(sentHeartbeats.map(({ heartbeat }) => heartbeat)).toMatchObject([emptyHeartbeat, emptyHeartbeat])
  })
})
