import { createHash } from 'node:crypto'
import { scanInBackground } from '../../../base/background-scan.ts'
import { groupBy, sumBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import {
  type GroupDescription,
  type GroupWithOffsets,
  measureLags,
  type PartitionLag,
} from '../../../kafka-client/admin/group-lag.ts'
import {
  type GroupType,
  requestMemberships,
  toGroupType,
} from '../../../kafka-client/admin/group-membership.ts'
import { PartitionReader } from '../../../kafka-client/admin/partition-reader.ts'
import { type GroupOffset, toShareOffsets } from '../../../kafka-client/admin/share-offsets.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Connection } from '../../../kafka-client/connection/connection.ts'
import { FETCH_BY_NAME_VERSION_MAX } from '../../../kafka-client/consume/committed-offsets.ts'
import { defaultOffsetFetchRequestGroup } from '../../../protocol/generated/offsets.ts'
import {
  batchBaseTimestamp,
  batchHasDeleteHorizon,
  batchHasLogAppendTime,
  batchIsControl,
  batchMaxTimestamp,
  batchNextOffset,
  batchRecordCount,
} from '../../../protocol/record-batch.ts'
import type { AdminBackend, ListedGroup } from '../admin-backend.ts'

const GROUPS_PER_REQUEST = 50
const OFFSETS_PER_REQUEST = 300
const ASSIGNED_PARTITIONS_PER_CHUNK = 10_000
const PLAIN_ID_LENGTH_MAX = 200
const HASH_SUFFIX = /~[0-9a-f]{32}$/
/**
 * The maximum number of fetches per admin API response for measuring consumer lag as time, from the
 * timestamps of unconsumed records.
 */
const AGE_FETCHES_MAX = 64
const AGE_BYTES_MAX = 4 * 1024 * 1024

/**
 * Returns the name of a group in URLs and cursors, which is normally its ID. A URL cannot hold the path
 * segment `..` or 32 KiB of text, so such an ID is shortened and gets a hash.
 */
export function groupKey(id: string): string {
  if (id.length <= PLAIN_ID_LENGTH_MAX && !'..'.startsWith(id) && !HASH_SUFFIX.test(id)) return id
  const start = id.slice(0, PLAIN_ID_LENGTH_MAX).replace(/\p{Surrogate}$/u, '')
  return `${start}~${createHash('sha256').update(id).digest('hex').slice(0, 32)}`
}

/** Converts a result of `groupKey` back to the group ID. Returns any other text unchanged. */
export async function resolveGroupKey(cluster: Cluster, key: string): Promise<string> {
  if (!HASH_SUFFIX.test(key)) return key
  const { groups } = await listAvailableGroups(new PartitionReader(cluster))
  return groups.get(key)?.groupId ?? key
}

/**
 * Lists the groups of all brokers that respond, by `groupKey`. ListGroups has no paging, so its cost cannot be
 * split into short slices.
 * @param backend replaces ListGroups on this broker. The caller must then check permissions itself.
 */
export async function listAvailableGroups(reader: PartitionReader, backend?: AdminBackend) {
  const { cluster } = reader
  // Refreshes the list of brokers.
  await cluster.withRetries({}, () => cluster.describeTopics([]))
  const groups = new Map<string, ListedGroup>()
  const add = (group: ListedGroup) => groups.set(groupKey(group.groupId), group)
  let isComplete = true
  for (const nodeId of cluster.nodeIds) {
    if (nodeId === backend?.nodeId) {
      const local = backend.localGroups()
      await scanInBackground(cluster.environment, local, add)
      isComplete &&= local.isComplete
      continue
    }
    const response = await reader.tryBroker(nodeId, () => cluster.sendToNode(nodeId, 'ListGroups', {}))
    isComplete &&= response?.errorCode === 0
    await scanInBackground(
      cluster.environment,
      response?.groups ?? [],
      ({ groupId, groupState, groupType }) =>
        add({ groupId, type: toGroupType(groupType), state: groupState, nodeId }),
    )
  }
  return { groups, isComplete }
}

/** Yields the members and lag of groups, using batched requests. Skips groups that are unavailable. */
export async function* describeAvailableGroups(
  reader: PartitionReader,
  groups: Iterable<ListedGroup>,
): AsyncGenerator<GroupDescription> {
  for (const coordinated of groupBy(groups, ({ nodeId, type }) => `${nodeId} ${type}`).values())
    for (let batchSize = 1; coordinated.length > 0; ) {
      const { nodeId, type } = coordinated[0]!
      const ids = coordinated.splice(0, batchSize).map(({ groupId }) => groupId)
      const described =
        (await reader.tryBroker(nodeId, () => describeOnBroker(reader.cluster, nodeId, type, ids))) ?? []
      let partitionCount = 0
      for await (const group of measureInChunks(reader, described)) {
        partitionCount += group.progress.length
        yield group
      }
      // The size of a group is unknown until it is described, so the last batch serves as an estimate.
      const fittingCount = Math.ceil((batchSize * OFFSETS_PER_REQUEST) / partitionCount)
      batchSize = Math.min(fittingCount, batchSize * 8, GROUPS_PER_REQUEST)
    }
}

/** Decodes groups and measures their lag. Any group can be huge, so only a chunk is decoded at a time. */
async function* measureInChunks(
  reader: PartitionReader,
  decoders: readonly (() => GroupWithOffsets)[],
): AsyncGenerator<GroupDescription> {
  const timeSlice = new TimeSlice(reader.cluster.environment)
  for (let index = 0; index < decoders.length; ) {
    const chunk: GroupWithOffsets[] = []
    for (let count = 0; count < ASSIGNED_PARTITIONS_PER_CHUNK && index < decoders.length; index++) {
      const entry = decoders[index]!()
      chunk.push(entry)
      count += sumBy(entry.group.members, ({ assignment }) => assignment.length)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    yield* await measureLags(reader, chunk)
  }
}

async function describeOnBroker(
  cluster: Cluster,
  nodeId: number,
  type: GroupType,
  ids: string[],
): Promise<(() => GroupWithOffsets)[]> {
  const connection = await cluster.connection(nodeId, 'main')
  const described = await requestMemberships(connection, type, ids)
  const offsetsById = await (type === 'share' ? requestStartOffsets : requestCommittedOffsets)(
    connection,
    ids,
  )
  return described.flatMap(({ errorCode, groupId, decode }) => {
    const offsets = offsetsById.get(groupId)
    return errorCode === 0 && offsets ? () => ({ group: decode(), offsets }) : []
  })
}

/** The offsets of several groups, by group ID. The value is null if the request failed for that group. */
type OffsetsById = ReadonlyMap<string, readonly GroupOffset[] | null>

async function requestStartOffsets(connection: Connection, ids: string[]): Promise<OffsetsById> {
  const body = { groups: ids.map((groupId) => ({ groupId, topics: null })) }
  const { groups } = await connection.request('DescribeShareGroupOffsets', body)
  return new Map(groups.map((group) => [group.groupId, group.errorCode === 0 ? toShareOffsets(group) : null]))
}

async function requestCommittedOffsets(connection: Connection, ids: string[]): Promise<OffsetsById> {
  const body = {
    groups: ids.map((groupId) => ({ ...defaultOffsetFetchRequestGroup(), groupId, topics: null })),
  }
  const { groups } = await connection.request('OffsetFetch', body, { versionMax: FETCH_BY_NAME_VERSION_MAX })
  return new Map(
    groups.map(({ groupId, errorCode, topics }) => {
      const offsets = topics.flatMap(({ name, partitions }) =>
        partitions.map((each) => ({
          topic: name,
          partition: each.partitionIndex,
          offset: each.committedOffset,
        })),
      )
      return [groupId, errorCode === 0 ? offsets.filter(({ offset }) => offset >= 0) : null]
    }),
  )
}

/**
 * Measures lag as time: the age of the record batch at each committed offset, in milliseconds. Takes the
 * partitions of one or more groups, and spends its budget on the largest lags of each group first.
 */
export async function measureLagAges(
  reader: PartitionReader,
  groups: readonly (readonly PartitionLag[])[],
  mayRead: (topic: string) => boolean,
): Promise<Map<PartitionLag, number>> {
  const sample = groups
    .flatMap((partitions) =>
      partitions
        .filter(({ lag, topic }) => lag && mayRead(topic))
        .sort((a, b) => b.lag! - a.lag!)
        .slice(0, AGE_FETCHES_MAX)
        .map((entry, rank) => ({ entry, rank })),
    )
    .sort((a, b) => a.rank - b.rank)
    .slice(0, AGE_FETCHES_MAX)
    .map(({ entry }) => entry)
  const ages = new Map<PartitionLag, number>()
  let fetchedBytes = 0
  for (const entry of sample) {
    const { topic, partition, committed, lost = 0 } = entry
    const offset = committed === null ? entry.end! - entry.lag! : committed + lost
    const batch = await reader.batchAt({ topic, partition, offset })
    if (batch === null) continue
    const hasBaseTimestamp = !batchHasLogAppendTime(batch, 0) && !batchHasDeleteHorizon(batch, 0)
    const timestampMs = hasBaseTimestamp ? batchBaseTimestamp(batch, 0) : batchMaxTimestamp(batch, 0)
    // Many consumers never commit past a final transaction marker, or past erased records at the end.
    const hasNoData = batchIsControl(batch, 0) || batchRecordCount(batch, 0) === 0
    if (hasNoData && batchNextOffset(batch, 0) >= entry.end!) ages.set(entry, 0)
    else if (timestampMs >= 0)
      ages.set(entry, Math.max(1, Math.round(reader.cluster.environment.wallMs() - timestampMs)))
    fetchedBytes += batch.length
    if (fetchedBytes >= AGE_BYTES_MAX) break
  }
  return ages
}
