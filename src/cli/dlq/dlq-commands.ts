import { isDeadLetter, parseDeadLetterInfo } from '../../sdk/consumer/dead-letter.ts'
import { recordToJson } from '../../sdk/kafka/json-record.ts'
import type { ConsumedRecord } from '../../sdk/kafka/record.ts'
import { listTopics } from '../../sdk/kafka/topic-admin.ts'
import { groupByTopic } from '../../sdk/kafka/topic-partition.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { listTopicPartitions } from '../common/names/resolve-partitions.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { describeDeadLetterPartitions, readNewestRecords } from './dead-letter-reader.ts'
import { addRedriveCommand } from './redrive-command.ts'

/** Matches conventional dead-letter topic names: orders.dlq, orders-dlq, orders.DLT, orders-dlt. */
const DLQ_NAME_PATTERN = /[.-](?:dlq|dlt)$/i
/** The number of newest records per partition that `dlq list` inspects. */
const SAMPLE_SIZE = 20

interface ShowOptions {
  readonly count: number
}

/**
 * Implements `dlq list`: lists dead-letter topics with their record counts and most common failure reason.
 */
async function dlqList({ output, cluster }: CliSession): Promise<void> {
  const topics = (await listTopics(cluster)).filter(({ internal }) => !internal)
  const partitions = topics.flatMap(({ name, partitions: list }) =>
    list.filter(({ leaderId }) => leaderId >= 0).map(({ index }) => ({ topic: name, partition: index })),
  )
  const newest = groupByTopic(await readNewestRecords(cluster, partitions, SAMPLE_SIZE))
  const summaries = []
  for (const { name, partitions: list } of topics) {
    const samples = newest.get(name) ?? []
    if (!DLQ_NAME_PATTERN.test(name) && !isDeadLetter(samples.at(-1)?.headers ?? [])) continue
    const ranges = await describeDeadLetterPartitions(cluster, name, list.length, false)
    const records = ranges.reduce((sum, { start, end }) => sum + end - start, 0)
    const pending = ranges.reduce(
      (sum, { start, end, redriven }) => sum + redriven.countPending(start, end),
      0,
    )
    const newestAt = samples.length === 0 ? null : formatTimestamp(samples.at(-1)!.timestampMs)
    summaries.push({ topic: name, records, pending, newest: newestAt, reasons: countReasons(samples) })
  }
  await output.list(summaries, {
    empty: 'no dead-letter topics found',
    columns: [
      { title: 'TOPIC', name: true, value: (summary) => summary.topic },
      { title: 'RECORDS', numeric: true, value: (summary) => summary.records },
      { title: 'PENDING', numeric: true, value: (summary) => summary.pending },
      { title: 'NEWEST', value: (summary) => summary.newest },
      { title: 'REASON', value: (summary) => summary.reasons[0]?.reason },
    ],
  })
}

/** Counts the failure reasons in the headers of dead-lettered records, most frequent first. */
function countReasons(samples: readonly ConsumedRecord[]): { reason: string; count: number }[] {
  const counts = new Map<string, number>()
  for (const { headers } of samples) {
    const reason = parseDeadLetterInfo(headers)?.reason ?? null
    if (reason !== null) counts.set(reason, (counts.get(reason) ?? 0) + 1)
  }
  return [...counts].map(([reason, count]) => ({ reason, count })).sort((a, b) => b.count - a.count)
}

/**
 * Implements `dlq show`: prints the newest records of a dead-letter topic with their source and failure
 * reason.
 */
async function dlqShow(session: CliSession, topic: string, { count }: ShowOptions): Promise<void> {
  const { output, cluster } = session
  const partitions = await listTopicPartitions(cluster, topic)
  const records = (await readNewestRecords(cluster, partitions, count)).slice(-count)
  await output.list(records, {
    empty: `no records in ${topic}`,
    toJson: (record) => ({ ...recordToJson(record, false), origin: parseDeadLetterInfo(record.headers) }),
    columns: [
      { title: 'OFFSET', name: true, value: (record) => `${record.partition}/${record.offset}` },
      { title: 'TIME', name: true, value: (record) => formatTimestamp(record.timestampMs) },
      { title: 'SOURCE', name: true, value: formatSource },
      { title: 'REASON', value: (record) => parseDeadLetterInfo(record.headers)?.reason },
      { title: 'KEY', value: (record) => record.key?.toString() },
      { title: 'VALUE', value: (record) => record.value?.toString() },
    ],
  })
}

function formatSource({ headers }: ConsumedRecord): string | null {
  const origin = parseDeadLetterInfo(headers)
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
      'Lists topics whose name ends in .dlq, -dlq, .dlt or -dlt, and topics whose newest record has dead-letter headers. PENDING counts the records that have not been redriven. REASON is the most common failure reason among the newest records.',
    )
    .examples('millrace dlq list')
  group
    .command('show <topic>')
    .description('show the newest dead-lettered records with their source and failure reason')
    .option('-n, --count <count>', 'number of records to show', parseCount, 10)
    .kafkaAction(dlqShow)
    .examples('millrace dlq show billing.dlq', 'millrace dlq show billing.dlq --count 1 --json')
  addRedriveCommand(group)
}
