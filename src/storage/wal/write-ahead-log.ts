import { assert, rethrowAssertion } from '../../base/assert.ts'
import type { Timer } from '../../base/environment.ts'
import { coalesce, SerialQueue } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { PeriodicTask, Wakeup } from '../../base/timing.ts'
import type { DiskContext } from '../files/disk-space-monitor.ts'
import { forEachConcurrently } from '../files/for-each-concurrently.ts'
import type { FileDescriptorSlots } from '../files/open-file-cache.ts'
import { retryOnExhaustion } from '../files/retry-on-exhaustion.ts'
import type { Journal } from '../journal/journal.ts'
import { WalFile } from './wal-file.ts'
import { RoundEncoder, type WalEntry } from './wal-format.ts'

const MIB = 1048576
/** In `cached` durability mode, a write becomes durable after at most this time. */
export const CACHED_SYNC_MS = 100
/** Bounds the memory for the round that is being collected. */
const ROUND_BYTES_MAX = 4 * MIB
/** Bounds the time and memory of a replay. */
const FILE_BYTES_MAX = 128 * MIB
/** Two files, and a new one while a purge removes them. */
const FILES_MAX = 3
const FILE_DISK_SHARE_MAX = 1 / 200
/** A checkpoint syncs each log once. The file grows with the logs, so that the syncs per byte do not. */
const LOGS_PER_FILE_UNIT = 256
/** The time between the syncs of a checkpoint that is on schedule. It leaves most of the disk's IOPS to the rounds. */
const CHECKPOINT_PAUSE_MS = 5
const RATE_WINDOW_MS = 1000
const CHECK_INTERVAL_MS = 10_000

/** The thresholds of the write-ahead log. Simulations lower them. */
export interface WalLimits {
  /** The small writes per second from which the WAL is used. Below that rate, a sync per write costs nothing. */
  readonly writeRateMin: number
  /** The size of a file at which a checkpoint starts, for up to 256 logs. */
  readonly fileBytes: number
}

const DEFAULT_LIMITS: WalLimits = { writeRateMin: 50, fileBytes: 16 * MIB }

interface WalContext extends DiskContext {
  readonly journal: Journal
}

