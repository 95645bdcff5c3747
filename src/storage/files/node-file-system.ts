import * as fs from 'node:fs'
import { dirname } from 'node:path'
import { systemEnvironment } from '../../base/environment.ts'
import type { FileLock, FileStat, FileSystem, OpenFile, OpenMode } from './file-system.ts'
import { bindFlock, type TryLock } from './flock.ts'
import { ShortCalls } from './short-calls.ts'
import { StorageError } from './storage-error.ts'

/** Bound on first use, so that commands that lock no directory load no native package. */
let tryLock: TryLock | undefined

/** Files are for their owner alone: there are keys and passwords of others in them, and records. */
const OWNERS_MODE = 0o600
/** The same of directories: names of topics tell something too. */
const OWNERS_DIRECTORY_MODE = 0o700
/** The permissions of what is above them, of which the process has its own mind (umask). */
const USUAL_DIRECTORY_MODE = 0o777

const FLAGS: Record<OpenMode, number> = {
  read: fs.constants.O_RDONLY,
  update: fs.constants.O_RDWR,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL,
  'append-or-create': fs.constants.O_RDWR | fs.constants.O_CREAT,
}

function translate(error: NodeJS.ErrnoException, path: string): StorageError {
  const code = error.code
  const fault =
    code === 'ENOSPC' || code === 'EDQUOT'
      ? 'no-space'
      : code === 'EEXIST'
        ? 'exists'
        : code === 'ENOENT'
          ? 'missing'
          : code === 'EMFILE' || code === 'ENFILE'
            ? 'no-descriptors'
            : 'io'
  return new StorageError(fault, path, error.message, { cause: error })
}

type Callback<T> = (error: NodeJS.ErrnoException | null, value: T) => void

/**
 * Calls that the thread pool has at a time; the others wait here. What has ended while the event loop was busy is told in one
 * turn of it: without this, where thousands of logs are written to at once, each turn would be as long as the one before it let
 * it become.
 */
const CALLS_MAX = 128
let callCount = 0
/** The calls that wait, in the order in which they came. Those before `startedCount` have been started. */
let waiting: (() => void)[] = []
let startedCount = 0

const shortCalls = new ShortCalls()
/** Bytes that are read or written by a short call. */
const SHORT_BYTES = 65536

/** Makes a call on the thread pool, which fails with our error; `here` is the same where short calls are made here. */
function run<T = void>(path: string, start: (done: Callback<T>) => void, here?: () => T): Promise<T> {
  if (here !== undefined && shortCalls.isNextHere()) return runHere(path, here)
  return new Promise((resolve, reject) => {
    const begin = (): void => {
      try {
        start((error, value) => {
          ended()
          if (error) reject(translate(error, path))
          else resolve(value)
        })
      } catch (error) {
        ended()
        reject(error)
      }
    }
    if (callCount < CALLS_MAX) {
      callCount++
      begin()
    } else waiting.push(begin)
  })
}

async function runHere<T>(path: string, call: () => T): Promise<T> {
  const startMs = systemEnvironment.monotonicMs()
  try {
    return call()
  } catch (error) {
    throw translate(error as NodeJS.ErrnoException, path)
  } finally {
    shortCalls.took(systemEnvironment.monotonicMs() - startMs)
  }
}

/** A call has ended: the one that has waited for longest takes its place. */
function ended(): void {
  const next = waiting[startedCount]
  if (next === undefined) {
    callCount--
    return
  }
  startedCount++
  if (startedCount * 2 > waiting.length) {
    waiting = waiting.slice(startedCount)
    startedCount = 0
  }
  next()
}

/**
 * A write that is synced by the call that makes it spares a second trip through the thread pool, and takes a descriptor of its own. So
 * files have one that are written so often, and not too many of them; all others are written and then synced.
 */
const SYNCED_WRITES_MIN = 16
const SYNCED_FILES_MAX = 64
let syncedCount = 0

/** Raw descriptors: a FileHandle costs several times as much a call, and sendfile wants the number. */
class NodeFile implements OpenFile {
  readonly fd: number
  readonly #path: string
  #syncedWrites = 0
  #syncedFd: number | null = null

  constructor(fd: number, path: string) {
    this.fd = fd
    this.#path = path
  }

  async read(target: Buffer, position: number): Promise<number> {
    let count = 0
    while (count < target.length) {
      const left = target.length - count
      const step = await run<number>(
        this.#path,
        (done) => fs.read(this.fd, target, count, left, position + count, done),
        left > SHORT_BYTES ? undefined : () => fs.readSync(this.fd, target, count, left, position + count),
      ).catch((error: StorageError) => {
        const { fault, path, message } = error
        throw fault === 'io'
          ? new StorageError('unreadable', path, message, { position, cause: error })
          : error
      })
      if (step === 0) break
      count += step
    }
    return count
  }

