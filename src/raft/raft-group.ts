import { assert } from '../base/assert.ts'
import { FollowerState } from './follower-state.ts'
import { type LeaderRejection, LeaderState } from './leader-state.ts'
import { entriesByteLength, positionAfter } from './log-matching.ts'
import type {
  AppendAck,
  AppendEntries,
  AppendReject,
  RaftEntry,
  RaftMessage,
  VoteReply,
  VoteRequest,
} from './messages.ts'
import { comparePositions, type LogPosition } from './model/log-position.ts'
import type { ReplicaId } from './model/replica-id.ts'
import type { Mark } from './model/term-marks.ts'
import { allVoters, electionVotersOf, type Voters } from './quorum.ts'
import {
  containsPosition,
  endPosition,
  hasLostAckedEntries,
  isMarkCommitted,
  type LogChange,
  mayBeVoter,
  type ReplicatedLog,
  startPosition,
} from './replicated-log.ts'
import {
  type FollowerRole,
  isAboutToCampaign,
  isValidRoleTransition,
  type RaftRole,
  type RoleName,
} from './role.ts'
import { VoteTracker } from './vote-tracker.ts'
import { canGrantVote, logCompletenessFlags } from './voting.ts'

/** The term and vote, which must be durable before a vote is requested or granted (Raft §5.2). */
export interface HardState {
  readonly term: number
  readonly votedFor: ReplicaId | null
}

/** The initial state and the dependencies of a `RaftGroup`. */
interface RaftGroupOptions {
  readonly self: ReplicaId
  readonly hardState: HardState
  readonly log: ReplicatedLog
  /** Returns whether neither the voter nor any copy of its data will ever take part in the group again. */
  readonly isPermanentlyRemoved: (voter: ReplicaId) => boolean
  /**
   * Called before a leader advances its commit position. Return false to delay the commit, and call
   * `onLogProgress` when it may proceed.
   */
  readonly canCommit: () => boolean
  /**
   * Called before a Raft leader completes a membership change by leaving the joint configuration. Return
   * false to delay that, as with `canCommit`. Default: always allowed.
   */
  readonly canLeaveJoint?: () => boolean
}

/**
 * The output of a `RaftGroup`, like etcd's Ready. The caller applies the log changes, writes the hard state
 * and sends the messages, in that order.
 */
interface Ready {
  readonly changes: readonly LogChange[]
  /** The term and vote to write to the Raft journal after the records of `changes`, or null if unchanged. */
  readonly hardState: HardState | null
  readonly messages: readonly RaftMessage[]
}

const NO_REPLICAS: readonly ReplicaId[] = []

/**
 * The Raft algorithm (Ongaro's thesis) for one replica of one partition. Like etcd's RawNode, it has no
 * clock, disk or network. Log entries are Kafka record batches and term marks, which start a term or change
 * the voters and use no offset. It therefore compares log positions where Raft compares indexes.
 *
 * The caller's contract:
 * 1. After each call, call `takeReady` and apply its result in order. The log must reflect each change
 *    immediately. Messages may be sent immediately.
 * 2. Call `onPersisted` when a hard state, and every earlier Raft journal record, is durable.
 * 3. Call `onLogProgress` when the end or the durable end of the log moves, and when a truncation completes.
 * 4. Call `campaign` after a randomized election timeout without a leader, and `tickPreCandidate` at each
 *    heartbeat interval of a pre-candidate.
 * 5. Send heartbeats. Call `stepDown` if no quorum responds for an election timeout, even after a pause.
 *    `HeartbeatManager` does 4 and 5.
 * 6. Messages may be lost, duplicated or reordered. Drop those that were sent before the receiver started.
 * 7. Committed records before the `startOffset` of a leader's message may be deleted at any time.
 * 8. A replica whose log or journal was lost must never rejoin with the same replica id.
 */
