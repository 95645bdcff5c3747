import { parentDirectory } from '../files/file-names.ts'
import { type FileSystem, readFileIfExists, replaceFileAtomically } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/**
 * The marker file that exists in a data directory from the start of a backup restore until it completes. It
 * holds the progress of the restore.
 */
const MARKER_NAME = 'restore-unfinished'
/** A new file system has `lost+found`, and an operator can copy the secrets key before the restore. */
const NAMES_IN_EMPTY_DIRECTORY = ['lost+found', 'secrets.key', `${MARKER_NAME}.tmp`]

/**
 * Marks a data directory as being restored, so that no broker starts on it. Creates the directory if needed.
 * @throws StorageError `exists` if the directory is not empty.
 */
export async function createRestoreMarker(
  fileSystem: FileSystem,
  path: string,
  content: Buffer,
): Promise<void> {
  await fileSystem.makeDirectory(path)
  await fileSystem.syncDirectory(parentDirectory(path))
  const names = (await fileSystem.list(path)).filter((name) => !NAMES_IN_EMPTY_DIRECTORY.includes(name))
  if (names.includes(MARKER_NAME)) throw unfinishedRestoreError(path)
  if (names.length > 0)
    throw new StorageError(
      'exists',
      path,
      `the directory is not empty (found ${names[0]}): restore into an empty directory`,
    )
  await writeRestoreMarker(fileSystem, path, content)
}

export function writeRestoreMarker(fileSystem: FileSystem, path: string, content: Buffer): Promise<void> {
  return replaceFileAtomically(fileSystem, path, MARKER_NAME, content)
}

/** Returns the content of the marker, or null if no restore into the directory is unfinished. */
export function readRestoreMarker(fileSystem: FileSystem, path: string): Promise<Buffer | null> {
  return readFileIfExists(fileSystem, `${path}/${MARKER_NAME}`)
}

/** Marks a backup restore as complete. All restored data must already be durable. */
export async function removeRestoreMarker(fileSystem: FileSystem, path: string): Promise<void> {
  await fileSystem.unlink(`${path}/${MARKER_NAME}`)
  await fileSystem.syncDirectory(path)
}

/** @throws StorageError `exists` if this directory is a standby, or a restore into it was interrupted. */
export async function throwIfRestoreUnfinished(fileSystem: FileSystem, path: string): Promise<void> {
  if ((await fileSystem.stat(`${path}/${MARKER_NAME}`)) !== null) throw unfinishedRestoreError(path)
}

function unfinishedRestoreError(path: string): StorageError {
  const advice =
    'this is a standby, or a restore into this directory was interrupted: for a standby, run millrace backup promote or failover; otherwise restore the backup again into another, empty directory'
  return new StorageError('exists', path, advice)
}
