import { baseName, isWalName, parentDirectory } from '../files/file-names.ts'
import { type FileSystem, syncDirectoryStrict, unlinkIfExists, withFile } from '../files/file-system.ts'

/*
 * An empty file `.needs-wal.<salt>` shows that a replay needs `wal.<salt>`. It is created after its first round is durable,
 * and is durably removed before it, so a crash never leaves a marker alone. Neither `wal*` nor `*` matches it in a shell.
 */

const MARKER_PREFIX = '.needs-'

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
