import type { DeletedTopic, ManifestHeader } from '../../backup/repository/manifest.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import type { Output } from '../common/io/output.ts'
import { formatDuration } from '../common/time-arguments.ts'

const LISTED_NAMES_MAX = 10

/** Converts a backup's metadata to its `--json` output. */
export function backupToJson({ sequence, takenAtMs, clusterId, ...rest }: ManifestHeader) {
  return {
    backup: sequence,
    created_at: new Date(takenAtMs).toISOString(),
    cluster_id: clusterId,
    partitions: rest.partitionCount,
    bytes: rest.byteLength,
    new_bytes: rest.newBytes,
    behind_partitions: rest.behindCount,
    behind: rest.behind,
  }
}

/** Prints the summary of a new backup, and a warning if the backup is partial. */
export async function reportBackup(io: Io, output: Output, head: ManifestHeader): Promise<void> {
  const { sequence, takenAtMs, newBytes, byteLength, partitionCount } = head
  const contents = `${formatBytes(newBytes)} new, ${formatBytes(byteLength)} total, ${formatCount(partitionCount, 'partition')}`
  const createdAt = new Date(takenAtMs).toISOString()
  await output.status(backupToJson(head), `created backup ${sequence} at ${createdAt}: ${contents}`)
  const warning = formatPartialWarning(head)
  if (warning !== null) io.log(warning)
}

/**
 * Lists the partitions that are out of date in a partial backup. Returns an empty string for a complete
 * backup.
 */
export function formatStalePartitions({ behindCount, behind }: ManifestHeader): string {
  const names = behind.slice(0, LISTED_NAMES_MAX)
  return names.join(', ') + (behindCount > names.length ? ` and ${behindCount - names.length} more` : '')
}

/**
 * Returns a warning that names the out-of-date partitions of a partial backup, or null if the backup is
 * complete.
 */
export function formatPartialWarning(head: ManifestHeader): string | null {
  if (head.behindCount === 0) return null
  return `backup ${head.sequence} IS PARTIAL. These partitions were offline or unreadable, so it has only their previously copied records: ${formatStalePartitions(head)}`
}

/** Explains why pruning has kept backups that no `--keep` option selects. Lists the newest deletions. */
export function formatKeptBackups(topics: readonly DeletedTopic[]): string[] {
  const lines = topics
    .slice(-LISTED_NAMES_MAX)
    .map(
      ({ topic, lastBackup, expiryMs }) =>
        `kept backup ${lastBackup} until ${new Date(expiryMs).toISOString()}, because it is the last backup of the deleted tiered topic ${topic}`,
    )
  const otherCount = topics.length - lines.length
  return otherCount === 0
    ? lines
    : [...lines, `also kept the last backups of ${formatCount(otherCount, 'earlier deleted topic')}`]
}

/**
 * Describes the age of the last successful backup. `lastMs` is its Unix time, or null if no backup has
 * succeeded.
 */
export function formatBackupAge(lastMs: number | null, nowMs: number): string {
  return lastMs === null
    ? 'there is no successful backup yet'
    : `the last successful backup is ${formatDuration(Math.max(0, nowMs - lastMs))} old`
}
