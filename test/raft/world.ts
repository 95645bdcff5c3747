import { comparePositions, type LogPosition } from '../../src/base/log-position.ts'
import type { Mark } from '../../src/base/marks.ts'
import { BLANK_MARK } from '../../src/base/marks.ts'
import type { ReplicaId } from '../../src/base/replica-id.ts'
import type { RaftGroup } from '../../src/raft/group.ts'
import type { Message } from '../../src/raft/messages.ts'
import { isOwing } from '../../src/raft/replicated-log.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { heartbeatsFor } from './heartbeat.ts'
import { Oracle, Violation } from './oracle.ts'
import { senselessMessage } from './senseless.ts'
import { type LogStart, ToyLog } from './toy-log.ts'
import { type Observer, ToyReplica } from './toy-replica.ts'

/** All that there are. */
const REPLICAS: readonly ReplicaId[] = ['a', 'b', 'c', 'd', 'e']
const MESSAGES_MAX = 60
const BATCHES_MAX = 14
const CATCH_UP_ROUNDS = 150

/** The differences from one world to the next. */
interface Habits {
  readonly inOrder: number
  readonly doubled: number
  readonly lost: number
  readonly elections: number
  readonly crashes: number
  readonly damage: number
  readonly retention: number
  /** Entries that a leader sends at a time. */
  readonly entriesMax: number
  readonly changesVoters: boolean
  readonly losses: number
  /** How often somebody finds, or not any more, that others can't be sent what it holds. */
  readonly sticking: number
}

function mark(term: number, startOffset: number): Mark {
  return { term, minor: 0, startOffset, voters: REPLICAS.slice(0, 3), oldVoters: null }
}

/** The mark that begins a change of the voters to the first two. */
function change(term: number, startOffset: number): Mark {
  return {
    ...mark(term, startOffset),
    minor: 1,
    voters: REPLICAS.slice(0, 2),
    oldVoters: REPLICAS.slice(0, 3),
  }
}

/** The logs of three replicas when a world begins. */
interface Beginning {
  readonly logs: readonly LogStart[]
  /** A log of which all is committed; null: nothing is. */
  readonly committed: LogStart | null
  /** The position behind which the first replica has sent the second one an entry that is still on its way. */
  readonly lateFrom?: LogPosition
}

const NEW: Beginning = {
  logs: [{ marks: [mark(0, 0)] }, { marks: [mark(0, 0)] }, { marks: [mark(0, 0)] }],
  committed: null,
}

/**
 * Two replicas have committed the empty term 6 behind the batches of term 3; the third one has a batch of term 4 that conflicts. Whoever
 * takes an empty term for nothing loses what is committed.
 */
function afterEmptyTerms(): Beginning {
  const first = { value: 1, term: 3, baseOffset: 0, endOffset: 2 }
  const second = { value: 2, term: 3, baseOffset: 2, endOffset: 4 }
  const other = { value: 3, term: 4, baseOffset: 2, endOffset: 3 }
  const most = {
    marks: [mark(0, 0), mark(3, 0), mark(6, 4)],
    batches: [first, second],
    vote: { term: 6, votedFor: 'a' },
  }
  const logs = [most, most, { marks: [mark(0, 0), mark(3, 0), mark(4, 2)], batches: [first, other] }]
  return { logs, committed: most }
}

/**
 * Two leaders have each written a batch that nobody else has (Raft, figure 8). The first one may lead again and give its batch to the
 * second replica: that most have it says nothing yet, since the third would still be elected.
 */
function afterLonelyLeaders(): Beginning {
  const lonely = (value: number, term: number, self: ReplicaId): LogStart => ({
    marks: [mark(0, 0), mark(term, 0)],
    batches: [{ value, term, baseOffset: 0, endOffset: 1 }],
    vote: { term, votedFor: self },
  })
  const voter = { marks: [mark(0, 0)], vote: { term: 3, votedFor: 'c' } }
  return { logs: [lonely(1, 2, 'a'), voter, lonely(2, 3, 'c')], committed: null }
}

