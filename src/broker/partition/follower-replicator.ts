import { AssertionError } from '../../base/assert.ts'
import { BufferPool } from '../../base/buffer-pool.ts'
import { readByteSource } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import { findValidBatchPrefix } from '../../protocol/record-batch-prefix.ts'
import { entriesByteLength } from '../../raft/log-matching.ts'
import type { BatchesEntry, RaftEntry, RaftMessage } from '../../raft/messages.ts'
import { comparePositions, type LogPosition } from '../../raft/model/log-position.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { RaftGroup } from '../../raft/raft-group.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { Log, LogReadResult } from '../../storage/log/log.ts'
import { FollowerCatchUp, type ReplicationThrottle } from './replication-throttle.ts'
import type { SendWindow } from './send-window.ts'

/** The maximum size of the batches in one append message, unless a single batch is larger. */
const MESSAGE_BYTES_MAX = 1024 * 1024
/**
 * The number of term marks (Raft entries without records) after which an append message ends. The message
 * continues if needed, until it ends with a mark that no replica drops.
 */
const MESSAGE_MARKS_MAX = 16
/** The delay before a failed log read is retried. */
const RETRY_MS = 1000

/**
 * The size limit of the pool of log read buffers. A buffer is reused once it has been sent to all its
 * followers.
 */
const POOLED_BYTES_MAX = 16 * 1024 * 1024
const pool = new BufferPool(POOLED_BYTES_MAX)

/** The parts of a replica that `FollowerReplicator` uses. */
export interface ReplicatorOptions {
  readonly log: Log
  readonly environment: Environment
  readonly network: {
    readonly throttle: ReplicationThrottle | null
    isReachable(replica: ReplicaId): boolean
    sendWindowOf(replica: ReplicaId): SendWindow | null
  }
  /** Called when reading the log for a follower fails. The read is retried. */
  onReadError(error: unknown): void
  /** Returns whether replication to a follower can be throttled without delaying commits. */
  canThrottle(follower: ReplicaId): boolean
}

/**
 * One read of the leader's log, shared by all followers that need the same entries next. The buffer is
 * reference-counted.
 */
class SharedRead {
  readonly followers: ReplicaId[] = []
  /** The send windows of the followers. Each counts `estimatedBytes` until the read has ended. */
  readonly #windows: SendWindow[] = []
  readonly #estimatedBytes: number
  readonly next: LogPosition
  /** The leader's term when the read started. */
  readonly term: number
  /** The log's count of tombstone purges by compaction when the read started. */
  readonly purgeCount: number
  entries: readonly RaftEntry[] = []
  #memory: Buffer | null = null
  #referenceCount = 1

  constructor(next: LogPosition, term: number, purgeCount: number, estimatedBytes: number) {
    this.#estimatedBytes = estimatedBytes
    this.purgeCount = purgeCount
    this.next = next
    this.term = term
  }

