/** A broker as the plan looks at it. */
export interface BalancedBroker {
  readonly id: number
  /** null: it is a rack of its own. */
  readonly rack: string | null
  /** Whether it gives and takes: one that is not heard, or is to have less, keeps what it has. */
  readonly isOpen: boolean
  /** The bytes that it may take before its disk has little room; below 0 where it has. Not said: any. */
  readonly roomBytes?: number | undefined
}

/** A partition, with its brokers, the preferred leader first. */
export interface BalancedPartition {
  readonly topic: string
  readonly partition: number
  readonly replicas: readonly number[]
  /** The size of one replica. */
  readonly bytes: number
  /** Whether it stays as it is: it is being moved already, or has no leader. */
  readonly isFixed: boolean
}

/** Other replicas for a partition. */
export interface BalanceMove {
  readonly topic: string
  readonly partition: number
  readonly before: readonly number[]
  readonly replicas: readonly number[]
  /** The bytes that are copied to other brokers. */
  readonly copiedBytes: number
}

/** Of the average, by which two brokers may differ without a word: nobody copies gigabytes for a few per cent. */
const TOLERANCE = 0.1

/** The load of an open broker, where 1 is the average of all. */
interface Load {
  readonly id: number
  readonly rack: string
  bytes: number
  replicas: number
  leaders: number
  /** The room that is left, without that of replicas which it gives away: they are deleted when all is copied. */
  roomBytes: number
  readonly held: Set<Placed>
}

interface Placed {
  readonly partition: BalancedPartition
  replicas: number[]
  /** The part of an average broker's load that one replica is. */
  readonly bytes: number
}

/**
 * The moves that make brokers hold as many bytes and as many replicas as others, and lead as many partitions. Each lowers the imbalance (see
 * `imbalanceOf`) by as much as one move can, so that they are few, and none leaves a partition on fewer racks. With `to` replicas and
 * leaderships go to that broker only. What comes of a plan needs no other one.
 */
export function planBalance(
  brokers: readonly BalancedBroker[],
  partitions: readonly BalancedPartition[],
  to: number | null = null,
): BalanceMove[] {
  const plan = new Plan(brokers, partitions, to)
  while (plan.spreadOne()) {}
  while (plan.moveOne()) {}
  while (plan.passOne()) {}
  return plan.moves()
}

/** The imbalance of open brokers: the sum of the squares of what each has of bytes and of replicas, where the average is 1. */
export function imbalanceOf(
  brokers: readonly BalancedBroker[],
  partitions: readonly BalancedPartition[],
): number {
  return new Plan(brokers, partitions, null).imbalance
}

function fits({ partition }: Placed, { roomBytes }: Load): boolean {
  return partition.bytes <= roomBytes
}

class Plan {
  readonly #loads = new Map<number, Load>()
  readonly #racks = new Map<number, string>()
  readonly #placed: Placed[]
  /** One replica, as a part of an average broker's. */
  readonly #replica: number
  readonly #to: number | null

