import { rethrowAssertion } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { type Infer, integerInRange, listOf, objectOf, optional } from '../../base/peer-schemas.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { contentBytes, decodedBytes } from '../../protocol/record-fields.ts'
import type { RecordCursor } from '../../protocol/records.ts'
import type { BuiltInService } from '../../state-machine/service/define-service.ts'
import { cloneRecord } from '../../state-machine/service/input/source-log.ts'
import type { FoundRecords, RecordLookups } from '../../state-machine/service/input/source-topics.ts'
import type { SourceRecord } from '../../state-machine/service/service-machine.ts'
import { isInternalTopic, serviceTopicSpec } from '../metadata/internal-topics.ts'
import { automaticTopicCreation } from '../metadata/metadata-command.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { sourceConfigOf } from '../options/service-topic-configs.ts'
import type { Partition } from '../partition/partition.ts'
import type { SourcePartition } from '../partition/service-input-partition.ts'
import type { DeadLetterRetentionGuard } from './dead-letter-retention-guard.ts'
import {
  type LeaderRouting,
  type PartitionLeaderQuery,
  registerLeaderQuery,
  type SourceDependencies,
} from './partition-leader-query.ts'
import { SourcePartitionCache } from './source-partition-cache.ts'

/** The inter-broker request that fetches the records at specific offsets of a partition. */
const SOURCE_RECORDS_REQUEST = 'source-records'
const OFFSETS_MAX = 10_000
/** The delay before retrying a topic creation that the controller rejected. */
const CREATE_FAILED_RETRY_MS = 10_000
/**
 * The delay before retrying a topic creation if the controller was unavailable, for example during a
 * failover.
 */
const UNAVAILABLE_RETRY_MS = 1_000
/** The soft limit on the total size of the records that one lookup returns. A single record may exceed it. */
const RESULT_BYTES_MAX = 4 * 1024 * 1024
/** The largest gap between requested offsets that a lookup scans through. A larger gap starts a new read. */
const SCAN_GAP_MAX = 200

/** The offsets to fetch, optionally with a size limit per record (`ServiceSources.recordBytesMax`). */
type Lookup = Infer<typeof isLookup>

const isLookup = objectOf({
  offsets: listOf(integerInRange(0), OFFSETS_MAX),
  recordBytesMax: optional(integerInRange(0)),
})

/**
 * Fetches records by offset for services that store only record positions, such as delayed delivery. Also
 * creates missing topics that the services write to.
 */
export class RecordLookup {
  readonly #metadata: MetadataNode
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #recordsQuery: PartitionLeaderQuery<Lookup, FoundRecords>
  /**
   * The monotonic time of the next allowed creation attempt, by topic name. Infinity while an attempt is in
   * progress.
   */
  readonly #nextCreateAttemptMs = new Map<string, number>()
  readonly #readers: SourcePartitionCache
  readonly #deadLetters: DeadLetterRetentionGuard

  constructor(options: LeaderRouting & SourceDependencies, deadLetters: DeadLetterRetentionGuard) {
    this.#deadLetters = deadLetters
    this.#metadata = options.metadata
    this.#readers = new SourcePartitionCache(options, 1)
    this.#environment = options.environment
    this.#logger = options.logger
    this.#recordsQuery = registerLeaderQuery(options, SOURCE_RECORDS_REQUEST, isLookup, (partition, lookup) =>
      this.#findLocally(partition, lookup),
    )
  }

  /** Returns the record lookup and topic creation functions for one service. */
  forService({ sources }: BuiltInService, partitionCount: number): RecordLookups {
    const recordBytesMax = sources?.recordBytesMax
    return {
      find: (source, offsets) => this.#recordsQuery(source, { offsets, recordBytesMax }),
      configOf: (topicId) => {
        const topic = this.#metadata.image.topicsById.get(topicId)
        return topic === undefined ? null : sourceConfigOf(topic.configs)
      },
      passBarrier: () => this.#metadata.barrier.passOrUseLocal(),
      deadLetterTopics: this.#deadLetters,
      createTopic: (name) => {
        const nextMs = this.#nextCreateAttemptMs.get(name) ?? 0
        if (this.#environment.monotonicMs() < nextMs || this.#metadata.image.topics.has(name)) return
        this.#nextCreateAttemptMs.set(name, Number.POSITIVE_INFINITY)
        const topicSpec = name === sources?.copiesTopic ? serviceTopicSpec(name, partitionCount) : undefined
        const creation = isInternalTopic(name)
          ? this.#metadata.ensureInternalTopic(name, topicSpec).then((topic) => topic && 0)
          : this.#createTopic(name)
        void creation.then((retryMs) => {
          const retryAtMs = this.#environment.monotonicMs() + (retryMs ?? UNAVAILABLE_RETRY_MS)
          if (retryMs === 0) this.#nextCreateAttemptMs.delete(name)
          else this.#nextCreateAttemptMs.set(name, retryAtMs)
        })
      },
    }
  }

  /**
   * Creates a topic with the broker defaults. Resolves to 0 on success, to the retry delay in milliseconds on
   * failure, or to null if the controller is unavailable.
   */
  async #createTopic(name: string): Promise<number | null> {
    const configs = this.#deadLetters.configsOfNewTopic(name)
    const outcome = await this.#metadata.createTopics([{ ...automaticTopicCreation(name), configs }], false)
    if ('rejected' in outcome) return null
    const { errorCode, message: reason } = outcome.topics[0]!
    if (reason === null) return 0
    // Another broker created the topic first, and the local metadata does not show it yet.
    if (errorCode === ERROR_CODES.TOPIC_ALREADY_EXISTS) return UNAVAILABLE_RETRY_MS
    this.#logger.error(
      'failed to create a topic that a built-in service, such as schedules or webhooks, writes to',
      { topic: name, reason },
    )
    return CREATE_FAILED_RETRY_MS
  }

  async #findLocally(
    partition: Partition,
    { offsets, recordBytesMax = Number.POSITIVE_INFINITY }: Lookup,
  ): Promise<FoundRecords | null> {
    // A new leader may not know the committed offset yet.
    if (offsets.at(-1)! >= partition.replica.lastStableOffset) return null
    const source = this.#readers.acquire(partition)
    // A service's own copy of a record is slightly larger than the original, which may be deleted by now.
    const bytesMax = isInternalTopic(partition.topic) ? Number.POSITIVE_INFINITY : recordBytesMax
    const search = new OffsetSearch(source, offsets, bytesMax)
    try {
      await search.run(bytesPerRecord(partition))
    } catch (error) {
      rethrowAssertion(error)
      return null
    }
    this.#readers.release(partition, source)
    // The caller treats missing records as deleted, which only a confirmed leader can guarantee.
    if (search.hasMissingRecords && (await partition.replica.confirmLeadership()) === false) return null
    return { records: search.records, endOffset: search.endOffset }
  }
}