/** The first replica has lost a batch that is committed, since the second one has it too. The third never had it. */
function afterDamage(): Beginning {
  const marks = [mark(0, 0), mark(1, 0)]
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const whole = { marks, batches: [first, second] }
  const short = { marks, batches: [first] }
  return { logs: [{ ...short, claim: { term: 1, minor: 0, offset: 2 } }, whole, short], committed: whole }
}

/** Two replicas have committed a batch behind the first. The third led before, and has more, which nobody else has. */
function afterLongWait(): Beginning {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 2, baseOffset: 1, endOffset: 2 }
  const other = { value: 3, term: 1, baseOffset: 1, endOffset: 3 }
  const most = { marks: [mark(0, 0), mark(1, 0), mark(2, 1)], batches: [first, second] }
  return { logs: [most, most, { marks: [mark(0, 0), mark(1, 0)], batches: [first, other] }], committed: most }
}

/**
 * The second replica led, and has begun to change the voters to the first one and itself, which nobody knows. The third one leads since, and has
 * committed a batch with the first, which has lost it: the second needs only that one's vote.
 */
function afterLonelyChange(): Beginning {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 2, baseOffset: 1, endOffset: 2 }
  const marks = [mark(0, 0), mark(1, 0)]
  const whole = { marks: [...marks, mark(2, 1)], batches: [first, second] }
  const damaged = {
    marks,
    batches: [first],
    vote: { term: 2, votedFor: 'c' },
    claim: { term: 2, minor: 0, offset: 2 },
  }
  return { logs: [damaged, { marks: [...marks, change(1, 1)], batches: [first] }, whole], committed: whole }
}

/** The first replica has ended a change to itself and the second one, which nobody knows, and then lost a batch that both had committed. */
function afterDamagedChange(): Beginning {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const marks = [mark(0, 0), mark(1, 0)]
  const most = { marks: [...marks, change(1, 1)], batches: [first, second], vote: { term: 1, votedFor: 'a' } }
  const damaged = { ...most, marks, batches: [first], claim: { term: 1, minor: 2, offset: 4 } }
  return { logs: [damaged, most, { ...most, batches: [first] }], committed: most }
}

/**
 * The first replica has ended a change from itself and the second one to three voters, and then lost a batch. `isShared`: the third one
 * has the end of the change, and a batch behind it, which is committed. Otherwise only the first one had it, and its vote is needed.
 */
function afterDamagedGrowth(isShared: boolean): Beginning {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const two = REPLICAS.slice(0, 2)
  const marks = [mark(0, 0), mark(1, 0)].map((one) => ({ ...one, voters: two }))
  const vote = { term: 1, votedFor: 'a' }
  const begun = { marks: [...marks, { ...mark(1, 1), minor: 1, oldVoters: two }], batches: [first], vote }
  const ended = { marks: [...begun.marks, { ...mark(1, 1), minor: 2 }], batches: [first, second], vote }
  const third = isShared ? ended : begun
  return { logs: [{ marks, vote, claim: { term: 1, minor: 2, offset: 2 } }, begun, third], committed: third }
}

/** The first replica leads, and has committed two batches with the second one. That is about to hear of the first batch once more. */
function afterLateAppend(): Beginning {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const short = { marks: [mark(0, 0), mark(1, 0)], batches: [first], vote: { term: 1, votedFor: 'a' } }
  const whole = { ...short, batches: [first, second] }
  return { logs: [whole, whole, short], committed: whole, lateFrom: { term: 1, minor: 0, offset: 0 } }
}

/** Where worlds begin, in turns: also where a rare state is near. */
const BEGINNINGS: readonly (() => Beginning)[] = [
  () => NEW,
  afterEmptyTerms,
  afterLonelyLeaders,
  afterDamage,
  afterLongWait,
]

