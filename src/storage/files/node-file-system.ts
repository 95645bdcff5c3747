import * as fs from 'node:fs'
import { basename, dirname } from 'node:path'
import { callbackify } from 'node:util'
import { systemEnvironment } from '../../base/environment.ts'
import { IS_LINUX } from '../../base/platform.ts'
import { BlockingIoPolicy } from './blocking-io-policy.ts'
import type { FileLock, FileStat, FileSystem, OpenFile, OpenMode, SharedFileSystem } from './file-system.ts'
import { bindFlock, type TryLock } from './flock.ts'
import { statFileSystem } from './statfs.ts'
import { nullIfMissing, StorageError, type StorageErrorKind } from './storage-error.ts'
import { WriteThread } from './write-thread.ts'

/**
 * The flock(2) binding. It is loaded on first use, so that commands that lock no directory load no native
 * package.
 */
let tryLock: TryLock | undefined

/** Files are owner-only, because they contain records, keys and passwords. */
const PRIVATE_FILE_MODE = 0o600
/** Directories are owner-only, because their entries reveal topic names. */
const PRIVATE_DIRECTORY_MODE = 0o700
/** The mode of implicitly created parent directories, restricted only by the umask. */
const PARENT_DIRECTORY_MODE = 0o777

const FLAGS: Record<OpenMode, number> = {
  read: fs.constants.O_RDONLY,
  update: fs.constants.O_RDWR,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL,
  'append-or-create': fs.constants.O_RDWR | fs.constants.O_CREAT,
}

const KINDS_BY_ERRNO: Readonly<Record<string, StorageErrorKind>> = {
  ENOSPC: 'no-space',
  EDQUOT: 'no-space',
  EEXIST: 'exists',
  ENOENT: 'missing',
  EMFILE: 'no-descriptors',
  ENFILE: 'no-descriptors',
}

function translateErrno(error: NodeJS.ErrnoException, path: string): StorageError {
  return new StorageError(KINDS_BY_ERRNO[error.code ?? ''] ?? 'io', path, error.message, { cause: error })
}

type Callback<T> = (error: NodeJS.ErrnoException | null, value: T) => void

/**
 * The limit on concurrent thread pool calls. Further calls are queued. Node delivers all pending completions
 * in one event loop iteration, so without a limit, writing to thousands of logs would cause one long
 * iteration after another.
 */
const IN_FLIGHT_CALLS_MAX = 128
let inFlightCount = 0
/**
 * The FIFO queue of file operations that wait for the thread pool. The entries before `startedCount` have
 * already started.
 */
let queuedCalls: (() => void)[] = []
let startedCount = 0

const writeThread = new WriteThread(systemEnvironment)
const blockingPolicy = new BlockingIoPolicy()
/** The largest read or write that may run as a blocking call. */
const BLOCKING_IO_BYTES_MAX = 65536

/**
 * Runs a file operation on the thread pool and converts its error to a `StorageError`. Uses the equivalent
 * `blockingCall` instead if `BlockingIoPolicy` allows it.
 */
function run<T = void>(path: string, start: (done: Callback<T>) => void, blockingCall?: () => T): Promise<T> {
  if (blockingCall !== undefined && blockingPolicy.shouldBlock()) return runBlocking(path, blockingCall)
  return new Promise((resolve, reject) => {
    const submit = (): void => {
      try {
        start((error, value) => {
          onCallFinished()
          if (error) reject(translateErrno(error, path))
          else resolve(value)
        })
      } catch (error) {
        onCallFinished()
        reject(error)
      }
    }
    if (inFlightCount < IN_FLIGHT_CALLS_MAX) {
      inFlightCount++
      submit()
    } else queuedCalls.push(submit)
  })
}

async function runBlocking<T>(path: string, call: () => T): Promise<T> {
  const startMs = systemEnvironment.monotonicMs()
  try {
    return call()
  } catch (error) {
    throw translateErrno(error as NodeJS.ErrnoException, path)
  } finally {
    blockingPolicy.recordDuration(systemEnvironment.monotonicMs() - startMs)
  }
}

/** Starts the oldest queued call, if there is one. */
function onCallFinished(): void {
  const next = queuedCalls[startedCount]
  if (next === undefined) {
    inFlightCount--
    return
  }
  startedCount++
  if (startedCount * 2 > queuedCalls.length) {
    queuedCalls = queuedCalls.slice(startedCount)
    startedCount = 0
  }
  next()
}

