import { isSameList } from '../../base/collections.ts'
import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import { erasuresOf } from '../erasure/stored-erasure.ts'
import { isErasureChange } from '../metadata/erasures.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { partitionOfKey } from './folder-index.ts'

interface Requests {
  /** Changes when a request is added or removed. */
  readonly version: number
  readonly ids: readonly string[]
  readonly topicIds: ReadonlySet<string>
  /** It can need megabytes, so it is built only when a covered topic is read. */
  readonly filter: () => ErasureFilter
}

/**
 * The open and completed erasure requests, for the readers of the archive. An operator can put back an object at any
 * time, so no object counts as free of erased records. Each method throws InvalidEntryError if a request is invalid.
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

  /** A number that changes when `recordsOf` may return something else. */
  get version(): number {
    return this.#current().version
  }

  /** Returns the erased records of the partition to which an object belongs, or null if it has none. */
  recordsOf(key: string): ErasedRecords | null {
    const { topicIds, filter } = this.#current()
    const { topicId, partition } = partitionOfKey(key)
    return topicIds.has(topicId) ? filter().recordsOf(topicId, partition) : null
  }

  #current(): Requests {
    const previous = this.#requests
    if (previous !== null && !this.#isStale) return previous
    const erasures = erasuresOf(this.#metadata.image).filter(({ kind }) => kind === 'keys')
    this.#isStale = false
    const ids = erasures.map(({ id }) => id)
    if (previous !== null && isSameList(ids, previous.ids)) return previous
    let filter: ErasureFilter | undefined
    this.#requests = {
      version: (previous?.version ?? 0) + 1,
      ids,
      topicIds: new Set(erasures.flatMap(({ topics }) => topics.map(({ id }) => id))),
      filter: () => (filter ??= new ErasureFilter(erasures)),
    }
    return this.#requests
  }
}
