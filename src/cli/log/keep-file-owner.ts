import { lchown, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import { type FileSystem, wrapFileSystem } from '../../storage/files/file-system.ts'

/**
 * Returns a file system that, under root, gives each file and directory that it creates to the user that runs the broker.
 * Files are private, so the broker could not open those of root.
 */
export function keepFileOwner(inner: FileSystem): FileSystem {
  if (process.getuid?.() !== 0) return inner
  async function create<Result>(path: string, operation: () => Promise<Result>): Promise<Result> {
    const result = await operation()
    // A data directory that is a mount point can belong to root.
    const { uid, gid } = await stat(`${dirname(path)}/meta.properties`).catch(() => stat(dirname(path)))
    if (uid !== 0 && (await stat(path)).uid === 0) await lchown(path, uid, gid)
    return result
  }
  return wrapFileSystem(inner, {
    open: (path, mode) =>
      mode === 'read' || mode === 'update'
        ? inner.open(path, mode)
        : create(path, () => inner.open(path, mode)),
    makeDirectory: (path) => create(path, () => inner.makeDirectory(path)),
    lock: (path, content) =>
      content === null ? inner.lock(path, content) : create(path, () => inner.lock(path, content)),
  })
}