/** Returns the average size of a partition's records in the log, to estimate the size of a read. */
export function bytesPerRecord({ log, archive }: Partition): number {
  const status = log.sizeBytes === 0 ? archive?.status : null
  if (status) return (status.archivedBytes ?? 0) / Math.max(1, log.endOffset - status.startOffset)
  // tidy: allow local-log: the size is that of the local records
  return log.sizeBytes / Math.max(1, log.endOffset - log.startOffset)
}

/** Collects the records at an ascending list of offsets from one partition. */
export class OffsetSearch {
  readonly records: SourceRecord[] = []
  endOffset = 0
  hasMissingRecords = false
  readonly #source: SourcePartition
  readonly #offsets: readonly number[]
  readonly #recordBytesMax: number
  #nextIndex = 0
  #byteLength = 0

  constructor(source: SourcePartition, offsets: readonly number[], recordBytesMax: number) {
    this.#recordBytesMax = recordBytesMax
    this.#source = source
    this.#offsets = offsets
  }

  /** Reads until all requested offsets are covered or the result reaches `RESULT_BYTES_MAX`. */
  async run(bytesPerRecord: number): Promise<void> {
    const { startOffset } = this.#source
    let position = startOffset
    this.#skipMissingBefore(startOffset)
    while (this.#nextIndex < this.#offsets.length && this.#byteLength < RESULT_BYTES_MAX) {
      const from = Math.max(position, this.#offsets[this.#nextIndex]!)
      const bytesMax = Math.ceil(this.#runLength() * bytesPerRecord)
      const index = this.#nextIndex
      position = await this.#source.visit(from, (record) => this.#visitRecord(record), bytesMax)
      if (position === from && index === this.#nextIndex) throw new Error(`no records follow offset ${from}`)
      // Any remaining offsets before this position do not exist or belong to aborted transactions.
      this.#skipMissingBefore(position)
    }
    const isComplete = this.#nextIndex === this.#offsets.length
    this.endOffset = isComplete ? this.#offsets.at(-1)! + 1 : this.#offsets[this.#nextIndex]!
  }

  /**
   * Returns how many offsets the next read spans: from the next requested offset up to the first gap larger
   * than `SCAN_GAP_MAX`.
   */
  #runLength(): number {
    const offsets = this.#offsets
    let last = this.#nextIndex
    while (last + 1 < offsets.length && offsets[last + 1]! - offsets[last]! <= SCAN_GAP_MAX) last++
    return offsets[last]! - offsets[this.#nextIndex]! + 1
  }

  /** Skips the remaining requested offsets below `offset`, whose records are not in the log. */
  #skipMissingBefore(offset: number): void {
    while (this.#nextIndex < this.#offsets.length && this.#offsets[this.#nextIndex]! < offset) {
      this.#nextIndex++
      this.hasMissingRecords = true
    }
  }

  /** Collects the record if its offset was requested. Returns false to stop the current read. */
  #visitRecord(cursor: RecordCursor): boolean {
    this.#skipMissingBefore(cursor.offset)
    if (this.#offsets[this.#nextIndex] === cursor.offset) {
      if (this.#byteLength >= RESULT_BYTES_MAX) return false
      this.#nextIndex++
      const byteLength = cursor.recordEnd - cursor.recordPosition
      const { id: source, topic } = this.#source
      const record = byteLength > this.#recordBytesMax ? null : cloneRecord(cursor)
      if (record !== null) this.#byteLength += Math.max(byteLength, decodedBytes(record))
      // Decoding triples the size of a header name that is not valid UTF-8.
      if (record === null || contentBytes(record) > this.#recordBytesMax) {
        const { offset, timestamp, leaderEpoch } = cursor
        this.records.push({
          source,
          topic,
          offset,
          timestamp,
          leaderEpoch,
          key: null,
          value: null,
          headers: [],
          isTooLarge: true,
        })
      } else this.records.push({ source, topic, ...record })
    }
    const next = this.#offsets[this.#nextIndex]
    return next !== undefined && next - cursor.offset <= SCAN_GAP_MAX
  }
}
