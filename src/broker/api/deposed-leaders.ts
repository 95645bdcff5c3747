import type { Partition } from '../partition/partition.ts'

/**
 * Confirms with a quorum that this broker still leads each partition that it believes to lead (Raft's read barrier, §8), and
 * resolves to those for which the confirmation failed. A handler that responds from leader state calls this first, because a
 * deposed leader may lack what its successor has acknowledged. All partitions share one round of heartbeats.
 */
export async function deposedOf(
  partitions: Iterable<Partition | undefined>,
): Promise<ReadonlySet<Partition>> {
  const deposed = new Set<Partition>()
  const confirmations: Promise<void>[] = []
  for (const partition of new Set(partitions)) {
    if (partition === undefined || !partition.replica.consensus.isLeading) continue
    const confirmation = partition.replica.confirmLeadership()?.then((isLeading) => {
      if (!isLeading) deposed.add(partition)
    })
    if (confirmation !== undefined) confirmations.push(confirmation)
  }
  await Promise.all(confirmations)
  return deposed
}
