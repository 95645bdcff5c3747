import type { Owner } from '../../base/owner.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { DecodedRecord } from '../../protocol/records.ts'
import type { Actor } from './service-access.ts'
import type { PartitionId } from './system-machine.ts'

/** A topic that a system reads. */
export interface SourceTopic {
  readonly topicId: Uuid
  readonly partitionCount: number
  /** The owner of the config that makes the topic a source. */
  readonly owner?: Owner | undefined
  /** Why the service has paused the topic. Absent or null if it has not. */
  readonly denial?: string | null
}

/**
 * Lists the actors that a read is for. The read is allowed if any of them may read the topic, so a worker that shares one read
 * between definitions must check each definition before it uses the records.
 */
export type Readers = () => Iterable<Actor>

/** The end of a source, and how far behind a reader is. */
export interface SourceEnd {
  /** The first offset that is still there. */
  readonly startOffset: number
  /** The high watermark: all that was acknowledged lies before it. */
  readonly endOffset: number
  /** The age of the first batch that the reader has not had, ms; 0: it has had all. */
  readonly lagMs: number
}

/** Committed records of a source, some hundred at most. */
export interface SourcePage {
  /** The first offset that is still there: a page that was asked for from before begins with it. */
  readonly startOffset: number
  /** The offset to go on with. */
  readonly endOffset: number
  readonly records: readonly DecodedRecord[]
}

/** The topics that a system reads, for whoever tells how far it is with them. */
export interface SourceTopics {
  /**
   * Returns null if this broker's metadata, which may be stale, has no such topic or the service does not read it.
   * With `includesFormer`, it also finds a topic whose source config was removed.
   */
  find(topic: string, includesFormer?: boolean): SourceTopic | null
  /** Resolves to true when this broker's metadata is current, and to false if that cannot be confirmed now. See `ReadBarrier.pass`. */
  passBarrier(): Promise<boolean>
  /** Asks the leader of a source about its end, and about a reader that is at `position`; null: it can't be asked. */
  endOf(source: PartitionId, position: number): Promise<SourceEnd | null>
  /** The first offset whose record is not older than a time, as ListOffsets tells it, or the end; null: the leader can't be asked. */
  offsetAt(source: PartitionId, atMs: number): Promise<number | null>
  /** Reads from an offset on, for whoever looks again at what the machines have taken; null: it can't be read now, or is denied. */
  read(source: PartitionId, offset: number, readers: Readers): Promise<SourcePage | null>
  /** The same for whoever goes on with what comes: where there is nothing yet, it waits for some half a minute. */
  follow(source: PartitionId, offset: number, readers: Readers): Promise<SourcePage | null>
}
