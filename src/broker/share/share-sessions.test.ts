import { expect, it } from 'vitest'
import { fixedLimits, MemoryPool } from '../../base/memory-pool.ts'
import { ZERO_UUID } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { ShareCounters } from './share-counters.ts'
import { SESSION_PARTITIONS_MAX, type ShareSession, ShareSessions } from './share-sessions.ts'

const LIMIT_REACHED = { errorCode: ERROR_CODES.SHARE_SESSION_LIMIT_REACHED }

function setUp(capacityBytes = 1e9) {
  const memory = new MemoryPool(fixedLimits(capacityBytes), 50)
  const abandoned: ShareSession[] = []
  const options = { sessionsMax: 2, memory, counters: new ShareCounters() }
  const sessions = new ShareSessions(options, (session) => abandoned.push(session))
  const use = (name: string, epoch: number) =>
    sessions.use('group', 'member', epoch, {
      principal: { name, scope: null },
      onClose: () => () => {},
    }) as ShareSession
  return { sessions, memory, abandoned, use }
}

it('keeps a session after a wrong epoch, and wraps the epoch to 1', () => {
  const { use } = setUp()
  const session = use('alice', 0)
  session.nextEpoch = 2 ** 31 - 1
  expect(use('alice', 1)).toMatchObject({ errorCode: ERROR_CODES.INVALID_SHARE_SESSION_EPOCH })
  expect([use('alice', 2 ** 31 - 1), use('alice', 1)]).toEqual([session, session])
})

it('separates the sessions and locks of principals that use the same member ID', () => {
  const { use } = setUp()
  const session = use('alice', 0)
  for (const epoch of [1, -1])
    expect(use('bob', epoch)).toMatchObject({ errorCode: ERROR_CODES.SHARE_SESSION_NOT_FOUND })
  expect(use('bob', 0).owner).not.toBe(session.owner)
  expect(session.isClosed).toBe(false)
})

it('rejects a new session at the limit, but replaces one without releasing its locks', () => {
  const { use, abandoned } = setUp()
  const { owner } = use('alice', 0)
  use('bob', 0)
  expect([use('carol', 0), use('alice', 0), abandoned]).toMatchObject([LIMIT_REACHED, { owner }, []])
})

it.each([
  [1e9, SESSION_PARTITIONS_MAX + 1],
  [10_000, 20],
])('ends a session that exceeds a limit (%d bytes, %d partitions)', (capacityBytes, length) => {
  const { sessions, use, memory, abandoned } = setUp(capacityBytes)
  const targets = Array.from({ length }, (_, index) => ({
    key: `${index}`,
    topicId: ZERO_UUID,
    index,
    mustReport: true,
  }))
  expect(sessions.update(use('alice', 0), targets, [])).toMatchObject(LIMIT_REACHED)
  expect([abandoned.length, memory.usedBytes]).toEqual([1, 0])
})
