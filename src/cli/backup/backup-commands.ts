import { createBackup } from '../../backup/create-backup.ts'
import { planPrune } from '../../backup/prune.ts'
import { PromotedError } from '../../backup/repository/promotion.ts'
import { verifyRepository } from '../../backup/verify-repository.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatBytes, formatCount } from '../common/io/format-quantities.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { parseDurationMs } from '../common/option-parsers.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { type ArchiveOptions, reportArchiveReferences, withArchiveOptions } from './archive-access.ts'
import {
  backupToJson,
  formatKeptBackups,
  formatPartialWarning,
  formatStalePartitions,
  reportBackup,
} from './backup-format.ts'
import { addBackupErasuresCommand } from './erasures-command.ts'
import { fenceReplacedCluster } from './fence-replaced-cluster.ts'
import { addBackupRecoverCommand } from './recover-command.ts'
import {
  type BackupOptions,
  checkRepositoryExists,
  createBackupSource,
  lockStore,
  openRepository,
  type RepositoryAccessOptions,
  rateOption,
  sendBackupReport,
  withPartialOption,
  withRepository,
  withRepositoryArgument,
  withStore,
} from './repository-access.ts'
import { addBackupRestoreCommand } from './restore-command.ts'
import {
  type RetentionOptions,
  retentionPolicyFromOptions,
  withRetentionOptions,
} from './retention-options.ts'
import { addBackupRotateKeyCommand } from './rotate-key-command.ts'
import { addBackupScheduleCommand } from './schedule-command.ts'
import { addStandbyCommands } from './standby-commands.ts'
import { abortUploads, countUploads } from './unfinished-uploads.ts'

interface CreateOptions extends BackupOptions {
  readonly wait: number
}

/** Implements `backup create`: creates one incremental backup of the cluster. */
async function backupCreate(
  { io, output, cluster }: CliSession,
  location: string,
  { rate, wait, partial = false, ...options }: CreateOptions,
): Promise<void> {
  io.lowerPriority()
  const backup = await withStore(io, location, options, async (store) => {
    const lock = await lockStore(io, store, wait)
    const progress = new ProgressBar(io, 'backup')
    const interrupted = new AbortController()
    // A second signal ends the process, even if the store does not respond.
    const stopListening = io.onInterrupt(() => {
      stopListening()
      interrupted.abort()
    })
    try {
      await abortUploads(io, store)
      const repository = await openRepository(io, store, options, true)
      return await createBackup({
        repository,
        lock,
        environment: io.environment,
        bytesPerSecond: rate ?? null,
        source: createBackupSource(io, cluster, options),
        isPartial: partial,
        signal: interrupted.signal,
        onCommitted: (report) => sendBackupReport(io, options, { ...report, intervalMs: null }),
        onProgress: ({ doneOffsetCount, totalOffsetCount, newBytes }) =>
          progress.update(doneOffsetCount, totalOffsetCount, formatBytes(newBytes)),
      })
    } catch (error) {
      if (error instanceof PromotedError) throw await fenceReplacedCluster(io, options, error)
      throw interrupted.signal.aborted ? new CliError('the backup was interrupted') : error
    } finally {
      stopListening()
      progress.clear()
      await lock.release()
    }
  })
  await reportBackup(io, output, backup)
}

/** Implements `backup list`: lists the backups in a repository, oldest first. */
async function backupList(
  { io, output }: CommandContext,
  location: string,
  options: RepositoryAccessOptions,
): Promise<void> {
  checkRepositoryExists(location, 'list backups')
  const heads = await withRepository(io, location, options, (repository) =>
    repository.listHeaders((errorMessage) => io.log(errorMessage)),
  )
  await output.list(heads, {
    empty: 'no backups',
    toJson: backupToJson,
    columns: [
      { title: 'BACKUP', numeric: true, value: (head) => head.sequence },
      { title: 'CREATED', name: true, value: (head) => formatTimestamp(head.takenAtMs) },
      { title: 'PARTITIONS', numeric: true, value: (head) => head.partitionCount },
      { title: 'NEW', numeric: true, value: (head) => formatBytes(head.newBytes) },
      { title: 'TOTAL', numeric: true, value: (head) => formatBytes(head.byteLength) },
      {
        title: 'BEHIND',
        isHidden: heads.every((head) => head.behindCount === 0),
        value: formatStalePartitions,
      },
    ],
  })
}

/**
 * Implements `backup verify`: checks all backups in a repository, and returns exit code 1 if any is corrupt.
 */
