import { deleteRecordsBefore } from '../../kafka-client/admin/partition-admin.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { POSITION_HELP } from '../common/help-text.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { parseNonNegative } from '../common/option-parsers.ts'
import { parsePosition } from '../common/time-arguments.ts'

/** The options of `records delete`. */
interface RecordsDeleteOptions {
  readonly before: string
  readonly partition?: number
  readonly execute?: boolean
}

/**
 * Implements `records delete`: shows how many offsets would be deleted from each partition. `--execute`
 * deletes them.
 */
async function recordsDelete(
  { io, output, cluster }: CliSession,
  topic: string,
  options: RecordsDeleteOptions,
): Promise<void> {
  const before = parsePosition(options.before, io.environment.wallMs(), '--before')
  if (before.kind === 'earliest')
    throw usageError('--before beginning would delete no records: specify end, an offset or a time')
  const executed = options.execute === true
  const plan = await deleteRecordsBefore(cluster, topic, before, {
    partition: options.partition,
    validateOnly: !executed,
  })
  await output.list(plan, {
    toJson: (entry) => toSnakeCase({ topic, ...entry, executed }),
    columns: [
      { title: 'PARTITION', numeric: true, value: (entry) => entry.partition },
      { title: 'START', numeric: true, value: (entry) => entry.start },
      { title: 'NEW START', numeric: true, value: (entry) => entry.newStart },
      { title: 'END', numeric: true, value: (entry) => entry.end },
      { title: 'DELETED OFFSETS', numeric: true, value: (entry) => entry.newStart - entry.start },
    ],
  })
  output.info(
    executed
      ? `deleted records from topic ${topic}`
      : 'dry run: pass --execute to delete these records permanently',
  )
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
