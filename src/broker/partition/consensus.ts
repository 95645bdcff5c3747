import { AssertionError, assert } from '../../base/assert.ts'
import { comparePositions, type LogPosition } from '../../base/log-position.ts'
import type { Mark } from '../../base/marks.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { batchBytes, batchLeaderEpoch, batchNextOffset } from '../../protocol/record-batch.ts'
import type { LocalReplica } from '../../raft/beats/beat.ts'
import { RaftGroup } from '../../raft/group.ts'
import type { HardState } from '../../raft/group-options.ts'
import type { LeaderRefusal } from '../../raft/leadership.ts'
import type { Entry, Held, Message } from '../../raft/messages.ts'
import type { Voters } from '../../raft/quorum.ts'
import type { LogChange } from '../../raft/replicated-log.ts'
import type { RoleName } from '../../raft/role.ts'
import type { CopyPace } from './copy-pace.ts'
import { DamageGuard, type DamageGuardOptions } from './damage-guard.ts'
import { FollowerFeed } from './follower-feed.ts'
import { LogStartAgreement } from './log-start-agreement.ts'
import { PurgeGuard, type PurgeGuardOptions, withPurgeState } from './purge-guard.ts'

/** The way from the replicas of this broker to others, and what all of them have in common. */
export interface ReplicaNetwork {
  /** Takes up a replica, whose core has not been called yet. The preferred one of a new group is to lead it. */
  begin(replica: Consensus, isPreferred: boolean): void
  /** The replica is closed. */
  end(replica: Consensus): void
  /** Sends a message, which may be lost. Its bytes are borrowed until `released`, which is called once. */
  send(replica: Consensus, message: Message, released?: (() => void) | null): void
  /** The core was called, and all that it wanted is done. */
  changed(replica: Consensus): void
  /** Resolves to whether the replica led its group when it was asked; null: it has no others, and does. */
  confirmLeadership(replica: Consensus): Promise<boolean> | null
  /**
   * null, unless the process stood still a moment ago: then others may lead by now what is led here, and it resolves when that is known.
   * What a leader tells of its own knowledge waits for it.
   */
  whenSure(): Promise<void> | null
  /** Whether another replica's broker is connected, and has the directory in which that is. */
  isReached(replica: ReplicaId): boolean
  /** Whether the cluster knows that another voter of the replica's group will never run again with what it had. */
  isGone(replica: Consensus, voter: ReplicaId): boolean
  /** Whether a leader may commit what a quorum holds. One that may not is told by `progressed` when it may. */
  mayCommit(replica: Consensus): boolean
  /** The bounds on what is sent to followers that lag behind; null: there are none. */
  readonly pace: CopyPace | null
}

/** The network of a broker that is alone. */
export const ALONE: ReplicaNetwork = {
  begin: () => {},
  end: () => {},
  send: () => {},
  changed: () => {},
  confirmLeadership: () => null,
  whenSure: () => null,
  isReached: () => true,
  isGone: () => false,
  mayCommit: () => true,
  pace: null,
}

interface ConsensusOptions extends PurgeGuardOptions, DamageGuardOptions {
  readonly self: ReplicaId
  readonly network: ReplicaNetwork
  /** Appends a batch of the leader's, which has its offsets and its term. */
  append(batch: Buffer): void
  /** The log ends at `offset` now: what lay behind conflicted with the leader's. */
  wasCut(offset: number): void
  /** The cut is done, and what follows from the records that are left is known again. */
  cutEnded(): void
  /** The log has come to start later. */
  startMoved(): void
  /** Is called when anything of the group may have changed: role, term, leader, voters, commit. */
  changed(): void
  /** The log could not be read for a follower. It is tried again. */
  readFailed(error: unknown): void
  /** Whether nobody waits for what a follower lacks. */
  mayWait(follower: ReplicaId): boolean
  /** A follower has committed records that the log here, which it is to follow, does not have. */
  contradicted(follower: ReplicaId, endOffset: number): void
}

/** Memory of entries that were taken, until the log has written them. */
interface Borrowed {
  readonly endOffset: number
  readonly release: () => void
}

/**
 * The owner of a Raft core: has it decide, and does what it wants of log, journal and network. It keeps the duties that
 * `RaftGroup` names, but for those about time, which are of all groups together.
 */
export class Consensus implements LocalReplica {
  readonly #options: ConsensusOptions
  readonly group: RaftGroup
  readonly logStart: LogStartAgreement
  readonly #feed: FollowerFeed
  readonly #purgeGuard: PurgeGuard
  readonly #damageGuard: DamageGuard
  #isCalling = false
  #borrowed: Borrowed[] = []