/** A log that uses the write-ahead log. */
export interface WalClient {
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
 * The WAL may decline any append, and the log then syncs its segment. It therefore never blocks a log, and needs
 * no reserved disk space.
 */
export class WriteAheadLog {
  readonly #context: WalContext
  readonly #directory: string
  readonly #fileSlots: FileDescriptorSlots
  readonly #limits: WalLimits
  /** The latest append of each log that a replay could find. */
  readonly #latest = new Map<WalClient, WalAppend>()
  #appendsSinceSummary = 0
  #previousAppends: readonly WalAppend[] = []
  /** The next round. */
  #appends: WalAppend[] = []
  #encoder = new RoundEncoder()
  #otherEncoder = new RoundEncoder()
  #roundNumber = 0
  #isRoundQueued = false
  #cachedTimer: Timer | null = null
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
    this.#checkTask = new PeriodicTask(context.environment, CHECK_INTERVAL_MS, () => {
      this.#stopIfIdle()
      return this.#replaceIfLost()
    })
  }

  /** Whether the WAL has no records, in a file or on their way to one. */
  get isEmpty(): boolean {
    return this.#files.size === 0 && this.#latest.size === 0
  }

  /** The size of all WAL files. */
  get byteLength(): number {
    return [...this.#files].reduce((sum, file) => sum + file.byteLength, 0)
  }

  /** Returns whether a replay could write to the log's segment. */
  covers(client: WalClient): boolean {
    return this.#latest.has(client)
  }

  /** Returns whether a log may pass its next small write to `append`. Call it once per write. */
  admit(client: WalClient): boolean {
    const { health } = this.#context
    this.#countWrite()
    if (!this.#isActive || this.#failedFile !== null || this.#closing.signal.aborted) return false
    // A replay would take the WAL for a leftover. The next claim ends this state.
    if (this.#context.journal.endsWithCleanShutdown) return false
    if (health.spaceLevel === 'critical' || health.isFull) return false
    if (this.#encoder.byteLength >= ROUND_BYTES_MAX || this.#fillRatio >= 2) return false
    // A segment stays open until its checkpoint, because the kernel may forget a write error of a closed file.
    return this.#latest.has(client) || this.#latest.size + 1 <= this.#fileSlots.cachedFilesMax / 2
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
    if (shouldFlush || this.#encoder.byteLength >= ROUND_BYTES_MAX / 4) this.flush()
    else this.#cachedTimer ??= this.#context.environment.setTimer(CACHED_SYNC_MS, () => this.flush())
  }

  /** Starts a round as soon as the previous one has finished. The appends of this event loop iteration join it. */
  flush(): void {
    if (this.#isRoundQueued || this.#appends.length === 0) return
    this.#isRoundQueued = true
    void this.#writes.run(async () => {
      await new Promise<void>((resolve) => this.#context.environment.defer(resolve))
      this.#isRoundQueued = false
      await this.#writeRound()
    })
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
    const { health } = this.#context
    const appends = this.#appends
    const encoder = this.#encoder
    if (appends.length === 0) return
    this.#appends = []
    this.#encoder = this.#otherEncoder
    this.#otherEncoder = encoder
    this.#cachedTimer?.cancel()
    this.#cachedTimer = null
    if (this.#failedFile === null && health.failure === null) {
      this.#repeatPlaces(encoder, appends.length)
      this.#previousAppends = appends
      const file = this.#current ?? this.#startFile()
      try {
        await file.write(encoder, ++this.#roundNumber)
      } catch (error) {
        health.failUnlessExhausted(error, this.#directory)
        this.#failedFile = file
        void this.purge()
      }
    }
    encoder.clear()
    if (health.failure !== null) return
    for (const append of appends) append.client.onLogged(append, this.#failedFile === null)
    if (this.#fillRatio >= 1 && !this.#isCheckpointDue) {
      this.#isCheckpointDue = true
      void this.#checkpoint()
    }
    if (this.#isCheckpointUrgent) this.#checkpointPause.wake()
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
    return this.#current
  }

  get #isCheckpointUrgent(): boolean {
    return this.#fillRatio >= 1 || this.#failedFile !== null || this.#closing.signal.aborted
  }

  /** Switches to another file, syncs the segments that the old one covers, and then recycles or removes it. */
  readonly #checkpoint = coalesce(async () => {
    const { health, environment } = this.#context
    const { signal } = this.#closing
    const { files, finished, isPurge } = await this.#writes.run(() => this.#switchFile())
    await this.#syncSegments(finished.map(({ client }) => client))
    try {
      for (const file of files) {
        if (health.failure !== null) return
        const retire = () => (isPurge ? file.remove() : file.recycle())
        await retryOnExhaustion(environment, retire, () => signal.aborted, signal)
        if (isPurge) this.#files.delete(file)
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
    return { files, finished, isPurge }
  }

  /** Finishes before the current file is full. A burst of syncs would delay the rounds. */
  async #syncSegments(clients: WalClient[]): Promise<void> {
    const { environment } = this.#context
    const timeSlice = new TimeSlice(environment)
    for (const count = clients.length; clients.length > 0; ) {
      const leftMax = this.#isCheckpointUrgent ? 0 : Math.floor(count * (1 - this.#fillRatio))
      const step = clients.splice(Math.min(leftMax, clients.length - 1))
      await forEachConcurrently(step, timeSlice, (client) => client.syncLogged())
      if (clients.length > 0 && !this.#isCheckpointUrgent)
        await this.#checkpointPause.waitAtMost(environment, CHECKPOINT_PAUSE_MS)
    }
  }
}
