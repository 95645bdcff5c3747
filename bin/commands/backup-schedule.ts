import { rename, writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { takeBackup } from '../../src/backup/backup-run.ts'
import type { Backup } from '../../src/backup/repository/manifest.ts'
import type { Repository } from '../../src/backup/repository/repository.ts'
import { type KeepPolicy, unwanted } from '../../src/backup/retention.ts'
import { type ObjectStore, StoreError, type StoreLock } from '../../src/backup/store/object-store.ts'
import { ClientError } from '../../src/client/client-error.ts'
import { hasKeepOptions, type KeepOptions, keepPolicyOf, withKeepOptions } from '../backup-keep.ts'
import {
  asCliError,
  lockStore,
  openRepository,
  type PartialOption,
  type PlaceOptions,
  parseRate,
  sourceOf,
  withPartialOption,
  withPlace,
  withStore,
} from '../backup-place.ts'
import { ageOf, shownBackup, toldBackup, toldBehind } from '../backup-told.ts'
import { type HttpOption, withHttpOption } from '../broker-http.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseLength } from '../lock-http.ts'
import { openCluster, type SessionOptions } from '../session.ts'
import type { Wiring } from '../wiring.ts'

interface ScheduleOptions extends PlaceOptions, HttpOption, KeepOptions, PartialOption, SessionOptions {
  readonly every: number
  readonly rate?: number
  readonly metrics?: string
}

/** The backups that stay where nobody says which: all of the last hour, then fewer. */
const KEPT: KeepPolicy = { last: 1, withinMs: 3_600_000, hourly: 48, daily: 30, weekly: 0, monthly: 12 }
const PRUNED_MS = 600_000
const AGAIN_MS = 1_000
const AGAIN_MS_MAX = 10_000

/** Takes backups one after the other until it is told to stop, whatever becomes of brokers and store meanwhile. */
class Schedule {
  readonly #io: Io
  readonly #json: boolean
  readonly #store: ObjectStore
  readonly #options: ScheduleOptions
  readonly #policy: KeepPolicy
  #lock: StoreLock | null = null
  /** Opened under the lock. It keeps the data key, so a key rotation does not interrupt the schedule. */
  #repository: Repository | null = null
  #lastMs: number | null = null
  #behindCount = 0
  #failureCount = 0
  #hasWorked = false
  #prunedMs = Number.NEGATIVE_INFINITY
  #isStopped = false
  #wake: () => void = () => {}

  constructor(io: Io, json: boolean, store: ObjectStore, options: ScheduleOptions) {
    this.#io = io
    this.#json = json
    this.#store = store
    this.#options = options
    this.#policy = hasKeepOptions(options) ? keepPolicyOf(options) : KEPT
  }

  stop(): void {
    this.#isStopped = true
    this.#wake()
  }

  async run(): Promise<void> {
    const { environment } = this.#io
    try {
      while (!this.#isStopped) {
        const startMs = environment.monotonicMs()
        const pauseMs = await this.#round()
        await this.#tellMetrics()
        await this.#sleep(startMs + pauseMs - environment.monotonicMs())
      }
    } finally {
      await this.#lock?.release()
    }
  }

  /** One backup. Returns how long after its beginning the next one is due. @throws CliError for what no time heals */
  async #round(): Promise<number> {
    const { environment } = this.#io
    try {
      const repository = await this.#lockedRepository()
      const backup = await this.#backup(repository)
      this.#lastMs = backup.takenAtMs
      this.#behindCount = backup.behindCount
      this.#hasWorked = true
      this.#failureCount = 0
      if (this.#json) await this.#io.out(`${JSON.stringify(shownBackup(backup))}\n`)
      else this.#io.note(toldBackup(backup))
      const behind = toldBehind(backup)
      if (behind !== null) this.#io.note(behind)
      if (environment.monotonicMs() - this.#prunedMs >= PRUNED_MS) await this.#prune(repository)
      return this.#options.every
    } catch (caught) {
      // The repository may have been emptied or replaced.
      if (caught instanceof StoreError && caught.fault !== 'unavailable') this.#repository = null
      const error = asCliError(caught)
      if (!(error instanceof CliError || error instanceof ClientError)) throw error
      if (!this.#hasWorked && isFinal(error)) throw error
      const pauseMs = Math.min(AGAIN_MS_MAX, AGAIN_MS * 2 ** this.#failureCount)
      this.#failureCount++
      this.#io.note(
        `backup failed and will be retried: ${error.message}; ${ageOf(this.#lastMs, environment.wallMs())}`,
      )
      return pauseMs
    }
  }

  async #lockedRepository(): Promise<Repository> {
    if (this.#lock?.isHeld !== true) {
      await this.#lock?.release()
      this.#lock = null
      this.#repository = null
      // Another schedule may run elsewhere, and this one take over when that ends.
      this.#lock = await lockStore(this.#io, this.#store, Number.POSITIVE_INFINITY, () => this.#isStopped)
    }
    if (this.#repository !== null) return this.#repository
    const repository = await openRepository(this.#io, this.#store, this.#options, true)
    const last = (await repository.heads((fault) => this.#io.note(fault))).at(-1)
    this.#lastMs = last?.takenAtMs ?? null
    this.#behindCount = last?.behindCount ?? 0
    this.#repository = repository
    return repository
  }

  async #backup(repository: Repository): Promise<Backup> {
    const { rate, bootstrap, partial = false } = this.#options
    const cluster = await openCluster(this.#io, bootstrap)
    try {
      return await takeBackup({
        ...{ repository, lock: this.#lock!, environment: this.#io.environment },
        source: sourceOf(this.#io, cluster, this.#options),
        ...{ bytesPerSecond: rate ?? null, isPartial: partial },
      })
    } finally {
      cluster.close()
    }
  }

  async #prune(repository: Repository): Promise<void> {
    try {
      const gone = unwanted(await repository.heads(), this.#policy, this.#io.environment.wallMs())
      await repository.delete(gone, () => this.#lock!.isHeld)
    } catch (error) {
      // The backup that was just taken is good, and the next one is due as usual.
      if (!(error instanceof StoreError) || error.fault !== 'damaged') throw error
      this.#io.note(`old backups were not pruned: ${error.message}`)
    }
    this.#prunedMs = this.#io.environment.monotonicMs()
  }

  /** Writes the file that Prometheus' node exporter reads (its textfile collector). */
  async #tellMetrics(): Promise<void> {
    const { metrics } = this.#options
    if (metrics === undefined) return
    const lines = [
      '# HELP millrace_backup_last_timestamp_seconds Unix time of the last successful backup.',
      '# TYPE millrace_backup_last_timestamp_seconds gauge',
      `millrace_backup_last_timestamp_seconds ${(this.#lastMs ?? 0) / 1_000}`,
      '# HELP millrace_backup_failures Failed backup attempts since the last successful backup.',
      '# TYPE millrace_backup_failures gauge',
      `millrace_backup_failures ${this.#failureCount}`,
      '# HELP millrace_backup_partitions_behind Partitions that are out of date in the last backup because they were offline or unreadable.',
      '# TYPE millrace_backup_partitions_behind gauge',
      `millrace_backup_partitions_behind ${this.#behindCount}`,
    ]
    try {
      await writeFile(`${metrics}.tmp`, `${lines.join('\n')}\n`)
      await rename(`${metrics}.tmp`, metrics)
    } catch (error) {
      this.#io.note(
        `cannot write the metrics file ${metrics}: ${error instanceof Error ? error.message : String(error)}`,
      )
    }
  }

  async #sleep(delayMs: number): Promise<void> {
    if (this.#isStopped || delayMs <= 0) return
    await new Promise<void>((resolve) => {
      const timer = this.#io.environment.setTimer(delayMs, resolve)
      this.#wake = () => {
        timer.cancel()
        resolve()
      }
    })
  }
}

/** Whether it lies in how the command was called: a wrong place, rights that its user has not, a cluster of another name. */
function isFinal(error: CliError | ClientError): boolean {
  if (error instanceof CliError) return error.exitCode === EXIT_USAGE || error.exitCode === EXIT_NOT_FOUND
  return !error.retriable
}

/** `backup schedule`: takes one backup after the other. */
async function backupSchedule(
  io: Io,
  json: boolean,
  place: string,
  options: ScheduleOptions,
): Promise<number> {
  io.yieldToOthers()
  return withStore(io, place, options, async (store) => {
    // A standby must report a wrong key now, not when it takes over.
    await openRepository(io, store, options, false).catch((error: unknown) => {
      const shown = asCliError(error)
      if (!(shown instanceof CliError) || isFinal(shown)) throw shown
    })
    const schedule = new Schedule(io, json, store, options)
    const unsubscribe = io.onInterrupt(() => schedule.stop())
    try {
      await schedule.run()
      return EXIT_OK
    } finally {
      unsubscribe()
    }
  })
}

/** The `backup schedule` command. */
export function backupScheduleCommand(backup: Command, wiring: Wiring): void {
  const command = withKeepOptions(withPartialOption(withHttpOption(withPlace(backup.command('schedule')))))
    .description('create backups at an interval and prune old ones, until stopped')
    .option('--every <duration>', 'interval between the starts of two backups', parseLength, 10_000)
    .option('--rate <bytes>', 'maximum bytes per second to read from the brokers, such as 50M', parseRate)
    .option('--metrics <file>', 'write backup metrics to this file for the Prometheus textfile collector')
    .action((place: string) =>
      wiring.local(command, (io, json) =>
        backupSchedule(io, json, place, command.optsWithGlobals<ScheduleOptions>()),
      ),
    )
  wiring.details(
    command,
    'Without a --keep option, backup schedule keeps all backups from the last hour, plus 48 hourly, 30 daily and 12 monthly backups. It retries while brokers or the repository are unavailable.',
  )
  wiring.example(
    command,
    'millrace backup schedule /mnt/backups/orders',
    'millrace backup schedule s3://backups/orders --every 1m --keep-within 2d --keep-daily 30',
  )
}
