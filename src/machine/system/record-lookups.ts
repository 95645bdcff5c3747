import type { Uuid } from '../../base/uuid.ts'
import type { SourceConfig } from './source-config.ts'
import type { PartitionId, SourceRecord } from './system-machine.ts'

/** Records of a source that were looked for. */
export interface FoundRecords {
  /** In order of their offsets. What is missing of those up to `endOffset` is gone for good. */
  readonly records: readonly SourceRecord[]
  /** The offset behind the last one that was looked for: there was no room for more. */
  readonly endOffset: number
}

/** The way of machines to records of their sources that they have taken before, and to topics that are not there yet. */
export interface RecordLookups {
  /** Reads the records at these offsets, in ascending order; null: that can't be now. */
  find(source: PartitionId, offsets: readonly number[]): Promise<FoundRecords | null>
  /** The config of a topic; null: there is none that is known here. */
  configOf(topicId: Uuid): SourceConfig | null
  /** Resolves to true when this broker's metadata is current, and to false if that cannot be confirmed now. See `ReadBarrier.pass`. */
  passBarrier(): Promise<boolean>
  /** Has a topic made, as clients are who name one that is not there. */
  makeTopic(name: string): void
}
