import type { ManifestHeader } from './repository/manifest.ts'

/** Rules for which backups to retain. A backup is retained if any rule matches it. */
export interface BackupRetentionPolicy {
  /** Number of most recent backups to retain. */
  readonly last: number
  /** Retains all backups that are less than this much older than the newest. */
  readonly withinMs: number
  /**
   * Retains the newest backup of each of the last N hours that have a backup. `daily`, `weekly` and `monthly`
   * work likewise. Periods are in UTC.
   */
  readonly hourly: number
  readonly daily: number
  readonly weekly: number
  readonly monthly: number
}

const DAY_MS = 86_400_000
/** Days from the Unix epoch to the first Monday of 1970. */
const FIRST_MONDAY_DAYS = 4

const PERIODS = {
  hourly: (ms: number) => Math.floor(ms / 3_600_000),
  daily: (ms: number) => Math.floor(ms / DAY_MS),
  weekly: (ms: number) => Math.floor((ms / DAY_MS - FIRST_MONDAY_DAYS) / 7),
  monthly: (ms: number) => new Date(ms).toISOString().slice(0, 7),
} as const

/**
 * Returns the backups that the policy does not retain. The latest backup is always retained, because the next
 * incremental backup builds on it.
 */
export function selectBackupsToPrune(
  headers: readonly ManifestHeader[],
  policy: BackupRetentionPolicy,
  nowMs: number,
): readonly ManifestHeader[] {
  const newestFirst = [...headers].reverse()
  const retained = new Set(newestFirst.slice(0, Math.max(1, policy.last)))
  // Otherwise a local clock that is ahead would delete all recent backups.
  const referenceMs = Math.min(nowMs, newestFirst[0]?.takenAtMs ?? nowMs)
  for (const header of headers) if (referenceMs - header.takenAtMs < policy.withinMs) retained.add(header)
  for (const name of ['hourly', 'daily', 'weekly', 'monthly'] as const) {
    const periods = new Set<number | string>()
    for (const header of newestFirst) {
      const period = PERIODS[name](header.takenAtMs)
      if (periods.has(period) || periods.size >= policy[name]) continue
      periods.add(period)
      retained.add(header)
    }
  }
  return headers.filter((header) => !retained.has(header))
}

/**
 * Returns a time after which the policy retains neither a backup nor an older one, if each period gets a backup. Returns
 * null if that depends on the number of later backups.
 */
export function estimateExpiryMs(
  { takenAtMs }: ManifestHeader,
  policy: BackupRetentionPolicy,
): number | null {
  if (policy.last > 1) return null
  const { withinMs, hourly, daily, weekly, monthly } = policy
  return takenAtMs + Math.max(withinMs, DAY_MS * Math.max(hourly / 24, daily, 7 * weekly, 31 * monthly))
}
