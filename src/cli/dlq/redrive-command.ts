import { InvalidArgumentError } from 'commander'
import { RateThrottle } from '../../base/rate-throttle.ts'
import { findTopic } from '../../kafka-client/admin/topic-admin.ts'
import { resolveOffsetRanges } from '../../kafka-client/consume/offset-lookup.ts'
import { Redrive, type RedriveRange } from '../../kafka-client/retries/redrive.ts'
import { partitionKey } from '../../kafka-client/topic-partition.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { collectStrings, parseCount } from '../common/option-parsers.ts'
import { unlimitedScanner } from './unlimited-scanner.ts'

/** The options of `dlq redrive`. */
interface RedriveOptions {
  readonly to?: string
  readonly onlyTo?: readonly string[]
  readonly copyFrom?: readonly string[]
  readonly reason?: string
  readonly record?: readonly RedriveRange[]
  readonly rate?: number
  readonly includeUnverified?: boolean
  readonly dryRun?: boolean
}

/** Implements `dlq redrive`: sends each dead-lettered record back for reprocessing, exactly once. */
async function dlqRedrive(session: CliSession, topic: string, options: RedriveOptions): Promise<void> {
  const { output, cluster } = session
  if (options.reason === '') throw usageError('--reason is empty: pass a value, or omit it')
  if (options.record !== undefined) await requireRecords(session, topic, options.record)
  const interrupted = session.interruptSignal()
  const throttle = options.rate === undefined ? null : new RateThrottle(session.io.environment, options.rate)
  const redrive = new Redrive(cluster, topic, {
    ...options,
    scan: unlimitedScanner(cluster),
    ranges: options.record,
    transactionRecordsMax: options.rate,
    beforeSend: () => throttle?.acquire(),
    shouldStop: () => interrupted.aborted,
  })
  await redrive.run()
  const { sent, unconfirmedCounts, unreadCounts, unroutableCount, unverifiedCount } = redrive
  const dryRun = options.dryRun === true
  for (const { topic: target, reader, records } of sent)
    await output.status(
      { topic, to: target, reader, records, dry_run: dryRun },
      `${dryRun ? 'would send' : 'sent'} ${formatCount(records, 'record')} to ${reader ?? target}`,
    )
  if (unverifiedCount > 0)
    throw new CliError(
      `skipped ${formatCount(unverifiedCount, 'record')} that any writer of ${topic} could have forged: inspect the topic with 'millrace dlq describe', then pass --include-unverified, with --record to select records`,
    )
  if (unconfirmedCounts.size > 0) {
    const skipped = Array.from(
      unconfirmedCounts,
      ([target, count]) => `${formatCount(count, 'record')} for ${target}`,
    )
    throw new CliError(
      `skipped ${skipped.join(', ')}, because any writer of ${topic} can set a record's destination: confirm each destination that you expect with --only-to`,
    )
  }
  if (unreadCounts.size > 0) {
    const skipped = Array.from(
      unreadCounts,
      ([reason, count]) => `${formatCount(count, 'record')} because ${reason}`,
    )
    const hint =
      options.to === undefined
        ? ''
        : ': with --to, confirm each source topic that you expect with --copy-from'
    throw new CliError(`skipped ${skipped.join('; ')}${hint}`)
  }
  if (unroutableCount > 0)
    throw new CliError(
      `skipped ${formatCount(unroutableCount, 'record')} in ${topic} with no header that names the source topic: choose a destination with --to and run the redrive again`,
    )
  if (sent.length === 0) output.info(`no records to redrive from ${topic}`)
}

/** A mistyped position must not look like a record that was already redriven. */
async function requireRecords({ cluster }: CliSession, topic: string, records: readonly RedriveRange[]) {
  const partitions = (await findTopic(cluster, topic)).partitions
    .filter(({ index }) => records.some(({ partition }) => partition === index))
    .map(({ index }) => ({ topic, partition: index }))
  const [starts, ends] = await resolveOffsetRanges(cluster, partitions)
  for (const { partition, offset } of records) {
    const key = partitionKey(topic, partition)
    if (!starts.has(key) || offset < starts.get(key)! || offset >= ends.get(key)!)
      throw new CliError(
        `topic ${topic} has no record ${partition}/${offset}: list its records with 'millrace dlq describe'`,
        EXIT_NOT_FOUND,
      )
  }
}

function collectRecords(text: string, previous: readonly RedriveRange[] = []): readonly RedriveRange[] {
  const match = /^(\d{1,9})\/(\d{1,15})$/.exec(text)
  if (match === null) throw new InvalidArgumentError('expected a partition and an offset, such as 0/17')
  return [...previous, { partition: Number(match[1]), offset: Number(match[2]), end: Number(match[2]) + 1 }]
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
    .option(
      '--only-to <topic>',
      'redrive only records whose destination is this topic; repeatable',
      collectStrings,
    )
    .option(
      '--copy-from <topic>',
      "with --to, allow copying the records that a share group's dead letters refer to from this topic; repeatable",
      collectStrings,
    )
    .option(
      '--include-unverified',
      'also redrive records that any writer of the dead-letter topic could have forged',
    )
    .option('--reason <text>', 'redrive only records whose failure reason contains this text')
    .option(
      '--record <partition/offset>',
      'redrive only this record, such as 0/17; repeatable',
      collectRecords,
    )
    .option('--rate <count>', 'maximum number of records to redrive per second', parseCount)
    .option('--dry-run', 'show how many dead-lettered records would go to each topic, without writing them')
    .kafkaAction(dlqRedrive)
    .details(
      "Records that the millrace/consumer library dead-lettered go to that consumer group's retry topic. The broker delivers those of a webhook or share group to only that reader. Other records go to the source topic named in their headers, unless it has other readers, which would process them again. By default, NAME.dlq is redriven only to NAME.retry if it exists, otherwise to NAME. Confirm other destinations with --only-to. With ACLs, a dead letter that a client wrote is skipped, unless it goes to the retry topic of a group that consumes the original record. Progress is committed in the same transaction as the records, so you can safely run the command again after an interruption.",
    )
    .examples(
      'millrace dlq redrive billing.dlq --dry-run',
      'millrace dlq redrive billing.dlq --reason timeout --rate 100',
    )
}
