import type { Uuid } from '../../../base/uuid.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { SourceConfig } from '../../../model/service-topic-option.ts'
import type { StoredRecord } from '../../../protocol/records.ts'
import type { Actor } from '../service-access.ts'
import type { PartitionId, SourceRecord } from '../service-machine.ts'

/** A topic that a built-in service consumes. */
export interface SourceTopic {
  readonly topicId: Uuid
  readonly partitionCount: number
  /** Whether the topic is a mirror whose records the service consumes. */
  readonly isConsumedMirror?: boolean
  /** The user who configured the topic as an input of the built-in service. */
  readonly owner?: Owner | undefined
  /** Why the service has paused the topic. Absent or null if it has not. */
  readonly denial?: string | null
}

/**
 * A reader that needs no permission, for a service that reads back its own dead letters. Their owner may only write to
 * the topic. The service must use no record unless it has verified that it wrote it for that definition (ADR 71).
 */
export const DEAD_LETTER_READER = 'dead-letter-reader'

export type Reader = Actor | typeof DEAD_LETTER_READER

/**
 * Lists the actors that a read is for. The read is allowed if any of them may read the topic, so a worker
 * that shares one read between definitions must check each definition before it uses the records.
 */
export type Readers = () => Iterable<Reader>

/** The offset range of an input partition, and a reader's lag in it. */
export interface SourceEnd {
  /** The log start offset. */
  readonly startOffset: number
  /** The high watermark. All acknowledged records are below it. */
  readonly endOffset: number
  /** The age of the reader's first unread batch, or 0 if the reader has caught up. */
  readonly lagMs: number
}

/** Up to a few hundred committed records from an input partition. */
export interface SourcePage {
  /** The log start offset. A read from an earlier offset starts here instead. */
  readonly startOffset: number
  /** The offset at which to continue reading. */
  readonly endOffset: number
  readonly records: readonly StoredRecord[]
}

export const KEY_SEARCH_KEYS_MAX = 1_000
export const KEY_SEARCH_RECORDS_MAX = 250

/** Selects the newest `limit` records with one of `keys` in the offset range [`startOffset`, `endOffset`). */
export interface KeySearch {
  readonly keys: readonly string[]
  readonly startOffset: number
  readonly endOffset: number
  readonly limit: number
}

/** The records that a key search has found, newest first. There can be fewer than its limit although more exist. */
export interface KeySearchResult {
  readonly records: readonly StoredRecord[]
  /** The `endOffset` with which to continue, or null if the whole range was searched. */
  readonly nextOffset: number | null
}

/**
 * Gives a service's endpoints and workers access to the metadata, offsets and records of the topics that the
 * service consumes.
 */
export interface SourceTopics {
  /**
   * Looks up a source topic by name. Returns null if this broker's metadata, which may be stale, has no such
   * topic or the service does not read it. With `includesFormer`, also finds a topic whose source config was
   * removed.
   */
  find(topic: string, includesFormer?: boolean): SourceTopic | null
  /**
   * Resolves to true when this broker's metadata is current, and to false if that cannot be confirmed now.
   * See `ReadBarrier.pass`.
   */
  passBarrier(): Promise<boolean>
  /**
   * Fetches a partition's offset range and the lag at `position` from its leader. Resolves to null if the
   * leader is unavailable.
   */
  endOf(source: PartitionId, position: number): Promise<SourceEnd | null>
  /**
   * Resolves to the first offset with a timestamp at or after `atMs`, as ListOffsets does, or to the end
   * offset if there is none. Resolves to null if the leader is unavailable.
   */
  offsetAt(source: PartitionId, atMs: number): Promise<number | null>
  /**
   * Reads committed records from `offset` without waiting for new ones. Resolves to null if the partition is
   * unavailable or access is denied.
   */
  read(source: PartitionId, offset: number, readers: Readers): Promise<SourcePage | null>
  /** Reads committed records from `offset` like `read`, but waits up to about 30 s if there are none yet. */
  longPoll(source: PartitionId, offset: number, readers: Readers): Promise<SourcePage | null>
  /**
   * Searches a history topic, whose records are at most 16 KiB, by key. Resolves to null like `read`. The first
   * call makes the leader index the partition, and each call updates the index, even if it has no keys.
   */
  findByKeys(source: PartitionId, search: KeySearch, readers: Readers): Promise<KeySearchResult | null>
}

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
   * Also true without a metadata quorum, so it does not confirm a deletion. See `ReadBarrier.passOrUseLocal`.
   */
  passBarrier(): Promise<boolean>
  /** Requests creation of a topic, in the same way as topic auto-creation for clients. */
  createTopic(name: string): void
  readonly deadLetterTopics?: DeadLetterTopics
}

/** Lets a service limit the disk space that its dead letters take. */
export interface DeadLetterTopics {
  /** Returns the value of `dead.letter.bytes.max`. */
  bytesMax(): number
  /**
   * Resolves to the age of a webhook's oldest dead letter in a topic that was neither redriven nor deleted, to 0 if
   * there is none, or to null if a partition is unavailable. In a large topic, the first results can be too high.
   */
  pendingAgeMs(topic: string, webhook: string): Promise<number | null>
}
