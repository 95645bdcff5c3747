import { baseName, isWalName, parentDirectory } from '../files/file-names.ts'
import { type FileSystem, syncDirectoryStrict, unlinkIfExists, withFile } from '../files/file-system.ts'
import type { Journal } from '../journal/journal.ts'

/*
 * An empty file `.needs-wal.<salt>` shows that a replay needs `wal.<salt>`. It is created after its first round is durable,
 * and is durably removed before it, so a crash never leaves a marker alone. Neither `wal*` nor `*` matches it in a shell.
 */

const MARKER_PREFIX = '.needs-'
const LOSS_MARKER_NAME = '.lost-records'

function markerPath(walPath: string): string {
  return `${parentDirectory(walPath)}/${MARKER_PREFIX}${baseName(walPath)}`
}

/** Returns the paths of the WAL files that have a marker, whether they exist or not. */
export async function listNeededWalFiles(fileSystem: FileSystem, directory: string): Promise<string[]> {
  return (await fileSystem.list(directory))
    .flatMap((name) => (name.startsWith(MARKER_PREFIX) ? name.slice(MARKER_PREFIX.length) : []))
    .filter(isWalName)
    .map((name) => `${directory}/${name}`)
}

/** Durably marks a WAL file as needed. The file's name must be durable. */
export async function createWalMarker(fileSystem: FileSystem, walPath: string): Promise<void> {
  await withFile(fileSystem, markerPath(walPath), 'append-or-create', async () => {})
  await syncDirectoryStrict(fileSystem, parentDirectory(walPath))
}

/** Durably removes the marker of a WAL file. Syncs even if there is none, because a killed process may not have. */
export async function removeWalMarker(fileSystem: FileSystem, walPath: string): Promise<void> {
  await unlinkIfExists(fileSystem, markerPath(walPath))
  await syncDirectoryStrict(fileSystem, parentDirectory(walPath))
}

/**
 * Durably records that any log of a data directory may have lost its last records, and with them the last fencing tokens
 * and IDs that it issued. Call it before the records are given up. It is a file, because the journal may be lost too.
 */
export async function createLossMarker(fileSystem: FileSystem, directory: string): Promise<void> {
  await withFile(fileSystem, `${directory}/${LOSS_MARKER_NAME}`, 'append-or-create', async () => {})
  await syncDirectoryStrict(fileSystem, directory)
}

/** Skips Raft terms in all logs after `createLossMarker`, so that no ID repeats (ADR 33). The journal must list all logs. */
export async function skipTermsAfterLoss(
  fileSystem: FileSystem,
  journal: Journal,
  directory: string,
): Promise<void> {
  const path = `${directory}/${LOSS_MARKER_NAME}`
  if ((await fileSystem.stat(path)) === null) return
  for (const { ref } of journal.groups.values()) journal.skipTerms(ref)
  await journal.durable(journal.lastLsn)
  await fileSystem.unlink(path)
  await fileSystem.syncDirectory(directory)
}
