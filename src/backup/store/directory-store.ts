import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { baseName, parentDirectory } from '../../storage/files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  replaceFileAtomically,
  withFile,
  writeFully,
} from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import {
  nullIfObjectMissing,
  type ObjectStore,
  type StoredObject,
  StoreError,
  type StoreLock,
  sanitizeForTerminal,
} from './object-store.ts'

const LOCK_NAME = 'lock'
const LOCK_RETRY_MS = 250
const TEMP_SUFFIX = '.tmp'
/** The folders that hold repository objects. Other content of the directory is left untouched. */
const OBJECT_FOLDERS = ['backups', 'packs', 'keys']
/** Large files are fsynced in steps of this size, which bounds the delay for brokers that share the disk. */
const SYNC_INTERVAL_BYTES = 16 * 1024 * 1024

/**
 * Stores backups in a local or NFS directory, with one owner-only file per object. Each file is written under
 * a temporary name, fsynced and renamed. The store's lock is a file lock, which is released when its process
 * exits.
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
    const directory = parentDirectory(path)
    await this.#translateErrors(path, async () => {
      // Processes that do not hold the store's lock compete for the objects outside the folders.
      const lock = key.includes('/') ? null : await this.#fileSystem.lock(`${path}.${LOCK_NAME}`, '')
      try {
        if ((await this.#fileSystem.stat(path)) !== null)
          throw new StoreError('exists', `${path} already exists`)
        if (lock === null) {
          await this.#fileSystem.makeDirectory(directory)
          await this.#fileSystem.syncDirectory(parentDirectory(directory))
        }
        const write = Buffer.isBuffer(content) ? content : (file: OpenFile) => writeAll(file, content)
        await replaceFileAtomically(this.#fileSystem, directory, baseName(path), write)
      } finally {
        lock?.release()
      }
    })
  }

  async get(key: string, position: number, byteLength: number): Promise<Buffer> {
    const path = this.#pathOf(key)
    return this.#translateErrors(path, async () => {
      const bytes = Buffer.allocUnsafeSlow(byteLength)
      const count = await withFile(this.#fileSystem, path, 'read', (file) => file.read(bytes, position))
      return bytes.subarray(0, count)
    })
  }

  async list(prefix: string): Promise<StoredObject[]> {
    const directory = this.#pathOf(prefix.slice(0, -1))
    return this.#translateErrors(directory, async () => {
      if ((await this.#fileSystem.stat(directory)) === null) return []
      const objects: StoredObject[] = []
      for (const name of await this.#fileSystem.list(directory)) {
        const stat = name.endsWith(TEMP_SUFFIX) ? null : await this.#fileSystem.stat(`${directory}/${name}`)
        if (stat !== null) objects.push({ key: `${prefix}${name}`, byteLength: stat.byteLength })
      }
      return objects
    })
  }

  async delete(key: string): Promise<void> {
    const path = this.#pathOf(key)
    await this.#translateErrors(path, () => this.#fileSystem.unlink(path)).catch(nullIfObjectMissing)
  }

  async lock(holder: string, timeoutMs: number, onWait: (message: string) => void): Promise<StoreLock> {
    const path = this.#pathOf(LOCK_NAME)
    const deadlineMs = this.#environment.monotonicMs() + timeoutMs
    await this.#translateErrors(path, () => this.#fileSystem.makeDirectory(this.url))
    for (;;) {
      try {
        const lock = await this.#translateErrors(path, () => this.#fileSystem.lock(path, `${holder}\n`))
        await this.#removeTempFiles().catch((error: unknown) => {
          lock.release()
          throw error
        })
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
        const isLocked = error instanceof StoreError && error.kind === 'locked'
        if (!isLocked || this.#environment.monotonicMs() >= deadlineMs) throw error
        onWait(error.message)
        await sleep(this.#environment, LOCK_RETRY_MS)
      }
    }
  }

  /**
   * Removes temporary files left by interrupted writers. The caller holds the lock, so no write is in
   * progress.
   */
  async #removeTempFiles(): Promise<void> {
    for (const name of OBJECT_FOLDERS) {
      const directory = this.#pathOf(name)
      if ((await this.#fileSystem.stat(directory))?.isDirectory !== true) continue
      for (const file of await this.#fileSystem.list(directory))
        if (file.endsWith(TEMP_SUFFIX)) await this.#fileSystem.unlink(`${directory}/${file}`)
    }
  }

  async #translateErrors<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      const { kind } = error
      if (kind === 'corrupt') throw new StoreError('corrupt', error.message, { cause: error })
      const hasSameKind = kind === 'missing' || kind === 'exists' || kind === 'locked'
      throw new StoreError(hasSameKind ? kind : 'unavailable', sanitizeForTerminal(error.message || path), {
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
    if (unsyncedBytes < SYNC_INTERVAL_BYTES) continue
    await file.sync()
    unsyncedBytes = 0
  }
}
