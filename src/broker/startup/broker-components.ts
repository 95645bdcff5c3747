import type { DescriptorBudget } from '../../base/descriptor-budget.ts'
import type { ErrorBoundary } from '../../base/error-boundary.ts'
import type { HttpSender } from '../../base/http-sender.ts'
import type { Network } from '../../base/network.ts'
import type { AdmissionControl } from '../../gateway/admission/admission-control.ts'
import type { Isolation } from '../../model/broker/isolation.ts'
import type { TlsTerminator } from '../../security/tls/tls-terminator.ts'
import type { BuiltInService } from '../../state-machine/service/define-service.ts'
import type { DataDirectory } from '../../storage/directory/data-directory.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import type { LazyArchive } from '../archive/lazy-archive.ts'
import type { BrokerSecurity } from '../auth/broker-security.ts'
import type { BrokerSettings, ClientListener } from '../broker-settings.ts'
import type { BrokerHealth } from '../cluster/broker-health.ts'
import type { ClusterClock } from '../cluster/cluster-clock.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import type { ClusterSnapshotCoordinator } from '../cluster/cluster-snapshot-coordinator.ts'
import type { PreferredLeaderElections } from '../cluster/leadership/preferred-leader-elections.ts'
import type { BrokerIdentity } from '../cluster/membership/cluster-join.ts'
import type { AddressClaimReceiver } from '../cluster/membership/peer-address-conflicts.ts'
import type { MetadataQuorumMonitor } from '../cluster/metadata-quorum/metadata-quorum-monitor.ts'
import type { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import type { WriteFenceCoordinator } from '../cluster/write-fence-coordinator.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import type { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import type { BrokerEncryption } from '../encryption/broker-encryption.ts'
import type { LazyErasures } from '../erasure/lazy-erasures.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { ProducerIdAllocator } from '../metadata/producer-id-allocator.ts'
import type { LazyLinkControl } from '../mirror/control/lazy-link-control.ts'
import type { LazyMirrors } from '../mirror/lazy-mirrors.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { ConnectionQuotas } from '../net/quotas/connection-quotas.ts'
import type { RequestDispatcher } from '../net/request-dispatcher.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { Compactor } from '../partition/compactor.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { LogMaintenance } from '../partition/log-maintenance.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { Scrubber } from '../partition/scrubber.ts'
import type { HostedServices } from '../service-host/hosted-services.ts'
import type { KeyedBatchWriter } from '../service-host/keyed-batch-writer.ts'
import type { LazyShareDelivery } from '../share/lazy-share-delivery.ts'
import type { LazyShareState } from '../share/state/lazy-share-state.ts'
import type { TransactionMarkerWriter } from './transaction-marker-writer.ts'

/** `BrokerSettings` with the defaults filled in. The `environment` is the one that `clock` provides. */
export interface ResolvedSettings extends BrokerSettings {
  readonly clock: ClusterClock
  readonly fileSystem: FileSystem
  readonly network: Network
  readonly descriptors: DescriptorBudget
  readonly services: readonly BuiltInService[]
  readonly sender: HttpSender
  /** The limits and queues of the HTTP, Redis and gRPC listeners. */
  readonly admission: AdmissionControl
  readonly isolation: Isolation
  readonly errorBoundary: ErrorBoundary
  /** The TLS layer of every listener that has one. */
  readonly tlsByListener: Map<string, TlsTerminator>
}

/** The components that live as long as the broker, in the order in which startup creates them. */
export interface BrokerComponents {
  /** Encryption at rest, or null if it is off. */
  readonly encryption: BrokerEncryption | null
  /** The TLS layer of inter-broker connections, or null if they are plaintext. */
  readonly peerTls: TlsTerminator | null
  readonly identity: BrokerIdentity
  readonly registry: PartitionRegistry
  readonly directory: DataDirectory
  /** This broker's cluster membership, or null for a standalone broker. */
  readonly member: ClusterMember | null
  readonly metadata: MetadataNode
  readonly claims: AddressClaimReceiver | null
  readonly localTopics: LocalTopics
  /** Sends requests to partition leaders on other brokers. Null for a standalone broker. */
  readonly calls: PartitionLeaderRpc | null
  readonly archive: LazyArchive
  readonly coordinator: GroupCoordinator
  readonly producerIds: ProducerIdAllocator
  readonly markerWriter: TransactionMarkerWriter
  readonly transactions: TransactionCoordinator
  readonly batchThreads: BatchWorkerPool
  readonly keyedBatches: KeyedBatchWriter
  readonly quotas: ClientQuotas
  readonly connectionQuotas: ConnectionQuotas
  readonly security: BrokerSecurity
  /** Runs leader elections on request. Null for a standalone broker. */
  readonly elections: PreferredLeaderElections | null
  readonly quorum: MetadataQuorumMonitor
  readonly services: HostedServices
  readonly writeFence: WriteFenceCoordinator
  readonly shareState: LazyShareState
  readonly shareDelivery: LazyShareDelivery
  readonly mirrors: LazyMirrors
  readonly links: LazyLinkControl
  readonly health: BrokerHealth
  /** Absent until startup has created the `ServingComponents`. */
  readonly erasures?: LazyErasures
}

/** The components that serve clients and maintain the logs. Startup creates them last. */
export interface ServingComponents extends BrokerComponents {
  readonly dispatcher: RequestDispatcher
  readonly listeners: readonly ClientListener[]
  readonly logMaintenance: LogMaintenance
  readonly compactor: Compactor
  readonly scrubber: Scrubber
  readonly erasures: LazyErasures
  readonly clusterSnapshots: ClusterSnapshotCoordinator
}
