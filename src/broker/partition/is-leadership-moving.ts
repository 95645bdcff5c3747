import type { PartitionRegistry } from './partition-registry.ts'

/**
 * Returns whether a partition's leadership is moving or has moved to another broker, while the metadata still
 * directs clients to this one.
 */
export function isLeadershipMoving(registry: PartitionRegistry, topic: string, index: number): boolean {
  const localReplica = registry.get(topic, index)?.replica
  const metadata = registry.image?.topics.get(topic)?.partitions[index]
  if (localReplica === undefined || metadata === undefined || metadata.leader !== registry.nodeId)
    return false
  const { leader, self } = localReplica.consensus
  return localReplica.isResigning || (leader !== null && leader !== self)
}
