import { isSameSet } from '../../base/collections.ts'
import { onePerHost } from '../../model/broker/host.ts'
import { FIRST_GENERATION, nodeOfReplica, type ReplicaId, replicaIdOf } from '../../raft/model/replica-id.ts'
import { type BrokerImage, hostOfBroker, isInCurrentDirectory, unfencedBrokers } from './broker-image.ts'
import type { MetadataImage } from './metadata-image.ts'

/** The smallest quorum that survives the loss of a voter. */
export const VOTERS_MIN = 3

/**
 * Returns the replicas of the metadata log that should be voters, or `current` itself if nothing must change.
 *
 * The result is the largest odd number of voters, up to `votersMax`, of which no rack holds a majority. If
 * every size has such a rack, it is the largest size. Voters are spread evenly over racks, and a broker
 * without a rack counts as its own rack. Ties go to the current voters in their order, then to the lowest
 * broker id. A host has at most one voter.
 *
 * A voter that is fenced or has lost its directory is replaced if an unfenced broker is available. Otherwise
 * it stays until it is unregistered, because a quorum that shrinks with every failure ends with one replica.
 */
export function selectMetadataVoters(
  { brokers }: Pick<MetadataImage, 'brokers'>,
  current: readonly ReplicaId[],
  votersMax: number,
): readonly ReplicaId[] {
  const isHealthy = (id: ReplicaId): boolean => {
    const broker = brokers.get(nodeOfReplica(id))
    return broker !== undefined && !broker.isFenced && isInCurrentDirectory(broker, id)
  }
  const rackOf = (id: ReplicaId): Rack => brokers.get(nodeOfReplica(id))?.rack ?? nodeOfReplica(id)
  const healthy = current.filter(isHealthy)
  const candidates = unfencedBrokers(brokers)
    .filter(({ id }) => !healthy.some((voter) => nodeOfReplica(voter) === id))
    .sort((a, b) => a.id - b.id)
    .map(metadataReplicaOf)
  const hostOfReplica = (id: ReplicaId) => hostOfBroker(nodeOfReplica(id), brokers)
  const available = spreadOverRacks(onePerHost([...healthy, ...candidates], hostOfReplica), rackOf)
  const unavailable = current.filter((id) => !isHealthy(id) && brokers.has(nodeOfReplica(id)))
  // The quorum grows beyond three only with available brokers.
  const countMax = Math.min(votersMax, Math.max(VOTERS_MIN, current.length, available.length))
  const best = onePerHost([...available, ...unavailable], hostOfReplica).slice(0, countMax)
  const largest = best.length % 2 === 0 ? best.slice(0, -1) : best
  let safe = largest
  while (safe.length >= VOTERS_MIN && hasRackMajority(safe, rackOf)) safe = safe.slice(0, -2)
  const voters = safe.length >= VOTERS_MIN ? safe : largest
  return isSameSet(current, voters) || voters.length === 0 ? current : voters
}

/** The name of a rack, or the id of a broker that has none. */
type Rack = string | number

/**
 * Sorts replicas so that every prefix is spread as evenly as possible: the first of each rack, then the
 * second of each, and so on.
 */
function spreadOverRacks(replicas: readonly ReplicaId[], rackOf: (id: ReplicaId) => Rack): ReplicaId[] {
  const counts = new Map<Rack, number>()
  const ranked = replicas.map((id) => {
    const rank = counts.get(rackOf(id)) ?? 0
    counts.set(rackOf(id), rank + 1)
    return { id, rank }
  })
  return ranked.sort((a, b) => a.rank - b.rank).map(({ id }) => id)
}

function hasRackMajority(voters: readonly ReplicaId[], rackOf: (id: ReplicaId) => Rack): boolean {
  const racks = voters.map(rackOf)
  return racks.some((rack) => 2 * racks.filter((other) => other === rack).length > racks.length)
}

/**
 * Whether a broker is one of the `current` metadata voters and is about to be replaced. The quorum needs the
 * broker until then.
 */
export function isVoterBeingReplaced(
  node: number,
  image: Pick<MetadataImage, 'brokers'>,
  current: readonly ReplicaId[],
): boolean {
  const includesNode = (voters: readonly ReplicaId[]): boolean =>
    voters.some((id) => nodeOfReplica(id) === node)
  return (
    includesNode(current) &&
    !includesNode(selectMetadataVoters(image, current, Math.max(VOTERS_MIN, current.length)))
  )
}

/**
 * Returns the id of a broker's replica of the metadata log. Each data directory has one such replica for its
 * entire lifetime.
 */
export function metadataReplicaOf({ id, directoryId }: BrokerImage): ReplicaId {
  return replicaIdOf(id, directoryId, FIRST_GENERATION)
}
