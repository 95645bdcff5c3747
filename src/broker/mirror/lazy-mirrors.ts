import { integerInRange, isUuid, listOf, tupleOf } from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Partition } from '../partition/partition.ts'
import type { Mirrors } from './fetch/mirrors.ts'
import {
  MIRROR_ACCEPT_REQUEST,
  MIRROR_STATUS_REQUEST,
  type MirrorDependencies,
} from './mirror-dependencies.ts'

const STATUS_TOPICS_MAX = 100_000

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
    const isPartition = tupleOf<readonly [Uuid, number]>(isUuid, integerInRange(0))
    member?.peers.serve(MIRROR_ACCEPT_REQUEST, listOf(isPartition, STATUS_TOPICS_MAX), async (partitions) =>
      (await this.load()).acceptLocalGaps(partitions),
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
