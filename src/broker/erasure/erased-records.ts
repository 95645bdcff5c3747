import { getOrCreate } from '../../base/collections.ts'
import { type Uuid, uuidFromString, uuidToString } from '../../base/uuid.ts'
import type { Erasure } from '../../model/broker/erasure.ts'
import { isRelayedRecord } from '../../model/formats/outbox-rows.ts'
import { originOf } from '../../model/formats/record-origin.ts'
import type { EffectRecord, PartitionId } from '../../state-machine/service/service-machine.ts'
import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'

/** Recognizes the records that some requests erase, and their copies, after they were read into memory. */
export class ErasedRecordMatcher {
  readonly #metadata: MetadataNode
  readonly #filter: ErasureFilter
  readonly #partitions = new Map<Uuid, Map<number, ErasedRecords | null>>()

  constructor(metadata: MetadataNode, erasures: readonly Erasure[]) {
    this.#metadata = metadata
    // `has` knows no headers, so it cannot compare origins.
    this.#filter = new ErasureFilter(
      erasures.map((erasure) => ({ ...erasure, topics: erasure.topics.filter(({ origins }) => !origins) })),
    )
    for (const { topics } of erasures)
      for (const { id } of topics) this.#partitions.set(uuidFromString(id)!, new Map())
  }

  has({ topicId, partition }: PartitionId, offset: number, key: Buffer | null): boolean {
    const known = this.#partitions.get(topicId)
    if (key === null || known === undefined) return false
    const topic = this.#metadata.image.topicsById.get(topicId)
    // No service copies from an internal topic by its own position, and a header can name any partition.
    if (topic === undefined || topic.internal || topic.partitions[partition] === undefined) return false
    const erased = getOrCreate(known, partition, () =>
      this.#filter.recordsOf(uuidToString(topicId), partition),
    )
    return erased?.isErased({ bytes: key, keyPosition: 0, keyLength: key.length, offset } as never) === true
  }

  /** Like `hasOriginOf`, for a service's output. It ignores an origin that the writer of an outbox row chose. */
  isServiceCopy(record: EffectRecord): boolean {
    return !isRelayedRecord(record) && this.hasOriginOf(record)
  }

  /** Returns whether a record is a dead letter, delivery or copy of an erased record. */
  hasOriginOf({ key, headers = [] }: EffectRecord): boolean {
    const origin = key === null || this.#partitions.size === 0 ? null : originOf(headers)
    if (origin === null) return false
    const { topic, isTopicId, partition, offset } = origin
    const topicId = isTopicId ? uuidFromString(topic) : this.#metadata.image.topics.get(topic)?.id
    return topicId != null && this.has({ topicId, partition }, offset, key)
  }
}
