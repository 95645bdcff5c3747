import type { BackupHead } from '../src/backup/repository/manifest.ts'
import { formatBytes } from './progress.ts'
import { formatDuration } from './time.ts'

const NAMED_MAX = 10

/** Formats a count with a regular noun: "1 backup", "2 backups". */
export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** A backup as `--json` shows it. */
export function shownBackup({ sequence, takenAtMs, clusterId, ...rest }: BackupHead): object {
  return {
    backup: sequence,
    createdAt: new Date(takenAtMs).toISOString(),
    clusterId,
    partitions: rest.partitionCount,
    bytes: rest.byteLength,
    newBytes: rest.newBytes,
    behindPartitions: rest.behindCount,
    behind: rest.behind,
  }
}

/** A backup in a line for the reader. */
export function toldBackup({
  sequence,
  takenAtMs,
  newBytes,
  byteLength,
  partitionCount,
}: BackupHead): string {
  const at = new Date(takenAtMs).toISOString()
  return `created backup ${sequence} at ${at}: ${formatBytes(newBytes)} new, ${formatBytes(byteLength)} total, ${countText(partitionCount, 'partition')}`
}

/** The partitions in which a backup is behind the cluster, by name; empty: there are none. */
export function behindNames({ behindCount, behind }: BackupHead): string {
  const named = behind.slice(0, NAMED_MAX)
  return named.join(', ') + (behindCount > named.length ? ` and ${behindCount - named.length} more` : '')
}

/** Tells in a line that a backup is behind the cluster in some partitions; null: it is not. */
export function toldBehind(head: BackupHead): string | null {
  if (head.behindCount === 0) return null
  return `backup ${head.sequence} IS PARTIAL. These partitions were offline or unreadable, so it has only their previously copied records: ${behindNames(head)}`
}

/** How old the last good backup is, for who waits for the next. */
export function ageOf(lastMs: number | null, nowMs: number): string {
  return lastMs === null
    ? 'there is no successful backup yet'
    : `the last successful backup is ${formatDuration(Math.max(0, nowMs - lastMs))} old`
}
