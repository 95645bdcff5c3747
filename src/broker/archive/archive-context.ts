import type { BufferPool } from '../../base/buffer-pool.ts'
import type { ByteBudget } from '../../base/byte-budget.ts'
import type { Environment } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import type { PartitionLeaderRpc } from '../cluster/partition-leader-rpc.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ArchiveStore } from './archive-store.ts'
import type { BlockCache } from './block-cache.ts'
import type { KeptErasures } from './kept-erasures.ts'

/** The parts of a broker that tiered storage uses. */
export interface ArchiveDependencies
  extends Pick<BrokerSettings, 'options' | 'environment' | 'logger' | 'archiveStore'> {
  readonly fileSystem: FileSystem
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly calls: PartitionLeaderRpc | null
}

/** The components that all tiered partitions of a broker share. */
export interface ArchiveContext {
  readonly environment: Environment
  readonly metadata: MetadataNode
  readonly store: ArchiveStore
  readonly cache: BlockCache
  readonly erasures: KeptErasures
  readonly log: LogThrottle
  /** Limit how many partitions list and upload at once. Each takes one unit. */
  readonly listingSlots: ByteBudget
  readonly uploadSlots: ByteBudget
  readonly bufferPool: BufferPool
  /** Returns whether this replica has none of an open erasure request's records from `offset` on. Erasure sets it. */
  isErasedFrom: (id: string, partition: Partition, offset: number) => boolean
  /** The failures since the broker started. */
  readonly failures: { upload: number; read: number; delete: number }
}
