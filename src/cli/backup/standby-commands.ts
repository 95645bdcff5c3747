import { checkArchiveReferences } from '../../backup/archive-references.ts'
import type { ManifestHeader } from '../../backup/repository/manifest.ts'
import type { RestoreTarget } from '../../backup/restore/restore.ts'
import { followRepository, promoteStandby } from '../../backup/restore/standby.ts'
import { rethrowAssertion } from '../../base/assert.ts'
import { sleep } from '../../base/timing.ts'
import { parseKeyFile, SECRETS_KEY_NAME } from '../../model/security/keyring.ts'
import { readFileIfExists } from '../../storage/files/file-system.ts'
import type { StoreError } from '../../storage/objects/object-store.ts'
import { CliError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type DataKeyOptions, withDataKeyOptions } from '../common/data-key.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { parseDirectory, parseDurationMs } from '../common/option-parsers.ts'
import { formatDuration } from '../common/time-arguments.ts'
import { backupToJson, formatPartialWarning } from './backup-format.ts'
import { STANDBY_METRICS, writeMetricsFile } from './metrics-file.ts'
import {
  openRepository,
  type RepositoryAccessOptions,
  withRepository,
  withRepositoryArgument,
  withStore,
} from './repository-access.ts'
import { reportRestore, restoreTarget } from './restore-target.ts'

interface PromoteOptions extends RepositoryAccessOptions, DataKeyOptions {
  readonly data: string
  readonly acceptLoss?: boolean
  readonly drill?: boolean
  readonly withoutSecretsKey?: boolean
  readonly wait: number
}

/** The interval at which a follower repeats that it fails or receives no backups. */
const WARNING_INTERVAL_MS = 60_000
const FINAL_BACKUP_POLL_MS = 250
/** How long a promotion waits for the follower before it logs that. */
const LOCK_NOTICE_MS = 3_000

/** Describes a backup with its age, which compares the clocks of two machines. */
function describeBackup({ environment }: Io, { sequence, takenAtMs }: ManifestHeader): string {
  const ageMs = environment.wallMs() - takenAtMs
  const age =
    ageMs < 0 ? "age unknown: the primary's clock is ahead of this one" : `${formatDuration(ageMs)} old`
  return `backup ${sequence} from ${new Date(takenAtMs).toISOString()} (${age})`
}

/** Returns what to do if the directory has no valid secrets key, or else null. */
async function secretsKeyAdvice({ fileSystem, path }: RestoreTarget): Promise<string | null> {
  const content = await readFileIfExists(fileSystem, `${path}/${SECRETS_KEY_NAME}`)
  if (parseKeyFile(content?.toString() ?? '') !== null) return null
  return `${path}/${SECRETS_KEY_NAME} is missing or invalid, so webhooks and links could not decrypt their secrets; copy the primary's key file there`
}

/** Implements `backup restore --follow`. */
export async function followBackups(
  { io, output, interruptSignal }: CommandContext,
  location: string,
  target: RestoreTarget,
  {
    nodeId,
    metrics,
    ...options
  }: RepositoryAccessOptions & { readonly nodeId: number; readonly metrics?: string },
): Promise<void> {
  const { environment } = io
  const progress = new ProgressBar(io, 'restore')
  let last: { readonly backup: ManifestHeader; readonly appliedMs: number } | null = null
  let failureCount = 0
  let loggedMs = environment.monotonicMs()
  const onPoll = async (backup: ManifestHeader | null, error: StoreError | null): Promise<void> => {
    progress.clear()
    failureCount = error === null ? 0 : failureCount + 1
    if (backup !== null && backup !== last?.backup) {
      const advice = last === null ? await secretsKeyAdvice(target) : null
      last = { backup, appliedMs: environment.wallMs() }
      loggedMs = environment.monotonicMs()
      await output.status(backupToJson(backup), `applied ${describeBackup(io, backup)}`)
      for (const warning of [advice, formatPartialWarning(backup)]) if (warning !== null) io.log(warning)
    }
    if (failureCount === 1 || environment.monotonicMs() - loggedMs >= WARNING_INTERVAL_MS) {
      loggedMs = environment.monotonicMs()
      const cause =
        error === null ? 'found no new backup' : `failed to follow and will retry: ${error.message}`
      io.log(
        `${cause}; ${backup === null ? 'the age of the standby is unknown' : `the standby has ${describeBackup(io, backup)}`}`,
      )
    }
    await writeMetricsFile(io, metrics, STANDBY_METRICS, {
      millrace_standby_backup_timestamp_seconds: last && last.backup.takenAtMs / 1_000,
      millrace_standby_applied_timestamp_seconds: last && last.appliedMs / 1_000,
      millrace_standby_partitions_behind: last?.backup.behindCount ?? null,
      millrace_standby_failures: failureCount,
    })
  }
  // Without this sample, no alert would cover a first copy that never ends.
  await onPoll(null, null)
  const outcome = await withStore(io, location, options, (store) =>
    followRepository({
      ...{ ...target, nodeId, onPoll, signal: interruptSignal() },
      openRepository: () => openRepository(io, store, options, false),
      onProgress: (doneBytes) => progress.update(doneBytes, null, formatBytes(doneBytes)),
    }),
  ).finally(() => progress.clear())
  if (outcome === 'promoted')
    io.log('stopped following, because a promotion has started; if it was interrupted, run it again')
}