async function backupVerify(
  { io, json, output }: CommandContext,
  location: string,
  { quick = false, ...options }: ArchiveOptions & { readonly quick?: boolean },
): Promise<number> {
  const progress = new ProgressBar(io, 'verify')
  const verified = await withRepository(io, location, options, async (repository) => {
    const result = await verifyRepository(repository, quick, (doneBytes, totalBytes) =>
      progress.update(doneBytes, totalBytes, formatBytes(doneBytes)),
    ).finally(() => progress.clear())
    await countUploads(io, repository.store)
    const headers = result.errors.length === 0 ? await repository.listHeaders() : []
    const archive = await reportArchiveReferences(io, repository, headers, options)
    // Older backups lose their archived records by design, after remote.delete.delay.ms.
    const isDamaged = archive.damage?.some(({ backup }) => backup === headers.at(-1)!.sequence)
    const errors = isDamaged ? ['the archive lacks records of the newest backup'] : result.errors
    return { ...result, archive, errors }
  })
  const { backupCount, partial, packCount, byteLength, deletedBytes, archive, errors } = verified
  if (backupCount === 0) throw new CliError(`no backup found in ${location}`, EXIT_NOT_FOUND)
  const counts = { backups: backupCount, partial: partial.length, packs: packCount, bytes: byteLength }
  if (json) await output.json(toSnakeCase({ ...counts, deletedBytes, archive, errors }))
  else {
    for (const errorMessage of errors) io.log(errorMessage)
    const outcome = errors.length === 0 ? 'no errors' : formatCount(errors.length, 'error')
    io.log(
      `verified ${formatCount(backupCount, 'backup')} (${formatBytes(byteLength)} in ${formatCount(packCount, 'pack file')}): ${outcome}`,
    )
    if (deletedBytes > 0)
      io.log(
        `the files of the newest backup still hold about ${formatBytes(deletedBytes)} of deleted records, which later backups erase`,
      )
    const last = partial.at(-1)
    if (last !== undefined)
      io.log(`partial backups: ${partial.length}; most recent: ${formatPartialWarning(last)}`)
  }
  return errors.length === 0 ? EXIT_OK : EXIT_FAILED
}

/** Implements `backup prune`: deletes the backups that the `--keep-*` options do not retain. */
async function backupPrune(
  { io, json, output }: CommandContext,
  location: string,
  { dryRun = false, ...options }: RepositoryAccessOptions & RetentionOptions & { readonly dryRun?: boolean },
): Promise<void> {
  const policy = retentionPolicyFromOptions(options)
  const { expired, keptFor, byteLength } = await withRepository(io, location, options, async (repository) => {
    // After a wrong path or an incomplete copy, every pack would look unused.
    if ((await repository.listHeaders()).length === 0)
      throw new CliError(`no backup found in ${location}`, EXIT_NOT_FOUND)
    const lock = await lockStore(io, repository.store, 0)
    try {
      if (!dryRun) await abortUploads(io, repository.store)
      const plan = await planPrune(repository, policy, io.environment.wallMs())
      return {
        ...plan,
        byteLength: dryRun ? null : await repository.delete(plan.expired, () => lock.confirm()),
      }
    } finally {
      await lock.release()
    }
  })
  for (const line of formatKeptBackups(keptFor)) io.log(line)
  if (json) for (const head of expired) await output.json(backupToJson(head))
  else if (byteLength === null) io.log(`would delete ${formatCount(expired.length, 'backup')}`)
  else io.log(`deleted ${formatCount(expired.length, 'backup')} and freed ${formatBytes(byteLength)}`)
}

/** Registers the `backup` command and its subcommands. */
export function addBackupCommands(program: CliCommand): void {
  const backup = program.command('backup').description('back up and restore a cluster')
  withPartialOption(withHttpOption(withRepositoryArgument(backup.command('create')), false))
    .description('create an incremental backup of the whole cluster in a directory or in S3')
    .addOption(rateOption())
    .option(
      '--wait <duration>',
      'how long to wait if another process has locked the backup repository',
      parseDurationMs,
      60_000,
    )
    .kafkaAction(backupCreate)
    .details(
      'If you pass a key for the first backup, the repository is encrypted with AES-256-GCM, and every later command needs the key. A key is 32 random bytes in base64 or hex.',
    )
    .examples(
      'millrace backup create /mnt/backups/orders',
      'millrace backup create s3://backups/orders --rate 50M --key-file backup.key',
    )
  addBackupScheduleCommand(backup)
  withRepositoryArgument(backup.command('list'))
    .description('list the backups in a repository')
    .localAction(backupList)
    .details(
      'NEW is the amount of data that the backup added. TOTAL is the amount that a restore writes. For a partial backup, BEHIND names the partitions that are out of date.',
    )
    .examples('millrace backup list /mnt/backups/orders')
  withArchiveOptions(withRepositoryArgument(backup.command('verify')))
    .description('verify that all backups in a repository are intact and match their source')
    .option('--quick', 'only check that all backup files exist and have the expected size')
    .localAction(backupVerify)
    .details(
      'Exits with code 1 if a backup is corrupt or the archive lacks records of the newest one, and with code 3 if the repository has no backups.',
    )
    .examples('millrace backup verify /mnt/backups/orders')
  addBackupRestoreCommand(backup)
  addBackupRecoverCommand(backup)
  addStandbyCommands(backup)
  withRetentionOptions(withRepositoryArgument(backup.command('prune')))
    .description('delete the backups that no --keep option selects; the newest is always kept')
    .option('--dry-run', 'report which backups would be deleted without deleting them')
    .localAction(backupPrune)
    .details(
      "The last backup of a deleted tiered topic is also kept for the cluster's remote.delete.delay.ms, so that you can recover the topic.",
    )
    .examples('millrace backup prune /mnt/backups/orders --keep-within 2d --keep-daily 30')
  addBackupErasuresCommand(backup)
  addBackupRotateKeyCommand(backup)
}
