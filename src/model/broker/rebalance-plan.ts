import { addTo, groupBy, sumBy } from '../../base/collections.ts'
import { type Host, type HostedBroker, hostOf } from './host.ts'

interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** A broker as input to the rebalance planner. */
export interface RebalanceBroker extends HostedBroker {
  /** A host without a rack counts as its own rack. */
  readonly rack: string | null
  /**
   * Whether replicas may move to or from this broker. False if it is offline, draining, leaving or in
   * maintenance.
   */
  readonly isEligible: boolean
  /**
   * The bytes that the broker can accept before its disk space is low, or a negative value if it is already
   * low. Default: unlimited.
   */
  readonly headroomBytes?: number | undefined
}

/** A partition as input to the rebalance planner. `replicas` lists broker ids, the preferred leader first. */
export interface RebalancePartition extends TopicPartition {
  readonly replicas: readonly number[]
  /** The size of one replica. */
  readonly bytes: number
  /** Whether the partition must not move, because it is already being reassigned or has no leader. */
  readonly isFixed: boolean
}

/** A planned reassignment of one partition from the brokers in `before` to those in `replicas`. */
export interface RebalanceMove extends TopicPartition {
  readonly before: readonly number[]
  readonly replicas: readonly number[]
  /** The bytes that are copied to other brokers. */
  readonly copiedBytes: number
}

/** Restrictions on a rebalance plan. */
interface RebalanceOptions {
  /** The only brokers to which replicas and leaderships may move. Default: all eligible brokers. */
  readonly targetIds?: readonly number[]
  /**
   * Whether to even out the replica counts of each topic first, and to keep them even. Such a plan changes a
   * preferred leader only by moving its replica.
   */
  readonly isPerTopic?: boolean
  /** The maximum number of replica or leader moves. Default: unlimited. */
  readonly stepsMax?: number
}

/**
 * The tolerated load difference between two brokers, as a fraction of the average. Avoids copying gigabytes
 * to gain a few percent.
 */
const TOLERANCE = 0.1

/** The load of an eligible broker. `bytes` and `replicas` are normalized so that the average broker has 1. */
interface BrokerLoad {
  readonly id: number
  readonly rack: string
  readonly host: Host
  bytes: number
  replicas: number
  leaders: number
  /**
   * The remaining disk headroom. Outgoing replicas do not add to it, because they are deleted only after they
   * have been copied.
   */
  headroomBytes: number
  readonly partitions: Set<PlacedPartition>
  readonly replicasByTopic: Map<string, number>
}

interface PlacedPartition {
  readonly partition: RebalancePartition
  replicas: number[]
  /** The size of one replica, as a fraction of the bytes on an average broker. */
  readonly bytes: number
}

/**
 * Plans the reassignments that even out bytes, replica counts and preferred leaders across brokers. To keep
 * the plan short, each move greedily reduces the sum of squared broker loads. No move leaves a partition on
 * fewer racks or puts two of its replicas on one host. Planning again on the result yields no moves.
 */
export function planRebalance(
  brokers: readonly RebalanceBroker[],
  partitions: readonly RebalancePartition[],
  options: RebalanceOptions = {},
): RebalanceMove[] {
  const plan = new RebalancePlanner(brokers, partitions, options)
  let count = 0
  for (const _ of plan.steps()) if (++count === options.stepsMax) break
  return plan.moves()
}

function totalLoad({ bytes, replicas }: BrokerLoad): number {
  return bytes + replicas
}

function topicLoad({ replicasByTopic }: BrokerLoad, topic: string): number {
  return replicasByTopic.get(topic) ?? 0
}

/** Builds the plan of `planRebalance` step by step, so that a caller can yield to the event loop in between. */
export class RebalancePlanner {
  readonly #loads = new Map<number, BrokerLoad>()
  readonly #racks = new Map<number, string>()
  readonly #hosts = new Map<number, Host>()
  readonly #placed: PlacedPartition[]
  /** One replica as a fraction of the replica count of an average broker. */
  readonly #replicaWeight: number
  readonly #targets: readonly BrokerLoad[]
  readonly #isPerTopic: boolean

