import { FIRST_GENERATION, nodeOfReplica, type ReplicaId, replicaIdOf } from '../../base/replica-id.ts'
import { type BrokerImage, hasReplica, heardBrokers } from './broker-image.ts'
import type { MetadataImage } from './metadata-image.ts'

/** The smallest quorum that survives the loss of a voter. */
export const VOTERS_MIN = 3

/**
 * The replicas of the metadata log that should be voters, given the `present` ones. Returns `present` itself if nothing must change.
 *
 * The result is the largest odd number of voters, up to `votersMax`, of which no rack holds a majority. If every size has such a rack,
 * it is the largest size. Voters are spread evenly over racks, and a broker without a rack counts as its own rack. Ties go to the present
 * voters in their order, then to the lowest broker id.
 *
 * A voter that is fenced or has lost its directory is replaced if an unfenced broker is available. Otherwise it stays until it is
 * unregistered, because a quorum that shrinks with every failure ends with one replica.
 */
export function metadataVotersOf(
  { brokers }: Pick<MetadataImage, 'brokers'>,
  present: readonly ReplicaId[],
  votersMax: number,
): readonly ReplicaId[] {
  const isWell = (id: ReplicaId): boolean => {
    const broker = brokers.get(nodeOfReplica(id))
    return broker !== undefined && !broker.isFenced && hasReplica(broker, id)
  }
  const rackOf = (id: ReplicaId): Rack => brokers.get(nodeOfReplica(id))?.rack ?? nodeOfReplica(id)
  const well = present.filter(isWell)
  const newcomers = heardBrokers(brokers)
    .filter(({ id }) => !well.some((voter) => nodeOfReplica(voter) === id))
    .sort((a, b) => a.id - b.id)
    .map(metadataReplicaOf)
  const available = spreadOverRacks([...well, ...newcomers], rackOf)
  const silent = present.filter((id) => !isWell(id) && brokers.has(nodeOfReplica(id)))
  // The quorum grows beyond three only with available brokers.
  const countMax = Math.min(votersMax, Math.max(VOTERS_MIN, present.length, available.length))
  const best = [...available, ...silent].slice(0, countMax)
  const largest = best.length % 2 === 0 ? best.slice(0, -1) : best
  let safe = largest
  while (safe.length >= VOTERS_MIN && hasRackMajority(safe, rackOf)) safe = safe.slice(0, -2)
  const voters = safe.length >= VOTERS_MIN ? safe : largest
  const isSame = voters.length === present.length && present.every((id) => voters.includes(id))
  return isSame || voters.length === 0 ? present : voters
}

/** The name of a rack, or the id of a broker that has none. */
type Rack = string | number

/** Sorts replicas so that every prefix is spread as evenly as possible: the first of each rack, then the second of each, and so on. */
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

/** Whether a broker votes, where `present` ones do, and is about to be replaced by another: until then it is needed. */
export function isGivingWay(
  node: number,
  image: Pick<MetadataImage, 'brokers'>,
  present: readonly ReplicaId[],
): boolean {
  const isThere = (voters: readonly ReplicaId[]): boolean => voters.some((id) => nodeOfReplica(id) === node)
  return isThere(present) && !isThere(metadataVotersOf(image, present, Math.max(VOTERS_MIN, present.length)))
}

/** The name of a broker's copy of the metadata log: there is one in each directory, for as long as that is there. */
function metadataReplicaOf({ id, directoryId }: BrokerImage): ReplicaId {
  return replicaIdOf(id, directoryId, FIRST_GENERATION)
}
