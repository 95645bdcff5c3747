import type { Partition } from '../partition/partition.ts'

/**
 * Confirms with a quorum that this broker is still the leader of each partition that it leads locally (Raft's
 * read barrier, §8). Resolves to the partitions whose confirmation failed.
 *
 * A handler that responds from leader state calls this first, because a deposed leader may be missing records
 * that its successor has acknowledged. All partitions share one round of heartbeats.
 */
export async function findDeposedLeaders(
  partitions: Iterable<Partition | undefined>,
): Promise<ReadonlySet<Partition>> {
  const deposed = new Set<Partition>()
  const confirmations: Promise<void>[] = []
  for (const partition of new Set(partitions)) {
    if (partition === undefined || !partition.replica.consensus.isRaftLeader) continue
    const confirmation = partition.replica.confirmLeadership()?.then((isLeading) => {
      if (!isLeading) deposed.add(partition)
    })
    if (confirmation !== undefined) confirmations.push(confirmation)
  }
  await Promise.all(confirmations)
  return deposed
}
