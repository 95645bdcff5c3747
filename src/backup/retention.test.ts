import { expect, it } from 'vitest'
import { type BackupRetentionPolicy, selectBackupsToPrune } from './retention.ts'

const NONE: BackupRetentionPolicy = { last: 0, withinMs: 0, hourly: 0, daily: 0, weekly: 0, monthly: 0 }
const HOUR_MS = 3_600_000
/** The current time in the backup retention tests, a Thursday. */
const NOW_MS = Date.parse('2026-12-24T12:00:00Z')

/**
 * Applies `policy` to 100 days of half-hourly backups. Returns the times of the retained ones, newest first.
 */
function retained(policy: Partial<BackupRetentionPolicy>, nowMs = NOW_MS): string[] {
  const heads = Array.from({ length: 4_800 }, (_, index) => ({
    sequence: index + 1,
    clusterId: 'c',
    repositoryId: 'r',
    featureLevel: 1,
    partitionCount: 1,
    byteLength: 1,
    newBytes: 1,
    behindCount: 0,
    behind: [],
    takenAtMs: NOW_MS - (4_799 - index) * (HOUR_MS / 2),
  }))
  const expired = new Set(selectBackupsToPrune(heads, { ...NONE, ...policy }, nowMs))
  return heads
    .filter((head) => !expired.has(head))
    .map(({ takenAtMs }) => new Date(takenAtMs).toISOString().slice(5, 16))
    .reverse()
}

it('keeps the last backup of each hour, day, week or month, and always the newest', () => {
  expect(retained({})).toEqual(['12-24T12:00'])
  expect(retained({ last: 2 })).toEqual(['12-24T12:00', '12-24T11:30'])
  expect(retained({ withinMs: HOUR_MS })).toEqual(['12-24T12:00', '12-24T11:30'])
  expect(retained({ hourly: 3 })).toEqual(['12-24T12:00', '12-24T11:30', '12-24T10:30'])
  expect(retained({ daily: 3 })).toEqual(['12-24T12:00', '12-23T23:30', '12-22T23:30'])
  expect(retained({ weekly: 3 })).toEqual(['12-24T12:00', '12-20T23:30', '12-13T23:30'])
  expect(retained({ monthly: 3 })).toEqual(['12-24T12:00', '11-30T23:30', '10-31T23:30'])
  expect(retained({ hourly: 2, daily: 2 })).toEqual(['12-24T12:00', '12-24T11:30', '12-23T23:30'])
})

it('deletes nothing early if the local clock is ahead', () => {
  expect(retained({ withinMs: HOUR_MS }, NOW_MS + 1000 * HOUR_MS)).toEqual(['12-24T12:00', '12-24T11:30'])
})
