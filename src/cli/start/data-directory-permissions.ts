import { chmodSync, readdirSync, statSync } from 'node:fs'
import type { Logger } from '../../base/logger.ts'
import { JOURNAL_NAME, PROCESSES_NAME, parsePartitionName } from '../../storage/files/file-names.ts'

const OWNER_ONLY_MODE = 0o700
/** File mode bits for users who are neither the owner nor in the file's group. */
const WORLD_PERMISSION_BITS = 0o007
/** File mode bit that is set on shared directories such as /tmp. */
const STICKY_BIT = 0o1000

/**
 * Changes a world-accessible data directory to mode 0700, the mode of a new one, because an operator may
 * have created it with mkdir. Does nothing if the directory holds unrelated data, or if the operator has
 * already restricted it (for example to 0750).
 */
export function restrictDataDirectory(path: string, logger: Logger): void {
  try {
    const { mode, uid } = statSync(path)
    if (
      (mode & WORLD_PERMISSION_BITS) === 0 ||
      (mode & STICKY_BIT) !== 0 ||
      uid !== process.getuid?.() ||
      !hasOnlyBrokerData(path)
    )
      return
    chmodSync(path, OWNER_ONLY_MODE)
    logger.info('changed the data directory permissions to 0700 because other local users had access', {
      path,
    })
  } catch {
    // The directory does not exist yet, or broker startup will report the error.
  }
}

/**
 * Returns whether a directory is empty, or has a Raft journal and no subdirectories other than partition
 * logs.
 */
function hasOnlyBrokerData(path: string): boolean {
  const entries = readdirSync(path, { withFileTypes: true })
  const hasUnrelatedDirectory = entries.some(
    (entry) =>
      entry.isDirectory() &&
      parsePartitionName(entry.name) === null &&
      !entry.name.endsWith('-delete') &&
      entry.name !== PROCESSES_NAME,
  )
  return !hasUnrelatedDirectory && (entries.length === 0 || entries.some(({ name }) => name === JOURNAL_NAME))
}
