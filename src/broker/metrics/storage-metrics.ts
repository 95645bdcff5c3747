import { countBy } from '../../base/collections.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import type { MeteredFileSystem } from '../../storage/files/metered-file-system.ts'
import type { CompactionCounters } from '../partition/compactor.ts'
import type { LogMaintenance } from '../partition/log-maintenance.ts'
import type { Scrubber } from '../partition/scrubber.ts'
import type { Series } from './metric-family.ts'
import {
  counter,
  counterBy,
  durationSamples,
  gauge,
  gaugeBy,
  histogramSamples,
  type MetricFamily,
  type MetricSource,
  metricsPer,
} from './metric-family.ts'

const MS_PER_SECOND = 1000

/** Returns the disk write and fsync metrics. They are available before the data directory is open. */
export function diskMetrics({ metricsByKind }: MeteredFileSystem): MetricFamily[] {
  const perFileType = metricsPer(['file'], () => metricsByKind)
  return [
    {
      name: 'millrace_disk_sync_duration_seconds',
      type: 'histogram',
      labels: ['file'],
      help: 'Latency of each fdatasync or synchronous write, by file type: log (segments), wal (write-ahead log), journal (Raft state) or other.',
      *read() {
        for (const [file, { syncDurations }] of metricsByKind) yield* durationSamples({ file }, syncDurations)
      },
    },
    perFileType.counter(
      'millrace_disk_writes_total',
      'Number of disk write operations, by file type.',
      ({ writes }) => writes,
    ),
    perFileType.counter(
      'millrace_disk_written_bytes_total',
      'Bytes written to disk, by file type.',
      ({ writtenBytes }) => writtenBytes,
    ),
    {
      name: 'millrace_disk_group_commit_batches',
      type: 'histogram',
      labels: [],
      help: 'Number of record batches combined into one log write (group commit).',
      read: () => histogramSamples({}, metricsByKind.get('log')!.buffersPerWrite, 1),
    },
    counterBy(
      ['file', 'operation', 'error'],
      'millrace_disk_failures_total',
      'Number of failed disk writes and fsyncs, by error, such as io or no-space.',
      () => failureSeries(metricsByKind),
    ),
  ]
}

function* failureSeries(metricsByKind: MeteredFileSystem['metricsByKind']): Iterable<Series> {
  for (const [file, { failures }] of metricsByKind)
    for (const [operation, errors] of failures)
      for (const [error, count] of errors) yield [file, operation, error, count]
}

function walCounters({ wal }: DataDirectory): MetricFamily[] {
  return [
    counterBy(
      ['reason'],
      'millrace_disk_wal_declined_total',
      'Number of writes that bypassed the write-ahead log and needed an fsync of their segment, by reason: large, unsynced (after another such write), idle (few writes), unavailable, disk-full, descriptors (raise ulimit -n) or file-full (a checkpoint hangs, or an internal partition cannot wait for it).',
      () => wal.declinedCounts,
    ),
    counterBy(
      ['reason'],
      'millrace_disk_wal_delayed_total',
      'Number of times that writes waited for the write-ahead log, by reason: round-full or checkpoint (the disk is behind), or spacing (a sync waited up to 4 ms, to save IOPS after a slow one).',
      () => wal.delayedCounts,
    ),
  ]
}

const DISK_SPACE_LEVELS: readonly DataDirectory['health']['spaceLevel'][] = ['normal', 'low', 'critical']

/**
 * Returns the metrics for the data directory: disk space, health, and the results of log recovery at startup.
 */