/** Where some begin instead, in turns. */
const RARE_BEGINNINGS: readonly (() => Beginning)[] = [
  afterLonelyChange,
  afterDamagedChange,
  afterLateAppend,
  () => afterDamagedGrowth(false),
  () => afterDamagedGrowth(true),
]
const RARE_ONE_IN = 16

function beginningOf(seed: number): Beginning {
  if (seed % RARE_ONE_IN === 0) return RARE_BEGINNINGS[(seed / RARE_ONE_IN) % RARE_BEGINNINGS.length]!()
  return BEGINNINGS[seed % BEGINNINGS.length]!()
}

/** Five replicas of one log, of which three vote at first, with a network and disks that do all that is allowed. */
export class World implements Observer {
  readonly replicas: readonly ToyReplica[]
  readonly oracle = new Oracle()
  readonly habits: Habits
  readonly #random: () => number
  /** Whether somebody says what no replica would: promises count for nothing then, but every core goes on. */
  #isLiedTo = false
  #messages: Message[] = []
  readonly #gone = new Set<ReplicaId>()
  readonly #loneVoters = new Set<ReplicaId>()
  #sides = new Map<ReplicaId, number>()
  #nextValue = 1

  constructor(seed: number) {
    const random = seededRandom(seed)
    this.#random = random
    const either = <T>(one: T, other: T): T => (random() < 0.5 ? one : other)
    this.habits = {
      inOrder: either(0.7, 0.2),
      doubled: either(0, 0.08),
      lost: either(0, 0.1),
      elections: either(2, 5),
      crashes: random() < 0.3 ? 0 : either(0.6, 1.5),
      damage: random() < 0.4 ? 0.15 : 0,
      retention: either(0, 1),
      entriesMax: either(1, 3),
      changesVoters: either(true, false),
      losses: seed % 3 === 0 ? 0.1 : 0,
      sticking: seed % RARE_ONE_IN === 8 ? 2 : 0,
    }
    const { logs, committed, lateFrom } = beginningOf(seed)
    for (const { batches = [] } of logs) this.#nextValue += batches.length
    if (committed !== null) this.oracle.begins(committed)
    const below = (bound: number): number => this.below(bound)
    this.replicas = REPLICAS.map(
      (id, index) => new ToyReplica(id, new ToyLog(id, logs[index] ?? { marks: [BLANK_MARK] }, below), this),
    )
    if (lateFrom !== undefined) this.#sendLate(lateFrom)
  }

