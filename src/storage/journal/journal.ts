import { assert } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import type { LogPosition } from '../../raft/model/log-position.ts'
import { TERMS_SKIPPED } from '../../raft/model/unsafe-recovery-term-gap.ts'
import type { DirectoryHealth } from '../files/directory-health.ts'
import { JOURNAL_NAME, JOURNAL_SNAPSHOT_NAME } from '../files/file-names.ts'
import {
  type FileSystem,
  type OpenFile,
  syncDirectoryStrict,
  writeFileAndSync,
  writeFully,
} from '../files/file-system.ts'
import { retryOnExhaustion } from '../files/retry-on-exhaustion.ts'
import {
  asFatalError,
  asStorageError,
  ignoreResourceExhaustion,
  isResourceExhaustion,
  type StorageError,
} from '../files/storage-error.ts'
import { type LoadedJournal, loadJournal } from './journal-loader.ts'
import {
  applyJournalRecord,
  encodeJournalFrame,
  type JournalGroup,
  type JournalRecord,
} from './journal-record.ts'
import { JournalSnapshotEncoder } from './journal-snapshot.ts'
import { removeLsnFile, writeLsnFile } from './lsn-file.ts'

/**
 * The journal file is extended with this many zeros at a time, because fsync is cheaper if the file size does
 * not change.
 */
const PREALLOCATE_BYTES = 262144
/**
 * The preallocated space to keep free in the file, so that startup and shutdown can write their records on a
 * full disk.
 */
const HEADROOM_BYTES_MIN = 131072
const COMPACT_BYTES = 8388608
const CLAIM_FLUSH_MS = 1000
const CLAIM_FLUSH_BYTES = 67108864
/**
 * How long the file `raft.lsn`, which stores the Raft journal's last durable sequence number, may lag behind.
 * Startup cannot detect the loss of newer records.
 */
const CHECKPOINT_MS = 10

interface JournalOptions {
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly health: DirectoryHealth
  readonly directory: string
  /** The journal size, in bytes, at which the journal is compacted into a snapshot. Default: 8 MiB. */
  readonly compactBytes?: number
}

/**
 * The Raft journal: a write-ahead log for the Raft state of all partitions in a data directory. It stores
 * terms, votes, term marks, log start offsets and durability claims in one file, so concurrent changes share
 * one fsync.
 *
 * Each record gets a log sequence number (LSN). A record takes effect in memory immediately, and survives a
 * crash once `durable(lsn)` resolves.
 */
