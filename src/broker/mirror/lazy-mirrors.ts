import type { Logger } from '../../base/logger.ts'
import { isUuid, listOf } from '../../base/peer-schemas.ts'
import type { Keyring } from '../../model/security/keyring.ts'
import type { ClusterMember } from '../cluster/cluster-member.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { Mirrors } from './fetch/mirrors.ts'
import type { SourceNetwork } from './source-cluster.ts'

/** The peer request for the status of the mirror partitions that a broker leads. Its body lists topic IDs. */
export const MIRROR_STATUS_REQUEST = 'mirror-status'
const STATUS_TOPICS_MAX = 100_000

/** The broker components that links use. */
export interface MirrorDependencies extends SourceNetwork {
  readonly logger: Logger
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly member: ClusterMember | null
  readonly batchThreads: BatchWorkerPool
  readonly keyring: Keyring
}

/** The entry point to mirroring. Loads its code when the cluster has a link. */
export class LazyMirrors {
  /** Null until the code has been loaded. */
  loaded: Mirrors | null = null
  readonly dependencies: MirrorDependencies
  #loading: Promise<Mirrors> | null = null
  #isClosed = false

  constructor(dependencies: MirrorDependencies) {
    this.dependencies = dependencies
    const { metadata, member } = dependencies
    member?.peers.serve(MIRROR_STATUS_REQUEST, listOf(isUuid, STATUS_TOPICS_MAX), async (topicIds) =>
      (await this.load()).localStatus(topicIds),
    )
    const loadIfLinked = (): void => {
      if (metadata.image.links.size > 0) void this.load()
    }
    metadata.subscribe(loadIfLinked)
    loadIfLinked()
    // A mirror must be sealed even if its link is gone.
    const loadIfMirror = ({ config, isMirroring }: Partition): void => {
      if (config.mirror !== null || isMirroring) void this.load()
    }
    dependencies.registry.onLeadership(loadIfMirror)
    for (const partition of dependencies.registry.partitions()) loadIfMirror(partition)
  }

  load(): Promise<Mirrors> {
    this.#loading ??= import('./fetch/mirrors.ts').then(({ Mirrors }) => {
      this.loaded = new Mirrors(this.dependencies)
      if (this.#isClosed) this.loaded.close()
      return this.loaded
    })
    return this.#loading
  }

  close(): void {
    this.#isClosed = true
    this.loaded?.close()
  }
}
