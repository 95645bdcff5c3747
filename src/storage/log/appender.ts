import { assert } from '../../base/assert.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { DirectoryHealth } from '../files/directory-health.ts'
import { hasInternalTopicPrefix } from '../files/file-names.ts'
import { type FileSystem, writeFully } from '../files/file-system.ts'
import { EXHAUSTION_RETRY_MS } from '../files/retry-on-exhaustion.ts'
import {
  asFatalError,
  asStorageError,
  isResourceExhaustion,
  isStorageError,
  type ResourceExhaustion,
  StorageError,
} from '../files/storage-error.ts'
import type { SyncQueue } from '../files/sync-queue.ts'
import type { JournalGroup } from '../journal/journal-record.ts'
import {
  CACHED_SYNC_MS,
  type WalAdmission,
  type WalAppend,
  type WalClient,
  type WriteAheadLog,
} from '../wal/write-ahead-log.ts'
import { FlushWaiters } from './flush-waiters.ts'
import type { Segment } from './segment.ts'
import type { SegmentFile } from './segment-file.ts'

/** A queued write of one batch. */
interface QueuedBatchWrite {
  /** The batch, or null if it has been written or the entry only creates the segment file. */
  buffer: Buffer | null
  readonly segment: Segment
  readonly position: number
  readonly endOffset: number
}

/** The log that an `Appender` writes to, and its callbacks. */
interface AppenderOptions {
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly health: DirectoryHealth
  readonly wal: WriteAheadLog
  readonly syncQueue: SyncQueue
  readonly group: JournalGroup
  /** The log's directory, which is fsynced after a segment file is created. */
  readonly directory: string
  readonly segment: Segment
  readonly endOffset: number
  isCachedMode(): boolean
  /** Returns whether any caller is waiting for batches to be written, as opposed to fsynced. */
  hasWriteWaiters(): boolean
  /**
   * Called during a roll, after segment `from` is fully written and fsynced, and before the file of `to` is
   * created.
   */
  onRoll(from: Segment, to: Segment): Promise<void>
  /** Called when the written or durable end offset advances, or when writes become blocked or unblocked. */
  onProgress(): void
}

/**
 * The limits of one vectored write: Linux's IOV_MAX, and a size below the 2 MiB at which the page cache uses
 * huge pages (bench/where-the-time-goes.md).
 */
const GROUP_BATCHES_MAX = 1024
const GROUP_BYTES_MAX = 1048576
/**
 * The smallest write that may start during an fsync. Less data waits for the fsync to finish and accumulates
 * into one write. A write below this size may use the write-ahead log, or be combined with its fsync.
 */
const OVERLAP_BYTES_MIN = 65536
/** In `cached` durability mode, a background fsync starts after this many bytes or after `CACHED_SYNC_MS`. */
const CACHED_SYNC_BYTES = 262144
/**
 * A segment is synced in the background when one to two times this many bytes are durable only in the write-ahead log.
 * Rounds queue behind a sync, so a checkpoint must not find megabytes to write.
 */
const LOGGED_SYNC_BYTES = 262144