/** Implements `backup promote`. */
async function backupPromote(
  context: CommandContext,
  location: string,
  options: PromoteOptions,
): Promise<void> {
  const { io, json, output } = context
  const { environment } = io
  const { acceptLoss = false, drill: isDrill = false, withoutSecretsKey = false } = options
  const startMs = environment.monotonicMs()
  const target = await restoreTarget(io, options.data, options)
  const logged = new Set<string>()
  const logOnce = (line: string): void => {
    if (!logged.has(line)) io.log(line)
    logged.add(line)
  }
  const approve = async (backup: ManifestHeader, isFinal: boolean): Promise<boolean> => {
    const advice = isDrill || withoutSecretsKey ? null : await secretsKeyAdvice(target)
    if (advice !== null) throw new CliError(`nothing was promoted: ${advice}, or pass --without-secrets-key`)
    if (isFinal || isDrill || acceptLoss) return true
    if (environment.monotonicMs() - startMs >= options.wait)
      throw new CliError(
        `nothing was promoted: ${describeBackup(io, backup)} is not a complete backup of a fenced cluster, so later writes would be lost. For a planned switch, run millrace cluster fence on the primary, and let it create one more backup. If the primary is lost, pass --accept-loss`,
      )
    logOnce('waiting for a backup of the fenced primary; if the primary is lost, pass --accept-loss')
    await sleep(environment, FINAL_BACKUP_POLL_MS)
    return false
  }
  const onLocked = ({ message }: Error): void => {
    if (environment.monotonicMs() - startMs >= LOCK_NOTICE_MS)
      logOnce(`waiting for the follower to stop: ${message}`)
  }
  let needsArchive = false
  const promoted = await withRepository(io, location, options, async (repository) => {
    const result = await promoteStandby({ ...target, repository, isDrill, approve, onLocked })
    // The promotion has succeeded, so a failure to read this hint must not fail the command.
    const references = result && checkArchiveReferences(repository, [result.backup], null)
    needsArchive = ((await references?.catch(rethrowAssertion))?.topics.length ?? 0) > 0
    return result
  })
  if (promoted === null)
    return output.status({ data: target.path, alreadyPromoted: true }, `${target.path} is already promoted`)
  const loss = promoted.isFinal
    ? 'the primary was fenced before this backup, so nothing is lost unless it was unfenced since'
    : 'writes that the primary acknowledged after this backup are not included'
  if (!json) io.log(`promoted ${describeBackup(io, promoted.backup)}: ${loss}`)
  await reportRestore(context, target.path, promoted, startMs, needsArchive, options)
  if (json) return
  io.log(
    isDrill
      ? 'this is a drill, so the primary is not fenced; block outbound traffic before you start the broker'
      : 'then add brokers, and back up the new cluster to a new repository',
  )
}

/** Registers the `backup promote` command. */
export function addBackupPromoteCommand(backup: CliCommand): void {
  withDataKeyOptions(withRepositoryArgument(backup.command('promote')))
    .description('fail over: turn a standby into the data directory of a new cluster')
    .requiredOption('--data <directory>', 'data directory of backup restore --follow', parseDirectory)
    .option(
      '--accept-loss',
      'promote although the primary was not fenced; its writes after the last backup are lost',
    )
    .option('--drill', 'promote a spare standby for a test, without fencing the primary')
    .option('--without-secrets-key', 'promote although the data directory has no secrets.key')
    .option(
      '--wait <duration>',
      'how long to wait for a backup of the fenced primary',
      parseDurationMs,
      30_000,
    )
    .localAction(backupPromote)
    .details(
      'The follower may be running, and stops by itself. Only one standby of a repository can be promoted. Afterwards, backup schedule fences the old primary. If the command is interrupted, run it again.',
    )
    .examples(
      'millrace backup promote s3://backups/orders --data /var/lib/millrace',
      'millrace backup promote s3://backups/orders --data /var/lib/millrace --accept-loss',
    )
}
