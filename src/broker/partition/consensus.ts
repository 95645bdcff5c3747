import { assert, rethrowAssertion } from '../../base/assert.ts'
import type { Uuid } from '../../base/uuid.ts'
import { batchBytes, batchLeaderEpoch, batchNextOffset } from '../../protocol/record-batch.ts'
import type { LocalReplica } from '../../raft/heartbeats/coalesced-heartbeat.ts'
import type { LeaderRejection } from '../../raft/leader-state.ts'
import type { AppendAck, RaftEntry, RaftMessage, ResetLog } from '../../raft/messages.ts'
import type { LogPosition } from '../../raft/model/log-position.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { Mark } from '../../raft/model/term-marks.ts'
import { mostUpToDate, type Voters } from '../../raft/quorum.ts'
import { type HardState, RaftGroup } from '../../raft/raft-group.ts'
import type { LogChange } from '../../raft/replicated-log.ts'
import type { RoleName } from '../../raft/role.ts'
import { DamageGuard, type DamageGuardOptions } from './damaged-log-truncation.ts'
import { FollowerReplicator, type ReplicatorOptions } from './follower-replicator.ts'
import { LogStartAgreement } from './log-start-agreement.ts'
import type { ReplicationThrottle } from './replication-throttle.ts'
import type { SendWindow } from './send-window.ts'
import { PurgeGuard, type PurgeGuardOptions, withPurgeState } from './tombstone-purge-guard.ts'

/**
 * The transport between this broker's partition replicas and those on other brokers, and the cluster state
 * that all replicas share.
 */
export interface ReplicaNetwork {
  /**
   * Registers a replica before the first call into its Raft group. The preferred replica of a new group
   * should become its leader.
   */
  register(replica: Consensus, isPreferred: boolean): void
  /** Unregisters a replica that has been closed. */
  unregister(replica: Consensus): void
  /**
   * Sends a Raft message, which may be lost. Its buffers are in use until `onReleased`, which is called once.
   */
  send(replica: Consensus, message: RaftMessage, onReleased?: (() => void) | null): void
  /** Called after each call into a replica's Raft group, once the group's output has been processed. */
  onReplicaChanged(replica: Consensus): void
  /**
   * Resolves to whether the replica was the leader at the time of the call. Returns null if it is the only
   * replica, which needs no confirmation.
   */
  confirmLeadership(replica: Consensus): Promise<boolean> | null
  /**
   * Returns null unless the process was recently paused, in which case other brokers may have taken over its
   * partitions. The promise resolves once that is known. Leaders wait for it before they respond from local
   * state.
   */
  whenLeadershipFresh(): Promise<void> | null
  /**
   * Returns whether another replica's broker is connected and has the data directory that holds the replica.
   */
  isReachable(replica: ReplicaId): boolean
  /**
   * Returns whether the cluster knows that another voter of the replica's group will never return with its
   * data.
   */
  isPermanentlyLost(replica: Consensus, voter: ReplicaId): boolean
  /**
   * Returns whether a leader may commit entries that a quorum has stored. If not, `Consensus.onLogProgress`
   * is called once it may.
   */
  canCommit(replica: Consensus): boolean
  /** Returns the send window of another replica's broker, or null if sending is unlimited. */
  sendWindowOf(replica: ReplicaId): SendWindow | null
  /** The throttle for replication to lagging followers, or null if replication is unthrottled. */
  readonly throttle: ReplicationThrottle | null
}

/** The no-op replica network of a standalone broker. */
export const STANDALONE_NETWORK: ReplicaNetwork = {
  register: () => {},
  unregister: () => {},
  send: () => {},
  onReplicaChanged: () => {},
  confirmLeadership: () => null,
  whenLeadershipFresh: () => null,
  isReachable: () => true,
  isPermanentlyLost: () => false,
  canCommit: () => true,
  sendWindowOf: () => null,
  throttle: null,
}

/** The log, network and callbacks of one replica's `Consensus`. */
export interface ConsensusOptions extends PurgeGuardOptions, DamageGuardOptions, ReplicatorOptions {
  readonly self: ReplicaId
  readonly network: ReplicaNetwork
  /** Appends a batch from the leader, which already has its offsets and term. */
  append(batch: Buffer): void
  /**
   * Called when the log is truncated to `offset` because later entries conflict with the leader's. The offset
   * is -1 if the log is reset.
   */
  onTruncationStarted(offset: number): void
  /**
   * Called when a truncation is complete and the state derived from the remaining records has been rebuilt.
   */
  onTruncationFinished(): void
  /** Limits how far this replica follows the log start offset of another one. Default: no limit. */
  readonly allowedLocalStart?: (offset: number) => number
  /** Called when the log start offset has advanced. */
  onLogStartMoved(): void
  /** Called when the Raft role, term, leader, voters or commit position may have changed. */
  onChanged(): void
  /** Called when a follower has committed records that are missing from this leader's log. */
  onFollowerDiverged(follower: ReplicaId, endOffset: number): void
}

