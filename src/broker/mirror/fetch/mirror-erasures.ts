import { uuidToString } from '../../../base/uuid.ts'
import type { ErasedRecords } from '../../../storage/compaction/compaction-filter.ts'
import { ErasureFilter } from '../../../storage/erasure/erasure-filter.ts'
import { deferredErasuresOf, requireValidErasures, validErasuresOf } from '../../erasure/stored-erasure.ts'
import type { MetadataImage } from '../../metadata/metadata-image.ts'
import type { Partition } from '../../partition/partition.ts'

/**
 * Applies the erasure requests that the cluster keeps to the records that its links fetch.
 *
 * A request also covers offsets that this topic has not had: those of a deleted topic with its name, and those that only the
 * source had. After a failover, or in a re-created source topic, they can belong to new records. It therefore covers them only
 * if the record's timestamp precedes it.
 */
export class MirrorErasures {
  readonly #image: MetadataImage
  #filter: ErasureFilter | null = null
  #records = new WeakMap<Partition, ErasedRecords | null>()

  constructor(image: MetadataImage) {
    this.#image = image
  }

  invalidate(): void {
    this.#records = new WeakMap()
    this.#filter = null
  }

  /** @throws InvalidEntryError if a request is invalid, and could thus cover any record */
  requireValid(): void {
    requireValidErasures(this.#image)
  }

  /** Returns the erased records of a partition, or null if it has none. Do not keep the result, because requests can change. */
  recordsOf(partition: Partition): ErasedRecords | null {
    if (!this.#records.has(partition)) this.#records.set(partition, this.#find(partition))
    return this.#records.get(partition) ?? null
  }

  #find({ topic, topicId, index }: Partition): ErasedRecords | null {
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
              : [
                  entry,
                  {
                    ...entry,
                    id: `name ${entry.name}`,
                    endOffsets: entry.sourceEndOffsets ?? entry.endOffsets,
                    timestampMsMax: entry.originalMs ?? erasure.createdMs,
                  },
                ],
          ),
        })),
    )
    const byId = this.#filter.recordsOf(uuidToString(topicId), index)
    const byName = this.#filter.recordsOf(`name ${topic}`, index)
    if (byId === null || byName === null) return byId ?? byName
    return {
      endOffset: Math.max(byId.endOffset, byName.endOffset),
      cost: byId.cost + byName.cost,
      isErased: (record) => byId.isErased(record) || byName.isErased(record),
    }
  }
}
