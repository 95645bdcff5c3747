import { assert } from '../../base/assert.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { batchLastOffset, batchProducerId } from '../../protocol/record-batch.ts'
import { comparePositions } from '../../raft/model/log-position.ts'
import { nodeOfReplica, type ReplicaId } from '../../raft/model/replica-id.ts'
import { hasOtherVoters } from '../../raft/model/term-marks.ts'
import { isQuorum, majoritySize } from '../../raft/quorum.ts'
import type { Log } from '../../storage/log/log.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import { Consensus, type ConsensusOptions } from './consensus.ts'
import { InSyncReplicas } from './in-sync-replicas.ts'
import { LeaderLogStart, type LogStartScope } from './leader-log-start.ts'
import { FetchPurgatory, type OffsetWaiter, OffsetWaiters } from './purgatory.ts'
import { UncommittedBytes } from './uncommitted-bytes.ts'

/**
 * When a produced batch is acknowledged: once written to the log file (acks=1), or once below the high
 * watermark (acks=all).
 */
export type Acknowledgement = 'written' | 'committed'

/**
 * The isolation level of a reader: read_uncommitted reads to the high watermark, read_committed to the last
 * stable offset.
 */
export type Isolation = 'uncommitted' | 'committed'

/** The leader epoch that a client sends if it does not know the epoch. */
export const NO_EPOCH = -1

/**
 * The leader epoch of a new Kafka partition. Clients send it if they leave the field unset, or if they read the
 * metadata before the first election. No leader has this Raft term, so it is treated as unknown (ADR 126).
 */
const INITIAL_EPOCH = 0

/** How long a partition can have no leader before that is an outage. Longer than an election takes. */
export const LEADERLESS_MS_MAX = 3000

/** The broker that leads a partition, and its epoch. */
export interface KnownLeader {
  readonly leaderId: number
  readonly leaderEpoch: number
}

/** The options that a replica passes on to its `Consensus`. */
type RaftOptions = Pick<
  ConsensusOptions,
  'self' | 'log' | 'journal' | 'network' | 'environment' | 'rebuild'
> &
  Pick<ConsensusOptions, 'onReadError' | 'onFollowerDiverged' | 'onDamageTruncated' | 'allowedLocalStart'>

/** The dependencies and callbacks of a partition's local `Replica`. */
export interface ReplicaOptions extends RaftOptions {
  /** Called when this replica is elected leader, before it accepts the first batch. */
  onElected: () => void
  /** Called when this replica has committed its term as leader, and when it loses the leadership. */
  onLeadershipChanged: (isLeader: boolean) => void
  producers: ProducerStateManager
  /**
   * The replica adds itself to this set when a request starts waiting. The set's owner must then call
   * `expireWaiters` periodically.
   */
  replicasWithWaiters: Set<Replica>
}

/**
 * This broker's replica of a partition. Tracks the leadership, high watermark and log start offset, and the
 * requests that wait for them to change. Does not validate batches. All state changes are synchronous;
 * completed disk I/O arrives through `#onLogProgress`.
 */
export class Replica {
  readonly #log: Log
  /** This replica's member of the partition's Raft group. */
  readonly consensus: Consensus
  readonly #producers: ProducerStateManager
  readonly #options: ReplicaOptions
  readonly #writeWaiters = new OffsetWaiters()
  readonly #commitWaiters = new OffsetWaiters()
  /** The produce requests that wait for more replicas than a quorum, because of `min.insync.replicas`. */
  readonly #isrWaiters = new OffsetWaiters()
  readonly #produceWaiters = [this.#writeWaiters, this.#commitWaiters, this.#isrWaiters]
  readonly #logStart: LeaderLogStart
  #replicasMin = 0
  readonly #fetchPurgatories = { uncommitted: new FetchPurgatory(), committed: new FetchPurgatory() }
  readonly #commitListeners = new Set<() => void>()
  readonly #uncommitted = new UncommittedBytes()
  readonly #inSync = new InSyncReplicas()
  #highWatermark: number
  #lastStableOffset: number
  #isDeleted = false
  #wasRaftLeader = false
  #wasReadyLeader = false
  #lastLeader: KnownLeader | null = null
  #leaderlessSinceMs: number | null = null
  /**
   * The bytes below the high watermark that an open transaction still hides from delayed read_committed
   * fetches.
   */
  #unstableBytes = 0

