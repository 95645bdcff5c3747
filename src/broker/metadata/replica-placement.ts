import { assert } from '../../base/assert.ts'

/** A broker as far as the placement of replicas looks at it. */
export interface PlacementBroker {
  readonly id: number
  readonly rack: string | null
  /** It gets no replicas, but those that it has count. */
  readonly isFenced: boolean
  /** It gets replicas where there is nobody else. */
  readonly isDiskLow?: boolean | undefined
}

interface RackLoad {
  brokerCount: number
  replicaCount: number
  /** Replicas of the partition that is being placed. */
  useCount: number
}

interface BrokerLoad {
  readonly id: number
  readonly rack: RackLoad
  readonly isFenced: boolean
  readonly isDiskLow: boolean
  replicaCount: number
  leaderCount: number
  /** It has a replica of the partition that is being placed. */
  isChosen: boolean
}

/**
 * Chooses brokers for replicas (KIP-36): those of one partition on as many racks as there are, and all brokers as many replicas and
 * preferred leaders as the others. A broker without a rack is a rack of its own. Ties go in turn, from a start that chance picks
 * (`random` in [0, 1)), and another turn pairs the brokers otherwise, so that a lost broker's work is shared by many.
 */
export class ReplicaPlacement {
  readonly #loads = new Map<number, BrokerLoad>()
  readonly #candidates: readonly BrokerLoad[]
  readonly #start: number
  #placedCount = 0

  constructor(brokers: Iterable<PlacementBroker>, random: number) {
    const racks = new Map<string, RackLoad>()
    const sorted = [...brokers].sort((a, b) => a.id - b.id)
    for (const { id, rack: name, isFenced, isDiskLow = false } of sorted) {
      const rack = (name === null ? undefined : racks.get(name)) ?? {
        brokerCount: 0,
        replicaCount: 0,
        useCount: 0,
      }
      if (name !== null) racks.set(name, rack)
      if (!isFenced) rack.brokerCount++
      this.#loads.set(id, { id, rack, isFenced, isDiskLow, replicaCount: 0, leaderCount: 0, isChosen: false })
    }
    this.#candidates = [...this.#loads.values()].filter(({ isFenced }) => !isFenced)
    this.#start = Math.floor(random * sorted.length)
  }

  /** The most replicas that a partition can have. */
  get brokerCount(): number {
    return this.#candidates.length
  }

  /** Takes into account that a partition has these replicas. */
  count(replicas: readonly number[]): void {
    for (const id of replicas) {
      const load = this.#loads.get(id)
      if (load === undefined) continue
      load.replicaCount++
      load.rack.replicaCount++
      if (id === replicas[0]) load.leaderCount++
    }
  }

  /** The replicas of a partition that has `present` and is to have `replicationFactor`, the preferred leader first. They are counted. */
  place(present: readonly number[], replicationFactor: number): readonly number[] {
    assert(
      replicationFactor - present.length <= this.#candidates.length,
      'there must be enough brokers to place all replicas',
    )
    const all = [...present]
    for (const id of present) this.#choose(id, true)
    while (all.length < replicationFactor) {
      const next = this.#next()
      if (next === null) break
      this.#choose(next.id, true)
      all.push(next.id)
    }
    for (const id of all) this.#choose(id, false)
    this.#placedCount += all.length - present.length
    const leader = this.#leaderOf(all)
    const replicas = all[0] === leader ? all : [leader, ...all.filter((id) => id !== leader)]
    this.count(replicas)
    return replicas
  }

  #choose(id: number, isChosen: boolean): void {
    const load = this.#loads.get(id)
    if (load === undefined) return
    load.isChosen = isChosen
    load.rack.useCount += isChosen ? 1 : -1
  }

  #next(): BrokerLoad | null {
    const { length } = this.#candidates
    const turn = this.#start + Math.floor(this.#placedCount / length)
    let best: BrokerLoad | null = null
    for (let step = 0; step < length; step++) {
      const candidate = this.#candidates[(turn + step) % length]!
      if (!candidate.isChosen && (best === null || compareLoads(candidate, best) < 0)) best = candidate
    }
    return best
  }

  /** Of the brokers that are heard the one that is preferred least often; the first of several. */
  #leaderOf(replicas: readonly number[]): number {
    let best: BrokerLoad | null = null
    for (const id of replicas) {
      const load = this.#loads.get(id)
      if (load === undefined || load.isFenced) continue
      if (best === null || load.leaderCount < best.leaderCount) best = load
    }
    return best?.id ?? replicas[0]!
  }
}

/** Below 0: the first is to get a replica before the second. */
function compareLoads({ rack, replicaCount, isDiskLow }: BrokerLoad, other: BrokerLoad): number {
  if (isDiskLow !== other.isDiskLow) return isDiskLow ? 1 : -1
  if (rack !== other.rack) {
    if (rack.useCount !== other.rack.useCount) return rack.useCount - other.rack.useCount
    const racks = rack.replicaCount * other.rack.brokerCount - other.rack.replicaCount * rack.brokerCount
    if (racks !== 0) return racks
  }
  return replicaCount - other.replicaCount
}
