import {
  booleanValue,
  boundedString,
  type Infer,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
} from '../../base/peer-schemas.ts'
import type { BackupStatus } from '../../model/broker/backup-status.ts'
import type { BackupReport, RepositoryLag } from '../../model/broker/cluster-snapshot.ts'
import { ClusterEntryType, type ClusterState } from './cluster-entry.ts'

/** The entry of `MetadataImage.clusterState` with the last backup of each repository. A restore drops it. */
export const BACKUPS_ENTRY = 'backups'

const REPOSITORIES_MAX = 16
/** Each write is new data for the next backup, so frequent backups are not all stored. */
const STORE_INTERVAL_MS = 60_000
/** A report removes the repositories that have had none for this long. */
const UNUSED_MS_MAX = 7 * 86_400_000

const isRepository = objectOf({
  repository: boundedString(1_000),
  /** The cluster time of the last report, or of the last scheduled one if there is an interval. */
  reportedMs: integerInRange(0),
  /** The cluster time of the newest complete backup's snapshot. */
  takenAtMs: nullOr(integerInRange(0)),
  intervalMs: nullOr(integerInRange(0)),
  isEncrypted: booleanValue,
  behindCount: integerInRange(0),
})
const isBackups = objectOf({ repositories: listOf(isRepository, REPOSITORIES_MAX) })
type StoredBackups = Infer<typeof isBackups>

export const BACKUPS = new ClusterEntryType<StoredBackups>({
  name: BACKUPS_ENTRY,
  label: 'list of backups',
  parse: (json) => (isBackups(json) ? json : null),
})

/** Returns the stored backups after a report, or `stored` itself if the report adds too little to write it. */
export function withBackupReport(
  stored: StoredBackups | null,
  report: BackupReport,
  nowMs: number,
): StoredBackups | null {
  const { repository, isEncrypted, behindCount } = report
  const all = stored?.repositories ?? []
  const last = all.find((each) => each.repository === repository)
  const isSame =
    last?.intervalMs === report.intervalMs &&
    last.isEncrypted === isEncrypted &&
    last.behindCount === behindCount
  if (isSame && Math.abs(nowMs - last.reportedMs) < STORE_INTERVAL_MS) return stored
  const takenAtMs = behindCount === 0 ? Math.min(report.takenAtMs, nowMs) : (last?.takenAtMs ?? null)
  const used = all.filter((each) => nowMs - each.reportedMs < UNUSED_MS_MAX)
  const others = used.filter((each) => each !== last)
  // A manual backup must not hide that the repository's schedule has stopped.
  const keepsSchedule = report.intervalMs === null && last?.intervalMs != null && used.includes(last)
  const { intervalMs, reportedMs } = keepsSchedule ? last : { ...report, reportedMs: nowMs }
  const next = { repository, reportedMs, takenAtMs, intervalMs, isEncrypted, behindCount }
  return { repositories: [...others, next].slice(-REPOSITORIES_MAX) }
}

/**
 * Returns the state of each stored repository, sorted by name. An invalid entry counts as no backup.
 * @param lags this broker's own measurements, which also cover the backups that were not stored
 */
export function backupStatuses(
  image: ClusterState,
  lags: readonly RepositoryLag[],
  nowMs: number,
): BackupStatus[] {
  const stored = BACKUPS.isInvalid(image, BACKUPS_ENTRY) ? null : BACKUPS.read(image, BACKUPS_ENTRY)
  const statuses = (stored?.repositories ?? []).map(
    ({ repository, takenAtMs, intervalMs, isEncrypted, behindCount }) => {
      const ages = [lags.find((lag) => lag.repository === repository)?.lagMs ?? null]
      // A time far in the future came from a wrong clock, and says nothing about the age.
      if (takenAtMs !== null && takenAtMs < nowMs + STORE_INTERVAL_MS)
        ages.push(Math.max(0, nowMs - takenAtMs))
      const known = ages.filter((ageMs) => ageMs !== null)
      const ageMs = known.length === 0 ? null : Math.ceil(Math.min(...known))
      return { repository, ageMs, intervalMs, isEncrypted, behindCount }
    },
  )
  return statuses.sort((a, b) => (a.repository < b.repository ? -1 : 1))
}