  constructor(options: ReplicaOptions) {
    this.#options = options
    this.#log = options.log
    this.#producers = options.producers
    this.#producers.truncateHead(options.log.startOffset)
    this.#highWatermark = options.log.startOffset
    this.#lastStableOffset = this.#highWatermark
    this.consensus = new Consensus({
      ...options,
      append: (batch) => this.append(batch),
      isEmpty: () => this.#log.sizeBytes === 0 && this.#producers.isEmpty,
      onTruncationStarted: (offset) => this.#uncommitted.truncateTo(offset),
      onTruncationFinished: () => this.onLogStartMoved(),
      onDamageTruncated: () => {
        options.onDamageTruncated()
        this.onLogStartMoved()
      },
      onLogStartMoved: () => this.onLogStartMoved(),
      canThrottle: (follower) => this.#canThrottle(follower),
      onChanged: () => this.#onRaftChanged(),
    })
    this.#logStart = new LeaderLogStart(this.#log, this)
    this.#log.onProgress = () => this.#onLogProgress()
    // Written batches are sent to followers in parallel with the local fsync.
    this.#log.hasWriteWaiters = () => this.#writeWaiters.count > 0 || this.consensus.followers.length > 0
    if (this.isDamagedSoleReplica) this.#commitTo(this.#log.endOffset)
  }

  get leaderEpoch(): number {
    return this.consensus.term
  }

  get highWatermark(): number {
    return this.#highWatermark
  }

  /** The log start offset to report to clients. See LeaderLogStart.reportedOffset. */
  get reportedStartOffset(): number {
    return this.#logStart.reportedOffset
  }

  get lastStableOffset(): number {
    return this.#lastStableOffset
  }

  /** The in-sync replicas (ISR), including this one. See `InSyncReplicas`. */
  get inSync(): readonly ReplicaId[] {
    return this.isSoleVoter ? this.consensus.voters.current : this.#inSync.list
  }

