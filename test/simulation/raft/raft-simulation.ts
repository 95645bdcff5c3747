import type { RaftMessage } from '../../../src/raft/messages.ts'
import { comparePositions, type LogPosition } from '../../../src/raft/model/log-position.ts'
import type { ReplicaId } from '../../../src/raft/model/replica-id.ts'
import type { Mark } from '../../../src/raft/model/term-marks.ts'
import { BLANK_MARK } from '../../../src/raft/model/term-marks.ts'
import type { RaftGroup } from '../../../src/raft/raft-group.ts'
import { hasLostAckedEntries } from '../../../src/raft/replicated-log.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { fuzzedMessage } from './fuzzed-messages.ts'
import { heartbeatsFor } from './heartbeat.ts'
import { type InitialLog, ModelLog } from './model-log.ts'
import { ModelReplica, type Observer } from './model-replica.ts'
import { Oracle, Violation } from './oracle.ts'

/** All replicas, including those that are not voters at first. */
const REPLICAS: readonly ReplicaId[] = ['a', 'b', 'c', 'd', 'e']
const MESSAGES_MAX = 60
const BATCHES_MAX = 14
const CATCH_UP_ROUNDS = 150

/** Probabilities and action weights that are drawn once per run. */
interface RunProfile {
  readonly inOrder: number
  readonly duplicated: number
  readonly lost: number
  readonly elections: number
  readonly crashes: number
  readonly damage: number
  readonly retention: number
  /** The most entries in one append. */
  readonly entriesMax: number
  readonly changesVoters: boolean
  readonly losses: number
  /** The weight of toggling whether a replica's log can be read for replication. */
  readonly unreadableLogs: number
}

function mark(term: number, startOffset: number): Mark {
  return { term, minor: 0, startOffset, voters: REPLICAS.slice(0, 3), oldVoters: null }
}

/** The term mark that starts joint consensus for a change to voters a and b. */
function jointMark(term: number, startOffset: number): Mark {
  return {
    ...mark(term, startOffset),
    minor: 1,
    voters: REPLICAS.slice(0, 2),
    oldVoters: REPLICAS.slice(0, 3),
  }
}

/** The logs of replicas a, b and c at the start of a run. */
interface InitialState {
  readonly logs: readonly InitialLog[]
  /** The committed log, or null if nothing is committed. */
  readonly committed: InitialLog | null
  /** If set, an append from a to b with the entry after this position is still in flight. */
  readonly lateFrom?: LogPosition
}

const EMPTY_STATE: InitialState = {
  logs: [{ marks: [mark(0, 0)] }, { marks: [mark(0, 0)] }, { marks: [mark(0, 0)] }],
  committed: null,
}

/**
 * Replicas a and b committed the empty term 6 after the batches of term 3, and c has a conflicting batch of
 * term 4. An election that ignores empty terms loses committed data.
 */
function afterEmptyTerms(): InitialState {
  const first = { value: 1, term: 3, baseOffset: 0, endOffset: 2 }
  const second = { value: 2, term: 3, baseOffset: 2, endOffset: 4 }
  const other = { value: 3, term: 4, baseOffset: 2, endOffset: 3 }
  const majority = {
    marks: [mark(0, 0), mark(3, 0), mark(6, 4)],
    batches: [first, second],
    vote: { term: 6, votedFor: 'a' },
  }
  const logs = [majority, majority, { marks: [mark(0, 0), mark(3, 0), mark(4, 2)], batches: [first, other] }]
  return { logs, committed: majority }
}

/**
 * Former leaders a and c each have an unreplicated batch (Raft paper, figure 8). If a is re-elected and
 * replicates its batch to b, the batch is on a majority but not committed, because c could still win.
 */
function afterIsolatedLeaders(): InitialState {
  const isolated = (value: number, term: number, self: ReplicaId): InitialLog => ({
    marks: [mark(0, 0), mark(term, 0)],
    batches: [{ value, term, baseOffset: 0, endOffset: 1 }],
    vote: { term, votedFor: self },
  })
  const voter = { marks: [mark(0, 0)], vote: { term: 3, votedFor: 'c' } }
  return { logs: [isolated(1, 2, 'a'), voter, isolated(2, 3, 'c')], committed: null }
}

