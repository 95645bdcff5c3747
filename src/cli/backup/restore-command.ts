import { resolve } from 'node:path'
import { restoreBackup } from '../../backup/restore/restore.ts'
import { silentLogger } from '../../base/logger.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { CliError, EXIT_NOT_FOUND, usageError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { parseDirectory, parseNonNegative } from '../common/option-parsers.ts'
import { parsePosition } from '../common/time-arguments.ts'
import { formatPartialWarning } from './backup-format.ts'
import { type RepositoryAccessOptions, withRepository, withRepositoryArgument } from './repository-access.ts'

interface RestoreOptions extends RepositoryAccessOptions {
  readonly data: string
  readonly until?: string
  readonly nodeId: number
}

/**
 * Implements `backup restore`: creates a data directory from the newest backup, or from the last backup
 * before `--until`.
 */
async function backupRestore(
  { io, json, output }: CommandContext,
  location: string,
  { data, until, nodeId, ...options }: RestoreOptions,
): Promise<void> {
  const untilMs =
    until === undefined ? Number.POSITIVE_INFINITY : parseUntilMs(until, io.environment.wallMs())
  const path = resolve(data)
  const { environment } = io
  await loadCompression()
  const progress = new ProgressBar(io, 'restore')
  const startMs = environment.monotonicMs()
  const { restored, head } = await withRepository(io, location, options, async (repository) => {
    const heads = await repository.listHeaders((errorMessage) =>
      io.log(`skipped a corrupt backup: ${errorMessage}`),
    )
    const head = heads.filter(({ takenAtMs }) => takenAtMs <= untilMs).at(-1)
    if (head === undefined)
      throw new CliError(
        `no backup ${until === undefined ? '' : `from before --until ${until} `}found in ${location}`,
        EXIT_NOT_FOUND,
      )
    const [backup] = await repository.read([head])
    const restored = await restoreBackup({
      ...{ store: repository.store, backup: backup!, path, nodeId, fileSystem: nodeFileSystem, environment },
      logger: silentLogger,
      onProgress: (doneBytes) => progress.update(doneBytes, backup!.byteLength, formatBytes(doneBytes)),
    })
    return { restored, head }
  }).finally(() => progress.clear())
  const { clusterId, isSecured, topicCount, partitionCount, byteLength } = restored
  const createdAt = new Date(head.takenAtMs).toISOString()
  const warning = formatPartialWarning(head)
  if (warning !== null) io.log(warning)
  if (restored.recordingError !== null)
    io.log(
      `could not record this restore in the repository (${restored.recordingError}), so a later restore from it can issue lower fencing tokens than this cluster; allow writes to restores/`,
    )
  const seconds = (environment.monotonicMs() - startMs) / 1_000
  if (json) {
    const counts = { topics: topicCount, partitions: partitionCount, bytes: byteLength, seconds }
    const { behindCount: behindPartitions, behind } = head
    return output.json({ createdAt, clusterId, data: path, ...counts, behindPartitions, behind })
  }
  io.log(
    `restored the backup from ${createdAt} as new cluster ${clusterId}: ${formatCount(topicCount, 'topic')}, ${formatBytes(byteLength)} in ${seconds.toFixed(1)} s`,
  )
  const flags = `${isSecured ? ' --config FILE' : ''}${nodeId === 1 ? '' : ` --set node.id=${nodeId}`}`
  io.log(`start the broker with: millrace start --data ${path}${flags}`)
  io.log(
    'if the original broker used --config or --set, add them too: a backup does not contain the settings that enable TLS, authentication and ACLs',
  )
  io.log(
    `if you use webhooks, first copy the original secrets.key to ${path}, or to the path in secrets.key.file if that is set`,
  )
}

function parseUntilMs(text: string, nowMs: number): number {
  const position = parsePosition(text, nowMs, '--until')
  if (position.kind === 'timestamp') return position.timestampMs
  throw usageError(
    `invalid --until '${text}': expected a time (2026-01-31T12:00:00Z) or a duration before now (1h)`,
  )
}

/** Registers the `backup restore` command. */
export function addBackupRestoreCommand(backup: CliCommand): void {
  withRepositoryArgument(backup.command('restore'))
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
    .localAction(backupRestore)
    .details(
      'No broker needs to be running during a restore. The result is a cluster of one broker with a new cluster ID. Other brokers can join it with empty data directories.',
    )
    .examples(
      'millrace backup restore /mnt/backups/orders --data /var/lib/millrace',
      'millrace backup restore s3://backups/orders --data ./restored --until 2026-12-24T11:55Z',
    )
}
