import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { baseName, parentDirectory } from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  replaceFileAtomically,
  withFile,
  writeFully,
} from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import {
  nullIfObjectMissing,
  type ObjectContent,
  type ObjectStore,
  type StoredObject,
  StoreError,
  type StoreLock,
  sanitizeForTerminal,
} from './object-store.ts'

const LOCK_NAME = 'lock'
const LOCK_RETRY_MS = 250
const LOCK_SUFFIX = '.lock'
const PAGE_OBJECTS_MAX = 1000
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

  async put(key: string, content: ObjectContent): Promise<void> {
    const path = this.#pathOf(key)
    const directory = parentDirectory(path)
    await this.#translateErrors(path, async () => {
      // Processes that do not hold the store's lock compete for all objects but those of backups.
      const lockPath = `${key.includes('/') ? directory : path}${LOCK_SUFFIX}`
      await this.#makeDirectory(directory)
      const lock = /^(backups|packs)\//.test(key) ? null : await this.#fileSystem.lock(lockPath, '')
      try {
        if ((await this.#fileSystem.stat(path)) !== null)
          throw new StoreError('exists', `${path} already exists`)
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

  async #makeDirectory(path: string): Promise<void> {
    if ((await this.#fileSystem.stat(path)) !== null) return
    if (path !== this.url) await this.#makeDirectory(parentDirectory(path))
    await this.#fileSystem.makeDirectory(path)
    await this.#fileSystem.syncDirectory(parentDirectory(path))
  }

  async *scan(prefix: string): AsyncGenerator<StoredObject[]> {
    const directory = this.#pathOf(prefix).slice(0, -1)
    const statOf = (path: string) => this.#translateErrors(path, () => this.#fileSystem.stat(path))
    if ((await statOf(directory)) === null) return
    let page: StoredObject[] = []
    for (const name of await this.#translateErrors(directory, () => this.#fileSystem.list(directory))) {
      if (name.endsWith(TEMP_SUFFIX) || name.endsWith(LOCK_SUFFIX)) continue
      const stat = await statOf(`${directory}/${name}`)
      if (stat?.isDirectory === false) page.push({ key: `${prefix}${name}`, byteLength: stat.byteLength })
      if (page.length === PAGE_OBJECTS_MAX || (stat?.isDirectory && page.length > 0)) {
        yield page
        page = []
      }
      if (stat?.isDirectory) yield* this.scan(`${prefix}${name}/`)
    }
    yield page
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

async function writeAll(file: OpenFile, content: AsyncIterable<Buffer> | readonly Buffer[]): Promise<void> {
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
