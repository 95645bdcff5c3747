import { beforeEach, describe, expect, it } from 'vitest'
import { FakeReplica } from '../../../test/support/fake-replica.ts'
import type { Beat, BeatReply } from './beat.ts'
import { BeatSender, type Enrolment } from './beat-sender.ts'

const answerTo = (beat: Beat, left: readonly number[] = []): BeatReply => ({
  sequence: beat.sequence,
  left,
  isLost: false,
})

describe('the heartbeats to a peer', () => {
  let sender: BeatSender
  let replica: FakeReplica
  let enrolment: Enrolment
  const next = (nowMs = 0, questions = 0): Beat => sender.next(nowMs, questions)!

  beforeEach(() => {
    sender = new BeatSender()
    replica = new FakeReplica('1', 7)
    replica.lead()
    enrolment = sender.enrol(replica, '2', 0)
  })

  it('say a group in full once, and then nothing of it', () => {
    const first = next()
    expect(first.said).toMatchObject([{ partition: 7, from: '1', to: '2', term: 1, commit: { offset: 0 } }])
    expect(first.isFirst).toBe(true)
    expect(next()).toMatchObject({ isFirst: false, said: [], moved: [], ended: [], count: 1 })
  })

  it('say where a commit is by now, however often it has moved', () => {
    const { number } = next().said[0]!
    for (const offset of [3, 5, 9]) {
      replica.commitTo(offset)
      sender.committed(enrolment)
    }
    expect(next().moved).toEqual([{ number, commit: { term: 1, minor: 0, offset: 9 }, startOffset: 0 }])
    expect(next().moved).toEqual([])
  })

  it('spread the commits of very many groups over several heartbeats', () => {
    const all = Array.from({ length: 10_500 }, () => sender.enrol(replica, '2', 0))
    while (sender.hasMore) next()
    for (const one of all) sender.committed(one)
    expect([next().moved.length, next().moved.length]).toEqual([10_000, 500])
  })

  it('say that a group has ended if the peer knows of it', () => {
    const { number } = next().said[0]!
    const other = sender.enrol(new FakeReplica('1', 8), '2', 0)
    sender.end(other)
    sender.committed(enrolment)
    sender.end(enrolment)
    expect(next()).toMatchObject({ said: [], moved: [], ended: [number], count: 0 })
  })

  it('say everything anew on a new connection', () => {
    next()
    sender.end(sender.enrol(new FakeReplica('1', 8), '2', 0))
    expect(sender.connected()).toEqual([enrolment])
    expect(next()).toMatchObject({ isFirst: true, said: [{ partition: 7 }], ended: [], count: 1 })
  })

  it('say a group again that does not follow, and tell who it is', () => {
    const first = next()
    expect(sender.answered(answerTo(first, [first.said[0]!.number]))).toEqual([enrolment])
    expect(next().said).toEqual(first.said)
  })

  it('do not take an older answer for one to what was said again', () => {
    const first = next()
    const { number } = first.said[0]!
    const second = next()
    sender.answered(answerTo(first, [number]))
    const third = next(300)
    expect(sender.answered(answerTo(second, [number]))).toEqual([])
    expect(next().said).toEqual([])
    expect(sender.followedMs(enrolment)).toBe(0)
    sender.answered(answerTo(third))
    expect(sender.followedMs(enrolment)).toBe(300)
  })

  it('count as heard when they were sent, not when they were answered', () => {
    const beat = next(100)
    next(200)
    sender.answered(answerTo(beat))
    expect(sender.heardMs).toBe(100)
    expect(sender.followedMs(enrolment)).toBe(100)
  })

  it('ignore answers that came on an older connection', () => {
    const beat = next(100)
    sender.connected()
    sender.answered(answerTo(beat))
    expect(sender.heardMs).toBe(Number.NEGATIVE_INFINITY)
  })

  it('prove only what was asked before they were sent', () => {
    const beat = next(0, 4)
    expect(sender.provenQuestions(enrolment)).toBe(0)
    sender.answered(answerTo(beat))
    expect(sender.provenQuestions(enrolment)).toBe(4)
    const later = next(0, 6)
    sender.answered(answerTo(later, [enrolment.number]))
    expect(sender.provenQuestions(enrolment)).toBe(0)
  })

  it('begin anew where the peer knows of other groups', () => {
    const beat = next()
    sender.answered({ ...answerTo(beat), isLost: true })
    expect(next()).toMatchObject({ isFirst: true, said: [{ partition: 7 }] })
  })

  it('say very many groups one part after the other', () => {
    for (let index = 0; index < 1_500; index++) sender.enrol(new FakeReplica('1', index), '2', 0)
    const parts = [next(), next(), next()]
    expect(parts.map(({ said, count }) => [said.length, count])).toEqual([
      [1_000, 1_000],
      [501, 1_501],
      [0, 1_501],
    ])
  })

  it('cease while a peer answers none of many, and go on when it does', () => {
    const beat = next()
    let count = 1
    while (sender.next(0, 0) !== null) count++
    expect(count).toBe(20)
    sender.answered(answerTo(beat))
    expect(sender.next(0, 0)).not.toBeNull()
  })
})
