import type { Uuid } from '../../base/uuid.ts'
import type { SourceConfig } from '../../extensions/api/source-option.ts'
import type { PartitionId, SourceRecord } from './service-machine.ts'

/** The result of reading records from a partition by offset. */
export interface FoundRecords {
  /**
   * The records in offset order. A requested offset below `endOffset` that is missing here has been deleted.
   */
  readonly records: readonly SourceRecord[]
  /**
   * The offset after the last one that the lookup covered. Later requested offsets did not fit within the
   * size limit.
   */
  readonly endOffset: number
}

/** Lets a service re-read consumed records by offset, read topic configs and create missing topics. */
export interface RecordLookups {
  /**
   * Reads the records at `offsets`, which must be ascending. Resolves to null if the partition is currently
   * unavailable.
   */
  find(source: PartitionId, offsets: readonly number[]): Promise<FoundRecords | null>
  /** Returns a topic's config, or null if the topic is not in this broker's metadata. */
  configOf(topicId: Uuid): SourceConfig | null
  /**
   * Resolves to true when this broker's metadata is current, and to false if that cannot be confirmed now.
   * See `ReadBarrier.pass`.
   */
  passBarrier(): Promise<boolean>
  /** Requests creation of a topic, in the same way as topic auto-creation for clients. */
  createTopic(name: string): void
}
