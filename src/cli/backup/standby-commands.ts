import { checkArchiveReferences } from '../../backup/archive-references.ts'
import type { ManifestHeader } from '../../backup/repository/manifest.ts'
import type { Repository } from '../../backup/repository/repository.ts'
import { neededSecretsKeys } from '../../backup/restore/needed-secrets-keys.ts'
import {
  cancelSwitch,
  checkSwitch,
  SwitchError,
  type SwitchOptions,
  secretsKeyAdvice,
  switchToStandby,
} from '../../backup/restore/planned-switch.ts'
import type { RestoreResult, RestoreTarget } from '../../backup/restore/restore.ts'
import {
  followRepository,
  newestBackup,
  promoteStandby,
  readStandbyBackup,
} from '../../backup/restore/standby.ts'
import { describeLag, readStatus } from '../../backup/restore/standby-lag.ts'
import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { webhookSecrets } from '../../extensions/webhooks/stored-secrets.ts'
import { type StoreError, sanitizeForTerminal } from '../../storage/objects/object-store.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type DataKeyOptions, withDataKeyOptions } from '../common/data-key.ts'
import { BrokerHttpClient, type HttpOptions } from '../common/http/broker-http-client.ts'
import { hasHttpStatus } from '../common/http/broker-http-error.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import type { Io } from '../common/io/io.ts'
import { ProgressBar } from '../common/io/progress-bar.ts'
import { parseDirectory, parseDurationMs } from '../common/option-parsers.ts'
import { backupToJson, formatPartialWarning } from './backup-format.ts'
import { STANDBY_METRICS, writeMetricsFile } from './metrics-file.ts'
import {
  openRepository,
  type RepositoryAccessOptions,
  translateBackupError,
  withRepository,
  withRepositoryArgument,
  withStore,
} from './repository-access.ts'
import { reportRestore, restoreTarget } from './restore-target.ts'

interface StandbyOptions extends DataKeyOptions {
  readonly data: string
}

interface FailoverOptions extends StandbyOptions, RepositoryAccessOptions {
  readonly drill?: boolean
  readonly withoutSecretsKey?: boolean
}

interface PromoteOptions extends Omit<FailoverOptions, 'drill'>, HttpOptions {
  readonly dryRun?: boolean
  readonly cancel?: boolean
  readonly wait: number
}

/** The interval at which a follower repeats that it fails or receives no backups. */
const WARNING_INTERVAL_MS = 60_000
/** How long a promotion waits for the follower before it logs that. */
const LOCK_NOTICE_MS = 3_000
/** Added to the lag in the metrics file, so that it stays an upper bound until the file is written again. */
const METRICS_AGE_MS = 1_000

function describeBackup({ sequence, takenAtMs }: ManifestHeader): string {
  return `backup ${sequence} from ${new Date(takenAtMs).toISOString()}`
}

function lagToJson(lagMs: number | null) {
  return { lag_seconds: lagMs === null ? null : Math.ceil(lagMs / 1_000) }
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
  let last: ManifestHeader | null = null
  let failureCount = 0
  let loggedMs = environment.monotonicMs()
  const onPoll = async (backup: ManifestHeader | null, error: StoreError | null, lagMs: number | null) => {
    progress.clear()
    failureCount = error === null ? 0 : failureCount + 1
    if (backup !== null && backup !== last) {
      const advice = last === null ? await secretsKeyAdvice(target) : null
      last = backup
      loggedMs = environment.monotonicMs()
      const line = `applied ${describeBackup(backup)}; ${describeLag(lagMs)}`
      await output.status({ ...backupToJson(backup), ...lagToJson(lagMs) }, line)
      for (const warning of [advice, formatPartialWarning(backup)]) if (warning !== null) io.log(warning)
    }
    if (failureCount === 1 || environment.monotonicMs() - loggedMs >= WARNING_INTERVAL_MS) {
      loggedMs = environment.monotonicMs()
      const cause =
        error === null ? 'found no new backup' : `failed to follow and will retry: ${error.message}`
      io.log(`${cause}; ${describeLag(lagMs)}`)
    }
  }
  const writeMetrics = (lagMs: number | null) =>
    writeMetricsFile(io, metrics, STANDBY_METRICS, {
      millrace_standby_lag_seconds: ((lagMs ?? Number.POSITIVE_INFINITY) + METRICS_AGE_MS) / 1_000,
      millrace_standby_partitions_behind: last?.behindCount ?? null,
      millrace_standby_failures: failureCount,
    })
  // Without this sample, no alert would cover a follower that never starts to copy.
  await writeMetrics(null)
  const outcome = await withStore(io, location, options, (store) =>
    followRepository({
      ...target,
      nodeId,
      onPoll,
      signal: interruptSignal(),
      onReadOnly: ({ message }) =>
        io.log(`a promotion needs permission to write to the repository: ${message}`),
      onStatus: ({ lagMs }) => writeMetrics(lagMs),
      openRepository: () => openRepository(io, store, options, false),
      onProgress: (doneBytes) => progress.update(doneBytes, null, formatBytes(doneBytes)),
    }),
  ).finally(() => {
    progress.clear()
    return writeMetrics(null)
  })
  if (outcome === 'promoted')
    io.log('stopped following, because a promotion has started; if it was interrupted, run it again')
}

