import type { PartitionId } from '../../state-machine/service/service-machine.ts'
import type { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { PeerSchema } from '../peers/schemas.ts'

/** The components needed to route a request to a partition's leader. */
export interface LeaderRouting {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  /** Sends requests to leaders on other brokers. Null for a standalone broker. */
  readonly calls: PartitionLeaderRpc | null
}

/**
 * A named query that runs on a partition's leader: directly if that is this broker, and through an
 * inter-broker request otherwise.
 */
export class PartitionLeaderQuery<Body, Result> {
  readonly #routing: LeaderRouting
  readonly #name: string
  readonly #handler: (partition: Partition, body: Body) => Promise<Result | null>

  /**
   * Registers the query under `name`. `handler` runs on the broker that believes it leads the partition; the
   * leadership is not confirmed with a quorum.
   */
  constructor(
    routing: LeaderRouting,
    name: string,
    schema: PeerSchema<Body>,
    handler: (partition: Partition, body: Body) => Promise<Result | null>,
  ) {
    this.#routing = routing
    this.#name = name
    this.#handler = handler
    routing.calls?.serve(name, schema, (topic, index, request) =>
      this.#handleLocally(routing.registry.get(topic, index), request),
    )
  }

  /**
   * Runs the query on the partition's leader. Resolves to null if the topic is unknown or no leader can
   * respond.
   */
  async send({ topicId, partition }: PartitionId, body: Body): Promise<Result | null> {
    const { metadata, registry, calls } = this.#routing
    const topic = metadata.image.topicsById.get(topicId)?.name
    if (topic === undefined) return null
    const forwarded = calls?.request(this.#name, topic, partition, body, topicId) ?? null
    if (forwarded === null) return this.#handleLocally(registry.getById(topicId, partition), body)
    return ((await forwarded) as Result | null | undefined) ?? null
  }

  async #handleLocally(partition: Partition | undefined, body: Body): Promise<Result | null> {
    return partition?.replica.isActiveLeader === true ? this.#handler(partition, body) : null
  }
}
