import { readProgress } from '../../backup/restore/restore-progress.ts'
import { estimateExpiryMs } from '../../backup/retention.ts'
import { nodeFileSystem } from '../../storage/files/node-file-system.ts'
import { CliError, EXIT_NOT_FOUND } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { parseDirectory } from '../common/option-parsers.ts'
import { type RepositoryAccessOptions, withRepository, withRepositoryArgument } from './repository-access.ts'
import {
  hasRetentionOptions,
  type RetentionOptions,
  retentionPolicyFromOptions,
  withRetentionOptions,
} from './retention-options.ts'
import { countUploads } from './unfinished-uploads.ts'

interface ErasuresOptions extends RepositoryAccessOptions, RetentionOptions {
  readonly id?: string
  readonly standby?: string
}

/** Implements `backup erasures`: shows which backups still have the records of each erasure request. */
async function backupErasures(
  { io, output }: CommandContext,
  location: string,
  options: ErasuresOptions,
): Promise<void> {
  const [uploadCount, newest, headers] = await withRepository(
    io,
    location,
    options,
    async (repository) =>
      [
        await countUploads(io, repository.store),
        await repository.latest(),
        await repository.listHeaders(),
      ] as const,
  )
  if (newest === null) throw new CliError(`no backup found in ${location}`, EXIT_NOT_FOUND)
  const standby = options.standby === undefined ? null : await readProgress(nodeFileSystem, options.standby)
  if (options.standby !== undefined && standby?.backup.repositoryId !== newest.repositoryId)
    throw new CliError(`${options.standby} is not a standby of ${location}`, EXIT_NOT_FOUND)
  const entries = (newest.erasures ?? []).filter(([id]) => id === (options.id ?? id))
  if (entries.length === 0 && options.id !== undefined)
    throw new CliError(
      `backup ${newest.sequence} does not have the erasure request ${options.id}: check the ID, or create a new backup`,
      EXIT_NOT_FOUND,
    )
  const rows = entries.map(([id, cleanFrom]) => {
    const older = headers.filter(({ sequence }) => sequence < (cleanFrom ?? Number.POSITIVE_INFINITY))
    const expiryMs =
      cleanFrom !== null && older.length > 0 && hasRetentionOptions(options)
        ? estimateExpiryMs(older, newest, retentionPolicyFromOptions(options))
        : null
    const isStandbyDone = cleanFrom !== null && (standby?.sweptSequence ?? 0) >= cleanFrom
    return {
      id,
      newBackups: cleanFrom === null ? 'pending' : 'done',
      firstCleanBackup: cleanFrom,
      // An unfinished upload belongs to a backup of unknown age.
      olderBackups: older.length + (uploadCount ?? 0) || uploadCount,
      olderBackupsExpireAt: expiryMs === null ? null : new Date(expiryMs).toJSON(),
      standby: standby === null ? 'unknown' : isStandbyDone ? 'done' : 'pending',
    }
  })
  await output.list(rows, {
    empty: 'no erasure requests',
    toJson: (row) => toSnakeCase(row),
    columns: [
      { title: 'ID', name: true, value: (row) => row.id },
      { title: 'NEW BACKUPS', value: (row) => row.newBackups },
      { title: 'OLDER BACKUPS', numeric: true, value: (row) => row.olderBackups ?? 'unknown' },
      {
        title: 'EXPIRE',
        value: (row) => row.olderBackupsExpireAt ?? (row.olderBackups === 0 ? '' : 'unknown'),
      },
      { title: 'STANDBY', value: (row) => row.standby },
    ],
  })
}

/** Registers the `backup erasures` command. */
export function addBackupErasuresCommand(backup: CliCommand): void {
  withRetentionOptions(withRepositoryArgument(backup.command('erasures')))
    .description('show whether the backups and a standby still have erased records')
    .option('--id <id>', 'show only this erasure request')
    .option(
      '--standby <directory>',
      'also check this data directory of backup restore --follow',
      parseDirectory,
    )
    .localAction(backupErasures)
    .details(
      'OLDER BACKUPS can still hold the records, but a restore removes them. The number includes unfinished uploads, and is unknown if those cannot be listed. Pass the --keep options with which you prune, to see when the last one expires. The date assumes that backups and pruning continue. Nothing is deleted.',
    )
    .examples('millrace backup erasures /mnt/backups/orders --keep-daily 30 --standby /var/lib/millrace')
}
