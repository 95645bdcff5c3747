import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import type { DiskMeter, FileKind, FileMeter } from '../../storage/files/disk-meter.ts'
import type { CompactionCounters } from '../partition/compactor.ts'
import type { Housekeeping } from '../partition/housekeeping.ts'
import type { Scrubber } from '../partition/scrubber.ts'
import {
  countBy,
  distributionSamples,
  durationSamples,
  type MetricFamily,
  type MetricSource,
  single,
} from './metric-family.ts'

const MS_OF_SECOND = 1000

/** The metrics of the disk's operations: there before the data directory is. */
export function diskMetrics({ kinds }: DiskMeter): MetricSource {
  const counted = (name: string, help: string, value: (meter: FileMeter) => number): MetricFamily => ({
    name,
    type: 'counter',
    labels: ['file'],
    help,
    read: () => Array.from(kinds, ([file, meter]) => ({ labels: { file }, value: value(meter) })),
  })
  const families: readonly MetricFamily[] = [
    {
      name: 'millrace_disk_sync_duration_seconds',
      type: 'histogram',
      labels: ['file'],
      help: 'Latency of each fdatasync or synchronous write, by file type: log (partition data), journal (Raft state) or other.',
      *read() {
        for (const [file, { syncs }] of kinds) yield* durationSamples({ file }, syncs)
      },
    },
    counted(
      'millrace_disk_writes_total',
      'Number of disk write operations, by file type.',
      ({ writes }) => writes,
    ),
    counted(
      'millrace_disk_written_bytes_total',
      'Bytes written to disk, by file type.',
      ({ writtenBytes }) => writtenBytes,
    ),
    {
      name: 'millrace_disk_group_commit_batches',
      type: 'histogram',
      labels: [],
      help: 'Number of record batches combined into one log write (group commit).',
      read: () => distributionSamples({}, kinds.get('log')!.groups, 1),
    },
    {
      name: 'millrace_disk_failures_total',
      type: 'counter',
      labels: ['file', 'operation', 'error'],
      help: 'Number of failed disk writes and fsyncs, by error, such as io or no-space.',
      *read() {
        for (const [file, { failures }] of kinds) yield* failuresOf(file, failures)
      },
    },
  ]
  return { families }
}

function* failuresOf(file: FileKind, failures: FileMeter['failures']) {
  for (const [operation, faults] of failures)
    for (const [fault, value] of faults) yield { labels: { file, operation, error: fault }, value }
}

const OUTCOME_LABELS: Readonly<Record<string, string>> = { whole: 'intact', cut: 'truncated' }
const ROOMS: readonly DataDirectory['health']['room'][] = ['ample', 'low', 'scarce']

/** The metrics of the data directory, and of what was found when it was opened. */
export function directoryMetrics(directory: DataDirectory, disk: DiskMeter, openingMs: number): MetricSource {
  let freeBytes = Number.NaN
  let totalBytes = Number.NaN
  const outcomes = countBy(directory.reports.map(({ outcome }) => OUTCOME_LABELS[outcome] ?? outcome))
  return {
    async prepare() {
      // A disk that does not answer is told by other metrics.
      freeBytes = await disk.freeBytes(directory.path).catch(() => Number.NaN)
      totalBytes = await disk.totalBytes(directory.path).catch(() => Number.NaN)
    },
    families: [
      single(
        'gauge',
        'millrace_disk_free_bytes',
        'Free disk space on the file system of the data directory.',
        () => freeBytes,
      ),
      single(
        'gauge',
        'millrace_disk_size_bytes',
        'Total size of the file system of the data directory.',
        () => totalBytes,
      ),
      single(
        'gauge',
        'millrace_disk_full',
        '1 while the broker rejects writes because it is out of disk space, otherwise 0.',
        () => (directory.health.refusesRecords ? 1 : 0),
      ),
      single(
        'gauge',
        'millrace_disk_space_low',
        'Disk space level: 0 is normal, 1 means that free space is below log.free.low.percent, 2 that it is below log.free.critical.percent.',
        () => ROOMS.indexOf(directory.health.room),
      ),
      single(
        'gauge',
        'millrace_disk_stalled',
        '1 while the broker rejects writes because the disk is not responding, otherwise 0.',
        () => (directory.health.isStalled ? 1 : 0),
      ),
      single(
        'counter',
        'millrace_disk_slow_total',
        'Number of times that a partition waited more than 2 seconds for the disk.',
        () => directory.slowCount,
      ),
      single(
        'gauge',
        'millrace_directory_failed',
        '1 if a write or fsync to the data directory has failed and the broker needs a restart, otherwise 0.',
        () => (directory.failure === null ? 0 : 1),
      ),
      single(
        'gauge',
        'millrace_recovery_duration_seconds',
        'Time taken to open and recover the data directory at startup.',
        () => openingMs / MS_OF_SECOND,
      ),
      {
        name: 'millrace_recovered_logs',
        type: 'gauge',
        labels: ['outcome'],
        help: 'Number of partition logs opened at startup, by outcome: clean (no scan needed), intact (scanned), truncated (torn write removed), adopted (copied from Kafka) or damaged.',
        read: () => Array.from(outcomes, ([outcome, value]) => ({ labels: { outcome }, value })),
      },
    ],
  }
}

/** The metrics of compaction, retention, and of what is read again to be checked. */
export function cleaningMetrics(
  compaction: CompactionCounters,
  housekeeping: Housekeeping,
  scrubber: Scrubber,
): MetricSource {
  const counter = (name: string, help: string, value: () => number) => single('counter', name, help, value)
  return {
    families: [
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
        () => compaction.durationMs / MS_OF_SECOND,
      ),
      single(
        'gauge',
        'millrace_compaction_dirty_ratio',
        'Highest fraction of uncompacted data in any compacted log, as of the last check.',
        () => compaction.dirtyRatioMax,
      ),
      counter(
        'millrace_retention_deleted_segments_total',
        'Number of log segments deleted by retention.',
        () => housekeeping.deletedSegments,
      ),
      counter(
        'millrace_retention_failures_total',
        'Number of times that applying retention to a log failed.',
        () => housekeeping.failures,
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
        () => scrubber.healedCount,
      ),
    ],
  }
}