export function directoryMetrics(
  directory: DataDirectory,
  disk: MeteredFileSystem,
  recoveryDurationMs: number,
): MetricSource {
  const outcomes = countBy(directory.recoveryReports.map(({ outcome }) => outcome))
  let freeBytes = Number.NaN
  let totalBytes = Number.NaN
  return {
    async prepare() {
      // Ignore errors here. Other metrics report a failing disk.
      freeBytes = await disk.freeBytes(directory.path).catch(() => Number.NaN)
      totalBytes = await disk.totalBytes(directory.path).catch(() => Number.NaN)
    },
    families: [
      gauge(
        'millrace_disk_free_bytes',
        'Free disk space on the file system of the data directory.',
        () => freeBytes,
      ),
      gauge(
        'millrace_disk_size_bytes',
        'Total size of the file system of the data directory.',
        () => totalBytes,
      ),
      gauge(
        'millrace_disk_wal_bytes',
        'Size of the write-ahead log. It is 0 while the broker has few small writes.',
        () => directory.wal.byteLength,
      ),
      ...walCounters(directory),
      gauge(
        'millrace_disk_full',
        '1 while the broker rejects writes because it is out of disk space, otherwise 0.',
        () => (directory.health.isRejectingProduce ? 1 : 0),
      ),
      gauge(
        'millrace_disk_space_low',
        'Disk space level: 0 is normal, 1 means that free space is below log.free.low.percent, 2 that it is below log.free.critical.percent.',
        () => DISK_SPACE_LEVELS.indexOf(directory.health.spaceLevel),
      ),
      gauge(
        'millrace_disk_stalled',
        '1 while the broker rejects writes because the disk is not responding, otherwise 0.',
        () => (directory.health.isStalled ? 1 : 0),
      ),
      counter(
        'millrace_disk_slow_total',
        'Number of times that a partition waited more than 2 seconds for the disk.',
        () => directory.slowCount,
      ),
      gauge(
        'millrace_directory_failed',
        '1 if a write or fsync to the data directory has failed and the broker needs a restart, otherwise 0.',
        () => (directory.failure === null ? 0 : 1),
      ),
      gauge(
        'millrace_recovery_duration_seconds',
        'Time taken to open and recover the data directory at startup.',
        () => recoveryDurationMs / MS_PER_SECOND,
      ),
      gaugeBy(
        ['outcome'],
        'millrace_recovered_logs',
        'Number of partition logs opened at startup, by outcome: clean (no scan needed), intact (scanned), truncated (torn write removed), adopted (copied from Kafka) or damaged.',
        () => outcomes,
      ),
    ],
  }
}

/** Returns the metrics for compaction, retention and background checksum verification (scrubbing). */
export function logMaintenanceMetrics(
  compaction: CompactionCounters,
  logMaintenance: LogMaintenance,
  scrubber: Scrubber,
): MetricFamily[] {
  return [
    counter('millrace_compaction_runs_total', 'Number of log compaction runs.', () => compaction.runs),
    counter(
      'millrace_compaction_failures_total',
      'Number of log compaction runs that failed because the log could not be read.',
      () => compaction.failures,
    ),
    counter(
      'millrace_compaction_read_bytes_total',
      'Bytes read by log compaction.',
      () => compaction.readBytes,
    ),
    counter(
      'millrace_compaction_written_bytes_total',
      'Bytes written by log compaction.',
      () => compaction.writtenBytes,
    ),
    counter(
      'millrace_compaction_duration_seconds_total',
      'Time spent on log compaction, including throttling pauses.',
      () => compaction.durationMs / MS_PER_SECOND,
    ),
    gauge(
      'millrace_compaction_dirty_ratio',
      'Highest fraction of uncompacted data in any compacted log, as of the last check.',
      () => compaction.dirtyRatioMax,
    ),
    counter(
      'millrace_retention_deleted_segments_total',
      'Number of log segments deleted by retention.',
      () => logMaintenance.deletedSegments,
    ),
    counter(
      'millrace_retention_failures_total',
      'Number of times that applying retention to a log failed.',
      () => logMaintenance.failures,
    ),
    gauge(
      'millrace_retention_held_partitions',
      'Number of partitions that keep expired records because a built-in service needs them or is unavailable.',
      () => logMaintenance.heldPartitions.length,
    ),
    counter(
      'millrace_scrub_checked_bytes_total',
      'Bytes that the background scrubber has read to verify checksums.',
      () => scrubber.checkedBytes,
    ),
    counter(
      'millrace_scrub_corruptions_total',
      'Number of corrupt regions that the background scrubber has found in log segments.',
      () => scrubber.corruptionCount,
    ),
    counter(
      'millrace_scrub_repaired_segments_total',
      'Number of corrupt log segments repaired from replicas on other brokers.',
      () => scrubber.repairedCount,
    ),
  ]
}
