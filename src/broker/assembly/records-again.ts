import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { FoundRecords, RecordLookups } from '../../machine/system/record-lookups.ts'
import { ownRecord } from '../../machine/system/source-records.ts'
import type { System } from '../../machine/system/system.ts'
import type { SourceRecord } from '../../machine/system/system-machine.ts'
import { type RecordCursor, readRecord } from '../../protocol/records.ts'
import { isInternalTopic, systemTopicShape } from '../metadata/internal-topics.ts'
import { BROKER_DEFAULT } from '../metadata/metadata-command.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { sourceConfigOf } from '../options/topic-config.ts'
import type { BatchThreads } from '../partition/batch-threads.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/source-partition.ts'
import { either, listOf, objectOf, whole } from '../peers/shapes.ts'
import { type SourceLeaders, SourceQuestion } from './source-question.ts'
import type { SourceSurroundings } from './source-readers.ts'

/** The question for records of a partition. */
const RECORDS = 'source-records'
const OFFSETS_MAX = 10_000
/** The time after which a topic is tried again that can't be made. */
const MAKE_AGAIN_MS = 10_000
/** The same where nobody could say so, as while the metadata change their leader. */
const ASK_AGAIN_MS = 1_000
/** Of the records that are found together; the first may be larger. */
const FOUND_BYTES_MAX = 4 * 1024 * 1024
/** Records that are so near to each other are reached by going on, and others by reading anew. */
const NEAR = 200
/** The time for which a source is kept that was read: it may have unpacked a large batch. */
const KEPT_MS = 500

/** The offsets to look up, optionally with `SystemSources.recordBytesMax`. */
type Lookup = readonly number[] | BoundedLookup

interface BoundedLookup {
  readonly offsets: readonly number[]
  readonly recordBytesMax: number
}

const isOffsets = listOf(whole(0), OFFSETS_MAX)
const isLookup = either(isOffsets, objectOf<BoundedLookup>({ offsets: isOffsets, recordBytesMax: whole(0) }))

/** The records of sources for machines that have kept their places, and the topics that they miss. */
export class RecordsAgain {
  readonly #metadata: MetadataNode
  readonly #batchThreads: BatchThreads
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #records: SourceQuestion<Lookup, FoundRecords>
  /** When topics may be made that are being made, or could not be; monotonic. */
  readonly #madeNextMs = new Map<string, number>()
  /** The source that was read last: what is looked for next is likely to be of the same batch. null: it is being read, or there is none. */
  #last: { readonly partition: Partition; readonly source: SourcePartition; readonly timer: Timer } | null =
    null

  constructor(options: SourceLeaders & SourceSurroundings) {
    this.#metadata = options.metadata
    this.#batchThreads = options.batchThreads
    this.#environment = options.environment
    this.#logger = options.logger
    this.#records = new SourceQuestion(options, RECORDS, isLookup, (partition, lookup: Lookup) =>
      'offsets' in lookup
        ? this.#findHere(partition, lookup.offsets, lookup.recordBytesMax)
        : this.#findHere(partition, lookup, Number.POSITIVE_INFINITY),
    )
  }

  /** The lookups of one system. */
  of({ sources, partitionCount }: System): RecordLookups {
    const recordBytesMax = sources?.recordBytesMax
    return {
      find: (source, offsets) =>
        this.#records.ask(source, recordBytesMax === undefined ? offsets : { offsets, recordBytesMax }),
      configOf: (topicId) => {
        const topic = this.#metadata.image.topicsById.get(topicId)
        return topic === undefined ? null : sourceConfigOf(topic.configs)
      },
      passBarrier: () => this.#metadata.barrier.pass(),
      makeTopic: (name) => {
        const nextMs = this.#madeNextMs.get(name) ?? 0
        if (this.#environment.monotonicMs() < nextMs || this.#metadata.image.topics.has(name)) return
        this.#madeNextMs.set(name, Number.POSITIVE_INFINITY)
        const copies = name === sources?.copiesTopic ? systemTopicShape(name, partitionCount) : undefined
        const made = isInternalTopic(name)
          ? this.#metadata.ensureInternalTopic(name, copies).then((topic) => topic && 0)
          : this.#make(name)
        void made.then((pauseMs) => {
          if (pauseMs === 0) this.#madeNextMs.delete(name)
          else this.#madeNextMs.set(name, this.#environment.monotonicMs() + (pauseMs ?? ASK_AGAIN_MS))
        })
      },
    }
  }

  /** Resolves to the time for which it is not tried again, ms; 0: it is made, null: nobody could be asked. */
  async #make(name: string): Promise<number | null> {
    const creation = {
      name,
      partitionCount: BROKER_DEFAULT,
      replicationFactor: BROKER_DEFAULT,
      assignment: null,
      configs: [],
    }
    const outcome = await this.#metadata.createTopics([creation], false)
    if ('refused' in outcome) return null
    const reason = outcome.topics[0]!.message
    if (reason === null) return 0
    this.#logger.error(
      'failed to create a topic that a built-in service, such as schedules or webhooks, writes to',
      { topic: name, reason },
    )
    return MAKE_AGAIN_MS
  }

  async #findHere(
    partition: Partition,
    offsets: readonly number[],
    recordBytesMax: number,
  ): Promise<FoundRecords | null> {
    // A leader that is new may not know yet how much is committed.
    if (offsets.at(-1)! >= partition.replica.lastStableOffset) return null
    const source = this.#sourceOf(partition)
    // A service's own copy of a record is slightly larger than the original, which may be deleted by now.
    const bytesMax = isInternalTopic(partition.topic) ? Number.POSITIVE_INFINITY : recordBytesMax
    const search = new Search(source, offsets, bytesMax)
    try {
      await search.run(bytesPerRecord(partition))
    } catch {
      return null
    }
    this.#keep(partition, source)
    // What is missing is taken for deleted: only the leader can say so.
    if (search.isMissingSome && (await partition.replica.confirmLeadership()) === false) return null
    return { records: search.records, endOffset: search.endOffset }
  }

  #sourceOf(partition: Partition): SourcePartition {
    const last = this.#last
    if (last?.partition !== partition)
      return new SourcePartition(partition, this.#batchThreads, this.#environment)
    last.timer.cancel()
    this.#last = null
    return last.source
  }

  #keep(partition: Partition, source: SourcePartition): void {
    this.#last?.timer.cancel()
    const timer = this.#environment.setTimer(KEPT_MS, () => {
      this.#last = null
    })
    this.#last = { partition, source, timer }
  }
}

