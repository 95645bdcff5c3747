import { uuidToString } from '../../../src/base/uuid.ts'
import { Consensus } from '../../../src/broker/partition/consensus.ts'
import type { RaftMessage } from '../../../src/raft/messages.ts'
import { comparePositions, type LogPosition } from '../../../src/raft/model/log-position.ts'
import { nodeOfReplica, type ReplicaId } from '../../../src/raft/model/replica-id.ts'
import type { Mark } from '../../../src/raft/model/term-marks.ts'
import { RaftGroup } from '../../../src/raft/raft-group.ts'
import type { LogChange } from '../../../src/raft/replicated-log.ts'
import type { RoleName } from '../../../src/raft/role.ts'
import { LogReplica } from '../../../src/storage/log/log-replica.ts'
import { LogSegments } from '../../../src/storage/log/log-segments.ts'
import type { LeaderEvent } from './leader-events.ts'
import { RareStates } from './rare-state-counters.ts'
import { Violation } from './violation.ts'

const LEADING: ReadonlySet<string> = new Set(['elected', 'leader', 'resigning'])

const EVENTS_BY_ROLE: Partial<Record<RoleName, LeaderEvent>> = {
  elected: 'is elected',
  leader: 'leads',
}

/** Receives the leader events of all partitions. */
type LeaderEventListener = (event: LeaderEvent, nodeId: number, partition: string) => void

/** The most replicas of partitions with a leader that `describe` lists. */
const DESCRIBED_MAX = 40

/** The state of a replica before it was called. */
interface PreviousState {
  readonly role: string
  readonly term: number
}

/**
 * Monitors all replicas in this process by patching their prototypes. Checks that no term has two leaders,
 * and counts rare states.
 */
export class RaftMonitor {
  readonly states = new RareStates()
  /** Leaders, by partition and term. */
  readonly #leaders = new Map<string, ReplicaId>()
  /** Each partition's newest term with a leader, and whether a stale leader has acted since. */
  readonly #newest = new Map<string, { readonly term: number; isOldSeen: boolean }>()
  /** The latest instance of each replica, by partition and replica ID. */
  readonly #replicas = new Map<string, Consensus>()
  readonly #logs = new WeakMap<Consensus, LogReplica>()
  /** The replica that is being called. */
  #called: Consensus | null = null
  readonly #names = new WeakMap<Consensus, string>()
  readonly #onViolation: (error: Violation) => void
  readonly #onLeaderEvent: LeaderEventListener
  readonly #undo: (() => void)[] = []

  constructor(onViolation: (error: Violation) => void, onLeaderEvent: LeaderEventListener) {
    this.#onViolation = onViolation
    this.#onLeaderEvent = onLeaderEvent
    this.#watchCores()
    this.#watchLogs()
  }