  async write(buffers: readonly Buffer[], position: number): Promise<number> {
    const written =
      buffers.length === 1
        ? await this.#writeOne(buffers[0]!, position)
        : await run<number>(this.#path, (done) => fs.writev(this.fd, buffers as Buffer[], position, done))
    return this.#progress(written, buffers, position)
  }

  /** @throws StorageError where a write would be continued for ever */
  #progress(written: number, buffers: readonly Buffer[], position: number): number {
    if (written === 0 && buffers.some((buffer) => buffer.length > 0)) {
      throw new StorageError('io', this.#path, 'a disk write made no progress', { position })
    }
    return written
  }

  #writeOne(buffer: Buffer, position: number): Promise<number> {
    return run<number>(
      this.#path,
      (done) => fs.write(this.fd, buffer, 0, buffer.length, position, done),
      buffer.length > SHORT_BYTES
        ? undefined
        : () => fs.writeSync(this.fd, buffer, 0, buffer.length, position),
    )
  }

  async writeSynced(buffers: readonly Buffer[], position: number): Promise<number> {
    const fd = this.#syncedFd ?? (await this.#openSynced())
    if (fd === null) {
      const written = await this.write(buffers, position)
      await this.sync()
      return written
    }
    const written = await run<number>(this.#path, (done) =>
      fs.writev(fd, buffers as Buffer[], position, done),
    )
    return this.#progress(written, buffers, position)
  }

