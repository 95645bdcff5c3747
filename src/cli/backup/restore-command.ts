import { restoreBackup } from '../../backup/restore/restore.ts'
import { tryOrNull } from '../../base/errors.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type DataKeyOptions, withDataKeyOptions } from '../common/data-key.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { parseDirectory, parseNonNegative } from '../common/option-parsers.ts'
import { parseIsoTime, parsePosition } from '../common/time-arguments.ts'
import { type ArchiveOptions, reportArchiveReferences, withArchiveOptions } from './archive-access.ts'
import { withRepository, withRepositoryArgument } from './repository-access.ts'
import { reportRestore, restoreTarget } from './restore-target.ts'
import { followBackups } from './standby-commands.ts'

interface RestoreOptions extends ArchiveOptions, DataKeyOptions {
  readonly data: string
  readonly until?: string
  readonly nodeId: number
  readonly follow?: boolean
  readonly metrics?: string
}

/**
 * Implements `backup restore`: creates a data directory from the newest backup, or from the last backup
 * before `--until`.
 */
async function backupRestore(
  context: CommandContext,
  location: string,
  { data, until, nodeId, follow = false, ...options }: RestoreOptions,
): Promise<void> {
  const { io } = context
  if (follow && until !== undefined) throw usageError('--follow applies the newest backup, so omit --until')
  if (!follow && options.metrics !== undefined) throw usageError('--metrics requires --follow')
  if (follow && options.archive !== undefined)
    throw usageError("--follow does not read the archive: check it with 'millrace backup verify --archive'")
  const target = await restoreTarget(io, data, options)
  if (follow) return followBackups(context, location, target, { ...options, nodeId })
  const untilMs =
    until === undefined ? Number.POSITIVE_INFINITY : parseUntilMs(until, io.environment.wallMs())
  const progress = new ProgressBar(io, 'restore')
  const startMs = io.environment.monotonicMs()
  let needsArchive = false
  const restored = await withRepository(io, location, options, async (repository) => {
    const heads = await repository.listHeaders((errorMessage) =>
      io.log(`skipped a corrupt backup: ${errorMessage}`),
    )
    const head = heads.filter(({ takenAtMs }) => takenAtMs <= untilMs).at(-1)
    if (head === undefined)
      throw new CliError(
        `no backup ${until === undefined ? '' : `from before --until ${until} `}found in ${location}`,
        EXIT_NOT_FOUND,
      )
    needsArchive = (await reportArchiveReferences(io, repository, [head], options)).topics.length > 0
    const [backup] = await repository.read([head])
    return restoreBackup({
      ...target,
      store: repository.store,
      backup: backup!,
      nodeId,
      onProgress: (doneBytes) => progress.update(doneBytes, backup!.byteLength, formatBytes(doneBytes)),
    })
  }).finally(() => progress.clear())
  await reportRestore(context, target.path, restored, startMs, needsArchive, options)
  if (context.json) return
  io.log(
    `if you use webhooks, first copy the original secrets.key to ${target.path}, or to the path in secrets.key.file if that is set`,
  )
  io.log("retention is on hold: check the restored data, then run 'millrace cluster release-retention'")
}

/** Parses `--until`, which is a time or a duration before `nowMs`. */
export function parseUntilMs(text: string, nowMs: number): number {
  const isoMs = parseIsoTime(text, '--until')
  if (isoMs !== null) return isoMs
  // The error of `parsePosition` would suggest offsets.
  const position = tryOrNull(() => parsePosition(text, nowMs))
  if (position?.kind === 'timestamp') return position.timestampMs
  throw usageError(
    `invalid --until '${text}': expected a time (2026-01-31T12:00:00Z) or a duration before now (1h)`,
  )
}

/** Registers the `backup restore` command. */
export function addBackupRestoreCommand(backup: CliCommand): void {
  withDataKeyOptions(withArchiveOptions(withRepositoryArgument(backup.command('restore'))))
    .description('restore a backup into the data directory of a new cluster')
    .requiredOption(
      '--data <directory>',
      'data directory to restore into; must be empty or not exist',
      parseDirectory,
    )
    .option(
      '--until <time>',
      'restore the last backup before this time, such as 2026-12-24T11:55Z, or 2h for two hours ago (default: the newest backup)',
    )
    .option('--node-id <id>', 'node ID of the broker that will use the data directory', parseNonNegative, 1)
    .option('--follow', 'keep a standby: apply each new backup until stopped or promoted')
    .option(
      '--metrics <file>',
      'with --follow, write metrics to this file for the Prometheus textfile collector',
    )
    .localAction(backupRestore)
    .details(
      'No broker needs to be running during a restore. The result is a cluster of one broker with a new cluster ID. Other brokers can join it with empty data directories.',
    )
    .examples(
      'millrace backup restore /mnt/backups/orders --data /var/lib/millrace',
      'millrace backup restore s3://backups/orders --data ./restored --until 2026-12-24T11:55Z',
      'millrace backup restore s3://backups/orders --data /var/lib/millrace --follow',
    )
}
