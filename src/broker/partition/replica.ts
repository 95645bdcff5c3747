import { assert } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import { comparePositions } from '../../base/log-position.ts'
import { hasOtherVoters } from '../../base/marks.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { batchLastOffset, batchProducerId } from '../../protocol/record-batch.ts'
import { isQuorum, majorityOf } from '../../raft/quorum.ts'
import type { Journal } from '../../storage/journal/journal.ts'
import type { Log } from '../../storage/log/log.ts'
import type { ProducerStates } from '../../storage/producers/producer-state.ts'
import { Consensus, type ReplicaNetwork } from './consensus.ts'
import { InSyncReplicas } from './in-sync-replicas.ts'
import { LeaderLogStart, type StartScope } from './leader-log-start.ts'
import { refuseQueued } from './queued-waiters.ts'
import { UncommittedBytes } from './uncommitted-bytes.ts'
import { FetchWatchers, type OffsetWaiter, OffsetWaiters } from './waiters.ts'

/** The progress of a batch that is waited for: in the log file, or below the high watermark. */
export type Acknowledgement = 'written' | 'committed'

/** The isolation level of a reader: read_uncommitted reads to the high watermark, read_committed to the last stable offset. */
export type Isolation = 'uncommitted' | 'committed'

/** The value of `leader_epoch` fields of a client that knows none. */
export const NO_EPOCH = -1

/**
 * This broker's replica of a partition: in which term, whether it leads, what of its log is committed (its high
 * watermark), where the log begins, and those who wait for any of that to change. What is in the batches is no affair of
 * it. Owns the log's progress; every change is synchronous, what the disk does comes back through `#progressed`.
 */
export class Replica {
  readonly #log: Log
  /** The Raft group of the partition, as this replica takes part in it. */
  readonly consensus: Consensus
  readonly #network: ReplicaNetwork
  readonly #producers: ProducerStates
  readonly #environment: Environment
  readonly #awaited: Set<Replica>
  readonly #written = new OffsetWaiters()
  readonly #committed = new OffsetWaiters()
  /** Producers that wait for more copies than a quorum. */
  readonly #copied = new OffsetWaiters()
  readonly #producersWaiting = [this.#written, this.#committed, this.#copied]
  readonly #start: LeaderLogStart
  #copiesMin = 0
  readonly #watchers = { uncommitted: new FetchWatchers(), committed: new FetchWatchers() }
  readonly #commitListeners = new Set<() => void>()
  readonly #uncommitted = new UncommittedBytes()
  readonly #inSync = new InSyncReplicas()
  #highWatermark: number
  #lastStableOffset: number
  #deleted = false
  readonly #elected: () => void
  readonly #leadershipChanged: (isLeading: boolean) => void
  #wasLeading = false
  #wasLed = false
  /** Committed bytes that readers of committed records have not been woken for: a transaction holds them back. */
  #heldBytes = 0

  constructor(options: {
    self: ReplicaId
    log: Log
    journal: Journal
    network: ReplicaNetwork
    /** Called before it takes the first batch as a new leader. */
    elected: () => void
    /** Called when its term is committed, and when it leads no longer. */
    leadershipChanged: (isLeading: boolean) => void
    producers: ProducerStates
    environment: Environment
    /** The log could not be read for a follower. It is tried again. */
    readFailed: (error: unknown) => void
    /** A follower has committed records that the log here does not have. */
    contradicted: (follower: ReplicaId, endOffset: number) => void
    /** See PurgeGuardOptions.rebuild. */
    rebuild: () => Promise<boolean>
    /** See DamageGuardOptions.damageCut. */
    damageCut: () => void
    /** Takes the replica when somebody begins to wait for it: from then on `expireWaiters` is to be called. */
    awaited: Set<Replica>
  }) {
    this.#log = options.log
    this.#network = options.network
    this.#producers = options.producers
    this.#producers.truncateHead(options.log.startOffset)
    this.#environment = options.environment
    this.#elected = options.elected
    this.#leadershipChanged = options.leadershipChanged
    this.#awaited = options.awaited
    this.#highWatermark = options.log.startOffset
    this.#lastStableOffset = this.#highWatermark
    this.consensus = new Consensus({
      ...options,
      append: (batch) => this.append(batch),
      isEmpty: () => this.#log.sizeBytes === 0 && this.#producers.count === 0,
      wasCut: (offset) => this.#uncommitted.cutTo(offset),
      cutEnded: () => this.startMoved(),
      damageCut: () => {
        options.damageCut()
        this.startMoved()
      },
      startMoved: () => this.startMoved(),
      mayWait: (follower) => this.#mayWait(follower),
      changed: () => this.#changed(),
    })
    this.#start = new LeaderLogStart(this.#log, this)
    this.#log.onProgress = () => this.#progressed()
    // Followers are sent what is written while it is synced here.
    this.#log.isWrittenAwaited = () => this.#written.count > 0 || this.consensus.followers.length > 0
    if (this.isRemnant) this.#commitTo(this.#log.endOffset)
  }

