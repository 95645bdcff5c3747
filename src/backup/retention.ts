import type { BackupManifest, DeletedTopic, ManifestHeader } from './repository/manifest.ts'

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
  /** If true, the last backup of a deleted tiered topic is not retained for `remote.delete.delay.ms`. */
  readonly dropsDeletedTopics?: boolean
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
 * Returns the backups that no rule of the policy selects. The latest backup is always retained, because the next
 * incremental backup builds on it. `planPrune` also retains backups for deleted topics.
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

/** Returns the deleted topics whose last backup must be retained. `newest` is the repository's newest backup. */
export function topicsWithinDelay(
  { deletedTopics = [], takenAtMs }: BackupManifest,
  policy: BackupRetentionPolicy,
  nowMs: number,
): readonly DeletedTopic[] {
  // One clock that is ahead must not end the delay early.
  const referenceMs = Math.min(nowMs, takenAtMs)
  return policy.dropsDeletedTopics ? [] : deletedTopics.filter(({ expiryMs }) => referenceMs < expiryMs)
}

/**
 * Returns a time after which pruning retains none of the backups in `older`, if each period gets a backup. Returns
 * null if that depends on the number of later backups.
 */
export function estimateExpiryMs(
  older: readonly ManifestHeader[],
  newest: BackupManifest,
  policy: BackupRetentionPolicy,
): number | null {
  if (policy.last > 1) return null
  const { withinMs, hourly, daily, weekly, monthly } = policy
  const durationMs = Math.max(withinMs, DAY_MS * Math.max(hourly / 24, daily, 7 * weekly, 31 * monthly))
  const sequences = new Set<number | null>(older.map(({ sequence }) => sequence))
  return [
    ...older.map(({ takenAtMs }) => takenAtMs + durationMs),
    ...topicsWithinDelay(newest, policy, 0).flatMap(({ lastBackup, expiryMs }) =>
      sequences.has(lastBackup) ? expiryMs : [],
    ),
  ].reduce((a, b) => Math.max(a, b), 0)
}
