import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'

/** The properties of a broker that affect replica placement. */
export interface PlacementBroker {
  readonly id: number
  readonly rack: string | null
  /** A fenced broker gets no new replicas, but its existing replicas count towards the load. */
  readonly isFenced: boolean
  /** A broker that is low on disk space gets a replica only if no other broker can. */
  readonly isDiskLow?: boolean | undefined
}

interface RackLoad {
  brokerCount: number
  replicaCount: number
  /** The number of replicas that the partition being placed has in this rack. */
  useCount: number
}

interface BrokerLoad {
  readonly id: number
  readonly rack: RackLoad
  readonly isFenced: boolean
  readonly isDiskLow: boolean
  replicaCount: number
  leaderCount: number
  /** Whether the broker has a replica of the partition being placed. */
  isChosen: boolean
}

/**
 * Rack-aware replica placement (KIP-36). Spreads each partition over as many racks as possible, and evens out
 * replicas and preferred leaders across brokers. A broker without a rack counts as its own rack.
 *
 * Ties are broken round-robin from a random start (`random` in [0, 1)). Each round pairs the brokers
 * differently, so that the load of a failed broker spreads over many others.
 */
export class ReplicaPlacement {
  readonly #loads = new Map<number, BrokerLoad>()
  readonly #candidates: readonly BrokerLoad[]
  readonly #start: number
  #placedCount = 0

  constructor(brokers: Iterable<PlacementBroker>, random: number) {
    const racks = new Map<string | number, RackLoad>()
    const sorted = [...brokers].sort((a, b) => a.id - b.id)
    for (const { id, rack: name, isFenced, isDiskLow = false } of sorted) {
      const rack = getOrCreate(racks, name ?? id, () => ({ brokerCount: 0, replicaCount: 0, useCount: 0 }))
      if (!isFenced) rack.brokerCount++
      this.#loads.set(id, { id, rack, isFenced, isDiskLow, replicaCount: 0, leaderCount: 0, isChosen: false })
    }
    this.#candidates = [...this.#loads.values()].filter(({ isFenced }) => !isFenced)
    this.#start = Math.floor(random * sorted.length)
  }

  /** The number of unfenced brokers, which is the highest replication factor that can be placed. */
  get brokerCount(): number {
    return this.#candidates.length
  }

  /** Adds a partition's replicas to the broker and rack loads. */
  recordExisting(replicas: readonly number[]): void {
    for (const id of replicas) {
      const load = this.#loads.get(id)
      if (load === undefined) continue
      load.replicaCount++
      load.rack.replicaCount++
      if (id === replicas[0]) load.leaderCount++
    }
  }

  /**
   * Extends a partition's `current` replicas to `replicationFactor`, and adds them all to the loads. Returns
   * the broker ids, the preferred leader first.
   */
  place(current: readonly number[], replicationFactor: number): readonly number[] {
    assert(
      replicationFactor - current.length <= this.#candidates.length,
      'there must be enough brokers to place all replicas',
    )
    const chosen = [...current]
    for (const id of current) this.#setChosen(id, true)
    while (chosen.length < replicationFactor) {
      const next = this.#nextBroker()
      if (next === null) break
      this.#setChosen(next.id, true)
      chosen.push(next.id)
    }
    for (const id of chosen) this.#setChosen(id, false)
    this.#placedCount += chosen.length - current.length
    const leader = this.#chooseLeader(chosen)
    const replicas = chosen[0] === leader ? chosen : [leader, ...chosen.filter((id) => id !== leader)]
    this.recordExisting(replicas)
    return replicas
  }

  #setChosen(id: number, isChosen: boolean): void {
    const load = this.#loads.get(id)
    if (load === undefined) return
    load.isChosen = isChosen
    load.rack.useCount += isChosen ? 1 : -1
  }

  #nextBroker(): BrokerLoad | null {
    const { length } = this.#candidates
    const rotation = this.#start + Math.floor(this.#placedCount / length)
    let best: BrokerLoad | null = null
    for (let step = 0; step < length; step++) {
      const candidate = this.#candidates[(rotation + step) % length]!
      if (!candidate.isChosen && (best === null || compareLoads(candidate, best) < 0)) best = candidate
    }
    return best
  }

  /**
   * Returns the unfenced broker in `replicas` with the fewest preferred leaderships. Ties go to the first.
   */
  #chooseLeader(replicas: readonly number[]): number {
    let best: BrokerLoad | null = null
    for (const id of replicas) {
      const load = this.#loads.get(id)
      if (load === undefined || load.isFenced) continue
      if (best === null || load.leaderCount < best.leaderCount) best = load
    }
    return best?.id ?? replicas[0]!
  }
}

/**
 * Orders brokers for placement. A negative result means that the first broker should get the next replica.
 */
function compareLoads({ rack, replicaCount, isDiskLow }: BrokerLoad, other: BrokerLoad): number {
  if (isDiskLow !== other.isDiskLow) return isDiskLow ? 1 : -1
  if (rack !== other.rack) {
    if (rack.useCount !== other.rack.useCount) return rack.useCount - other.rack.useCount
    const rackLoadDifference =
      rack.replicaCount * other.rack.brokerCount - other.rack.replicaCount * rack.brokerCount
    if (rackLoadDifference !== 0) return rackLoadDifference
  }
  return replicaCount - other.replicaCount
}
