import type { Uuid } from '../../base/uuid.ts'
import { decodeMetadataBatches } from './decode-metadata-batches.ts'
import type { MetadataEvent } from './metadata-event.ts'

/** Collects the highest leader epoch of each partition from metadata log batches, committed or not. */
export class ReportedLeaderEpochs {
  readonly #epochs = new Map<string, number>()

  /**
   * Records the leader epochs in one metadata log batch.
   * @throws MetadataRecordError if a record cannot be decoded
   */
  add(batch: Buffer): void {
    for (const event of decodeMetadataBatches(batch)) this.#record(event)
  }

  /** Returns the highest reported leader epoch of a partition, or 0 if none was reported. */
  get(topicId: Uuid, partition: number): number {
    return this.#epochs.get(`${topicId}-${partition}`) ?? 0
  }

  #record(event: MetadataEvent): void {
    const topics =
      event.kind === 'partitions-reported' ? event.topics : event.kind === 'topic-checkpoint' ? [event] : []
    for (const { id, partitions } of topics)
      for (const { index, leaderEpoch } of partitions)
        this.#epochs.set(`${id}-${index}`, Math.max(leaderEpoch, this.get(id, index)))
  }
}
