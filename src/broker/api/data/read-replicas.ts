import { nodeOfReplica } from '../../../base/replica-id.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { RACK_AWARE_SELECTOR } from '../../options/cluster-options.ts'
import type { Partition } from '../../partition/partition.ts'

/** The replica ID with which tools such as Kafka's ReplicaVerificationTool read from any replica. */
export const DEBUGGING_REPLICA_ID = -2

/** Chooses the replica that a consumer reads a partition from (KIP-392). */
export interface ReadReplicas {
  /** The broker with a replica for a consumer in `rack` that wants to read on at `offset`; null: the leader, which this broker is. */
  preferredFor(partition: Partition, offset: number, rack: string): number | null
}

/** The choice by the option replica.selector.class; null: consumers read from leaders. */
export function readReplicasOf(options: BrokerOptions, metadata: MetadataNode): ReadReplicas | null {
  return options.get('replica.selector.class') === RACK_AWARE_SELECTOR ? new RackAwareReads(metadata) : null
}

/** The replica in the consumer's rack that has most of the log, unless the leader is there too (Kafka's RackAwareReplicaSelector). */
class RackAwareReads implements ReadReplicas {
  readonly #metadata: MetadataNode

  constructor(metadata: MetadataNode) {
    this.#metadata = metadata
  }

  /** Of those that are in sync and have what is at `offset`: a consumer that came too early would be sent back. */
  preferredFor({ replica }: Partition, offset: number, rack: string): number | null {
    const { brokers, nodeId } = this.#metadata.image
    if (brokers.get(nodeId)?.rack === rack) return null
    let preferred: number | null = null
    let longest = offset - 1
    for (const id of replica.inSync) {
      const broker = brokers.get(nodeOfReplica(id))
      const end = replica.consensus.matchOf(id)?.offset ?? -1
      if (broker === undefined || broker.isFenced || broker.rack !== rack || end <= longest) continue
      preferred = broker.id
      longest = end
    }
    return preferred
  }
}
