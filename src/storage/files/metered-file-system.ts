import { addTo } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { Histogram } from '../../base/histogram.ts'
import { baseName, isWalName, JOURNAL_NAME } from './file-names.ts'
import { type FileSystem, type OpenFile, wrapFile, wrapFileSystem } from './file-system.ts'
import { asStorageError, type StorageErrorKind } from './storage-error.ts'

/** The file category in disk metrics: log segments, the write-ahead log, the Raft journal, or any other file. */
type FileKind = 'log' | 'wal' | 'journal' | 'other'

const FILE_KINDS: readonly FileKind[] = ['log', 'wal', 'journal', 'other']
const BUFFER_COUNT_BUCKETS: readonly number[] = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024]

/** Write and fsync metrics for one category of files. Durations are in milliseconds. */
class FileMetrics {
  readonly syncDurations = new Histogram()
  writes = 0
  writtenBytes = 0
  /**
   * The number of buffers in each write. For segment files, this is the number of batches per group commit.
   */
  readonly buffersPerWrite = new Histogram(BUFFER_COUNT_BUCKETS)
  /** Failure counts by operation and error code. */
  readonly failures = new Map<'write' | 'sync', Map<StorageErrorKind, number>>([
    ['write', new Map()],
    ['sync', new Map()],
  ])

  recordFailure(operation: 'write' | 'sync', error: unknown, path: string): void {
    addTo(this.failures.get(operation)!, asStorageError(error, path).kind, 1)
  }
}

/** A `FileSystem` with the metrics of its files. */
export interface MeteredFileSystem extends FileSystem {
  readonly metricsByKind: ReadonlyMap<FileKind, FileMetrics>
}

/** Wraps a file system to count writes and errors and to measure fsync latency. */
export function meteredFileSystem(inner: FileSystem, environment: Environment): MeteredFileSystem {
  const metricsByKind = new Map(FILE_KINDS.map((kind) => [kind, new FileMetrics()]))
  const open: FileSystem['open'] = async (path, mode) =>
    meteredFile(await inner.open(path, mode), path, metricsByKind.get(kindOf(path))!, environment)
  return { ...wrapFileSystem(inner, { open }), metricsByKind }
}

function meteredFile(file: OpenFile, path: string, metrics: FileMetrics, environment: Environment): OpenFile {
  const meteredWrite = (isSynced: boolean) => async (buffers: readonly Buffer[], position: number) => {
    const startedMs = isSynced ? environment.monotonicMs() : 0
    try {
      const written = await (isSynced ? file.writeSynced(buffers, position) : file.write(buffers, position))
      metrics.writes++
      metrics.writtenBytes += written
      metrics.buffersPerWrite.record(buffers.length)
      if (isSynced) metrics.syncDurations.record(environment.monotonicMs() - startedMs)
      return written
    } catch (error) {
      metrics.recordFailure('write', error, path)
      throw error
    }
  }
  const sync = async (): Promise<void> => {
    const startedMs = environment.monotonicMs()
    try {
      await file.sync()
    } catch (error) {
      metrics.recordFailure('sync', error, path)
      throw error
    }
    metrics.syncDurations.record(environment.monotonicMs() - startedMs)
  }
  return wrapFile(file, { write: meteredWrite(false), writeSynced: meteredWrite(true), sync })
}

function kindOf(path: string): FileKind {
  if (path.endsWith('.log')) return 'log'
  if (isWalName(baseName(path))) return 'wal'
  return path.endsWith(`/${JOURNAL_NAME}`) ? 'journal' : 'other'
}
