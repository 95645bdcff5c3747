import type { Environment } from '../../base/environment.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import { Turn } from '../../base/turn.ts'
import { allVoters } from '../../raft/quorum.ts'
import { isOwing } from '../../raft/replicated-log.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'

/** How long replicas may take to get the records that were committed when a check began. */
const CATCH_UP_MS = 1000
const POLL_MS = 20

/** Whether the log is known to have lost or corrupt records, including while it is being repaired. */
export function isCorrupt({ log }: Partition): boolean {
  return log.damage !== null || log.corruptions.count > 0 || isOwing(log.replica)
}

/**
 * Returns the local replicas of partitions in which a voter lacks committed records. A leader checks all voters, and a
 * follower checks itself. The in-sync list cannot answer this, because it keeps a lagging replica for 30 s and starts
 * every leadership with all voters in it.
 */
export async function laggingReplicas(
  registry: PartitionRegistry,
  environment: Environment,
): Promise<readonly Partition[]> {
  const turn = new Turn(environment)
  const endMs = environment.monotonicMs() + CATCH_UP_MS
  // The target is fixed, so that a partition under constant load can reach it.
  const pending = new Map<Partition, number>()
  for (const partition of [...registry.partitions()]) {
    const { highWatermark, consensus } = partition.replica
    pending.set(partition, Math.max(highWatermark, consensus.leaderCommit?.offset ?? 0))
    if (turn.isOver) await turn.next()
  }
  for (;;) {
    for (const [partition, offset] of pending) {
      const isOpen = registry.replicaOf(partition.topicId, partition.index) !== undefined
      if (!isOpen || hasReached(partition, offset)) pending.delete(partition)
      if (turn.isOver) await turn.next()
    }
    if (pending.size === 0 || environment.monotonicMs() >= endMs) return [...pending.keys()]
    await new Promise<void>((resolve) => environment.setTimer(POLL_MS, resolve))
  }
}

function hasReached({ topic, replica, log }: Partition, offset: number): boolean {
  const { consensus } = replica
  const { self, term, leader, leaderCommit } = consensus
  const voters = [...allVoters(consensus.voters)]
  if (replica.isSettled)
    return voters.every((voter) => {
      if (voter === self) return true
      const match = consensus.matchOf(voter)
      return match?.term === term && match.offset >= offset && consensus.isReached(voter)
    })
  // A replica that is still being added does not count yet. Every broker needs the metadata, with or without a vote.
  if (topic !== METADATA_TOPIC && !voters.includes(self)) return true
  return leader !== null && leaderCommit?.term === term && log.endOffset >= offset
}

/** The partitions, as `topic [index]`, for which this broker is a voter but has no open log. */
export function missingReplicas(registry: PartitionRegistry, image: MetadataImage): string[] {
  const missing: string[] = []
  for (const { id, name, partitions } of image.topics.values())
    for (const { index, voters } of partitions)
      if (
        registry.getById(id, index) === undefined &&
        voters.some((one) => nodeOfReplica(one) === image.nodeId)
      )
        missing.push(`${name} [${index}]`)
  return missing
}

/**
 * Counts the replicas that this broker should have and that cannot stand in for another broker's yet. The count starts
 * from the metadata, because a broker on a new disk has no replicas at first.
 */
export function countUnreadyReplicas(registry: PartitionRegistry, image: MetadataImage): number {
  let count = isReady(registry.ownPartition(METADATA_TOPIC)!, false) ? 0 : 1
  for (const { id, partitions } of image.topics.values())
    for (const { index, replicas } of partitions) {
      // Restarting another broker does not affect a partition that has no other replica.
      if (replicas.length === 1 || !replicas.includes(image.nodeId)) continue
      const partition = registry.getById(id, index)
      if (partition === undefined || !isReady(partition, true)) count++
    }
  return count
}

/** A replica that need not vote still waits while the quorum counts on this broker's previous disk. */
function isReady(partition: Partition, mustVote: boolean): boolean {
  const { isCaughtUp, consensus } = partition.replica
  const { self, committedMark } = consensus
  const voters = committedMark.oldVoters ?? committedMark.voters
  const isNeeded = mustVote || voters.some((voter) => nodeOfReplica(voter) === nodeOfReplica(self))
  return isCaughtUp && !isCorrupt(partition) && (!isNeeded || voters.includes(self))
}
