import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import { erasuresOf, validErasuresOf } from '../erasure/stored-erasure.ts'
import { isErasureChange } from '../metadata/erasures.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { partitionOfKey } from './folder-index.ts'

interface Requests {
  readonly version: number
  readonly ids: ReadonlySet<string>
  /** The `versionOf` each topic that a request covers, by topic ID. */
  readonly versions: ReadonlyMap<string, number>
  /** It can need megabytes, so it is built only when a covered topic is read. */
  readonly filter: () => ErasureFilter
}

/**
 * The open and completed erasure requests, for the readers of the archive. An operator can put back an object at any
 * time, so no object counts as free of erased records. The synchronous methods throw InvalidEntryError if a request is invalid.
 */
export class KeptErasures {
  readonly #metadata: MetadataNode
  #requests: Requests | null = null
  #isStale = true

  constructor(metadata: MetadataNode) {
    this.#metadata = metadata
    metadata.subscribe((change) => {
      this.#isStale ||= isErasureChange(change)
    })
  }

  /** A number that changes when a request is added or removed. */
  get version(): number {
    return this.#current().version
  }

  /** Returns a number that changes when `recordsOf` may return more records. Requests for other topics do not change it. */
  versionOf(key: string): number {
    return this.#current().versions.get(partitionOfKey(key).topicId) ?? 0
  }

  /**
   * Resolves to the largest `startedMs` of the requests for an object's topic that were stored before this call, or to 0 if
   * there are none. An invalid request is applied nowhere, so it does not stop uploads.
   * @throws Error if the controller is unavailable
   */
  async latestStartOf(key: string): Promise<number> {
    const { barrier, image } = this.#metadata
    if (!(await barrier.pass())) throw new Error('the controller is unavailable')
    const { topicId } = partitionOfKey(key)
    let latestMs = 0
    for (const erasure of validErasuresOf(image))
      if (erasure.kind === 'keys' && erasure.topics.some(({ id }) => id === topicId))
        latestMs = Math.max(latestMs, erasure.startedMs ?? 0)
    return latestMs
  }

  /**
   * Returns the erased records of the partition to which an object belongs, or null if it has none.
   * @param builtMs That of the object. Without it, the requests cover only the records below their end offsets.
   */
  recordsOf(key: string, builtMs: number | null = null): ErasedRecords | null {
    const { versions, filter } = this.#current()
    const { topicId, partition } = partitionOfKey(key)
    return versions.has(topicId)
      ? filter().recordsOf(topicId, partition, undefined, undefined, builtMs)
      : null
  }

  #current(): Requests {
    const previous = this.#requests
    if (previous !== null && !this.#isStale) return previous
    const erasures = erasuresOf(this.#metadata.image).filter((erasure) => erasure.kind === 'keys')
    this.#isStale = false
    const ids = new Set(erasures.map(({ id }) => id))
    if (previous?.ids.size === ids.size && erasures.every(({ id }) => previous.ids.has(id))) return previous
    const versions = new Map<string, number>()
    const version = (previous?.version ?? 0) + 1
    for (const { id, topics } of erasures)
      for (const topic of topics)
        if (!previous?.ids.has(id)) versions.set(topic.id, version)
        else if (!versions.has(topic.id)) versions.set(topic.id, previous.versions.get(topic.id) ?? version)
    let filter: ErasureFilter | undefined
    this.#requests = { version, ids, versions, filter: () => (filter ??= new ErasureFilter(erasures)) }
    return this.#requests
  }
}