  /**
   * Returns whether a follower can be throttled: it is out of sync, and the in-sync replicas form a quorum
   * without it.
   */
  #canThrottle(follower: ReplicaId): boolean {
    const { inSync } = this
    return !inSync.includes(follower) && isQuorum(this.consensus.voters, (voter) => inSync.includes(voter))
  }

  /** Recomputes the in-sync replicas. `lagMsMax` is Kafka's `replica.lag.time.max.ms`. */
  updateInSync(lagMsMax: number, isLost: (replica: ReplicaId) => boolean = () => false): void {
    this.#inSync.update(this.consensus, {
      endOffset: this.#log.endOffset,
      nowMs: this.#options.environment.monotonicMs(),
      lagMsMax,
      isLost,
    })
    if (this.#isrWaiters.count > 0 && this.inSync.length < this.#replicasMin)
      this.#isrWaiters.advance(this.#highWatermark, ERROR_CODES.NOT_ENOUGH_REPLICAS_AFTER_APPEND)
  }

  /**
   * Whether the high watermark is safe to report (KIP-207): this replica is a leader that has committed its
   * term, or a damaged sole replica.
   */
  get isHighWatermarkCurrent(): boolean {
    return this.isReadyLeader || this.isDamagedSoleReplica
  }

  /**
   * Whether this replica is the leader and has committed an entry in its own term, so that it can act on the
   * log's contents.
   */
  get isReadyLeader(): boolean {
    const { role } = this.consensus
    return role === 'leader' || role === 'resigning'
  }

  /**
   * Whether this replica is the leader, or has persisted everything that the current leader has reported as
   * committed.
   */
  get isCaughtUp(): boolean {
    const { leader, leaderCommit, term } = this.consensus
    if (this.isHighWatermarkCurrent) return true
    if (leader === null || leaderCommit?.term !== term) return false
    return this.#log.durableEndOffset >= leaderCommit.offset
  }

  /** Whether this replica is the only voter of its Raft group. */
  get isSoleVoter(): boolean {
    const { current, old } = this.consensus.voters
    return old === null && current.length === 1 && current[0] === this.consensus.self
  }

  /** Whether the log is damaged and has no other replica to be repaired from. Such a log is read-only. */
  get isDamagedSoleReplica(): boolean {
    return isDamagedSoleReplica(this.#log, this.consensus.self)
  }

  /** The number of produce and fetch requests waiting on this partition, for metrics and tests. */
  get waitingCount(): number {
    const purgatories = this.#fetchPurgatories
    const fetches = purgatories.uncommitted.count + purgatories.committed.count
    return this.#writeWaiters.count + this.#commitWaiters.count + this.#isrWaiters.count + fetches
  }

  /**
   * Returns 0 if this replica is the leader and the client's leader epoch is current, otherwise a Kafka error
   * code (KIP-320, E10).
   */
  checkLeader(epoch: number): number {
    return this.#check(epoch, this.isLeaderForClients)
  }

  /**
   * Returns a function that reports whether this replica has been the leader since this call. Use it around an
   * `await`. Comparing epochs is not enough, because a candidate already has the epoch in which it will lead.
   */
  watchLeadership(): () => boolean {
    const { leaderEpoch, isLeaderForClients: wasLeader } = this
    return () => wasLeader && this.leaderEpoch === leaderEpoch && this.checkLeader(NO_EPOCH) === 0
  }

  /**
   * Like `checkLeader`, but also allows fetching from a follower (KIP-392). The follower must have a leader,
   * so that the consumer does not fall behind.
   */
  checkReader(epoch: number): number {
    return this.#check(epoch, this.isLeaderForClients || this.consensus.leader !== null)
  }

  /** Whether this replica serves clients as the leader: it is the Raft leader, or a damaged sole replica. */
  get isLeaderForClients(): boolean {
    return this.consensus.isRaftLeader || this.isDamagedSoleReplica
  }

  #check(epoch: number, canServe: boolean): number {
    if (this.#isDeleted) return ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
    // A partition without its directory is offline. It must not look empty.
    if (this.#log.damage?.kind === 'missing') return ERROR_CODES.KAFKA_STORAGE_ERROR
    if (epoch !== NO_EPOCH && epoch !== INITIAL_EPOCH && epoch < this.leaderEpoch)
      return ERROR_CODES.FENCED_LEADER_EPOCH
    if (epoch > this.leaderEpoch) return ERROR_CODES.UNKNOWN_LEADER_EPOCH
    return canServe ? 0 : ERROR_CODES.NOT_LEADER_OR_FOLLOWER
  }

  /**
   * Returns the leader that this replica is or follows. For `leaderlessMsMax` after that leader's term has ended, it is
   * still returned. Otherwise returns null.
   */
  recentLeader(leaderlessMsMax: number): KnownLeader | null {
    if (this.isDamagedSoleReplica)
      return { leaderId: nodeOfReplica(this.consensus.self), leaderEpoch: this.leaderEpoch }
    this.#trackLeader()
    const sinceMs = this.#leaderlessSinceMs
    const isOutage = sinceMs !== null && this.#options.environment.monotonicMs() - sinceMs >= leaderlessMsMax
    return isOutage ? null : this.#lastLeader
  }

  #trackLeader(): void {
    const { leader, term } = this.consensus
    if (leader === null) this.#leaderlessSinceMs ??= this.#options.environment.monotonicMs()
    else {
      this.#leaderlessSinceMs = null
      if (term !== this.#lastLeader?.leaderEpoch)
        this.#lastLeader = { leaderId: nodeOfReplica(leader), leaderEpoch: term }
    }
  }

  /**
   * Returns the largest epoch up to a client's `epoch`, and its end offset (KIP-320, E15). Epoch 0 ends at the log end,
   * so that no consumer rewinds because of it. Only a log that was imported from Kafka has records of that epoch.
   */
  endOfEpoch(epoch: number): { epoch: number; endOffset: number } {
    const found = this.#log.endOffsetForEpoch(epoch)
    const isUnknown = epoch === INITIAL_EPOCH && found.endOffset <= this.#log.marks.first().startOffset
    return isUnknown ? { epoch, endOffset: this.#log.endOffset } : found
  }

  /**
   * Whether a leadership transfer is in progress. Appends are rejected until it completes or is cancelled.
   */
  get isResigning(): boolean {
    return this.consensus.role === 'resigning'
  }

  /**
   * Resolves to whether this replica was the leader at the time of the call. Returns null if it is the only
   * replica, which needs no confirmation.
   */
  confirmLeadership(): Promise<boolean> | null {
    return this.isDamagedSoleReplica ? null : this.#options.network.confirmLeadership(this.consensus)
  }

  /**
   * Appends a batch that already has its offsets and term. The buffer is retained until written, and must
   * never change again.
   */
  append(batch: Buffer): void {
    this.#uncommitted.add(batchLastOffset(batch, 0) + 1, batch.length)
    this.#log.append(batch)
    assert(
      this.#log.endOffset === batchLastOffset(batch, 0) + 1,
      'an appended batch must be at the end of the log',
    )
    // Update the producer state after the append: a segment roll must snapshot the state from before this
    // batch.
    if (batchProducerId(batch, 0) < 0) return
    const completed = this.#producers.append(batch, 0, this.#log.marks.mirroredEnd)
    if (completed?.isAborted) this.#log.addAbortedTransaction(completed)
  }

  /**
   * Notifies `waiter` once: when the log is written or committed up to `endOffset`, or with an error code on
   * failure or timeout. A commit needs a quorum; `replicasMin` can require more replicas.
   */
  whenReached(
    kind: Acknowledgement,
    endOffset: number,
    timeoutMs: number,
    waiter: OffsetWaiter,
    replicasMin = 1,
  ): void {
    const needsMoreThanQuorum =
      kind === 'committed' && replicasMin > majoritySize(this.consensus.voters.current)
    if (needsMoreThanQuorum) this.#replicasMin = replicasMin
    const reachedOffset =
      kind === 'written'
        ? this.#log.writtenEndOffset
        : needsMoreThanQuorum
          ? this.#minIsrEndOffset()
          : this.#highWatermark
    if (reachedOffset >= endOffset) {
      waiter.onComplete(0)
      return
    }
    const waiters =
      kind === 'written' ? this.#writeWaiters : needsMoreThanQuorum ? this.#isrWaiters : this.#commitWaiters
    if (waiters.count === 0) this.#options.replicasWithWaiters.add(this)
    waiters.add(endOffset, this.#options.environment.monotonicMs() + timeoutMs, waiter)
  }

  /** Like `whenReached`, but resolves to the error code, which is 0 on success. */
  waitUntil(kind: Acknowledgement, endOffset: number, timeoutMs: number, replicasMin = 1): Promise<number> {
    return new Promise((onComplete) =>
      this.whenReached(kind, endOffset, timeoutMs, { onComplete }, replicasMin),
    )
  }

  /**
   * Fails overdue requests with REQUEST_TIMED_OUT (D12). Returns whether other requests are still waiting.
   */
  expireWaiters(nowMs: number): boolean {
    let hasWaiters = this.#logStart.expire(nowMs)
    for (const waiters of this.#produceWaiters) {
      if (waiters.count > 0) waiters.expire(nowMs, ERROR_CODES.REQUEST_TIMED_OUT)
      hasWaiters ||= waiters.count > 0
    }
    return hasWaiters
  }

  /** Returns the offset up to which the log is committed and persisted on `#replicasMin` voters. */
  #minIsrEndOffset(): number {
    const { consensus } = this
    const ends = consensus.voters.current.map((voter) =>
      voter === consensus.self
        ? this.#log.replica.durablePosition().offset
        : (consensus.matchOf(voter)?.offset ?? -1),
    )
    const end = ends.sort((a, b) => b - a)[this.#replicasMin - 1] ?? -1
    return Math.min(end, this.#highWatermark)
  }

  /** Returns the purgatory in which fetches of this isolation level wait for data. */
  fetchPurgatory(isolation: Isolation): FetchPurgatory {
    return this.#fetchPurgatories[isolation]
  }

  /** Returns the offset up to which a consumer with this isolation level may read. */
  readEnd(isolation: Isolation): number {
    return isolation === 'committed' ? this.#lastStableOffset : this.#highWatermark
  }

  /** Wakes all delayed fetches, so that they read the partition again. */
  wakeReaders(): void {
    this.#fetchPurgatories.uncommitted.wakeAll()
    this.#fetchPurgatories.committed.wakeAll()
  }

  /**
   * Advances the log start offset to `offset`, which must not exceed the high watermark. Resolves when the
   * change is durable.
   */
  async deleteBefore(offset: number): Promise<void> {
    await this.#log.advanceStartTo(offset)
    this.onLogStartMoved()
  }

  /**
   * Waits until the log start offset `offset` is on the disks of a quorum, so that it survives any leader
   * change, or on the disks of all connected in-sync replicas. Resolves to an error code.
   */
  whenStartReplicated(
    scope: LogStartScope,
    timeoutMs: number,
    offset = this.#log.startOffset,
  ): Promise<number> {
    this.#options.replicasWithWaiters.add(this)
    return this.#logStart.whenReplicated(scope, offset, this.#options.environment.monotonicMs() + timeoutMs)
  }

  /**
   * Handles an advance of the log start offset. Transactions before it no longer hold back the last stable
   * offset, and delayed fetches are woken.
   */
  onLogStartMoved(): void {
    this.#producers.truncateHead(this.#log.startOffset)
    this.#commitTo(this.#highWatermark)
    this.wakeReaders()
  }

  /**
   * Calls `listener` whenever the high watermark advances, and when this replica stops serving. Returns a
   * function that unsubscribes.
   */
  onCommit(listener: () => void): () => void {
    this.#commitListeners.add(listener)
    return () => void this.#commitListeners.delete(listener)
  }

  /** Marks the topic as deleted. Waiting and later requests fail with UNKNOWN_TOPIC_OR_PARTITION (C15). */
  markDeleted(): void {
    this.#isDeleted = true
    this.#resign(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
  }

  /** Steps down as leader. Waiting requests fail with NOT_LEADER_OR_FOLLOWER. */
  resign(): void {
    this.#resign(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
  }

  /**
   * Steps down immediately because the local disk is unreliable. Waiting requests fail with
   * KAFKA_STORAGE_ERROR. See `Consensus.stepDownToSuccessor`.
   */
  resignOnDiskFailure(): void {
    this.#resign(ERROR_CODES.KAFKA_STORAGE_ERROR)
  }

  #resign(errorCode: number): void {
    this.#wasRaftLeader = false
    if (errorCode === ERROR_CODES.KAFKA_STORAGE_ERROR) this.consensus.stepDownToSuccessor()
    else this.consensus.stepDown()
    this.#failWaiters(errorCode)
    this.#notifyLeadership()
  }

  #failWaiters(errorCode: number): void {
    for (const waiters of this.#produceWaiters) waiters.fail(errorCode)
    this.#logStart.fail(errorCode)
    this.wakeReaders()
    for (const listener of this.#commitListeners) listener()
  }

  #onLogProgress(): void {
    const rejection = this.#log.appendRejection()
    if (rejection === 'failed') {
      this.resignOnDiskFailure()
      return
    }
    this.#writeWaiters.advance(this.#log.writtenEndOffset)
    if (rejection === 'full' || rejection === 'no-descriptors') this.#failQueuedAppends()
    this.consensus.onLogProgress()
  }

  /**
   * Fails the produce requests for unwritten batches with KAFKA_STORAGE_ERROR, when the disk is full or file
   * descriptors have run out. Waiting instead would block later responses on the same connection.
   *
   * The batches stay queued and may still be written, so their outcome is unknown to the producer. A retry is
   * rejected while the disk is full, and afterwards deduplicated if the producer is idempotent (ADR 8).
   */
  #failQueuedAppends(): void {
    // Batches that are already written can still be fsynced.
    const { writtenEndOffset } = this.#log
    for (const waiters of this.#produceWaiters)
      waiters.failBeyond(writtenEndOffset, ERROR_CODES.KAFKA_STORAGE_ERROR)
  }

  /**
   * Updates the high watermark and leadership from the Raft state. Fails waiting requests if the leadership
   * was lost.
   */
  #onRaftChanged(): void {
    const { commit, isRaftLeader } = this.consensus
    this.#trackLeader()
    this.#logStart.update()
    // A follower can learn that records are committed before it has written them.
    const committedEnd = Math.min(commit.offset, this.#log.writtenEndOffset)
    if (committedEnd > this.#highWatermark) this.#commitTo(committedEnd)
    if (this.#isrWaiters.count > 0) this.#isrWaiters.advance(this.#minIsrEndOffset())
    if (isRaftLeader !== this.#wasRaftLeader) {
      this.#wasRaftLeader = isRaftLeader
      if (isRaftLeader) {
        this.#options.onElected()
        this.updateInSync(Number.POSITIVE_INFINITY)
      } else this.#failWaiters(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
    }
    this.#notifyLeadership()
  }

  #notifyLeadership(): void {
    const { isReadyLeader } = this
    if (isReadyLeader === this.#wasReadyLeader) return
    this.#wasReadyLeader = isReadyLeader
    if (isReadyLeader) this.wakeReaders()
    this.#options.onLeadershipChanged(isReadyLeader)
  }

  #commitTo(offset: number): void {
    if (offset > this.#highWatermark) this.#highWatermark = offset
    this.#log.highWatermark = this.#highWatermark
    const committedBytes = this.#uncommitted.takeUpTo(offset)
    const previousStableOffset = this.#lastStableOffset
    // During a truncation, the open transactions are unknown.
    if (!this.#log.replica.isTruncating)
      this.#lastStableOffset = Math.min(
        this.#highWatermark,
        this.#producers.firstUnstableOffset(this.#highWatermark) ?? this.#highWatermark,
      )
    this.#commitWaiters.advance(this.#highWatermark)
    this.#fetchPurgatories.uncommitted.addBytes(committedBytes)
    this.#unstableBytes += committedBytes
    if (this.#lastStableOffset > previousStableOffset) this.#wakeReadCommitted()
    for (const listener of this.#commitListeners) listener()
  }

  /**
   * Credits delayed read_committed fetches with the bytes that a finished transaction had hidden (E2). If
   * another transaction still hides some, wakes the fetches to check for themselves.
   */
  #wakeReadCommitted(): void {
    if (this.#lastStableOffset < this.#highWatermark) this.#fetchPurgatories.committed.wakeAll()
    else {
      this.#fetchPurgatories.committed.addBytes(this.#unstableBytes)
      this.#unstableBytes = 0
    }
  }
}

/**
 * Returns whether a log is damaged and has no other replica. Such a log is readable up to the damage, and
 * never written. A log whose durability claim (the highest position it may have acknowledged) is beyond its
 * last term mark does not qualify: it was truncated earlier for other replicas to refill.
 */
export function isDamagedSoleReplica({ damage, marks, replica }: Log, self: ReplicaId): boolean {
  if (damage === null) return false
  const last = marks.last()
  const { term, minor } = last
  const { claim } = replica
  if (claim !== null && comparePositions(claim, { term, minor, offset: Number.POSITIVE_INFINITY }) > 0)
    return false
  return !hasOtherVoters(last, self)
}
