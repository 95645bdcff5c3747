import { chunksOf, getOrCreate } from '../../base/collections.ts'
import { integerInRange, isUuid, listOf, nullOr, tupleOf } from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { LogBounds } from '../../model/broker/lag.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'

const REQUEST = 'log-ranges'
const REQUEST_MS_MAX = 2_000
const PARTITIONS_PER_REQUEST = 5_000

type Address = readonly [topicId: Uuid, partition: number]
type Range = readonly [leaderEpoch: number, startOffset: number, endOffset: number]

const isNatural = integerInRange(0)
const isRequest = listOf(tupleOf<Address>(isUuid, isNatural), PARTITIONS_PER_REQUEST)
const isResponse = listOf(nullOr(tupleOf<Range>(isNatural, isNatural, isNatural)), PARTITIONS_PER_REQUEST)

/** The components that locate the leaders of partitions. */
export interface LogRangeSources {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly member: { readonly peers: PeerNetwork } | null
}

/** Returns the bounds of a partition's log, or undefined if they are unknown. */
export type LogBoundsLookup = (topicId: Uuid, partition: number) => LogBounds | undefined

/** Returns a lookup for the partitions that this broker leads. A follower's high watermark can be stale. */
export function localLogBounds(registry: PartitionRegistry) {
  return (topicId: Uuid, index: number) => {
    const partition = registry.getById(topicId, index)
    if (!partition?.replica.isHighWatermarkCurrent) return undefined
    const { leaderEpoch, highWatermark } = partition.replica
    return { leaderEpoch, startOffset: partition.startOffset, endOffset: highWatermark }
  }
}

/** Serves the requests of `fetchLogBounds` on other brokers. */
export function serveLogRanges({ registry, member }: LogRangeSources): void {
  const boundsOf = localLogBounds(registry)
  member?.peers.serve(REQUEST, isRequest, async (addresses) =>
    addresses.map((address): Range | null => {
      const bounds = boundsOf(...address)
      return bounds ? [bounds.leaderEpoch, bounds.startOffset, bounds.endOffset] : null
    }),
  )
}

/**
 * Fetches the bounds of all partitions of some topics from their leaders. Queries every replica, because the
 * metadata does not show a new leader while the controller is unavailable.
 */
export async function fetchLogBounds(
  { metadata, registry, member }: LogRangeSources,
  topicIds: Iterable<Uuid>,
): Promise<LogBoundsLookup> {
  const local = localLogBounds(registry)
  if (member === null) return local
  const byNode = new Map<number, Address[]>()
  for (const topicId of topicIds)
    for (const { index, replicas } of metadata.image.topicsById.get(topicId)?.partitions ?? [])
      if (local(topicId, index) === undefined)
        for (const node of replicas) getOrCreate(byNode, node, () => []).push([topicId, index])
  byNode.delete(registry.nodeId)
  const ranges = new Map<Uuid, Range[]>()
  const fetchFrom = async (node: number, addresses: readonly Address[]): Promise<void> => {
    for (const chunk of chunksOf(addresses, PARTITIONS_PER_REQUEST)) {
      const response = await tryRequest(member.peers, node, REQUEST, chunk, REQUEST_MS_MAX)
      if (!isResponse(response)) return
      for (const [index, [topicId, partition]] of chunk.entries()) {
        const range = response[index]
        const ofTopic = getOrCreate(ranges, topicId, () => [])
        if (range && range[0] >= (ofTopic[partition]?.[0] ?? 0)) ofTopic[partition] = range
      }
    }
  }
  await Promise.all(Array.from(byNode, ([node, addresses]) => fetchFrom(node, addresses)))
  return (topicId, partition) => {
    const range = ranges.get(topicId)?.[partition]
    return range ? { startOffset: range[1], endOffset: range[2] } : local(topicId, partition)
  }
}
