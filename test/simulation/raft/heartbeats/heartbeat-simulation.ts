import { comparePositions } from '../../../../src/raft/model/log-position.ts'
import type { ReplicaId } from '../../../../src/raft/model/replica-id.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { Violation } from '../oracle.ts'
import { Link } from './link.ts'
import { ModelBroker, type SimulationContext } from './model-broker.ts'
import { ModelGroup, nodeOf } from './model-group.ts'

const STEP_MS = 20
/** The deadline for every group to have a leader after faults end: four maximum election timeouts. */
const RECOVERY_MS_MAX = 8_000
/** The time after the last write by which all replicas know that it is committed. */
const QUIET_MS = 600
/** A process pause that must not cause a leader change. */
const SHORT_PAUSE_MS = 700

/** The duration of a partial network partition, which exceeds the maximum election timeout. */
const PARTITION_MS = 5_000

/** The leader of a group. */
interface LeaderInfo {
  readonly name: ReplicaId
  readonly term: number
  readonly voters: readonly ReplicaId[]
}

/** Whether the leader keeps its quorum while `node` is unreachable. */
function toleratesLossOf({ name, voters }: LeaderInfo, node: number): boolean {
  const missed = voters.some((voter) => nodeOf(voter) === node) ? 1 : 0
  return nodeOf(name) !== node && (voters.length - missed) * 2 > voters.length
}

/**
 * Simulates three to five brokers whose Raft groups share heartbeats, with connection losses and process
 * pauses.
 */
class HeartbeatSimulation implements SimulationContext {
  nowMs = 0
  nextValue = 1
  isQuiet = false
  hasAdminOperations = true
  readonly framesMax = Number.POSITIVE_INFINITY
  readonly random: () => number
  readonly groups: readonly ModelGroup[]
  readonly links: Link[] = []
  readonly brokers: readonly ModelBroker[]
  readonly #crashes: number

