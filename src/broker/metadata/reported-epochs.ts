import type { Uuid } from '../../base/uuid.ts'
import { visitBatch } from '../../machine/event-batches.ts'
import { type MetadataEvent, metadataEventCodec } from './metadata-event.ts'

/** The greatest leader epoch that batches of the metadata log tell of each partition, committed or not. */
export class ReportedEpochs {
  readonly #epochs = new Map<string, number>()

  /** @throws MetadataRecordError */
  add(batch: Buffer): void {
    const visitor = {
      event: (event: MetadataEvent) => this.#note(event),
      eventInTransaction: () => {},
      marker: () => {},
    }
    visitBatch(batch, metadataEventCodec, visitor)
  }

  /** 0 where none is told. */
  of(topicId: Uuid, partition: number): number {
    return this.#epochs.get(`${topicId}-${partition}`) ?? 0
  }

  #note(event: MetadataEvent): void {
    const topics =
      event.kind === 'partitions-reported' ? event.topics : event.kind === 'topic-known' ? [event] : []
    for (const { id, partitions } of topics)
      for (const { index, leaderEpoch } of partitions)
        this.#epochs.set(`${id}-${index}`, Math.max(leaderEpoch, this.of(id, index)))
  }
}