  get leaderEpoch(): number {
    return this.consensus.term
  }

  get highWatermark(): number {
    return this.#highWatermark
  }

  /** The log start offset to report to clients. See LeaderLogStart.reportedOffset. */
  get reportedStartOffset(): number {
    return this.#start.reportedOffset
  }

  get lastStableOffset(): number {
    return this.#lastStableOffset
  }

  /** The replicas that follow closely, this one included; see InSyncReplicas. */
  get inSync(): readonly ReplicaId[] {
    return this.isLone ? this.consensus.voters.current : this.#inSync.list
  }

  /** A follower that is not in sync waits where those who are decide without it. */
  #mayWait(follower: ReplicaId): boolean {
    const { inSync } = this
    return !inSync.includes(follower) && isQuorum(this.consensus.voters, (voter) => inSync.includes(voter))
  }

  /** Looks who follows closely, as Kafka's `lagMsMax` has it. */
  updateInSync(lagMsMax: number, isLost: (replica: ReplicaId) => boolean = () => false): void {
    this.#inSync.update(this.consensus, {
      endOffset: this.#log.endOffset,
      nowMs: this.#environment.monotonicMs(),
      lagMsMax,
      isReached: (voter) => this.#network.isReached(voter),
      isLost,
    })
    if (this.#copied.count > 0 && this.inSync.length < this.#copiesMin)
      this.#copied.advance(this.#highWatermark, ERROR_CODES.NOT_ENOUGH_REPLICAS_AFTER_APPEND)
  }

  /** Whether this replica leads and its own term is committed: only then is the end of the log known (KIP-207). */
  get isSettled(): boolean {
    return this.isLed || this.isRemnant
  }

  /** Whether this replica leads and its own term is committed: what follows from the log can be decided here. */
  get isLed(): boolean {
    const { role } = this.consensus
    return role === 'leader' || role === 'resigning'
  }

  /** Whether this replica leads, or has on its disk all that the leader of this term has told it to be committed. */
  get isCaughtUp(): boolean {
    const { leader, leaderCommit, term } = this.consensus
    if (this.isSettled) return true
    if (leader === null || leaderCommit?.term !== term) return false
    return this.#log.durableEndOffset >= leaderCommit.offset
  }

  /** Whether this replica alone decides. */
  get isLone(): boolean {
    const { current, old } = this.consensus.voters
    return old === null && current.length === 1 && current[0] === this.consensus.self
  }

  /** See `isRemnant` below. */
  get isRemnant(): boolean {
    return isRemnant(this.#log, this.consensus.self)
  }

  /** Number of requests that are parked on this partition: for metrics and tests. */
  get waitingCount(): number {
    const watchers = this.#watchers
    const fetches = watchers.uncommitted.count + watchers.committed.count
    return this.#written.count + this.#committed.count + this.#copied.count + fetches
  }

  /** 0, or why a client that knows `epoch` must look again (KIP-320, E10). */
  checkLeader(epoch: number): number {
    return this.#check(epoch, this.answersAsLeader)
  }

  /** The same for who may read from a follower too (KIP-392): of one that hears its leader, so that it is not left behind. */
  checkReader(epoch: number): number {
    return this.#check(epoch, this.answersAsLeader || this.consensus.leader !== null)
  }

  /** Whether nobody else knows the log better: a leader, or a remnant. */
  get answersAsLeader(): boolean {
    return this.consensus.isLeading || this.isRemnant
  }

  #check(epoch: number, mayAnswer: boolean): number {
    if (this.#deleted) return ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION
    // A partition without its directory is offline. It must not look empty.
    if (this.#log.damage?.fault === 'missing') return ERROR_CODES.KAFKA_STORAGE_ERROR
    if (epoch !== NO_EPOCH && epoch < this.leaderEpoch) return ERROR_CODES.FENCED_LEADER_EPOCH
    if (epoch > this.leaderEpoch) return ERROR_CODES.UNKNOWN_LEADER_EPOCH
    return mayAnswer ? 0 : ERROR_CODES.NOT_LEADER_OR_FOLLOWER
  }

  /** Whether another replica is about to take over: nothing is appended until it has, or does not. */
  get isResigning(): boolean {
    return this.consensus.role === 'resigning'
  }

  /** Resolves to whether this replica led when it was asked; null: it has no others, and does. */
  confirmLeadership(): Promise<boolean> | null {
    return this.isRemnant ? null : this.#network.confirmLeadership(this.consensus)
  }

  /** Adds a batch that has its offsets and its term. It is kept until it is written, and never changed again. */
  append(batch: Buffer): void {
    this.#uncommitted.add(batchLastOffset(batch, 0) + 1, batch.length)
    this.#log.append(batch)
    assert(
      this.#log.endOffset === batchLastOffset(batch, 0) + 1,
      'an appended batch must be at the end of the log',
    )
    // Behind the append: one that rolls takes the snapshot of what was before this batch.
    if (batchProducerId(batch, 0) < 0) return
    const completed = this.#producers.append(batch, 0)
    if (completed?.isAborted) this.#log.addAborted(completed)
  }

  /**
   * Tells `waiter` once when the log is as far as `endOffset`, or why it never gets there, or when it takes too long. What is committed
   * a quorum has; `copiesMin`: at least so many replicas are to have it.
   */
  whenReached(
    kind: Acknowledgement,
    endOffset: number,
    timeoutMs: number,
    waiter: OffsetWaiter,
    copiesMin = 1,
  ): void {
    const isCopied = kind === 'committed' && copiesMin > majorityOf(this.consensus.voters.current)
    if (isCopied) this.#copiesMin = copiesMin
    const reached =
      kind === 'written' ? this.#log.writtenEndOffset : isCopied ? this.#copiedEnd() : this.#highWatermark
    if (reached >= endOffset) {
      waiter.reached(0)
      return
    }
    const waiters = kind === 'written' ? this.#written : isCopied ? this.#copied : this.#committed
    if (waiters.count === 0) this.#awaited.add(this)
    waiters.add(endOffset, this.#environment.monotonicMs() + timeoutMs, waiter)
  }

  /** Answers those who have waited too long: REQUEST_TIMED_OUT (D12). Returns whether others still wait. */
  expireWaiters(nowMs: number): boolean {
    let isAwaited = this.#start.expire(nowMs)
    for (const waiters of this.#producersWaiting) {
      if (waiters.count > 0) waiters.expire(nowMs, ERROR_CODES.REQUEST_TIMED_OUT)
      isAwaited ||= waiters.count > 0
    }
    return isAwaited
  }

  /** The offset up to which the log is committed and on the disks of `#copiesMin` voters. */
  #copiedEnd(): number {
    const { consensus } = this
    const ends = consensus.voters.current.map((voter) =>
      voter === consensus.self ? this.#log.replica.held().offset : (consensus.matchOf(voter)?.offset ?? -1),
    )
    const end = ends.sort((a, b) => b - a)[this.#copiesMin - 1] ?? -1
    return Math.min(end, this.#highWatermark)
  }

  /** The purgatory where a fetch of this isolation level parks itself. */
  watchers(isolation: Isolation): FetchWatchers {
    return this.#watchers[isolation]
  }

  /** The offset that a reader of this isolation may read up to. */
  readEnd(isolation: Isolation): number {
    return isolation === 'committed' ? this.#lastStableOffset : this.#highWatermark
  }

  /** Wakes the fetches that are parked here, so that they look again. */
  wakeReaders(): void {
    this.#watchers.uncommitted.wakeAll()
    this.#watchers.committed.wakeAll()
  }

  /** Records before `offset`, at most the high watermark, are gone for readers. Resolves when that is durable. */
  async deleteBefore(offset: number): Promise<void> {
    await this.#log.advanceStartTo(offset)
    this.startMoved()
  }

  /**
   * Waits until the current log start offset is on the disks of a quorum, so that it survives any leader change, or on
   * the disks of all connected in-sync replicas. Resolves to an error code.
   */
  whenStartReplicated(scope: StartScope, timeoutMs: number): Promise<number> {
    this.#awaited.add(this)
    return this.#start.whenReplicated(scope, this.#environment.monotonicMs() + timeoutMs)
  }

  /** The log starts later: what began before holds nobody back any more, and who waits for what is gone is told. */
  startMoved(): void {
    this.#producers.truncateHead(this.#log.startOffset)
    this.#commitTo(this.#highWatermark)
    this.wakeReaders()
  }

  /** Calls back after every move of the high watermark and when this partition stops serving. Returns the way to unsubscribe. */
  onCommit(listener: () => void): () => void {
    this.#commitListeners.add(listener)
    return () => void this.#commitListeners.delete(listener)
  }

  /** The topic is gone: everybody who waits is told at once, later calls find no partition (C15). */
  markDeleted(): void {
    this.#deleted = true
    this.#resign(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
  }

  /** Gives up the leadership: whoever waits looks for another leader. */
  resign(): void {
    this.#resign(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
  }

  /** Gives it up at once, since the disk here is not to be relied on: see Consensus.abdicate. */
  abdicate(): void {
    this.#resign(ERROR_CODES.KAFKA_STORAGE_ERROR)
  }

  #resign(errorCode: number): void {
    this.#wasLeading = false
    if (errorCode === ERROR_CODES.KAFKA_STORAGE_ERROR) this.consensus.abdicate()
    else this.consensus.stepDown()
    this.#stop(errorCode)
    this.#tellLeadership()
  }

  #stop(errorCode: number): void {
    for (const waiters of this.#producersWaiting) waiters.fail(errorCode)
    this.#start.fail(errorCode)
    this.wakeReaders()
    for (const listener of this.#commitListeners) listener()
  }

  #progressed(): void {
    const refusal = this.#log.refusal()
    if (refusal === 'failed') {
      this.abdicate()
      return
    }
    this.#written.advance(this.#log.writtenEndOffset)
    if (refusal === 'full' || refusal === 'no-descriptors') refuseQueued(this.#log, this.#producersWaiting)
    this.consensus.progressed()
  }

  /** Something about the group has changed. Whoever has lost the leadership tells those who wait. */
  #changed(): void {
    const { commit, isLeading } = this.consensus
    this.#start.update()
    // A follower may hear that something is committed before it is written here.
    const committedEnd = Math.min(commit.offset, this.#log.writtenEndOffset)
    if (committedEnd > this.#highWatermark) this.#commitTo(committedEnd)
    if (this.#copied.count > 0) this.#copied.advance(this.#copiedEnd())
    if (isLeading !== this.#wasLeading) {
      this.#wasLeading = isLeading
      if (isLeading) {
        this.#elected()
        this.updateInSync(Number.POSITIVE_INFINITY)
      } else this.#stop(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
    }
    this.#tellLeadership()
  }

  #tellLeadership(): void {
    const { isLed } = this
    if (isLed === this.#wasLed) return
    this.#wasLed = isLed
    if (isLed) this.wakeReaders()
    this.#leadershipChanged(isLed)
  }

  #commitTo(offset: number): void {
    if (offset > this.#highWatermark) this.#highWatermark = offset
    this.#log.highWatermark = this.#highWatermark
    const gainedBytes = this.#uncommitted.takeUpTo(offset)
    const stableBefore = this.#lastStableOffset
    // While the log is cut it is not known which transactions are open.
    if (!this.#log.replica.isCutting)
      this.#lastStableOffset = Math.min(
        this.#highWatermark,
        this.#producers.firstOpenOffset(this.#highWatermark) ?? this.#highWatermark,
      )
    this.#committed.advance(this.#highWatermark)
    this.#watchers.uncommitted.gained(gainedBytes)
    this.#heldBytes += gainedBytes
    if (this.#lastStableOffset > stableBefore) this.#wakeCommitted()
    for (const listener of this.#commitListeners) listener()
  }

  /** E2: what a transaction has held back counts when it ends; where another one holds some, those who wait look. */
  #wakeCommitted(): void {
    if (this.#lastStableOffset < this.#highWatermark) this.#watchers.committed.wakeAll()
    else {
      this.#watchers.committed.gained(this.#heldBytes)
      this.#heldBytes = 0
    }
  }
}

/**
 * Whether a log is a remnant: damaged, and nobody else has it. It is read up to where it breaks off, and never written. One that has
 * claimed more marks than it has was cut before, so that others could fill it.
 */
export function isRemnant({ damage, marks, replica }: Log, self: ReplicaId): boolean {
  if (damage === null) return false
  const last = marks.last()
  const { term, minor } = last
  const { claim } = replica
  if (claim !== null && comparePositions(claim, { term, minor, offset: Number.POSITIVE_INFINITY }) > 0)
    return false
  return !hasOtherVoters(last, self)
}
