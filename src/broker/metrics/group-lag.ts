import type { Environment } from '../../base/environment.ts'
import { type Steps, TimeSlice } from '../../base/time-slice.ts'
import type { Uuid } from '../../base/uuid.ts'
import { type LogBounds, lagAt } from '../../model/broker/lag.ts'
import { fetchLogBounds, type LogBoundsLookup, type LogRangeSources } from '../cluster/log-ranges.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import { belongsToCurrentTopic } from '../coordinator/groups/deleted-topic-offsets.ts'
import type { Group } from '../coordinator/groups/group.ts'
import type { MetadataImage, TopicImage } from '../metadata/metadata-image.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { type GroupSettingsLookup, groupSettingsLookup } from '../options/group-settings.ts'
import type { LazyShareState } from '../share/state/lazy-share-state.ts'
import { lagOf } from '../share/state/state-runs.ts'
import { gaugeBy, type MetricSource, type Series } from './metric-family.ts'
import { OVERFLOW_LABEL, type SeriesLimits } from './topic-metrics.ts'

/** Bounds the work of a scrape, because one commit adds all partitions of a topic. The rest count as unknown. */
const MEASURED_PARTITIONS_MAX = 2_000_000

interface Components extends LogRangeSources {
  readonly coordinator: GroupCoordinator
  readonly shareState: LazyShareState
}

/** A live view of a group's positions. The group has a lag in every partition of `topics`. */
interface GroupProgress {
  readonly groupId: string
  readonly topics: readonly TopicImage[]
  lagIn(topic: TopicImage, partition: number, bounds: LogBounds | undefined): number | null
}

/**
 * Returns the progress of a classic, consumer or streams group, from the memory of its coordinator.
 * @param includesLost also counts offsets that were deleted unread. The metric does, so that an alert does not end
 * when the group starts to lose records.
 */
export function committedProgress(group: Group, image: MetadataImage, includesLost = false): GroupProgress {
  const subscribed = group.heartbeatGroup?.inputTopics() ?? group.subscribedTopics ?? []
  const names = new Set([...group.offsets.committed.keys(), ...subscribed])
  return {
    groupId: group.id,
    topics: [...names].flatMap((name) => image.topics.get(name) ?? []),
    lagIn({ name, id }, partition, bounds) {
      const stored = group.offsets.get(name, partition)
      const isCommitted = stored && stored.offset >= 0 && belongsToCurrentTopic(name, stored, () => id)
      if (!isCommitted) return lagAt('earliest', bounds)
      return lagAt(stored.offset, includesLost ? { endOffset: bounds?.endOffset } : bounds)
    },
  }
}

/** Yields the groups whose committed offsets or share state this broker leads, oldest first. */
function* localProgress(
  { coordinator, shareState, metadata: { image } }: Components,
  settingsOf: GroupSettingsLookup,
): Iterable<GroupProgress> {
  for (const group of coordinator.groups())
    if (group.type !== 'share') yield committedProgress(group, image, true)
  for (const table of shareState.localTables())
    for (const [groupId, { topics }] of table.groups.entries())
      yield {
        groupId,
        topics: [...topics.keys()].flatMap((topicId) => image.topicsById.get(topicId) ?? []),
        lagIn({ id: topicId }, partition, bounds) {
          const state = table.stateOf({ groupId, topicId, partition })
          if (bounds && state && state.startOffset >= 0)
            return lagOf(state, bounds.startOffset, bounds.endOffset)
          return lagAt(settingsOf(groupId).share.offsetReset === 'latest' ? 'latest' : 'earliest', bounds)
        },
      }
}

/** Returns the lag metrics. Each scrape fetches the log bounds from the partition leaders. */
export function groupLagMetrics(
  { options, environment }: { readonly options: BrokerOptions; readonly environment: Environment },
  components: Components,
  limits: SeriesLimits,
): MetricSource {
  const settingsOf = groupSettingsLookup(options, components.metadata.image)
  let measured: LagSeries = { lags: [], unknownCounts: [] }
  return {
    async prepare() {
      const timeSlice = new TimeSlice(environment)
      const topicIds = new Set<Uuid>()
      const groups = await timeSlice.map(localProgress(components, settingsOf), (group) => {
        for (const { id } of group.topics) topicIds.add(id)
        return group
      })
      measured = await timeSlice.run(measure(groups, await fetchLogBounds(components, topicIds), limits))
    },
    families: [
      gaugeBy(
        ['group', 'topic', 'partition'],
        'millrace_group_lag_records',
        'Consumer lag: the high watermark minus the committed offset of the group, or minus the log start offset if there is no commit. Includes offsets that were deleted before the group committed them. For a share group, the number of offsets that are not finished (the queue depth). Absent if unknown.',
        () => measured.lags,
      ),
      gaugeBy(
        ['group'],
        'millrace_group_lag_unknown_partitions',
        'Number of partitions that the lag of the group omits, usually because their leader is unavailable.',
        () => measured.unknownCounts,
      ),
    ],
  }
}

interface LagSeries {
  readonly lags: readonly Series[]
  readonly unknownCounts: readonly Series[]
}

/** Partitions beyond the series limit are summed within their group, so that the group's total stays right. */
function* measure(
  groups: readonly GroupProgress[],
  boundsOf: LogBoundsLookup,
  { groupsMax, partitionsMax }: SeriesLimits,
): Steps<LagSeries> {
  const lags: Series[] = []
  const overflowSums = new Map<string, number>()
  const unknownCounts = new Map<string, number>()
  let measuredCount = 0
  for (const [rank, { groupId, topics, lagIn }] of groups.entries())
    for (const topic of topics) {
      const label = rank < groupsMax ? groupId : OVERFLOW_LABEL
      const { length } = topic.partitions
      let unknownCount = length
      for (let index = 0; index < length && measuredCount++ < MEASURED_PARTITIONS_MAX; index++) {
        const lag = lagIn(topic, index, boundsOf(topic.id, index))
        if (lag === null) continue
        unknownCount--
        if (rank < groupsMax && lags.length < partitionsMax) lags.push([label, topic.name, index, lag])
        else overflowSums.set(label, (overflowSums.get(label) ?? 0) + lag)
      }
      unknownCounts.set(label, (unknownCounts.get(label) ?? 0) + unknownCount)
      yield
    }
  for (const [label, sum] of overflowSums) lags.push([label, OVERFLOW_LABEL, OVERFLOW_LABEL, sum])
  return { lags, unknownCounts: [...unknownCounts] }
}