/** Replica a lost a batch that it had committed with b. Replica c never had it. */
function afterDamage(): InitialState {
  const marks = [mark(0, 0), mark(1, 0)]
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const intact = { marks, batches: [first, second] }
  const short = { marks, batches: [first] }
  return { logs: [{ ...short, claim: { term: 1, minor: 0, offset: 2 } }, intact, short], committed: intact }
}

/** Replicas a and b committed a second batch. The former leader c has a longer, unreplicated tail. */
function afterLongDivergence(): InitialState {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 2, baseOffset: 1, endOffset: 2 }
  const other = { value: 3, term: 1, baseOffset: 1, endOffset: 3 }
  const majority = { marks: [mark(0, 0), mark(1, 0), mark(2, 1)], batches: [first, second] }
  return {
    logs: [majority, majority, { marks: [mark(0, 0), mark(1, 0)], batches: [first, other] }],
    committed: majority,
  }
}

/**
 * Former leader b started a change to voters a and b, but did not replicate it. Leader c then committed a
 * batch with a, which has lost it. Replica b needs only the vote of a.
 */
function afterUnreplicatedChange(): InitialState {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 2, baseOffset: 1, endOffset: 2 }
  const marks = [mark(0, 0), mark(1, 0)]
  const intact = { marks: [...marks, mark(2, 1)], batches: [first, second] }
  const damaged = {
    marks,
    batches: [first],
    vote: { term: 2, votedFor: 'c' },
    claim: { term: 2, minor: 0, offset: 2 },
  }
  return {
    logs: [damaged, { marks: [...marks, jointMark(1, 1)], batches: [first] }, intact],
    committed: intact,
  }
}

/**
 * Replica a completed a change to voters a and b without replicating the final mark, then lost a committed
 * batch.
 */
function afterDamagedChange(): InitialState {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const marks = [mark(0, 0), mark(1, 0)]
  const majority = {
    marks: [...marks, jointMark(1, 1)],
    batches: [first, second],
    vote: { term: 1, votedFor: 'a' },
  }
  const damaged = { ...majority, marks, batches: [first], claim: { term: 1, minor: 2, offset: 4 } }
  return { logs: [damaged, majority, { ...majority, batches: [first] }], committed: majority }
}

/**
 * Replica a completed a change from two voters to three, then lost a batch. If `isShared`, c has the final
 * mark and a committed batch after it. Otherwise only a had the final mark, and its vote is needed.
 */
function afterDamagedGrowth(isShared: boolean): InitialState {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const two = REPLICAS.slice(0, 2)
  const marks = [mark(0, 0), mark(1, 0)].map((one) => ({ ...one, voters: two }))
  const vote = { term: 1, votedFor: 'a' }
  const joint = { marks: [...marks, { ...mark(1, 1), minor: 1, oldVoters: two }], batches: [first], vote }
  const ended = { marks: [...joint.marks, { ...mark(1, 1), minor: 2 }], batches: [first, second], vote }
  const third = isShared ? ended : joint
  return { logs: [{ marks, vote, claim: { term: 1, minor: 2, offset: 2 } }, joint, third], committed: third }
}

/** Leader a committed two batches with b, which is about to receive a duplicate of the first append. */
function afterLateAppend(): InitialState {
  const first = { value: 1, term: 1, baseOffset: 0, endOffset: 1 }
  const second = { value: 2, term: 1, baseOffset: 1, endOffset: 2 }
  const short = { marks: [mark(0, 0), mark(1, 0)], batches: [first], vote: { term: 1, votedFor: 'a' } }
  const intact = { ...short, batches: [first, second] }
  return { logs: [intact, intact, short], committed: intact, lateFrom: { term: 1, minor: 0, offset: 0 } }
}

