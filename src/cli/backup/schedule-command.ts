import { createBackup } from '../../backup/create-backup.ts'
import { planPrune } from '../../backup/prune.ts'
import type { BackupManifest } from '../../backup/repository/manifest.ts'
import { PromotedError, throwIfPromoted } from '../../backup/repository/promotion.ts'
import { RejectionTimer } from '../../backup/repository/rejection-timer.ts'
import type { Repository } from '../../backup/repository/repository.ts'
import type { BackupRetentionPolicy } from '../../backup/retention.ts'
import { backoffMs } from '../../base/backoff.ts'
import { sleep } from '../../base/timing.ts'
import { ClientError } from '../../kafka-client/client-error.ts'
import {
  isStoreError,
  type ObjectStore,
  StoreError,
  type StoreLock,
} from '../../storage/objects/object-store.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { openCluster } from '../common/connection/cli-session.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import type { Io } from '../common/io/io.ts'
import type { Output } from '../common/io/output.ts'
import { parseDurationMs } from '../common/option-parsers.ts'
import { formatBackupAge, formatKeptBackups, reportBackup } from './backup-format.ts'
import { fenceReplacedCluster } from './fence-replaced-cluster.ts'
import {
  type BackupOptions,
  createBackupSource,
  lockStore,
  openRepository,
  rateOption,
  sendBackupReport,
  translateBackupError,
  withPartialOption,
  withRepositoryArgument,
  withStore,
} from './repository-access.ts'
import {
  hasRetentionOptions,
  type RetentionOptions,
  retentionPolicyFromOptions,
  withRetentionOptions,
} from './retention-options.ts'
import { abortUploads } from './unfinished-uploads.ts'

interface BackupScheduleOptions extends BackupOptions, RetentionOptions {
  readonly every: number
}

/**
 * The retention policy without `--keep-*` options: every backup of the last hour, then hourly, daily and
 * monthly backups.
 */
const DEFAULT_RETENTION: BackupRetentionPolicy = {
  last: 1,
  withinMs: 3_600_000,
  hourly: 48,
  daily: 30,
  weekly: 0,
  monthly: 12,
}
const PRUNE_INTERVAL_MS = 600_000
/** Backups wait for pruning, so frequent backups are pruned in smaller steps. */
const UNPRUNED_BACKUPS_MAX = 30
const PROMOTION_POLL_INTERVAL_MS = 1_000
const RETRY_DELAY_MS = 1_000
const RETRY_DELAY_MS_MAX = 10_000

/** Creates backups at an interval until stopped, and retries through broker and repository outages. */
class BackupScheduler {
  readonly #io: Io
  readonly #output: Output
  readonly #interrupted: AbortSignal
  /** Aborts when no further backup may start. */
  readonly #stopped: AbortSignal
  readonly #store: ObjectStore
  readonly #options: BackupScheduleOptions
  readonly #policy: BackupRetentionPolicy
  #lock: StoreLock | null = null
  /**
   * The open repository, valid while the lock is held. It caches the data key, so a key rotation does not
   * interrupt the schedule.
   */
  #repository: Repository | null = null
  #lastBackupMs: number | null = null
  #failureCount = 0
  #hasSucceeded = false
  readonly #rejections = new RejectionTimer()
  #lastPruneMs = Number.NEGATIVE_INFINITY
  #unprunedCount = 0
  /** The IDs of the deleted topics for which the last prune has kept a backup. Each is logged once. */
  #keptFor: ReadonlySet<string> = new Set()
  #promoted: PromotedError | null = null
  readonly #ended = new AbortController()

  constructor(
    { io, output, interruptSignal }: CommandContext,
    store: ObjectStore,
    options: BackupScheduleOptions,
  ) {
    this.#io = io
    this.#output = output
    this.#interrupted = interruptSignal()
    this.#stopped = AbortSignal.any([this.#interrupted, this.#ended.signal])
    this.#store = store
    this.#options = options
    this.#policy = hasRetentionOptions(options)
      ? retentionPolicyFromOptions(options)
      : { ...DEFAULT_RETENTION, dropsDeletedTopics: options.dropDeletedTopics === true }
  }

