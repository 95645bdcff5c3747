import { ByteBudget } from '../../base/byte-budget.ts'
import { type FileSystem, wrapFile, wrapFileSystem } from './file-system.ts'

/**
 * Wraps a file system so that at most `filesMax` files are open at once, including directories being fsynced.
 * Further opens wait. Use it for briefly opened files such as indexes, snapshots and checkpoints: a file that
 * stays open reduces the limit for all callers.
 */
export function boundedFileSystem(fileSystem: FileSystem, filesMax: number): FileSystem {
  const semaphore = new ByteBudget(filesMax)
  return wrapFileSystem(fileSystem, {
    open: async (path, mode) => {
      await semaphore.reserve(1)
      try {
        const file = await fileSystem.open(path, mode)
        let closed: Promise<void> | undefined
        return wrapFile(file, { close: () => (closed ??= file.close().finally(() => semaphore.release(1))) })
      } catch (error) {
        semaphore.release(1)
        throw error
      }
    },
    syncDirectory: (path) => semaphore.run(1, () => fileSystem.syncDirectory(path)),
  })
}
