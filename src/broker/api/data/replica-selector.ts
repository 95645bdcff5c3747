import { nodeOfReplica } from '../../../raft/model/replica-id.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { RACK_AWARE_SELECTOR } from '../../options/cluster-options.ts'
import type { Partition } from '../../partition/partition.ts'

/** The replica ID with which tools such as Kafka's ReplicaVerificationTool read from any replica. */
export const DEBUGGING_REPLICA_ID = -2

/**
 * Creates the selector configured by replica.selector.class, or returns null if consumers read from leaders.
 */
export function createReplicaSelector(
  options: BrokerOptions,
  metadata: MetadataNode,
): ReplicaSelector | null {
  return options.get('replica.selector.class') === RACK_AWARE_SELECTOR ? new ReplicaSelector(metadata) : null
}

/**
 * Selects the most caught-up replica in the consumer's rack, unless the leader is in that rack. Mirrors
 * Kafka's RackAwareReplicaSelector (KIP-392).
 */
export class ReplicaSelector {
  readonly #metadata: MetadataNode

  constructor(metadata: MetadataNode) {
    this.#metadata = metadata
  }

  /**
   * Returns the ID of the broker from which a consumer in `rack` should fetch, or null to stay on the leader.
   * Considers only in-sync replicas that have reached `offset`, because a lagging replica would send the
   * consumer back to the leader.
   */
  select({ replica }: Partition, offset: number, rack: string): number | null {
    const { brokers, nodeId } = this.#metadata.image
    if (brokers.get(nodeId)?.rack === rack) return null
    let preferred: number | null = null
    let highestEndOffset = offset - 1
    for (const id of replica.inSync) {
      const broker = brokers.get(nodeOfReplica(id))
      const endOffset = replica.consensus.matchOf(id)?.offset ?? -1
      if (broker === undefined || broker.isFenced || broker.rack !== rack || endOffset <= highestEndOffset)
        continue
      preferred = broker.id
      highestEndOffset = endOffset
    }
    return preferred
  }
}
