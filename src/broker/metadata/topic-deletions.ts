import type { Uuid } from '../../base/uuid.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataState } from './metadata-image.ts'

/** The number of deletions that the metadata log retains. */
const DELETIONS_MAX = 10_000
/** Importing a deleted topic again removes its entry, so a list that has overflowed can be shorter than the limit. */
const COMPLETE_MAX = 9_000

/** The topics that were there once, the last DELETIONS_MAX: a fold of events like `MetadataState`. */
export class TopicDeletions {
  readonly #names: Map<Uuid, string>

  constructor(names: ReadonlyMap<Uuid, string> = new Map()) {
    this.#names = new Map(names)
  }

  /** The names by topic id, in the order in which they were deleted. */
  get names(): ReadonlyMap<Uuid, string> {
    return this.#names
  }

  /** True if the list contains every deletion in the history of the cluster. */
  get isComplete(): boolean {
    return this.#names.size <= COMPLETE_MAX
  }

  /** Notes an event that `state` is about to apply. */
  apply(event: MetadataEvent, state: MetadataState): void {
    if (event.kind === 'topic-deleted') {
      const name = state.topicsById.get(event.id)?.name ?? event.name
      if (name !== null) this.#add(event.id, name)
    } else if (event.kind === 'deletion-known') this.#add(event.id, event.name)
    else if (event.kind === 'topic-created' || event.kind === 'topic-known') this.#names.delete(event.id)
  }

  #add(id: Uuid, name: string): void {
    this.#names.delete(id)
    this.#names.set(id, name)
    if (this.#names.size > DELETIONS_MAX) this.#names.delete(this.#names.keys().next().value!)
  }
}
