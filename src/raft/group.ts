import { assert } from '../base/assert.ts'
import { comparePositions, type LogPosition } from '../base/log-position.ts'
import type { Mark } from '../base/marks.ts'
import type { ReplicaId } from '../base/replica-id.ts'
import { Candidacy } from './candidacy.ts'
import { Following } from './following.ts'
import type { GroupOptions, HardState } from './group-options.ts'
import { type LeaderRefusal, Leadership } from './leadership.ts'
import type { Append, Entry, Held, Message, Mismatch, VoteReply, VoteRequest } from './messages.ts'
import { allVoters, electorsOf, type Voters } from './quorum.ts'
import type { Ready } from './ready.ts'
import {
  contains,
  endPosition,
  isMarkCommitted,
  isOwing,
  type LogChange,
  mayBeVoter,
  type ReplicatedLog,
  startPosition,
} from './replicated-log.ts'
import { type Follower, isAboutToStand, mayFollow, type Role, type RoleName } from './role.ts'
import { claimsOf, deservesVote } from './voting.ts'
import { bytesOf, endOf } from './walk.ts'

const NOBODY: readonly ReplicaId[] = []

/**
 * The core of one Raft group (Ongaro's thesis), as one replica runs it: who leads, in which term, and what is committed. Pure: it has
 * no clock, disk or network. Its entries are Kafka's record batches, and marks of no width for terms and voters, so that it
 * compares positions where Raft compares indexes.
 *
 * The caller's contract:
 * 1. After each call, call `take` and apply its result in order. The log shows each change at once. Messages may be sent at once.
 * 2. Call `persisted` when a hard state, and every earlier journal record, is durable.
 * 3. Call `progressed` when the end or the durable end of the log moves, and when a truncation completes.
 * 4. Call `stand` after a randomized election timeout without a leader, and `beat` at each heartbeat interval of a `pre-candidate`.
 * 5. Send heartbeats. Call `stepDown` if no quorum responds for an election timeout, even after a pause. `Heartbeats` does 4 and 5.
 * 6. Messages may be lost, duplicated or reordered. Drop those that were sent before the receiver started.
 * 7. Committed records before the `startOffset` of a leader's message may be deleted at any time.
 * 8. A replica whose log or journal was lost never comes back under its name.
 */
export class RaftGroup {
  readonly self: ReplicaId
  readonly #log: ReplicatedLog
  readonly #isGone: (voter: ReplicaId) => boolean
  readonly #options: GroupOptions
  #hardState: HardState
  #isPersisted = true
  #role: Role
  #commit: LogPosition
  #changes: LogChange[] = []
  #messages: Message[] = []
  #newHardState: HardState | null = null

  constructor(options: GroupOptions) {
    this.self = options.self
    this.#log = options.log
    this.#isGone = options.isGone
    this.#options = options
    this.#hardState = options.hardState
    this.#commit = startPosition(options.log)
    this.#role = this.#follower(null)
  }

  get role(): RoleName {
    return this.#role.name
  }

  /** Kafka's leader epoch. */
  get term(): number {
    return this.#hardState.term
  }

  get isPersisted(): boolean {
    return this.#isPersisted
  }

