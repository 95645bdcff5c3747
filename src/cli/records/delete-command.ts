import { resolveOffsets } from '../../sdk/kafka/offset-lookup.ts'
import { deleteRecords } from '../../sdk/kafka/partition-admin.ts'
import { findTopic } from '../../sdk/kafka/topic-admin.ts'
import { partitionKey } from '../../sdk/kafka/topic-partition.ts'
import { unknownPartitionMessage } from '../../sdk/kafka/unknown-partition-message.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { POSITION_HELP } from '../common/help-text.ts'
import { renderTable } from '../common/io/table.ts'
import { parseNonNegative } from '../common/option-parsers.ts'
import { parsePosition } from '../common/time-arguments.ts'

/** The options of `records delete`. */
interface RecordsDeleteOptions {
  readonly before: string
  readonly partition?: number
  readonly execute?: boolean
}

/**
 * Implements `records delete`: shows how many records would be deleted from each partition. `--execute`
 * deletes them.
 */
async function recordsDelete(
  { io, json, cluster }: CliSession,
  topic: string,
  options: RecordsDeleteOptions,
): Promise<number> {
  const before = parsePosition(options.before, io.environment.wallMs(), '--before')
  if (before.kind === 'earliest')
    throw new CliError(
      '--before beginning would delete no records: specify end, an offset or a time',
      EXIT_USAGE,
    )
  const { partitions: allPartitions } = await findTopic(cluster, topic)
  const partitions = allPartitions.filter(
    ({ index }) => options.partition === undefined || index === options.partition,
  )
  if (options.partition !== undefined && partitions.length === 0)
    throw new CliError(unknownPartitionMessage(topic, allPartitions.length, options.partition), EXIT_USAGE)
  const resolveAt = (
    start: Parameters<typeof resolveOffsets>[1][number]['start'],
  ): Promise<Map<string, number>> =>
    resolveOffsets(
      cluster,
      partitions.map(({ index }) => ({ topic, partition: index, start })),
    )
  const [starts, targets, ends] = await Promise.all([
    resolveAt({ kind: 'earliest' }),
    resolveAt(before),
    resolveAt({ kind: 'latest' }),
  ])
  const plan = partitions.map(({ index }) => {
    const key = partitionKey(topic, index)
    const start = starts.get(key)!
    const end = ends.get(key)!
    return { partition: index, start, newStart: Math.min(end, Math.max(start, targets.get(key)!)), end }
  })
  const deletions = plan.filter(({ start, newStart }) => newStart > start)
  if (options.execute === true)
    await deleteRecords(
      cluster,
      deletions.map(({ partition, newStart }) => ({ topic, partition, offset: newStart })),
    )
  const executed = options.execute === true
  if (json) {
    for (const { partition, start, newStart, end } of plan)
      await io.out(`${JSON.stringify({ topic, partition, start, newStart, end, executed })}\n`)
    return EXIT_OK
  }
  const columns = ['PARTITION', 'START', 'NEW START', 'END', 'DELETED'].map((title) => ({
    title,
    numeric: true,
  }))
  const rows = plan.map(({ partition, start, newStart, end }) => [
    partition,
    start,
    newStart,
    end,
    newStart - start,
  ])
  await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  io.log(
    executed
      ? `deleted records from topic ${topic}`
      : 'dry run: pass --execute to delete these records permanently',
  )
  return EXIT_OK
}

/** Registers the `records` command and its subcommands. */
export function addRecordsCommands(program: CliCommand): void {
  const records = program.command('records').description('delete old records from a topic')
  records
    .command('delete')
    .argument('<topic>', 'topic name')
    .alias('trim-prefix')
    .description('permanently delete the records before a position (dry run without --execute)')
    .requiredOption('-o, --before <position>', 'delete records before this position (see below)')
    .option('-p, --partition <number>', 'only this partition (default: all)', parseNonNegative)
    .option('--execute', 'delete the records (default: dry run)')
    .kafkaAction(recordsDelete)
    .details(...POSITION_HELP)
    .examples(
      'millrace records delete orders --before 7d',
      'millrace records delete orders --before 1000 --partition 0 --execute',
    )
}