  #watchCores(): void {
    const monitor = this
    const { takeReady, step, transferLeadership } = RaftGroup.prototype
    RaftGroup.prototype.transferLeadership = function (this: RaftGroup, successor: ReplicaId) {
      const rejection = transferLeadership.call(this, successor)
      if (rejection === null) monitor.states.add('a leadership transfer starts')
      return rejection
    }
    RaftGroup.prototype.takeReady = function (this: RaftGroup) {
      const ready = takeReady.call(this)
      if (ready !== null) monitor.#onLogChanges(this, ready.changes)
      return ready
    }
    RaftGroup.prototype.step = function (this: RaftGroup, message: RaftMessage, isLeaderAlive: boolean) {
      const { term } = this
      step.call(this, message, isLeaderAlive)
      monitor.#onMessage(this, message, term)
    }
    const { withGroup } = Consensus.prototype
    Consensus.prototype.withGroup = function (this: Consensus, work: (group: RaftGroup) => void) {
      const { role, term } = this
      if (!monitor.#names.has(this)) monitor.#replicas.set(`${monitor.#nameOf(this)} ${this.self}`, this)
      monitor.#called = this
      withGroup.call(this, work)
      monitor.#called = null
      if (this.role !== role) monitor.#onRoleChange(this, { role, term })
      if (this.role === 'leader') monitor.#checkStaleLeader(this)
    }
    this.#undo.push(() => {
      Object.assign(RaftGroup.prototype, { takeReady, step, transferLeadership })
      Consensus.prototype.withGroup = withGroup
    })
  }

  #watchLogs(): void {
    const monitor = this
    const { setHardState, truncateDamage } = LogReplica.prototype
    const claim = Object.getOwnPropertyDescriptor(LogReplica.prototype, 'claim')!
    const get = function (this: LogReplica): unknown {
      monitor.#associateLog(this)
      return claim.get!.call(this)
    }
    Object.defineProperty(LogReplica.prototype, 'claim', { ...claim, get })
    LogReplica.prototype.setHardState = function (this: LogReplica, state) {
      monitor.#associateLog(this)
      return setHardState.call(this, state)
    }
    LogReplica.prototype.truncateDamage = function (this: LogReplica) {
      monitor.states.add('a damaged log is truncated at startup')
      return truncateDamage.call(this)
    }
    const { truncateTo } = LogSegments.prototype
    LogSegments.prototype.truncateTo = function (this: LogSegments, offset, ...rest) {
      if (this.list.length > 1 && this.list.at(-1)!.baseOffset >= offset)
        monitor.states.add('a follower truncates across segments')
      return truncateTo.call(this, offset, ...rest)
    }
    this.#undo.push(() => {
      Object.assign(LogReplica.prototype, { setHardState, truncateDamage })
      Object.defineProperty(LogReplica.prototype, 'claim', claim)
      LogSegments.prototype.truncateTo = truncateTo
    })
  }

  close(): void {
    for (const undo of this.#undo.splice(0)) undo()
  }

  /**
   * Describes the last state of replicas for debugging: some with a leader, then all of leaderless
   * partitions.
   */
  describe(): readonly string[] {
    const replicas = [...this.#replicas.values()]
    const withLeader = new Set(
      replicas.filter(({ role }) => role === 'leader').map((one) => this.#nameOf(one)),
    )
    const leaderless = replicas.filter((replica) => !withLeader.has(this.#nameOf(replica)))
    const others = replicas.filter((replica) => withLeader.has(this.#nameOf(replica)))
    return [...others.slice(-DESCRIBED_MAX), ...leaderless].map((replica) => this.#describe(replica))
  }

  #describe(replica: Consensus): string {
    const { role, term, leader, commit, voters, followers, self } = replica
    const old = voters.old === null ? '' : `, before ${voters.old}`
    const log = this.#logs.get(replica)
    const logText = log === undefined ? '' : `, ${formatLog(log)}`
    return `${this.#nameOf(replica)} ${self}: ${role} in ${term} of ${leader}, committed ${formatPosition(commit)}${logText}, voters ${voters.current}${old}, followers ${followers}`
  }

  /**
   * Links a log to the replica being called, which accesses it to read its durability claim or persist a
   * vote.
   */
  #associateLog(log: LogReplica): void {
    if (this.#called !== null) this.#logs.set(this.#called, log)
  }

  get #calledLog(): LogReplica | undefined {
    return this.#called === null ? undefined : this.#logs.get(this.#called)
  }

  #nameOf(replica: Consensus): string {
    let name = this.#names.get(replica)
    if (name === undefined) {
      name = `${uuidToString(replica.topicId)}-${replica.partition}`
      this.#names.set(replica, name)
    }
    return name
  }

  #onLogChanges(group: RaftGroup, changes: readonly LogChange[]): void {
    const { states } = this
    if (changes.length > 0 && group.voters.old !== null) states.add('the log changes during joint consensus')
    for (const change of changes) {
      if (change.type === 'reset') states.add('a follower resets to the log start of its leader')
      else if (change.type === 'claim') states.add('a replica has a durability claim for lost data')
      else if (change.type === 'mark') this.#onMark(group, change.mark)
      else if (change.type === 'truncate') {
        states.add('a follower truncates its log')
        if (this.#calledLog?.endOffset === change.keep.offset)
          states.add('a follower truncates only term marks')
      }
    }
  }

  #onMark(group: RaftGroup, { minor, startOffset, voters, oldVoters }: Mark): void {
    const { states } = this
    if (minor === 0) {
      const marks = (this.#calledLog?.marks.list() ?? []).filter((mark) => mark.minor === 0)
      const isEmpty = (back: number): boolean => marks.at(-back)?.startOffset === startOffset
      if (startOffset > 0 && isEmpty(1)) states.add('a term ends without a record')
      if (startOffset > 0 && isEmpty(1) && isEmpty(2) && isEmpty(3))
        states.add('three consecutive terms end without a record')
    } else if (oldVoters !== null) {
      states.add('voters change')
      this.#onLeaderEvent('changes voters', nodeOfReplica(group.self), '')
      if (!voters.includes(group.self)) states.add('a membership change removes the leader')
    }
  }

  #onMessage(group: RaftGroup, message: RaftMessage, term: number): void {
    if (message.type === 'timeout-now' && group.role === 'candidate' && group.term > term)
      this.states.add('a successor campaigns after timeout-now')
    if (message.type !== 'vote-request') return
    const log = this.#calledLog
    const claim = log?.claim ?? null
    if (claim !== null && comparePositions(log!.position(), claim) < 0)
      this.states.add('a damaged replica receives a vote request')
  }

  #onRoleChange(replica: Consensus, before: PreviousState): void {
    const { states } = this
    const { role, term, self, voters } = replica
    if (before.role === 'resigning' && role === 'leader') states.add('a leadership transfer is aborted')
    if (LEADING.has(before.role) && role === 'follower') this.#onDeposed(replica, before)
    const event = EVENTS_BY_ROLE[role]
    if (event !== undefined) this.#onLeaderEvent(event, nodeOfReplica(self), this.#nameOf(replica))
    if (!replica.isRaftLeader || LEADING.has(before.role)) return
    states.add('an election is won')
    if (voters.old !== null) states.add('an election is won while voters change')
    const name = this.#nameOf(replica)
    const key = `${name} ${term}`
    const other = this.#leaders.get(key)
    if (other !== undefined && other !== self)
      this.#onViolation(new Violation(`two leaders of ${key}: ${other} and ${self}`))
    this.#leaders.set(key, self)
    if (term > (this.#newest.get(name)?.term ?? -1)) this.#newest.set(name, { term, isOldSeen: false })
  }

  #onDeposed(replica: Consensus, before: PreviousState): void {
    const { states } = this
    const { term, commit } = replica
    this.#onLeaderEvent('is deposed', nodeOfReplica(replica.self), this.#nameOf(replica))
    if (before.role === 'elected') states.add('a leader is deposed before it has committed anything')
    else if (before.role === 'leader')
      states.add(
        term > before.term ? 'a leader is deposed by a newer term' : 'a leader steps down without a quorum',
      )
    const log = this.#logs.get(replica)
    if (log === undefined || before.role === 'resigning') return
    if (log.endOffset > commit.offset) states.add('a leader is deposed with records that are not committed')
    if (log.endOffset > log.durablePosition().offset)
      states.add('a leader is deposed with records that its own disk has not synced')
  }

  #checkStaleLeader(replica: Consensus): void {
    const newest = this.#newest.get(this.#nameOf(replica))
    if (newest === undefined || newest.isOldSeen || replica.term >= newest.term) return
    newest.isOldSeen = true
    this.states.add('a leader acts while one of a newer term leads')
  }
}

function formatLog(log: LogReplica): string {
  const truncating = log.isTruncating ? ', truncating' : ''
  const marks = log.marks.list().map((mark) => formatPosition({ ...mark, offset: mark.startOffset }))
  return `durable ${formatPosition(log.durablePosition())} of ${formatPosition(log.position())}${truncating}, claims ${formatPosition(log.claim)}, marks ${marks.join(' ')}`
}

function formatPosition(position: LogPosition | null): string {
  return position === null ? 'nothing' : `${position.term}.${position.minor}@${position.offset}`
}
