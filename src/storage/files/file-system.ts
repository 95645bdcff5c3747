import type { CachedRead } from '../../base/byte-source.ts'
import { asFatalError, isStorageError, nullIfMissing } from './storage-error.ts'

/**
 * The interface for disk access. Every operation may throw a `StorageError`, and none is retried. To survive
 * a power failure, file contents and length need `OpenFile.sync`, and directory entries need `syncDirectory`.
 */
export interface FileSystem {
  /**
   * Opens a file in one of these modes:
   * - `read`: read-only. The file must exist.
   * - `update`: read-write. The file must exist.
   * - `create`: read-write. The file must not exist.
   * - `append-or-create`: read-write. The file is created if it is missing.
   */
  open(path: string, mode: OpenMode): Promise<OpenFile>
  /** Renames a file or directory, and replaces `to` if it exists. */
  rename(from: string, to: string): Promise<void>
  unlink(path: string): Promise<void>
  /** Returns the sorted names of a directory's entries. */
  list(path: string): Promise<string[]>
  /** Creates a directory and any missing parents, like `mkdir -p`. */
  makeDirectory(path: string): Promise<void>
  /** Returns whether an existing file with a lower-case name is also found under its name in upper case. */
  ignoresCase(path: string): Promise<boolean>
  /** Removes a directory recursively. Succeeds if it does not exist. */
  removeDirectory(path: string): Promise<void>
  /** Returns the metadata of a file or directory, or null if the path does not exist. */
  stat(path: string): Promise<FileStat | null>
  syncDirectory(path: string): Promise<void>
  /** Returns the space available to unprivileged users on the file system that contains `path`. */
  freeBytes(path: string): Promise<number>
  /** Returns the total size of the file system that contains `path`. */
  totalBytes(path: string): Promise<number>
  /**
   * Takes an exclusive advisory lock on a file, creating it if needed, and writes `content` to it. If `content`
   * is null, takes a shared lock on an existing file instead, which needs no permission to write.
   * @throws StorageError `locked` if the lock is already held.
   */
  lock(path: string, content: string | null): Promise<FileLock>
  /**
   * Runs `work` and lets fast file operations block the event loop meanwhile. Use it only while no requests
   * are served, as during startup and shutdown.
   */
  withBlockingIo<T>(work: () => Promise<T>): Promise<T>
  /** Set if the file system encrypts segments. Any other file with records must be encrypted with it. */
  readonly cipher?: BlockCipher | undefined
}

/** Encrypts numbered blocks of any size with the data keys of a directory. */
export interface BlockCipher {
  currentKeyId(): number
  /**
   * Encrypts or decrypts `bytes` in place. Never encrypt two blocks with the same `salt` and `number`.
   * @throws StorageError `unsupported-format` if the key is unknown
   */
  apply(keyId: number, salt: Buffer, number: number, bytes: Buffer): void
}

/** The file system of a directory that several processes write without a lock. */
export interface SharedFileSystem extends FileSystem {
  /**
   * Creates a hard link, which is atomic on NFS too. Resolves to false if the file system has no hard links.
   * @throws StorageError `exists`
   */
  link(from: string, to: string): Promise<boolean>
  /** Like `stat` for several entries of one directory, but does not follow symbolic links. */
  statEntries(directory: string, names: readonly string[]): Promise<(FileStat | null)[]>
  /** Removes a directory. Fails unless it is empty. */
  removeEmptyDirectory(path: string): Promise<void>
}

export type OpenMode = 'read' | 'update' | 'create' | 'append-or-create'

export interface FileStat {
  readonly byteLength: number
  readonly isDirectory: boolean
  readonly modifiedMs: number
}

/** An advisory file lock, held until it is released or the process exits. */
export interface FileLock {
  release(): void
}

/** An open file with positional reads and writes. Operations may run concurrently. */
export interface OpenFile {
  /** The file descriptor for sendfile(2), or -1 if the file has none. */
  readonly fd: number
  /** Reads from `position` until `target` is full or the file ends. Returns the number of bytes read. */
  read(target: Buffer, position: number): Promise<number>
  /**
   * Writes the buffers consecutively at `position`. Returns the number of bytes written, which may be fewer
   * than requested.
   */
  write(buffers: readonly Buffer[], position: number): Promise<number>
  /**
   * Like `write`, but the written bytes are durable on return. Earlier writes are not necessarily flushed.
   */
  writeSynced(buffers: readonly Buffer[], position: number): Promise<number>
  /** Flushes the file's contents and length to stable storage (fdatasync). */
  sync(): Promise<void>
  truncate(byteLength: number): Promise<void>
  byteLength(): Promise<number>
  close(): Promise<void>
  /**
   * Returns false if a log must put new batches into another segment, for example because this file lacks the current
   * encryption key. Also works after `close`. Default: true.
   */
  readonly isAppendable?: (() => boolean) | undefined
  /** Resolves to whether a write would be encrypted. Default: false. */
  readonly isEncrypted?: (() => Promise<boolean>) | undefined
  /**
   * Writes bytes that were just read at `position`, so that the next fsync includes them. A crash never damages them. Do not
   * pass other bytes: an encrypted file would reuse a key stream. Default: `writeFully`.
   */
  readonly writeBack?: ((bytes: Buffer, position: number) => Promise<void>) | undefined
  /** Like `read`, but does not decrypt. Default: `read`. */
  readonly readStored?: OpenFile['read'] | undefined
  /** See `FileRegion.decodeCached`. */
  readonly decodeCached?: ((read: CachedRead, target: Buffer, position: number) => boolean) | undefined
}