/** The buffer of received Raft entries, held until the log has written up to `endOffset`. */
interface BorrowedBuffer {
  readonly endOffset: number
  readonly release: () => void
}

/**
 * Drives the Raft group of one partition replica: calls the I/O-free `RaftGroup` and applies its output to
 * the log, the Raft journal and the network. Implements the caller's side of the `RaftGroup` contract, except
 * for timers, which all groups share.
 */
export class Consensus implements LocalReplica {
  readonly #options: ConsensusOptions
  readonly group: RaftGroup
  readonly logStart: LogStartAgreement
  readonly #replicator: FollowerReplicator
  readonly #purgeGuard: PurgeGuard
  readonly #damageGuard: DamageGuard
  /** The leader sends a reset once and waits for the acknowledgement, so one that is not allowed yet must not be dropped. */
  #deferredReset: ResetLog | null = null
  #isCalling = false
  #borrowed: BorrowedBuffer[] = []

  constructor(options: ConsensusOptions) {
    const { self, log } = options
    this.#options = options
    this.#replicator = new FollowerReplicator(options, (send) => this.withGroup(send))
    this.group = new RaftGroup({
      self,
      hardState: log.replica.hardState,
      log: log.replica,
      isPermanentlyRemoved: (voter) => options.network.isPermanentlyLost(this, voter),
      canCommit: () => this.logStart.canCommit() && options.network.canCommit(this),
      canLeaveJoint: () => this.logStart.canCompleteVoterChange(),
    })
    this.logStart = new LogStartAgreement(
      log,
      this.group,
      () => options.onLogStartMoved(),
      options.allowedLocalStart ?? ((offset) => offset),
    )
    this.#purgeGuard = new PurgeGuard(options, (mismatch) => options.network.send(this, mismatch))
    this.#damageGuard = new DamageGuard(options, (mismatch) => options.network.send(this, mismatch))
  }

  get topicId(): Uuid {
    return this.#options.log.topicId
  }

  get partition(): number {
    return this.#options.log.partition
  }

  get self(): ReplicaId {
    return this.group.self
  }

  get role(): RoleName {
    return this.group.role
  }

  get term(): number {
    return this.group.term
  }

  /** The leader of the current term, or null if unknown. */
  get leader(): ReplicaId | null {
    return this.group.leader
  }

  get voters(): Voters {
    return this.group.voters
  }

  /**
   * The last committed term mark (a Raft entry that starts a term or changes the voters). Later marks can
   * still be truncated, which restores the earlier voters.
   */
  get committedMark(): Mark {
    const { marks } = this.#options.log
    const { term, minor } = this.commit
    const last = marks.last()
    if (last.term === term && last.minor === minor) return last
    return marks.at(Math.max(0, marks.floorIndex(term, minor)))
  }

  /** The position up to which the log is committed, as far as this replica knows. */
  get commit(): LogPosition {
    return this.group.commit
  }

  /** Whether the local disk has failed. The replica then no longer takes part in Raft. */
  get hasFailed(): boolean {
    return this.#options.log.appendRejection() === 'failed'
  }

  /** Whether this replica is the Raft leader, even if it has not yet committed an entry in its term. */
  get isRaftLeader(): boolean {
    const { role } = this.group
    return role === 'elected' || role === 'leader' || role === 'resigning'
  }

  /** The commit position last reported by the leader, which may be beyond the end of the local log. */
  get leaderCommit(): LogPosition | null {
    return this.group.leaderCommit
  }

  /** The replicas to which this leader replicates the log. */
  get followers(): readonly ReplicaId[] {
    return this.group.followers
  }

  /**
   * Returns the position that a follower is known to have persisted, or null if unknown or this replica is
   * not the leader.
   */
  matchOf(follower: ReplicaId): LogPosition | null {
    return this.group.matchOf(follower)
  }

  /**
   * Returns whether another replica's broker is connected and has the data directory that holds the replica.
   */
  isReachable(replica: ReplicaId): boolean {
    return this.#options.network.isReachable(replica)
  }

