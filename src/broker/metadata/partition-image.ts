import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'

/** A partition as the metadata knows it. Never changed: a change is a new object. */
export interface PartitionImage {
  readonly index: number
  /** The brokers that are to have a replica, the preferred leader first. */
  readonly replicas: readonly number[]
  /** The names of these replicas, in the same order. */
  readonly replicaIds: readonly ReplicaId[]
  /** Its replicas are those of its creation: only such begin with a first mark, which names them all. Others begin blank. */
  readonly isOriginal: boolean
  /**
   * From here on it is as its leaders have reported. Never what a quorum is counted by: the partition's own log says that. Nobody in sync: the
   * last leader has given up, and there is no other.
   */
  readonly isr: readonly number[]
  /** -1: nobody is known to lead. */
  readonly leader: number
  readonly leaderEpoch: number
  /** The place of the voters' mark within the epoch; -1: no leader has reported yet. */
  readonly minor: number
  /** While a change of them is under way those of before it: the others are among the learners. In the order in which they were wanted last. */
  readonly voters: readonly ReplicaId[]
  /**
   * The replicas that the leader fills and may make voters at any time, without another word. Their brokers keep them until it reports that
   * it will not, however little they are wanted by then (ADR 32).
   */
  readonly learners: readonly ReplicaId[]
}

/** Shared by all partitions that are not moving. */
export const NO_LEARNERS: readonly ReplicaId[] = []

/** The names of the replicas of each partition, the preferred leader first. */
export type ReplicaAssignment = readonly (readonly ReplicaId[])[]

/** The report of a partition's leader. */
export interface PartitionReport {
  readonly index: number
  readonly leaderEpoch: number
  readonly minor: number
  readonly voters: readonly ReplicaId[]
  readonly learners: readonly ReplicaId[]
  readonly isr: readonly number[]
}

/**
 * A partition as it is created. With one replica it is led by that. With several nobody is named until a leader reports: a client
 * that hears of no leader asks again after its back-off, and one that goes to a broker which does not lead yet does no better.
 */
export function createdPartition(index: number, replicaIds: readonly ReplicaId[]): PartitionImage {
  const replicas = replicaIds.map(nodeOfReplica)
  const leader = replicas.length === 1 ? replicas[0]! : -1
  return {
    index,
    replicas,
    replicaIds,
    isOriginal: true,
    isr: replicas,
    leader,
    leaderEpoch: 0,
    minor: -1,
    voters: replicaIds,
    learners: NO_LEARNERS,
  }
}

/** The partition after a leader's report. Lists that are as wanted are not held twice. */
export function reportedPartition(
  partition: PartitionImage,
  leader: number,
  { leaderEpoch, minor, isr, learners }: PartitionReport,
  voters: readonly ReplicaId[],
): PartitionImage {
  return {
    ...partition,
    leader,
    leaderEpoch,
    minor,
    voters: [partition.replicaIds, partition.voters].find((known) => isSameSet(voters, known)) ?? voters,
    learners: learners.length === 0 ? NO_LEARNERS : learners,
    isr: isSameList(isr, partition.replicas) ? partition.replicas : isr,
  }
}

/** The partition when it is to have other replicas. */
export function changedPartition(
  partition: PartitionImage,
  replicaIds: readonly ReplicaId[],
): PartitionImage {
  const isOriginal = partition.isOriginal && isSameSet(replicaIds, partition.replicaIds)
  const voters = isSameSet(replicaIds, partition.voters) ? replicaIds : partition.voters
  return { ...partition, replicas: replicaIds.map(nodeOfReplica), replicaIds, voters, isOriginal }
}

/** Every replica that its broker has to keep, the wanted ones first. A name that is not among them never is again. */
export function keptReplicas({ replicaIds, voters, learners }: PartitionImage): readonly ReplicaId[] {
  return voters === replicaIds && learners.length === 0
    ? replicaIds
    : [...new Set([...replicaIds, ...voters, ...learners])]
}

/** The brokers that a partition is moving to and away from. */
interface Reassignment {
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}

/** The move of a partition that is under way (KIP-455); null: it is on the brokers that are wanted, and can come to depend on no other. */
export function reassignmentOf({
  replicas,
  replicaIds,
  voters,
  learners,
}: PartitionImage): Reassignment | null {
  if (voters === replicaIds && learners.length === 0) return null
  const present = voters.map(nodeOfReplica)
  const adding = replicas.filter((node) => !present.includes(node))
  const removing = [...new Set([...present, ...learners.map(nodeOfReplica)])].filter(
    (node) => !replicas.includes(node),
  )
  return adding.length + removing.length === 0 ? null : { adding, removing }
}

/** True when both lists have the same elements in the same order. */
export function isSameList<Element>(one: readonly Element[], other: readonly Element[]): boolean {
  return one === other || (one.length === other.length && one.every((element, at) => element === other[at]))
}

/** True when two lists, each without repetitions, have the same elements. */
export function isSameSet<Element>(one: readonly Element[], other: readonly Element[]): boolean {
  return one.length === other.length && one.every((element) => other.includes(element))
}