/**
 * Writes one log's batches with group commit: batches queued while the disk is busy share one write and,
 * depending on the durability mode, one fsync. Callers must not modify a buffer until it is written.
 *
 * A small write is also passed to the `WriteAheadLog`, if that admits it. It is then durable without an fsync of its own,
 * as soon as both the write and the WAL's round have finished.
 *
 * Four end offsets track a batch after it leaves the queue. Each covers the batches below it:
 *
 * - `writtenEnd`: the write to the segment has finished. The batches survive a crash of the process, but not a power loss.
 * - `durableEnd`: the batches are written, and fsynced in the segment or in the WAL. `flush` waits for this offset.
 * - `#walAcceptedEnd`: the WAL has accepted a copy. These batches need no fsync of the segment to become durable.
 * - `#walDurableEnd`: the WAL has fsynced that copy.
 *
 * `durableEnd <= writtenEnd` and `#walDurableEnd <= #walAcceptedEnd` always hold. The two pairs have no fixed order: the
 * WAL's offsets lead if a round finishes before the segment write, and lag while writes bypass the WAL. A truncation, a failed
 * round or a full disk resets both to -1, so that the segment's own fsync covers whatever is not durable yet.
 *
 * An fsync raises `durableEnd` only to the `writtenEnd` at its start, because it may miss a later write. For a logged write,
 * whichever of `#writeGroup` and `onLogged` finishes last raises it.
 *
 * The order of steps is safe against a crash between any two of them:
 *
 * 1. The WAL gets a write only if all earlier bytes of the segment, and the file's name, are synced or in the WAL. A replay
 *    thus never leaves a hole. A write that the WAL delays does not reach the segment either, so the order holds.
 * 2. The round and the segment write run concurrently, and `durableEnd` waits for both. If only one survives, the batch was
 *    not acknowledged, so recovery may keep or drop it. A checksum reveals a torn round or batch. Waiting for the segment
 *    write means that a full disk cannot reject an acknowledged batch. If the round fails, the segment is synced instead.
 * 3. A checkpoint calls `syncLogged`, which waits for the segment write before its fsync. Only then is the WAL's copy dropped.
 * 4. A roll syncs the old segment and fences the WAL before it creates the next file. Only the last segment can thus be
 *    incomplete, and a replay never changes a sealed one.
 * 5. A truncation reuses offsets and positions. It increments `#generation`, so that I/O in flight acknowledges nothing.
 *    The fence follows a sync of the segment, and is durable in the journal before the file changes.
 *
 * If disk space or file descriptors run out, the file is truncated to the last complete batch, and the queued
 * writes are retried later. Any other error fails the data directory (see `DirectoryHealth`).
 */
export class Appender implements WalClient {
  /** The bytes fsynced since the log was opened. Read-only outside this class. */
  syncedBytes = 0
  /** The bytes appended but not yet written. Read-only outside this class. */
  queuedBytes = 0
  readonly isInternal: boolean
  readonly #options: AppenderOptions
  #queue: QueuedBatchWrite[] = []
  #head = 0
  #writtenEnd: number
  #durableEnd: number
  /** The segment that is being written. */
  #segment: Segment
  #writtenPosition: number
  /** The current segment's file, or null during a roll. */
  #file: SegmentFile | null
  #unsyncedBytes = 0
  #needsDirectorySync = false
  /** Incremented by each truncation, so that the results of I/O that was in flight are discarded. */
  #generation = 0
  /** The end offset of the writes that the WAL has accepted, and of those that it has made durable. */
  #walAcceptedEnd = -1
  #walDurableEnd = -1
  /** Incremented when the accepted writes no longer count, so that the WAL's results for them are discarded. */
  #walGeneration = 0
  /** The latest segment write that the WAL has accepted, or null if the segment was fsynced after it. */
  #loggedWrite: Promise<void> | null = null
  #loggedBytes = 0
  /** Whether the next small write waits for `onReady`. */
  #isDelayed = false
  #awaitedTurnCount = 0
  /** Whether the last write was small, and bypassed the WAL only because earlier ones had. */
  #wasUnsynced = false
  /** Runs one fsync at a time, because the kernel reports a write error to only one of them. */
  readonly #fileSyncs = new SerialQueue()
  #isWriting = false
  #isSyncing = false
  #pauseCount = 0
  #exhaustion: ResourceExhaustion | null = null
  #isClosed = false
  #syncTimer: Timer | null = null
  #probeTask: PeriodicTask | null = null
  readonly #operationWaiters: (() => void)[] = []
  #exhaustionWaiters: (() => void)[] = []
  readonly #flushWaiters = new FlushWaiters()

  constructor(options: AppenderOptions) {
    this.#options = options
    this.isInternal = hasInternalTopicPrefix(options.group.topic)
    this.#segment = options.segment
    this.#file = options.segment.file
    this.#writtenPosition = options.segment.byteLength
    this.#writtenEnd = options.endOffset
    this.#durableEnd = options.endOffset
  }

