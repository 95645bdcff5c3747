import { recoverTopic } from '../../backup/recover/recover-topic.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { collectKeyValues, parseCount } from '../common/option-parsers.ts'
import { type ArchiveOptions, openArchive, withArchiveOptions } from './archive-access.ts'
import { withRepository, withRepositoryArgument } from './repository-access.ts'
import { parseUntilMs } from './restore-command.ts'

interface RecoverOptions extends ArchiveOptions {
  readonly topic: string
  readonly to: string
  readonly until?: string
  readonly skipMissing?: boolean
  readonly replicationFactor?: number
  readonly config?: Readonly<Record<string, string>>
}

/** Implements `backup recover`: copies one topic from the backups and the archive into a new topic. */
async function backupRecover(session: CliSession, location: string, options: RecoverOptions): Promise<void> {
  const { io, output, cluster } = session
  const { topic, to, until: text, replicationFactor, config: configs = {} } = options
  const until = text === undefined ? null : { text, ms: parseUntilMs(text, io.environment.wallMs()) }
  const archive = await openArchive(io, options)
  const bars: Partial<Record<string, ProgressBar>> = {}
  const result = await withRepository(io, location, options, (repository) =>
    recoverTopic({
      ...{ cluster, repository, archive, topic, until, target: { name: to, replicationFactor, configs } },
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
  const originalConfigs = Object.fromEntries(result.configs)
  await output.status(
    { topic, to, records, originalConfigs },
    `the recovery of ${topic} is complete: ${written}`,
  )
  const original = Array.from(result.configs, (config) => config.join('=')).join(' ')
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
    .option('--skip-missing', 'continue without the records that the archive lacks')
    .option(
      '-r, --replication-factor <count>',
      "replicas per partition (default: the broker's default.replication.factor)",
      parseCount,
    )
    .option('-c, --config <name=value>', 'set a config of the new topic; repeatable', collectKeyValues)
    .kafkaAction(backupRecover)
    .details(
      'Copies the committed records with their partitions, keys, headers and timestamps, but not their offsets. A tiered topic needs --archive. Progress is committed in the same transaction as the records, so run the same command again to resume.',
    )
    .examples(
      'millrace backup recover /mnt/backups/east --topic orders --to orders-recovered',
      'millrace backup recover s3://backups/east --archive s3://archive/east --topic orders --to orders-recovered --until 2026-12-24T14:02Z',
    )
}
