import { listTopics } from '../../kafka-client/admin/topic-admin.ts'
import { recordToJson } from '../../kafka-client/json-record.ts'
import type { ConsumedRecord } from '../../kafka-client/record.ts'
import { isReferenceOnly, parseDeadLetterInfo } from '../../kafka-client/retries/dead-letter.ts'
import {
  describeDeadLetterPartitions,
  isDeadLetterTopic,
  summarizeDeadLetters,
} from '../../kafka-client/retries/dead-letter-topic.ts'
import { readOriginalRecord } from '../../kafka-client/retries/original-record.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { addRedriveCommand } from './redrive-command.ts'
import { unlimitedScanner } from './unlimited-scanner.ts'

const PREVIEW_BYTES = 1_024

interface ShowOptions {
  readonly count: number
}

/**
 * Implements `dlq list`: lists dead-letter topics with their record counts and most common failure reason.
 */
async function dlqList({ io, output, cluster }: CliSession): Promise<void> {
  const scan = unlimitedScanner(cluster)
  const summaries = []
  for (const { name: topic, internal } of await listTopics(cluster)) {
    if (internal || !(await isDeadLetterTopic(scan, topic))) continue
    const partitions = await describeDeadLetterPartitions(cluster, topic, 'current')
    const { records, pending, newestMs, reasons, unavailable, isOffsetCount } = await summarizeDeadLetters(
      scan,
      topic,
      partitions,
    )
    if (isOffsetCount) io.log(`${topic} is too large to count its records: its counts are offsets`)
    for (const partition of unavailable)
      io.log(`warning: the counts omit ${topic} [${partition}], which has no leader`)
    summaries.push({
      name: topic,
      records,
      pending,
      newest_timestamp: newestMs,
      reasons,
    })
  }
  await output.list(summaries, {
    empty: 'no dead-letter topics found',
    columns: [
      { title: 'TOPIC', name: true, value: (summary) => summary.name },
      { title: 'RECORDS', numeric: true, value: (summary) => summary.records },
      { title: 'PENDING', numeric: true, value: (summary) => summary.pending },
      { title: 'NEWEST', value: ({ newest_timestamp: ms }) => (ms === null ? null : formatTimestamp(ms)) },
      { title: 'REASON', value: (summary) => summary.reasons[0]?.reason },
    ],
  })
}

/**
 * Implements `dlq describe`: prints the newest records of a dead-letter topic with their source and failure
 * reason.
 */
async function dlqDescribe(session: CliSession, topic: string, { count }: ShowOptions): Promise<void> {
  const { output, cluster } = session
  const scan = unlimitedScanner(cluster)
  const { records, unavailable, skipped, remainingCount } = await scan({
    topic,
    direction: 'backward',
    recordsMax: count,
  })
  for (const partition of unavailable) session.io.log(`skipped ${topic} [${partition}]: it has no leader`)
  for (const { partition, offset, reason } of skipped)
    session.io.log(`skipped ${topic} [${partition}] at offset ${offset}: ${reason}`)
  const letters: (ConsumedRecord & { original?: ConsumedRecord })[] = records.toReversed()
  for (const letter of letters.filter(isReferenceOnly)) {
    const original = await readOriginalRecord(cluster, scan, letter)
    if (typeof original !== 'string') letter.original = original
    else
      session.io.log(`cannot show the original record of ${letter.partition}/${letter.offset}: ${original}`)
  }
  await output.list(letters, {
    hasMore: remainingCount > 0,
    empty: `no records in ${topic}`,
    toJson: (record) => ({
      ...recordToJson(record, false),
      origin: parseDeadLetterInfo(record),
      original: record.original && recordToJson(record.original, false),
    }),
    columns: [
      { title: 'OFFSET', name: true, value: (record) => `${record.partition}/${record.offset}` },
      { title: 'TIME', name: true, value: (record) => formatTimestamp(record.timestampMs) },
      { title: 'SOURCE', name: true, value: formatSource },
      { title: 'REASON', value: (record) => parseDeadLetterInfo(record)?.reason },
      { title: 'KEY', value: (record) => (record.original ?? record).key?.toString() },
      { title: 'VALUE', value: (record) => previewOf((record.original ?? record).value) },
    ],
  })
}

/** Shortens a value, because a table pads all rows to the longest. `--json` prints all of it. */
function previewOf(value: Buffer | null): string | undefined {
  if (value === null) return undefined
  return value.toString('utf8', 0, PREVIEW_BYTES) + (value.length > PREVIEW_BYTES ? '…' : '')
}

function formatSource(letter: ConsumedRecord): string | null {
  const origin = parseDeadLetterInfo(letter)
  return origin && [origin.topic, origin.partition, origin.offset].filter((part) => part !== null).join('/')
}

/** Registers the `dlq` command and its subcommands. */
export function addDlqCommands(program: CliCommand): void {
  const group = program.command('dlq').description('inspect and redrive dead-letter topics')
  group
    .command('list')
    .alias('ls')
    .description('list dead-letter topics and how many records await a redrive')
    .kafkaAction(dlqList)
    .details(
      'Lists topics whose name starts with dlq. or ends in .dlq, -dlq, .dlt or -dlt, and topics whose newest record has dead-letter headers. PENDING counts the records that have not been redriven. REASON is the most common failure reason among the newest records.',
    )
    .examples('millrace dlq list')
  group
    .command('describe <topic>')
    .alias('show')
    .description('show the newest dead-lettered records with their source and failure reason')
    .option('-n, --count <count>', 'number of records to show', parseCount, 10)
    .kafkaAction(dlqDescribe)
    .examples('millrace dlq describe billing.dlq', 'millrace dlq describe billing.dlq --count 1 --json')
  addRedriveCommand(group)
}