/** Implements `backup status`. */
async function backupStatus({ io, output }: CommandContext, options: StandbyOptions): Promise<void> {
  const target = await restoreTarget(io, options.data, options)
  await readStandbyBackup(target).catch((error: unknown) => Promise.reject(translateBackupError(error)))
  const status = await readStatus(target)
  const { sequence = null, lagMs = null } = status ?? {}
  const cause =
    status === null
      ? 'the follower is not running'
      : 'the follower has not seen two new, complete backups yet'
  const text = lagMs === null ? `${describeLag(null)}: ${cause}` : describeLag(lagMs)
  await output.data({ following: status !== null, backup: sequence, ...lagToJson(lagMs) }, text)
}

/** Returns the function with which a planned switch runs its steps on the primary. */
function connectPrimary(io: Io, options: HttpOptions): SwitchOptions['primary'] {
  const http = new BrokerHttpClient(io, options)
  return async ({ step, clusterId, reason, fenceId = '', isForced: force = false }) => {
    try {
      const body = { step, cluster_id: clusterId, reason, fence_id: fenceId, force }
      const { data } = await http.POST('/v1/cluster/switch', { body })
      const { confirmed: isConfirmed, allows_links: allowsLinks, since_ms: sinceMs } = data.fence
      const fence = { reason: data.fence.reason!, sinceMs: sinceMs!, isConfirmed, allowsLinks }
      return {
        clusterId: data.cluster_id,
        fence:
          data.fence_id === null
            ? null
            : {
                ...fence,
                id: data.fence_id,
                isReplaced: data.replaced,
                replacedBy: data.replaced_by ?? undefined,
              },
        downBrokers: data.down_brokers,
        obstacle: data.obstacle,
        secretsKeyIds: data.secrets_key_ids,
      }
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      return {
        error: `request to the primary failed: ${error.message}`,
        isPermanent: hasHttpStatus(error, 401, 403),
      }
    }
  }
}

/** Returns the `onLocked` callback of a promotion. */
function lockNotice(io: Io): (error: Error) => void {
  let sinceMs: number | null = null
  return ({ message }) => {
    sinceMs ??= io.environment.monotonicMs()
    if (io.environment.monotonicMs() - sinceMs < LOCK_NOTICE_MS) return
    sinceMs = Number.POSITIVE_INFINITY
    io.log(`waiting for the follower to stop: ${message}`)
  }
}

/** Implements `backup promote`. */
async function backupPromote(
  context: CommandContext,
  location: string,
  options: PromoteOptions,
): Promise<void> {
  const { io, output } = context
  if (options.dryRun && options.cancel) throw usageError('pass either --dry-run or --cancel')
  const target = await restoreTarget(io, options.data, options)
  const signal = context.interruptSignal()
  const notice = lockNotice(io)
  const switchOptions = (repository: Repository): SwitchOptions => ({
    ...target,
    repository,
    signal,
    primary: connectPrimary(io, options),
    waitMs: options.wait,
    needsSecretsKey: options.withoutSecretsKey !== true,
    log: (line) => io.log(line),
    onLocked(error) {
      if (signal.aborted) throw new CliError('the promotion was interrupted: run the same command again')
      notice(error)
    },
  })
  const run = <Result>(work: (options: SwitchOptions) => Promise<Result>) =>
    withRepository(io, location, options, (repository) => work(switchOptions(repository)))
  try {
    if (options.cancel) return await output.status({ cancelled: true }, await run(cancelSwitch))
    if (!options.dryRun)
      return await promoteAndReport(context, location, { ...options, target }, (repository) =>
        switchToStandby(switchOptions(repository)),
      )
    await run(checkSwitch)
    await output.status({ dry_run: true }, 'dry run: all checks passed, and nothing was changed')
  } catch (error) {
    throw error instanceof SwitchError ? new CliError(error.message) : error
  }
}

/** Returns the IDs of the secrets keys that the newest backup needs. An unreadable log must not prevent a failover. */
async function findKeyIds(io: Io, repository: Repository): Promise<readonly string[]> {
  try {
    const keyIds = await neededSecretsKeys(repository.store, await newestBackup(repository), webhookSecrets)
    return keyIds.map((id) => sanitizeForTerminal(id))
  } catch (error) {
    rethrowAssertion(error)
    io.log(`could not check whether secrets.key has the right keys: ${sanitizeForTerminal(messageOf(error))}`)
    return []
  }
}

