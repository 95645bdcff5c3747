import { assert, rethrowAssertion } from '../../base/assert.ts'
import { addTo } from '../../base/collections.ts'
import type { Timer } from '../../base/environment.ts'
import { coalesce, SerialQueue } from '../../base/serial-queue.ts'
import { PeriodicTask, Wakeup } from '../../base/timing.ts'
import type { DiskContext } from '../files/disk-space-monitor.ts'
import type { FileDescriptorSlots } from '../files/open-file-cache.ts'
import { retryOnExhaustion } from '../files/retry-on-exhaustion.ts'
import { SyncQueue } from '../files/sync-queue.ts'
import type { Journal } from '../journal/journal.ts'
import { WalFile } from './wal-file.ts'
import { RoundEncoder, type WalEntry } from './wal-format.ts'

const MIB = 1048576
/** In `cached` durability mode, a write becomes durable after at most this time. */
export const CACHED_SYNC_MS = 100
/** Bounds the memory for the round that is being collected. */
const ROUND_BYTES_MAX = 4 * MIB
/** Bounds the time of a replay. */
const FILE_BYTES_MAX = 128 * MIB
/** Two files, and a new one while a purge removes them. */
const FILES_MAX = 3
const FILE_DISK_SHARE_MAX = 1 / 200
/** A checkpoint syncs each log once. The file grows with the logs, so that the syncs per byte do not. */
const LOGS_PER_FILE_UNIT = 128
/** The time between the syncs of a checkpoint that is on schedule. It leaves most of the disk's IOPS to the rounds. */
const CHECKPOINT_PAUSE_MS = 10
/** A checkpoint speeds up to finish within this time, or before the current file is full. */
const CHECKPOINT_MS_MAX = 12_000
/** The age of the oldest record at which a purge starts. With the checkpoint before it, it ends within 60 s. */
const PURGE_AGE_MS = 30_000
/** A checkpoint that takes longer removes its file. In a recycled one, the records would wait for two more. */
const SLOW_CHECKPOINT_MS = 14_000
/** Internal logs may exceed the limits of a round and a file by this factor, so that producers cannot delay them. */
const INTERNAL_SHARE = 1.25
/**
 * Rounds take all the IOPS that they can get, and a volume at its limit pauses all requests. A round that takes
 * `SLOW_ROUND_MS` suggests that, so the rounds of the next `SPACING_PERIOD_MS` start `ROUND_SPACING_MS` apart.
 */
const SLOW_ROUND_MS = 20
const SPACING_PERIOD_MS = 30_000
const ROUND_SPACING_MS = 4
const RATE_WINDOW_MS = 1000
const CHECK_INTERVAL_MS = 10_000

/** The thresholds of the write-ahead log. Simulations lower them. */
export interface WalLimits {
  /**
   * The small writes per second from which the WAL is used. Below that rate, a sync per write costs nothing. With 0, the
   * first write starts the WAL. With -1, it also does not stop when it is idle.
   */
  readonly writeRateMin: number
  /** The size of a file at which a checkpoint starts, for up to 128 logs. */
  readonly fileBytes: number
}

const DEFAULT_LIMITS: WalLimits = { writeRateMin: 50, fileBytes: 16 * MIB }

interface WalContext extends DiskContext {
  readonly journal: Journal
}

/**
 * Why a log must sync a write itself.
 * - `large`: the write is cheaper without a copy.
 * - `unsynced`: a replay could not restore earlier bytes of the segment.
 * - `idle`: the broker has few small writes.
 * - `unavailable`: a round has failed, or the broker is starting or stopping.
 * - `disk-full`, `descriptors`: disk space or file descriptors are scarce.
 * - `file-full`: the write cannot wait for the checkpoint, because a sync hangs or the log is internal.
 */
const DECLINE_REASONS = [
  'large',
  'unsynced',
  'idle',
  'unavailable',
  'disk-full',
  'descriptors',
  'file-full',
] as const
/**
 * Why a write must wait.
 * - `round-full`: the next round is full.
 * - `checkpoint`: the file is full before the checkpoint of the other one has finished.
 * - `spacing`: the round waits for `ROUND_SPACING_MS`.
 */
const DELAY_REASONS = ['round-full', 'checkpoint', 'spacing'] as const

type DeclineReason = (typeof DECLINE_REASONS)[number]

