import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { PeerSchema } from '../../base/peer-schemas.ts'
import type { PartitionId } from '../../state-machine/service/service-machine.ts'
import type { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** The components needed to route a request to a partition's leader. */
export interface LeaderRouting {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  /** Sends requests to leaders on other brokers. Null for a standalone broker. */
  readonly calls: PartitionLeaderRpc | null
}

/** The broker components needed to read a service's source (input) partitions. */
export interface SourceDependencies extends Omit<LeaderRouting, 'calls'> {
  readonly batchThreads: BatchWorkerPool
  readonly environment: Environment
  readonly logger: Logger
}

/**
 * Runs a query on a partition's leader: directly if that is this broker, and through an inter-broker request
 * otherwise. Resolves to null if the topic is unknown or no leader can respond.
 */
export type PartitionLeaderQuery<Body, Result> = (target: PartitionId, body: Body) => Promise<Result | null>

/**
 * Serves a query under `name`, and returns the function that sends it. `handler` runs on the broker that
 * believes it leads the partition; the leadership is not confirmed with a quorum.
 */
export function registerLeaderQuery<Body, Result>(
  { metadata, registry, calls }: LeaderRouting,
  name: string,
  schema: PeerSchema<Body>,
  handler: (partition: Partition, body: Body) => Promise<Result | null>,
): PartitionLeaderQuery<Body, Result> {
  const handleLocally = async (partition: Partition | undefined, body: Body) =>
    partition?.replica.isReadyLeader === true ? handler(partition, body) : null
  calls?.serve(name, schema, (topic, index, body) => handleLocally(registry.get(topic, index), body))
  return async ({ topicId, partition }, body) => {
    const topic = metadata.image.topicsById.get(topicId)?.name
    if (topic === undefined) return null
    const forwarded = calls?.request(name, topic, partition, body, topicId) ?? null
    if (forwarded === null) return handleLocally(registry.getById(topicId, partition), body)
    return ((await forwarded) as Result | null | undefined) ?? null
  }
}
