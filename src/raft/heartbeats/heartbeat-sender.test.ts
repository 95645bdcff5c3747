import { beforeEach, describe, expect, it } from 'vitest'
import { FakeReplica } from '../../../test/support/fakes/fake-replica.ts'
import type { CoalescedHeartbeat, CoalescedHeartbeatResponse } from './coalesced-heartbeat.ts'
import { HeartbeatSender, type HeartbeatTarget } from './heartbeat-sender.ts'

const responseTo = (
  heartbeat: CoalescedHeartbeat,
  left: readonly number[] = [],
): CoalescedHeartbeatResponse => ({
  sequence: heartbeat.sequence,
  notFollowing: left,
  needsReset: false,
})

describe('HeartbeatSender', () => {
  let sender: HeartbeatSender
  let replica: FakeReplica
  let target: HeartbeatTarget
  const next = (nowMs = 0, readIndexCount = 0): CoalescedHeartbeat => sender.next(nowMs, readIndexCount)!

  beforeEach(() => {
    sender = new HeartbeatSender()
    replica = new FakeReplica('1', 7)
    replica.lead()
    target = sender.add(replica, '2', 0)
  })

  it('announces a group once and omits it from later heartbeats', () => {
    const first = next()
    expect(first.announced).toMatchObject([
      { partition: 7, from: '1', to: '2', term: 1, commit: { offset: 0 } },
    ])
    expect(first.isReset).toBe(true)
    expect(next()).toMatchObject({ isReset: false, announced: [], updated: [], ended: [], groupCount: 1 })
  })

  it('sends only the latest commit position', () => {
    const { handle } = next().announced[0]!
    for (const offset of [3, 5, 9]) {
      replica.commitTo(offset)
      sender.markDirty(target)
    }
    expect(next().updated).toEqual([{ handle, commit: { term: 1, minor: 0, offset: 9 }, startOffset: 0 }])
    expect(next().updated).toEqual([])
  })

  it('splits the commit updates of many groups over several heartbeats', () => {
    const targets = Array.from({ length: 10_500 }, () => sender.add(replica, '2', 0))
    while (sender.hasMore) next()
    for (const one of targets) sender.markDirty(one)
    expect([next().updated.length, next().updated.length]).toEqual([10_000, 500])
  })

  it('reports the end of a group only if the group was announced', () => {
    const { handle } = next().announced[0]!
    const other = sender.add(new FakeReplica('1', 8), '2', 0)
    sender.remove(other)
    sender.markDirty(target)
    sender.remove(target)
    expect(next()).toMatchObject({ announced: [], updated: [], ended: [handle], groupCount: 0 })
  })

  it('announces all groups again on a new connection', () => {
    next()
    sender.remove(sender.add(new FakeReplica('1', 8), '2', 0))
    expect(sender.reset()).toEqual([target])
    expect(next()).toMatchObject({ isReset: true, announced: [{ partition: 7 }], ended: [], groupCount: 1 })
  })

  it('returns a group that the peer does not follow and announces it again', () => {
    const first = next()
    expect(sender.handleResponse(responseTo(first, [first.announced[0]!.handle]))).toEqual([target])
    expect(next().announced).toEqual(first.announced)
  })

  it('does not apply an older response to a repeated announcement', () => {
    const first = next()
    const { handle } = first.announced[0]!
    const second = next()
    sender.handleResponse(responseTo(first, [handle]))
    const third = next(300)
    expect(sender.handleResponse(responseTo(second, [handle]))).toEqual([])
    expect(next().announced).toEqual([])
    expect(sender.lastConfirmedMs(target)).toBe(0)
    sender.handleResponse(responseTo(third))
    expect(sender.lastConfirmedMs(target)).toBe(300)
  })

  it('uses the send time of an acknowledged heartbeat as the time of last contact', () => {
    const heartbeat = next(100)
    next(200)
    sender.handleResponse(responseTo(heartbeat))
    expect(sender.lastContactMs).toBe(100)
    expect(sender.lastConfirmedMs(target)).toBe(100)
  })

  it('ignores responses from a previous connection', () => {
    const heartbeat = next(100)
    sender.reset()
    sender.handleResponse(responseTo(heartbeat))
    expect(sender.lastContactMs).toBe(Number.NEGATIVE_INFINITY)
  })

  it('confirms only the ReadIndex requests that preceded the acknowledged heartbeat', () => {
    const heartbeat = next(0, 4)
    expect(sender.ackedReadSequence(target)).toBe(0)
    sender.handleResponse(responseTo(heartbeat))
    expect(sender.ackedReadSequence(target)).toBe(4)
    const later = next(0, 6)
    sender.handleResponse(responseTo(later, [target.handle]))
    expect(sender.ackedReadSequence(target)).toBe(0)
  })

  it("starts over if the peer's set of groups is out of sync", () => {
    const heartbeat = next()
    sender.handleResponse({ ...responseTo(heartbeat), needsReset: true })
    expect(next()).toMatchObject({ isReset: true, announced: [{ partition: 7 }] })
  })

  it('splits the announcements of many groups over several heartbeats', () => {
    for (let index = 0; index < 1_500; index++) sender.add(new FakeReplica('1', index), '2', 0)
    const parts = [next(), next(), next()]
    expect(parts.map(({ announced, groupCount }) => [announced.length, groupCount])).toEqual([
      [1_000, 1_000],
      [501, 1_501],
      [0, 1_501],
    ])
  })

  it('pauses after 20 unacknowledged heartbeats and resumes on a response', () => {
    const heartbeat = next()
    let count = 1
    while (sender.next(0, 0) !== null) count++
    expect(count).toBe(20)
    sender.handleResponse(responseTo(heartbeat))
    expect(sender.next(0, 0)).not.toBeNull()
  })
})