  /** Opens the same file once more, so that what is written there is synced by the same call; null: it is not to be had. */
  async #openSynced(): Promise<number | null> {
    if (++this.#syncedWrites % SYNCED_WRITES_MIN !== 0 || syncedCount >= SYNCED_FILES_MAX) return null
    syncedCount++
    // By its descriptor: its name may be another by now.
    const flags = fs.constants.O_WRONLY | fs.constants.O_DSYNC
    const path = `/proc/self/fd/${this.fd}`
    this.#syncedFd = await run<number>(path, (done) => fs.open(path, flags, done)).catch(() => null)
    if (this.#syncedFd === null) syncedCount--
    return this.#syncedFd
  }

  sync(): Promise<void> {
    return run(this.#path, (done) => fs.fdatasync(this.fd, done as fs.NoParamCallback))
  }

  truncate(byteLength: number): Promise<void> {
    return run(
      this.#path,
      (done) => fs.ftruncate(this.fd, byteLength, done as fs.NoParamCallback),
      // What is made empty is small, or was just made; what is cut may have many blocks to be freed.
      byteLength > 0 ? undefined : () => fs.ftruncateSync(this.fd, 0),
    )
  }

  async byteLength(): Promise<number> {
    return (await run<fs.Stats>(this.#path, (done) => fs.fstat(this.fd, done))).size
  }

  async close(): Promise<void> {
    const syncedFd = this.#syncedFd
    if (syncedFd !== null) {
      this.#syncedFd = null
      syncedCount--
      await run(this.#path, (done) => fs.close(syncedFd, done as fs.NoParamCallback))
    }
    await run(
      this.#path,
      (done) => fs.close(this.fd, done as fs.NoParamCallback),
      () => fs.closeSync(this.fd),
    )
  }
}

/** Makes a directory with what is missing above it. Node's own mkdir may never return where there can be no directories. */
async function makeDirectories(path: string, mode: number): Promise<void> {
  try {
    await run<void>(path, (done) => fs.mkdir(path, mode, done as fs.NoParamCallback))
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
    if (error.fault === 'exists' && (await nodeFileSystem.stat(path))?.isDirectory === true) return
    const parent = dirname(path)
    if (error.fault !== 'missing' || parent === path || (await nodeFileSystem.stat(parent)) !== null)
      throw error
    await makeDirectories(parent, USUAL_DIRECTORY_MODE)
    await makeDirectories(path, mode)
  }
}

/** Over what is there, so that a full disk has room for it. Who holds the lock is said as far as there is. */
function writeHolder(fd: number, content: string): void {
  try {
    const byteLength = fs.writeSync(fd, content, 0)
    fs.ftruncateSync(fd, byteLength)
  } catch (error) {
    if (translate(error as NodeJS.ErrnoException, '').fault === 'no-space') return
    fs.closeSync(fd)
    throw error
  }
}

async function openFile(path: string, flags: number): Promise<OpenFile> {
  const fd = await run<number>(
    path,
    (done) => fs.open(path, flags, OWNERS_MODE, done),
    () => fs.openSync(path, flags, OWNERS_MODE),
  )
  return new NodeFile(fd, path)
}

/** The most bytes of a lock file that an error shows. */
const HOLDER_BYTES_MAX = 512

async function lockFile(path: string, flags: number, content: string): Promise<FileLock> {
  tryLock ??= bindFlock()
  const fd = await run<number>(path, (done) => fs.open(path, flags, 0o644, done))
  if (!tryLock(fd)) {
    const bytes = Buffer.alloc(HOLDER_BYTES_MAX)
    const holder = bytes.toString('utf8', 0, fs.readSync(fd, bytes, 0, bytes.length, 0)).trim()
    fs.closeSync(fd)
    throw new StorageError('locked', path, `in use by ${holder === '' ? 'another process' : holder}`)
  }
  writeHolder(fd, content)
  return { release: () => fs.closeSync(fd) }
}

/** The machine's files, through Node's thread pool. Rename, unlink and sync see no retry. */
export const nodeFileSystem: FileSystem = {
  open: (path, mode) => openFile(path, FLAGS[mode]),

  rename: (from, to) =>
    run(
      from,
      (done) => fs.rename(from, to, done as fs.NoParamCallback),
      () => fs.renameSync(from, to),
    ),

  unlink: (path) => run(path, (done) => fs.unlink(path, done as fs.NoParamCallback)),

  async list(path) {
    const names = await run<string[]>(
      path,
      (done) => fs.readdir(path, done),
      () => fs.readdirSync(path),
    )
    return names.sort()
  },

  makeDirectory: (path) => makeDirectories(path, OWNERS_DIRECTORY_MODE),

  removeDirectory: (path) =>
    run(path, (done) => fs.rm(path, { recursive: true, force: true }, done as fs.NoParamCallback)),

  async stat(path): Promise<FileStat | null> {
    try {
      const stats = await run<fs.Stats>(
        path,
        (done) => fs.stat(path, done),
        () => fs.statSync(path),
      )
      return {
        byteLength: stats.size,
        isDirectory: stats.isDirectory(),
        modifiedMs: Math.floor(stats.mtimeMs),
      }
    } catch (error) {
      if (error instanceof StorageError && error.fault === 'missing') return null
      throw error
    }
  },

  async syncDirectory(path) {
    const fd = await run<number>(path, (done) => fs.open(path, fs.constants.O_RDONLY, done))
    try {
      await run(path, (done) => fs.fsync(fd, done as fs.NoParamCallback))
    } finally {
      await run(path, (done) => fs.close(fd, done as fs.NoParamCallback))
    }
  },

  async freeBytes(path) {
    const stats = await run<fs.StatsFs>(path, (done) => fs.statfs(path, done))
    return stats.bavail * stats.bsize
  },

  async totalBytes(path) {
    const stats = await run<fs.StatsFs>(path, (done) => fs.statfs(path, done))
    return stats.blocks * stats.bsize
  },

  lock: (path, content) => lockFile(path, FLAGS['append-or-create'], content),

  whileAlone: (work) => shortCalls.whileAlone(work),
}

/**
 * The files below `root`, for a directory that an attacker may be able to write to. It follows no symbolic link below
 * `root`, and opens no device or FIFO: those fail with `corrupt`. Node has no openat(2), so a folder that becomes a link
 * between the check and the operation is not detected.
 */
export function confinedFileSystem(root: string): FileSystem {
  const flagsOf = (mode: OpenMode): number => FLAGS[mode] | fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK
  async function checked(path: string, kind: 'file' | 'directory'): Promise<string> {
    if (!path.startsWith(`${root}/`)) return path
    await checked(dirname(path), 'directory')
    const stats = await run<fs.Stats>(path, (done) => fs.lstat(path, done)).catch((error: StorageError) => {
      if (error.fault !== 'missing') throw error
    })
    if (stats === undefined || (kind === 'file' ? stats.isFile() : stats.isDirectory())) return path
    throw new StorageError('corrupt', path, `expected a regular ${kind}, not a symbolic link or special file`)
  }
  const inCheckedFolder = (path: string) => checked(dirname(path), 'directory').then(() => path)
  return {
    ...nodeFileSystem,
    open: async (path, mode) => openFile(await checked(path, 'file'), flagsOf(mode)),
    lock: async (path, content) =>
      lockFile(await checked(path, 'file'), flagsOf('append-or-create'), content),
    rename: async (from, to) => nodeFileSystem.rename(await inCheckedFolder(from), await inCheckedFolder(to)),
    unlink: async (path) => nodeFileSystem.unlink(await inCheckedFolder(path)),
    stat: async (path) => nodeFileSystem.stat(await inCheckedFolder(path)),
    list: async (path) => nodeFileSystem.list(await checked(path, 'directory')),
    makeDirectory: async (path) => nodeFileSystem.makeDirectory(await checked(path, 'directory')),
    removeDirectory: async (path) => nodeFileSystem.removeDirectory(await checked(path, 'directory')),
  }
}