function bytesPerRecord({ log }: Partition): number {
  return log.sizeBytes / Math.max(1, log.endOffset - log.startOffset)
}

/** The search for records at some offsets, in ascending order. */
class Search {
  readonly records: SourceRecord[] = []
  endOffset = 0
  isMissingSome = false
  readonly #source: SourcePartition
  readonly #offsets: readonly number[]
  readonly #recordBytesMax: number
  #next = 0
  #byteLength = 0

  constructor(source: SourcePartition, offsets: readonly number[], recordBytesMax: number) {
    this.#recordBytesMax = recordBytesMax
    this.#source = source
    this.#offsets = offsets
  }

  /** Ends behind the last offset, or where there is no room for more. */
  async run(bytesPerRecord: number): Promise<void> {
    const { startOffset } = this.#source
    let at = startOffset
    this.#pass(startOffset)
    while (this.#next < this.#offsets.length && this.#byteLength < FOUND_BYTES_MAX) {
      const from = Math.max(at, this.#offsets[this.#next]!)
      const bytesMax = Math.ceil(this.#runLength() * bytesPerRecord)
      at = await this.#source.visit(from, (record) => this.#take(record), bytesMax)
      // Nothing lies between, or only what was aborted.
      this.#pass(at)
    }
    const isWhole = this.#next === this.#offsets.length
    this.endOffset = isWhole ? this.#offsets.at(-1)! + 1 : this.#offsets[this.#next]!
  }

  /** The offsets from the next one that is looked for to the last of those that are near to each other. */
  #runLength(): number {
    const offsets = this.#offsets
    let last = this.#next
    while (last + 1 < offsets.length && offsets[last + 1]! - offsets[last]! <= NEAR) last++
    return offsets[last]! - offsets[this.#next]! + 1
  }

  /** Passes over what is looked for before `offset`: it is not there. */
  #pass(offset: number): void {
    while (this.#next < this.#offsets.length && this.#offsets[this.#next]! < offset) {
      this.#next++
      this.isMissingSome = true
    }
  }

  /** False: it is not gone on from here. */
  #take(cursor: RecordCursor): boolean {
    this.#pass(cursor.offset)
    if (this.#offsets[this.#next] === cursor.offset) {
      if (this.#byteLength >= FOUND_BYTES_MAX) return false
      this.#next++
      const byteLength = cursor.recordEnd - cursor.recordPosition
      const { id: source, topic } = this.#source
      if (byteLength > this.#recordBytesMax) {
        const { offset, timestamp } = cursor
        this.records.push({
          source,
          topic,
          offset,
          timestamp,
          key: null,
          value: null,
          headers: [],
          isTooLarge: true,
        })
      } else {
        this.#byteLength += byteLength
        this.records.push({ source, topic, ...ownRecord(readRecord(cursor)) })
      }
    }
    const next = this.#offsets[this.#next]
    return next !== undefined && next - cursor.offset <= NEAR
  }
}
