import { sumBy } from '../../base/collections.ts'
import type { TimeSlice } from '../../base/time-slice.ts'
import type { TopicPartition } from '../topic-partition.ts'

/** A broker as input to the rebalance planner. */
export interface RebalanceBroker {
  readonly id: number
  /** A broker without a rack counts as its own rack. */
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

/**
 * The tolerated load difference between two brokers, as a fraction of the average. Avoids copying gigabytes
 * to gain a few percent.
 */
const TOLERANCE = 0.1

/** The load of an eligible broker. `bytes` and `replicas` are normalized so that the average broker has 1. */
interface BrokerLoad {
  readonly id: number
  readonly rack: string
  bytes: number
  replicas: number
  leaders: number
  /**
   * The remaining disk headroom. Outgoing replicas do not add to it, because they are deleted only after they
   * have been copied.
   */
  headroomBytes: number
  readonly partitions: Set<PlacedPartition>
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
 * fewer racks, and planning again on the result yields no moves.
 *
 * If `targetBrokerId` is given, replicas and leaderships move only to that broker.
 */
export function planRebalance(
  brokers: readonly RebalanceBroker[],
  partitions: readonly RebalancePartition[],
  targetBrokerId: number | null = null,
): RebalanceMove[] {
  const plan = new RebalancePlanner(brokers, partitions, targetBrokerId)
  for (const _ of plan.steps()) {
  }
  return plan.moves()
}

/**
 * Plans reassignments that even out broker load, like `planRebalance`. Yields to the event loop, and stops
 * after `stepsMax` replica or leader moves.
 */
export async function planRebalanceTimeSliced(
  timeSlice: TimeSlice,
  stepsMax: number,
  ...input: ConstructorParameters<typeof RebalancePlanner>
): Promise<{ readonly moves: RebalanceMove[]; readonly isComplete: boolean }> {
  await timeSlice.next()
  const plan = new RebalancePlanner(...input)
  const steps = plan.steps()
  let isComplete = false
  for (let count = 0; count < stepsMax && !isComplete; count++) {
    if (timeSlice.isExpired) await timeSlice.next()
    isComplete = steps.next().done === true
  }
  return { moves: plan.moves(), isComplete }
}

function fits({ partition }: PlacedPartition, { headroomBytes }: BrokerLoad): boolean {
  return partition.bytes <= headroomBytes
}

class RebalancePlanner {
  readonly #loads = new Map<number, BrokerLoad>()
  readonly #racks = new Map<number, string>()
  readonly #placed: PlacedPartition[]
  /** One replica as a fraction of the replica count of an average broker. */
  readonly #replicaWeight: number
  readonly #targetBrokerId: number | null

  constructor(
    brokers: readonly RebalanceBroker[],
    partitions: readonly RebalancePartition[],
    to: number | null,
  ) {
    this.#targetBrokerId = to
    for (const { id, rack, isEligible, headroomBytes = Number.POSITIVE_INFINITY } of brokers) {
      const name = rack === null ? `broker ${id}` : `rack ${rack}`
      this.#racks.set(id, name)
      if (isEligible)
        this.#loads.set(id, {
          id,
          rack: name,
          bytes: 0,
          replicas: 0,
          leaders: 0,
          headroomBytes,
          partitions: new Set(),
        })
    }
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
    while (this.spreadOneReplica()) yield
    while (this.moveOneReplica()) yield
    while (this.moveOneLeader()) yield
  }

  moves(): RebalanceMove[] {
    return this.#placed.flatMap(({ partition: { topic, partition, replicas: before, bytes }, replicas }) => {
      if (replicas.every((id, position) => id === before[position])) return []
      const addedCount = replicas.filter((id) => !before.includes(id)).length
      return [{ topic, partition, before, replicas, copiedBytes: bytes * addedCount }]
    })
  }

  /**
   * Moves one replica that shares a rack with another replica of its partition to an unused rack. Returns
   * false if there is no such move.
   */
  spreadOneReplica(): boolean {
    for (const placed of this.#placed) {
      const { replicas } = placed
      const racks = replicas.map((id) => this.#racks.get(id))
      const isSharedRack = (rack: string | undefined): boolean =>
        racks.indexOf(rack) !== racks.lastIndexOf(rack)
      const from = replicas.findLast((id, position) => this.#loads.has(id) && isSharedRack(racks[position]))
      if (placed.partition.isFixed || from === undefined) continue
      const candidates = this.#targets().filter((to) => !racks.includes(to.rack) && fits(placed, to))
      const leastLoaded = candidates.sort((a, b) => a.bytes + a.replicas - b.bytes - b.replicas)[0]
      if (leastLoaded === undefined) continue
      this.#move(placed, from, leastLoaded.id)
      return true
    }
    return false
  }

  /**
   * Moves the replica that best evens out the load of two brokers. Returns false if no move improves the
   * balance.
   */
  moveOneReplica(): boolean {
    const total = ({ bytes, replicas }: BrokerLoad): number => bytes + replicas
    const sources = [...this.#loads.values()].sort((a, b) => total(b) - total(a))
    const targets = this.#targets().sort((a, b) => total(a) - total(b))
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
      const nextId = placed.replicas.find(
        (id) =>
          id === (this.#targetBrokerId ?? id) &&
          (this.#loads.get(id) ?? leader).leaders <= leader.leaders - 2,
      )
      if (nextId === undefined) continue
      const next = this.#loads.get(nextId)!
      leader.leaders--
      next.leaders++
      placed.replicas = [next.id, ...placed.replicas.filter((id) => id !== next.id)]
      return true
    }
    return false
  }

  #targets(): BrokerLoad[] {
    return [...this.#loads.values()].filter(
      ({ id }) => this.#targetBrokerId === null || id === this.#targetBrokerId,
    )
  }

  #bestMoveBetween(from: BrokerLoad, to: BrokerLoad): PlacedPartition | null {
    let best: PlacedPartition | null = null
    // Ignore gains that are only floating-point rounding errors.
    let bestGain = 1e-9
    for (const placed of from.partitions) {
      const { bytes } = placed
      const gain =
        bytes * (from.bytes - to.bytes - bytes) +
        this.#replicaWeight * (from.replicas - to.replicas - this.#replicaWeight)
      if (gain <= bestGain || placed.partition.isFixed || to.partitions.has(placed)) continue
      if (!fits(placed, to) || !this.#preservesRackCount(placed, from, to)) continue
      best = placed
      bestGain = gain
    }
    return best
  }

  #preservesRackCount({ replicas }: PlacedPartition, from: BrokerLoad, to: BrokerLoad): boolean {
    if (from.rack === to.rack) return true
    const otherRacks = replicas.filter((id) => id !== from.id).map((id) => this.#racks.get(id))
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
    if (sign === 1) load.partitions.add(placed)
    else load.partitions.delete(placed)
  }
}