/** The next step for a write: the log passes it to `append`, waits for `onReady`, or syncs it itself. */
export type WalAdmission = 'accepted' | 'delayed' | 'declined'

/** A log that uses the write-ahead log. */
export interface WalClient {
  /** Whether the log belongs to the cluster metadata, a coordinator or a service. */
  readonly isInternal: boolean
  /** Lets a delayed log call `admit` again. */
  onReady(): void
  /** Reports the result of an accepted append, in order. After a failure, the log must sync its segment itself. */
  onLogged(append: WalAppend, isDurable: boolean): void
  /** Makes the segment writes of all accepted appends durable, or fails the data directory. Never rejects. */
  syncLogged(): Promise<void>
}

/** A write to a segment that the write-ahead log makes durable. */
export interface WalAppend extends WalEntry {
  readonly client: WalClient
  /** Lets the client recognize a result that it no longer waits for. */
  readonly generation: number
}

/**
 * Makes the small writes of all logs in a data directory durable with one synced write per round (ADR 5). A log still
 * writes its segment, but leaves the fsync to a checkpoint. After a crash, `replayWal` restores the segments.
 *
 * A WAL that is only behind delays writes. If the logs synced their segments instead, they would use up the IOPS that the
 * WAL needs to catch up. A WAL that cannot make progress declines writes, so it needs no reserved disk space.
 */
export class WriteAheadLog {
  /** The number of declined writes, by reason. */
  readonly declinedCounts = new Map(DECLINE_REASONS.map((reason) => [reason, 0]))
  /** The number of times that a log had to wait for a round or a checkpoint, by reason. */
  readonly delayedCounts = new Map(DELAY_REASONS.map((reason) => [reason, 0]))
  readonly #context: WalContext
  readonly #directory: string
  readonly #fileSlots: FileDescriptorSlots
  readonly #limits: WalLimits
  /** The latest append of each log that a replay could find. */
  readonly #latest = new Map<WalClient, WalAppend>()
  /** The logs that wait for `onReady`, in the order of their arrival. */
  #delayed: WalClient[] = []
  #appendsSinceSummary = 0
  #previousAppends: readonly WalAppend[] = []
  /** The next round. */
  #appends: WalAppend[] = []
  #encoder = new RoundEncoder()
  #otherEncoder = new RoundEncoder()
  #roundNumber = 0
  #isRoundQueued = false
  #cachedTimer: Timer | null = null
  #roundStartMs = 0
  #spacedUntilMs = 0
  readonly #spacingPause = new Wakeup()
  /** Runs the rounds, and the file switches between them. */
  readonly #writes = new SerialQueue()
  /** The current file, and one that is in a checkpoint or is spare. */
  readonly #files = new Set<WalFile>()
  #current: WalFile | null = null
  /** Both files are spare if no round has arrived during the last checkpoint. */
  #spares: WalFile[] = []
  #isCheckpointDue = false
  #isPurgeDue = false
  readonly #checkpointPause = new Wakeup()
  readonly #checkpointQueue: SyncQueue
  #ageTimer: Timer | null = null
  #isActive = false
  /** The file in which a round has failed. Until it is removed, later rounds would make that look like damage. */
  #failedFile: WalFile | null = null
  readonly #closing = new AbortController()
  #window = { startMs: 0, writeCount: 0 }
  readonly #checkTask: PeriodicTask

