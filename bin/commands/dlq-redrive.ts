import type { Command } from 'commander'
import { ClientError, isKafkaError } from '../../src/client/client-error.ts'
import { type CommittedOffset, commitOffsets } from '../../src/client/committed-offsets.ts'
import { partitionKey } from '../../src/client/position.ts'
import type { ConsumedRecord } from '../../src/client/record.ts'
import { findTopic } from '../../src/client/topic-admin.ts'
import { TransactionalProducer } from '../../src/client/transactional-producer.ts'
import { redrivenRecord, storyOf } from '../../src/consumer/dead-letter.ts'
import { type LetterPartition, letterPartitions, readTo, redriveGroup } from '../dead-letters.ts'
import { CliError, EXIT_OK } from '../exit-code.ts'
import { Pacer } from '../pacer.ts'
import { parseCount } from '../parse.ts'
import type { Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `dlq redrive`. */
interface RedriveOptions {
  readonly to?: string
  readonly reason?: string
  readonly rate?: number
  readonly dryRun?: boolean
}

/** Records that are written back in one transaction, at most. */
const STEP_COUNT = 100
/** How long a transaction may be open: readers of the topics wait so long for one whose command was killed. */
const TRANSACTION_MS_MAX = 30_000
const PARTITION_BYTES_MAX = 1024 * 1024
/** How long is remembered what was written back: ten years. */
const REMEMBERED_MS = 10 * 365 * 86_400_000

/** One run of `dlq redrive`. */
class Redrive {
  readonly #session: Session
  readonly #topic: string
  readonly #options: RedriveOptions
  readonly #pacer: Pacer | null
  /** null: nothing is written. */
  #producer: TransactionalProducer | null = null
  /** How many records went to which topic. */
  readonly counts = new Map<string, number>()
  /** Records of which nobody knows where they belong. */
  homeless = 0
  isInterrupted = false
  #hasWritten = false

  constructor(session: Session, topic: string, options: RedriveOptions) {
    this.#session = session
    this.#topic = topic
    this.#options = options
    this.#pacer = options.rate === undefined ? null : new Pacer(session.io.environment, options.rate)
  }

  async run(): Promise<void> {
    const { cluster } = this.#session
    const { partitions } = await findTopic(cluster, this.#topic)
    const { to, dryRun: isDry = false } = this.#options
    if (to !== undefined) await findTopic(cluster, to)
    if (!isDry)
      // Before it is looked what is left: another run can do nothing more from here on.
      this.#producer = await TransactionalProducer.open(
        cluster,
        redriveGroup(this.#topic),
        TRANSACTION_MS_MAX,
      )
    try {
      const found = await letterPartitions(cluster, this.#topic, partitions.length, !isDry)
      // A run that was killed may not have come to this.
      if (!isDry) for (const one of found) if (!one.redriven.isEmpty) await this.#remember(one)
      await this.#writeBack(found)
    } catch (error) {
      if (!isKafkaError(error, 'PRODUCER_FENCED', 'INVALID_PRODUCER_EPOCH')) throw error
      throw new CliError(
        `the redrive of ${this.#topic} was interrupted because another redrive started or its transaction timed out: run the command again to redrive the remaining records`,
      )
    } finally {
      await this.#producer?.close()
    }
  }

  async #writeBack(found: readonly LetterPartition[]): Promise<void> {
    const ends = new Map(found.map(({ topic, partition, end }) => [partitionKey(topic, partition), end]))
    const starts = found
      .map((one) => ({ ...one, offset: Math.max(one.start, one.redriven.next) }))
      .filter(({ offset, end }) => offset < end)
    const reached = new Map(starts.map(({ partition }) => [partition, 0]))
    const stepCount = Math.min(STEP_COUNT, this.#options.rate ?? STEP_COUNT)
    await readTo(this.#session.cluster, starts, ends, PARTITION_BYTES_MAX, async (records) => {
      const from = found.find(({ partition }) => partition === records[0]!.partition)!
      for (let first = 0; first < records.length && !this.isInterrupted; first += stepCount) {
        const step = records.slice(first, first + stepCount)
        for (const { partition, offset } of step) {
          // Where there is no record there is none to write back.
          from.redriven.add(reached.get(partition)!, offset)
          reached.set(partition, offset + 1)
        }
        await this.#step(from, step)
      }
      return !this.isInterrupted
    })
    if (this.isInterrupted) return
    // Behind the last record there may be the marks of transactions.
    for (const { partition, end, redriven } of starts) redriven.add(reached.get(partition)!, end)
    if (this.#hasWritten) for (const one of starts) await this.#remember(one)
  }

  /** Writes some records back, and notes which, in one transaction. */
  async #step(from: LetterPartition, letters: readonly ConsumedRecord[]): Promise<void> {
    const { topic, partition, redriven } = from
    if (!redriven.hasRoom)
      throw new CliError(
        `cannot track any more skipped records in dead-letter topic ${topic} partition ${partition}: run the redrive without --reason to include the records that earlier redrives skipped`,
      )
    const sending: Promise<unknown>[] = []
    const counts = new Map<string, number>()
    for (const letter of letters) {
      if (this.isInterrupted) break
      if (redriven.has(letter.offset) || !this.#isWanted(letter)) continue
      const target = redrivenRecord(letter, this.#options.to ?? null)
      if (target === null) {
        this.homeless++
        continue
      }
      if (this.#producer !== null) {
        await this.#pacer?.turn()
        sending.push(this.#producer.send(target.topic, target.record))
        redriven.add(letter.offset, letter.offset + 1)
      }
      counts.set(target.topic, (counts.get(target.topic) ?? 0) + 1)
    }
    if (this.#producer !== null && sending.length > 0) await this.#commit(this.#producer, from, sending)
    for (const [target, count] of counts) this.counts.set(target, (this.counts.get(target) ?? 0) + count)
  }

  /** Commits what is being sent. Where one record can't be written, none of them is. */
  async #commit(
    producer: TransactionalProducer,
    from: LetterPartition,
    sending: readonly Promise<unknown>[],
  ): Promise<void> {
    const failed = (await Promise.allSettled(sending)).find((result) => result.status === 'rejected')
    if (failed !== undefined) {
      // What can't be given up now is so by the next run, or when its time is over.
      await producer.abort().catch((error: unknown) => {
        if (!(error instanceof ClientError)) throw error
      })
      throw failed.reason
    }
    await producer.commit(redriveGroup(from.topic), [committedOffset(from)])
    this.#hasWritten = true
    await this.#remember(from)
  }

  /** Has the group's place kept for long, which no transaction can say. */
  async #remember(from: LetterPartition): Promise<void> {
    const offsets = [committedOffset(from)]
    await commitOffsets(this.#session.cluster, redriveGroup(from.topic), offsets, undefined, REMEMBERED_MS)
  }

  #isWanted({ headers }: ConsumedRecord): boolean {
    const { reason } = this.#options
    return reason === undefined || (storyOf(headers)?.reason ?? '').includes(reason)
  }
}

function committedOffset({ topic, partition, redriven }: LetterPartition): CommittedOffset {
  return { topic, partition, offset: redriven.next, metadata: redriven.note }
}

/** `dlq redrive`: writes dead letters back to where they came from, each once. */
async function dlqRedrive(session: Session, topic: string, options: RedriveOptions): Promise<number> {
  const { io, json } = session
  const redrive = new Redrive(session, topic, options)
  const unsubscribe = io.onInterrupt(() => {
    redrive.isInterrupted = true
  })
  try {
    await redrive.run()
  } finally {
    unsubscribe()
  }
  const { counts, homeless } = redrive
  const dryRun = options.dryRun === true
  for (const [target, records] of counts)
    if (json) await io.out(`${JSON.stringify({ topic, to: target, records, dryRun })}\n`)
    else
      io.note(`${dryRun ? 'would send' : 'sent'} ${records} record${records === 1 ? '' : 's'} to ${target}`)
  if (homeless > 0)
    throw new CliError(
      `skipped ${homeless} record${homeless === 1 ? '' : 's'} in ${topic} with no header that names the source topic: choose a destination with --to and run the redrive again`,
    )
  if (counts.size === 0 && !json) io.note(`no records to redrive from ${topic}`)
  return EXIT_OK
}

/** The `dlq redrive` command. */
export function redriveCommand(group: Command, wiring: Wiring): void {
  const command = group
    .command('redrive <topic>')
    .description('send dead-lettered records back for reprocessing, once each')
    .option(
      '--to <topic>',
      'send the dead-lettered records to this topic instead of their retry or source topic',
    )
    .option('--reason <text>', 'redrive only records whose failure reason contains this text')
    .option('--rate <count>', 'maximum number of records to redrive per second', parseCount)
    .option('--dry-run', 'show how many dead-lettered records would go to each topic, without writing them')
    .action((topic: string, options: RedriveOptions) =>
      wiring.client(command, (session) => dlqRedrive(session, topic, options)),
    )
  wiring.details(
    command,
    "Records that the millrace/consumer library dead-lettered go to that consumer group's retry topic. Other records go to the source topic named in their headers. Progress is committed in the same transaction as the records, so you can safely run the command again after an interruption.",
  )
  wiring.example(
    command,
    'millrace dlq redrive billing.dlq --dry-run',
    'millrace dlq redrive billing.dlq --reason timeout --rate 100',
  )
}