  addFollower(follower: ReplicaId, window: SendWindow | null): void {
    this.followers.push(follower)
    if (window === null) return
    window.reserve(this.#estimatedBytes)
    this.#windows.push(window)
  }

  releaseWindows(): void {
    for (const window of this.#windows) window.release(this.#estimatedBytes)
  }

  readonly allocate = (byteLength: number): Buffer => {
    this.#memory = pool.acquire(byteLength)
    return this.#memory.subarray(0, byteLength)
  }

  /**
   * Adds a reference to the pooled buffer. Returns the function that releases it, or null if the read has no
   * pooled buffer.
   */
  retain(): (() => void) | null {
    if (this.#memory === null) return null
    this.#referenceCount++
    return this.release
  }

  readonly release = (): void => {
    if (--this.#referenceCount === 0 && this.#memory !== null) pool.release(this.#memory)
  }
}

/**
 * Sends followers the entries that they are missing, up to the written end of the leader's log. Corrupt
 * batches are never sent: a follower that needs them waits until they are repaired.
 */
export class FollowerReplicator {
  readonly #log: Log
  readonly #options: ReplicatorOptions
  readonly #call: (send: (group: RaftGroup) => void) => void
  /** The followers with a disk read in progress or awaiting a retry in the current term. */
  readonly #reading = new Set<ReplicaId>()
  /** The throttling state of the lagging followers that commits do not depend on. */
  readonly #catchUps = new Map<ReplicaId, FollowerCatchUp>()
  #term = -1
  /** The log read whose entries are being sent to followers. */
  #sending: SharedRead | null = null

  /**
   * Creates the sender of a leader's log entries to its followers.
   * @param call Runs a function on the Raft group and processes the group's output.
   */
  constructor(options: ReplicatorOptions, call: (send: (group: RaftGroup) => void) => void) {
    this.#log = options.log
    this.#options = options
    this.#call = call
  }

  /** Sends each follower its next entries, as far as flow control, the throttle and its send window allow. */
  send(group: RaftGroup): void {
    if (group.term !== this.#term) {
      // The log may have been truncated since the last term, so reads in progress are stale.
      this.#term = group.term
      this.#reading.clear()
      for (const follower of this.#catchUps.keys()) this.#endCatchUp(follower)
    }
    // After a step-down, a deletion or a cancelled reassignment, the throttle must not retain this partition.
    if (this.#catchUps.size > 0)
      for (const follower of this.#catchUps.keys())
        if (!group.followers.includes(follower)) this.#endCatchUp(follower)
    let read: SharedRead | null = null
    for (const follower of group.followers) {
      if (this.#reading.has(follower)) continue
      const next = group.nextFor(follower)
      if (next === null || !this.#canSendNow(group, follower, next)) continue
      const window = this.#options.network.sendWindowOf(follower)
      const estimatedBytes = this.#estimateMessageBytes(next)
      if (window?.admits(estimatedBytes, this.#resume) === false) continue
      if (read !== null && comparePositions(read.next, next) === 0) {
        this.#reading.add(follower)
        read.addFollower(follower, window)
        continue
      }
      const newRead = new SharedRead(next, group.term, this.#log.batches.purgeCount, estimatedBytes)
      const entries = this.#entriesAfter(next, newRead.allocate)
      if (!(entries instanceof Promise)) {
        this.#sendEntries(group, follower, next, entries)
        continue
      }
      read = newRead
      this.#reading.add(follower)
      read.addFollower(follower, window)
      void entries
        .then(
          (found) => this.#sendRead(newRead, found),
          (error: unknown) => this.#retry(newRead, error),
        )
        .then(() => newRead.releaseWindows())
    }
  }

  /**
   * Returns whether a follower may be sent the entries after `next` now. A lagging follower is throttled if
   * the others form a quorum without it.
   */
  #canSendNow(group: RaftGroup, follower: ReplicaId, next: LogPosition): boolean {
    const { throttle } = this.#options.network
    if (throttle === null) return true
    const isBehind = next.offset < group.commit.offset
    if (!isBehind && this.#catchUps.size === 0) return true
    const catchUp = this.#catchUps.get(follower)
    const { sizeBytes, topicId, partition } = this.#log
    if (!isBehind) {
      catchUp?.updateLogSize(sizeBytes)
      if (catchUp !== undefined) throttle.release(catchUp)
      return true
    }
    if (!this.#options.canThrottle(follower)) {
      this.#endCatchUp(follower)
      return true
    }
    // A replica on a replaced disk stays a voter until its successor has caught up, and must not delay that.
    if (!this.#options.network.isReachable(follower)) {
      this.#endCatchUp(follower)
      return false
    }
    if (catchUp?.sentOffset === next.offset) throttle.requeue(catchUp)
    const activeCatchUp =
      catchUp ??
      new FollowerCatchUp({ topicId, partition, follower }, sizeBytes, () => {
        if (this.#catchUps.get(follower) === activeCatchUp) this.#resume()
      })
    if (catchUp === undefined) this.#catchUps.set(follower, activeCatchUp)
    activeCatchUp.updateLogSize(sizeBytes)
    return throttle.tryAcquire(activeCatchUp, this.#estimateMessageBytes(next))
  }

  /** Estimates the size of the message that starts at `next`, from the log's average bytes per offset. */
  #estimateMessageBytes(next: LogPosition): number {
    const { startOffset, endOffset, sizeBytes } = this.#log
    const lagBytes = (sizeBytes * (endOffset - next.offset)) / Math.max(1, endOffset - startOffset)
    return Math.min(Math.ceil(lagBytes), MESSAGE_BYTES_MAX)
  }

  readonly #resume = (): void => {
    const rejection = this.#log.appendRejection()
    if (rejection !== 'closed' && rejection !== 'failed') this.#call(() => {})
  }

  #endCatchUp(follower: ReplicaId): void {
    const catchUp = this.#catchUps.get(follower)
    this.#catchUps.delete(follower)
    if (catchUp !== undefined) this.#options.network.throttle?.release(catchUp)
  }

  /**
   * Retains the pooled buffer of an outgoing message. Returns the function that releases it, or null if the
   * message has no pooled buffer.
   */
  retain(message: RaftMessage): (() => void) | null {
    const sending = this.#sending
    return sending !== null && message.type === 'append' && message.entries === sending.entries
      ? sending.retain()
      : null
  }

  #sendRead(read: SharedRead, entries: readonly RaftEntry[]): void {
    if (read.term !== this.#term) {
      read.release()
      return
    }
    for (const follower of read.followers) this.#reading.delete(follower)
    read.entries = entries
    this.#sending = read
    this.#call((group) => {
      // Batches from before a purge must not be sent with the new purge count. They are read again.
      if (read.purgeCount !== this.#log.batches.purgeCount) return
      for (const follower of read.followers) this.#sendEntries(group, follower, read.next, entries)
    })
    this.#sending = null
    read.release()
  }

  /**
   * Reports a failed log read and retries after a delay. By then the disk may have recovered, or another
   * broker may be the leader.
   */
  #retry({ followers, term }: SharedRead, error: unknown): void {
    if (error instanceof AssertionError) throw error
    if (term !== this.#term) return
    this.#options.onReadError(error)
    this.#options.environment.setTimer(RETRY_MS, () => {
      if (term !== this.#term) return
      for (const follower of followers) this.#reading.delete(follower)
      this.#call(() => {})
    })
  }

  /**
   * Sends entries to a follower. An empty append probes the follower's position, and is sent only at the end
   * of the log. Before the end, more entries follow as soon as they are written.
   */
  #sendEntries(
    group: RaftGroup,
    follower: ReplicaId,
    next: LogPosition,
    entries: readonly RaftEntry[],
  ): void {
    if (entries.length === 0 && comparePositions(next, this.#log.replica.position()) < 0) return
    const catchUp = this.#catchUps.get(follower)
    if (catchUp !== undefined) {
      catchUp.sentOffset = next.offset
      this.#options.network.throttle?.recordSent(catchUp, entriesByteLength(entries))
    }
    group.sendEntries(follower, next, entries)
  }

  /**
   * Returns the Raft entries directly after `position`: those that start a term or change the voters,
   * followed by record batches of one term. Rejects if those batches are corrupt.
   */
  #entriesAfter(
    position: LogPosition,
    allocate: (byteLength: number) => Buffer,
  ): RaftEntry[] | Promise<RaftEntry[]> {
    const { marks, endOffset, writtenEndOffset, corruptRanges } = this.#log
    const { offset } = position
    const entries: RaftEntry[] = []
    let index = marks.find(position.term, position.minor)
    while (marks.endOffsetOf(index, endOffset) === offset && index + 1 < marks.count) {
      if (entries.length >= MESSAGE_MARKS_MAX && !marks.isEmptyTerm(index)) return entries
      entries.push({ type: 'mark', mark: marks.at(++index) })
    }
    const intactEnd = corruptRanges.readableEndOffset(offset)
    const limit = Math.min(marks.endOffsetOf(index, endOffset), writtenEndOffset, intactEnd)
    if (offset >= limit) return intactEnd > offset ? entries : this.#rejectAsCorrupt(offset)
    const range = { from: offset, to: limit, epoch: marks.at(index).term }
    const read = this.#log.readForReplica(offset, MESSAGE_BYTES_MAX, limit)
    if (read instanceof Promise)
      return read.then((found) => this.#withBatches(entries, range, found, allocate))
    return this.#withBatches(entries, range, read, allocate)
  }

  /**
   * Appends the batches of a log read to `entries`. An empty read means that compaction has removed every
   * batch in the range.
   */
  #withBatches(
    entries: RaftEntry[],
    range: TermRange,
    read: LogReadResult,
    allocate: (byteLength: number) => Buffer,
  ): RaftEntry[] | Promise<RaftEntry[]> {
    // The log start offset has advanced past the range.
    if ('outOfRange' in read) return entries
    const { from } = range
    const to = read.source.byteLength === 0 ? range.to : read.endOffset
    const isInMemory = Buffer.isBuffer(read.source.parts[0])
    // Data that is not fsynced yet comes unchanged from the page cache, and needs no check.
    const needsCrcCheck = !isInMemory && from < this.#log.durableEndOffset
    const bytes = readByteSource(read.source, isInMemory ? undefined : allocate)
    const add = (found: Buffer): RaftEntry[] | Promise<RaftEntry[]> => {
      const batches: BatchesEntry = { type: 'batches', from, to, bytes: found }
      const intact = needsCrcCheck ? intactPrefix(batches, range.epoch) : batches
      if (intact === null) return this.#rejectAsCorrupt(from)
      entries.push(intact)
      return entries
    }
    return bytes instanceof Promise ? bytes.then(add) : add(bytes)
  }

  #rejectAsCorrupt(offset: number): Promise<never> {
    const message = `cannot replicate to a follower: records starting at offset ${offset} are corrupt`
    return Promise.reject(new StorageError('corrupt', this.#log.segmentPathOf(offset), message))
  }
}

/** A range of offsets within one Raft term, from `from` (inclusive) to `to` (exclusive). */
interface TermRange {
  readonly from: number
  readonly to: number
  readonly epoch: number
}

/** Returns the batches before the first corrupt batch, or null if the first batch is corrupt. */
function intactPrefix(batches: BatchesEntry, epoch: number): BatchesEntry | null {
  const { from, to, bytes } = batches
  const { position, endOffset } = findValidBatchPrefix(bytes, 0, bytes.length, { from, to, epoch })
  if (position === bytes.length) return batches
  return position === 0 ? null : { type: 'batches', from, to: endOffset, bytes: bytes.subarray(0, position) }
}