  /** The leader of the term; null: it is not known. */
  get leader(): ReplicaId | null {
    if ('leadership' in this.#role) return this.self
    return this.#role.name === 'follower' ? this.#role.following.leader : null
  }

  /** Voters of the last mark, committed or not. */
  get voters(): Voters {
    const { voters, oldVoters } = this.#log.marks.last()
    return { current: voters, old: oldVoters }
  }

  get #electors(): Voters {
    return electorsOf(this.voters, this.#isGone)
  }

  /** The position up to which the log is committed, as far as this replica knows. Its offset is the high watermark. */
  get commit(): LogPosition {
    return this.#commit
  }

  /** The position up to which the leader has said that the log is committed: perhaps more than is here. */
  get leaderCommit(): LogPosition | null {
    return this.#role.name === 'follower' ? this.#role.following.heardCommit : this.#commit
  }

  get startOffset(): number {
    return this.#log.startOffset
  }

  /** On a follower, the highest log start offset that its leader has sent. Otherwise -1. */
  get leaderStartOffset(): number {
    return this.#role.name === 'follower' ? this.#role.following.heardStart : -1
  }

  /** The replicas that this one sends its log, as a leader: the same list until they are others. */
  get followers(): readonly ReplicaId[] {
    return this.#leadership?.followers ?? NOBODY
  }

  /** The position that `follower` is known to hold on stable storage; null: nothing, or this is no leader. */
  matchOf(follower: ReplicaId): LogPosition | null {
    return this.#leadership?.progressOf(follower)?.match ?? null
  }

  /** Hands out what is to be done; null: nothing. */
  take(): Ready | null {
    if (this.#changes.length === 0 && this.#messages.length === 0 && this.#newHardState === null) return null
    const ready = { changes: this.#changes, hardState: this.#newHardState, messages: this.#messages }
    this.#changes = []
    this.#newHardState = null
    this.#messages = []
    return ready
  }

  /** No leader has been heard for an election timeout. Returns whether this replica may stand. */
  stand(): boolean {
    if (this.#leadership !== null) return false
    if (!this.#mayStand()) {
      this.#follow(null)
      return false
    }
    const position = endPosition(this.#log)
    const candidacy = new Candidacy(position)
    candidacy.answered(this.self, true, position)
    if (candidacy.isWonIn(this.#electors)) this.#campaign()
    else {
      this.#become({ name: 'pre-candidate', candidacy, heldBack: 0 })
      this.#askForVotes(candidacy)
    }
    return true
  }

  /** A heartbeat interval has passed: whoever would be elected has waited long enough for those with a longer log. */
  beat(): void {
    const role = this.#role
    if (role.name !== 'pre-candidate' || !role.candidacy.isWonIn(this.#electors)) return
    if (role.candidacy.takeRival()) return
    const { longest } = role.candidacy
    if (longest === null || role.heldBack > 0) this.#campaign()
    else {
      role.heldBack++
      this.#send({ type: 'stand-now', from: this.self, to: longest, term: this.term })
    }
  }

  /** `hardState` is on stable storage. */
  persisted(hardState: HardState): void {
    if (hardState !== this.#hardState) return
    this.#isPersisted = true
    const role = this.#role
    if (role.name === 'candidate') {
      role.candidacy.answered(this.self, true, endPosition(this.#log))
      this.#askForVotes(role.candidacy)
      this.#countVotes()
    } else if (role.name === 'follower') {
      const { votedFor } = hardState
      if (votedFor !== null && votedFor !== this.self) this.#answerVote(votedFor, this.term, false, true)
      this.#answerLeader(role)
    }
  }

  /** The log has moved: its end, or what of it is on stable storage. */
  progressed(): void {
    if (this.#role.name === 'follower') this.#answerLeader(this.#role)
    else this.#advance()
  }

  /** `isLeaderAlive`: this replica, or the leader that it follows, has been heard within the shortest election timeout. */
  receive(message: Message, isLeaderAlive: boolean): void {
    if (message.type === 'vote-request' && message.isPreVote) {
      this.#answerPreVote(message, isLeaderAlive || isAboutToStand(this.#role, this.#electors))
      return
    }
    const isPreVoteGiven = message.type === 'vote-reply' && message.isPreVote && message.isGranted
    if (message.term > this.term && !isPreVoteGiven) {
      const votedFor = message.type === 'vote-request' && this.#mayVoteFor(message) ? message.from : null
      this.#adopt({ term: message.term, votedFor })
    }
    switch (message.type) {
      case 'vote-request':
        this.#answerVoteRequest(message)
        return
      case 'vote-reply':
        this.#countVote(message)
        return
      case 'append':
      case 'heartbeat':
      case 'reset':
      case 'reminder':
        this.#hearLeader(message)
        return
      case 'held':
      case 'mismatch':
        this.#hearFollower(message)
        return
      case 'stand-now':
        if (message.term === this.term && this.#leadership === null && this.#mayStand()) this.#campaign()
        return
    }
  }

  /** The position behind which `follower` is to be sent entries now; null: it is sent nothing. */
  nextFor(follower: ReplicaId): LogPosition | null {
    const progress = this.#leadership?.progressOf(follower) ?? null
    if (progress === null || !progress.mayBeSent) return null
    if (progress.isStreaming && comparePositions(progress.next, endPosition(this.#log)) >= 0) return null
    if (contains(this.#log, progress.next)) return progress.next
    const mark = this.#log.marks.first()
    const { startOffset } = this.#log
    progress.probe({ term: mark.term, minor: mark.minor, offset: startOffset })
    progress.sent(progress.next, 0)
    this.#send({ type: 'reset', from: this.self, to: follower, term: this.term, mark, startOffset })
    return null
  }

  /** Sends `entries`, which lie behind `previous` in the log. What was asked for by `nextFor` but is out of date is dropped. */
  sendEntries(follower: ReplicaId, previous: LogPosition, entries: readonly Entry[]): void {
    const progress = this.#leadership?.progressOf(follower) ?? null
    if (progress === null || !progress.mayBeSent || comparePositions(progress.next, previous) !== 0) return
    progress.sent(endOf(previous, entries), bytesOf(entries))
    const envelope = { from: this.self, to: follower, term: this.term }
    const { startOffset } = this.#log
    this.#send({ type: 'append', ...envelope, previous, entries, commit: this.#commit, startOffset })
  }

  /** Messages to `follower` may have been lost: it is asked again how far it is. */
  unanswered(follower: ReplicaId): void {
    this.#leadership?.progressOf(follower)?.repeat()
  }

  /** Stops leading or standing: the disk has failed, or nobody follows. */
  stepDown(): void {
    this.#follow(null)
  }

  /** Sends the log to `learners` too. */
  feed(learners: readonly ReplicaId[]): void {
    this.#leadership?.feed(learners)
  }

  /** Begins to replace the voters by way of a joint configuration (Raft §6); the rest follows by itself. */
  changeVoters(voters: readonly ReplicaId[]): LeaderRefusal | null {
    if (this.#role.name !== 'leader') return this.#leadership === null ? 'not-leader' : 'unsettled'
    const mark = this.#role.leadership.beginningOfChange(this.#commit, voters)
    if (mark === null) return 'changing-voters'
    this.#changes.push({ type: 'mark', mark })
    return null
  }

  /** Makes `successor` lead as soon as it has all of the log. Until then nothing may be appended. */
  transferTo(successor: ReplicaId): LeaderRefusal | null {
    const role = this.#role
    if (role.name !== 'leader') return this.#leadership === null ? 'not-leader' : 'unsettled'
    const { current, old } = this.voters
    if (old !== null) return 'changing-voters'
    if (!current.includes(successor) || successor === this.self) return 'not-a-voter'
    role.leadership.successor = successor
    this.#become({ name: 'resigning', leadership: role.leadership })
    this.#handOver()
    return null
  }

  /** Goes on leading: the successor takes too long. */
  cancelTransfer(): void {
    if (this.#role.name !== 'resigning') return
    const { leadership } = this.#role
    leadership.successor = null
    this.#become({ name: 'leader', leadership })
  }

  get #leadership(): Leadership | null {
    return 'leadership' in this.#role ? this.#role.leadership : null
  }

  #become(role: Role): void {
    assert(
      mayFollow(this.#role.name, role.name),
      `invalid Raft role transition from ${this.#role.name} to ${role.name}`,
    )
    this.#role = role
  }

  #follow(leader: ReplicaId | null): void {
    this.#become(this.#follower(leader))
  }

  #follower(leader: ReplicaId | null): Follower {
    const following = new Following(this.self, this.#log, this.term, leader, this.#commit)
    return { name: 'follower', following }
  }

  #adopt(hardState: HardState): void {
    this.#persist(hardState)
    this.#follow(null)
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

  #send(message: Message): void {
    this.#messages.push(message)
  }

  /** Only a voter whose log has all that it once claimed to hold. */
  #mayStand(): boolean {
    if (this.#log.isYielding || !mayBeVoter(this.#log, this.#commit, this.self)) return false
    return !(this.#log.isCutting || this.#log.isStuck) && !isOwing(this.#log)
  }

  #campaign(): void {
    this.#become({ name: 'candidate', candidacy: new Candidacy(endPosition(this.#log)) })
    this.#persist({ term: this.term + 1, votedFor: this.self })
  }

  #askForVotes(candidacy: Candidacy, voters = allVoters(this.voters)): void {
    const isPreVote = this.#role.name === 'pre-candidate'
    const term = this.term + (isPreVote ? 1 : 0)
    const claims = claimsOf(this.#log, this.#commit, this.self, candidacy.isVouchedFor(this.#electors))
    const asked = { isPreVote, ...claims, position: endPosition(this.#log) }
    for (const to of voters)
      if (to !== this.self) this.#send({ type: 'vote-request', from: this.self, to, term, ...asked })
  }

  #mayVoteFor(request: VoteRequest): boolean {
    return deservesVote(request, this.#log, this.#isGone)
  }

  #answerPreVote(request: VoteRequest, isNeedless: boolean): void {
    const isGranted = request.term > this.term && !isNeedless && this.#mayVoteFor(request)
    const role = this.#role
    if (isGranted && request.from < this.self && role.name === 'pre-candidate') role.candidacy.meetRival()
    this.#answerVote(request.from, isGranted ? request.term : this.term, true, isGranted)
  }

  /** A vote leaves when it is on stable storage (see `persisted`), a refusal at once. */
  #answerVoteRequest(request: VoteRequest): void {
    if (request.term === this.term && this.#role.name === 'follower') {
      const { votedFor } = this.#hardState
      if (votedFor === null && this.#mayVoteFor(request))
        this.#persist({ term: this.term, votedFor: request.from })
      if (this.#hardState.votedFor === request.from) {
        if (this.#isPersisted) this.#answerVote(request.from, this.term, false, true)
        return
      }
    }
    this.#answerVote(request.from, this.term, false, false)
  }

  #answerVote(to: ReplicaId, term: number, isPreVote: boolean, isGranted: boolean): void {
    const position = endPosition(this.#log)
    this.#send({ type: 'vote-reply', from: this.self, to, term, isPreVote, isGranted, position })
  }

  #countVote({ from, term, isPreVote, isGranted, position }: VoteReply): void {
    const role = this.#role
    if (role.name !== (isPreVote ? 'pre-candidate' : 'candidate') || !('candidacy' in role)) return
    if (isGranted && term !== this.term + (isPreVote ? 1 : 0)) return
    role.candidacy.answered(from, isGranted, position)
    this.#askForVotes(role.candidacy, role.candidacy.takeDoubters(this.#electors))
    if (role.name === 'candidate') this.#countVotes()
    else if (role.candidacy.isWonIn(this.#electors) && role.candidacy.isLongestOf(this.#electors))
      this.#campaign()
  }

  #countVotes(): void {
    const role = this.#role
    const electors = this.#electors
    if (role.name !== 'candidate' || !role.candidacy.isWonIn(electors)) return
    const { current, old } = electors
    this.#become({ name: 'elected', leadership: new Leadership(this.self, this.#log) })
    const startOffset = this.#log.endOffset
    const mark: Mark = { term: this.term, minor: 0, startOffset, voters: current, oldVoters: old }
    this.#changes.push({ type: 'mark', mark })
  }

  #hearLeader(message: Extract<Message, { type: 'append' | 'heartbeat' | 'reset' | 'reminder' }>): void {
    const { from, term } = message
    if (term < this.term) {
      this.#send({ type: 'outdated', from: this.self, to: from, term: this.term })
      return
    }
    if (this.#leadership !== null) return
    if (this.#role.name !== 'follower' || this.#role.following.leader !== from) this.#follow(from)
    const role = this.#role as Follower
    switch (message.type) {
      case 'append':
        this.#takeEntries(role.following, message)
        break
      case 'reset': {
        const change = role.following.reset(message)
        if (change !== null) this.#changes.push(change)
        // Every log begins with what is committed.
        if (change !== null) this.#commitTo(role.following.matched)
        break
      }
      case 'heartbeat':
        this.#commitTo(role.following.hearCommit(message))
        break
      case 'reminder':
        if (message.position.term <= term) this.#changes.push({ type: 'claim', position: message.position })
    }
    this.#answerLeader(role)
  }

  #takeEntries(following: Following, append: Append): void {
    const next = following.take(append, this.#commit)
    if (next?.type === 'mismatch') this.#send(next)
    else if (next !== null) this.#changes.push(next)
    this.#commitTo(following.hearCommit(append))
  }

  #commitTo(commit: LogPosition): void {
    if (comparePositions(commit, this.#commit) > 0) this.#commit = commit
  }

  /** Says what the log has come to, behind a term that is on stable storage. */
  #answerLeader({ following }: Follower): void {
    const answer = this.#isPersisted && this.#changes.length === 0 ? following.answer() : null
    if (answer !== null) this.#send(answer)
  }

  #hearFollower(message: Held | Mismatch): void {
    const leadership = this.#leadership
    const progress = leadership?.progressOf(message.from) ?? null
    if (leadership === null || progress === null || message.term !== this.term) return
    if (message.type === 'held') {
      leadership.heard(progress, message.position)
      this.#advance()
      return
    }
    const position = leadership.disagree(progress, message.hint)
    const envelope = { from: this.self, to: message.from, term: this.term }
    if (position !== null) this.#send({ type: 'reminder', ...envelope, position })
  }

  #advance(): void {
    const leadership = this.#leadership
    if (leadership === null) return
    leadership.feed()
    const held = leadership.heldByQuorum()
    const isMore = held !== null && held.term === this.term && comparePositions(held, this.#commit) > 0
    if (isMore && this.#options.mayCommit()) {
      this.#commit = held
      if (this.#role.name === 'elected') this.#become({ name: 'leader', leadership })
    }
    if (this.#role.name === 'leader') this.#endChange(leadership)
    if (this.#role.name === 'resigning') this.#handOver()
  }

  /** The second half of a change of voters. A leader that is not among them hands over when that is committed. */
  #endChange(leadership: Leadership): void {
    const mark = leadership.endOfChange(this.#commit)
    if (mark !== null && this.#options.mayEndChange?.() !== false) {
      this.#changes.push({ type: 'mark', mark })
      return
    }
    const { current, old } = this.voters
    if (old !== null || current.includes(this.self)) return
    if (!isMarkCommitted(this.#log.marks.last(), this.#commit)) return
    if (leadership.heir() !== null) this.#become({ name: 'resigning', leadership })
  }

  /** Tells the successor to stand when it has everything and all of that is committed, and leads no longer. */
  #handOver(): void {
    const leadership = this.#leadership!
    const successor = leadership.heir()
    const match = successor === null ? null : this.matchOf(successor)
    const end = endPosition(this.#log)
    if (successor === null || match === null || comparePositions(match, end) < 0) return
    if (comparePositions(this.#commit, end) < 0) return
    this.#send({ type: 'stand-now', from: this.self, to: successor, term: this.term })
    this.stepDown()
  }
}