  /** Sets the non-voting replicas that also receive the log. */
  setLearners(learners: readonly ReplicaId[]): void {
    this.withGroup((group) => group.setLearners(learners))
  }

  /** Starts a change of the voters through joint consensus (Raft §6). */
  changeVoters(voters: readonly ReplicaId[]): void {
    this.withGroup((group) => group.changeVoters(voters))
  }

  /** Starts an election, if this replica is eligible. */
  campaign(): void {
    this.withGroup((group) => group.campaign())
  }

  /** Follows the log start offset of the other replicas as far as `allowedLocalStart` permits now. */
  adoptLogStart(): void {
    const reset = this.#deferredReset
    this.#deferredReset = null
    if (reset !== null) this.receive(reset, true)
    this.logStart.adopt()
  }

  /** Notifies the Raft group that a heartbeat interval has passed. */
  tick(): void {
    this.withGroup((group) => group.tickPreCandidate())
  }

  /**
   * Passes an incoming message to the Raft group. `release` is called once the buffers of its entries are no
   * longer needed, but is not guaranteed to be called.
   */
  receive(received: RaftMessage, isLeaderAlive: boolean, release: (() => void) | null = null): void {
    const message = this.#damageGuard.filter(received, this.group)
    const rejection = this.#options.log.appendRejection()
    if (rejection === 'failed' || rejection === 'closed' || !hasConsistentTerms(message)) return
    if (message.type === 'append-ack' && this.#hasFollowerDiverged(message)) {
      this.#options.onFollowerDiverged(message.from, message.position.offset)
      return
    }
    if (message.type === 'append' && message.term >= this.term && !this.#purgeGuard.canAccept(message)) return
    if (message.type === 'reset' && message.term >= this.term && !this.logStart.allowsReset(message)) {
      this.#deferredReset = message
      return
    }
    if (message.type === 'append-ack') this.logStart.recordAck(message)
    this.withGroup((group) => group.step(message, isLeaderAlive))
    if (release !== null) this.#releaseWhenWritten(release)
  }

  /**
   * Returns whether a follower acknowledges entries in this term that the leader does not have. Elections
   * cannot cause this, but an unsafe recovery can if other replicas are still running. The follower is sent
   * nothing, because both sides would only repeat their positions.
   */
  #hasFollowerDiverged({ term, position }: AppendAck): boolean {
    if (!this.isRaftLeader || term !== this.term) return false
    const { marks, startOffset, endOffset } = this.#options.log
    return position.offset > startOffset && !marks.contains(position, endOffset)
  }