  constructor(
    brokers: readonly RebalanceBroker[],
    partitions: readonly RebalancePartition[],
    { targetIds, isPerTopic = false }: RebalanceOptions,
  ) {
    this.#isPerTopic = isPerTopic
    for (const { id, rack, hostId, isEligible, headroomBytes = Number.POSITIVE_INFINITY } of brokers) {
      const host = hostOf({ id, hostId })
      const name = JSON.stringify(rack === null ? { host } : { rack })
      this.#racks.set(id, name)
      this.#hosts.set(id, host)
      if (isEligible)
        this.#loads.set(id, {
          id,
          rack: name,
          host,
          bytes: 0,
          replicas: 0,
          leaders: 0,
          headroomBytes,
          partitions: new Set(),
          replicasByTopic: new Map(),
        })
    }
    this.#targets = [...this.#loads.values()].filter(({ id }) => targetIds?.includes(id) ?? true)
    const countEligible = (replicas: readonly number[]) => replicas.filter((id) => this.#loads.has(id)).length
    const replicaCount = sumBy(partitions, ({ replicas }) => countEligible(replicas))
    const totalBytes = sumBy(partitions, ({ bytes, replicas }) => bytes * countEligible(replicas))
    this.#replicaWeight = this.#loads.size / Math.max(1, replicaCount)
    const byteWeight = this.#loads.size / Math.max(1, totalBytes)
    this.#placed = partitions.map((partition) => {
      return { partition, replicas: [...partition.replicas], bytes: partition.bytes * byteWeight }
    })
    for (const placed of this.#placed) {
      for (const id of placed.replicas) this.#updateLoad(placed, id, 1)
      const leader = this.#loads.get(placed.replicas[0]!)
      if (leader !== undefined) leader.leaders++
    }
  }

  /**
   * Builds the partition reassignment plan that balances the brokers, with one replica or leader move per
   * iteration.
   */
  *steps(): Generator<void> {
    while (this.spreadOneReplica(this.#racks) || this.spreadOneReplica(this.#hosts)) yield
    if (this.#isPerTopic)
      for (const [topic, partitions] of groupBy(this.#placed, ({ partition }) => partition.topic))
        while (this.moveOneReplicaOf(topic, partitions)) yield
    while (this.moveOneReplica()) yield
    if (!this.#isPerTopic) while (this.moveOneLeader()) yield
  }

  moves(): RebalanceMove[] {
    return this.#placed.flatMap(({ partition: { topic, partition, replicas: before, bytes }, replicas }) => {
      if (replicas.every((id, position) => id === before[position])) return []
      const addedCount = replicas.filter((id) => !before.includes(id)).length
      return [{ topic, partition, before, replicas, copiedBytes: bytes * addedCount }]
    })
  }

  /**
   * Moves one replica that shares a failure domain with another replica of its partition to an unused domain.
   * `domains` has the rack or the host of each broker. Returns false if there is no such move.
   */
  spreadOneReplica(domains: ReadonlyMap<number, string | Host>): boolean {
    for (const placed of this.#placed) {
      const used = placed.replicas.map((id) => domains.get(id))
      const isShared = (id: number) => used.indexOf(domains.get(id)) !== used.lastIndexOf(domains.get(id))
      const fromId = placed.replicas.findLast((id) => this.#loads.has(id) && isShared(id))
      if (fromId === undefined) continue
      const from = this.#loads.get(fromId)!
      const [to] = this.#targets
        .filter((load) => !used.includes(domains.get(load.id)) && this.#canMove(placed, from, load))
        .sort((a, b) => totalLoad(a) - totalLoad(b))
      if (to === undefined) continue
      this.#move(placed, from.id, to.id)
      return true
    }
    return false
  }

  /**
   * Moves one replica of a topic to a broker that has at least two fewer of them. Returns false if there is no
   * such move.
   */
  moveOneReplicaOf(topic: string, partitions: readonly PlacedPartition[]): boolean {
    const compare = (a: BrokerLoad, b: BrokerLoad): number =>
      topicLoad(a, topic) - topicLoad(b, topic) || totalLoad(a) - totalLoad(b)
    const sources = [...this.#loads.values()].filter((load) => topicLoad(load, topic) >= 2)
    for (const from of sources.sort((a, b) => compare(b, a)))
      for (const to of [...this.#targets].sort(compare)) {
        if (topicLoad(from, topic) - topicLoad(to, topic) < 2) break
        const placed = partitions.find((one) => from.partitions.has(one) && this.#canMove(one, from, to))
        if (placed === undefined) continue
        this.#move(placed, from.id, to.id)
        return true
      }
    return false
  }

  /**
   * Moves the replica that best evens out the load of two brokers. Returns false if no move improves the
   * balance.
   */
  moveOneReplica(): boolean {
    const sources = [...this.#loads.values()].sort((a, b) => totalLoad(b) - totalLoad(a))
    const targets = [...this.#targets].sort((a, b) => totalLoad(a) - totalLoad(b))
    for (const from of sources)
      for (const to of targets) {
        const isUneven = from.bytes - to.bytes > TOLERANCE || from.replicas - to.replicas > TOLERANCE
        const best = isUneven ? this.#bestMoveBetween(from, to) : null
        if (best === null) continue
        this.#move(best, from.id, to.id)
        return true
      }
    return false
  }

  /**
   * Moves one preferred leadership to a replica whose broker leads at least two fewer partitions. Returns
   * false if there is no such move.
   */
  moveOneLeader(): boolean {
    for (const placed of this.#placed) {
      const leader = this.#loads.get(placed.replicas[0]!)
      if (placed.partition.isFixed || leader === undefined) continue
      const next = placed.replicas
        .map((id) => this.#loads.get(id) ?? leader)
        .find((load) => load.leaders <= leader.leaders - 2 && this.#targets.includes(load))
      if (next === undefined) continue
      leader.leaders--
      next.leaders++
      placed.replicas = [next.id, ...placed.replicas.filter((id) => id !== next.id)]
      return true
    }
    return false
  }

  #bestMoveBetween(from: BrokerLoad, to: BrokerLoad): PlacedPartition | null {
    let best: PlacedPartition | null = null
    // Ignore gains that are only floating-point rounding errors.
    let bestGain = 1e-9
    for (const placed of from.partitions) {
      const { bytes, partition } = placed
      const gain =
        bytes * (from.bytes - to.bytes - bytes) +
        this.#replicaWeight * (from.replicas - to.replicas - this.#replicaWeight)
      if (gain <= bestGain || !this.#canMove(placed, from, to)) continue
      if (this.#isPerTopic && topicLoad(from, partition.topic) <= topicLoad(to, partition.topic)) continue
      best = placed
      bestGain = gain
    }
    return best
  }

  /** Whether a replica fits on `to`, has that host to itself, and leaves its partition on as many racks. */
  #canMove(placed: PlacedPartition, from: BrokerLoad, to: BrokerLoad): boolean {
    const { partition, replicas } = placed
    if (partition.isFixed || to.partitions.has(placed) || partition.bytes > to.headroomBytes) return false
    const others = replicas.filter((id) => id !== from.id)
    if (others.some((id) => this.#hosts.get(id) === to.host)) return false
    const otherRacks = others.map((id) => this.#racks.get(id))
    return otherRacks.includes(from.rack) || !otherRacks.includes(to.rack)
  }

  #move(placed: PlacedPartition, from: number, to: number): void {
    this.#updateLoad(placed, from, -1)
    this.#updateLoad(placed, to, 1)
    this.#loads.get(to)!.headroomBytes -= placed.partition.bytes
    if (placed.replicas[0] === from) {
      this.#loads.get(from)!.leaders--
      this.#loads.get(to)!.leaders++
    }
    placed.replicas = placed.replicas.map((id) => (id === from ? to : id))
  }

  #updateLoad(placed: PlacedPartition, id: number, sign: 1 | -1): void {
    const load = this.#loads.get(id)
    if (load === undefined) return
    load.bytes += sign * placed.bytes
    load.replicas += sign * this.#replicaWeight
    addTo(load.replicasByTopic, placed.partition.topic, sign)
    if (sign === 1) load.partitions.add(placed)
    else load.partitions.delete(placed)
  }
}
