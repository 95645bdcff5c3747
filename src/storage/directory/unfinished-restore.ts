import { parentOf } from '../files/file-names.ts'
import { type FileSystem, replaceFile } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'

/** The file that stands in a directory while it is restored from a backup, and after one that was broken off. */
const MARKER_NAME = 'restore-unfinished'
/** A new file system has it. */
const LOST_AND_FOUND = 'lost+found'

/** Marks a directory as one that no broker may start with; made where there is none. @throws StorageError `exists` where there is something in it */
export async function beginRestore(fileSystem: FileSystem, path: string): Promise<void> {
  await fileSystem.makeDirectory(path)
  await fileSystem.syncDirectory(parentOf(path))
  const names = (await fileSystem.list(path)).filter((name) => name !== LOST_AND_FOUND)
  if (names.includes(MARKER_NAME)) throw unfinished(path)
  if (names.length > 0)
    throw new StorageError(
      'exists',
      path,
      `the directory is not empty (found ${names[0]}): restore into an empty directory`,
    )
  await replaceFile(fileSystem, path, MARKER_NAME, Buffer.from('see millrace backup restore\n'))
}

/** The directory is whole: all in it is durable. */
export async function endRestore(fileSystem: FileSystem, path: string): Promise<void> {
  await fileSystem.unlink(`${path}/${MARKER_NAME}`)
  await fileSystem.syncDirectory(path)
}

/** @throws StorageError `exists` where a restore was broken off */
export async function refuseUnfinished(fileSystem: FileSystem, path: string): Promise<void> {
  if ((await fileSystem.stat(`${path}/${MARKER_NAME}`)) !== null) throw unfinished(path)
}

function unfinished(path: string): StorageError {
  const advice =
    'a restore into this directory was interrupted: empty the directory and restore the backup again'
  return new StorageError('exists', path, advice)
}