  constructor(options: ConsensusOptions) {
    const { self, log } = options
    this.#options = options
    this.#feed = new FollowerFeed(options, (send) => this.call(send))
    this.group = new RaftGroup({
      self,
      hardState: log.replica.hardState,
      log: log.replica,
      isGone: (voter) => options.network.isGone(this, voter),
      mayCommit: () => this.logStart.mayCommit() && options.network.mayCommit(this),
      mayEndChange: () => this.logStart.mayEndChange(),
    })
    this.logStart = new LogStartAgreement(log, this.group, () => options.startMoved())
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

  /** The leader of the term; null: it is not known. */
  get leader(): ReplicaId | null {
    return this.group.leader
  }

  get voters(): Voters {
    return this.group.voters
  }

  /** The last mark that is committed. A later one may still be cut off, and then those before it decide again. */
  get committedMark(): Mark {
    const { marks } = this.#options.log
    const { term, minor } = this.commit
    const last = marks.last()
    if (last.term === term && last.minor === minor) return last
    return marks.at(Math.max(0, marks.floor(term, minor)))
  }

  /** The position up to which the log is committed, as far as this replica knows. */
  get commit(): LogPosition {
    return this.group.commit
  }

  /** Whether the disk here has failed: the replica takes no part in anything any more. */
  get hasFailed(): boolean {
    return this.#options.log.refusal() === 'failed'
  }

  /** Whether it leads, committed or not, and may be asked to append. */
  get isLeading(): boolean {
    const { role } = this.group
    return role === 'elected' || role === 'leader' || role === 'resigning'
  }

  /** See RaftGroup.leaderCommit. */
  get leaderCommit(): LogPosition | null {
    return this.group.leaderCommit
  }

  /** The replicas that it sends the log, as a leader. */
  get followers(): readonly ReplicaId[] {
    return this.group.followers
  }

  /** See RaftGroup.matchOf. */
  matchOf(follower: ReplicaId): LogPosition | null {
    return this.group.matchOf(follower)
  }

  /** See ReplicaNetwork.isReached. */
  isReached(replica: ReplicaId): boolean {
    return this.#options.network.isReached(replica)
  }

  /** See RaftGroup.feed. */
  feed(learners: readonly ReplicaId[]): void {
    this.call((group) => group.feed(learners))
  }

  /** See RaftGroup.changeVoters. */
  changeVoters(voters: readonly ReplicaId[]): void {
    this.call((group) => group.changeVoters(voters))
  }

  /** See RaftGroup.stand. */
  stand(): void {
    this.call((group) => group.stand())
  }

  /** See RaftGroup.beat. */
  beat(): void {
    this.call((group) => group.beat())
  }

  /** See RaftGroup.receive. `release` is called once nobody needs the memory of its entries any more, or not at all. */
  receive(received: Message, isLeaderAlive: boolean, release: (() => void) | null = null): void {
    const message = this.#damageGuard.filter(received, this.group)
    const refusal = this.#options.log.refusal()
    if (refusal === 'failed' || refusal === 'closed' || !areOfTheirTerms(message)) return
    if (message.type === 'held' && this.#isContradicted(message)) {
      this.#options.contradicted(message.from, message.position.offset)
      return
    }
    if (message.type === 'append' && message.term >= this.term && !this.#purgeGuard.admits(message)) return
    if (message.type === 'held') this.logStart.received(message)
    this.call((group) => group.receive(message, isLeaderAlive))
    if (release !== null) this.#borrow(release)
  }

  /**
   * Whether a follower holds what a leader lacks, in this term. No election comes to that, but a copy that was made the only one does, while
   * others still run. It is sent nothing: both would only repeat what they have.
   */
  #isContradicted({ term, position }: Held): boolean {
    if (!this.isLeading || term !== this.term) return false
    const { marks, startOffset, endOffset } = this.#options.log
    return position.offset > startOffset && !marks.contains(position, endOffset)
  }

  /** Has `release` called when all that was appended by now is written. While the log is cut nobody knows who still has the memory. */
  #borrow(release: () => void): void {
    const { endOffset, writtenEndOffset, replica } = this.#options.log
    if (replica.isCutting) return
    if (writtenEndOffset >= endOffset) release()
    else this.#borrowed.push({ endOffset, release })
  }

  #giveBack(): void {
    const { writtenEndOffset } = this.#options.log
    while (this.#borrowed.length > 0 && this.#borrowed[0]!.endOffset <= writtenEndOffset)
      this.#borrowed.shift()!.release()
  }

