import { sumBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import { uuidToString } from '../../../base/uuid.ts'
import type { NoParameters, RequestOf } from '../../../endpoint/define-route.ts'
import { PartitionReader, totalSize } from '../../../kafka-client/admin/partition-reader.ts'
import { findTopic } from '../../../kafka-client/admin/topic-admin.ts'
import { ignoreClientError } from '../../../kafka-client/client-error.ts'
import type { TopicMetadata } from '../../../kafka-client/topic-metadata.ts'
import { partitionKey } from '../../../kafka-client/topic-partition.ts'
import { totalLag } from '../../../model/broker/lag.ts'
import { CLUSTER_RESOURCE_NAME } from '../../../model/security/access-control.ts'
import type { PermissionCheck } from '../../../model/security/permissions.ts'
import type { TOPIC_PARAMETERS } from '../../http/record-schemas.ts'
import type { AdminContext } from '../admin-route.ts'
import { SURVEY_WAIT_MS, surveyLags } from '../groups/lag-survey.ts'
import { selectPage } from '../name-page.ts'
import type { PARTITION_QUERY, TOPIC_LIST_QUERY } from './topic-schemas.ts'

/** Returns one page of topics. Names come from the metadata image, since Metadata requests have no paging. */
export async function topicPage(
  { query, isVisible }: RequestOf<NoParameters, typeof TOPIC_LIST_QUERY>,
  { cluster, backend }: AdminContext,
) {
  const { items, ...page } = await selectPage(
    backend.environment,
    backend.topics,
    query,
    ({ name, internal }) => (query.internal || !internal) && isVisible('describe', 'topic', name),
  )
  const reader = new PartitionReader(cluster)
  const found = await reader.topics(items.map(({ name }) => name))
  if (!query.details) return { topics: found.map(layoutOf), ...page }
  const partitionsOf = await readUsage(reader, found, isVisible)
  const survey = await withTimeout(
    backend.environment,
    SURVEY_WAIT_MS,
    surveyLags(backend).catch(ignoreClientError),
    null,
  )
  const timeSlice = new TimeSlice(backend.environment)
  const topics = []
  for (const topic of found) {
    const lags = (survey?.byTopic.get(topic.name) ?? []).filter(({ groupId }) =>
      isVisible('describe', 'group', groupId),
    )
    topics.push({
      ...summaryOf(topic, partitionsOf(topic)),
      ...(survey && { group_count: lags.length }),
      ...(totalLag(lags) !== null && {
        largest_lag: lags.reduce((largest, { lag }) => Math.max(largest, lag ?? 0), 0),
      }),
    })
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return { topics, ...page }
}

/** Returns a topic's totals and one page of its partitions. */
export async function topicView(
  { parameters, query, isVisible }: RequestOf<typeof TOPIC_PARAMETERS, typeof PARTITION_QUERY>,
  { cluster }: AdminContext,
) {
  const topic = await findTopic(cluster, parameters.topic)
  const partitionsOf = await readUsage(new PartitionReader(cluster, [topic]), [topic], isVisible)
  const partitions = partitionsOf(topic)
  const start = Number(query.cursor)
  const end = start + query.limit
  return {
    ...summaryOf(topic, partitions),
    id: uuidToString(topic.id),
    partitions: partitions.slice(start, end),
    next: end < partitions.length ? String(end) : null,
  }
}

/** Reads the offsets and sizes of topics. Resolves to a function that describes the partitions of each. */
async function readUsage(
  reader: PartitionReader,
  topics: readonly TopicMetadata[],
  isVisible: PermissionCheck,
) {
  const all = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ index }) => ({ topic: name, partition: index })),
  )
  const starts = await reader.offsets(all, 'earliest')
  const ends = await reader.offsets(all, 'latest')
  const sizes = await reader.sizes(isVisible('describe', 'cluster', CLUSTER_RESOURCE_NAME) ? all : [])
  return ({ name, partitions }: TopicMetadata) =>
    partitions.map(({ index, leaderId, replicas, inSync }) => {
      const key = partitionKey(name, index)
      const start = starts.get(key)
      const end = ends.get(key)
      return {
        partition: index,
        leader: leaderId < 0 ? undefined : leaderId,
        replicas,
        in_sync: inSync,
        start_offset: start,
        end_offset: end,
        record_count: start === undefined || end === undefined ? undefined : end - start,
        size_bytes: sizes.get(key)?.local ?? undefined,
        archived_bytes: sizes.get(key)?.archived,
      }
    })
}

function layoutOf({ name, internal, partitions }: TopicMetadata) {
  return {
    name,
    internal,
    partition_count: partitions.length,
    replication_factor: partitions[0]?.replicas.length ?? 0,
  }
}

function summaryOf(topic: TopicMetadata, usage: ReturnType<Awaited<ReturnType<typeof readUsage>>>) {
  const total = (field: 'record_count' | 'size_bytes') =>
    usage.some((entry) => entry[field] === undefined) ? undefined : sumBy(usage, (entry) => entry[field]!)
  return {
    ...layoutOf(topic),
    record_count: total('record_count'),
    size_bytes: total('size_bytes'),
    archived_bytes: totalSize(usage.map((entry) => ({ local: null, archived: entry.archived_bytes })))
      .archived,
    offline_count: topic.partitions.filter(({ leaderId }) => leaderId < 0).length,
    under_replicated_count: topic.partitions.filter(({ replicas, inSync }) => inSync.length < replicas.length)
      .length,
  }
}
