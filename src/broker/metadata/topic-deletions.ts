import type { Uuid } from '../../base/uuid.ts'
import type { MetadataEvent } from './metadata-event.ts'

/** The number of topic deletions that the metadata log retains. */
const DELETIONS_MAX = 10_000
/**
 * The largest list of deleted topics that is assumed to cover the cluster's whole history. It is below
 * `DELETIONS_MAX` because re-importing a deleted topic removes its entry, so a list that has overflowed can
 * shrink again.
 */
const COMPLETE_MAX = 9_000

/** The last `DELETIONS_MAX` deleted topics, built by applying metadata events. */
export class TopicDeletions {
  readonly #names: Map<Uuid, string>

  constructor(names: ReadonlyMap<Uuid, string> = new Map()) {
    this.#names = new Map(names)
  }

  /** The names of the deleted topics by id, in order of deletion. */
  get names(): ReadonlyMap<Uuid, string> {
    return this.#names
  }

  /** True if the list contains every deletion in the history of the cluster. */
  get isComplete(): boolean {
    return this.#names.size <= COMPLETE_MAX
  }

  apply(event: MetadataEvent): void {
    if (event.kind === 'topic-deleted' || event.kind === 'deletion-checkpoint')
      this.#add(event.id, event.name)
    else if (event.kind === 'topic-created' || event.kind === 'topic-checkpoint') this.#names.delete(event.id)
  }

  #add(id: Uuid, name: string): void {
    this.#names.delete(id)
    this.#names.set(id, name)
    if (this.#names.size > DELETIONS_MAX) this.#names.delete(this.#names.keys().next().value!)
  }
}
