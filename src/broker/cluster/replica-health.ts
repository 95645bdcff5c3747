import { scanInBackground } from '../../base/background-scan.ts'
import type { Environment } from '../../base/environment.ts'
import { sleep } from '../../base/timing.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { allVoters } from '../../raft/quorum.ts'
import { hasLostAckedEntries } from '../../raft/replicated-log.ts'
import { METADATA_TOPIC } from '../metadata/internal-topics.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** How long replicas may take to get the records that were committed when a check began. */
const CATCH_UP_MS = 1000
const POLL_MS = 20

/** Whether the log is known to have lost or corrupt records, including while it is being repaired. */
export function isCorrupt({ log }: Partition): boolean {
  return log.damage !== null || log.corruptRanges.count > 0 || hasLostAckedEntries(log.replica)
}

/**
 * Returns the local replicas of partitions in which a voter is missing committed records. A leader checks all
 * voters, and a follower checks itself. The ISR cannot be used for this, because it keeps a lagging replica
 * for 30 s and contains all voters after every election.
 */
export async function laggingReplicas(
  registry: PartitionRegistry,
  environment: Environment,
): Promise<readonly Partition[]> {
  // The target is fixed, so that a partition under constant load can reach it.
  const pending = new Map<Partition, number>()
  await scanInBackground(environment, registry.partitions(), (partition) => {
    const { highWatermark, consensus } = partition.replica
    const offset = Math.max(highWatermark, consensus.leaderCommit?.offset ?? 0)
    if (!hasReached(partition, offset)) pending.set(partition, offset)
  })
  const deadlineMs = environment.monotonicMs() + CATCH_UP_MS
  for (;;) {
    await scanInBackground(environment, pending, ([partition, offset]) => {
      const isOpen = registry.replicaOf(partition.topicId, partition.index) !== undefined
      if (!isOpen || hasReached(partition, offset)) pending.delete(partition)
    })
    if (pending.size === 0 || environment.monotonicMs() >= deadlineMs) return [...pending.keys()]
    await sleep(environment, POLL_MS)
  }
}

function hasReached({ topic, replica, log }: Partition, offset: number): boolean {
  const { consensus } = replica
  const { self, term, leader, leaderCommit } = consensus
  const voters = [...allVoters(consensus.voters)]
  if (replica.isHighWatermarkCurrent)
    return voters.every((voter) => {
      if (voter === self) return true
      const match = consensus.matchOf(voter)
      return match?.term === term && match.offset >= offset && consensus.isReachable(voter)
    })
  // A replica that is still being added does not count yet. Every broker needs the metadata, with or without
  // a vote.
  if (topic !== METADATA_TOPIC && !voters.includes(self)) return true
  return leader !== null && leaderCommit?.term === term && log.endOffset >= offset
}

/** Returns the partitions, as `topic [index]`, for which this broker is a voter but has no open log. */
export async function missingReplicas(
  registry: PartitionRegistry,
  image: MetadataImage,
  environment: Environment,
): Promise<string[]> {
  const missing: string[] = []
  await scanInBackground(environment, image.topics.values(), ({ id, name, partitions }) => {
    for (const { index, voters } of partitions)
      if (
        registry.getById(id, index) === undefined &&
        voters.some((voter) => nodeOfReplica(voter) === image.nodeId)
      )
        missing.push(`${name} [${index}]`)
  })
  return missing
}

/**
 * Counts the replicas assigned to this broker that are not yet ready to cover the failure of another broker.
 * The count is based on the metadata, because a broker on a new disk has no local replicas at first.
 */
export function countUnreadyReplicas(registry: PartitionRegistry, image: MetadataImage): number {
  let count = isReady(registry.privatePartition(METADATA_TOPIC)!, false) ? 0 : 1
  for (const { id, partitions } of image.topics.values())
    for (const { index, replicas } of partitions) {
      // Restarting another broker does not affect a partition that has no other replica.
      if (replicas.length === 1 || !replicas.includes(image.nodeId)) continue
      const partition = registry.getById(id, index)
      if (partition === undefined || !isReady(partition, true)) count++
    }
  return count
}

/**
 * Whether a replica is caught up, intact and, if required, a voter. Even without `mustVote`, a replica is not
 * ready while the quorum still includes the replica on this broker's previous disk.
 */
function isReady(partition: Partition, mustVote: boolean): boolean {
  const { isCaughtUp, consensus } = partition.replica
  const { self, committedMark } = consensus
  const voters = committedMark.oldVoters ?? committedMark.voters
  const isNeeded = mustVote || voters.some((voter) => nodeOfReplica(voter) === nodeOfReplica(self))
  return isCaughtUp && !isCorrupt(partition) && (!isNeeded || voters.includes(self))
}
