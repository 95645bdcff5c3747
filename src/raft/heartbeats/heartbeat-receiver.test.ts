import { beforeEach, describe, expect, it } from 'vitest'
import { FakeReplica } from '../../../test/support/fakes/fake-replica.ts'
import type {
  CoalescedHeartbeat,
  CoalescedHeartbeatResponse,
  GroupAnnouncement,
} from './coalesced-heartbeat.ts'
import { HeartbeatReceiver } from './heartbeat-receiver.ts'

const commit = { term: 1, minor: 0, offset: 5 }

describe('HeartbeatReceiver', () => {
  let receiver: HeartbeatReceiver
  let replica: FakeReplica
  let sequence = 0

  const announcement = (partition: number, number = partition): GroupAnnouncement => {
    const { topicId } = replica
    return { handle: number, topicId, partition, from: '2', to: '1', term: 1, commit, startOffset: 0 }
  }

  /** Receives a coalesced heartbeat, applies it to the Raft groups and returns the response. */
  const receive = (overrides: Partial<CoalescedHeartbeat>): CoalescedHeartbeatResponse => {
    const heartbeat = {
      sequence: ++sequence,
      isReset: false,
      announced: [],
      updated: [],
      ended: [],
      groupCount: 1,
      intervalMs: 100,
      ...overrides,
    }
    const { heartbeats, leaderless } = receiver.receive(heartbeat)
    for (const { replica: to, message } of heartbeats) to.withGroup((group) => group.step(message, false))
    for (const follower of leaderless) follower.withGroup((group) => group.stepDown())
    return receiver.respond().response
  }

  beforeEach(() => {
    replica = new FakeReplica('1')
    receiver = new HeartbeatReceiver((_topicId, partition) => (partition === 0 ? replica : null))
  })

  it('notifies a group only when it is announced or its commit position advances', () => {
    expect(receive({ announced: [announcement(0)] })).toEqual({
      sequence,
      notFollowing: [],
      needsReset: false,
    })
    expect(replica.calls).toEqual(['heartbeat'])
    receive({})
    expect(replica.calls).toEqual(['heartbeat'])
    receive({ updated: [{ handle: 0, commit, startOffset: 0 }] })
    expect(replica.calls).toEqual(['heartbeat', 'heartbeat'])
  })

  it('reports groups that are unknown or in a different term', () => {
    replica.group.term = 2
    expect(receive({ announced: [announcement(0), announcement(1)], groupCount: 2 }).notFollowing).toEqual([
      0, 1,
    ])
    expect(receive({ groupCount: 2 }).notFollowing).toEqual([])
  })

  it('reports a group that stopped following once, and skips it until it is announced again', () => {
    receive({ announced: [announcement(0)] })
    receiver.stopFollowing(replica)
    receiver.stopFollowing(replica)
    expect(receive({ updated: [{ handle: 0, commit, startOffset: 0 }] }).notFollowing).toEqual([0])
    expect(replica.calls).toEqual(['heartbeat'])
    expect(receive({ announced: [announcement(0)] }).notFollowing).toEqual([])
    expect(replica.calls).toEqual(['heartbeat', 'heartbeat'])
  })

  it('notifies a follower that its leader has stepped down', () => {
    receive({ announced: [announcement(0)] })
    receive({ ended: [0], groupCount: 0 })
    expect(replica.calls).toEqual(['heartbeat', 'stepDown'])
  })

  it('discards all announcements when the connection is lost', () => {
    receive({ announced: [announcement(0)] })
    expect(receiver.reset()).toEqual([replica])
    expect(receive({ updated: [{ handle: 0, commit, startOffset: 0 }] })).toEqual({
      sequence,
      notFollowing: [],
      needsReset: true,
    })
    expect(replica.calls).toEqual(['heartbeat'])
  })

  it('discards earlier announcements when the sender starts over', () => {
    receive({ announced: [announcement(0, 3)] })
    expect(receive({ isReset: true, groupCount: 0 }).needsReset).toBe(false)
    receiver.stopFollowing(replica)
    expect(receive({ groupCount: 0 }).notFollowing).toEqual([])
  })
})
