import {
  booleanValue,
  boundedString,
  integerInRange,
  isUuid,
  listOf,
  nullOr,
  objectOf,
} from '../../base/peer-schemas.ts'
import type { Partition } from '../partition/partition.ts'
import type { Mirrors } from './fetch/mirrors.ts'
import {
  type ComparisonRequest,
  MIRROR_COMPARE_REQUEST,
  MIRROR_HISTORY_REQUEST,
  MIRROR_STATUS_REQUEST,
  type MirrorDependencies,
} from './mirror-dependencies.ts'

const IS_TOPIC_IDS = listOf(isUuid, 100_000)
const IS_COMPARISON = objectOf<ComparisonRequest>({
  link: boundedString(255),
  topicIds: IS_TOPIC_IDS,
  ageMsMax: integerInRange(0),
  isToEnd: booleanValue,
  bytesPerSecondMax: nullOr(integerInRange(1)),
})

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
    member?.peers.serve(MIRROR_STATUS_REQUEST, IS_TOPIC_IDS, async (topicIds) =>
      (await this.load()).localStatus(topicIds),
    )
    member?.peers.serve(MIRROR_HISTORY_REQUEST, IS_TOPIC_IDS, async (topicIds) =>
      (await this.load()).localHistory(topicIds),
    )
    member?.peers.serve(MIRROR_COMPARE_REQUEST, IS_COMPARISON, async (request) =>
      (await this.load()).compareLocally(request),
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
