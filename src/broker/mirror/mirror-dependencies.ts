import type { Logger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Keyring } from '../../model/security/keyring.ts'
import type { OwnerAuthorizer } from '../auth/owner-authorizer.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { SourceNetwork } from './source-cluster.ts'

/** The peer request for the status of the mirror partitions that a broker leads. Its body lists topic IDs. */
export const MIRROR_STATUS_REQUEST = 'mirror-status'

/** The peer request that compares the partitions that a broker leads with their source. */
export const MIRROR_COMPARE_REQUEST = 'mirror-compare'

/** The peer request for whether a link has ever written the partitions that a broker leads. Its body lists topic IDs. */
export const MIRROR_HISTORY_REQUEST = 'mirror-history'

/** The body of `MIRROR_COMPARE_REQUEST`. See `WantedComparison`. */
export interface ComparisonRequest {
  readonly link: string
  readonly topicIds: readonly Uuid[]
  readonly ageMsMax: number
  readonly isToEnd: boolean
  /** The rate at which each broker reads the source, within the link's throttle. */
  readonly bytesPerSecondMax: number | null
}

/** The broker components that links use. */
export interface MirrorDependencies extends SourceNetwork {
  readonly logger: Logger
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly member: ClusterMember | null
  readonly batchThreads: BatchWorkerPool
  readonly keyring: Keyring
  readonly owners: OwnerAuthorizer
}
