import { parentDirectory } from '../files/file-names.ts'
import { type FileSystem, replaceFileAtomically } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/** The marker file that exists in a data directory from the start of a backup restore until it completes. */
const MARKER_NAME = 'restore-unfinished'
/** Present on a newly formatted file system, which still counts as empty. */
const LOST_AND_FOUND = 'lost+found'

/**
 * Marks a data directory as being restored, so that no broker starts on it. Creates the directory if needed.
 * @throws StorageError `exists` if the directory is not empty.
 */
export async function createRestoreMarker(fileSystem: FileSystem, path: string): Promise<void> {
  await fileSystem.makeDirectory(path)
  await fileSystem.syncDirectory(parentDirectory(path))
  const names = (await fileSystem.list(path)).filter((name) => name !== LOST_AND_FOUND)
  if (names.includes(MARKER_NAME)) throw unfinishedRestoreError(path)
  if (names.length > 0)
    throw new StorageError(
      'exists',
      path,
      `the directory is not empty (found ${names[0]}): restore into an empty directory`,
    )
  await replaceFileAtomically(fileSystem, path, MARKER_NAME, Buffer.from('see millrace backup restore\n'))
}

/** Marks a backup restore as complete. All restored data must already be durable. */
export async function removeRestoreMarker(fileSystem: FileSystem, path: string): Promise<void> {
  await fileSystem.unlink(`${path}/${MARKER_NAME}`)
  await fileSystem.syncDirectory(path)
}

/** @throws StorageError `exists` if a backup restore into this directory was interrupted. */
export async function throwIfRestoreUnfinished(fileSystem: FileSystem, path: string): Promise<void> {
  if ((await fileSystem.stat(`${path}/${MARKER_NAME}`)) !== null) throw unfinishedRestoreError(path)
}

function unfinishedRestoreError(path: string): StorageError {
  const advice =
    'a restore into this directory was interrupted: empty the directory and restore the backup again'
  return new StorageError('exists', path, advice)
}