  /** The log has moved: its end, or what of it is on stable storage. */
  progressed(): void {
    if (this.#borrowed.length > 0) this.#giveBack()
    this.call((group) => group.progressed())
  }

  /** See RaftGroup.unanswered. */
  unanswered(follower: ReplicaId): void {
    this.call((group) => group.unanswered(follower))
  }

  stepDown(): void {
    this.call((group) => group.stepDown())
  }

  /**
   * Leads no longer, at once, and has the voter that holds most of the log stand: nothing is to be waited for, since the disk here is not
   * to be relied on. Who lacks something that was acknowledged is not elected.
   */
  abdicate(): void {
    const { term, self } = this
    const successor = this.successorAmong((voter) => this.isReached(voter))
    this.stepDown()
    if (successor !== null)
      this.#options.network.send(this, { type: 'stand-now', from: self, to: successor, term })
  }

  /** The other voter that holds most of the log, of those that `isFit`; null: this replica does not lead, or there is none. */
  successorAmong(isFit: (voter: ReplicaId) => boolean): ReplicaId | null {
    if (!this.isLeading) return null
    let best: ReplicaId | null = null
    let bestMatch: LogPosition | null = null
    for (const voter of this.voters.current) {
      const match = voter === this.self ? null : this.matchOf(voter)
      if (match === null || !isFit(voter)) continue
      if (bestMatch !== null && comparePositions(match, bestMatch) <= 0) continue
      best = voter
      bestMatch = match
    }
    return best
  }

  /** See RaftGroup.transferTo. */
  transferTo(successor: ReplicaId): LeaderRefusal | null {
    let refusal: LeaderRefusal | null = null
    this.call((group) => {
      refusal = group.transferTo(successor)
    })
    return refusal
  }

  /** See RaftGroup.cancelTransfer. */
  cancelTransfer(): void {
    this.call((group) => group.cancelTransfer())
  }

  /** Has the core do `work`, then does what it wants, until it wants nothing more. */
  call(work: (group: RaftGroup) => void): void {
    assert(!this.#isCalling, 'calls into a Raft group must not be reentrant')
    this.#isCalling = true
    const group = this.group
    work(group)
    for (;;) {
      this.#feed.send(group)
      const ready = group.take()
      if (ready === null) break
      for (const change of ready.changes) this.#change(change)
      if (ready.hardState !== null) this.#persist(ready.hardState)
      for (const message of ready.messages)
        this.#options.network.send(this, this.#withLogState(message), this.#feed.lend(message))
      if (ready.changes.length > 0) group.progressed()
    }
    this.#isCalling = false
    const ack = this.logStart.takeUpdatedAck()
    if (ack !== null) this.#options.network.send(this, ack)
    this.logStart.adopt()
    this.#options.changed()
    this.#options.network.changed(this)
    this.#damageGuard.check(group)
  }

  /** Adds the fields that describe what this replica has deleted from its log. */
  #withLogState(message: Message): Message {
    if (message.type === 'held') return this.logStart.withStart(message)
    return message.type === 'append' ? withPurgeState(message, this.#options.log) : message
  }

  #persist(hardState: HardState): void {
    const { log, journal } = this.#options
    const lsn = log.replica.setHardState(hardState)
    journal.whenDurable(lsn, () => this.call((group) => group.persisted(hardState)))
  }

  #change(change: LogChange): void {
    const { replica } = this.#options.log
    switch (change.type) {
      case 'mark':
        replica.appendMark(change.mark)
        return
      case 'append':
        for (const entry of change.entries) this.#take(entry, change.from)
        return
      case 'cut':
        this.#borrowed = []
        this.#whenCut(replica.truncateTo(change.keep, change.marks))
        this.#options.wasCut(change.keep.offset)
        return
      case 'reset':
        this.#borrowed = []
        this.#whenCut(replica.resetTo(change.mark, change.startOffset))
        this.#options.wasCut(-1)
        return
      case 'claim':
        replica.owe(change.position)
    }
  }

  /** Adds an entry of the leader's, from the offset `from` on. */
  #take(entry: Entry, from: number): void {
    const { log, append } = this.#options
    if (entry.type === 'mark') {
      log.replica.appendMark(entry.mark, false)
      return
    }
    const { bytes } = entry
    for (let at = 0; at < bytes.length; ) {
      const batch = bytes.subarray(at, at + batchBytes(bytes, at))
      at += batch.length
      if (batchNextOffset(batch, 0) > from) append(batch)
    }
    if (entry.to > log.endOffset) log.fillTo(entry.to)
  }

  /** A cut that fails ends the directory, which is told elsewhere. */
  #whenCut(cut: Promise<void>): void {
    cut.then(
      () => {
        this.#options.cutEnded()
        this.progressed()
      },
      (error: unknown) => {
        if (error instanceof AssertionError) throw error
      },
    )
  }
}

/** Whether the batches of an append carry the terms of the marks that they lie behind: others are not the leader's. */
function areOfTheirTerms(message: Message): boolean {
  if (message.type !== 'append') return true
  let { term } = message.previous
  for (const entry of message.entries) {
    if (entry.type === 'mark') {
      term = entry.mark.term
      continue
    }
    const { bytes } = entry
    for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
      if (batchLeaderEpoch(bytes, at) !== term) return false
  }
  return true
}
