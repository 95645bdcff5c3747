import type { ErasedRecords } from '../../../storage/compaction/compaction-filter.ts'
import { ErasureFilter } from '../../../storage/erasure/erasure-filter.ts'
import { deferredErasuresOf, requireValidErasures, validErasuresOf } from '../../erasure/stored-erasure.ts'
import type { MetadataImage } from '../../metadata/metadata-image.ts'

/**
 * Applies the erasure requests that the cluster keeps to the records that its links fetch. A request covers a mirror by its
 * name, because a mirror that was deleted and created again has another topic ID.
 */
export class MirrorErasures {
  /** Changes whenever the requests do. */
  version = 0
  readonly #image: MetadataImage
  #filter: ErasureFilter | null = null

  constructor(image: MetadataImage) {
    this.#image = image
  }

  invalidate(): void {
    this.version++
    this.#filter = null
  }

  /** @throws InvalidEntryError if a request is invalid, and could thus cover any record */
  requireValid(): void {
    requireValidErasures(this.#image)
  }

  /** Returns the erased records of a partition, or null if it has none. */
  recordsOf(topic: string, partition: number): ErasedRecords | null {
    const image = this.#image
    this.#filter ??= new ErasureFilter(
      [
        ...validErasuresOf(image),
        ...[...image.links.keys()].flatMap((link) => deferredErasuresOf(image, link)),
      ]
        .filter(({ kind }) => kind === 'keys')
        .map((erasure) => ({
          ...erasure,
          // An entry for all offsets of a deleted topic would cover the future records of its successor.
          topics: erasure.topics.flatMap((entry) =>
            entry.coversAll
              ? []
              : { ...entry, id: entry.name, endOffsets: entry.sourceEndOffsets ?? entry.endOffsets },
          ),
        })),
    )
    return this.#filter.recordsOf(topic, partition)
  }
}
