import { addTo, getOrCreate } from '../../base/collections.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { sleep } from '../../base/timing.ts'
import { REDRIVE_LETTERS_MAX } from '../../model/broker/redrive.ts'
import { redriveGroupId } from '../../model/formats/dead-letter-topics.ts'
import {
  REDRIVE_METADATA_BYTES_MAX,
  REDRIVE_PROGRESS_RETENTION_MS,
} from '../../model/formats/redriven-offsets.ts'
import { findTopic } from '../admin/topic-admin.ts'
import { ClientError, ignoreClientError, isKafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { type CommittedOffset, commitOffsets } from '../consume/committed-offsets.ts'
import { resolveOffsetRanges } from '../consume/offset-lookup.ts'
import { TransactionalProducer } from '../produce/transactional-producer.ts'
import type { ConsumedRecord, OutgoingRecord } from '../record.ts'
import { cursorOffset, type Scanner } from '../search/record-scan.ts'
import {
  type AddressedRecord,
  isReferenceOnly,
  parseDeadLetterInfo,
  parseShareOrigin,
  reasonFilter,
  toRedriveRecord,
  toRequeuedRecord,
} from './dead-letter.ts'
import {
  type DeadLetterPartition,
  describeDeadLetterPartitions,
  fetchRedriveProgress,
  impliedDestinations,
} from './dead-letter-topic.ts'
import { DeadLetterVerifier } from './dead-letter-verifier.ts'
import { readOriginalRecord } from './original-record.ts'
import { type FailedReader, SourceReaders } from './source-readers.ts'

/** The offsets [`offset`, `end`) of one partition of a dead-letter topic. */
export interface RedriveRange {
  readonly partition: number
  offset: number
  readonly end: number
}

interface RedriveOptions {
  readonly scan: Scanner
  /**
   * The offset ranges of the dead-letter topic to republish. Default: all records that the topic has when the
   * redrive starts.
   */
  readonly ranges?: readonly RedriveRange[] | undefined
  /** The topic to which dead letters are republished. Default: each record's retry topic or source topic. */
  readonly to?: string | undefined
  /** Selects the records whose failure reason contains this text. */
  readonly reason?: string | undefined
  /**
   * Republishes only the dead letters whose destination is one of these topics. Destinations come from
   * untrusted headers, and are written with the caller's permissions. Default: `to`, or else the topics that
   * the name of the dead-letter topic implies.
   */
  readonly onlyTo?: readonly string[] | undefined
  /**
   * The topics whose records may be copied to `to` for the dead letters of share groups. A forged dead letter
   * can refer to any record that the caller may read. Default: none.
   */
  readonly copyFrom?: readonly string[] | undefined
  /** Also sends dead letters that any writer of the dead-letter topic could have forged. Default: false. */
  readonly includeUnverified?: boolean | undefined
  readonly dryRun?: boolean
  /**
   * Reduces the maximum number of dead letters republished per transaction, so that a throttled transaction
   * does not time out.
   */
  readonly transactionRecordsMax?: number | undefined
  /** Awaited before each record is sent, to throttle the redrive. */
  readonly beforeSend?: () => Promise<void> | undefined
  /** Checked after each record. If it returns true, the redrive commits and ends. */
  readonly shouldStop: () => boolean
}

/** Thrown if a redrive cannot continue. The records that it has committed stay redriven. */
export class RedriveError extends ClientError {
  override readonly name = 'RedriveError'
  readonly retriable = false
}

/** Maximum number of records to redrive in one transaction. */
const TRANSACTION_RECORDS_MAX = REDRIVE_LETTERS_MAX
/**
 * Timeout of a redrive transaction. If the process is killed, read_committed consumers of the target topics
 * stall for up to this long.
 */
const TRANSACTION_TIMEOUT_MS = 30_000
const PAGE_RECORDS_MAX = 1000
const PAGE_BYTES_MAX = 4 * 1024 * 1024
const ORIGINALS_IN_FLIGHT_MAX = 8
const STALL_BACKOFF_MS = 100
/** Kafka's default size limit for the metadata string of a committed offset. */
const KAFKA_METADATA_BYTES_MAX = 4_096

/** The number of dead letters that went to a topic, or to only one `reader` of it, such as "webhook crm". */
interface SentCount {
  readonly topic: string
  readonly reader?: string
  records: number
}

/** The work of one transaction. */
interface Batch {
  readonly sends: Promise<unknown>[]
  /** The dead letters that the broker delivers again without a write, by their reader. */
  readonly redeliveries: Map<string, { readonly reader: FailedReader; readonly letters: ConsumedRecord[] }>
}

/**
 * Sends dead letters back for reprocessing, once each. It commits the resent records and its progress in the
 * same transactions. For a webhook or share group, the broker redelivers the record instead, just before the commit.
 */
export class Redrive {
  readonly #cluster: Cluster
  readonly #topic: string
  readonly #options: RedriveOptions
  readonly #timeSlice: TimeSlice
  readonly #verifier: DeadLetterVerifier
  /** The transactional producer, or null in a dry run. */
  #producer: TransactionalProducer | null = null
  /** Whether the broker has the private APIs of redrives, and merges and retains their progress. */
  #isMillrace = false
  #readers!: SourceReaders
  #isStopped = false
  /** The destinations that a dead letter's headers may select. */
  #confirmed: readonly string[] = []
  readonly #sent = new Map<string, SentCount>()
  /** The offsets that the run has selected. Dead letters that arrive after its start are not among them. */
  readonly selected: RedriveRange[] = []
  /** The number of records that were skipped because their target topic is unknown. */
  unroutableCount = 0
  /** The number of records per target topic that stay pending until the caller lists the topic in `onlyTo`. */
  readonly unconfirmedCounts = new Map<string, number>()
  /** The number of dead letters that stay pending until the caller sets `includeUnverified`. */
  unverifiedCount = 0
  /** The number of dead letters that stay pending for another reason, such as a deleted original, by reason. */
  readonly unreadCounts = new Map<string, number>()

  constructor(cluster: Cluster, topic: string, options: RedriveOptions) {
    this.#cluster = cluster
    this.#topic = topic
    this.#options = options
    this.#timeSlice = new TimeSlice(cluster.environment)
    this.#verifier = new DeadLetterVerifier(cluster, options.scan)
  }

  get sent(): SentCount[] {
    return [...this.#sent.values()]
  }

  /**
   * Republishes the selected dead letters. Resolves to the offset ranges that remain because `shouldStop`
   * ended the run.
   */
  async run(): Promise<RedriveRange[]> {
    const cluster = this.#cluster
    const { to, dryRun: isDryRun = false } = this.#options
    await findTopic(cluster, this.#topic)
    if (to !== undefined) await findTopic(cluster, to)
    this.#confirmed = this.#options.onlyTo ?? (await impliedDestinations(cluster, this.#topic))
    const groupId = redriveGroupId(this.#topic)
    this.#isMillrace = await cluster.withRetries({ groupId }, async () => {
      const coordinator = isDryRun
        ? cluster.anyConnection()
        : cluster.connection(await cluster.coordinator(groupId), 'main')
      return (await coordinator).supports('RedriveDeadLetters')
    })
    this.#readers = new SourceReaders(cluster, this.#isMillrace)
    // Fence any concurrent redrive before reading the progress.
    if (!isDryRun) this.#producer = await TransactionalProducer.open(cluster, groupId, TRANSACTION_TIMEOUT_MS)
    try {
      return await this.#redriveAll(
        await describeDeadLetterPartitions(cluster, this.#topic, isDryRun ? 'current' : 'stable'),
      )
    } catch (error) {
      // If the abort fails, the next run or the transaction timeout aborts the transaction.
      await this.#producer?.abort().catch(ignoreClientError)
      if (!isKafkaError(error, 'PRODUCER_FENCED', 'INVALID_PRODUCER_EPOCH')) throw error
      throw new RedriveError(
        `the redrive of ${this.#topic} was interrupted because another redrive started or its transaction timed out: run the command again to redrive the remaining records`,
      )
    } finally {
      await this.#producer?.close()
    }
  }

  async #redriveAll(sources: readonly DeadLetterPartition[]): Promise<RedriveRange[]> {
    // An earlier run may have been killed before it extended the offset retention.
    await this.#retainProgress(sources.filter(({ redriven }) => !redriven.isEmpty))
    // Records must return in their original order, whatever the order of the selection.
    const selected = this.#options.ranges?.toSorted((a, b) => a.offset - b.offset)
    const remaining: RedriveRange[] = []
    for (const source of sources) {
      const { partition, start, end, redriven } = source
      redriven.add(0, start)
      let coveredEnd = 0
      for (const wanted of selected ?? [{ partition, offset: start, end }]) {
        if (wanted.partition !== partition) continue
        const range = {
          partition,
          offset: Math.max(wanted.offset, coveredEnd, redriven.firstPending),
          end: Math.min(wanted.end, end),
        }
        coveredEnd = Math.max(coveredEnd, range.end)
        if (range.offset < range.end) this.selected.push({ ...range })
        while (range.offset < range.end && !this.#isStopped) await this.#redrivePage(source, range)
        if (range.offset < range.end) remaining.push(range)
      }
    }
    return remaining
  }

  /** Redrives the first records of a range, and advances the range past them. */
  async #redrivePage(source: DeadLetterPartition, range: RedriveRange): Promise<void> {
    const { topic, partition, redriven } = source
    const { scan, shouldStop, transactionRecordsMax = TRANSACTION_RECORDS_MAX } = this.#options
    const { offset, end } = range
    const recordsMax = Math.min(PAGE_RECORDS_MAX, end - offset)
    const page = await scan({
      topic,
      partition,
      direction: 'forward',
      from: { kind: 'offset', offset },
      recordsMax,
      bytesMax: PAGE_BYTES_MAX,
    })
    // This lookup waits for a new leader, and throws if the partition stays offline.
    if (page.unavailable.length > 0) await resolveOffsetRanges(this.#cluster, [source])
    const unreadable = page.skipped.find((entry) => entry.offset < end)
    if (unreadable !== undefined)
      throw new RedriveError(
        `cannot redrive ${topic} [${partition}] at offset ${unreadable.offset}: ${unreadable.reason}`,
      )
    const records = page.records.filter((record) => record.offset < end)
    while (records.length > 0 && !this.#isStopped)
      await this.#redriveBatch(
        source,
        range,
        records.splice(0, Math.min(TRANSACTION_RECORDS_MAX, transactionRecordsMax)),
      )
    if (this.#isStopped) return
    // Transaction markers may follow the last record.
    const reached = Math.min(end, cursorOffset(page.next, partition))
    if (reached > range.offset) {
      redriven.add(range.offset, reached)
      range.offset = reached
      if (this.#isMillrace && this.#producer !== null) await this.#commit(this.#producer, source, [])
      else await this.#retainProgress([source])
    } else if (range.offset === offset) await sleep(this.#cluster.environment, STALL_BACKOFF_MS)
    this.#isStopped = shouldStop()
  }

  /** Resends a batch of dead-lettered records and commits their offsets in one transaction. */
  async #redriveBatch(
    source: DeadLetterPartition,
    range: RedriveRange,
    records: readonly ConsumedRecord[],
  ): Promise<void> {
    const { topic, partition, redriven } = source
    // Records at the start of the pending offsets merge with the tracked ranges instead of adding to them.
    const metadataBytesMax = this.#isMillrace ? REDRIVE_METADATA_BYTES_MAX : KAFKA_METADATA_BYTES_MAX
    if (!redriven.hasCapacity(metadataBytesMax) && range.offset > redriven.firstPending)
      throw new RedriveError(
        `cannot track any more skipped records in dead-letter topic ${topic} partition ${partition}: run the redrive without --reason to include the records that earlier redrives skipped`,
      )
    const targets = await this.#route(source, records)
    const batch: Batch = { sends: [], redeliveries: new Map() }
    for (const record of records) {
      if (this.#timeSlice.isExpired) await this.#timeSlice.next()
      // Mark offset gaps as done, because they hold no records to redrive.
      if (range.offset < record.offset) redriven.add(range.offset, record.offset)
      range.offset = record.offset + 1
      const target = targets.get(record)
      if (target === undefined) continue
      if (target === null) {
        this.unroutableCount++
        continue
      }
      if (!this.#isConfirmed(target.topic)) {
        addTo(this.unconfirmedCounts, target.topic, 1)
        continue
      }
      await this.#resend(source, record, target, batch)
      this.#isStopped = this.#options.shouldStop()
      if (this.#isStopped) break
    }
    const { sends, redeliveries } = batch
    for (const { reader, letters } of redeliveries.values()) await this.#redeliver(source, reader, letters)
    if (this.#producer !== null && sends.length + redeliveries.size > 0)
      await this.#commit(this.#producer, source, sends)
  }

  /** Has the broker deliver dead letters to the reader that failed. A dry run only counts them. */
  async #redeliver(
    { redriven }: DeadLetterPartition,
    reader: FailedReader,
    letters: readonly ConsumedRecord[],
  ) {
    const result = this.#producer === null ? null : await this.#readers.redeliver(reader, letters)
    const accepted = letters.map(({ offset }) => offset).filter((offset) => !result?.skipped.includes(offset))
    if (result !== null) redriven.addEach(accepted)
    if (result?.skipped.length) addTo(this.unreadCounts, result.reason, result.skipped.length)
    if (accepted.length > 0)
      this.#count({ topic: reader.topic, reader: `${reader.kind} ${reader.name}`, records: accepted.length })
  }

  #count(added: SentCount): void {
    getOrCreate(this.#sent, `${added.topic} ${added.reader}`, () => ({ ...added, records: 0 })).records +=
      added.records
  }

  /**
   * Sends one dead letter to a confirmed destination, as part of `batch`. A dry run only counts it. If there
   * is no record to send, counts the reason and leaves the dead letter pending.
   */
  async #resend(
    { redriven }: DeadLetterPartition,
    letter: ConsumedRecord,
    target: AddressedRecord,
    { sends, redeliveries }: Batch,
  ): Promise<void> {
    const outgoing = (await this.#isTrusted(letter))
      ? await this.#withOriginal(letter, target)
      : await this.#verifier.rebuildRetry(letter, target.topic)
    if (outgoing === null) {
      this.unverifiedCount++
      return
    }
    if (typeof outgoing === 'string') {
      addTo(this.unreadCounts, outgoing, 1)
      return
    }
    const isToSource = this.#options.to === undefined && target.topic === parseDeadLetterInfo(letter)?.topic
    const reader = isToSource
      ? this.#readers.failedReaderOf(letter, target.topic, outgoing !== target.record)
      : null
    const objection =
      isToSource && reader === null ? await this.#readers.objectionTo(letter, target.topic) : null
    if (objection !== null) {
      addTo(this.unreadCounts, objection, 1)
      return
    }
    if (this.#producer !== null) await this.#options.beforeSend?.()
    if (reader !== null) {
      getOrCreate(redeliveries, JSON.stringify(reader), () => ({ reader, letters: [] })).letters.push(letter)
      return
    }
    if (this.#producer !== null) {
      const sent = this.#producer.send(target.topic, outgoing)
      // The send can fail while the next record is throttled, before the commit awaits it.
      sent.catch(() => {})
      sends.push(sent)
      // The size of original records is not limited by the page of dead letters.
      if (outgoing !== target.record && sends.length % ORIGINALS_IN_FLIGHT_MAX === 0)
        await Promise.allSettled(sends)
      redriven.add(letter.offset, letter.offset + 1)
    }
    this.#count({ topic: target.topic, records: 1 })
  }

  /**
   * Returns the record to send for a dead letter, or the reason why there is none. For a share group, prefers
   * the original record, because a copy has none of its headers.
   */
  async #withOriginal(letter: ConsumedRecord, target: AddressedRecord): Promise<OutgoingRecord | string> {
    const source = parseShareOrigin(letter.headers)?.topic
    if (source === undefined) return target.record
    const { scan, copyFrom = [] } = this.#options
    const original =
      source === target.topic || copyFrom.includes(source)
        ? await readOriginalRecord(this.#cluster, scan, letter)
        : `copying from topic ${source} is not confirmed`
    if (typeof original !== 'string') return toRequeuedRecord(original)
    return isReferenceOnly(letter) ? original : target.record
  }

  /** Returns the destination of each selected record. Fails before a transaction starts if a topic is missing. */
  async #route({ redriven }: DeadLetterPartition, records: readonly ConsumedRecord[]) {
    const { reason, to = null, onlyTo } = this.#options
    const hasReason = reasonFilter(reason)
    const targets = new Map<ConsumedRecord, ReturnType<typeof toRedriveRecord>>()
    for (const record of records) {
      if (this.#timeSlice.isExpired) await this.#timeSlice.next()
      if (redriven.has(record.offset) || !hasReason(record)) continue
      const target = toRedriveRecord(record, to)
      if (target !== null && onlyTo?.includes(target.topic) === false) continue
      targets.set(record, target)
      // A missing source topic is reported with the unread records. A forged destination must not end the run.
      if (isReferenceOnly(record) || !(await this.#isTrusted(record))) continue
      if (this.#producer !== null && target !== null && this.#isConfirmed(target.topic))
        await this.#cluster.topic(target.topic)
    }
    return targets
  }

  async #isTrusted(letter: ConsumedRecord): Promise<boolean> {
    return this.#options.includeUnverified === true || this.#verifier.isTrusted(letter)
  }

  #isConfirmed(destination: string): boolean {
    return destination === this.#options.to || this.#confirmed.includes(destination)
  }

  /** Waits for the pending sends and commits the transaction, unless a send failed. */
  async #commit(
    producer: TransactionalProducer,
    source: DeadLetterPartition,
    sends: readonly Promise<unknown>[],
  ): Promise<void> {
    const failed = (await Promise.allSettled(sends)).find((result) => result.status === 'rejected')
    if (failed !== undefined) throw failed.reason
    await producer.commit(redriveGroupId(source.topic), [committedOffset(source)])
    await this.#retainProgress([source])
  }

  /**
   * On Kafka, commits the redrive progress again with a long retention, which a transactional offset commit cannot
   * specify. This commit is not fenced, so it must include the progress of any redrive that has taken over.
   */
  async #retainProgress(sources: readonly DeadLetterPartition[]): Promise<void> {
    if (this.#isMillrace || this.#producer === null || sources.length === 0) return
    const stored = await fetchRedriveProgress(this.#cluster, this.#topic, sources, false)
    const offsets = sources.map((source, index) => {
      const redriven = stored[index]!
      redriven.addAll(source.redriven)
      return committedOffset({ ...source, redriven })
    })
    await commitOffsets(
      this.#cluster,
      redriveGroupId(this.#topic),
      offsets,
      undefined,
      REDRIVE_PROGRESS_RETENTION_MS,
    )
  }
}

function committedOffset({ topic, partition, redriven }: DeadLetterPartition): CommittedOffset {
  return { topic, partition, offset: redriven.firstPending, metadata: redriven.metadata }
}