/** Implements `backup failover`. */
async function backupFailover(
  context: CommandContext,
  location: string,
  options: FailoverOptions,
): Promise<void> {
  const { io } = context
  const { drill: isDrill = false, withoutSecretsKey = false } = options
  const target = await restoreTarget(io, options.data, options)
  const approve = async (repository: Repository): Promise<void> => {
    const advice =
      isDrill || withoutSecretsKey ? null : await secretsKeyAdvice(target, await findKeyIds(io, repository))
    if (advice !== null) throw new CliError(`nothing was promoted: ${advice}, or pass --without-secrets-key`)
    io.log(describeLag((await readStatus(target))?.lagMs ?? null))
  }
  await promoteAndReport(context, location, { ...options, target }, (repository) =>
    promoteStandby({
      ...target,
      repository,
      isDrill,
      approve: () => approve(repository),
      onLocked: lockNotice(io),
    }),
  )
}

async function promoteAndReport(
  context: CommandContext,
  location: string,
  options: FailoverOptions & { readonly target: RestoreTarget },
  promote: (repository: Repository) => Promise<RestoreResult | null>,
): Promise<void> {
  const { io, json, output } = context
  const { path } = options.target
  const startMs = io.environment.monotonicMs()
  let needsArchive = false
  const promoted = await withRepository(io, location, options, async (repository) => {
    const result = await promote(repository)
    // The promotion has succeeded, so a failure to read this hint must not fail the command.
    const references = result && checkArchiveReferences(repository, [result.backup], null)
    needsArchive = ((await references?.catch(rethrowAssertion))?.topics.length ?? 0) > 0
    return result
  })
  if (promoted === null)
    return output.status({ data: path, already_promoted: true }, `${path} is already promoted`)
  const loss = promoted.isFinal
    ? 'the primary was fenced before this backup, so nothing is lost unless it was unfenced since'
    : 'writes that the primary acknowledged after this backup are not included'
  if (!json) io.log(`promoted ${describeBackup(promoted.backup)}: ${loss}`)
  await reportRestore(context, path, promoted, startMs, needsArchive, options)
  if (json) return
  io.log(
    options.drill
      ? 'this is a drill, so the primary is not fenced; block outbound traffic before you start the broker'
      : 'then add brokers, and back up the new cluster to a new repository',
  )
}

function withStandbyOptions(command: CliCommand): CliCommand {
  return withDataKeyOptions(command).requiredOption(
    '--data <directory>',
    'data directory of backup restore --follow',
    parseDirectory,
  )
}

/** Registers the commands `backup status`, `backup promote` and `backup failover`. */
export function addStandbyCommands(backup: CliCommand): void {
  const WITHOUT_KEY = "continue although the data directory lacks the primary's secrets.key"
  withStandbyOptions(backup.command('status'))
    .description('show how many seconds of writes a failover to this standby would lose')
    .localAction(backupStatus)
    .examples('millrace backup status --data /var/lib/millrace')
  withStandbyOptions(withHttpOption(withRepositoryArgument(backup.command('promote')), false))
    .description('planned switch: fence the primary and promote this standby, without losing a write')
    .option('--dry-run', 'only run the checks and show the plan')
    .option('--cancel', 'undo an interrupted switch, so that the primary accepts writes again')
    .option('--without-secrets-key', WITHOUT_KEY)
    .option('--wait <duration>', 'timeout of each step, such as the final backup', parseDurationMs, 60_000)
    .localAction(backupPromote)
    .details(
      'Run it on the machine of the standby, while the follower and backup schedule are running. --http names the primary, where you need the alter permission on the cluster. If a step fails, the command removes its fence. If it is killed, run it again, or run it with --cancel. If the primary is lost, use backup failover.',
    )
    .examples(
      'millrace backup promote s3://backups/orders --data /var/lib/millrace --http east.example:9644 --dry-run',
      'millrace backup promote s3://backups/orders --data /var/lib/millrace --http east.example:9644',
    )
  withStandbyOptions(withRepositoryArgument(backup.command('failover')))
    .description('disaster recovery: promote this standby without the primary, and lose the latest writes')
    .option('--drill', 'test with a spare standby, without fencing the primary')
    .option('--without-secrets-key', WITHOUT_KEY)
    .localAction(backupFailover)
    .details(
      'The follower may be running, and stops by itself. Only one standby of a repository can take over. Afterwards, backup schedule fences the old primary. If the command is interrupted, run it again.',
    )
    .examples('millrace backup failover s3://backups/orders --data /var/lib/millrace')
}