  async run(): Promise<void> {
    const outcomes = await Promise.allSettled([this.#watchForPromotion(), this.#backUpUntilStopped()])
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  }

  /**
   * Fences the cluster as soon as a standby was promoted, even during a long backup or pause.
   * @throws CliError when the cluster is fenced
   */
  async #watchForPromotion(): Promise<void> {
    const { environment } = this.#io
    while (this.#promoted === null && !this.#stopped.aborted) {
      await sleep(environment, PROMOTION_POLL_INTERVAL_MS, this.#stopped)
      if (this.#repository === null) continue
      await throwIfPromoted(this.#repository.store).catch((error: unknown) => {
        // The next backup reports any other error.
        if (error instanceof PromotedError) this.#promoted = error
      })
    }
    if (this.#promoted === null) return
    this.#ended.abort()
    throw await fenceReplacedCluster(this.#io, this.#options, this.#promoted, this.#interrupted)
  }

  async #backUpUntilStopped(): Promise<void> {
    const { environment } = this.#io
    try {
      while (!this.#stopped.aborted) {
        const startMs = environment.monotonicMs()
        const pauseMs = await this.#attemptBackup()
        const delayMs = startMs + pauseMs - environment.monotonicMs()
        if (delayMs > 0) await sleep(environment, delayMs, this.#stopped)
      }
    } finally {
      this.#ended.abort()
      await this.#lock?.release()
    }
  }

  /**
   * Attempts one backup. Returns the time in ms from the start of this attempt to the next.
   * @throws CliError or ClientError on a permanent error before the first successful backup, and
   * afterwards if the repository keeps rejecting requests
   */
  async #attemptBackup(): Promise<number> {
    const { environment } = this.#io
    try {
      const repository = await this.#lockedRepository()
      const backup = await this.#backup(repository)
      this.#lastBackupMs = backup.takenAtMs
      this.#hasSucceeded = true
      this.#failureCount = 0
      this.#rejections.reset()
      await reportBackup(this.#io, this.#output, backup)
      const isPruneDue = environment.monotonicMs() - this.#lastPruneMs >= PRUNE_INTERVAL_MS
      if (++this.#unprunedCount >= UNPRUNED_BACKUPS_MAX || isPruneDue) await this.#prune(repository)
      return this.#options.every
    } catch (caught) {
      if (caught instanceof PromotedError) {
        this.#promoted = caught
        this.#ended.abort()
        return 0
      }
      if (this.#interrupted.aborted) return 0
      // The repository may have been emptied or replaced.
      if (caught instanceof StoreError && caught.kind !== 'unavailable') this.#repository = null
      const error = translateBackupError(caught)
      if (!(error instanceof CliError || error instanceof ClientError)) throw error
      const isFinal = this.#rejections.isFinal(caught, environment.monotonicMs())
      if (isFinal || (!this.#hasSucceeded && isPermanentError(error))) throw error
      const pauseMs = backoffMs(this.#failureCount, RETRY_DELAY_MS, RETRY_DELAY_MS_MAX)
      this.#failureCount++
      this.#io.log(
        `backup failed and will be retried: ${error.message}; ${formatBackupAge(this.#lastBackupMs, environment.wallMs())}`,
      )
      return pauseMs
    }
  }

  async #lockedRepository(): Promise<Repository> {
    if (this.#lock?.isHeld !== true) {
      await this.#lock?.release()
      this.#lock = null
      this.#repository = null
      // Wait indefinitely: this process may be a standby that takes over when another scheduler stops.
      this.#lock = await lockStore(
        this.#io,
        this.#store,
        Number.POSITIVE_INFINITY,
        () => this.#stopped.aborted,
      )
    }
    if (this.#repository !== null) return this.#repository
    const repository = await openRepository(this.#io, this.#store, this.#options, true)
    const last = (await repository.listHeaders((errorMessage) => this.#io.log(errorMessage))).at(-1)
    this.#lastBackupMs = last?.takenAtMs ?? null
    this.#repository = repository
    return repository
  }

  async #backup(repository: Repository): Promise<BackupManifest> {
    const { every, rate, partial = false } = this.#options
    const cluster = await openCluster(this.#io)
    try {
      return await createBackup({
        repository,
        lock: this.#lock!,
        environment: this.#io.environment,
        source: createBackupSource(this.#io, cluster, this.#options),
        bytesPerSecond: rate ?? null,
        isPartial: partial,
        signal: this.#interrupted,
        onCommitted: (report) => sendBackupReport(this.#io, this.#options, { ...report, intervalMs: every }),
      })
    } finally {
      cluster.close()
    }
  }

  async #prune(repository: Repository): Promise<void> {
    await abortUploads(this.#io, this.#store)
    try {
      const { expired, keptFor } = await planPrune(repository, this.#policy, this.#io.environment.wallMs())
      for (const line of formatKeptBackups(keptFor.filter(({ topicId }) => !this.#keptFor.has(topicId))))
        this.#io.log(line)
      this.#keptFor = new Set(keptFor.map(({ topicId }) => topicId))
      await repository.delete(expired, () => this.#lock!.confirm())
    } catch (error) {
      // The new backup is valid even if pruning finds corruption or may not delete, so the schedule continues as usual.
      if (!isStoreError(error, 'corrupt', 'rejected')) throw error
      this.#io.log(`old backups were not pruned: ${error.message}`)
    }
    this.#lastPruneMs = this.#io.environment.monotonicMs()
    this.#unprunedCount = 0
  }
}

/**
 * Returns whether retrying cannot fix an error, as with a wrong repository, missing permissions or a
 * different cluster ID.
 */
function isPermanentError(error: CliError | ClientError): boolean {
  if (error instanceof CliError) return error.exitCode === EXIT_USAGE || error.exitCode === EXIT_NOT_FOUND
  return !error.retriable
}

/** Implements `backup schedule`: creates and prunes backups periodically until interrupted. */
async function backupSchedule(
  context: CommandContext,
  location: string,
  options: BackupScheduleOptions,
): Promise<void> {
  const { io } = context
  io.lowerPriority()
  return withStore(io, location, options, async (store) => {
    // A standby must report a wrong key now, not when it takes over.
    await openRepository(io, store, options, false).catch((error: unknown) => {
      const translated = translateBackupError(error)
      if (!(translated instanceof CliError) || isPermanentError(translated)) throw translated
    })
    await new BackupScheduler(context, store, options).run()
  })
}

/** Registers the `backup schedule` command. */
export function addBackupScheduleCommand(backup: CliCommand): void {
  withRetentionOptions(
    withPartialOption(withHttpOption(withRepositoryArgument(backup.command('schedule')), false)),
  )
    .description('create backups at an interval and prune old ones, until stopped')
    .option('--every <duration>', 'interval between the starts of two backups', parseDurationMs, 10_000)
    .addOption(rateOption())
    .localAction(backupSchedule)
    .details(
      'Without a --keep option, backup schedule keeps all backups from the last hour, plus 48 hourly, 30 daily and 12 monthly backups. With any policy, it keeps the last backup of a deleted tiered topic for remote.delete.delay.ms. It retries while brokers or the repository are unavailable, and exits with code 2 if the repository rejects its requests for 20 s. If a standby of the repository is promoted, it fences the cluster and exits with code 1.',
    )
    .examples(
      'millrace backup schedule /mnt/backups/orders',
      'millrace backup schedule s3://backups/orders --every 1m --keep-within 2d --keep-daily 30',
    )
}
