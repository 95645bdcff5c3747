import { parseDeadLetterInfo, toRedriveRecord } from '../../sdk/consumer/dead-letter.ts'
import { ignoreClientError, isKafkaError } from '../../sdk/kafka/client-error.ts'
import { type CommittedOffset, commitOffsets } from '../../sdk/kafka/committed-offsets.ts'
import type { ConsumedRecord } from '../../sdk/kafka/record.ts'
import { findTopic } from '../../sdk/kafka/topic-admin.ts'
import { partitionKey } from '../../sdk/kafka/topic-partition.ts'
import { TransactionalProducer } from '../../sdk/kafka/transactional-producer.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { parseCount } from '../common/option-parsers.ts'
import { RateThrottle } from '../common/rate-throttle.ts'
import {
  type DeadLetterPartition,
  describeDeadLetterPartitions,
  readUntilOffsets,
  redriveGroupId,
} from './dead-letter-reader.ts'

/** The options of `dlq redrive`. */
interface RedriveOptions {
  readonly to?: string
  readonly reason?: string
  readonly rate?: number
  readonly dryRun?: boolean
}

/** Maximum number of records to redrive in one transaction. */
const TRANSACTION_RECORDS_MAX = 100
/**
 * Timeout of a redrive transaction. If the command is killed, read_committed consumers of the target topics
 * stall for up to this long.
 */
const TRANSACTION_TIMEOUT_MS = 30_000
const PARTITION_BYTES_MAX = 1024 * 1024
/** Retention of the committed offsets that track redrive progress: ten years. */
const PROGRESS_RETENTION_MS = 10 * 365 * 86_400_000

/**
 * One execution of `dlq redrive`. It commits the resent records and its progress in the same transactions.
 */
class Redrive {
  readonly #session: CliSession
  readonly #topic: string
  readonly #options: RedriveOptions
  readonly #throttle: RateThrottle | null
  /** The transactional producer, or null in a dry run. */
  #producer: TransactionalProducer | null = null
  /** The number of redriven records per target topic. */
  readonly counts = new Map<string, number>()
  /** The number of records that were skipped because their target topic is unknown. */
  unroutableCount = 0
  readonly #interrupted: AbortSignal
  #hasWritten = false

  constructor(session: CliSession, topic: string, options: RedriveOptions) {
    this.#session = session
    this.#interrupted = session.interruptSignal()
    this.#topic = topic
    this.#options = options
    this.#throttle =
      options.rate === undefined ? null : new RateThrottle(session.io.environment, options.rate)
  }