  #sendLate(previous: LogPosition): void {
    const [{ id: from, log }, { id: to }] = this.replicas as [ToyReplica, ToyReplica]
    const entries = log.entriesBehind(previous, 1)
    const { term } = log.hardState
    this.sent([{ type: 'append', from, to, term, previous, entries, commit: previous, startOffset: 0 }])
  }

  /** In [0, 1). */
  next(): number {
    return this.#random()
  }

  chance(probability: number): boolean {
    return this.#random() < probability
  }

  below(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)]!
  }

  /** The replicas that are up, and lead or believe so. */
  #leaders(): ToyReplica[] {
    return this.replicas.filter(({ group }) => group?.leader === group?.self && group !== null)
  }

  /** One message arrives, or another copy of it, or nothing. */
  deliver(): void {
    if (this.#messages.length === 0) return
    const index = this.chance(this.habits.inOrder) ? 0 : this.below(this.#messages.length)
    const message = this.#messages[index]!
    if (!this.chance(this.habits.doubled)) this.#messages.splice(index, 1)
    const isCut = this.#sides.get(message.from) !== this.#sides.get(message.to)
    if (isCut || this.chance(this.habits.lost)) return
    const to = this.replicas.find(({ id }) => id === message.to)
    to?.call((group) => group.receive(message, this.chance(0.1)))
  }

  /** A leader sends some of its log to somebody. */
  replicate(): void {
    const leaders = this.#leaders()
    if (leaders.length === 0) return
    const leader = this.pick(leaders)
    const to = this.pick(REPLICAS)
    leader.call((group) => {
      if (this.chance(0.1)) group.unanswered(to)
      const from = group.nextFor(to)
      if (from !== null)
        group.sendEntries(to, from, leader.log.entriesBehind(from, 1 + this.below(this.habits.entriesMax)))
      else if (this.chance(0.3)) this.sent(heartbeatsFor(group, to))
    })
  }

  /** A leader takes a batch from a producer. */
  produce(): void {
    const leaders = this.#leaders().filter(({ group }) => group?.role !== 'resigning')
    if (leaders.length === 0) return
    const leader = this.pick(leaders)
    const { log } = leader
    if (log.batches.length >= BATCHES_MAX) return
    const baseOffset = log.endOffset
    const endOffset = baseOffset + 1 + this.below(2)
    log.append({ value: this.#nextValue++, term: log.marks.last().term, baseOffset, endOffset })
    leader.call((group) => group.progressed())
  }

  syncJournal(): void {
    this.pick(this.replicas).syncJournal()
  }

  syncFile(): void {
    this.pick(this.replicas).syncFile()
  }

  /** An election timeout, or a heartbeat interval, passes somewhere. */
  elect(): void {
    const replica = this.pick(this.replicas)
    replica.call((group) => {
      if (group.role === 'pre-candidate' && this.chance(0.7)) group.beat()
      else group.stand()
    })
  }

  /** A leader looks whether it is followed, and one that isn't, or whose disk fails, gives up. */
  depose(): void {
    this.pick(this.replicas).call((group) => {
      if (group.followers.length > 0 && this.chance(0.5)) group.stepDown()
    })
  }

  crash(): void {
    const replica = this.pick(this.replicas)
    if (replica.group === null) return
    const isDamaged = replica.id === 'a' && this.chance(this.habits.damage)
    replica.crash(this.chance(0.6), isDamaged ? this.#random() : 0)
  }

  restart(): void {
    const replica = this.pick(this.replicas)
    if (replica.group !== null || this.#gone.has(replica.id)) return
    replica.log.recover()
    replica.start()
  }

  /** A replica is gone for good, and everybody is told so at some time. */
  lose(): void {
    const replica = this.pick(this.replicas)
    if (replica.group !== null) replica.crash(true, 0)
    this.#gone.add(replica.id)
  }

  isGone(replica: ReplicaId): boolean {
    return this.#gone.has(replica)
  }

  stick(): void {
    const { log } = this.pick(this.replicas)
    log.isStuck = !log.isStuck
  }

  /** The network falls apart, or is mended. */
  partition(): void {
    this.#sides = new Map(this.chance(0.5) ? [] : REPLICAS.map((id) => [id, this.below(2)]))
  }

  retain(): void {
    const { group, log } = this.pick(this.replicas)
    if (group === null) return
    const ends = log.batches.filter(({ endOffset }) => endOffset <= group.commit.offset)
    if (ends.length > 0) log.startAt(this.pick(ends).endOffset)
  }

  /** An operator wants other voters, or another leader. */
  operate(): void {
    const leaders = this.#leaders()
    if (leaders.length === 0) return
    this.pick(leaders).call((group) => {
      const choice = this.below(10)
      if (choice < 2) group.transferTo(this.pick(REPLICAS))
      else if (choice < 4) group.cancelTransfer()
      else if (this.habits.changesVoters) {
        const pool = [...REPLICAS]
        const voters = Array.from(
          { length: 1 + this.below(4) },
          () => pool.splice(this.below(pool.length), 1)[0]!,
        )
        group.changeVoters(voters)
      }
    })
  }

  /**
   * All faults end, and somebody has to be elected. Nobody has to where a replica is gone, or where one that lacks what it once held has been
   * the only voter: nobody else can say what was committed.
   */
  calm(): void {
    if (this.#isLiedTo || this.#gone.size > 0) return
    this.#sides.clear()
    for (const replica of this.replicas) {
      replica.log.isStuck = false
      if (replica.group !== null) replica.crash(false, 0)
      replica.log.recover()
      replica.start()
    }
    if (this.replicas.some(({ id, log }) => isOwing(log) && this.#loneVoters.has(id))) return
    // Who is refused learns the term of the others, and a later round is in that one.
    for (const replica of [...this.replicas, ...this.replicas, ...this.replicas]) {
      replica.call((group) => group.stand())
      for (let beats = 0; beats < 3; beats++) {
        this.#settle()
        if (this.#leaders().length > 0) return
        replica.call((group) => group.beat())
      }
    }
    throw new Violation('nobody is elected, though all replicas are there and hear each other')
  }

  /** Runs an election, and some or all of the replication after it, without delays. Network partitions stay in force. */
  electAtOnce(): void {
    this.pick(this.replicas).call((group) => group.stand())
    for (let rounds = 4 + this.below(10); rounds > 0; rounds--) {
      for (let count = this.#messages.length; count > 0; count--) this.deliver()
      for (const replica of this.replicas) {
        replica.sync()
        if (replica.group?.role === 'pre-candidate') replica.call((group) => group.beat())
        this.replicate()
      }
    }
  }

  /** Ends all network partitions, and checks that a leader then replicates its log to every follower that runs. */
  catchUp(): void {
    this.#sides.clear()
    const [leader] = this.#leaders()
    if (leader === undefined) return
    const { log } = leader
    const group = leader.group!
    const isBehind = ({ id, group: other }: ToyReplica): boolean =>
      other !== null && group.followers.includes(id) && group.matchOf(id)?.term !== group.term
    for (let round = 0; this.replicas.some(isBehind); round++) {
      if (round === CATCH_UP_ROUNDS) throw new Violation(`a follower never catches up with ${leader.id}`)
      for (const to of REPLICAS)
        leader.call(() => {
          group.unanswered(to)
          const from = group.nextFor(to)
          if (from !== null) group.sendEntries(to, from, log.entriesBehind(from, this.habits.entriesMax))
        })
      this.#settle()
    }
  }

  /** Disks and the network go on, without fault, until nothing is under way. */
  #settle(): void {
    do {
      for (const message of this.#messages.splice(0))
        this.replicas.find(({ id }) => id === message.to)?.call((group) => group.receive(message, false))
      for (const replica of this.replicas) replica.sync()
    } while (this.#messages.length > 0)
  }

  /** A replica is told something that has the form of a message, and no sense. */
  lie(): void {
    this.#isLiedTo = true
    const to = this.pick(this.replicas)
    const { group } = to
    if (group === null) return
    const message = senselessMessage(this, group, this.pick(this.replicas).log)
    to.call((core) => core.receive(message, this.chance(0.1)))
  }

  decided({ id, log }: ToyReplica, group: RaftGroup, before: string): void {
    if (this.#isLiedTo) {
      if (comparePositions(group.commit, log.marks.position(log.endOffset)) > 0)
        throw new Violation(`${id} takes more for committed than it has`)
      if (group.role === 'elected' && before !== 'elected') group.feed(REPLICAS)
      return
    }
    if (group.role === 'elected' && before !== 'elected') {
      this.oracle.elected(id, group.term, log)
      group.feed(REPLICAS)
    }
    const { current } = group.voters
    if (current.length === 1) this.#loneVoters.add(current[0]!)
    this.oracle.committed(id, group.commit, log)
  }

  sent(messages: readonly Message[]): void {
    this.#messages.push(...messages)
    while (this.#messages.length > MESSAGES_MAX) this.#messages.splice(this.below(this.#messages.length), 1)
  }
}
