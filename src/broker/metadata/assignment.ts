import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { withEvenLeaders } from './even-leaders.ts'
import type { Assignment, PartitionAssignment } from './metadata-command.ts'
import { type PlacementBroker, ReplicaPlacement } from './replica-placement.ts'

/** Why replicas cannot be placed so; the message is for the client. */
interface AssignmentFault {
  readonly errorCode: number
  readonly message: string
}

/**
 * Spreads the replicas of new partitions over the brokers that are heard, see ReplicaPlacement. Where they are too few, others get the
 * last ones, to be filled when they are back: a topic can be made while a broker restarts, as long as most replicas are there.
 */
export function spreadReplicas(
  count: number,
  replicationFactor: number,
  brokers: Iterable<PlacementBroker>,
  random: number,
): Assignment | AssignmentFault {
  const all = [...brokers]
  const placement = new ReplicaPlacement(all, random)
  const { brokerCount } = placement
  const missing = Math.max(0, replicationFactor - brokerCount)
  const lost = all.filter(({ isFenced }) => isFenced).map(({ id }) => id)
  if (missing > lost.length || missing * 2 >= replicationFactor)
    return {
      errorCode: ERROR_CODES.INVALID_REPLICATION_FACTOR,
      message: `Replication factor ${replicationFactor} is larger than the number of available brokers (${brokerCount})`,
    }
  const placed = Array.from({ length: count }, () => placement.place([], replicationFactor - missing))
  const assignment = withEvenLeaders(placed)
  if (missing === 0) return assignment
  const last = (place: number): number[] =>
    Array.from({ length: missing }, (_, index) => lost[(place + index) % lost.length]!)
  return assignment.map((replicas, place) => [...replicas, ...last(place)])
}

/** Why nobody can lead one of these partitions: none of its brokers is heard. */
export function unheardFault(
  assignment: Assignment,
  brokers: ReadonlyMap<number, PlacementBroker>,
): AssignmentFault | null {
  const isUnheard = (replicas: readonly number[]) =>
    replicas.every((id) => brokers.get(id)?.isFenced !== false)
  if (!assignment.some(isUnheard)) return null
  return {
    errorCode: ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
    message: 'All brokers in the replica assignment are offline',
  }
}

/** Checks the replicas that somebody chose for one partition. */
export function replicasFault(
  replicas: readonly number[],
  replicationFactor: number | null,
  brokers: ReadonlySet<number>,
): AssignmentFault | null {
  const wrong = (message: string): AssignmentFault => ({
    errorCode: ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
    message,
  })
  if (replicas.length === 0) return wrong('The replica assignment is empty')
  const seen = new Set<number>()
  for (const broker of replicas) {
    if (seen.has(broker)) return wrong(`The replica assignment lists broker ${broker} more than once`)
    seen.add(broker)
    if (!brokers.has(broker))
      return wrong(`The replica assignment lists broker ${broker}, which is not registered`)
  }
  if (replicationFactor !== null && replicas.length !== replicationFactor)
    return wrong(
      `One partition is assigned ${replicas.length} replica(s), but the others have ${replicationFactor}; all partitions of a topic need the same number`,
    )
  return null
}

/** Puts the partitions that somebody chose replicas for in order: from 0, without a gap. */
export function orderedAssignment(
  chosen: readonly PartitionAssignment[],
  brokers: ReadonlySet<number>,
): Assignment | AssignmentFault {
  const wrong = (message: string): AssignmentFault => ({
    errorCode: ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
    message,
  })
  const assignment: (readonly number[])[] = []
  const replicationFactor = chosen[0]?.replicas.length ?? 0
  for (const { index, replicas } of [...chosen].sort((a, b) => a.index - b.index)) {
    if (index === assignment.length - 1) return wrong(`Partition ${index} is assigned more than once`)
    if (index !== assignment.length) return wrong('Assigned partitions must be numbered consecutively from 0')
    const fault = replicasFault(replicas, replicationFactor, brokers)
    if (fault !== null) return fault
    assignment.push(replicas)
  }
  return assignment
}

/** True for what went wrong rather than an assignment. */
export function isFault(value: Assignment | AssignmentFault): value is AssignmentFault {
  return !Array.isArray(value)
}
