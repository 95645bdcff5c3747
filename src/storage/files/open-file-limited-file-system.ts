import { type FileSystem, wrapFile, wrapFileSystem } from './file-system.ts'

/**
 * Wraps a file system so that at most `filesMax` files are open at once, including directories being fsynced.
 * Further opens wait. Use it for briefly opened files such as indexes, snapshots and checkpoints: a file that
 * stays open reduces the limit for all callers.
 */
export function boundedFileSystem(fileSystem: FileSystem, filesMax: number): FileSystem {
  const semaphore = new Semaphore(filesMax)
  return wrapFileSystem(fileSystem, {
    open: async (path, mode) => {
      await semaphore.acquire()
      try {
        const file = await fileSystem.open(path, mode)
        return wrapFile(file, { close: () => file.close().finally(() => semaphore.release()) })
      } catch (error) {
        semaphore.release()
        throw error
      }
    },
    syncDirectory: async (path) => {
      await semaphore.acquire()
      try {
        await fileSystem.syncDirectory(path)
      } finally {
        semaphore.release()
      }
    },
  })
}

/** A counting semaphore that serves waiters in FIFO order. */
class Semaphore {
  #permits: number
  readonly #waiters: (() => void)[] = []

  constructor(count: number) {
    this.#permits = count
  }

  async acquire(): Promise<void> {
    if (this.#permits > 0) this.#permits--
    else await new Promise<void>((resolve) => this.#waiters.push(resolve))
  }

  release(): void {
    const next = this.#waiters.shift()
    if (next === undefined) this.#permits++
    else next()
  }
}
