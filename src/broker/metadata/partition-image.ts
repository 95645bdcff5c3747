import { isSameList, isSameSet } from '../../base/collections.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import { TERMS_SKIPPED } from '../../raft/model/unsafe-recovery-term-gap.ts'

/** A partition in the metadata image. Immutable. */
export interface PartitionImage {
  readonly index: number
  /**
   * The ids of the assigned brokers, the preferred leader first. During a reassignment, these are the target
   * brokers.
   */
  readonly replicas: readonly number[]
  /** The ids of the assigned replicas, in the order of `replicas`. */
  readonly replicaIds: readonly ReplicaId[]
  /**
   * Whether the partition still has the replicas that it was created with. Only those start with a Raft
   * configuration entry that lists them all as voters. Later replicas start with an empty log.
   */
  readonly hasInitialReplicas: boolean
  /**
   * The in-sync brokers. Empty if the last leader stepped down without a successor.
   *
   * This field and the following ones come from leader reports. They are never used to count a quorum: the
   * partition's own Raft log is authoritative.
   */
  readonly isr: readonly number[]
  /** The broker id of the leader, or -1 if no leader is known. */
  readonly leader: number
  readonly leaderEpoch: number
  /**
   * The sequence number, within the leader epoch, of the term mark (Raft configuration entry) that set the
   * voters. -1 if no leader has reported yet.
   */
  readonly minor: number
  /**
   * The Raft voters, in the order in which they were last assigned. During a membership change these are the
   * old voters, and the new ones are in `learners`.
   */
  readonly voters: readonly ReplicaId[]
  /**
   * The non-voting replicas that the leader replicates to and may promote at any time without notice. Even if
   * they are no longer assigned, their brokers keep them until the leader reports that it has dropped them
   * (ADR 32).
   */
  readonly learners: readonly ReplicaId[]
}

/** The empty learner list shared by all partitions that are not being reassigned. */
export const NO_LEARNERS: readonly ReplicaId[] = []

/** The replica ids of each partition, the preferred leader first. */
export type ReplicaAssignment = readonly (readonly ReplicaId[])[]

/** The leader epoch, Raft membership and ISR of a partition, as reported by its leader. */
export type PartitionReport = Pick<
  PartitionImage,
  'index' | 'leaderEpoch' | 'minor' | 'voters' | 'learners' | 'isr'
>

/**
 * Builds the image of a new partition. A sole replica is the leader at once. With several replicas, the
 * leader is unknown until one reports. Until then, clients see a provisional leader (see `partitionLeaderOf`).
 */
export function createPartitionImage(index: number, replicaIds: readonly ReplicaId[]): PartitionImage {
  const replicas = replicaIds.map(nodeOfReplica)
  const leader = replicas.length === 1 ? replicas[0]! : -1
  return {
    index,
    replicas,
    replicaIds,
    hasInitialReplicas: true,
    isr: replicas,
    leader,
    leaderEpoch: 0,
    minor: -1,
    voters: replicaIds,
    learners: NO_LEARNERS,
  }
}

/**
 * Returns the partition updated with a leader's report. Lists that match the assignment share its arrays to
 * save memory.
 */
export function applyPartitionReport(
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
    voters:
      [partition.replicaIds, partition.voters].find((existing) => isSameSet(voters, existing)) ?? voters,
    learners: learners.length === 0 ? NO_LEARNERS : learners,
    isr: isSameList(isr, partition.replicas) ? partition.replicas : isr,
  }
}

/** Returns the partition with new target replicas. */
export function applyReassignment(
  partition: PartitionImage,
  replicaIds: readonly ReplicaId[],
): PartitionImage {
  const hasInitialReplicas = partition.hasInitialReplicas && isSameSet(replicaIds, partition.replicaIds)
  const voters = isSameSet(replicaIds, partition.voters) ? replicaIds : partition.voters
  return { ...partition, replicas: replicaIds.map(nodeOfReplica), replicaIds, voters, hasInitialReplicas }
}

/**
 * Returns the partition with an empty log on new replicas. Its leader epoch jumps beyond any that the previous replicas can
 * reach, so their reports are stale, and clients accept the new leader.
 */
export function applyReset(partition: PartitionImage, replicaIds: readonly ReplicaId[]): PartitionImage {
  return {
    ...createPartitionImage(partition.index, replicaIds),
    leaderEpoch: partition.leaderEpoch + TERMS_SKIPPED,
  }
}

/**
 * Returns the replicas that brokers must not delete: the assigned replicas, then any other voters and
 * learners. A replica id that leaves this list never returns to it.
 */
export function retainedReplicas({ replicaIds, voters, learners }: PartitionImage): readonly ReplicaId[] {
  return voters === replicaIds && learners.length === 0
    ? replicaIds
    : [...new Set([...replicaIds, ...voters, ...learners])]
}

/** The brokers that a reassignment adds to and removes from a partition. */
interface Reassignment {
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}

/**
 * Returns a partition's reassignment in progress (KIP-455), or null if its voters are on the assigned brokers
 * and no other broker has a learner.
 */
export function reassignmentOf(partition: PartitionImage): Reassignment | null {
  const { replicas, replicaIds, voters, learners } = partition
  if (voters === replicaIds && learners.length === 0) return null
  const current = voters.map(nodeOfReplica)
  const adding = replicas.filter((node) => !current.includes(node))
  const removing = [...new Set([...current, ...learners.map(nodeOfReplica)])].filter(
    (node) => !replicas.includes(node),
  )
  return adding.length + removing.length === 0 ? null : { adding, removing }
}