export class Journal {
  /** Whether the journal ended with a clean-shutdown record when it was opened. */
  readonly wasCleanShutdown: boolean
  readonly path: string
  readonly #options: JournalOptions
  readonly #groups: Map<number, JournalGroup>
  readonly #compactBytes: number
  readonly #openedLsn: number
  #nextRef: number
  #lastLsn: number
  #durableLsn: number
  #file: OpenFile
  #endPosition: number
  #allocatedBytes: number
  /** The journal size that triggers the next compaction. */
  #compactAtBytes: number
  #queue: { record: JournalRecord; lsn: number }[] = []
  /** The snapshot that is being encoded, if any. */
  #snapshot: JournalSnapshotEncoder | null = null
  #isWriting = false
  #isClosing = false
  #isClosed = false
  #waiters: {
    lsn: number
    resolve: () => void
    reject: (error: StorageError) => void
    rejectsIfFull?: boolean
  }[] = []
  /** The out-of-space or out-of-file-descriptors error that blocks the current write, if any. */
  #exhaustionError: StorageError | null = null
  #checkpointLsn = -1
  #checkpointTimer: Timer | null = null
  #checkpointing: Promise<unknown> | null = null
  readonly #idleWaiters: (() => void)[] = []
  readonly #claimProviders = new Map<number, () => LogPosition>()
  readonly #dirtyClaimRefs = new Set<number>()
  #unclaimedBytes = 0
  #claimTimer: Timer | null = null

  private constructor(
    options: JournalOptions,
    file: OpenFile,
    loaded: LoadedJournal,
    allocatedBytes: number,
  ) {
    this.#options = options
    this.#file = file
    this.#groups = loaded.groups
    this.wasCleanShutdown = loaded.wasCleanShutdown
    this.path = `${options.directory}/${JOURNAL_NAME}`
    this.#compactBytes = options.compactBytes ?? COMPACT_BYTES
    this.#nextRef = loaded.nextRef
    this.#openedLsn = loaded.lastLsn
    this.#lastLsn = loaded.lastLsn
    this.#durableLsn = loaded.lastLsn
    this.#endPosition = loaded.endPosition
    this.#allocatedBytes = allocatedBytes
    this.#compactAtBytes = this.#compactBytes
    options.health.onFailure((error) => this.#rejectWaiters(error))
  }

  /**
   * Opens or creates the Raft journal of a data directory, and truncates a torn write at its end.
   * @throws StorageError `corrupt`, with the location, if earlier records are damaged. The directory must not
   * be used then.
   */
  static async open(options: JournalOptions): Promise<Journal> {
    const { fileSystem, directory } = options
    const loaded = await loadJournal(fileSystem, directory)
    if (loaded.lastLsn === 0) await removeLsnFile(fileSystem, directory)
    const file = await fileSystem.open(`${directory}/${JOURNAL_NAME}`, 'append-or-create')
    const byteLength = await file.byteLength()
    // Left in place, the torn bytes could be mistaken for corruption after the next write.
    if (loaded.hasTornTail) await file.truncate(loaded.endPosition)
    const journal = new Journal(options, file, loaded, loaded.hasTornTail ? loaded.endPosition : byteLength)
    // The last frames may exist only in the page cache.
    if (loaded.tail.length > 0) await writeFully(file, [loaded.tail], loaded.syncedEnd)
    await file.sync()
    await fileSystem.syncDirectory(directory)
    return journal
  }

  /** The state of every Raft group, by group ID. */
  get groups(): ReadonlyMap<number, JournalGroup> {
    return this.#groups
  }

  /** Whether the journal is closing or closed. Optional records must not be appended then. */
  get isClosing(): boolean {
    return this.#isClosing
  }

  /** Whether no record has become durable since the previous process shut down cleanly. */
  get endsWithCleanShutdown(): boolean {
    return this.wasCleanShutdown && this.#durableLsn === this.#openedLsn
  }

  get durableLsn(): number {
    return this.#durableLsn
  }

  get lastLsn(): number {
    return this.#lastLsn
  }

  /** The number of bytes written since the last snapshot. */
  get byteLength(): number {
    return this.#endPosition
  }

  nextRef(): number {
    return this.#nextRef++
  }

  /**
   * Applies a record in memory and queues it for writing. Returns its log sequence number, to pass to
   * `durable`.
   */
  append(record: JournalRecord): number {
    assert(!this.#isClosed, 'cannot append to a closed Raft state journal')
    const lsn = this.#applyAndEnqueue(record)
    this.#maybeStartWriting()
    return lsn
  }

  /** Makes the group's entries in the write-ahead log obsolete. Returns the log sequence number. */
  raiseWalEpoch({ ref, purgedEnd, walEpoch }: JournalGroup): number {
    return this.append({ type: 'purged', ref, endOffset: purgedEnd, walEpoch: walEpoch + 1 })
  }

  /** Raises the term of a log that may have lost records, so that its fencing tokens and IDs jump (ADR 33). */
  skipTerms(ref: number): void {
    const { term, marks } = this.#groups.get(ref)!
    const skipped = Math.max(term, marks.last().term) + TERMS_SKIPPED
    this.append({ type: 'hard-state', ref, term: skipped, votedFor: null })
  }

  #applyAndEnqueue(record: JournalRecord): number {
    this.#snapshot?.beforeChange(record.ref)
    applyJournalRecord(this.#groups, record)
    const lsn = ++this.#lastLsn
    this.#queue.push({ record, lsn })
    return lsn
  }

  /** Resolves when all records up to `lsn` are fsynced. Rejects if the data directory fails. */
  durable(lsn: number): Promise<void> {
    if (lsn <= this.#durableLsn) return Promise.resolve()
    const failure = this.#options.health.failure
    if (failure !== null) return Promise.reject(failure)
    return new Promise((resolve, reject) => this.#waiters.push({ lsn, resolve, reject }))
  }

  /** Like `durable`, but rejects instead of waiting if disk space or file descriptors are exhausted. */
  durableUnlessFull(lsn: number): Promise<void> {
    if (lsn <= this.#durableLsn) return Promise.resolve()
    const failure = this.#options.health.failure ?? this.#exhaustionError
    if (failure !== null) return Promise.reject(failure)
    return new Promise((resolve, reject) => this.#waiters.push({ lsn, resolve, reject, rejectsIfFull: true }))
  }

  /**
   * Calls `callback` synchronously as soon as all records up to `lsn` are fsynced. Never calls it if the data
   * directory fails first.
   */
  whenDurable(lsn: number, callback: () => void): void {
    if (lsn <= this.#durableLsn) callback()
    else this.#waiters.push({ lsn, resolve: callback, reject: () => {} })
  }

  /**
   * Registers a function that returns the durable position of a Raft group's log. The journal stores that
   * position as the group's durability claim, so that startup can detect lost records.
   */
  registerClaim(ref: number, getPosition: () => LogPosition): void {
    this.#claimProviders.set(ref, getPosition)
  }

  unregisterClaim(ref: number): void {
    this.#claimProviders.delete(ref)
    this.#dirtyClaimRefs.delete(ref)
  }

  /**
   * Reports that `bytes` more bytes of a Raft group's log are durable. The log's new durable position (its
   * claim) is stored with the next journal write, or when a time or size threshold is reached.
   */
  scheduleClaimUpdate(ref: number, bytes: number): void {
    if (this.#isClosing) return
    this.#dirtyClaimRefs.add(ref)
    this.#unclaimedBytes += bytes
    if (this.#unclaimedBytes >= CLAIM_FLUSH_BYTES) this.writeClaims()
    else this.#claimTimer ??= this.#options.environment.setTimer(CLAIM_FLUSH_MS, () => this.writeClaims())
  }

  /**
   * Queues a Raft journal record for each log whose durability claim (the highest position that it may have
   * acknowledged as durable) has changed.
   */
  writeClaims(): void {
    this.#claimTimer?.cancel()
    this.#claimTimer = null
    if (this.#isClosed || this.#options.health.failure !== null) return
    this.#queueClaims()
    this.#maybeStartWriting()
  }

  #queueClaims(): void {
    this.#unclaimedBytes = 0
    for (const ref of this.#dirtyClaimRefs) {
      const position = this.#claimProviders.get(ref)?.()
      if (position === undefined || !this.#groups.has(ref)) continue
      this.#applyAndEnqueue({ type: 'claim', ref, position })
    }
    this.#dirtyClaimRefs.clear()
  }

  /** Stores the durable LSN in a separate file, so that startup detects a truncated or outdated journal. */
  async checkpoint(): Promise<void> {
    const lsn = this.#durableLsn
    if (lsn === this.#checkpointLsn) return
    await writeLsnFile(this.#options.fileSystem, this.#options.directory, lsn)
    this.#checkpointLsn = lsn
  }

  #scheduleCheckpoint(): void {
    if (this.#isClosing || this.#checkpointTimer !== null) return
    const { environment, health } = this.#options
    this.#checkpointTimer = environment.setTimer(CHECKPOINT_MS, async () => {
      if (health.failure !== null) return
      const lsn = this.#durableLsn
      this.#checkpointing = this.checkpoint().catch((error) => health.failUnlessExhausted(error, this.path))
      await this.#checkpointing
      this.#checkpointTimer = null
      if (this.#durableLsn > lsn) this.#scheduleCheckpoint()
    })
  }

  /**
   * Records a clean shutdown, so that the next startup need not scan the logs, and closes the journal. Close
   * all logs first.
   */
  async close(): Promise<void> {
    this.#claimTimer?.cancel()
    this.#checkpointTimer?.cancel()
    this.#isClosing = true
    if (this.#options.health.failure === null) {
      this.#queueClaims()
      await this.durable(this.append({ type: 'clean', ref: 0 })).catch(ignoreResourceExhaustion)
      await this.#checkpointing
      await this.checkpoint().catch(ignoreResourceExhaustion)
    }
    await this.abandon()
  }

  /** Closes the journal without recording a clean shutdown. */
  async abandon(): Promise<void> {
    this.#isClosed = true
    this.#isClosing = true
    this.#claimTimer?.cancel()
    this.#checkpointTimer?.cancel()
    await this.#checkpointing
    while (this.#isWriting) await new Promise<void>((resolve) => this.#idleWaiters.push(resolve))
    await this.#file.close()
  }

  #maybeStartWriting(): void {
    if (this.#isWriting || this.#queue.length === 0 || this.#isClosed) return
    if (this.#options.health.failure !== null) return
    this.#isWriting = true
    void this.#writeLoop()
  }

  async #writeLoop(): Promise<void> {
    // Let the records that are appended in the same tick join the first write.
    await Promise.resolve()
    try {
      while (this.#queue.length > 0 && this.#options.health.failure === null) {
        await this.#writeQueued()
        if (this.#endPosition >= this.#compactAtBytes && !this.#isClosing) await this.#compact()
      }
    } catch (error) {
      const failure = asStorageError(error, this.path)
      if (isResourceExhaustion(failure)) this.#abortClose(failure)
      else this.#options.health.fail(failure)
    }
    this.#isWriting = false
    for (const wake of this.#idleWaiters.splice(0)) wake()
    this.#maybeStartWriting()
  }

  /** Stops trying to write the clean-shutdown record on a full disk. The next startup will scan the logs. */
  #abortClose(failure: StorageError): void {
    this.#isClosed = true
    this.#rejectWaiters(failure)
  }

  async #writeQueued(): Promise<void> {
    if (this.#dirtyClaimRefs.size > 0 && !this.#isClosed && this.#queue[0]!.record.type !== 'clean')
      this.#queueClaims()
    const queued = this.#queue
    this.#queue = []
    const lastLsn = queued.at(-1)!.lsn
    const frames = queued.map(({ record, lsn }) => encodeJournalFrame(record, lsn, lsn - this.#durableLsn))
    const bytes = frames.reduce((sum, frame) => sum + frame.length, 0)
    const joined = Buffer.allocUnsafe(bytes)
    let at = 0
    for (const frame of frames) at += frame.copy(joined, at)
    await this.#retryWhileExhausted(async () => {
      await this.#preallocate(this.#endPosition + bytes)
      await writeFully(this.#file, [joined], this.#endPosition)
    })
    await this.#sync()
    this.#endPosition += bytes
    this.#durableLsn = lastLsn
    this.#scheduleCheckpoint()
    this.#resolveWaiters()
  }

  /**
   * Fsyncs the journal file. Every failure is fatal, even ENOSPC, because the written data may not have
   * reached the disk.
   */
  async #sync(): Promise<void> {
    try {
      await this.#file.sync()
    } catch (error) {
      throw asFatalError(error, this.path)
    }
  }

  async #preallocate(end: number): Promise<void> {
    if (end + HEADROOM_BYTES_MIN <= this.#allocatedBytes) return
    const zeros = Buffer.alloc(Math.max(PREALLOCATE_BYTES, end - this.#allocatedBytes))
    try {
      await writeFully(this.#file, [zeros], this.#allocatedBytes)
      this.#allocatedBytes += zeros.length
    } catch (error) {
      if (end > this.#allocatedBytes || !isResourceExhaustion(error)) throw error
    }
  }

  /**
   * Retries `write` from the beginning while it fails because disk space or file descriptors are exhausted.
   */
  #retryWhileExhausted(write: () => Promise<void>): Promise<void> {
    return retryOnExhaustion(
      this.#options.environment,
      () => this.#tryWrite(write),
      () => this.#isClosing,
    )
  }

  async #tryWrite(write: () => Promise<void>): Promise<void> {
    try {
      await write()
      if (this.#exhaustionError === null) return
      this.#exhaustionError = null
      this.#options.health.clearExhaustion(this.path)
    } catch (error) {
      if (isResourceExhaustion(error)) {
        if (this.#exhaustionError?.kind !== error.kind)
          this.#options.health.reportExhaustion(this.path, error.kind)
        this.#exhaustionError = error
        for (const waiter of this.#waiters) if (waiter.rejectsIfFull) waiter.reject(error)
        this.#waiters = this.#waiters.filter((waiter) => !waiter.rejectsIfFull)
      }
      throw error
    }
  }

  #resolveWaiters(): void {
    const done = this.#waiters.filter((waiter) => waiter.lsn <= this.#durableLsn)
    this.#waiters = this.#waiters.filter((waiter) => waiter.lsn > this.#durableLsn)
    for (const waiter of done) waiter.resolve()
  }

  #rejectWaiters(error: StorageError): void {
    for (const waiter of this.#waiters.splice(0)) waiter.reject(error)
  }

  /**
   * Writes all state to a snapshot and starts an empty journal file. The previous snapshot and journal are
   * kept, so after a crash at any point one snapshot and the journals after it hold the complete state.
   */
  async #compact(): Promise<void> {
    const { fileSystem, directory } = this.#options
    // Queued records are already applied, so the snapshot makes them durable.
    const snapshotLsn = this.#lastLsn
    const bytes = await this.#encodeSnapshot()
    const snapshotPath = `${directory}/${JOURNAL_SNAPSHOT_NAME}`
    const file = await this.#writeTemporaryFiles(bytes)
    // Keep using the current file until there is enough disk space to compact it.
    if (file === null) return
    const rename = (from: string, to: string) => this.#retryWhileExhausted(() => fileSystem.rename(from, to))
    if ((await fileSystem.stat(snapshotPath)) !== null) await rename(snapshotPath, `${snapshotPath}.old`)
    await rename(`${snapshotPath}.tmp`, snapshotPath)
    await this.#retryWhileExhausted(() => syncDirectoryStrict(fileSystem, directory))
    await rename(this.path, `${this.path}.old`)
    await rename(`${this.path}.tmp`, this.path)
    await this.#retryWhileExhausted(() => syncDirectoryStrict(fileSystem, directory))
    await this.#file.close()
    this.#file = file
    this.#endPosition = 0
    this.#allocatedBytes = PREALLOCATE_BYTES
    this.#compactAtBytes = this.#compactBytes
    this.#queue = this.#queue.filter(({ lsn }) => lsn > snapshotLsn)
    this.#durableLsn = snapshotLsn
    this.#resolveWaiters()
  }

  async #encodeSnapshot(): Promise<Buffer> {
    this.#snapshot = new JournalSnapshotEncoder(this.#groups, this.#lastLsn, this.#nextRef)
    const bytes = await this.#snapshot.encode(new TimeSlice(this.#options.environment))
    this.#snapshot = null
    return bytes
  }

  /**
   * Writes the snapshot and an empty journal as `.tmp` files. Resolves to the open journal file, or null if
   * disk space or file descriptors are exhausted.
   */
  async #writeTemporaryFiles(snapshot: Buffer): Promise<OpenFile | null> {
    const { fileSystem, directory } = this.#options
    let file: OpenFile | null = null
    try {
      await writeFileAndSync(fileSystem, `${directory}/${JOURNAL_SNAPSHOT_NAME}.tmp`, snapshot)
      file = await fileSystem.open(`${directory}/${JOURNAL_NAME}.tmp`, 'append-or-create')
      await file.truncate(0)
      await writeFully(file, [Buffer.alloc(PREALLOCATE_BYTES)], 0)
      await file.sync()
      return file
    } catch (error) {
      await file?.close()
      if (!isResourceExhaustion(error)) throw error
      this.#compactAtBytes = this.#endPosition + this.#compactBytes / 8
      return null
    }
  }
}