/**
 * The number of synced writes after which a file gets an O_DSYNC descriptor. That saves one thread pool round
 * trip per write but costs a descriptor, so at most `DSYNC_FILES_MAX` files get one. Other files use write
 * and fdatasync.
 */
const DSYNC_WRITES_MIN = 16
const DSYNC_FILES_MAX = 64
let dsyncFileCount = 0

/**
 * An open file backed by a raw descriptor. Node's `FileHandle` costs several times more per call, and
 * sendfile(2) needs the descriptor.
 */
class NodeFile implements OpenFile {
  readonly fd: number
  readonly #path: string
  readonly #isSegment: boolean
  #syncedWrites = 0
  #dsyncFd: number | null = null

  constructor(fd: number, path: string, isSegment: boolean) {
    this.#isSegment = isSegment
    this.fd = fd
    this.#path = path
  }

  async read(target: Buffer, position: number): Promise<number> {
    let count = 0
    while (count < target.length) {
      const remaining = target.length - count
      const bytesRead = await run<number>(
        this.#path,
        (done) => fs.read(this.fd, target, count, remaining, position + count, done),
        remaining > BLOCKING_IO_BYTES_MAX
          ? undefined
          : () => fs.readSync(this.fd, target, count, remaining, position + count),
      ).catch((error: StorageError) => {
        if (error.kind !== 'io') throw error
        throw new StorageError('unreadable', error.path, error.message, { position, cause: error })
      })
      if (bytesRead === 0) break
      count += bytesRead
    }
    return count
  }

  async write(buffers: readonly Buffer[], position: number): Promise<number> {
    const isSmall = buffers.length === 1 && buffers[0]!.length <= BLOCKING_IO_BYTES_MAX
    const written = await run<number>(
      this.#path,
      this.#isSegment
        ? (done) => writeThread.write(this.fd, buffers, position, done)
        : (done) => fs.writev(this.fd, buffers as Buffer[], position, done),
      isSmall ? () => fs.writevSync(this.fd, buffers as Buffer[], position) : undefined,
    )
    return this.#checkProgress(written, buffers, position)
  }

  /** @throws StorageError if a non-empty write wrote no bytes, because the caller would retry forever. */
  #checkProgress(written: number, buffers: readonly Buffer[], position: number): number {
    if (written === 0 && buffers.some((buffer) => buffer.length > 0)) {
      throw new StorageError('io', this.#path, 'a disk write made no progress', { position })
    }
    return written
  }

  async writeSynced(buffers: readonly Buffer[], position: number): Promise<number> {
    const fd = this.#dsyncFd ?? (await this.#openDsync())
    if (fd === null) {
      const written = await this.write(buffers, position)
      await this.sync()
      return written
    }
    const written = await run<number>(this.#path, (done) =>
      fs.writev(fd, buffers as Buffer[], position, done),
    )
    return this.#checkProgress(written, buffers, position)
  }

