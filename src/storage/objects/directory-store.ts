import { ByteBudget } from '../../base/byte-budget.ts'
import { chunksOf, sumBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { baseName, parentDirectory } from '../files/file-names.ts'
import {
  type OpenFile,
  replaceFileAtomically,
  type SharedFileSystem,
  withFile,
  writeFileAndSync,
  writeFully,
} from '../files/file-system.ts'
import { isStorageError, nullIfMissing, StorageError } from '../files/storage-error.ts'
import {
  isStoreError,
  type ObjectContent,
  type ObjectStore,
  readBuffer,
  type StoredObject,
  StoreError,
  type StoreLock,
  sanitizeForTerminal,
  type UnfinishedUpload,
} from './object-store.ts'

const LOCK_NAME = 'lock'
const LOCK_RETRY_MS = 250
const LOCK_SUFFIX = '.lock'
const PAGE_OBJECTS_MAX = 1000
const PARTS_PER_WRITE = 16
const VERSION_BYTES = 512
const TEMP_SUFFIX = '.tmp'
/** The folder in which objects are written if the writer does not hold the store's lock. */
const UPLOADS_FOLDER = `uploads${TEMP_SUFFIX}`
/** A file in `UPLOADS_FOLDER` that has not changed for this long was left by a crash. */
const ABANDONED_MS = 3_600_000
/** The keys that only the holder of the store's lock writes. */
const LOCKED_KEY = /^(backups|packs)\//
/** Each operation on a hung NFS mount blocks one of a broker's 16 I/O threads, and log writes need the others. */
const CONCURRENT_OPERATIONS_MAX = 6
/** The folders that hold repository objects. Other content of the directory is left untouched. */
const OBJECT_FOLDERS = ['backups', 'packs', 'keys']
/** Large files are fsynced in steps of this size, which bounds the delay for brokers that share the disk. */
const SYNC_INTERVAL_BYTES = 16 * 1024 * 1024

/**
 * Stores objects in a local or NFS directory, with one owner-only file each. A file is written under a temporary
 * name, fsynced, and then hard-linked to its name, which only one writer can do. The store's lock is a file lock,
 * which is released when its process exits.
 */
export class DirectoryStore implements ObjectStore {
  readonly url: string
  readonly #fileSystem: SharedFileSystem
  readonly #environment: Environment
  readonly #slots = new ByteBudget(CONCURRENT_OPERATIONS_MAX)
  #nextSweepMs = 0

  constructor(path: string, fileSystem: SharedFileSystem, environment: Environment) {
    this.url = path
    this.#fileSystem = fileSystem
    this.#environment = environment
  }

  #pathOf(key: string): string {
    return `${this.url}/${key}`
  }

  /** An archived object starts with its checksums, or with a random nonce. NFS caches a file's size and time. */
  async versionOf(key: string, signal?: AbortSignal): Promise<string> {
    return (await this.get(key, 0, VERSION_BYTES, signal)).toString('base64')
  }

  async put(
    key: string,
    content: ObjectContent,
    signal?: AbortSignal,
    replacedVersion?: string,
  ): Promise<void> {
    const path = this.#pathOf(key)
    const write = (file: OpenFile) => writeAll(file, content, () => throwIfCancelled(path, signal))
    if (!LOCKED_KEY.test(key)) return this.#run(path, signal, () => this.#create(key, write, replacedVersion))
    // This takes no slot, because the source of a stream may be waiting for a read.
    await this.#translateErrors(path, async () => {
      await this.#makeDirectory(parentDirectory(path))
      await this.#checkAbsent(path)
      await replaceFileAtomically(this.#fileSystem, parentDirectory(path), baseName(path), write)
    })
  }

  async #checkAbsent(path: string): Promise<void> {
    if ((await this.#fileSystem.stat(path)) !== null) throw new StoreError('exists', `${path} already exists`)
  }

  async #checkVersion(path: string, version: string): Promise<void> {
    const bytes = Buffer.alloc(VERSION_BYTES)
    const count = await withFile(this.#fileSystem, path, 'read', (file) => file.read(bytes, 0))
    if (bytes.toString('base64', 0, count) !== version) throw new StoreError('exists', `${path} has changed`)
  }

  async #create(
    key: string,
    write: (file: OpenFile) => Promise<void>,
    replacedVersion?: string,
  ): Promise<void> {
    const path = this.#pathOf(key)
    const fileSystem = this.#fileSystem
    const temp = this.#pathOf(`${UPLOADS_FOLDER}/${this.#environment.randomBytes(12).toString('hex')}`)
    try {
      await this.#makeDirectory(parentDirectory(temp))
      await writeFileAndSync(fileSystem, temp, write)
      await this.#sweepUploads(temp)
      await this.#makeDirectory(parentDirectory(path))
      // The caller relies on an existing object too, whose writer may have crashed before its fsync.
      await this.#publish(temp, path, replacedVersion).finally(() =>
        fileSystem.syncDirectory(parentDirectory(path)),
      )
    } catch (error) {
      // Another process has removed the empty folder.
      throw isStorageError(error, 'missing') ? new StoreError('unavailable', messageOf(error)) : error
    } finally {
      await fileSystem.unlink(temp).catch(() => {})
    }
  }

  async #publish(temp: string, path: string, replacedVersion?: string): Promise<void> {
    if (replacedVersion === undefined && (await this.#fileSystem.link(temp, path))) return
    const lock = await this.#fileSystem.lock(this.#pathOf(`uploads${LOCK_SUFFIX}`), '')
    await (replacedVersion === undefined
      ? this.#checkAbsent(path)
      : this.#checkVersion(path, replacedVersion)
    )
      .then(() => this.#fileSystem.rename(temp, path))
      .finally(() => lock.release())
  }

  /** Removes abandoned uploads. Their age is relative to the file `newest`, so only the file server's clock counts. */
  async #sweepUploads(newest: string): Promise<void> {
    if (this.#environment.monotonicMs() < this.#nextSweepMs) return
    this.#nextSweepMs = this.#environment.monotonicMs() + ABANDONED_MS
    const directory = parentDirectory(newest)
    const names = await this.#fileSystem.list(directory)
    const stats = await this.#fileSystem.statEntries(directory, names)
    const nowMs = stats[names.indexOf(baseName(newest))]?.modifiedMs ?? 0
    for (const [index, stat] of stats.entries())
      if (stat !== null && stat.modifiedMs < nowMs - ABANDONED_MS)
        await this.#fileSystem.unlink(`${directory}/${names[index]}`).catch(() => {})
  }

  async get(
    key: string,
    position: number,
    byteLength: number,
    signal?: AbortSignal,
    spare?: Buffer,
  ): Promise<Buffer> {
    const path = this.#pathOf(key)
    return this.#run(path, signal, async () => {
      const bytes = readBuffer(byteLength, spare)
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

  async *scan(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject[]> {
    const directory = this.#pathOf(prefix).slice(0, -1)
    const read = <Item>(work: () => Promise<Item[]>) =>
      this.#run(directory, signal, async () => (await work().catch(nullIfMissing)) ?? [])
    const all = await read(() => this.#fileSystem.list(directory))
    /** The folders that are still to be scanned, lowest key last. The name `a` precedes `a-b`, but `a/` follows it. */
    const folders: string[] = []
    const page: StoredObject[] = []
    for (const names of chunksOf(all, PAGE_OBJECTS_MAX)) {
      const stats = await read(() => this.#fileSystem.statEntries(directory, names))
      for (const [index, stat] of stats.entries()) {
        const key = `${prefix}${names[index]}`
        if (stat === null || key.endsWith(TEMP_SUFFIX) || key.endsWith(LOCK_SUFFIX)) continue
        while (folders.length > 0 && folders.at(-1)! < key) {
          if (page.length > 0) yield page.splice(0)
          yield* this.scan(folders.pop()!, signal)
        }
        if (stat.isDirectory) folders.push(`${key}/`)
        else page.push({ key, byteLength: stat.byteLength })
      }
      yield page.splice(0)
    }
    for (const folder of folders.reverse()) yield* this.scan(folder, signal)
    if (all.length === 0) yield []
  }

  async listUploads(prefix: string): Promise<UnfinishedUpload[]> {
    const directory = this.#pathOf(prefix).slice(0, -1)
    const list = () => this.#fileSystem.list(directory).catch(nullIfMissing)
    return ((await this.#run(directory, undefined, list)) ?? [])
      .filter((name) => name.endsWith(TEMP_SUFFIX))
      .map((name) => ({
        key: prefix + name.slice(0, -TEMP_SUFFIX.length),
        abort: () => this.delete(prefix + name),
      }))
  }

  /** This class enforces the conditions itself. */
  async probe(): Promise<void> {}

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    const path = this.#pathOf(key)
    await this.#run(path, signal, async () => {
      await this.#fileSystem.unlink(path).catch(nullIfMissing)
      // Top-level folders stay.
      try {
        for (let folder = key; folder.split('/').length > 2; ) {
          folder = parentDirectory(folder)
          await this.#fileSystem.removeEmptyDirectory(this.#pathOf(folder))
        }
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
      }
    })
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
          confirm: async () => isHeld,
          async release() {
            isHeld = false
            lock.release()
          },
        }
      } catch (error) {
        const isLocked = isStoreError(error, 'locked')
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

  /** Runs `work` when a slot is free. A cancelled operation leaves the queue, which releases its content. */
  async #run<Result>(path: string, signal: AbortSignal | undefined, work: () => Promise<Result>) {
    throwIfCancelled(path, signal)
    let cancel = (): unknown => null
    await new Promise<void>((start, reject) => {
      if (this.#slots.acquire(1, start)) return start()
      cancel = () => this.#slots.cancel(start) && reject(cancelledError(path))
      signal?.addEventListener('abort', cancel)
    })
    signal?.removeEventListener('abort', cancel)
    return this.#translateErrors(path, work).finally(() => this.#slots.release(1))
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

const cancelledError = (path: string) => new StoreError('unavailable', `${path}: the request was cancelled`)

function throwIfCancelled(path: string, signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw cancelledError(path)
}

async function writeAll(file: OpenFile, content: ObjectContent, check: () => void): Promise<void> {
  let position = 0
  let unsyncedBytes = 0
  for await (const piece of Symbol.asyncIterator in content
    ? content
    : chunksOf([content].flat(), PARTS_PER_WRITE)) {
    check()
    const buffers = [piece].flat()
    await writeFully(file, buffers, position)
    const byteLength = sumBy(buffers, ({ length }) => length)
    position += byteLength
    unsyncedBytes += byteLength
    if (unsyncedBytes < SYNC_INTERVAL_BYTES) continue
    await file.sync()
    unsyncedBytes = 0
  }
}
