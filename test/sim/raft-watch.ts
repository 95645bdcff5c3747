import { comparePositions, type LogPosition } from '../../src/base/log-position.ts'
import type { Mark } from '../../src/base/marks.ts'
import { nodeOfReplica, type ReplicaId } from '../../src/base/replica-id.ts'
import { uuidToString } from '../../src/base/uuid.ts'
import { Consensus } from '../../src/broker/partition/consensus.ts'
import { RaftGroup } from '../../src/raft/group.ts'
import type { Message } from '../../src/raft/messages.ts'
import type { LogChange } from '../../src/raft/replicated-log.ts'
import type { RoleName } from '../../src/raft/role.ts'
import { LogReplica } from '../../src/storage/log/log-replica.ts'
import { LogSegments } from '../../src/storage/log/log-segments.ts'
import type { Moment } from './moments.ts'
import { RareStates } from './rare-states.ts'
import { Violation } from './violation.ts'

const LEADING: ReadonlySet<string> = new Set(['elected', 'leader', 'resigning'])

const MOMENTS: Partial<Record<RoleName, Moment>> = {
  elected: 'is elected',
  leader: 'leads',
}

/** Is told of moments in the lives of leaders, by partition and the number of the broker. */
type CameTo = (moment: Moment, nodeId: number, partition: string) => void

/** Replicas that are described. */
const TOLD_MAX = 40

/** The state of a replica before it was called. */
interface Before {
  readonly role: string
  readonly term: number
}

/**
 * Looks at every replica in this process: no term of a partition has two leaders, and rare states are counted. It stands between
 * the replicas' parts, which know nothing of it.
 */
export class RaftWatch {
  readonly states = new RareStates()
  /** By partition and term. */
  readonly #leaders = new Map<string, ReplicaId>()
  /** The newest term of each partition in which somebody was elected, and whether one of before was seen to act since. */
  readonly #newest = new Map<string, { readonly term: number; isOldSeen: boolean }>()
  /** The last core of each replica, by its partition and its name, and its log. */
  readonly #replicas = new Map<string, Consensus>()
  readonly #logs = new WeakMap<Consensus, LogReplica>()
  /** The replica that is being called. */
  #called: Consensus | null = null
  readonly #names = new WeakMap<Consensus, string>()
  readonly #failed: (error: Violation) => void
  readonly #came: CameTo
  readonly #undo: (() => void)[] = []

  constructor(failed: (error: Violation) => void, came: CameTo) {
    this.#failed = failed
    this.#came = came
    this.#watchCores()
    this.#watchLogs()
  }

