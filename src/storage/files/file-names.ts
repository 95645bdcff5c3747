import type { Uuid } from '../../base/uuid.ts'

/**
 * File names in a data directory. They follow Kafka's conventions so that Kafka's tools work on the
 * directory.
 */

/**
 * The Raft journal file, which stores each partition's term, vote, term marks and log start offset. The
 * journal and its snapshot are specific to Millrace.
 */
export const JOURNAL_NAME = 'raft.journal'
export const JOURNAL_SNAPSHOT_NAME = 'raft.snapshot'
/** The temporary file that far-future timers are spilled to. It is unlinked right after it is created. */
export const TIMER_SPILL_FILE_NAME = '.timer-spill'

/** The file that stores the last time that the broker knew. See `ClockFile`. */
export const CLOCK_FILE_NAME = '.clock'

/** The placeholder file that reserves emergency disk space. See `DiskSpaceMonitor`. */
export const RESERVE_FILE_NAME = '.reserve'

/** The folder with the data directories of the other processes that `millrace start --processes` runs. */
export const PROCESSES_NAME = 'processes'
/** The file with the number of processes that last ran. It is outside their folder, so it outlasts a failed mount. */
export const PROCESS_COUNT_NAME = 'process-count'

/** The file that a process locks while it uses a data directory. */
export const LOCK_NAME = '.lock'
/** The folder with the files that undo a migration. It has records of internal topics, and finalization removes it. */
export const ROLLBACK_NAME = 'before-migration'

export const DELETED_SUFFIX = '.deleted'
export const SNAPSHOT_SUFFIX = '.snapshot'
/** The suffix of a segment file that compaction is still writing. */
export const CLEANED_SUFFIX = '.cleaned'
/** The suffix of a finished segment file that is about to replace existing segments. */
export const SWAP_SUFFIX = '.swap'
/** The suffix of a segment file that a repair is still writing. Startup deletes leftover files. */
export const REPAIR_TEMP_SUFFIX = '.repaired.tmp'

/** Formats an offset for a file name, zero-padded to 20 digits. */
export function formatFileOffset(offset: number): string {
  return String(offset).padStart(20, '0')
}

/**
 * Returns the offset in a file name of the form `<20 digits><suffix>`, or null if the name does not match.
 */
export function parseFileOffset(name: string, suffix: string): number | null {
  if (!name.endsWith(suffix)) return null
  const digits = name.slice(0, name.length - suffix.length)
  return /^\d{20}$/.test(digits) ? Number(digits) : null
}

/** Returns whether the topic name starts with `__`. Such internal topics may use the reserved disk space. */
export function hasInternalTopicPrefix(topic: string): boolean {
  return topic.startsWith('__')
}

/** Returns the name of a partition's directory: `<topic>-<partition>`. */
export function partitionName(topic: string, partition: number): string {
  return `${topic}-${partition}`
}

/**
 * Parses a `<topic>-<partition>` directory name. Returns null for any other name, including that of a deleted
 * partition.
 */
export function parsePartitionName(name: string): { topic: string; partition: number } | null {
  const match = /^([a-zA-Z0-9._-]{1,249})-(\d{1,10})$/.exec(name)
  return match === null ? null : { topic: match[1]!, partition: Number(match[2]) }
}

/** Returns the name that a deleted partition's directory has until it is removed from disk. */
export function deletedPartitionName(topic: string, partition: number, uniqueId: string): string {
  const suffix = `-${partition}.${uniqueId}-delete`
  return `${topic.slice(0, 255 - suffix.length)}${suffix}`
}

/** Returns the first half of a topic ID in hex. The `uniqueId` of the topic's deleted partitions starts with it. */
export function topicTagOf(topicId: Uuid): string {
  return Buffer.from(topicId, 'latin1').toString('hex', 0, 8)
}

/** Returns the `topicTagOf` in the name of a deleted partition's directory, or null for any other name. */
export function deletedTopicTagOf(name: string): string | null {
  return /\.([0-9a-f]{16})[0-9a-f]{16}-delete$/.exec(name)?.[1] ?? null
}

/** Returns whether `name` is this partition's directory after it was renamed for deletion. */
export function isDeletedPartitionName(name: string, topic: string, partition: number): boolean {
  const match = /\.([0-9a-f]{32})-delete$/.exec(name)
  return match !== null && name === deletedPartitionName(topic, partition, match[1]!)
}

/** Returns the parent of `path`, ignoring trailing slashes. The parent of a bare name is `.`. */
export function parentDirectory(path: string): string {
  const slashIndex = path.replace(/\/+$/, '').lastIndexOf('/')
  return slashIndex < 0 ? '.' : path.slice(0, Math.max(1, slashIndex))
}

/** Returns the last component of a path. */
export function baseName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

/** The last known addresses of the other brokers. Only a member of a cluster has this file. */
export const ADDRESS_BOOK_NAME = 'peer-addresses.json'

export const PARTITION_METADATA_NAME = 'partition.metadata'

/** The start of the name of a write-ahead log file in a data directory. */
export const WAL_PREFIX = 'wal.'

export function isWalName(name: string): boolean {
  return /^wal\.([0-9a-f]{32}|held\.\d+)$/.test(name)
}