  async run(): Promise<void> {
    const { cluster } = this.#session
    const { partitions } = await findTopic(cluster, this.#topic)
    const { to, dryRun: isDryRun = false } = this.#options
    if (to !== undefined) await findTopic(cluster, to)
    if (!isDryRun)
      // Fence any concurrent redrive before reading the progress.
      this.#producer = await TransactionalProducer.open(
        cluster,
        redriveGroupId(this.#topic),
        TRANSACTION_TIMEOUT_MS,
      )
    try {
      const sources = await describeDeadLetterPartitions(cluster, this.#topic, partitions.length, !isDryRun)
      // An earlier run may have been killed before it extended the offset retention.
      if (!isDryRun)
        for (const entry of sources) if (!entry.redriven.isEmpty) await this.#retainProgress(entry)
      await this.#redriveAll(sources)
    } catch (error) {
      if (!isKafkaError(error, 'PRODUCER_FENCED', 'INVALID_PRODUCER_EPOCH')) throw error
      throw new CliError(
        `the redrive of ${this.#topic} was interrupted because another redrive started or its transaction timed out: run the command again to redrive the remaining records`,
      )
    } finally {
      await this.#producer?.close()
    }
  }

  async #redriveAll(sources: readonly DeadLetterPartition[]): Promise<void> {
    const ends = new Map(sources.map(({ topic, partition, end }) => [partitionKey(topic, partition), end]))
    const starts = sources
      .map((entry) => ({ ...entry, offset: Math.max(entry.start, entry.redriven.firstPending) }))
      .filter(({ offset, end }) => offset < end)
    const nextOffsets = new Map(starts.map(({ partition }) => [partition, 0]))
    const batchSize = Math.min(TRANSACTION_RECORDS_MAX, this.#options.rate ?? TRANSACTION_RECORDS_MAX)
    await readUntilOffsets(this.#session.cluster, starts, ends, PARTITION_BYTES_MAX, async (records) => {
      const source = sources.find(({ partition }) => partition === records[0]!.partition)!
      for (let first = 0; first < records.length && !this.#interrupted.aborted; first += batchSize) {
        const batch = records.slice(first, first + batchSize)
        for (const { partition, offset } of batch) {
          // Mark offset gaps as done, because they hold no records to redrive.
          source.redriven.add(nextOffsets.get(partition)!, offset)
          nextOffsets.set(partition, offset + 1)
        }
        await this.#redriveBatch(source, batch)
      }
      return !this.#interrupted.aborted
    })
    if (this.#interrupted.aborted) return
    // Transaction markers may follow the last record.
    for (const { partition, end, redriven } of starts) redriven.add(nextOffsets.get(partition)!, end)
    if (this.#hasWritten) for (const entry of starts) await this.#retainProgress(entry)
  }

  /** Resends a batch of dead-lettered records and commits their offsets in one transaction. */
  async #redriveBatch(source: DeadLetterPartition, records: readonly ConsumedRecord[]): Promise<void> {
    const { topic, partition, redriven } = source
    if (!redriven.hasCapacity)
      throw new CliError(
        `cannot track any more skipped records in dead-letter topic ${topic} partition ${partition}: run the redrive without --reason to include the records that earlier redrives skipped`,
      )
    const sends: Promise<unknown>[] = []
    const counts = new Map<string, number>()
    for (const record of records) {
      if (this.#interrupted.aborted) break
      if (redriven.has(record.offset) || !this.#matchesReason(record)) continue
      const target = toRedriveRecord(record, this.#options.to ?? null)
      if (target === null) {
        this.unroutableCount++
        continue
      }
      if (this.#producer !== null) {
        await this.#throttle?.acquire()
        sends.push(this.#producer.send(target.topic, target.record))
        redriven.add(record.offset, record.offset + 1)
      }
      counts.set(target.topic, (counts.get(target.topic) ?? 0) + 1)
    }
    if (this.#producer !== null && sends.length > 0) await this.#commit(this.#producer, source, sends)
    for (const [target, count] of counts) this.counts.set(target, (this.counts.get(target) ?? 0) + count)
  }

  /** Waits for the pending sends and commits the transaction. Aborts it if any send failed. */
  async #commit(
    producer: TransactionalProducer,
    source: DeadLetterPartition,
    sends: readonly Promise<unknown>[],
  ): Promise<void> {
    const failed = (await Promise.allSettled(sends)).find((result) => result.status === 'rejected')
    if (failed !== undefined) {
      // If the abort fails, the next run or the transaction timeout aborts the transaction.
      await producer.abort().catch(ignoreClientError)
      throw failed.reason
    }
    await producer.commit(redriveGroupId(source.topic), [committedOffset(source)])
    this.#hasWritten = true
    await this.#retainProgress(source)
  }

  /**
   * Commits the redrive progress again with a long retention, which a transactional offset commit cannot
   * specify.
   */
  async #retainProgress(source: DeadLetterPartition): Promise<void> {
    const offsets = [committedOffset(source)]
    await commitOffsets(
      this.#session.cluster,
      redriveGroupId(source.topic),
      offsets,
      undefined,
      PROGRESS_RETENTION_MS,
    )
  }

  #matchesReason({ headers }: ConsumedRecord): boolean {
    const { reason } = this.#options
    return reason === undefined || (parseDeadLetterInfo(headers)?.reason ?? '').includes(reason)
  }
}

function committedOffset({ topic, partition, redriven }: DeadLetterPartition): CommittedOffset {
  return { topic, partition, offset: redriven.firstPending, metadata: redriven.metadata }
}

/** Implements `dlq redrive`: sends each dead-lettered record back for reprocessing, exactly once. */
async function dlqRedrive(session: CliSession, topic: string, options: RedriveOptions): Promise<void> {
  const { output } = session
  const redrive = new Redrive(session, topic, options)
  await redrive.run()
  const { counts, unroutableCount } = redrive
  const dryRun = options.dryRun === true
  for (const [target, records] of counts)
    await output.status(
      { topic, to: target, records, dryRun },
      `${dryRun ? 'would send' : 'sent'} ${formatCount(records, 'record')} to ${target}`,
    )
  if (unroutableCount > 0)
    throw new CliError(
      `skipped ${formatCount(unroutableCount, 'record')} in ${topic} with no header that names the source topic: choose a destination with --to and run the redrive again`,
    )
  if (counts.size === 0) output.info(`no records to redrive from ${topic}`)
}

/** Registers the `dlq redrive` command. */
export function addRedriveCommand(group: CliCommand): void {
  group
    .command('redrive <topic>')
    .description('send dead-lettered records back for reprocessing, once each')
    .option(
      '--to <topic>',
      'send the dead-lettered records to this topic instead of their retry or source topic',
    )
    .option('--reason <text>', 'redrive only records whose failure reason contains this text')
    .option('--rate <count>', 'maximum number of records to redrive per second', parseCount)
    .option('--dry-run', 'show how many dead-lettered records would go to each topic, without writing them')
    .kafkaAction(dlqRedrive)
    .details(
      "Records that the millrace/consumer library dead-lettered go to that consumer group's retry topic. Other records go to the source topic named in their headers. Progress is committed in the same transaction as the records, so you can safely run the command again after an interruption.",
    )
    .examples(
      'millrace dlq redrive billing.dlq --dry-run',
      'millrace dlq redrive billing.dlq --reason timeout --rate 100',
    )
}
