import { expect, it } from 'vitest'
import { isBackupOld, mainBackup } from '../../model/broker/backup-status.ts'
import type { BackupReport } from '../../model/broker/cluster-snapshot.ts'
import { BACKUPS_ENTRY, backupStatuses, withBackupReport } from './backups-entry.ts'
import { entryConfigs } from './cluster-entry.ts'

const HOUR_MS = 3_600_000
const REPORT = {
  repository: 'a',
  snapshotId: 's',
  clusterId: 'c',
  intervalMs: HOUR_MS,
  isEncrypted: true,
  behindCount: 0,
}

type Report = readonly [hour: number, fields?: Partial<BackupReport>]

/** Stores the reports, and returns the main repository with its age in hours. */
function mainAt(hour: number, ...reports: Report[]) {
  let stored: ReturnType<typeof withBackupReport> = null
  for (const [at, fields] of reports)
    stored = withBackupReport(stored, { ...REPORT, takenAtMs: at * HOUR_MS, ...fields }, at * HOUR_MS)
  const clusterState = new Map([[BACKUPS_ENTRY, new Map(entryConfigs(stored!))]])
  const main = mainBackup(backupStatuses({ clusterState }, [], hour * HOUR_MS))!
  return [main.repository, main.ageMs && main.ageMs / HOUR_MS, isBackupOld(main) ? 'old' : 'current']
}

it('a backup is old after two intervals and 30 minutes', () => {
  expect(mainAt(3.5, [1])).toEqual(['a', 2.5, 'current'])
  expect(mainAt(3.75, [1])).toEqual(['a', 2.75, 'old'])
  expect(mainAt(49, [1, { intervalMs: null }])).toEqual(['a', 48, 'current'])
})

it('the age counts from the snapshot of the last complete backup', () => {
  expect(mainAt(5, [5, { takenAtMs: 4 * HOUR_MS }])).toEqual(['a', 1, 'current'])
  expect(mainAt(5, [1], [5, { behindCount: 1 }])).toEqual(['a', 4, 'old'])
  expect(mainAt(5, [5, { behindCount: 1 }])).toEqual(['a', null, 'old'])
})

it('a time in the future hides no old backup', () => {
  expect(mainAt(5, [1, { takenAtMs: 99 * HOUR_MS }])).toEqual(['a', 4, 'old'])
  expect(mainAt(5, [99])).toEqual(['a', null, 'old'])
  expect(mainAt(5, [99], [4])).toEqual(['a', 1, 'current'])
})

it('a manual backup does not hide a failed schedule, but a repository can be retired', () => {
  const manual = { repository: 'b', intervalMs: null }
  expect(mainAt(9, [1], [8, manual])).toEqual(['a', 8, 'old'])
  expect(mainAt(201, [1], [200, manual])).toEqual(['b', 1, 'current'])
  expect(mainAt(9, [1, { intervalMs: 24 * HOUR_MS }], [5, { repository: 'b' }])).toEqual(['a', 8, 'current'])
})

it("a manual backup to a stopped schedule's repository keeps the interval for 7 days", () => {
  const manual = { intervalMs: null }
  expect(mainAt(9, [1], [8, manual])).toEqual(['a', 1, 'current'])
  expect(mainAt(12, [1], [8, manual])).toEqual(['a', 4, 'old'])
  expect(mainAt(204, [1], [100, manual], [200, manual])).toEqual(['a', 4, 'current'])
})

it('stores frequent backups once a minute, and takes the age in between from the broker', () => {
  const stored = withBackupReport(null, { ...REPORT, takenAtMs: 0 }, 0)
  expect(withBackupReport(stored, { ...REPORT, takenAtMs: 50_000 }, 50_000)).toBe(stored)
  const clusterState = new Map([[BACKUPS_ENTRY, new Map(entryConfigs(stored!))]])
  expect(backupStatuses({ clusterState }, [{ repository: 'a', lagMs: 5_000 }], 55_000)).toMatchObject([
    { ageMs: 5_000 },
  ])
})