  /**
   * Opens a second descriptor with O_DSYNC. Returns null if the file does not qualify yet or the open fails.
   */
  async #openDsync(): Promise<number | null> {
    // On macOS, O_DSYNC leaves the data in the drive's cache. Node's fdatasync flushes that, with F_FULLFSYNC.
    if (!IS_LINUX) return null
    if (++this.#syncedWrites % DSYNC_WRITES_MIN !== 0 || dsyncFileCount >= DSYNC_FILES_MAX) return null
    dsyncFileCount++
    // Reopen through /proc, because the file may have been renamed.
    const flags = fs.constants.O_WRONLY | fs.constants.O_DSYNC
    const path = `/proc/self/fd/${this.fd}`
    this.#dsyncFd = await run<number>(path, (done) => fs.open(path, flags, done)).catch(() => null)
    if (this.#dsyncFd === null) dsyncFileCount--
    return this.#dsyncFd
  }

  sync(): Promise<void> {
    return run(this.#path, (done) => fs.fdatasync(this.fd, done as fs.NoParamCallback))
  }

  truncate(byteLength: number): Promise<void> {
    return run(
      this.#path,
      (done) => fs.ftruncate(this.fd, byteLength, done as fs.NoParamCallback),
      // Only small or new files are truncated to zero. Other truncations may free many blocks and must not
      // block.
      byteLength > 0 ? undefined : () => fs.ftruncateSync(this.fd, 0),
    )
  }

  async byteLength(): Promise<number> {
    return (await run<fs.Stats>(this.#path, (done) => fs.fstat(this.fd, done))).size
  }

  async close(): Promise<void> {
    const dsyncFd = this.#dsyncFd
    if (dsyncFd !== null) {
      this.#dsyncFd = null
      dsyncFileCount--
      await run(this.#path, (done) => fs.close(dsyncFd, done as fs.NoParamCallback))
    }
    await run(
      this.#path,
      (done) => fs.close(this.fd, done as fs.NoParamCallback),
      () => fs.closeSync(this.fd),
    )
  }
}

/**
 * Creates a directory and any missing parents. Node's recursive mkdir can hang on a file system that does not
 * allow new directories.
 */
async function createDirectories(path: string, mode: number): Promise<void> {
  try {
    await run<void>(path, (done) => fs.mkdir(path, mode, done as fs.NoParamCallback))
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
    if (error.kind === 'exists' && (await nodeFileSystem.stat(path))?.isDirectory === true) return
    const parent = dirname(path)
    if (error.kind !== 'missing' || parent === path || (await nodeFileSystem.stat(parent)) !== null)
      throw error
    await createDirectories(parent, PARENT_DIRECTORY_MODE)
    await createDirectories(path, mode)
  }
}

/** Writes the lock holder's description in place, so that it needs no new disk space. Ignores ENOSPC. */
function writeLockHolder(fd: number, content: string): void {
  try {
    const byteLength = fs.writeSync(fd, content, 0)
    fs.ftruncateSync(fd, byteLength)
  } catch (error) {
    if (translateErrno(error as NodeJS.ErrnoException, '').kind === 'no-space') return
    fs.closeSync(fd)
    throw error
  }
}

async function openFile(
  path: string,
  flags: number,
  pathInErrors = path,
  isSegment = false,
): Promise<OpenFile> {
  const fd = await run<number>(
    path,
    (done) => fs.open(path, flags, PRIVATE_FILE_MODE, done),
    () => fs.openSync(path, flags, PRIVATE_FILE_MODE),
  )
  return new NodeFile(fd, pathInErrors, isSegment)
}

function toFileStat(stats: fs.Stats): FileStat {
  return { byteLength: stats.size, isDirectory: stats.isDirectory(), modifiedMs: Math.floor(stats.mtimeMs) }
}

async function link(from: string, to: string): Promise<boolean> {
  try {
    await run(to, (done) => fs.link(from, to, done as fs.NoParamCallback))
    return true
  } catch (error) {
    if (error instanceof StorageError && /\b(EPERM|ENOTSUP|ENOSYS):/.test(error.message)) return false
    if (!(error instanceof StorageError) || error.kind !== 'exists') throw error
    // If a response is lost, an NFS client repeats the request, which then meets its own link: see link(2).
    const inodeOf = async (path: string) =>
      // tidy: allow bigint: a file server can use all 64 bits of an inode number
      (await run<fs.BigIntStats>(path, (done) => fs.lstat(path, { bigint: true }, done))).ino
    if ((await inodeOf(from)) === (await inodeOf(to))) return true
    throw error
  }
}

async function statEntries(directory: string, names: readonly string[]): Promise<(FileStat | null)[]> {
  const entries: (FileStat | null)[] = []
  for (const path of names.map((name) => `${directory}/${name}`))
    entries.push(await run<fs.Stats>(path, (done) => fs.lstat(path, done)).then(toFileStat, nullIfMissing))
  return entries
}

/** How much of a lock file an error message may quote. */
const HOLDER_BYTES_MAX = 512

async function lockFile(path: string, flags: number, content: string | null): Promise<FileLock> {
  tryLock ??= bindFlock()
  const fd = await run<number>(path, (done) => fs.open(path, flags, 0o644, done))
  try {
    if (!tryLock(fd, content === null)) {
      const bytes = Buffer.alloc(HOLDER_BYTES_MAX)
      const holder = bytes.toString('utf8', 0, fs.readSync(fd, bytes, 0, bytes.length, 0)).trim()
      throw new StorageError('locked', path, `in use by ${holder === '' ? 'another process' : holder}`)
    }
  } catch (error) {
    fs.closeSync(fd)
    throw error instanceof StorageError ? error : translateErrno(error as Error, path)
  }
  if (content !== null) writeLockHolder(fd, content)
  return { release: () => fs.closeSync(fd) }
}

/**
 * The `FileSystem` for the real disk, using Node's thread pool. Rename, unlink and fsync are never retried.
 */
export const nodeFileSystem: FileSystem = {
  open: (path, mode) => openFile(path, FLAGS[mode], path, path.endsWith('.log')),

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

  makeDirectory: (path) => createDirectories(path, PRIVATE_DIRECTORY_MODE),

  removeDirectory: (path) =>
    run(path, (done) => fs.rm(path, { recursive: true, force: true }, done as fs.NoParamCallback)),

  async stat(path): Promise<FileStat | null> {
    const stats = await run<fs.Stats>(
      path,
      (done) => fs.stat(path, done),
      () => fs.statSync(path),
    ).catch(nullIfMissing)
    return stats && toFileStat(stats)
  },

  async ignoresCase(path) {
    return (await nodeFileSystem.stat(`${dirname(path)}/${basename(path).toUpperCase()}`)) !== null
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
    const stats = await run<fs.StatsFs>(path, (done) => callbackify(statFileSystem)(path, done))
    return stats.bavail * stats.bsize
  },

  async totalBytes(path) {
    const stats = await run<fs.StatsFs>(path, (done) => callbackify(statFileSystem)(path, done))
    return stats.blocks * stats.bsize
  },

  lock: (path, content) => lockFile(path, FLAGS[content === null ? 'read' : 'append-or-create'], content),

  withBlockingIo: (work) => blockingPolicy.allowBlocking(work),
}

/**
 * Returns a file system for a directory that an attacker may be able to write to. Below `root`, symbolic
 * links, devices and FIFOs fail with `corrupt`.
 *
 * Node has no openat(2). Instead, each operation opens the folder without following links, and addresses it
 * through /proc/self/fd, so that replacing the folder meanwhile has no effect. Without /proc, the check and
 * the operation are separate steps.
 */
export function confinedFileSystem(root: string): SharedFileSystem {
  const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = fs.constants
  const flagsOf = (mode: OpenMode): number => FLAGS[mode] | O_NOFOLLOW | O_NONBLOCK
  const hasProc = fs.existsSync('/proc/self/fd')
  type Operation<Result> = (pinnedPath: string) => Promise<Result>

  async function inDirectory<Result>(path: string, operation: Operation<Result>): Promise<Result> {
    if (!path.startsWith(`${root}/`)) return operation(path)
    const directory = await checked(path, 'directory', (pinned) =>
      openFile(pinned, flagsOf('read') | O_DIRECTORY),
    )
    const pinned = hasProc ? `/proc/self/fd/${directory.fd}` : path
    try {
      return await operation(pinned)
    } catch (error) {
      if (error instanceof StorageError) error.message = error.message.replaceAll(pinned, path)
      throw error
    } finally {
      await directory.close()
    }
  }

  function inParent<Result>(path: string, operation: Operation<Result>): Promise<Result> {
    if (!path.startsWith(`${root}/`)) return operation(path)
    return inDirectory(dirname(path), (parent) => operation(`${parent}/${basename(path)}`))
  }

  function checked<Result>(path: string, kind: 'file' | 'directory', operation: Operation<Result>) {
    return inParent(path, async (pinned) => {
      const stats = await run<fs.Stats>(path, (done) => fs.lstat(pinned, done)).catch(nullIfMissing)
      if (stats === null || (kind === 'file' ? stats.isFile() : stats.isDirectory())) return operation(pinned)
      throw new StorageError(
        'corrupt',
        path,
        `expected a regular ${kind}, not a symbolic link or special file`,
      )
    })
  }

  return {
    ...nodeFileSystem,
    open: (path, mode) => checked(path, 'file', (pinned) => openFile(pinned, flagsOf(mode), path)),
    lock: (path, content) =>
      checked(path, 'file', (pinned) => lockFile(pinned, flagsOf('append-or-create'), content)),
    rename: (from, to) =>
      inParent(from, (source) => inParent(to, (target) => nodeFileSystem.rename(source, target))),
    unlink: (path) => inParent(path, nodeFileSystem.unlink),
    stat: (path) => inParent(path, nodeFileSystem.stat).catch(nullIfMissing),
    list: (path) => inDirectory(path, nodeFileSystem.list),
    syncDirectory: (path) => inDirectory(path, nodeFileSystem.syncDirectory),
    makeDirectory: (path) => inParent(path, nodeFileSystem.makeDirectory),
    removeDirectory: (path) => inParent(path, nodeFileSystem.removeDirectory),
    link: (from, to) => inParent(from, (source) => inParent(to, (target) => link(source, target))),
    statEntries: (path, names) => inDirectory(path, (pinned) => statEntries(pinned, names)),
    removeEmptyDirectory: (path) =>
      inParent(path, (pinned) => run(path, (done) => fs.rmdir(pinned, done as fs.NoParamCallback))),
  }
}
