import type { FileSystem, OpenFile } from './file-system.ts'

/**
 * Wraps a file system so that at most `filesMax` files are open at once, including directories being fsynced.
 * Further opens wait. Use it for briefly opened files such as indexes, snapshots and checkpoints: a file that
 * stays open reduces the limit for all callers.
 */
export function boundedFileSystem(fileSystem: FileSystem, filesMax: number): FileSystem {
  const semaphore = new Semaphore(filesMax)
  return {
    open: async (path, mode) => {
      await semaphore.acquire()
      try {
        return new CountedFile(await fileSystem.open(path, mode), () => semaphore.release())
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
    rename: (from, to) => fileSystem.rename(from, to),
    unlink: (path) => fileSystem.unlink(path),
    list: (path) => fileSystem.list(path),
    makeDirectory: (path) => fileSystem.makeDirectory(path),
    removeDirectory: (path) => fileSystem.removeDirectory(path),
    stat: (path) => fileSystem.stat(path),
    freeBytes: (path) => fileSystem.freeBytes(path),
    totalBytes: (path) => fileSystem.totalBytes(path),
    lock: (path, content) => fileSystem.lock(path, content),
    whileAlone: (work) => fileSystem.whileAlone(work),
  }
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

class CountedFile implements OpenFile {
  readonly #file: OpenFile
  readonly #onClose: () => void

  constructor(file: OpenFile, onClose: () => void) {
    this.#file = file
    this.#onClose = onClose
  }

  get fd(): number {
    return this.#file.fd
  }

  read(target: Buffer, position: number): Promise<number> {
    return this.#file.read(target, position)
  }

  write(buffers: readonly Buffer[], position: number): Promise<number> {
    return this.#file.write(buffers, position)
  }

  writeSynced(buffers: readonly Buffer[], position: number): Promise<number> {
    return this.#file.writeSynced(buffers, position)
  }

  sync(): Promise<void> {
    return this.#file.sync()
  }

  truncate(byteLength: number): Promise<void> {
    return this.#file.truncate(byteLength)
  }

  byteLength(): Promise<number> {
    return this.#file.byteLength()
  }

  async close(): Promise<void> {
    try {
      await this.#file.close()
    } finally {
      this.#onClose()
    }
  }
}
