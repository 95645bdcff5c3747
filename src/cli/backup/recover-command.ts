import { type RecoveredPartition, recoverTopic } from '../../backup/recover/recover-topic.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { collectKeyValues, parseCount } from '../common/option-parsers.ts'
import { type ArchiveOptions, openArchive, withArchiveOptions } from './archive-access.ts'
import { checkRepositoryExists, withRepository, withRepositoryArgument } from './repository-access.ts'
import { parseUntilMs } from './restore-command.ts'

interface RecoverOptions extends ArchiveOptions {
  readonly topic: string
  readonly topicId?: string
  readonly to: string
  readonly until?: string
  readonly skipMissing?: boolean
  readonly replicationFactor?: number
  readonly config?: Readonly<Record<string, string>>
}

const GAP_CAUSES = {
  deleted: 'which were deleted, and which no backup and no archived object has',
  archive: 'which the archive lacks',
  several: 'in part: an earlier run found too many gaps there to list them',
} as const

/** Yields a message for everything that a recovery has not copied from a partition, or may not have. */
function* describeLosses(topic: string, recovered: RecoveredPartition, hasArchive: boolean) {
  const { partition, to: end, missing, ending, conflict, openTransactionCount } = recovered
  const name = `${topic} [${partition}]`
  if (openTransactionCount > 0)
    yield `left out the transactions of ${name} that were still open: ${openTransactionCount}`
  for (const { from, to, reason } of missing)
    yield `skipped offsets ${from} to ${to - 1} of ${name}, ${GAP_CAUSES[reason]}`
  if (conflict !== null)
    yield `a rollback has used offsets ${conflict.from} to ${conflict.to - 1} of ${name} for other records too; to get those, recover with the time of a backup on the other side of the rollback`
  if (ending === 'unknown')
    yield hasArchive
      ? `${name} ends at offset ${end}, as far as the backups and the archive show: if it had later records, they cannot be recovered`
      : `${name} ends at offset ${end}, as far as the backups show: if it had later records, they cannot be recovered, unless it was tiered and you pass --archive`
}

/** Implements `backup recover`: copies one topic from the backups and the archive into a new topic. */
async function backupRecover(session: CliSession, location: string, options: RecoverOptions): Promise<void> {
  const { io, output, cluster } = session
  const { topic, topicId, to, until: text, replicationFactor, config: configs = {} } = options
  const until = text === undefined ? null : { text, ms: parseUntilMs(text, io.environment.wallMs()) }
  checkRepositoryExists(location, 'recover a topic')
  const archive = await openArchive(io, options)
  const bars: Partial<Record<string, ProgressBar>> = {}
  const result = await withRepository(io, location, options, (repository) =>
    recoverTopic({
      cluster,
      repository,
      archive,
      topic,
      topicId,
      until,
      target: { name: to, replicationFactor, configs },
      skipsMissing: options.skipMissing === true,
      signal: session.interruptSignal(),
      log: (message) => io.log(message),
      onProgress(phase, doneCount, totalCount) {
        bars[phase] ??= new ProgressBar(io, phase)
        bars[phase].update(doneCount, totalCount, `${doneCount} offsets`)
      },
    }),
  ).finally(() => io.setStatus(''))
  const { isComplete, recordCount: records } = result
  const written = `wrote ${formatCount(records, 'record')} to ${to}`
  if (!isComplete) throw new CliError(`interrupted: ${written}; run the command again to resume`)
  const { partitions, configs: overrides } = result
  const losses = partitions.flatMap((partition) => [...describeLosses(topic, partition, archive !== null)])
  for (const { partition, to: end, ending } of partitions)
    if (ending === 'timestamp')
      output.info(`${topic} [${partition}] ends before offset ${end}, whose timestamp is after --until`)
  for (const message of losses) io.log(message)
  const otherTopics = result.others.map(({ topicId, isEarlier, untilMs }) => ({
    topicId,
    earlier: isEarlier,
    until: untilMs === null ? null : new Date(untilMs).toISOString(),
  }))
  const complete = losses.length === 0
  await output.status(
    {
      topic,
      topic_id: result.topicId,
      to,
      records,
      complete,
      ...toSnakeCase({ partitions, otherTopics }),
      original_configs: overrides && Object.fromEntries(overrides),
    },
    `the recovery of ${topic} ${complete ? 'is complete' : 'has ended, but can lack the records listed above'}: ${written}`,
  )
  const original =
    overrides === null ? 'unknown' : Array.from(overrides, (config) => config.join('=')).join(' ')
  output.info(
    `read ${to} with isolation.level=read_committed, which hides what an interrupted run has written`,
  )
  output.info(
    `by default, ${to} keeps records forever; the configs of ${topic} were: ${original || 'the defaults'}`,
  )
}

/** Registers the `backup recover` command. */
export function addBackupRecoverCommand(backup: CliCommand): void {
  withArchiveOptions(withRepositoryArgument(backup.command('recover')))
    .description('recover one topic, even a deleted one, into a new topic of a running cluster')
    .requiredOption('--topic <topic>', 'name of the topic in the backups')
    .requiredOption('--to <topic>', 'new topic to create')
    .option(
      '--until <time>',
      'recover the topic as it was at this time, such as 2026-12-24T14:02Z, or 2h for two hours ago (default: its newest records)',
    )
    .option(
      '--topic-id <id>',
      'ID of the topic, if several topics have had its name (default: --until selects the topic)',
    )
    .option('--skip-missing', 'continue without the records that the archive lacks')
    .option(
      '-r, --replication-factor <count>',
      "replicas per partition (default: the broker's default.replication.factor)",
      parseCount,
    )
    .option('-c, --config <name=value>', 'set a config of the new topic; repeatable', collectKeyValues)
    .kafkaAction(backupRecover)
    .details(
      'Copies the committed records with their partitions, keys, headers and timestamps, but not their offsets. A tiered topic needs --archive. It leaves out the records that the erasure requests in the backups or in the cluster cover. Progress is committed in the same transaction as the records, so run the same command again to resume.',
    )
    .examples(
      'millrace backup recover /mnt/backups/east --topic orders --to orders-recovered',
      'millrace backup recover s3://backups/east --archive s3://archive/east --topic orders --to orders-recovered --until 2026-12-24T14:02Z',
    )
}
