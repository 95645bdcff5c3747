import { describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
} from '../../../protocol/generated/produce-fetch.ts'
import { type FetchPlan, FetchSessions } from './fetch-sessions.ts'

type Request = RequestOf<'Fetch'>

function request(
  sessionId: number,
  sessionEpoch: number,
  partitions: number[],
  forgotten: number[] = [],
  name = 't',
): Request {
  const topic = { topic: name, topicId: ZERO_UUID }
  return {
    ...defaultFetchRequest(),
    sessionId,
    sessionEpoch,
    topics: [
      {
        ...topic,
        partitions: partitions.map((partition) => ({ ...defaultFetchRequestTopicPartition(), partition })),
      },
    ],
    forgottenTopicsData: forgotten.length > 0 ? [{ ...topic, partitions: forgotten }] : [],
  }
}

type Planned = Extract<FetchPlan, { targets: unknown }>

function planned(plan: FetchPlan): Planned {
  if (plan.errorCode !== 0) throw new Error(`fetch rejected with error ${plan.errorCode}`)
  return plan as Planned
}

function indexes(plan: FetchPlan): number[] {
  return [...planned(plan).targets.values()].map((target) => target.index)
}

describe('FetchSessions', () => {
  it('E8: treats epoch -1 as a sessionless full fetch', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const plan = planned(sessions.plan(request(0, -1, [0, 1]), 11))
    expect(plan.session).toBeNull()
    expect(plan.isIncremental).toBe(false)
    expect(sessions.count).toBe(0)
  })

  it('E8: opens a session at epoch 0 and updates its partitions incrementally', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session } = planned(sessions.plan(request(0, 0, [0, 1]), 11))
    expect(session!.id).toBeGreaterThan(0)
    const next = sessions.plan(request(session!.id, 1, [2], [0]), 11)
    expect(planned(next).isIncremental).toBe(true)
    expect(indexes(next)).toEqual([1, 2])
  })

  it('frees only what it charged when a partition is forgotten under a longer topic name', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session } = planned(sessions.plan(request(0, 0, [0]), 12))
    const { memoryBytes } = sessions
    sessions.plan(request(session!.id, 1, [1], [], 't'.repeat(250)), 12)
    sessions.plan(request(session!.id, 2, [], [1], 't'.repeat(30_000)), 12)
    expect(sessions.memoryBytes).toBe(memoryBytes)
  })

  it('does not let another user advance or close a session', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session } = planned(sessions.plan(request(0, 0, [0]), 12, 'alice'))
    for (const epoch of [1, -1]) sessions.plan(request(session!.id, epoch, []), 12, 'bob')
    expect(indexes(sessions.plan(request(session!.id, 1, []), 12, 'alice'))).toEqual([0])
  })

  it('E8: rejects an unknown session, a wrong epoch, and a switch from topic names to ids', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session } = planned(sessions.plan(request(0, 0, [0]), 12))
    expect(sessions.plan(request(session!.id + 1, 1, []), 12).errorCode).toBe(
      ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND,
    )
    expect(sessions.plan(request(session!.id, 5, []), 12).errorCode).toBe(
      ERROR_CODES.INVALID_FETCH_SESSION_EPOCH,
    )
    expect(sessions.plan(request(session!.id, 1, []), 13).errorCode).toBe(
      ERROR_CODES.FETCH_SESSION_TOPIC_ID_ERROR,
    )
  })

  it('E8: the epoch wraps to 1', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session } = planned(sessions.plan(request(0, 0, [0]), 11))
    session!.epoch = 0x7fffffff
    expect(sessions.plan(request(session!.id, 0x7fffffff, []), 11).errorCode).toBe(0)
    expect(session!.epoch).toBe(1)
  })

  it('E8: opens no session if the cache is full, unless it can evict an idle one', () => {
    const environment = new ManualEnvironment()
    const sessions = new FetchSessions(environment, 1, { evictionMs: 120_000 })
    const first = planned(sessions.plan(request(0, 0, [0]), 11)).session!
    expect(planned(sessions.plan(request(0, 0, [0]), 11)).session).toBeNull()
    environment.advance(120_000)
    expect(planned(sessions.plan(request(0, 0, [0]), 11)).session).not.toBeNull()
    expect(sessions.plan(request(first.id, 1, []), 11).errorCode).toBe(ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND)
  })

  it('closes a session that has no partitions left', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session } = planned(sessions.plan(request(0, 0, [0]), 11))
    expect(planned(sessions.plan(request(session!.id, 1, [], [0]), 11)).session).toBeNull()
    expect(sessions.count).toBe(0)
  })

  it('moves a partition that returned records to the end of the order', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session, targets } = planned(sessions.plan(request(0, 0, [0, 1, 2]), 11))
    FetchSessions.moveToBack(session!, [...targets.values()][0]!)
    expect(indexes(sessions.plan(request(session!.id, 1, []), 11))).toEqual([1, 2, 0])
  })

  it('falls back to a sessionless fetch at the memory limit', () => {
    const sessions = new FetchSessions(new ManualEnvironment(), 1000, { memoryBytesMax: 4_000 })
    expect(planned(sessions.plan(request(0, 0, [0, 1, 2, 3]), 11)).session).not.toBeNull()
    const bytesBefore = sessions.memoryBytes
    const overLimit = planned(sessions.plan(request(0, 0, [0, 1, 2, 3, 4, 5, 6, 7]), 11))
    expect(overLimit.session).toBeNull()
    expect(overLimit.targets.size).toBe(8)
    expect(sessions.memoryBytes).toBe(bytesBefore)
  })

  it('closes a session that outgrows the memory limit and releases its memory', () => {
    const sessions = new FetchSessions(new ManualEnvironment(), 1000, { memoryBytesMax: 4_000 })
    const { session } = planned(sessions.plan(request(0, 0, [0]), 11))
    const many = Array.from({ length: 20 }, (_, index) => index)
    const rejected = sessions.plan(request(session!.id, 1, many), 11)
    expect(rejected.errorCode).toBe(ERROR_CODES.FETCH_SESSION_ID_NOT_FOUND)
    expect([sessions.count, sessions.memoryBytes]).toEqual([0, 0])
  })

  it('releases the memory of removed partitions and of an empty session', () => {
    const sessions = new FetchSessions(new ManualEnvironment())
    const { session } = planned(sessions.plan(request(0, 0, [0, 1]), 11))
    const bothBytes = sessions.memoryBytes
    sessions.plan(request(session!.id, 1, [], [1]), 11)
    expect(sessions.memoryBytes).toBeLessThan(bothBytes)
    sessions.plan(request(session!.id, 2, [], [0]), 11)
    expect([sessions.count, sessions.memoryBytes]).toEqual([0, 0])
  })

  it('evicts idle sessions at the memory limit', () => {
    const environment = new ManualEnvironment()
    const sessions = new FetchSessions(environment, 1000, { memoryBytesMax: 2_000 })
    sessions.plan(request(0, 0, [0]), 11)
    sessions.plan(request(0, 0, [1]), 11)
    environment.advance(120_000)
    expect(planned(sessions.plan(request(0, 0, [0, 1, 2, 3]), 11)).session).not.toBeNull()
    expect(sessions.count).toBe(1)
  })
})