/** Returns a file system that forwards to `inner`, except for the operations in `overrides`. */
export function wrapFileSystem(
  inner: FileSystem,
  overrides: Pick<FileSystem, 'open'> & Partial<FileSystem>,
): FileSystem {
  return {
    rename: (from, to) => inner.rename(from, to),
    unlink: (path) => inner.unlink(path),
    list: (path) => inner.list(path),
    makeDirectory: (path) => inner.makeDirectory(path),
    removeDirectory: (path) => inner.removeDirectory(path),
    stat: (path) => inner.stat(path),
    ignoresCase: (path) => inner.ignoresCase(path),
    syncDirectory: (path) => inner.syncDirectory(path),
    freeBytes: (path) => inner.freeBytes(path),
    totalBytes: (path) => inner.totalBytes(path),
    lock: (path, content) => inner.lock(path, content),
    withBlockingIo: (work) => inner.withBlockingIo(work),
    cipher: inner.cipher,
    ...overrides,
  }
}

/** Returns a file that forwards to `inner`, except for the operations in `overrides`. */
export function wrapFile(inner: OpenFile, overrides: Partial<OpenFile>): OpenFile {
  return {
    fd: inner.fd,
    read: (target, position) => inner.read(target, position),
    write: (buffers, position) => inner.write(buffers, position),
    writeSynced: (buffers, position) => inner.writeSynced(buffers, position),
    sync: () => inner.sync(),
    truncate: (byteLength) => inner.truncate(byteLength),
    byteLength: () => inner.byteLength(),
    close: () => inner.close(),
    isAppendable: inner.isAppendable,
    isEncrypted: inner.isEncrypted,
    readStored: inner.readStored,
    writeBack: inner.writeBack,
    decodeCached: inner.decodeCached,
    ...overrides,
  }
}

/**
 * Writes all the buffers, continuing after short writes. With `shouldSync`, the bytes are durable on return.
 * @throws StorageError if a write fails or makes no progress.
 */
export async function writeFully(
  file: OpenFile,
  buffers: readonly Buffer[],
  position: number,
  shouldSync = false,
): Promise<void> {
  let remaining = buffers
  let at = position
  while (remaining.length > 0) {
    const written = await (shouldSync ? file.writeSynced(remaining, at) : file.write(remaining, at))
    at += written
    remaining = dropBytes(remaining, written)
  }
}

/** Returns the buffers without their first `count` bytes. */
export function dropBytes(buffers: readonly Buffer[], count: number): readonly Buffer[] {
  let index = 0
  let remaining = count
  while (index < buffers.length && remaining >= buffers[index]!.length) remaining -= buffers[index++]!.length
  const rest = buffers.slice(index)
  if (remaining > 0) rest[0] = rest[0]!.subarray(remaining)
  return rest
}

/** Opens a file, runs `use`, and closes the file, even if `use` fails. */
export async function withFile<T>(
  fileSystem: FileSystem,
  path: string,
  mode: OpenMode,
  use: (file: OpenFile) => Promise<T>,
): Promise<T> {
  const file = await fileSystem.open(path, mode)
  try {
    return await use(file)
  } finally {
    await file.close()
  }
}

/** Reads an entire file, or returns null if it does not exist. */
export function readFileIfExists(fileSystem: FileSystem, path: string): Promise<Buffer | null> {
  return withFile(fileSystem, path, 'read', async (file) => {
    const content = Buffer.allocUnsafe(await file.byteLength())
    const count = await file.read(content, 0)
    return count === content.length ? content : content.subarray(0, count)
  }).catch(nullIfMissing)
}

export async function unlinkIfExists(fileSystem: FileSystem, path: string): Promise<void> {
  if ((await fileSystem.stat(path)) !== null) await fileSystem.unlink(path)
}

/** The contents to write to a file: a buffer, or a callback that fills the empty file. */
type FileContent = Buffer | ((file: OpenFile) => Promise<void>)

/**
 * Replaces a file so that a crash leaves either the old or the new contents. Writes and fsyncs `<name>.tmp`,
 * renames it, and fsyncs the directory. A leftover `.tmp` file is overwritten.
 */
export async function replaceFileAtomically(
  fileSystem: FileSystem,
  directory: string,
  name: string,
  content: FileContent,
): Promise<void> {
  const path = `${directory}/${name}`
  await writeFileAndSync(fileSystem, `${path}.tmp`, content)
  await fileSystem.rename(`${path}.tmp`, path)
  await fileSystem.syncDirectory(directory)
}

/**
 * Fsyncs a directory, and converts ENOSPC to a fatal `io` error because a failed fsync must not be retried.
 * EMFILE stays retryable, because the fsync never started.
 */
export async function syncDirectoryStrict(fileSystem: FileSystem, directory: string): Promise<void> {
  try {
    await fileSystem.syncDirectory(directory)
  } catch (error) {
    throw isStorageError(error, 'no-space') ? asFatalError(error, directory) : error
  }
}

/** Creates or overwrites a file and fsyncs it. Does not fsync the parent directory. */
export function writeFileAndSync(fileSystem: FileSystem, path: string, content: FileContent): Promise<void> {
  return withFile(fileSystem, path, 'append-or-create', async (file) => {
    await file.truncate(0)
    await (Buffer.isBuffer(content) ? writeFully(file, [content], 0) : content(file))
    await file.sync()
  })
}
