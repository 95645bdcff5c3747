import { parsePartitionName, ROLLBACK_NAME } from '../files/file-names.ts'
import { type FileSystem, wrapFileSystem } from '../files/file-system.ts'
import { isResourceExhaustion } from '../files/storage-error.ts'
import { encryptSegments, SEGMENT_NAME } from './encrypted-file-system.ts'
import { KeyRing } from './key-ring.ts'
import { throwIfEncryptedSegment } from './unencrypted-directory.ts'

/** Yields the paths of all files with records in a data directory, including those of deleted partitions and for a rollback. */
export async function* recordFiles(fileSystem: FileSystem, path: string): AsyncGenerator<string> {
  for (const entry of await fileSystem.list(path)) {
    if (entry === ROLLBACK_NAME) yield* recordFiles(fileSystem, `${path}/${entry}`)
    if (parsePartitionName(entry) === null && !entry.endsWith('-delete')) continue
    if ((await fileSystem.stat(`${path}/${entry}`))?.isDirectory !== true) continue
    for (const name of await fileSystem.list(`${path}/${entry}`))
      if (SEGMENT_NAME.test(name)) yield `${path}/${entry}/${name}`
  }
}

/**
 * Checks `keys` against the data directory at `path`, which need not exist, and writes nothing. The returned file system
 * encrypts segments. It creates, rotates or repairs the key ring when it takes the directory's lock, so that a second
 * process cannot replace keys that are in use.
 * @throws StorageError `unsupported-format` if the key is wrong, or the key ring is lost
 */
export async function openEncryptedDirectory(
  inner: FileSystem,
  path: string,
  keys: readonly Buffer[],
  randomBytes: (count: number) => Buffer,
): Promise<{ readonly fileSystem: FileSystem; readonly ring: KeyRing }> {
  const ring = new KeyRing(inner, path, randomBytes)
  if ((await inner.stat(path))?.isDirectory && !(await ring.load(keys)))
    for await (const file of recordFiles(inner, path)) await throwIfEncryptedSegment(inner, file)
  const locking = wrapFileSystem(inner, {
    open: (file, mode) => inner.open(file, mode),
    async lock(file, content) {
      const lock = await inner.lock(file, content)
      if (file !== `${path}/.lock`) return lock
      try {
        // The previous holder of the lock may have changed the key ring.
        const exists = await ring.load(keys)
        await ring.update(keys).catch((error) => {
          // A full disk delays a rotation or repair, but not startup.
          if (!exists || !isResourceExhaustion(error)) throw error
        })
        // A process that was killed may not have made its files durable.
        await inner.syncDirectory(path)
        return lock
      } catch (error) {
        lock.release()
        throw error
      }
    },
  })
  return { fileSystem: encryptSegments(locking, ring, randomBytes), ring }
}
