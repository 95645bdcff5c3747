import { baseName, JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME } from '../files/file-names.ts'

/**
 * How to recover from a corrupt journal. A cluster member must never get an older copy of the journal or of
 * its data directory: it would vote twice in one term, and would forget records that it has acknowledged.
 */
export const CORRUPT_JOURNAL_ADVICE =
  "in a cluster, replace this broker's disk: start it with an empty --data directory and --join, and never with an older copy of the journal or the directory. Keep this directory, which has the only copy of any unreplicated partition. " +
  'On a single broker, move the raft.* files out of the data directory and start the broker, which rebuilds the journal from the logs'

/** Returns whether an error message already names its repair, which general advice would contradict. */
export function hasRepairAdvice(message: string): boolean {
  return message.includes("'millrace log repair ")
}

/** Returns whether `path` is the Raft journal or one of its snapshots. */
export function isJournalPath(path: string): boolean {
  const name = baseName(path)
  return name.startsWith(JOURNAL_NAME) || name.startsWith(JOURNAL_SNAPSHOT_NAME)
}