  get writtenEnd(): number {
    return this.#writtenEnd
  }

  get durableEnd(): number {
    return this.#durableEnd
  }

  /**
   * The exhausted resource (disk space or file descriptors) that blocks writes, or null if writes are not
   * blocked.
   */
  get exhaustion(): ResourceExhaustion | null {
    return this.#exhaustion
  }

  /** See `MonitoredLog.isInLine`. */
  get isInLine(): boolean {
    if (this.#awaitedTurnCount > 0) return true
    return this.#isDelayed && !(this.#isWriting || this.#isSyncing || this.#isWaitingForWal)
  }

  /** The segment that is being written. All earlier segments are fully written. */
  get segment(): Segment {
    return this.#segment
  }

  /** Returns how many bytes of `segment` have been written to its file. */
  writtenBytes(segment: Segment): number {
    if (segment === this.#segment) return this.#writtenPosition
    return segment.baseOffset < this.#segment.baseOffset ? segment.byteLength : 0
  }

  enqueue(buffer: Buffer, segment: Segment, position: number, endOffset: number): void {
    this.queuedBytes += buffer.length
    this.#push(buffer, segment, position, endOffset)
    this.#maybeStartIo()
  }

  /** Queues the creation of an empty segment's file. */
  enqueueSegment(segment: Segment): void {
    this.#push(null, segment, 0, segment.baseOffset)
    this.#maybeStartIo()
  }

  #push(buffer: Buffer | null, segment: Segment, position: number, endOffset: number): void {
    this.#queue.push({ buffer, segment, position, endOffset })
  }

  /** Resolves when all batches below `endOffset` are fsynced. Default: everything queued so far. */
  flush(endOffset: number = this.#lastQueuedEnd()): Promise<void> {
    const failure = this.#options.health.failure
    if (failure !== null) return Promise.reject(failure)
    if (this.#isFlushed(endOffset)) return Promise.resolve()
    if (this.#isClosed) return Promise.reject(this.#closedError())
    const flushed = this.#flushWaiters.add(endOffset)
    if (this.#isWaitingForWal) this.#options.wal.flush()
    this.#maybeStartIo()
    return flushed
  }

  #isFlushed(endOffset: number): boolean {
    return this.#durableEnd >= endOffset && this.#head === this.#queue.length && !this.#needsDirectorySync
  }

  #lastQueuedEnd(): number {
    return this.#queue.at(-1)?.endOffset ?? this.#writtenEnd
  }

  /**
   * Suspends writing and resolves when no write or fsync is in flight. Each call needs a matching `resume`.
   */
  async pause(): Promise<void> {
    this.#pauseCount++
    while (this.#isWriting || this.#isSyncing) await this.#waitForOperation()
  }

  #waitForOperation(): Promise<void> {
    return new Promise((resolve) => this.#operationWaiters.push(resolve))
  }

  resume(): void {
    assert(this.#pauseCount > 0, 'log writes were resumed more often than they were paused')
    this.#pauseCount--
    // A truncation may have dropped the batches that a `drain` waits for.
    this.#finishOperation()
  }

  /**
   * Lowers the end offset in memory: drops queued batches beyond `endOffset` and ignores the results of I/O
   * in flight.
   */
  truncateTo(endOffset: number): void {
    this.#generation++
    this.#discardWalResults()
    const remaining = this.#queue.slice(this.#head).filter((entry) => entry.endOffset <= endOffset)
    this.#queue = remaining
    this.#head = 0
    this.queuedBytes = remaining.reduce((sum, entry) => sum + (entry.buffer?.length ?? 0), 0)
    this.#writtenEnd = Math.min(this.#writtenEnd, endOffset)
    this.#durableEnd = Math.min(this.#durableEnd, endOffset)
    this.#flushWaiters.truncateTo(endOffset)
  }

  /** Resolves when all queued batches are written, or the log is closed or has failed. */
  async drain(): Promise<void> {
    while (this.#hasQueuedWrites) await this.#waitForOperation()
  }

  /**
   * Like `drain`, but resolves to false as soon as disk space or file descriptors run out, and to true
   * otherwise.
   */
  async drainUnlessFull(): Promise<boolean> {
    while (this.#hasQueuedWrites && this.#exhaustion === null) await this.#waitForOperation()
    return !this.#hasQueuedWrites
  }

  get #hasQueuedWrites(): boolean {
    return this.#head < this.#queue.length && !this.#isClosed && this.#options.health.failure === null
  }

  /**
   * Resolves to true when all queued batches are fsynced, or to false as soon as disk space or file
   * descriptors run out.
   */
  flushUnlessFull(): Promise<boolean> {
    if (this.#exhaustion !== null) return Promise.resolve(false)
    // Return early to avoid registering a waiter that nothing would remove.
    if (this.#isFlushed(this.#lastQueuedEnd()) && this.#options.health.failure === null)
      return Promise.resolve(true)
    const full = new Promise<boolean>((resolve) => this.#exhaustionWaiters.push(() => resolve(false)))
    return Promise.race([this.flush().then(() => true), full])
  }

  /**
   * Truncates the files of `segment`, the log's new last segment, to its in-memory size. The appender must be
   * drained and paused.
   */
  async truncateFiles(segment: Segment, endOffset: number): Promise<void> {
    assert(this.#pauseCount > 0 && !this.#isWriting && !this.#isSyncing, 'log truncated during a write')
    if (!segment.isOnDisk && segment !== this.#segment) {
      // The previous segment needs no truncation. A normal roll seals it before this segment's file is
      // created.
      this.#writtenEnd = endOffset
      return this.#push(null, segment, 0, endOffset)
    }
    if (segment.isOnDisk) {
      await segment.truncateFiles()
      await segment.file.sync()
      if (this.#needsDirectorySync) await this.#options.fileSystem.syncDirectory(this.#options.directory)
    }
    this.#resetPositions(segment, endOffset)
  }

  #resetPositions(segment: Segment, endOffset: number): void {
    this.#segment = segment
    this.#setCurrentFile(segment.file)
    this.#writtenPosition = segment.byteLength
    this.#writtenEnd = endOffset
    this.#durableEnd = endOffset
    this.#unsyncedBytes = 0
    this.#needsDirectorySync = false
    // No further write may come to end the flushes of the dropped batches.
    this.#resolveFlushes()
  }

  /**
   * Switches writing to segment `next`, and moves the current segment's queued batches there. `add` returns
   * each batch's new position. The appender must be paused.
   */
  redirectTo(next: Segment, add: (batch: Buffer) => number): void {
    this.#queue = this.#queue.slice(this.#head).map((entry) => {
      if (entry.segment !== this.#segment) return entry
      return { ...entry, segment: next, position: entry.buffer === null ? 0 : add(entry.buffer) }
    })
    this.#head = 0
    this.#segment = next
    this.#setCurrentFile(next.file)
    this.#writtenPosition = 0
  }

  /** Discards all queued writes and continues in the empty `segment`. The appender must be paused. */
  reset(segment: Segment): void {
    this.truncateTo(-1)
    this.#resetPositions(segment, segment.baseOffset)
  }

  /** Stops writing and drops the queued batches. Resolves when no I/O is in flight. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#options.health.clearExhaustion(this.#options.directory)
    this.#cancelTimers()
    for (const wake of this.#operationWaiters.splice(0)) wake()
    await this.pause()
    if (this.#loggedWrite !== null) await this.#inTurn(() => this.syncLogged())
    if (this.#flushWaiters.count > 0) this.#flushWaiters.rejectAll(this.#closedError())
  }

  #closedError(): StorageError {
    return new StorageError('io', this.#options.directory, 'the log was closed before the batch was written')
  }

  /** Rejects pending flushes and wakes all other waiters after the data directory has failed. */
  handleDirectoryFailure(error: StorageError): void {
    this.#cancelTimers()
    this.#flushWaiters.rejectAll(error)
    for (const wake of this.#operationWaiters.splice(0)) wake()
  }

  #cancelTimers(): void {
    this.#syncTimer?.cancel()
    this.#probeTask?.stop()
  }

  get #isStopped(): boolean {
    return this.#pauseCount > 0 || this.#isClosed || this.#options.health.failure !== null
  }

  /** Starts a write or an fsync if one is needed and none is running. */
  #maybeStartIo(): void {
    if (this.#file !== null) this.#file.isInUse = !this.#isIdle
    // On a full disk, a flush still syncs the batches that were written.
    const isSyncOnly =
      this.#exhaustion === 'no-space' && this.#flushWaiters.count > 0 && this.#durableEnd < this.#writtenEnd
    if (this.#isStopped || (this.#exhaustion !== null && !isSyncOnly)) return
    if (!isSyncOnly && !this.#isWriting && this.#head < this.#queue.length && this.#canWrite()) {
      this.#isWriting = true
      void this.#writeGroups()
    }
    if (!this.#isSyncing && !this.#isWriting && this.#shouldSync()) this.#startSync()
  }

  /** Sets the file to keep open while writes or fsyncs are pending, and releases the previous file. */
  #setCurrentFile(file: SegmentFile | null): void {
    if (this.#file !== null) this.#file.isInUse = false
    this.#file = file
    if (file !== null) file.isInUse = !this.#isIdle
  }

  /** Whether nothing remains to be written or fsynced, so that the file may be closed. */
  get #isIdle(): boolean {
    if (this.#loggedWrite !== null) return false
    if (this.#isClosed) return true
    if (this.#head < this.#queue.length || this.#isWriting || this.#isSyncing) return false
    return this.#durableEnd >= this.#writtenEnd && !this.#needsDirectorySync
  }

  #canWrite(): boolean {
    if (this.queuedBytes >= OVERLAP_BYTES_MIN) return true
    if (this.#isDelayed) return false
    if (!this.#options.isCachedMode()) return !this.#isSyncing && !this.#isWaitingForWal
    // A cached log that writes during every fsync would never return to the WAL, and slower fsyncs make that more likely.
    return !(this.#isSyncing && this.#wasUnsynced && this.#options.wal.isActive)
  }

  get #isWaitingForWal(): boolean {
    return this.#walAcceptedEnd > this.#durableEnd
  }

  /** Whether all written batches are durable, or will be without an fsync of the segment. */
  get #isCovered(): boolean {
    return Math.max(this.#durableEnd, this.#walAcceptedEnd) >= this.#writtenEnd && !this.#needsDirectorySync
  }

  #shouldSync(): boolean {
    if (this.#isCovered) return false
    if (!this.#options.isCachedMode() || this.#flushWaiters.count > 0) return true
    if (this.#unsyncedBytes >= CACHED_SYNC_BYTES) return true
    this.#syncTimer ??= this.#options.environment.setTimer(CACHED_SYNC_MS, () => {
      this.#syncTimer = null
      if (!this.#isStopped && !this.#isSyncing) this.#startSync()
    })
    return false
  }

  async #writeGroups(): Promise<void> {
    // Let the batches that are appended in the same tick join the first write.
    await Promise.resolve()
    try {
      while (!this.#isStopped && this.#head < this.#queue.length && this.#canWrite()) {
        const entry = this.#queue[this.#head]!
        if (entry.segment !== this.#segment || !entry.segment.isOnDisk)
          await this.#switchSegment(entry.segment)
        else if (entry.segment.file.shared === null) await entry.segment.file.use(async () => {})
        else await this.#writeGroup(entry.segment)
        if (!this.#isSyncing && this.#shouldSync()) this.#startSync()
      }
    } catch (error) {
      await this.#handleWriteError(asStorageError(error, this.#segment.logPath))
    }
    this.#isWriting = false
    this.#finishOperation()
  }

  /**
   * Seals the current segment and creates the file of `next`. Both steps become durable before any batch in
   * `next` does.
   */
  async #switchSegment(next: Segment): Promise<void> {
    const generation = this.#generation
    if (next !== this.#segment) {
      while (this.#isSyncing) await this.#waitForOperation()
      const isSealed = await this.#inTurn(async () => {
        await this.#sync()
        if (generation !== this.#generation || this.#isStopped) return false
        await this.#options.onRoll(this.#segment, next)
        return true
      })
      if (!isSealed) return
      this.#setCurrentFile(null)
    }
    await next.file.use(async () => {})
    // Set this even after a concurrent truncation: the file now exists and may be used later.
    this.#needsDirectorySync = true
    if (generation !== this.#generation) return
    this.#segment = next
    this.#setCurrentFile(next.file)
    this.#writtenPosition = 0
    while (this.#head < this.#queue.length && this.#queue[this.#head]!.buffer === null) this.#head++
    this.#shrinkQueue()
  }

  /** Runs syncs that many logs can need at the same moment. Internal logs are few, and must not wait for the others. */
  #inTurn<T>(task: () => Promise<T>): Promise<T> {
    if (this.isInternal) return task()
    this.#awaitedTurnCount++
    return this.#options.syncQueue.run(() => {
      this.#awaitedTurnCount--
      return task()
    })
  }

  async #writeGroup(segment: Segment): Promise<void> {
    const buffers: Buffer[] = []
    let bytes = 0
    let index = this.#head
    let endOffset = this.#writtenEnd
    for (; index < this.#queue.length && buffers.length < GROUP_BATCHES_MAX; index++) {
      const entry = this.#queue[index]!
      if (entry.segment !== segment) break
      if (entry.buffer === null) continue
      if (bytes > 0 && bytes + entry.buffer.length > GROUP_BYTES_MAX) break
      assert(entry.position === this.#writtenPosition + bytes, 'batches must be written contiguously')
      buffers.push(entry.buffer)
      bytes += entry.buffer.length
      endOffset = entry.endOffset
    }
    const generation = this.#generation
    const admission = bytes === 0 ? 'declined' : this.#requestAdmission()
    this.#isDelayed ||= admission === 'delayed'
    if (admission === 'delayed') return
    const isLogged = admission === 'accepted'
    if (isLogged) this.#appendToWal(buffers, bytes, endOffset)
    const isSynced = !isLogged && this.#shouldSyncOnWrite(bytes)
    const write = segment.file.use((file) => writeFully(file, buffers, this.#writtenPosition, isSynced))
    if (isLogged) this.#trackLogged(write, bytes)
    await write
    // A truncation repeats a part of this write with a new key stream. If that is torn, no valid batch must follow it.
    if (generation !== this.#generation && this.#options.fileSystem.cipher !== undefined)
      await segment.file.use((file) => file.truncate(this.#writtenPosition))
    if (generation !== this.#generation) return
    // Drop the written buffers now, so that a long queue does not retain their request frames.
    for (let writtenIndex = this.#head; writtenIndex < index; writtenIndex++)
      this.#queue[writtenIndex]!.buffer = null
    this.#head = index
    this.#shrinkQueue()
    this.queuedBytes -= bytes
    this.#writtenPosition += bytes
    this.#writtenEnd = endOffset
    if (isSynced || this.#walDurableEnd >= endOffset) this.#durableEnd = endOffset
    if (isSynced || isLogged) this.syncedBytes += bytes
    else this.#unsyncedBytes += bytes
    this.#options.onProgress()
    this.#resolveFlushes()
  }

  /** Returns whether the next write uses the write-ahead log. A replay must find all earlier bytes. */
  #requestAdmission(): WalAdmission {
    const { wal, fileSystem } = this.#options
    const isLarge = this.queuedBytes >= OVERLAP_BYTES_MIN
    // The first write also stores the encryption header. If that were torn, a replay could not restore it.
    const hasHeader = this.#writtenPosition > 0 || fileSystem.cipher === undefined
    this.#wasUnsynced = !isLarge && !(hasHeader && this.#isCovered)
    return wal.admit(this, isLarge ? 'large' : this.#wasUnsynced ? 'unsynced' : null)
  }

  #appendToWal(buffers: readonly Buffer[], bytes: number, endOffset: number): void {
    const { wal, group } = this.#options
    const { baseOffset } = this.#segment
    const append = {
      client: this,
      generation: this.#walGeneration,
      ref: group.ref,
      topicId: group.topicId,
      partition: group.partition,
      epoch: group.walEpoch,
      baseOffset,
      endOffset,
      position: this.#writtenPosition,
    }
    wal.append(append, buffers, bytes, !this.#options.isCachedMode() || this.#flushWaiters.count > 0)
    this.#walAcceptedEnd = endOffset
  }

  onReady(): void {
    this.#isDelayed = false
    this.#maybeStartIo()
  }

  #trackLogged(write: Promise<void>, bytes: number): void {
    this.#loggedWrite = write
    const bytesBefore = this.#loggedBytes
    this.#loggedBytes += bytes
    // Partitions with equal traffic must not all sync at once.
    const bytesMax = LOGGED_SYNC_BYTES * (1 + (this.#options.group.ref % 8) / 8)
    if (bytesBefore < bytesMax && this.#loggedBytes >= bytesMax) void this.#inTurn(() => this.syncLogged())
  }

  onLogged({ generation, endOffset }: WalAppend, isDurable: boolean): void {
    if (generation !== this.#walGeneration || this.#isClosed) return
    if (isDurable) this.#walDurableEnd = endOffset
    else this.#discardWalResults()
    if (isDurable && this.#durableEnd < endOffset && endOffset <= this.#writtenEnd) {
      this.#durableEnd = endOffset
      this.#options.onProgress()
      this.#resolveFlushes()
    }
    this.#maybeStartIo()
  }

  #discardWalResults(): void {
    this.#walGeneration++
    this.#walAcceptedEnd = -1
    this.#walDurableEnd = -1
  }

  /** See `WalClient.syncLogged`. Writes continue meanwhile. */
  async syncLogged(): Promise<void> {
    if (this.#loggedWrite === null) return
    await this.#fileSyncs.run(async () => {
      if (this.#loggedWrite !== null) await this.#syncFile(this.#segment)
    })
    if (this.#file !== null) this.#file.isInUse = !this.#isIdle
  }

  /** Fails the data directory on any error but EMFILE, which it throws. Run it in `#fileSyncs`. */
  async #syncFile(segment: Segment, shouldSyncDirectory = false): Promise<void> {
    const { health, fileSystem, directory } = this.#options
    const write = this.#loggedWrite
    this.#loggedBytes = 0
    // The writer handles the error.
    await write?.catch(() => {})
    if (health.failure !== null) return
    try {
      await segment.file.sync()
      if (this.#loggedWrite === write) this.#loggedWrite = null
      if (shouldSyncDirectory) await fileSystem.syncDirectory(directory)
    } catch (error) {
      // Without a file descriptor, the fsync was never attempted. ENOSPC from fsync may mean lost data, like
      // any other error.
      if (isStorageError(error, 'no-descriptors') && (write === null || shouldSyncDirectory)) throw error
      health.fail(asFatalError(error, segment.logPath))
    }
  }

  /**
   * Returns whether to write and fsync in one call. That applies to a small write with no unsynced data
   * before it.
   */
  #shouldSyncOnWrite(bytes: number): boolean {
    const isFullySynced =
      this.#durableEnd === this.#writtenEnd && !this.#isSyncing && !this.#needsDirectorySync
    return (
      isFullySynced &&
      this.#loggedWrite === null &&
      bytes < OVERLAP_BYTES_MIN &&
      !this.#options.isCachedMode() &&
      !this.#options.hasWriteWaiters()
    )
  }

  #shrinkQueue(): void {
    if (this.#head === this.#queue.length) {
      this.#queue = []
      this.#head = 0
    } else if (this.#head > 4096 && this.#head * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head)
      this.#head = 0
    }
  }

  #startSync(): void {
    this.#isSyncing = true
    this.#syncTimer?.cancel()
    this.#syncTimer = null
    void this.#runSync()
  }

  async #runSync(): Promise<void> {
    try {
      do await (this.#needsDirectorySync ? this.#inTurn(() => this.#sync()) : this.#sync())
      while (!this.#isStopped && !this.#isWriting && this.#head === this.#queue.length && this.#shouldSync())
    } catch (error) {
      if (isResourceExhaustion(error)) this.#blockWrites(error.kind)
      else this.#options.health.fail(asStorageError(error, this.#segment.logPath))
    }
    this.#isSyncing = false
    this.#finishOperation()
  }

  /** Fsyncs everything written so far. A failed fsync must not be retried, so it fails the data directory. */
  async #sync(): Promise<void> {
    const segment = this.#segment
    if (!segment.isOnDisk) return
    const generation = this.#generation
    const endOffset = this.#writtenEnd
    const needsDirectorySync = this.#needsDirectorySync
    const bytes = this.#unsyncedBytes
    await this.#fileSyncs.run(() => this.#syncFile(segment, needsDirectorySync))
    if (generation !== this.#generation || this.#options.health.failure !== null) return
    if (needsDirectorySync && segment === this.#segment) this.#needsDirectorySync = false
    this.#unsyncedBytes -= bytes
    this.syncedBytes += bytes
    // A combined write and fsync may have advanced the durable end in the meantime.
    if (this.#durableEnd >= endOffset) return this.#resolveFlushes()
    this.#durableEnd = endOffset
    this.#options.onProgress()
    this.#resolveFlushes()
  }

  #resolveFlushes(): void {
    if (this.#flushWaiters.resolveUpTo(this.#durableEnd)) this.#exhaustionWaiters = []
  }

  #finishOperation(): void {
    for (const wake of this.#operationWaiters.splice(0)) wake()
    this.#maybeStartIo()
  }

  async #handleWriteError(error: StorageError): Promise<void> {
    if (!isResourceExhaustion(error)) {
      this.#options.health.fail(error)
      return
    }
    const segment = this.#segment
    if (this.#options.wal.covers(this) || this.#isWaitingForWal) {
      // The WAL may have the failed write. A replay of it would need disk space.
      this.#discardWalResults()
      await this.syncLogged()
      void this.#options.wal.purge()
    }
    try {
      const position = this.#writtenPosition
      if (segment.isOnDisk && segment.file.shared !== null)
        await segment.file.use((file) => file.truncate(position))
    } catch (cause) {
      this.#options.health.fail(asStorageError(cause, segment.logPath))
      return
    }
    this.#blockWrites(error.kind)
  }

  #blockWrites(exhaustion: ResourceExhaustion): void {
    this.#exhaustion = exhaustion
    for (const notify of this.#exhaustionWaiters.splice(0)) notify()
    this.#options.health.reportExhaustion(this.#options.directory, exhaustion)
    this.#options.onProgress()
    this.#probeTask ??= new PeriodicTask(this.#options.environment, EXHAUSTION_RETRY_MS, () => this.#probe())
    this.#probeTask.start()
  }

  /** Checks the free disk space, and resumes writing if the queued batches fit. */
  async #probe(): Promise<void> {
    const { fileSystem, health, directory } = this.#options
    const freeBytes = await fileSystem.freeBytes(directory).catch((error: unknown) => {
      health.fail(asStorageError(error, directory))
      return 0
    })
    if (this.#isClosed || health.failure !== null) return this.#cancelTimers()
    if (freeBytes <= this.queuedBytes && this.#exhaustion === 'no-space') return
    this.#probeTask!.stop()
    this.#exhaustion = null
    health.clearExhaustion(directory)
    this.#options.onProgress()
    this.#maybeStartIo()
  }
}
