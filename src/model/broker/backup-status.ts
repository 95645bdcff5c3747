/** The interval that is assumed for `millrace backup create`, which cron may run. */
const UNSCHEDULED_INTERVAL_MS = 86_400_000
/** The time for one slow backup, or for a restart of the scheduler. */
const GRACE_MS = 1_800_000

/** The state of the backups in one repository. */
export interface BackupStatus {
  readonly repository: string
  /** The age of the newest complete backup's snapshot, or null if none is known. */
  readonly ageMs: number | null
  /** The `--every` of `backup schedule`, or null after `backup create`. */
  readonly intervalMs: number | null
  readonly isEncrypted: boolean
  /** The number of partitions that are out of date in the newest backup. */
  readonly behindCount: number
}

/** Returns the age above which a repository's last backup counts as old. One missed backup does not reach it. */
export function backupAgeMsMax({ intervalMs }: BackupStatus): number {
  return 2 * (intervalMs ?? UNSCHEDULED_INTERVAL_MS) + GRACE_MS
}

/** Returns whether a repository lacks a complete backup within `backupAgeMsMax`. */
export function isBackupOld(status: BackupStatus): boolean {
  return status.ageMs === null || status.ageMs > backupAgeMsMax(status)
}

/**
 * Returns the repository that the health check and the alerts report, or null if there is none (ADR 138). A schedule
 * comes first, so that a single manual backup does not hide its failure. A current repository comes before an old
 * one, so that a repository that is no longer used raises no alert.
 */
export function mainBackup(all: readonly BackupStatus[]): BackupStatus | null {
  const scheduled = all.filter(({ intervalMs }) => intervalMs !== null)
  const candidates = scheduled.length > 0 ? scheduled : all
  const current = candidates.filter((status) => !isBackupOld(status))
  const ageOf = ({ ageMs }: BackupStatus) => ageMs ?? Number.MAX_SAFE_INTEGER
  return (current.length > 0 ? current : candidates).toSorted((a, b) => ageOf(a) - ageOf(b))[0] ?? null
}