  #watchCores(): void {
    const watch = this
    const { take, receive, transferTo } = RaftGroup.prototype
    RaftGroup.prototype.transferTo = function (this: RaftGroup, successor: ReplicaId) {
      const refusal = transferTo.call(this, successor)
      if (refusal === null) watch.states.add('a leader hands over')
      return refusal
    }
    RaftGroup.prototype.take = function (this: RaftGroup) {
      const ready = take.call(this)
      if (ready !== null) watch.#saw(this, ready.changes)
      return ready
    }
    RaftGroup.prototype.receive = function (this: RaftGroup, message: Message, isLeaderAlive: boolean) {
      const { term } = this
      receive.call(this, message, isLeaderAlive)
      watch.#received(this, message, term)
    }
    const { call } = Consensus.prototype
    Consensus.prototype.call = function (this: Consensus, work: (group: RaftGroup) => void) {
      const { role, term } = this
      if (!watch.#names.has(this)) watch.#replicas.set(`${watch.#nameOf(this)} ${this.self}`, this)
      watch.#called = this
      call.call(this, work)
      watch.#called = null
      if (this.role !== role) watch.#became(this, { role, term })
      if (this.role === 'leader') watch.#leads(this)
    }
    this.#undo.push(() => {
      Object.assign(RaftGroup.prototype, { take, receive, transferTo })
      Consensus.prototype.call = call
    })
  }

  #watchLogs(): void {
    const watch = this
    const { setHardState, cutDamage } = LogReplica.prototype
    const claim = Object.getOwnPropertyDescriptor(LogReplica.prototype, 'claim')!
    const get = function (this: LogReplica): unknown {
      watch.#knows(this)
      return claim.get!.call(this)
    }
    Object.defineProperty(LogReplica.prototype, 'claim', { ...claim, get })
    LogReplica.prototype.setHardState = function (this: LogReplica, state) {
      watch.#knows(this)
      return setHardState.call(this, state)
    }
    LogReplica.prototype.cutDamage = function (this: LogReplica) {
      watch.states.add('a log is found damaged at a start, and is cut')
      return cutDamage.call(this)
    }
    const { cutTo } = LogSegments.prototype
    LogSegments.prototype.cutTo = function (this: LogSegments, offset, ...rest) {
      if (this.list.length > 1 && this.list.at(-1)!.baseOffset >= offset)
        watch.states.add('a follower cuts off more than a segment')
      return cutTo.call(this, offset, ...rest)
    }
    this.#undo.push(() => {
      Object.assign(LogReplica.prototype, { setHardState, cutDamage })
      Object.defineProperty(LogReplica.prototype, 'claim', claim)
      LogSegments.prototype.cutTo = cutTo
    })
  }

  close(): void {
    for (const undo of this.#undo.splice(0)) undo()
  }

  /** The state of replicas as it was last, for whoever looks for a fault: first some that have a leader, then those of partitions that nobody leads. */
  describe(): readonly string[] {
    const replicas = [...this.#replicas.values()]
    const led = new Set(replicas.filter(({ role }) => role === 'leader').map((one) => this.#nameOf(one)))
    const lost = replicas.filter((replica) => !led.has(this.#nameOf(replica)))
    const others = replicas.filter((replica) => led.has(this.#nameOf(replica)))
    return [...others.slice(-TOLD_MAX), ...lost].map((replica) => this.#describe(replica))
  }

  #describe(replica: Consensus): string {
    const { role, term, leader, commit, voters, followers, self } = replica
    const old = voters.old === null ? '' : `, before ${voters.old}`
    const log = this.#logs.get(replica)
    const held = log === undefined ? '' : `, ${toldLog(log)}`
    return `${this.#nameOf(replica)} ${self}: ${role} in ${term} of ${leader}, committed ${told(commit)}${held}, voters ${voters.current}${old}, feeds ${followers}`
  }

  /** A core asks its log whether it owes something, and tells it each vote. */
  #knows(log: LogReplica): void {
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

  #saw(group: RaftGroup, changes: readonly LogChange[]): void {
    const { states } = this
    if (changes.length > 0 && group.voters.old !== null) states.add('something happens while voters change')
    for (const change of changes) {
      if (change.type === 'reset') states.add('a follower begins anew where its leader starts')
      else if (change.type === 'claim') states.add('a replica owes what it has lost')
      else if (change.type === 'mark') this.#marked(group, change.mark)
      else if (change.type === 'cut') {
        states.add('a follower cuts its log back to a position')
        if (this.#calledLog?.endOffset === change.keep.offset) states.add('a follower cuts off marks alone')
      }
    }
  }

  #marked(group: RaftGroup, { minor, startOffset, voters, oldVoters }: Mark): void {
    const { states } = this
    if (minor === 0) {
      const marks = (this.#calledLog?.marks.list() ?? []).filter((mark) => mark.minor === 0)
      const isEmpty = (back: number): boolean => marks.at(-back)?.startOffset === startOffset
      if (startOffset > 0 && isEmpty(1)) states.add('a term ends without a record')
      if (startOffset > 0 && isEmpty(1) && isEmpty(2) && isEmpty(3))
        states.add('three terms end without a record, one after the other')
    } else if (oldVoters !== null) {
      states.add('voters change')
      this.#came('changes voters', nodeOfReplica(group.self), '')
      if (!voters.includes(group.self)) states.add('voters change to others than the leader')
    }
  }

  #received(group: RaftGroup, message: Message, term: number): void {
    if (message.type === 'stand-now' && group.role === 'candidate' && group.term > term)
      this.states.add('a successor stands on the word of its leader')
    if (message.type !== 'vote-request') return
    const log = this.#calledLog
    const claim = log?.claim ?? null
    if (claim !== null && comparePositions(log!.position(), claim) < 0)
      this.states.add('a damaged replica is asked for its vote')
  }

  #became(replica: Consensus, before: Before): void {
    const { states } = this
    const { role, term, self, voters } = replica
    if (before.role === 'resigning' && role === 'leader') states.add('a handing over is abandoned')
    if (LEADING.has(before.role) && role === 'follower') this.#deposed(replica, before)
    const moment = MOMENTS[role]
    if (moment !== undefined) this.#came(moment, nodeOfReplica(self), this.#nameOf(replica))
    if (!replica.isLeading || LEADING.has(before.role)) return
    states.add('an election is won')
    if (voters.old !== null) states.add('an election is won while voters change')
    const name = this.#nameOf(replica)
    const key = `${name} ${term}`
    const other = this.#leaders.get(key)
    if (other !== undefined && other !== self)
      this.#failed(new Violation(`two leaders of ${key}: ${other} and ${self}`))
    this.#leaders.set(key, self)
    if (term > (this.#newest.get(name)?.term ?? -1)) this.#newest.set(name, { term, isOldSeen: false })
  }

  #deposed(replica: Consensus, before: Before): void {
    const { states } = this
    const { term, commit } = replica
    this.#came('is deposed', nodeOfReplica(replica.self), this.#nameOf(replica))
    if (before.role === 'elected') states.add('a leader is deposed before it has committed anything')
    else if (before.role === 'leader')
      states.add(
        term > before.term
          ? 'a leader is deposed by a newer term'
          : 'a leader gives up, since nobody follows',
      )
    const log = this.#logs.get(replica)
    if (log === undefined || before.role === 'resigning') return
    if (log.endOffset > commit.offset) states.add('a leader is deposed with records that are not committed')
    if (log.endOffset > log.held().offset)
      states.add('a leader is deposed with records that its own disk has not synced')
  }

  #leads(replica: Consensus): void {
    const newest = this.#newest.get(this.#nameOf(replica))
    if (newest === undefined || newest.isOldSeen || replica.term >= newest.term) return
    newest.isOldSeen = true
    this.states.add('a leader acts while one of a newer term leads')
  }
}

function toldLog(log: LogReplica): string {
  const isCutting = log.isCutting ? ', cuts' : ''
  const marks = log.marks.list().map((mark) => told({ ...mark, offset: mark.startOffset }))
  return `holds ${told(log.held())} of ${told(log.position())}${isCutting}, claims ${told(log.claim)}, marks ${marks.join(' ')}`
}

function told(position: LogPosition | null): string {
  return position === null ? 'nothing' : `${position.term}.${position.minor}@${position.offset}`
}
