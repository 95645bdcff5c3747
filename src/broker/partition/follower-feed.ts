import { AssertionError } from '../../base/assert.ts'
import { BufferPool } from '../../base/buffer-pool.ts'
import { bytesOf } from '../../base/byte-source.ts'
import type { Environment } from '../../base/environment.ts'
import { comparePositions, type LogPosition } from '../../base/log-position.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { wholeBatchesIn } from '../../protocol/record-batch-run.ts'
import type { RaftGroup } from '../../raft/group.ts'
import type { BatchesEntry, Entry, Message } from '../../raft/messages.ts'
import { bytesOf as entriesBytes } from '../../raft/walk.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { Log, LogRead } from '../../storage/log/log.ts'
import { Copy, type CopyPace } from './copy-pace.ts'

/** The most bytes in one message, but for one batch that is larger. */
const MESSAGE_BYTES_MAX = 1024 * 1024
/** A message ends after this many marks, or as soon after as it can end with a mark that no replica drops. */
const MESSAGE_MARKS_MAX = 16
/** A read of the log that has failed is tried again so much later. */
const RETRY_MS = 1000

/** The memory of what was read of the logs, and has been sent to all who were to have it. */
const POOLED_BYTES_MAX = 16 * 1024 * 1024
const pool = new BufferPool(POOLED_BYTES_MAX)

/** See ReplicaNetwork. */
interface FeedNetwork {
  readonly pace: CopyPace | null
  isReached(replica: ReplicaId): boolean
}

/** Entries that were read for all followers that are to be sent them next, which many are at a time. */
class SharedRead {
  readonly followers: ReplicaId[] = []
  readonly next: LogPosition
  /** The term that is led while it is read. */
  readonly term: number
  /** The log's purge count when the read started. */
  readonly purgeCount: number
  entries: readonly Entry[] = []
  #memory: Buffer | null = null
  #userCount = 1

  constructor(next: LogPosition, term: number, purgeCount: number) {
    this.purgeCount = purgeCount
    this.next = next
    this.term = term
  }

  readonly allocate = (byteLength: number): Buffer => {
    this.#memory = pool.take(byteLength)
    return this.#memory.subarray(0, byteLength)
  }

