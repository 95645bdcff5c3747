import type { TopicImage } from '../metadata/metadata-image.ts'
import { archiveEpochOf } from '../options/tiered-configs.ts'
import type { Archive } from './archive.ts'
import type { ArchiveDependencies } from './archive-context.ts'

/** The entry point to tiered storage. Loads its code if the broker has an archive, or the cluster a tiered topic. */
export class LazyArchive {
  /** Null until the code has been loaded. */
  loaded: Archive | null = null
  readonly #dependencies: ArchiveDependencies
  #loading: Promise<void> | null = null
  #isClosed = false

  constructor(dependencies: ArchiveDependencies) {
    this.#dependencies = dependencies
  }

  /** Must complete before the broker reads or deletes any topic's records. @throws StoreError */
  async start(): Promise<void> {
    const { options, metadata } = this.#dependencies
    const isTiered = ({ configs }: TopicImage) => archiveEpochOf(configs) !== null
    if (options.get('remote.storage.url') !== null || [...metadata.image.topics.values()].some(isTiered))
      return this.#load()
    metadata.subscribe((change) => {
      if ('topic' in change && isTiered(change.topic)) void this.#load()
    })
  }

  #load(): Promise<void> {
    const { registry } = this.#dependencies
    this.#loading ??= import('./archive.ts').then(async ({ Archive }) => {
      const archive = await Archive.open(this.#dependencies)
      this.loaded = archive
      if (this.#isClosed) return archive.close()
      registry.createArchiveTier = (partition) => archive.createTier(partition)
      registry.onLeadership((partition) => partition.archive?.poll())
      for (const partition of registry.partitions()) partition.archive?.poll()
    })
    return this.#loading
  }

  close(): void {
    this.#isClosed = true
    this.loaded?.close()
  }
}
