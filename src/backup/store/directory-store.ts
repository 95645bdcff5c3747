import type { Environment } from '../../base/environment.ts'
import { parentOf } from '../../storage/files/file-names.ts'
import { type FileSystem, type OpenFile, replaceFile, writeFully } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { type ObjectStore, printable, type StoredObject, StoreError, type StoreLock } from './object-store.ts'

const LOCK_NAME = 'lock'
const LOCK_AGAIN_MS = 250
const UNFINISHED = '.tmp'
/** The folders of objects: all else in the directory is somebody else's. */
const OWN_FOLDERS = ['backups', 'packs', 'keys']
/** The steps in which a large file is synced: brokers whose disk it is too wait for one of them at the most. */
const SYNCED_BYTES = 16 * 1024 * 1024

/**
 * Backups in a directory, which may lie on another machine (NFS): a file for each object, for its owner alone. A file is written beside its
 * place, synced and then renamed. The lock is one of the file system, which ends with its process.
 */
export class DirectoryStore implements ObjectStore {
  readonly url: string
  readonly #fileSystem: FileSystem
  readonly #environment: Environment

  constructor(path: string, fileSystem: FileSystem, environment: Environment) {
    this.url = path
    this.#fileSystem = fileSystem
    this.#environment = environment
  }

  #pathOf(key: string): string {
    return `${this.url}/${key}`
  }

  async put(key: string, content: AsyncIterable<Buffer> | Buffer): Promise<void> {
    const path = this.#pathOf(key)
    const directory = parentOf(path)
    await this.#trying(path, async () => {
      if ((await this.#fileSystem.stat(path)) !== null)
        throw new StoreError('exists', `${path} already exists`)
      await this.#fileSystem.makeDirectory(directory)
      await this.#fileSystem.syncDirectory(parentOf(directory))
      const name = path.slice(directory.length + 1)
      await replaceFile(
        this.#fileSystem,
        directory,
        name,
        Buffer.isBuffer(content) ? content : (file) => writeAll(file, content),
      )
    })
  }

  async get(key: string, position: number, byteLength: number): Promise<Buffer> {
    const path = this.#pathOf(key)
    return this.#trying(path, async () => {
      const file = await this.#fileSystem.open(path, 'read')
      try {
        const bytes = Buffer.allocUnsafeSlow(byteLength)
        return bytes.subarray(0, await file.read(bytes, position))
      } finally {
        await file.close()
      }
    })
  }

  async list(prefix: string): Promise<StoredObject[]> {
    const directory = this.#pathOf(prefix.slice(0, -1))
    return this.#trying(directory, async () => {
      if ((await this.#fileSystem.stat(directory)) === null) return []
      const found: StoredObject[] = []
      for (const name of await this.#fileSystem.list(directory)) {
        const stat = name.endsWith(UNFINISHED) ? null : await this.#fileSystem.stat(`${directory}/${name}`)
        if (stat !== null) found.push({ key: `${prefix}${name}`, byteLength: stat.byteLength })
      }
      return found
    })
  }

  async delete(key: string): Promise<void> {
    const path = this.#pathOf(key)
    await this.#trying(path, () => this.#fileSystem.unlink(path)).catch((error: unknown) => {
      if (!(error instanceof StoreError && error.fault === 'missing')) throw error
    })
  }

  async lock(holder: string, patienceMs: number, waits: (other: string) => void): Promise<StoreLock> {
    const path = this.#pathOf(LOCK_NAME)
    const endMs = this.#environment.monotonicMs() + patienceMs
    await this.#trying(path, () => this.#fileSystem.makeDirectory(this.url))
    for (;;) {
      try {
        const lock = await this.#trying(path, () => this.#fileSystem.lock(path, `${holder}\n`))
        await this.#removeUnfinished()
        let isHeld = true
        return {
          get isHeld() {
            return isHeld
          },
          async release() {
            isHeld = false
            lock.release()
          },
        }
      } catch (error) {
        const isLocked = error instanceof StoreError && error.fault === 'locked'
        if (!isLocked || this.#environment.monotonicMs() >= endMs) throw error
        waits(error.message)
        await new Promise<void>((resolve) => this.#environment.setTimer(LOCK_AGAIN_MS, resolve))
      }
    }
  }

  /** Removes files whose process ended while it wrote them. Nobody writes now. */
  async #removeUnfinished(): Promise<void> {
    for (const name of OWN_FOLDERS) {
      const directory = this.#pathOf(name)
      if ((await this.#fileSystem.stat(directory))?.isDirectory !== true) continue
      for (const file of await this.#fileSystem.list(directory))
        if (file.endsWith(UNFINISHED)) await this.#fileSystem.unlink(`${directory}/${file}`)
    }
  }

  async #trying<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      const { fault } = error
      if (fault === 'corrupt') throw new StoreError('damaged', error.message, { cause: error })
      const isItself = fault === 'missing' || fault === 'exists' || fault === 'locked'
      throw new StoreError(isItself ? fault : 'unavailable', printable(error.message || path), {
        cause: error,
      })
    }
  }
}

async function writeAll(file: OpenFile, content: AsyncIterable<Buffer>): Promise<void> {
  let position = 0
  let unsyncedBytes = 0
  for await (const bytes of content) {
    await writeFully(file, [bytes], position)
    position += bytes.length
    unsyncedBytes += bytes.length
    if (unsyncedBytes < SYNCED_BYTES) continue
    await file.sync()
    unsyncedBytes = 0
  }
}
