import { getOrCreate, sumBy } from '../../base/collections.ts'
import type { ArchiveStatus } from '../partition/archive-tier.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { gaugeBy, type MetricFamily, type MetricSource, metricsPer } from './metric-family.ts'
import { OVERFLOW_LABEL } from './topic-metrics.ts'

type RequestCounts = Readonly<Record<'count' | 'failures' | 'bytes', number>>

interface ArchiveStatistics {
  readonly store: { readonly requests: Readonly<Record<string, RequestCounts>> }
  readonly failures: Readonly<Record<'upload' | 'read' | 'delete', number>>
  readonly cache: { readonly usedBytes: number }
}

/** Returns the metrics of tiered storage. They have no series while `archive` returns null. */
export function archiveMetrics(
  archive: () => { readonly context: ArchiveStatistics; readonly problem: string | null } | null,
  registry: PartitionRegistry,
  topicsMax: number,
): MetricSource {
  const byTopic = new Map<string, ArchiveStatus[]>()
  const failingByTopic = new Map<string, number>()
  const prepare = (): void => {
    byTopic.clear()
    failingByTopic.clear()
    const problem = archive()?.problem
    if (problem === undefined) return
    for (const partition of registry.partitions()) {
      if (partition.config.archiveEpoch === null) continue
      const { topic, archive: tier } = partition
      const label = failingByTopic.has(topic) || failingByTopic.size < topicsMax ? topic : OVERFLOW_LABEL
      const isFailing = Boolean(tier?.error ?? problem)
      failingByTopic.set(label, (failingByTopic.get(label) ?? 0) + Number(isFailing))
      const status = tier?.status
      if (status) getOrCreate(byTopic, label, () => []).push(status)
    }
  }
  const isListed = ({ endOffset }: ArchiveStatus) => endOffset !== null
  const perTopic = metricsPer<ArchiveStatus[]>(['topic'], () =>
    [...byTopic].filter(([, all]) => all.every(isListed)),
  )
  const families = [
    perTopic.gauge(
      'millrace_archive_size_bytes',
      'Size of the archived records of the partitions that this broker leads. Absent while unknown.',
      (all) => sumBy(all, ({ archivedBytes }) => archivedBytes!),
    ),
    perTopic.gauge(
      'millrace_archive_upload_lag_bytes',
      'Size of the closed segments that are not completely archived. Absent while unknown.',
      (all) => sumBy(all, ({ pendingBytes }) => pendingBytes),
    ),
    perTopic.gauge(
      'millrace_archive_upload_lag_seconds',
      'Time since the oldest segment that is not completely archived was closed. Absent while unknown.',
      (all) => all.reduce((max, { pendingMs }) => Math.max(max, pendingMs), 0) / 1000,
    ),
    gaugeBy(
      ['topic'],
      'millrace_archive_failing_partitions',
      'Replicas on this broker whose last attempt to open the archive, to find their records in it, or to upload has failed.',
      () => [...failingByTopic],
    ),
    ...brokerFamilies(() => archive()?.context ?? null),
  ]
  return { families, prepare }
}

function brokerFamilies(archive: () => ArchiveStatistics | null): MetricFamily[] {
  const perOperation = metricsPer<RequestCounts>(['operation'], () =>
    Object.entries(archive()?.store.requests ?? {}),
  )
  const perBroker = metricsPer<ArchiveStatistics>([], () => (archive() === null ? [] : [[archive()!]]))
  return [
    perOperation.counter(
      'millrace_archive_requests_total',
      'Requests to the archive, by operation: put, get, list or delete.',
      ({ count }) => count,
    ),
    perOperation.counter(
      'millrace_archive_request_failures_total',
      'Requests to the archive that failed or timed out.',
      ({ failures }) => failures,
    ),
    perOperation.counter(
      'millrace_archive_transferred_bytes_total',
      'Bytes uploaded to the archive (put) and downloaded from it (get).',
      ({ bytes }) => bytes,
    ),
    perBroker.counter(
      'millrace_archive_read_errors_total',
      'Reads of archived records that failed, because of an outage or a missing or corrupt object.',
      ({ failures }) => failures.read,
    ),
    perBroker.counter(
      'millrace_archive_upload_errors_total',
      'Failed attempts to list the archive of a partition or to upload its records.',
      ({ failures }) => failures.upload,
    ),
    perBroker.counter(
      'millrace_archive_delete_errors_total',
      'Failed attempts to remove the expired objects of a partition. Only the controller removes objects.',
      ({ failures }) => failures.delete,
    ),
    perBroker.gauge(
      'millrace_archive_cache_bytes',
      'Memory that is reserved for downloaded records.',
      ({ cache }) => cache.usedBytes,
    ),
  ]
}