  constructor(
    brokers: readonly BalancedBroker[],
    partitions: readonly BalancedPartition[],
    to: number | null,
  ) {
    this.#to = to
    for (const { id, rack, isOpen, roomBytes = Number.POSITIVE_INFINITY } of brokers) {
      const name = rack === null ? `broker ${id}` : `rack ${rack}`
      this.#racks.set(id, name)
      if (isOpen)
        this.#loads.set(id, { id, rack: name, bytes: 0, replicas: 0, leaders: 0, roomBytes, held: new Set() })
    }
    const openReplicas = (replicas: readonly number[]) => replicas.filter((id) => this.#loads.has(id)).length
    const replicaCount = partitions.reduce((sum, { replicas }) => sum + openReplicas(replicas), 0)
    const allBytes = partitions.reduce((sum, { bytes, replicas }) => sum + bytes * openReplicas(replicas), 0)
    this.#replica = this.#loads.size / Math.max(1, replicaCount)
    const byteWeight = this.#loads.size / Math.max(1, allBytes)
    this.#placed = partitions.map((partition) => {
      return { partition, replicas: [...partition.replicas], bytes: partition.bytes * byteWeight }
    })
    for (const placed of this.#placed) {
      for (const id of placed.replicas) this.#count(placed, id, 1)
      const leader = this.#loads.get(placed.replicas[0]!)
      if (leader !== undefined) leader.leaders++
    }
  }

  get imbalance(): number {
    let sum = 0
    for (const { bytes, replicas } of this.#loads.values()) sum += bytes ** 2 + replicas ** 2
    return sum
  }

  moves(): BalanceMove[] {
    return this.#placed.flatMap(({ partition: { topic, partition, replicas: before, bytes }, replicas }) => {
      if (replicas.every((id, at) => id === before[at])) return []
      const copies = replicas.filter((id) => !before.includes(id)).length
      return [{ topic, partition, before, replicas, copiedBytes: bytes * copies }]
    })
  }

  /** Moves one replica to a rack that the partition is not on, where two are on one. False: there is none. */
  spreadOne(): boolean {
    for (const placed of this.#placed) {
      const { replicas } = placed
      const racks = replicas.map((id) => this.#racks.get(id))
      const isDouble = (rack: string | undefined): boolean => racks.indexOf(rack) !== racks.lastIndexOf(rack)
      const from = replicas.findLast((id, at) => this.#loads.has(id) && isDouble(racks[at]))
      if (placed.partition.isFixed || from === undefined) continue
      const others = this.#targets().filter((to) => !racks.includes(to.rack) && fits(placed, to))
      const least = others.sort((a, b) => a.bytes + a.replicas - b.bytes - b.replicas)[0]
      if (least === undefined) continue
      this.#move(placed, from, least.id)
      return true
    }
    return false
  }

  /** Moves the replica that evens out two brokers best. False: there is none that does. */
  moveOne(): boolean {
    const total = ({ bytes, replicas }: Load): number => bytes + replicas
    const sources = [...this.#loads.values()].sort((a, b) => total(b) - total(a))
    const targets = this.#targets().sort((a, b) => total(a) - total(b))
    for (const from of sources)
      for (const to of targets) {
        const isUneven = from.bytes - to.bytes > TOLERANCE || from.replicas - to.replicas > TOLERANCE
        const best = isUneven ? this.#bestBetween(from, to) : null
        if (best === null) continue
        this.#move(best, from.id, to.id)
        return true
      }
    return false
  }

  /** Makes another replica the preferred leader, where its broker leads at least two partitions less. False: there is none. */
  passOne(): boolean {
    for (const placed of this.#placed) {
      const leader = this.#loads.get(placed.replicas[0]!)
      if (placed.partition.isFixed || leader === undefined) continue
      const next = placed.replicas
        .flatMap((id) => (this.#to === null || id === this.#to ? (this.#loads.get(id) ?? []) : []))
        .find(({ leaders }) => leaders <= leader.leaders - 2)
      if (next === undefined) continue
      leader.leaders--
      next.leaders++
      placed.replicas = [next.id, ...placed.replicas.filter((id) => id !== next.id)]
      return true
    }
    return false
  }

  #targets(): Load[] {
    return [...this.#loads.values()].filter(({ id }) => this.#to === null || id === this.#to)
  }

  #bestBetween(from: Load, to: Load): Placed | null {
    let best: Placed | null = null
    // What rounding comes to is no gain.
    let bestGain = 1e-9
    for (const placed of from.held) {
      const { bytes } = placed
      const gain =
        bytes * (from.bytes - to.bytes - bytes) +
        this.#replica * (from.replicas - to.replicas - this.#replica)
      if (gain <= bestGain || placed.partition.isFixed || to.held.has(placed)) continue
      if (!fits(placed, to) || !this.#keepsRacks(placed, from, to)) continue
      best = placed
      bestGain = gain
    }
    return best
  }

  #keepsRacks({ replicas }: Placed, from: Load, to: Load): boolean {
    if (from.rack === to.rack) return true
    const others = replicas.filter((id) => id !== from.id).map((id) => this.#racks.get(id))
    return others.includes(from.rack) || !others.includes(to.rack)
  }

  #move(placed: Placed, from: number, to: number): void {
    this.#count(placed, from, -1)
    this.#count(placed, to, 1)
    this.#loads.get(to)!.roomBytes -= placed.partition.bytes
    if (placed.replicas[0] === from) {
      this.#loads.get(from)!.leaders--
      this.#loads.get(to)!.leaders++
    }
    placed.replicas = placed.replicas.map((id) => (id === from ? to : id))
  }

  #count(placed: Placed, id: number, sign: 1 | -1): void {
    const load = this.#loads.get(id)
    if (load === undefined) return
    load.bytes += sign * placed.bytes
    load.replicas += sign * this.#replica
    if (sign === 1) load.held.add(placed)
    else load.held.delete(placed)
  }
}
