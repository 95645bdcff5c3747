import type { Environment } from '../../base/environment.ts'
import { Histogram } from '../../base/histogram.ts'
import { JOURNAL_NAME } from './file-names.ts'
import type { FileLock, FileStat, FileSystem, OpenFile, OpenMode } from './file-system.ts'
import { asStorageError, type StorageErrorCode } from './storage-error.ts'

/** The file category in disk metrics: log segments, the Raft journal, or any other file. */
export type FileKind = 'log' | 'journal' | 'other'

const FILE_KINDS: readonly FileKind[] = ['log', 'journal', 'other']
const BUFFER_COUNT_BUCKETS: readonly number[] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]

/** Write and fsync metrics for one category of files. Durations are in milliseconds. */
export class FileMetrics {
  readonly syncDurations = new Histogram()
  writes = 0
  writtenBytes = 0
  /**
   * The number of buffers in each write. For segment files, this is the number of batches per group commit.
   */
  readonly buffersPerWrite = new Histogram(BUFFER_COUNT_BUCKETS)
  /** Failure counts by operation and error code. */
  readonly failures = new Map<'write' | 'sync', Map<StorageErrorCode, number>>([
    ['write', new Map()],
    ['sync', new Map()],
  ])

  recordFailure(operation: 'write' | 'sync', error: unknown, path: string): void {
    const counts = this.failures.get(operation)!
    const { fault } = asStorageError(error, path)
    counts.set(fault, (counts.get(fault) ?? 0) + 1)
  }
}

/** A `FileSystem` wrapper that counts writes and errors and measures fsync latency. */
export class MeteredFileSystem implements FileSystem {
  readonly metricsByKind: ReadonlyMap<FileKind, FileMetrics> = new Map(
    FILE_KINDS.map((kind) => [kind, new FileMetrics()]),
  )
  readonly #inner: FileSystem
  readonly #environment: Environment

  constructor(inner: FileSystem, environment: Environment) {
    this.#inner = inner
    this.#environment = environment
  }

  async open(path: string, mode: OpenMode): Promise<OpenFile> {
    const file = await this.#inner.open(path, mode)
    return new MeteredFile(file, path, this.metricsByKind.get(kindOf(path))!, this.#environment)
  }

  rename(from: string, to: string): Promise<void> {
    return this.#inner.rename(from, to)
  }

  unlink(path: string): Promise<void> {
    return this.#inner.unlink(path)
  }

  list(path: string): Promise<string[]> {
    return this.#inner.list(path)
  }

  makeDirectory(path: string): Promise<void> {
    return this.#inner.makeDirectory(path)
  }

  removeDirectory(path: string): Promise<void> {
    return this.#inner.removeDirectory(path)
  }

  stat(path: string): Promise<FileStat | null> {
    return this.#inner.stat(path)
  }

  syncDirectory(path: string): Promise<void> {
    return this.#inner.syncDirectory(path)
  }

  freeBytes(path: string): Promise<number> {
    return this.#inner.freeBytes(path)
  }

  totalBytes(path: string): Promise<number> {
    return this.#inner.totalBytes(path)
  }

  lock(path: string, content: string): Promise<FileLock> {
    return this.#inner.lock(path, content)
  }

  whileAlone<T>(work: () => Promise<T>): Promise<T> {
    return this.#inner.whileAlone(work)
  }
}

class MeteredFile implements OpenFile {
  readonly fd: number
  readonly #file: OpenFile
  readonly #path: string
  readonly #metrics: FileMetrics
  readonly #environment: Environment

  constructor(file: OpenFile, path: string, metrics: FileMetrics, environment: Environment) {
    this.fd = file.fd
    this.#file = file
    this.#path = path
    this.#metrics = metrics
    this.#environment = environment
  }

  read(target: Buffer, position: number): Promise<number> {
    return this.#file.read(target, position)
  }

  async write(buffers: readonly Buffer[], position: number): Promise<number> {
    try {
      return this.#recordWrite(await this.#file.write(buffers, position), buffers.length)
    } catch (error) {
      this.#metrics.recordFailure('write', error, this.#path)
      throw error
    }
  }

  async writeSynced(buffers: readonly Buffer[], position: number): Promise<number> {
    const startedMs = this.#environment.monotonicMs()
    try {
      const written = this.#recordWrite(await this.#file.writeSynced(buffers, position), buffers.length)
      this.#metrics.syncDurations.record(this.#environment.monotonicMs() - startedMs)
      return written
    } catch (error) {
      this.#metrics.recordFailure('write', error, this.#path)
      throw error
    }
  }

  #recordWrite(byteLength: number, bufferCount: number): number {
    this.#metrics.writes++
    this.#metrics.writtenBytes += byteLength
    this.#metrics.buffersPerWrite.record(bufferCount)
    return byteLength
  }

  async sync(): Promise<void> {
    const startedMs = this.#environment.monotonicMs()
    try {
      await this.#file.sync()
    } catch (error) {
      this.#metrics.recordFailure('sync', error, this.#path)
      throw error
    }
    this.#metrics.syncDurations.record(this.#environment.monotonicMs() - startedMs)
  }

  truncate(byteLength: number): Promise<void> {
    return this.#file.truncate(byteLength)
  }

  byteLength(): Promise<number> {
    return this.#file.byteLength()
  }

  close(): Promise<void> {
    return this.#file.close()
  }
}

function kindOf(path: string): FileKind {
  if (path.endsWith('.log')) return 'log'
  return path.endsWith(`/${JOURNAL_NAME}`) ? 'journal' : 'other'
}