export class RaftGroup {
  readonly self: ReplicaId
  readonly #log: ReplicatedLog
  readonly #isPermanentlyRemoved: (voter: ReplicaId) => boolean
  readonly #options: RaftGroupOptions
  #hardState: HardState
  #isPersisted = true
  #role: RaftRole
  #commit: LogPosition
  #changes: LogChange[] = []
  #messages: RaftMessage[] = []
  #newHardState: HardState | null = null

  constructor(options: RaftGroupOptions) {
    this.self = options.self
    this.#log = options.log
    this.#isPermanentlyRemoved = options.isPermanentlyRemoved
    this.#options = options
    this.#hardState = options.hardState
    this.#commit = startPosition(options.log)
    this.#role = this.#createFollowerRole(null)
  }

  get role(): RoleName {
    return this.#role.name
  }

  /** The current Raft term, which is also Kafka's leader epoch. */
  get term(): number {
    return this.#hardState.term
  }

  /** Whether the current term and vote are durable. */
  get isPersisted(): boolean {
    return this.#isPersisted
  }

  /** The leader of the current term, or null if it is unknown. */
  get leader(): ReplicaId | null {
    if ('leadership' in this.#role) return this.self
    return this.#role.name === 'follower' ? this.#role.state.leader : null
  }

  /** The latest voter configuration in the log, whether or not it is committed. */
  get voters(): Voters {
    const { voters, oldVoters } = this.#log.marks.last()
    return { current: voters, old: oldVoters }
  }

  get #electionVoters(): Voters {
    return electionVotersOf(this.voters, this.#isPermanentlyRemoved)
  }

  /**
   * The position up to which the log is committed, as far as this replica knows. Its offset is the high
   * watermark.
   */
  get commit(): LogPosition {
    return this.#commit
  }

  /**
   * On a follower, the leader's commit position, which may be beyond the local log, or null if it is unknown.
   * In other roles, the local commit position.
   */
  get leaderCommit(): LogPosition | null {
    return this.#role.name === 'follower' ? this.#role.state.leaderCommit : this.#commit
  }

  get startOffset(): number {
    return this.#log.startOffset
  }

  /** On a follower, the highest log start offset that its leader has sent. Otherwise -1. */
  get leaderStartOffset(): number {
    return this.#role.name === 'follower' ? this.#role.state.leaderStartOffset : -1
  }

  /**
   * The voters and learners that this leader replicates to; empty in other roles. The same array is returned
   * until the membership changes.
   */
  get followers(): readonly ReplicaId[] {
    return this.#leadership?.followers ?? NO_REPLICAS
  }

  /**
   * Returns the position that `follower` has acknowledged as durable (Raft's matchIndex), or null if it is
   * unknown or this replica is not the leader.
   */
  matchOf(follower: ReplicaId): LogPosition | null {
    return this.#leadership?.progressOf(follower)?.match ?? null
  }

  /** Returns and clears the pending log changes, hard state and messages. Returns null if there are none. */
  takeReady(): Ready | null {
    if (this.#changes.length === 0 && this.#messages.length === 0 && this.#newHardState === null) return null
    const ready = { changes: this.#changes, hardState: this.#newHardState, messages: this.#messages }
    this.#changes = []
    this.#newHardState = null
    this.#messages = []
    return ready
  }

  /**
   * Starts an election, beginning with a pre-vote. Call when the election timeout expires. Returns false if
   * this replica is the leader or is not eligible.
   */
  campaign(): boolean {
    if (this.#leadership !== null) return false
    if (!this.#canCampaign()) {
      this.#becomeFollower(null)
      return false
    }
    const position = endPosition(this.#log)
    const votes = new VoteTracker(position)
    votes.recordVote(this.self, true, position)
    if (votes.hasQuorum(this.#electionVoters)) this.#becomeCandidate()
    else {
      this.#become({ name: 'pre-candidate', votes, deferredTicks: 0 })
      this.#requestVotes(votes)
    }
    return true
  }

  /**
   * Advances a pre-candidate that has won the pre-vote; call once per heartbeat interval. It starts the
   * election, after giving a rival or a voter with a more up-to-date log one interval to go first.
   */
  tickPreCandidate(): void {
    const role = this.#role
    if (role.name !== 'pre-candidate' || !role.votes.hasQuorum(this.#electionVoters)) return
    if (role.votes.takeRival()) return
    const { betterCandidate } = role.votes
    if (betterCandidate === null || role.deferredTicks > 0) this.#becomeCandidate()
    else {
      role.deferredTicks++
      this.#send({ type: 'timeout-now', from: this.self, to: betterCandidate, term: this.term })
    }
  }

  /** Reports that `hardState` is durable, which releases the votes and responses that were waiting for it. */
  onPersisted(hardState: HardState): void {
    if (hardState !== this.#hardState) return
    this.#isPersisted = true
    const role = this.#role
    if (role.name === 'candidate') {
      role.votes.recordVote(this.self, true, endPosition(this.#log))
      this.#requestVotes(role.votes)
      this.#maybeBecomeLeader()
    } else if (role.name === 'follower') {
      const { votedFor } = hardState
      if (votedFor !== null && votedFor !== this.self)
        this.#sendVoteResponse(votedFor, this.term, false, true)
      this.#respondToLeader(role)
    }
  }

  /** Reports that the end or the durable end of the log has moved. */
  onLogProgress(): void {
    if (this.#role.name === 'follower') this.#respondToLeader(this.#role)
    else this.#advanceLeader()
  }

  /**
   * Handles a message from another replica. Set `isLeaderAlive` if this replica is the leader or had contact
   * with its leader within the minimum election timeout; pre-votes are then rejected.
   */
  step(message: RaftMessage, isLeaderAlive: boolean): void {
    if (message.type === 'vote-request' && message.isPreVote) {
      this.#handlePreVote(message, isLeaderAlive || isAboutToCampaign(this.#role, this.#electionVoters))
      return
    }
    const isPreVoteGranted = message.type === 'vote-reply' && message.isPreVote && message.isGranted
    if (message.term > this.term && !isPreVoteGranted) {
      const votedFor = message.type === 'vote-request' && this.#canVoteFor(message) ? message.from : null
      this.#advanceTerm({ term: message.term, votedFor })
    }
    switch (message.type) {
      case 'vote-request':
        this.#handleVoteRequest(message)
        return
      case 'vote-reply':
        this.#handleVoteResponse(message)
        return
      case 'append':
      case 'heartbeat':
      case 'reset':
      case 'data-loss':
        this.#handleLeaderMessage(message)
        return
      case 'append-ack':
      case 'append-reject':
        this.#handleAppendResponse(message)
        return
      case 'timeout-now':
        if (message.term === this.term && this.#leadership === null && this.#canCampaign())
          this.#becomeCandidate()
        return
    }
  }

  /**
   * Returns the position after which to send entries to `follower`, or null if none should be sent now.
   * Queues a reset message if the log no longer contains that position.
   */
  nextFor(follower: ReplicaId): LogPosition | null {
    const progress = this.#leadership?.progressOf(follower) ?? null
    if (progress === null || !progress.canSend) return null
    if (progress.isReplicating && comparePositions(progress.next, endPosition(this.#log)) >= 0) return null
    if (containsPosition(this.#log, progress.next)) return progress.next
    const mark = this.#log.marks.first()
    const { startOffset } = this.#log
    progress.becomeProbe({ term: mark.term, minor: mark.minor, offset: startOffset })
    progress.recordSent(progress.next, 0)
    this.#send({ type: 'reset', from: this.self, to: follower, term: this.term, mark, startOffset })
    return null
  }

  /**
   * Sends the `entries` that follow `previous` in the log. Does nothing if `previous`, as returned by
   * `nextFor`, has become stale.
   */
  sendEntries(follower: ReplicaId, previous: LogPosition, entries: readonly RaftEntry[]): void {
    const progress = this.#leadership?.progressOf(follower) ?? null
    if (progress === null || !progress.canSend || comparePositions(progress.next, previous) !== 0) return
    progress.recordSent(positionAfter(previous, entries), entriesByteLength(entries))
    const { self: from, term, commit } = this
    const { startOffset } = this.#log
    this.#send({ type: 'append', from, to: follower, term, previous, entries, commit, startOffset })
  }

  /** Reports that messages to `follower` may have been lost, so that the leader probes its log again. */
  reportUnreachable(follower: ReplicaId): void {
    this.#leadership?.progressOf(follower)?.restartProbe()
  }

  /** Becomes a follower with no known leader, for example after a disk failure or the loss of a quorum. */
  stepDown(): void {
    this.#becomeFollower(null)
  }

  /** Sets the non-voting replicas that the leader also replicates to. */
  setLearners(learners: readonly ReplicaId[]): void {
    this.#leadership?.updateFollowers(learners)
  }

  /**
   * Starts a membership change by joint consensus (Raft §6), which then completes automatically. Returns the
   * reason for rejecting the change, or null if it started.
   */
  changeVoters(voters: readonly ReplicaId[]): LeaderRejection | null {
    if (this.#role.name !== 'leader') return this.#leadership === null ? 'not-leader' : 'leader-not-ready'
    const mark = this.#role.leadership.enterJointMark(this.#commit, voters)
    if (mark === null) return 'changing-voters'
    this.#changes.push({ type: 'mark', mark })
    return null
  }

  /**
   * Appends a term mark that sets `Mark.mirroredEnd` and keeps the voters. Does nothing unless this replica is a
   * ready leader without a change of voters in progress.
   */
  setMirroredEnd(mirroredEnd: number): void {
    const last = this.#log.marks.last()
    if (this.#role.name !== 'leader' || last.oldVoters !== null || !isMarkCommitted(last, this.#commit))
      return
    const mark = { ...last, minor: last.minor + 1, startOffset: this.#log.endOffset, mirroredEnd }
    this.#changes.push({ type: 'mark', mark })
  }

  /**
   * Transfers leadership to `transferee` as soon as it has the entire log. Nothing may be appended meanwhile.
   * Returns the reason for rejecting the transfer, or null if it started.
   */
  transferLeadership(transferee: ReplicaId): LeaderRejection | null {
    const role = this.#role
    if (role.name !== 'leader') return this.#leadership === null ? 'not-leader' : 'leader-not-ready'
    const { current, old } = this.voters
    if (old !== null) return 'changing-voters'
    if (!current.includes(transferee) || transferee === this.self) return 'not-a-voter'
    role.leadership.transferee = transferee
    this.#become({ name: 'resigning', leadership: role.leadership })
    this.#maybeSendTimeoutNow()
    return null
  }

  /** Aborts a leadership transfer that is taking too long, and resumes leading. */
  cancelTransfer(): void {
    if (this.#role.name !== 'resigning') return
    const { leadership } = this.#role
    leadership.transferee = null
    this.#become({ name: 'leader', leadership })
  }

  get #leadership(): LeaderState | null {
    return 'leadership' in this.#role ? this.#role.leadership : null
  }

  #become(role: RaftRole): void {
    assert(
      isValidRoleTransition(this.#role.name, role.name),
      `invalid Raft role transition from ${this.#role.name} to ${role.name}`,
    )
    this.#role = role
  }

  #becomeFollower(leader: ReplicaId | null): void {
    this.#become(this.#createFollowerRole(leader))
  }

  #createFollowerRole(leader: ReplicaId | null): FollowerRole {
    const state = new FollowerState(this.self, this.#log, this.term, leader, this.#commit)
    return { name: 'follower', state }
  }

  #advanceTerm(hardState: HardState): void {
    this.#persist(hardState)
    this.#becomeFollower(null)
  }

  #persist(hardState: HardState): void {
    assert(
      hardState.term > this.term || this.#hardState.votedFor === null,
      'a replica must vote at most once per Raft term',
    )
    this.#hardState = hardState
    this.#isPersisted = false
    this.#newHardState = hardState
  }

  #send(message: RaftMessage): void {
    this.#messages.push(message)
  }

  /**
   * Returns whether this replica may become a candidate: it must be a voter with a healthy log that has every
   * entry it ever acknowledged.
   */
  #canCampaign(): boolean {
    if (this.#log.isYieldingLeadership || !mayBeVoter(this.#log, this.#commit, this.self)) return false
    return !(this.#log.isTruncating || this.#log.hasUnreadableEntries) && !hasLostAckedEntries(this.#log)
  }

  #becomeCandidate(): void {
    this.#become({ name: 'candidate', votes: new VoteTracker(endPosition(this.#log)) })
    this.#persist({ term: this.term + 1, votedFor: this.self })
  }

  #requestVotes(votes: VoteTracker, voters = allVoters(this.voters)): void {
    const isPreVote = this.#role.name === 'pre-candidate'
    const term = this.term + (isPreVote ? 1 : 0)
    const completeness = logCompletenessFlags(
      this.#log,
      this.#commit,
      this.self,
      votes.isLogProvenComplete(this.#electionVoters),
    )
    const request = { isPreVote, ...completeness, position: endPosition(this.#log) }
    for (const to of voters)
      if (to !== this.self) this.#send({ type: 'vote-request', from: this.self, to, term, ...request })
  }

  #canVoteFor(request: VoteRequest): boolean {
    return canGrantVote(request, this.#log, this.#isPermanentlyRemoved)
  }

  #handlePreVote(request: VoteRequest, isElectionUnnecessary: boolean): void {
    const isGranted = request.term > this.term && !isElectionUnnecessary && this.#canVoteFor(request)
    const role = this.#role
    if (isGranted && request.from < this.self && role.name === 'pre-candidate') role.votes.recordRival()
    this.#sendVoteResponse(request.from, isGranted ? request.term : this.term, true, isGranted)
  }

  /**
   * Handles RequestVote. A rejection is sent immediately, and a vote only once it is durable (see
   * `onPersisted`).
   */
  #handleVoteRequest(request: VoteRequest): void {
    if (request.term === this.term && this.#role.name === 'follower') {
      const { votedFor } = this.#hardState
      if (votedFor === null && this.#canVoteFor(request))
        this.#persist({ term: this.term, votedFor: request.from })
      if (this.#hardState.votedFor === request.from) {
        if (this.#isPersisted) this.#sendVoteResponse(request.from, this.term, false, true)
        return
      }
    }
    this.#sendVoteResponse(request.from, this.term, false, false)
  }

  #sendVoteResponse(to: ReplicaId, term: number, isPreVote: boolean, isGranted: boolean): void {
    const position = endPosition(this.#log)
    this.#send({ type: 'vote-reply', from: this.self, to, term, isPreVote, isGranted, position })
  }

  #handleVoteResponse({ from, term, isPreVote, isGranted, position }: VoteReply): void {
    const role = this.#role
    if (role.name !== (isPreVote ? 'pre-candidate' : 'candidate') || !('votes' in role)) return
    if (isGranted && term !== this.term + (isPreVote ? 1 : 0)) return
    role.votes.recordVote(from, isGranted, position)
    this.#requestVotes(role.votes, role.votes.takeVotersToRetry(this.#electionVoters))
    if (role.name === 'candidate') this.#maybeBecomeLeader()
    else if (role.votes.hasQuorum(this.#electionVoters) && role.votes.isBestCandidate(this.#electionVoters))
      this.#becomeCandidate()
  }

  #maybeBecomeLeader(): void {
    const role = this.#role
    const electionVoters = this.#electionVoters
    if (role.name !== 'candidate' || !role.votes.hasQuorum(electionVoters)) return
    const { current, old } = electionVoters
    this.#become({ name: 'elected', leadership: new LeaderState(this.self, this.#log) })
    const startOffset = this.#log.endOffset
    const mark: Mark = { term: this.term, minor: 0, startOffset, voters: current, oldVoters: old }
    this.#changes.push({ type: 'mark', mark })
  }

  #handleLeaderMessage(
    message: Extract<RaftMessage, { type: 'append' | 'heartbeat' | 'reset' | 'data-loss' }>,
  ): void {
    const { from, term } = message
    if (term < this.term) {
      this.#send({ type: 'stale-term', from: this.self, to: from, term: this.term })
      return
    }
    if (this.#leadership !== null) return
    if (this.#role.name !== 'follower' || this.#role.state.leader !== from) this.#becomeFollower(from)
    const role = this.#role as FollowerRole
    switch (message.type) {
      case 'append':
        this.#handleAppend(role.state, message)
        break
      case 'reset': {
        const change = role.state.handleReset(message)
        if (change !== null) this.#changes.push(change)
        // The start of a log is always committed.
        if (change !== null) this.#commitTo(role.state.matched)
        break
      }
      case 'heartbeat':
        this.#commitTo(role.state.updateLeaderCommit(message))
        break
      case 'data-loss':
        if (message.position.term <= term) this.#changes.push({ type: 'claim', position: message.position })
    }
    this.#respondToLeader(role)
  }

  #handleAppend(state: FollowerState, append: AppendEntries): void {
    const result = state.handleAppend(append, this.#commit)
    if (result?.type === 'append-reject') this.#send(result)
    else if (result !== null) this.#changes.push(result)
    this.#commitTo(state.updateLeaderCommit(append))
  }

  #commitTo(commit: LogPosition): void {
    if (comparePositions(commit, this.#commit) > 0) this.#commit = commit
  }

  /** Sends any due append response, once the current term is durable and all log changes are applied. */
  #respondToLeader({ state }: FollowerRole): void {
    const response = this.#isPersisted && this.#changes.length === 0 ? state.takeResponse() : null
    if (response !== null) this.#send(response)
  }

  #handleAppendResponse(message: AppendAck | AppendReject): void {
    const leadership = this.#leadership
    const progress = leadership?.progressOf(message.from) ?? null
    if (leadership === null || progress === null || message.term !== this.term) return
    if (message.type === 'append-ack') {
      leadership.handleAck(progress, message.position)
      this.#advanceLeader()
      return
    }
    const position = leadership.handleReject(progress, message.hint)
    const envelope = { from: this.self, to: message.from, term: this.term }
    if (position !== null) this.#send({ type: 'data-loss', ...envelope, position })
  }

  #advanceLeader(): void {
    const leadership = this.#leadership
    if (leadership === null) return
    leadership.updateFollowers()
    const quorumMatch = leadership.quorumMatch()
    const canAdvance =
      quorumMatch !== null &&
      quorumMatch.term === this.term &&
      comparePositions(quorumMatch, this.#commit) > 0
    if (canAdvance && this.#options.canCommit()) {
      this.#commit = quorumMatch
      if (this.#role.name === 'elected') this.#become({ name: 'leader', leadership })
    }
    if (this.#role.name === 'leader') this.#maybeLeaveJoint(leadership)
    if (this.#role.name === 'resigning') this.#maybeSendTimeoutNow()
  }

  /**
   * Leaves the joint configuration once it is committed. A leader that is not among the new voters transfers
   * leadership once the new configuration is committed.
   */
  #maybeLeaveJoint(leadership: LeaderState): void {
    const mark = leadership.leaveJointMark(this.#commit)
    if (mark !== null && this.#options.canLeaveJoint?.() !== false) {
      this.#changes.push({ type: 'mark', mark })
      return
    }
    const { current, old } = this.voters
    if (old !== null || current.includes(this.self)) return
    if (!isMarkCommitted(this.#log.marks.last(), this.#commit)) return
    if (leadership.transferTarget() !== null) this.#become({ name: 'resigning', leadership })
  }

  /** Sends TimeoutNow and steps down, once the transferee has the entire log and all of it is committed. */
  #maybeSendTimeoutNow(): void {
    const leadership = this.#leadership!
    const transferee = leadership.transferTarget()
    const match = transferee === null ? null : this.matchOf(transferee)
    const end = endPosition(this.#log)
    if (transferee === null || match === null || comparePositions(match, end) < 0) return
    if (comparePositions(this.#commit, end) < 0) return
    this.#send({ type: 'timeout-now', from: this.self, to: transferee, term: this.term })
    this.stepDown()
  }
}
