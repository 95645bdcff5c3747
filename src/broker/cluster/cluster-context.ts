import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import type { PartitionTaskContext } from '../partition/partition-registry.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'

/** The parts of a running broker that the cluster's reconcilers and peer request handlers share. */
export interface ClusterContext extends PartitionTaskContext {
  readonly options: BrokerOptions
  readonly peers: PeerNetwork
  readonly metadata: MetadataNode
}