/** The initial states that seeds cycle through. Most are close to a state that random runs rarely reach. */
const INITIAL_STATES: readonly (() => InitialState)[] = [
  () => EMPTY_STATE,
  afterEmptyTerms,
  afterIsolatedLeaders,
  afterDamage,
  afterLongDivergence,
]

/** The initial states for one in `RARE_ONE_IN` seeds. */
const RARE_INITIAL_STATES: readonly (() => InitialState)[] = [
  afterUnreplicatedChange,
  afterDamagedChange,
  afterLateAppend,
  () => afterDamagedGrowth(false),
  () => afterDamagedGrowth(true),
]
const RARE_ONE_IN = 16

function initialStateOf(seed: number): InitialState {
  if (seed % RARE_ONE_IN === 0)
    return RARE_INITIAL_STATES[(seed / RARE_ONE_IN) % RARE_INITIAL_STATES.length]!()
  return INITIAL_STATES[seed % INITIAL_STATES.length]!()
}

/**
 * Simulates five replicas of one log, with three initial voters, an unreliable network and crashing disks.
 */
export class RaftSimulation implements Observer {
  readonly replicas: readonly ModelReplica[]
  readonly oracle = new Oracle()
  readonly profile: RunProfile
  readonly #random: () => number
  /** Whether a fuzzed message was injected. Safety is then not checked, but no core may crash. */
  #isFuzzed = false
  #messages: RaftMessage[] = []
  readonly #permanentlyLost = new Set<ReplicaId>()
  readonly #soleVoters = new Set<ReplicaId>()
  #sides = new Map<ReplicaId, number>()
  #nextValue = 1

  constructor(seed: number) {
    const random = seededRandom(seed)
    this.#random = random
    const either = <T>(one: T, other: T): T => (random() < 0.5 ? one : other)
    this.profile = {
      inOrder: either(0.7, 0.2),
      duplicated: either(0, 0.08),
      lost: either(0, 0.1),
      elections: either(2, 5),
      crashes: random() < 0.3 ? 0 : either(0.6, 1.5),
      damage: random() < 0.4 ? 0.15 : 0,
      retention: either(0, 1),
      entriesMax: either(1, 3),
      changesVoters: either(true, false),
      losses: seed % 3 === 0 ? 0.1 : 0,
      unreadableLogs: seed % RARE_ONE_IN === 8 ? 2 : 0,
    }
    const { logs, committed, lateFrom } = initialStateOf(seed)
    for (const { batches = [] } of logs) this.#nextValue += batches.length
    if (committed !== null) this.oracle.initialize(committed)
    const below = (bound: number): number => this.below(bound)
    this.replicas = REPLICAS.map(
      (id, index) =>
        new ModelReplica(id, new ModelLog(id, logs[index] ?? { marks: [BLANK_MARK] }, below), this),
    )
    if (lateFrom !== undefined) this.#sendLate(lateFrom)
  }

