import { chunksOf, getOrCreate } from '../../base/collections.ts'
import { integerInRange, isUuid, listOf, nullOr, tupleOf } from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { LogBounds } from '../../model/broker/lag.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { waitForCommit } from '../partition/wait-for-commit.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'

/**
 * The peer request for each kind of end offset. `committed` is the high watermark of a broker that acts as the leader.
 * `acknowledged` also covers acks=1 records, and never comes from a deposed leader.
 */
const REQUESTS = { committed: 'log-ranges', acknowledged: 'acknowledged-log-ranges' } as const
const REQUEST_MS_MAX = 2_000
const COMMIT_WAIT_MS = 5_000
const PARTITIONS_PER_REQUEST = 5_000

type EndKind = keyof typeof REQUESTS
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

/** Like `localLogBounds`, once the leaders among `addresses` are confirmed and have committed their logs. */
async function acknowledgedLogBounds(registry: PartitionRegistry, addresses: readonly Address[]) {
  const boundsOf = localLogBounds(registry)
  const leaders = addresses.flatMap((address) =>
    boundsOf(...address) ? [registry.getById(...address)!] : [],
  )
  const [errors, confirmations] = await Promise.all([
    waitForCommit(leaders, COMMIT_WAIT_MS),
    Promise.all(leaders.map(({ replica }) => replica.confirmLeadership())),
  ])
  const confirmed = new Set(
    leaders.filter((leader, at) => confirmations[at] !== false && !errors.has(leader)),
  )
  return (...address: Address) =>
    confirmed.has(registry.getById(...address)!) ? boundsOf(...address) : undefined
}

/** Serves the requests of `fetchLogBounds` on other brokers. */
export function serveLogRanges({ registry, member }: LogRangeSources): void {
  for (const [kind, name] of Object.entries(REQUESTS))
    member?.peers.serve(name, isRequest, async (addresses) => {
      const boundsOf =
        kind === 'committed' ? localLogBounds(registry) : await acknowledgedLogBounds(registry, addresses)
      return addresses.map((address): Range | null => {
        const bounds = boundsOf(...address)
        return bounds ? [bounds.leaderEpoch, bounds.startOffset, bounds.endOffset] : null
      })
    })
}

/**
 * Fetches the bounds of all partitions of some topics from their leaders. Queries every replica, because the
 * metadata does not show a new leader while the controller is unavailable.
 */
export async function fetchLogBounds(
  { metadata, registry, member }: LogRangeSources,
  topicIds: Iterable<Uuid>,
  kind: EndKind = 'committed',
): Promise<LogBoundsLookup> {
  const topics = [...topicIds].flatMap((id) => metadata.image.topicsById.get(id) ?? [])
  const all = () =>
    topics.flatMap(({ id, partitions }) => partitions.map(({ index }): Address => [id, index]))
  const local = kind === 'committed' ? localLogBounds(registry) : await acknowledgedLogBounds(registry, all())
  const timeoutMs = REQUEST_MS_MAX + (kind === 'committed' ? 0 : COMMIT_WAIT_MS)
  if (member === null) return local
  const byNode = new Map<number, Address[]>()
  for (const { id: topicId, partitions } of topics)
    for (const { index, replicas } of partitions)
      if (local(topicId, index) === undefined)
        for (const node of replicas) getOrCreate(byNode, node, () => []).push([topicId, index])
  byNode.delete(registry.nodeId)
  const ranges = new Map<Uuid, Range[]>()
  const fetchFrom = async (node: number, addresses: readonly Address[]): Promise<void> => {
    for (const chunk of chunksOf(addresses, PARTITIONS_PER_REQUEST)) {
      const response = await tryRequest(member.peers, node, REQUESTS[kind], chunk, timeoutMs)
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