  constructor(seed: number) {
    this.random = seededRandom(seed)
    const nodes = Array.from({ length: 3 + this.#randomInt(3) }, (_, index) => index + 1)
    this.groups = Array.from({ length: 3 }, (_, partition) => {
      const shuffled = nodes.map((_node, index) => nodes[(index + partition) % nodes.length]!)
      return new ModelGroup(partition, shuffled, partition === 2 ? nodes.length : 3 - (partition % 2) * 2)
    })
    for (const one of nodes)
      for (const other of nodes) if (one < other) this.links.push(new Link([one, other]))
    this.brokers = nodes.map((node) => new ModelBroker(node, this))
    this.#crashes = this.random() < 0.5 ? 0 : 0.3
    for (const broker of this.brokers) broker.start()
  }

  get confirmations(): number {
    return this.brokers.reduce((sum, { confirmations }) => sum + confirmations, 0)
  }

  get elections(): number {
    return this.groups.reduce((sum, { oracle }) => sum + oracle.elections, 0)
  }

  /** Advances time while injecting random faults. */
  run(durationMs: number, faultsPerSecond: number): void {
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs; this.nowMs += STEP_MS) {
      if (this.random() < (faultsPerSecond * STEP_MS) / 1_000) this.#injectFault()
      for (const link of this.links) if (!link.isOpen && !link.isPartitioned && this.#areUp(link)) link.open()
      for (const broker of this.brokers) broker.step()
    }
  }

  /** Restores all links and brokers, and stops admin operations. */
  endFaults(): void {
    this.hasAdminOperations = false
    for (const link of this.links) link.isPartitioned = false
    for (const broker of this.brokers) {
      broker.pausedUntilMs = Math.min(broker.pausedUntilMs, this.nowMs)
      if (!broker.isUp) broker.start()
    }
  }

  /**
   * Waits until all replicas of each group agree on the leader and the commit position. Returns the leaders.
   */
  settle(): LeaderInfo[] {
    const endMs = this.nowMs + RECOVERY_MS_MAX
    for (;;) {
      this.run(QUIET_MS, 0)
      this.isQuiet = true
      this.run(QUIET_MS, 0)
      this.isQuiet = false
      try {
        return this.groups.map((group) => this.#leaderOf(group))
      } catch (error) {
        if (this.nowMs >= endMs) throw error
      }
    }
  }

  /**
   * Pauses one broker or all. Returns the node whose pause may justify elections, or null if none may occur.
   */
  pauseBrokers(): number | null {
    const { node } = this.#pick(this.brokers)
    const choice = this.#randomInt(3)
    const durationMs = choice === 0 ? SHORT_PAUSE_MS : this.#randomInt(6_000)
    for (const broker of this.brokers)
      if (choice === 1 || broker.node === node) broker.pausedUntilMs = this.nowMs + durationMs
    this.run(durationMs, 0)
    return choice === 2 ? node : null
  }

  /**
   * Temporarily blocks one link, or all links except a ring. Returns a predicate for whether a leader could
   * reach a majority throughout.
   */
  partitionPartially(): (leader: LeaderInfo) => boolean {
    const { length } = this.brokers
    const isApart = ({ nodes: [one, other] }: Link): boolean => ![1, length - 1].includes(other - one)
    const lost = this.random() < 0.5 ? this.links.filter(isApart) : [this.#pick(this.links)]
    for (const link of lost) link.isPartitioned = true
    // Stop writes, because a replica that fell behind could not win an election anyway.
    this.isQuiet = true
    this.run(PARTITION_MS, 0)
    this.isQuiet = false
    for (const link of lost) link.isPartitioned = false
    const isLost = (one: number, other: number): boolean =>
      lost.some(({ nodes }) => one !== other && nodes.includes(one) && nodes.includes(other))
    return ({ name, voters }) =>
      voters.filter((voter) => !isLost(nodeOf(name), nodeOf(voter))).length * 2 > voters.length
  }

  #leaderOf({ partition, replicas, committed }: ModelGroup): LeaderInfo {
    const open = this.brokers.flatMap((broker) =>
      [...broker.replicas].filter(({ modelGroup }) => modelGroup.partition === partition),
    )
    const leader = open.find(({ group }) => group.role === 'leader')?.group
    if (leader === undefined) throw new Violation(`group ${partition} has no leader`)
    if (leader.voters.old !== null || !leader.voters.current.includes(leader.self))
      throw new Violation(`${leader.self} did not complete a membership change`)
    for (const { group } of open) {
      if (group.leader !== leader.self || group.term !== leader.term)
        throw new Violation(`${group.self} does not follow ${leader.self}`)
      if (comparePositions(group.commit, leader.commit) !== 0)
        throw new Violation(`${group.self} has a stale commit position`)
    }
    if (open.length !== replicas.length || comparePositions(leader.commit, committed) !== 0)
      throw new Violation(`${leader.self} has a stale commit position`)
    return { name: leader.self, term: leader.term, voters: leader.voters.current }
  }

  #injectFault(): void {
    const link = this.#pick(this.links)
    const broker = this.#pick(this.brokers)
    const choice = this.random()
    if (choice < 0.25) link.disconnect()
    else if (choice < 0.45) link.isPartitioned = !link.isPartitioned
    else if (choice < 0.6) for (const one of this.links) one.isPartitioned = one.nodes.includes(broker.node)
    else if (choice < 0.7) for (const one of this.links) one.isPartitioned = false
    else if (choice < 1 - this.#crashes)
      broker.pausedUntilMs = this.nowMs + this.#randomInt(this.#pick([600, 6_000]))
    else if (broker.isUp) broker.crash(this.random() < 0.5)
    else broker.start()
  }

  #areUp({ nodes }: Link): boolean {
    return this.brokers.every(({ node, isUp }) => isUp || !nodes.includes(node))
  }

  #randomInt(bound: number): number {
    return Math.floor(this.random() * bound)
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#randomInt(choices.length)]!
  }
}

/** Throws a Violation if the leader or term changed in a group for which `shouldBeStable` is true. */
function expectStableLeaders(
  before: readonly LeaderInfo[],
  after: readonly LeaderInfo[],
  shouldBeStable: (leader: LeaderInfo) => boolean,
): void {
  for (const [index, { name, term }] of after.entries()) {
    const leader = before[index]!
    if ((leader.name !== name || leader.term !== term) && shouldBeStable(leader))
      throw new Violation(
        `needless election: ${name} replaced ${leader.name}, the leader of term ${leader.term}`,
      )
  }
}

/**
 * Injects faults for `durationMs`, then checks recovery and leader stability.
 * @throws Violation, or an assertion error from the core
 */
export function simulateHeartbeats(
  seed: number,
  durationMs: number,
): { readonly elections: number; readonly confirmations: number } {
  const simulation = new HeartbeatSimulation(seed)
  simulation.run(durationMs, 2)
  simulation.endFaults()
  const before = simulation.settle()
  const paused = simulation.pauseBrokers()
  const between = simulation.settle()
  expectStableLeaders(before, between, (leader) => paused === null || toleratesLossOf(leader, paused))
  const hadQuorum = simulation.partitionPartially()
  expectStableLeaders(between, simulation.settle(), hadQuorum)
  const { elections, confirmations } = simulation
  return { elections, confirmations }
}