  constructor(
    context: WalContext,
    directory: string,
    fileSlots: FileDescriptorSlots,
    limits = DEFAULT_LIMITS,
  ) {
    this.#context = context
    this.#directory = directory
    this.#fileSlots = fileSlots
    this.#limits = limits
    this.#checkpointQueue = new SyncQueue(context.environment, () => this.#wakeDelayed())
    this.#checkTask = new PeriodicTask(context.environment, CHECK_INTERVAL_MS, () => {
      this.#stopIfIdle()
      return this.#replaceIfLost()
    })
  }

  /** Whether the WAL has no records, in a file or on their way to one. */
  get isEmpty(): boolean {
    return this.#files.size === 0 && this.#latest.size === 0
  }

  /** Whether the broker has enough small writes to use the WAL. */
  get isActive(): boolean {
    return this.#isActive
  }

  /** The size of all WAL files. */
  get byteLength(): number {
    return [...this.#files].reduce((sum, file) => sum + file.byteLength, 0)
  }

  /** Returns whether a replay could write to the log's segment. */
  covers(client: WalClient): boolean {
    return this.#latest.has(client)
  }

  /**
   * Decides how a log makes its next write durable, and counts the reason.
   * @param obstacle The log's own reason against the WAL, if it has one.
   */
  admit(client: WalClient, obstacle: DeclineReason | null): WalAdmission {
    if (obstacle !== 'large') this.#countWrite()
    const share = client.isInternal ? INTERNAL_SHARE : 1
    const isFileFull = this.#fillRatio >= 2 * share
    const reason = obstacle ?? this.#declineReason(client, isFileFull)
    if (reason !== null) {
      addTo(this.declinedCounts, reason, 1)
      return 'declined'
    }
    if (!isFileFull && this.#encoder.byteLength < ROUND_BYTES_MAX * share) return 'accepted'
    addTo(this.delayedCounts, isFileFull ? 'checkpoint' : 'round-full', 1)
    this.#delayed.push(client)
    // The file's limit shrinks with the number of logs, so the last round may not have reached it.
    this.#checkpointIfFull()
    return 'delayed'
  }

  #declineReason(client: WalClient, isFileFull: boolean): DeclineReason | null {
    const { health, journal } = this.#context
    if (!this.#isActive) return 'idle'
    if (this.#failedFile !== null || this.#closing.signal.aborted) return 'unavailable'
    // A replay would take the WAL for a leftover. The next claim ends this state.
    if (journal.endsWithCleanShutdown) return 'unavailable'
    if (health.spaceLevel === 'critical' || health.isFull) return 'disk-full'
    if (isFileFull && (this.#checkpointQueue.isHung || client.isInternal)) return 'file-full'
    // A segment stays open until its checkpoint, because the kernel may forget a write error of a closed file.
    const hasSlot = this.#latest.has(client) || this.#latest.size + 1 <= this.#fileSlots.cachedFilesMax / 2
    return hasSlot ? null : 'descriptors'
  }

  #wakeDelayed(): void {
    const clients = this.#delayed
    if (clients.length > 0) this.#delayed = []
    for (const client of clients) client.onReady()
  }

  /**
   * Copies `batches` into the next round, which starts at `flush` or within `CACHED_SYNC_MS`. All earlier bytes of the
   * segment must be durable or in an accepted append, and so must its directory entry.
   */
  append(append: WalAppend, batches: readonly Buffer[], byteLength: number, shouldFlush: boolean): void {
    assert(this.#failedFile === null, 'the write-ahead log must not continue after a failed round')
    this.#encoder.add(append, batches, byteLength)
    this.#appends.push(append)
    this.#latest.set(append.client, append)
    if (this.#isRoundUrgent || append.client.isInternal) this.#spacingPause.wake()
    if (shouldFlush || this.#isRoundUrgent) this.flush()
    else this.#cachedTimer ??= this.#context.environment.setTimer(CACHED_SYNC_MS, () => this.flush())
  }

  /** Starts a round as soon as the previous one has finished. The appends of this event loop iteration join it. */
  flush(): void {
    if (this.#isRoundQueued || this.#appends.length === 0) return
    this.#isRoundQueued = true
    void this.#writes.run(async () => {
      const { environment } = this.#context
      const spacingMs = this.#spacingMs()
      if (spacingMs >= 1) {
        addTo(this.delayedCounts, 'spacing', 1)
        await this.#spacingPause.waitAtMost(environment, spacingMs)
      }
      await new Promise<void>((resolve) => environment.defer(resolve))
      this.#isRoundQueued = false
      await this.#writeRound()
    })
  }

  get #isRoundUrgent(): boolean {
    return this.#encoder.byteLength >= ROUND_BYTES_MAX / 4
  }

  /**
   * Returns how long the next round should collect more writes. That helps only if they come from many clients. A client
   * that sends one request at a time, as those of the services do, would just get slower.
   */
  #spacingMs(): number {
    if (this.#latest.size <= LOGS_PER_FILE_UNIT || this.#previousAppends.length < 2) return 0
    const nowMs = this.#context.environment.monotonicMs()
    if (nowMs >= this.#spacedUntilMs || this.#isRoundUrgent) return 0
    if (this.#appends.some(({ client }) => client.isInternal)) return 0
    return this.#roundStartMs + ROUND_SPACING_MS - nowMs
  }

  /**
   * Deletes all files that can hold a record that was appended before the call. Later appends go to a new file.
   * Resolves to false if the data directory has failed or closed first.
   */
  async purge(): Promise<boolean> {
    this.#isPurgeDue = true
    await this.#checkpoint()
    return this.#context.health.failure === null && !this.#closing.signal.aborted
  }

  /** Deletes the files, unless the data directory has failed. Close all logs first. */
  async close(): Promise<void> {
    this.#closing.abort()
    this.#checkTask.close()
    this.#checkpointPause.wake()
    await this.purge()
    this.#ageTimer?.cancel()
    for (const file of this.#files) await file.close()
  }

  #countWrite(): void {
    if (!this.#isActive) {
      const nowMs = this.#context.environment.monotonicMs()
      if (nowMs - this.#window.startMs > RATE_WINDOW_MS) this.#window = { startMs: nowMs, writeCount: 0 }
      this.#isActive = this.#window.writeCount >= this.#limits.writeRateMin
      if (this.#isActive) this.#checkTask.start()
    }
    this.#window.writeCount++
  }

  /** Stops at a tenth of the rate that starts the WAL, and frees its disk space. */
  #stopIfIdle(): void {
    this.#isActive = this.#window.writeCount > this.#limits.writeRateMin
    this.#window.writeCount = 0
    if (this.#isActive) return
    this.#checkTask.stop()
    void this.purge()
  }

  /** Writes to a deleted file succeed, but do not survive a power failure. */
  async #replaceIfLost(): Promise<void> {
    const file = this.#current
    // Ignore disk errors: the next round detects them.
    if (!(await file?.isLost().catch(rethrowAssertion)) || file !== this.#current) return
    this.#context.logger.warn('another process deleted the write-ahead log; syncing its segments', {
      path: this.#directory,
      action: 'never delete wal.* files: they can hold the only durable copy of acknowledged records',
    })
    void this.purge()
  }

  /** The used part of the current file, relative to the size at which a checkpoint starts. */
  get #fillRatio(): number {
    const wantedBytes = this.#limits.fileBytes * Math.max(1, this.#latest.size / LOGS_PER_FILE_UNIT)
    const diskBytes = this.#context.health.totalBytes * FILE_DISK_SHARE_MAX
    return (this.#current?.position ?? 0) / Math.min(wantedBytes, diskBytes, FILE_BYTES_MAX)
  }

  async #writeRound(): Promise<void> {
    const { health, environment } = this.#context
    const appends = this.#appends
    const encoder = this.#encoder
    if (appends.length === 0) return
    this.#appends = []
    this.#encoder = this.#otherEncoder
    this.#otherEncoder = encoder
    this.#wakeDelayed()
    this.#cachedTimer?.cancel()
    this.#cachedTimer = null
    if (this.#failedFile === null && health.failure === null) {
      this.#repeatPlaces(encoder, appends.length)
      this.#previousAppends = appends
      const file = this.#current ?? this.#startFile()
      this.#roundStartMs = environment.monotonicMs()
      try {
        await file.write(encoder, ++this.#roundNumber)
        const nowMs = environment.monotonicMs()
        if (nowMs - this.#roundStartMs >= SLOW_ROUND_MS) this.#spacedUntilMs = nowMs + SPACING_PERIOD_MS
      } catch (error) {
        health.failUnlessExhausted(error, this.#directory)
        this.#failedFile = file
        void this.purge()
      }
    }
    encoder.clear()
    if (health.failure !== null) return
    for (const append of appends) append.client.onLogged(append, this.#failedFile === null)
    this.#checkpointIfFull()
  }

  #checkpointIfFull(): void {
    if (this.#fillRatio >= 1 && !this.#isCheckpointDue) {
      this.#isCheckpointDue = true
      void this.#checkpoint()
    }
    if (this.#checkpointProgress >= 1) this.#checkpointPause.wake()
  }

  /**
   * Shows a replay which logs a damaged round has affected: each round covers the previous one, and a summary covers all.
   * Each of the two costs about one entry header per append.
   */
  #repeatPlaces(encoder: RoundEncoder, appendCount: number): void {
    this.#appendsSinceSummary += appendCount
    if (this.#appendsSinceSummary < this.#latest.size) {
      for (const append of this.#previousAppends)
        if (this.#latest.get(append.client) === append) encoder.add(append, [], 0)
      return
    }
    this.#appendsSinceSummary = 0
    encoder.addSummary(this.#latest.values())
  }

  #startFile(): WalFile {
    // A replay cannot count the lost rounds at the start of the WAL, so the second round needs a summary.
    this.#appendsSinceSummary = Infinity
    this.#current = this.#spares.pop() ?? new WalFile(this.#context, this.#directory)
    this.#files.add(this.#current)
    assert(this.#files.size <= FILES_MAX, 'the write-ahead log must reuse or remove each of its files')
    this.#ageTimer ??= this.#context.environment.setTimer(PURGE_AGE_MS, () => this.#purgeIfOld())
    return this.#current
  }

  /** A log may have deleted any of its records, so none may stay here for long. A busy WAL overwrites them in time. */
  #purgeIfOld(): void {
    const { environment } = this.#context
    const oldestMs = Math.min(...Array.from(this.#files, (file) => file.oldestMs))
    const leftMs = oldestMs + PURGE_AGE_MS - environment.monotonicMs()
    this.#ageTimer = null
    if (this.#files.size === 0) return
    if (leftMs <= 0) void this.purge()
    const waitMs = leftMs > 0 ? Math.min(leftMs, PURGE_AGE_MS) : PURGE_AGE_MS
    this.#ageTimer = environment.setTimer(waitMs, () => this.#purgeIfOld())
  }

  /** The share of its syncs that a checkpoint must have started by now, unless time requires more. */
  get #checkpointProgress(): number {
    return this.#failedFile !== null || this.#closing.signal.aborted ? 1 : this.#fillRatio
  }

  /**
   * Switches to another file, syncs the segments that the old one covers, and then recycles or removes it. Each purge
   * also runs it, even if there is no file.
   */
  readonly #checkpoint = coalesce(async () => {
    const { health, environment } = this.#context
    const { signal } = this.#closing
    const { files, finished, isPurge } = await this.#writes.run(() => this.#switchFile())
    const startMs = environment.monotonicMs()
    await this.#syncSegments(finished.map(({ client }) => client))
    const shouldRemove = isPurge || environment.monotonicMs() - startMs > SLOW_CHECKPOINT_MS
    try {
      for (const file of files) {
        if (health.failure !== null) return
        const retire = () => (shouldRemove ? file.remove() : file.recycle())
        await this.#checkpointQueue.run(() =>
          retryOnExhaustion(environment, retire, () => signal.aborted, signal),
        )
        if (shouldRemove) this.#files.delete(file)
        else this.#spares.push(file)
      }
    } catch (error) {
      health.failUnlessExhausted(error, this.#directory)
      return
    }
    for (const append of finished)
      if (this.#latest.get(append.client) === append) this.#latest.delete(append.client)
    if (this.#failedFile !== null && !this.#files.has(this.#failedFile)) this.#failedFile = null
    if (this.isEmpty) this.#previousAppends = []
    if (this.isEmpty) [this.#encoder, this.#otherEncoder] = [new RoundEncoder(), new RoundEncoder()]
  })

  /** Returns the files to retire, and the latest append that they have for each log. */
  async #switchFile() {
    const finished = [...this.#latest.values()]
    let isPurge = this.#isPurgeDue
    this.#isPurgeDue = false
    await this.#writeRound()
    if (this.#failedFile !== null) {
      isPurge = true
      // The appends that arrived during the failed round must fail too.
      await this.#writeRound()
    }
    const files = [...this.#files].filter((file) => isPurge || file === this.#current)
    if (isPurge) this.#spares = []
    this.#current = null
    this.#isCheckpointDue = false
    this.#wakeDelayed()
    return { files, finished, isPurge }
  }

  /** Spreads the syncs over the time that it has, because a burst of them would delay the rounds. */
  async #syncSegments(clients: readonly WalClient[]): Promise<void> {
    const { environment } = this.#context
    const startMs = environment.monotonicMs()
    const syncs: Promise<void>[] = []
    for (const client of clients) {
      const timeShare = (environment.monotonicMs() - startMs) / CHECKPOINT_MS_MAX
      if (syncs.length > clients.length * Math.max(this.#checkpointProgress, timeShare))
        await this.#checkpointPause.waitAtMost(environment, CHECKPOINT_PAUSE_MS)
      syncs.push(this.#checkpointQueue.run(() => client.syncLogged()))
    }
    await Promise.all(syncs)
  }
}