  /**
   * Calls `release` when everything appended so far is written. Never calls it during a truncation, when it
   * is unknown what still references the buffer.
   */
  #releaseWhenWritten(release: () => void): void {
    const { endOffset, writtenEndOffset, replica } = this.#options.log
    if (replica.isTruncating) return
    if (writtenEndOffset >= endOffset) release()
    else this.#borrowed.push({ endOffset, release })
  }

  #releaseWritten(): void {
    const { writtenEndOffset } = this.#options.log
    while (this.#borrowed.length > 0 && this.#borrowed[0]!.endOffset <= writtenEndOffset)
      this.#borrowed.shift()!.release()
  }

  /** Notifies the Raft group that the log's end offset or durable offset has advanced. */
  onLogProgress(): void {
    if (this.#borrowed.length > 0) this.#releaseWritten()
    this.withGroup((group) => group.onLogProgress())
  }

  /** Reports that messages to a follower may have been lost, so that the leader probes its position again. */
  reportUnreachable(follower: ReplicaId): void {
    this.withGroup((group) => group.reportUnreachable(follower))
  }

  stepDown(): void {
    this.withGroup((group) => group.stepDown())
  }

  /**
   * Steps down immediately and prompts the most up-to-date reachable voter to start an election. Does not
   * wait for that voter to catch up, because the local disk is unreliable. A voter that is missing
   * acknowledged records cannot win.
   */
  stepDownToSuccessor(): void {
    const { term, self } = this
    const successor = this.bestSuccessor((voter) => this.isReachable(voter))
    this.stepDown()
    if (successor !== null)
      this.#options.network.send(this, { type: 'timeout-now', from: self, to: successor, term })
  }

  /**
   * Returns the most up-to-date other voter that satisfies `isEligible`, or null if there is none or this
   * replica is not the leader.
   */
  bestSuccessor(isEligible: (voter: ReplicaId) => boolean): ReplicaId | null {
    if (!this.isRaftLeader) return null
    const candidates = this.voters.current.filter((voter) => voter !== this.self && isEligible(voter))
    return mostUpToDate(candidates, (voter) => this.matchOf(voter))
  }

  /**
   * Transfers the leadership to `successor` once it has caught up. Returns the reason for a rejection, or
   * null if the transfer has started.
   */
  transferTo(successor: ReplicaId): LeaderRejection | null {
    let rejection: LeaderRejection | null = null
    this.withGroup((group) => {
      rejection = group.transferLeadership(successor)
    })
    return rejection
  }

  /** Cancels a leadership transfer that is in progress. */
  cancelTransfer(): void {
    this.withGroup((group) => group.cancelTransfer())
  }

  /**
   * Runs `action` on the Raft group, then processes all resulting log changes, hard state and messages. Not
   * reentrant.
   */
  withGroup(action: (group: RaftGroup) => void): void {
    assert(!this.#isCalling, 'calls into a Raft group must not be reentrant')
    this.#isCalling = true
    const group = this.group
    action(group)
    for (;;) {
      this.#replicator.send(group)
      const ready = group.takeReady()
      if (ready === null) break
      for (const change of ready.changes) this.#applyLogChange(change)
      if (ready.hardState !== null) this.#persist(ready.hardState)
      for (const message of ready.messages)
        this.#options.network.send(this, this.#withLogState(message), this.#replicator.retain(message))
      if (ready.changes.length > 0) group.onLogProgress()
    }
    this.#isCalling = false
    const ack = this.logStart.takeUpdatedAck()
    if (ack !== null) this.#options.network.send(this, ack)
    this.logStart.adopt()
    this.#options.onChanged()
    this.#options.network.onReplicaChanged(this)
    this.#damageGuard.check(group)
  }

  /** Adds the fields that describe what this replica has deleted from its log. */
  #withLogState(message: RaftMessage): RaftMessage {
    if (message.type === 'append-ack') return this.logStart.withStartOffset(message)
    return message.type === 'append' ? withPurgeState(message, this.#options.log) : message
  }

  #persist(hardState: HardState): void {
    const { log, journal } = this.#options
    const lsn = log.replica.setHardState(hardState)
    journal.whenDurable(lsn, () => this.withGroup((group) => group.onPersisted(hardState)))
  }

  #applyLogChange(change: LogChange): void {
    const { replica } = this.#options.log
    switch (change.type) {
      case 'mark':
        replica.appendMark(change.mark)
        return
      case 'append':
        for (const entry of change.entries) this.#appendEntry(entry, change.from)
        return
      case 'truncate':
        this.#borrowed = []
        this.#awaitTruncation(replica.truncateTo(change.keep, change.marks))
        this.#options.onTruncationStarted(change.keep.offset)
        return
      case 'reset':
        this.#borrowed = []
        this.#awaitTruncation(replica.resetTo(change.mark, change.startOffset))
        this.#options.onTruncationStarted(-1)
        return
      case 'claim':
        replica.raiseClaim(change.position)
    }
  }

  /** Appends an entry from the leader, skipping the batches before offset `from`. */
  #appendEntry(entry: RaftEntry, from: number): void {
    const { log, append } = this.#options
    if (entry.type === 'mark') {
      log.replica.appendMark(entry.mark, false)
      return
    }
    const { bytes } = entry
    for (let position = 0; position < bytes.length; ) {
      const batch = bytes.subarray(position, position + batchBytes(bytes, position))
      position += batch.length
      if (batchNextOffset(batch, 0) > from) append(batch)
    }
    if (entry.to > log.endOffset) log.fillGapTo(entry.to)
  }

  /**
   * Resumes the Raft group after a log truncation. A failed truncation fails the data directory, and is
   * reported there.
   */
  #awaitTruncation(truncation: Promise<void>): void {
    truncation.then(() => {
      this.#options.onTruncationFinished()
      this.onLogProgress()
    }, rethrowAssertion)
  }
}

/**
 * Returns whether every batch in a Raft append message has the term of the preceding term mark (the entry
 * that starts a term). Other batches cannot come from the leader's log.
 */
function hasConsistentTerms(message: RaftMessage): boolean {
  if (message.type !== 'append') return true
  let { term } = message.previous
  for (const entry of message.entries) {
    if (entry.type === 'mark') {
      term = entry.mark.term
      continue
    }
    const { bytes } = entry
    for (let position = 0; position < bytes.length; position += batchBytes(bytes, position))
      if (batchLeaderEpoch(bytes, position) !== term) return false
  }
  return true
}