  /** Returns what one more user is to call when it is done. */
  lend(): (() => void) | null {
    if (this.#memory === null) return null
    this.#userCount++
    return this.release
  }

  readonly release = (): void => {
    if (--this.#userCount === 0 && this.#memory !== null) pool.give(this.#memory)
  }
}

/**
 * Sends followers what they lack of their leader's log, as far as it is written. What the disk has changed is never sent: whoever needs
 * it waits until it has been brought back.
 */
export class FollowerFeed {
  readonly #log: Log
  readonly #environment: Environment
  readonly #readFailed: (error: unknown) => void
  readonly #network: FeedNetwork
  readonly #mayWait: (follower: ReplicaId) => boolean
  readonly #call: (send: (group: RaftGroup) => void) => void
  /** Followers for whom a file is being read, or is to be read again, in the term that is led. */
  readonly #reading = new Set<ReplicaId>()
  /** Followers that lag behind, as long as nobody waits for what they lack. */
  readonly #copies = new Map<ReplicaId, Copy>()
  #term = -1
  /** The read whose entries are being sent. */
  #sending: SharedRead | null = null

  /** `call` has the core called, and what it wants done. */
  constructor(
    options: {
      readonly log: Log
      readonly environment: Environment
      readonly readFailed: (error: unknown) => void
      readonly network: FeedNetwork
      /** Whether nobody waits for what a follower lacks. */
      readonly mayWait: (follower: ReplicaId) => boolean
    },
    call: (send: (group: RaftGroup) => void) => void,
  ) {
    this.#log = options.log
    this.#environment = options.environment
    this.#readFailed = options.readFailed
    this.#network = options.network
    this.#mayWait = options.mayWait
    this.#call = call
  }

  /** Sends each follower what may be sent to it now. */
  send(group: RaftGroup): void {
    if (group.term !== this.#term) {
      // The log may have been cut since: what is still being read is not of this one.
      this.#term = group.term
      this.#reading.clear()
      for (const follower of this.#copies.keys()) this.#endCopy(follower)
    }
    // After a step-down, a deletion or a cancelled reassignment, the throttle must not retain this partition.
    if (this.#copies.size > 0)
      for (const follower of this.#copies.keys())
        if (!group.followers.includes(follower)) this.#endCopy(follower)
    let read: SharedRead | null = null
    for (const follower of group.followers) {
      if (this.#reading.has(follower)) continue
      const next = group.nextFor(follower)
      if (next === null || !this.#isInTurn(group, follower, next)) continue
      if (read !== null && comparePositions(read.next, next) === 0) {
        this.#reading.add(follower)
        read.followers.push(follower)
        continue
      }
      const other = new SharedRead(next, group.term, this.#log.batches.purgeCount)
      const entries = this.#entriesBehind(next, other.allocate)
      if (!(entries instanceof Promise)) {
        this.#sendEntries(group, follower, next, entries)
        continue
      }
      read = other
      this.#reading.add(follower)
      read.followers.push(follower)
      entries.then(
        (found) => this.#sendRead(other, found),
        (error: unknown) => this.#retry(other, error),
      )
    }
  }

  /** Whether a follower may be sent what lies behind `next` now. Who lags behind, while others decide without it, is sent it at the pace of copies. */
  #isInTurn(group: RaftGroup, follower: ReplicaId, next: LogPosition): boolean {
    const { pace } = this.#network
    if (pace === null) return true
    const isBehind = next.offset < group.commit.offset
    if (!isBehind && this.#copies.size === 0) return true
    const copy = this.#copies.get(follower)
    const { startOffset, endOffset, sizeBytes, topicId, partition } = this.#log
    if (!isBehind) {
      copy?.grewTo(sizeBytes)
      if (copy !== undefined) pace.end(copy)
      return true
    }
    if (!this.#mayWait(follower)) {
      if (copy !== undefined) this.#endCopy(follower)
      return true
    }
    // A replica on a replaced disk stays a voter until its successor has caught up, and must not delay that.
    if (!this.#network.isReached(follower)) {
      if (copy !== undefined) this.#endCopy(follower)
      return false
    }
    if (copy?.sentOffset === next.offset) pace.requeue(copy)
    const begun =
      copy ?? new Copy({ topicId, partition, follower }, sizeBytes, () => this.#goOn(follower, begun))
    if (copy === undefined) this.#copies.set(follower, begun)
    begun.grewTo(sizeBytes)
    const lackedBytes = (sizeBytes * (endOffset - next.offset)) / Math.max(1, endOffset - startOffset)
    return pace.mayGoOn(begun, Math.min(lackedBytes, MESSAGE_BYTES_MAX))
  }

  #goOn(follower: ReplicaId, copy: Copy): void {
    const refusal = this.#log.refusal()
    if (refusal === 'closed' || refusal === 'failed') return
    if (this.#copies.get(follower) === copy) this.#call(() => {})
  }

  #endCopy(follower: ReplicaId): void {
    const copy = this.#copies.get(follower)
    this.#copies.delete(follower)
    if (copy !== undefined) this.#network.pace?.end(copy)
  }

  /** The release of the bytes of a message that is about to leave; null where nobody waits for them. */
  lend(message: Message): (() => void) | null {
    const sending = this.#sending
    return sending !== null && message.type === 'append' && message.entries === sending.entries
      ? sending.lend()
      : null
  }

  #sendRead(read: SharedRead, entries: readonly Entry[]): void {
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

  /** The followers wait for a while: what the disk did not give now it may give then, or another broker leads. */
  #retry({ followers, term }: SharedRead, error: unknown): void {
    if (error instanceof AssertionError) throw error
    if (term !== this.#term) return
    this.#readFailed(error)
    this.#environment.setTimer(RETRY_MS, () => {
      if (term !== this.#term) return
      for (const follower of followers) this.#reading.delete(follower)
      this.#call(() => {})
    })
  }

  /**
   * Sends entries; without any, which asks a follower how far it is, only at the end of the log: before that there are entries to
   * come, as soon as they are written.
   */
  #sendEntries(group: RaftGroup, follower: ReplicaId, next: LogPosition, entries: readonly Entry[]): void {
    if (entries.length === 0 && comparePositions(next, this.#log.replica.position()) < 0) return
    const copy = this.#copies.get(follower)
    if (copy !== undefined) {
      copy.sentOffset = next.offset
      this.#network.pace?.sent(copy, entriesBytes(entries))
    }
    group.sendEntries(follower, next, entries)
  }

  /** The marks right behind `position`, then batches of one term. Rejects where those are damaged. */
  #entriesBehind(
    position: LogPosition,
    allocate: (byteLength: number) => Buffer,
  ): Entry[] | Promise<Entry[]> {
    const { marks, endOffset, writtenEndOffset, corruptions } = this.#log
    const { offset } = position
    const entries: Entry[] = []
    let index = marks.find(position.term, position.minor)
    while (marks.spanEnd(index, endOffset) === offset && index + 1 < marks.count) {
      if (entries.length >= MESSAGE_MARKS_MAX && !marks.isEmptyTerm(index)) return entries
      entries.push({ type: 'mark', mark: marks.at(++index) })
    }
    const limit = Math.min(marks.spanEnd(index, endOffset), writtenEndOffset, corruptions.readEnd(offset))
    if (offset >= limit) return corruptions.readEnd(offset) > offset ? entries : this.#damagedAt(offset)
    const stretch = { from: offset, to: limit, epoch: marks.at(index).term }
    const read = this.#log.readForReplica(offset, MESSAGE_BYTES_MAX, limit)
    if (read instanceof Promise)
      return read.then((found) => this.#withBatches(entries, stretch, found, allocate))
    return this.#withBatches(entries, stretch, read, allocate)
  }

  /** Puts what was read of a stretch on behind `entries`. Where there was nothing, compaction has left none in it. */
  #withBatches(
    entries: Entry[],
    stretch: Stretch,
    read: LogRead,
    allocate: (byteLength: number) => Buffer,
  ): Entry[] | Promise<Entry[]> {
    // The log has come to start later.
    if ('outOfRange' in read) return entries
    const { from } = stretch
    const to = read.source.byteLength === 0 ? stretch.to : read.endOffset
    const isInMemory = Buffer.isBuffer(read.source.parts[0])
    // What is not synced yet comes from the page cache, as it was written.
    const isChecked = !isInMemory && from < this.#log.durableEndOffset
    const bytes = bytesOf(read.source, isInMemory ? undefined : allocate)
    const add = (found: Buffer): Entry[] | Promise<Entry[]> => {
      const batches: BatchesEntry = { type: 'batches', from, to, bytes: found }
      const whole = isChecked ? wholePart(batches, stretch.epoch) : batches
      if (whole === null) return this.#damagedAt(from)
      entries.push(whole)
      return entries
    }
    return bytes instanceof Promise ? bytes.then(add) : add(bytes)
  }

  #damagedAt(offset: number): Promise<never> {
    const what = `cannot replicate to a follower: records starting at offset ${offset} are corrupt`
    return Promise.reject(new StorageError('corrupt', this.#log.pathOf(offset), what))
  }
}

/** Offsets of one term, from `from` to before `to`. */
interface Stretch {
  readonly from: number
  readonly to: number
  readonly epoch: number
}

/** The batches before the first one that is damaged; null: there is none. */
function wholePart(batches: BatchesEntry, epoch: number): BatchesEntry | null {
  const { from, to, bytes } = batches
  const { position, endOffset } = wholeBatchesIn(bytes, 0, bytes.length, { from, to, epoch })
  if (position === bytes.length) return batches
  return position === 0 ? null : { type: 'batches', from, to: endOffset, bytes: bytes.subarray(0, position) }
}
