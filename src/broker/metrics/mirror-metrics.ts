import { countBy, groupBy, sumBy } from '../../base/collections.ts'
import type { MirrorPartitionStatus } from '../../model/broker/link.ts'
import { counterBy, gaugeBy, type MetricFamily, type Series } from './metric-family.ts'

interface MirrorStatistics {
  readonly fetchedBytes: ReadonlyMap<string, number>
  ledPartitions(): readonly (MirrorPartitionStatus & { readonly link: string })[]
}

/** Returns the metrics of the mirror partitions that this broker leads. `mirrors` is null without links. */
export function mirrorMetrics(mirrors: () => MirrorStatistics | null): MetricFamily[] {
  const byLink = () => [...groupBy(mirrors()?.ledPartitions() ?? [], ({ link }) => link)]
  /** Has no series for a link while the value of one of its partitions is unknown. */
  const perLink = (
    measure: (status: MirrorPartitionStatus) => number | null,
    combine: (values: number[]) => number,
  ): Series[] =>
    byLink().flatMap(([link, partitions]) => {
      const values = partitions.filter(({ state }) => state !== 'sealed').map(measure)
      return values.length === 0 || values.includes(null)
        ? []
        : [[link, combine(values as number[])] as const]
    })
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
      'Offsets that the source had at the latest contact and that the mirror has not committed. Absent while unknown.',
      () =>
        perLink(
          ({ endOffset, sourceEndOffset }) =>
            sourceEndOffset === null || endOffset === null ? null : Math.max(0, sourceEndOffset - endOffset),
          (values) => sumBy(values, (value) => value),
        ),
    ),
    gaugeBy(
      ['link'],
      'millrace_mirror_lag_seconds',
      'The longest time since a partition last had all committed records of the source. Absent until each has caught up under this leader.',
      () =>
        perLink(
          ({ lagMs }) => lagMs,
          (values) => values.reduce((a, b) => Math.max(a, b)) / 1000,
        ),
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
export function linkSyncMetrics(errorCounts: () => Iterable<Series>): MetricFamily[] {
  const help =
    "Topics, groups and other items that the link's latest sync could not copy. Only the controller reports it."
  return [gaugeBy(['link'], 'millrace_link_sync_errors', help, errorCounts)]
}
