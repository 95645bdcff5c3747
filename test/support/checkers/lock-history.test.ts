import { describe, expect, it } from 'vitest'
import { findLockViolation, type LockOperation } from './lock-history.ts'

type Interval = readonly [sentMs: number, answeredMs: number | null]

const at = ([sentMs, completedMs]: Interval) => ({ sentMs, completedMs })
const acquired = (interval: Interval, token: number | null, id = `${token}`): LockOperation => ({
  kind: 'given',
  id,
  token,
  ...at(interval),
})
const busy = (interval: Interval, token: number, id = `${token}`): LockOperation => ({
  kind: 'busy',
  holder: { id, token },
  ...at(interval),
})
const operation = (
  kind: 'renewed' | 'released' | 'lost',
  interval: Interval,
  token: number,
): LockOperation => ({
  kind,
  token,
  ...at(interval),
})

describe('lock linearizability checker', () => {
  it.each<[string, readonly LockOperation[]]>([
    [
      'consecutive holders',
      [acquired([0, 10], 1), operation('released', [20, 30], 1), acquired([40, 50], 2)],
    ],
    [
      'a waiter that acquires during a release',
      [acquired([0, 10], 1), acquired([5, 50], 2), operation('released', [20, 60], 1)],
    ],
    [
      'a lease that expires without renewal',
      [acquired([0, 10], 1), acquired([20, 110], 2), operation('lost', [120, 130], 1)],
    ],
    [
      'a lease that outlasts its TTL',
      [acquired([0, 10], 1), busy([500, 510], 1), operation('renewed', [520, 530], 1)],
    ],
    [
      'a release without a response',
      [acquired([0, 10], 1), operation('released', [20, null], 1), acquired([30, 40], 2)],
    ],
    [
      'a grant without a response',
      [acquired([0, null], null, 'a'), busy([20, 30], 1, 'a'), acquired([40, 150], 2)],
    ],
    [
      'an unacknowledged grant that is revoked early',
      [acquired([0, null], null, 'a'), busy([20, 30], 1, 'a'), acquired([40, 50], 2)],
    ],
    [
      'a grant that expires before its response arrives',
      [acquired([0, 300], 3, 'a'), busy([20, 30], 1, 'a'), acquired([40, 150], 2)],
    ],
  ])('accepts %s', (_name, history) => {
    expect(findLockViolation(history, 100)).toBeNull()
  })

  it.each<[string, readonly LockOperation[]]>([
    ['two holders', [acquired([0, 10], 1), acquired([20, 30], 2)]],
    [
      'a lock that is lost although it was renewed',
      [acquired([0, 10], 1), operation('renewed', [90, 95], 1), acquired([20, 150], 2)],
    ],
    ['a lease that is reported lost before its TTL', [acquired([0, 10], 1), operation('lost', [20, 30], 1)]],
    ['a reused token', [acquired([0, 10], 1), operation('released', [20, 30], 1), acquired([40, 50], 1)]],
    ['a decreasing token', [acquired([0, 10], 2), operation('released', [20, 30], 2), acquired([40, 50], 1)]],
    [
      'a holder that is reported after its release',
      [acquired([0, 10], 1), operation('released', [20, 30], 1), busy([40, 50], 1)],
    ],
    [
      'a renewal after another client acquired the lock',
      [acquired([0, 10], 1), acquired([20, 110], 2), operation('renewed', [120, 130], 1)],
    ],
    ['a holder that never requested the lock', [busy([0, 10], 7)]],
  ])('rejects %s', (_name, history) => {
    expect(findLockViolation(history, 100)).toContain('not linearizable')
  })
})