  #sendLate(previous: LogPosition): void {
    const [{ id: from, log }, { id: to }] = this.replicas as [ModelReplica, ModelReplica]
    const entries = log.entriesAfter(previous, 1)
    const { term } = log.hardState
    this.sent([{ type: 'append', from, to, term, previous, entries, commit: previous, startOffset: 0 }])
  }

  /** Returns a random number in [0, 1). */
  next(): number {
    return this.#random()
  }

  withProbability(probability: number): boolean {
    return this.#random() < probability
  }

  below(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)]!
  }

  /** The running replicas that consider themselves leader. */
  #leaders(): ModelReplica[] {
    return this.replicas.filter(({ group }) => group?.leader === group?.self && group !== null)
  }

  /** Delivers, duplicates or drops one message. */
  deliver(): void {
    if (this.#messages.length === 0) return
    const index = this.withProbability(this.profile.inOrder) ? 0 : this.below(this.#messages.length)
    const message = this.#messages[index]!
    if (!this.withProbability(this.profile.duplicated)) this.#messages.splice(index, 1)
    const isPartitioned = this.#sides.get(message.from) !== this.#sides.get(message.to)
    if (isPartitioned || this.withProbability(this.profile.lost)) return
    const to = this.replicas.find(({ id }) => id === message.to)
    to?.call((group) => group.step(message, this.withProbability(0.1)))
  }

  /** Makes a leader send entries or a heartbeat to a random replica. */
  replicate(): void {
    const leaders = this.#leaders()
    if (leaders.length === 0) return
    const leader = this.pick(leaders)
    const to = this.pick(REPLICAS)
    leader.call((group) => {
      if (this.withProbability(0.1)) group.reportUnreachable(to)
      const from = group.nextFor(to)
      if (from !== null)
        group.sendEntries(to, from, leader.log.entriesAfter(from, 1 + this.below(this.profile.entriesMax)))
      else if (this.withProbability(0.3)) this.sent(heartbeatsFor(group, to))
    })
  }

  /** Appends a batch on a leader. */
  produce(): void {
    const leaders = this.#leaders().filter(({ group }) => group?.role !== 'resigning')
    if (leaders.length === 0) return
    const leader = this.pick(leaders)
    const { log } = leader
    if (log.batches.length >= BATCHES_MAX) return
    const baseOffset = log.endOffset
    const endOffset = baseOffset + 1 + this.below(2)
    log.append({ value: this.#nextValue++, term: log.marks.last().term, baseOffset, endOffset })
    leader.call((group) => group.onLogProgress())
  }

  syncJournal(): void {
    this.pick(this.replicas).syncJournal()
  }

  syncFile(): void {
    this.pick(this.replicas).syncFile()
  }

  /** Fires an election timeout or a tick on a random replica. */
  elect(): void {
    const replica = this.pick(this.replicas)
    replica.call((group) => {
      if (group.role === 'pre-candidate' && this.withProbability(0.7)) group.tickPreCandidate()
      else group.campaign()
    })
  }

  /** Makes a leader step down, as after losing its quorum or its disk. */
  depose(): void {
    this.pick(this.replicas).call((group) => {
      if (group.followers.length > 0 && this.withProbability(0.5)) group.stepDown()
    })
  }

  crash(): void {
    const replica = this.pick(this.replicas)
    if (replica.group === null) return
    const isDamaged = replica.id === 'a' && this.withProbability(this.profile.damage)
    replica.crash(this.withProbability(0.6), isDamaged ? this.#random() : 0)
  }

  restart(): void {
    const replica = this.pick(this.replicas)
    if (replica.group !== null || this.#permanentlyLost.has(replica.id)) return
    replica.log.recover()
    replica.start()
  }

  /** Permanently removes a replica, and lets the others detect that. */
  loseReplica(): void {
    const replica = this.pick(this.replicas)
    if (replica.group !== null) replica.crash(true, 0)
    this.#permanentlyLost.add(replica.id)
  }

  isPermanentlyLost(replica: ReplicaId): boolean {
    return this.#permanentlyLost.has(replica)
  }

  toggleUnreadable(): void {
    const { log } = this.pick(this.replicas)
    log.hasUnreadableEntries = !log.hasUnreadableEntries
  }

  /** Creates or ends a network partition. */
  partition(): void {
    this.#sides = new Map(this.withProbability(0.5) ? [] : REPLICAS.map((id) => [id, this.below(2)]))
  }

  applyRetention(): void {
    const { group, log } = this.pick(this.replicas)
    if (group === null) return
    const ends = log.batches.filter(({ endOffset }) => endOffset <= group.commit.offset)
    if (ends.length > 0) log.startAt(this.pick(ends).endOffset)
  }

  /** Starts or cancels a leadership transfer, or changes the voters. */
  runAdminOperation(): void {
    const leaders = this.#leaders()
    if (leaders.length === 0) return
    this.pick(leaders).call((group) => {
      const choice = this.below(10)
      if (choice < 2) group.transferLeadership(this.pick(REPLICAS))
      else if (choice < 4) group.cancelTransfer()
      else if (this.profile.changesVoters) {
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
   * Ends all faults and checks that a leader is elected. Skipped if a replica is permanently lost, or if a
   * former sole voter has lost data, because no other replica knows what it committed.
   */
  checkLiveness(): void {
    if (this.#isFuzzed || this.#permanentlyLost.size > 0) return
    this.#sides.clear()
    for (const replica of this.replicas) {
      replica.log.hasUnreadableEntries = false
      if (replica.group !== null) replica.crash(false, 0)
      replica.log.recover()
      replica.start()
    }
    if (this.replicas.some(({ id, log }) => hasLostAckedEntries(log) && this.#soleVoters.has(id))) return
    // A rejected candidate learns the current term and uses it in a later round.
    for (const replica of [...this.replicas, ...this.replicas, ...this.replicas]) {
      replica.call((group) => group.campaign())
      for (let ticks = 0; ticks < 3; ticks++) {
        this.#settle()
        if (this.#leaders().length > 0) return
        replica.call((group) => group.tickPreCandidate())
      }
    }
    throw new Violation('no leader was elected although all replicas are up and connected')
  }

  /**
   * Runs an election, and some or all of the replication after it, without delays. Network partitions stay in
   * force.
   */
  electAtOnce(): void {
    this.pick(this.replicas).call((group) => group.campaign())
    for (let rounds = 4 + this.below(10); rounds > 0; rounds--) {
      for (let count = this.#messages.length; count > 0; count--) this.deliver()
      for (const replica of this.replicas) {
        replica.sync()
        if (replica.group?.role === 'pre-candidate') replica.call((group) => group.tickPreCandidate())
        this.replicate()
      }
    }
  }

  /**
   * Ends all network partitions, and checks that a leader then replicates its log to every follower that
   * runs.
   */
  catchUp(): void {
    this.#sides.clear()
    const [leader] = this.#leaders()
    if (leader === undefined) return
    const { log } = leader
    const group = leader.group!
    const isBehind = ({ id, group: other }: ModelReplica): boolean =>
      other !== null && group.followers.includes(id) && group.matchOf(id)?.term !== group.term
    for (let round = 0; this.replicas.some(isBehind); round++) {
      if (round === CATCH_UP_ROUNDS) throw new Violation(`a follower never catches up with ${leader.id}`)
      for (const to of REPLICAS)
        leader.call(() => {
          group.reportUnreachable(to)
          const from = group.nextFor(to)
          if (from !== null) group.sendEntries(to, from, log.entriesAfter(from, this.profile.entriesMax))
        })
      this.#settle()
    }
  }

  /** Delivers messages and syncs disks without faults until no message is in flight. */
  #settle(): void {
    do {
      for (const message of this.#messages.splice(0))
        this.replicas.find(({ id }) => id === message.to)?.call((group) => group.step(message, false))
      for (const replica of this.replicas) replica.sync()
    } while (this.#messages.length > 0)
  }

  /** Sends a well-formed but arbitrary message to a random replica. */
  injectFuzzedMessage(): void {
    this.#isFuzzed = true
    const to = this.pick(this.replicas)
    const { group } = to
    if (group === null) return
    const message = fuzzedMessage(this, group, this.pick(this.replicas).log)
    to.call((core) => core.step(message, this.withProbability(0.1)))
  }

  decided({ id, log }: ModelReplica, group: RaftGroup, previousRole: string): void {
    if (this.#isFuzzed) {
      if (comparePositions(group.commit, log.marks.position(log.endOffset)) > 0)
        throw new Violation(`the commit position of ${id} is beyond its log end`)
      if (group.role === 'elected' && previousRole !== 'elected') group.setLearners(REPLICAS)
      return
    }
    if (group.role === 'elected' && previousRole !== 'elected') {
      this.oracle.elected(id, group.term, log)
      group.setLearners(REPLICAS)
    }
    const { current } = group.voters
    if (current.length === 1) this.#soleVoters.add(current[0]!)
    this.oracle.committed(id, group.commit, log)
  }

  sent(messages: readonly RaftMessage[]): void {
    this.#messages.push(...messages)
    while (this.#messages.length > MESSAGES_MAX) this.#messages.splice(this.below(this.#messages.length), 1)
  }
}
