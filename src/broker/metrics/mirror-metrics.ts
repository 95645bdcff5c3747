import { countBy, groupBy, sumBy } from '../../base/collections.ts'
import type { MirrorPartitionStatus } from '../../model/broker/link.ts'
import { counterBy, gaugeBy, type MetricFamily, type Series } from './metric-family.ts'

interface MirrorStatistics {
  readonly fetchedBytes: ReadonlyMap<string, number>
  readonly skippedCounts: ReadonlyMap<string, number>
  ledPartitions(): readonly (MirrorPartitionStatus & { readonly link: string })[]
}

interface LinkStatistics {
  errorCounts(): Iterable<Series>
  lagsInSeconds(): Iterable<Series>
}

/** Returns the metrics of the mirror partitions that this broker leads. `mirrors` is null without links. */
export function mirrorMetrics(mirrors: () => MirrorStatistics | null): MetricFamily[] {
  const byLink = () => [...groupBy(mirrors()?.ledPartitions() ?? [], ({ link }) => link)]
  return [
    gaugeBy(
      ['link', 'state'],
      'millrace_mirror_partitions',
      'Mirror partitions that this broker leads, by state: starting, mirroring, paused, unavailable, diverged, overtaken or sealed.',
      () =>
        byLink().flatMap(([link, partitions]) =>
          Array.from(countBy(partitions.map(({ state }) => state)), (series) => [link, ...series] as const),
        ),
    ),
    gaugeBy(
      ['link'],
      'millrace_mirror_lag_records',
      'Offsets that the source has and that the mirror has not committed. Absent while one of the partitions has no contact.',
      () =>
        byLink().flatMap(([link, partitions]) =>
          partitions.some(({ sourceEndOffset }) => sourceEndOffset === null)
            ? []
            : [
                [
                  link,
                  sumBy(partitions, ({ sourceEndOffset, endOffset }) =>
                    Math.max(0, sourceEndOffset! - endOffset!),
                  ),
                ] as const,
              ],
        ),
    ),
    counterBy(
      ['link'],
      'millrace_mirror_skipped_records_total',
      'Offsets that this broker has skipped, because they expired at the source before the mirror had caught up.',
      () => mirrors()?.skippedCounts ?? [],
    ),
    counterBy(
      ['link'],
      'millrace_mirror_fetched_bytes_total',
      'Bytes of record batches that this broker has fetched from the source of a link.',
      () => mirrors()?.fetchedBytes ?? [],
    ),
  ]
}

/** Returns the metrics of the links' periodic sync, which only the controller has. */
export function linkSyncMetrics(controller: () => LinkStatistics | undefined): MetricFamily[] {
  return [
    gaugeBy(
      ['link'],
      'millrace_mirror_lag_seconds',
      'A failover now loses the records of up to this many seconds. +Inf while that is unknown. Only the controller reports it.',
      () => controller()?.lagsInSeconds() ?? [],
    ),
    gaugeBy(
      ['link'],
      'millrace_link_sync_errors',
      "Topics, groups and other items that the link's latest sync could not copy. Only the controller reports it.",
      () => controller()?.errorCounts() ?? [],
    ),
  ]
}
