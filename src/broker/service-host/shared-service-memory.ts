import { addTo, sumBy } from '../../base/collections.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import type { RunningService } from '../../state-machine/service/define-service.ts'
import type { MemoryLender } from '../../state-machine/service/memory-budget.ts'
import { serviceTopic } from '../metadata/internal-topics.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import { MemoryReports, type ReportDependencies } from './service-memory-reports.ts'

/** The part of its slice that a pool always has, and tries to keep free beyond its state. */
const GUARANTEED_SHARE = 0.1
/** On a small budget, that part would hold too few stored responses for the clients that delete state. */
const RESPONSE_BYTES_MIN = 256 * 1024
/** When the local claims have changed by this part of the budget, the broker recounts and reports at once. */
const DRIFT_SHARE_MAX = 1 / 256
/** The partitions of a topic that is younger than this count as empty until their leaders report. */
const NEW_TOPIC_MS = 5_000

/** The part of the budget that one pool holds: its state, the reserve for that state's growth, and headroom. */
interface Claim {
  readonly sliceBytes: () => number
  readonly reservePercent: number
  readonly bytesMin: number
  guaranteedBytes: number
  usedBytes: number
  grantedBytes: number
  /** The grant, or the usage if a charge that cannot be rejected has exceeded the grant. */
  bytes: number
}

/** A service partition that this broker leads. */
interface LedPartition {
  readonly claims: Claim[]
  isLoaded(): boolean
  /** The unclaimed memory at the last count, on the fullest broker that has a replica. Negative if overdrawn. */
  freeBytes: number
}

interface Dependencies extends ReportDependencies {
  readonly localTopics: Pick<LocalTopics, 'ageMsOf'>
  readonly hosts: ReadonlyMap<string, Pick<RunningService, 'partitions'>>
  /** Returns the fraction of the budget that its weight gives each service. */
  readonly fractions: () => ReadonlyMap<string, number>
}

/**
 * Lends `service.memory.bytes` to the pools of all service partitions (ADR 49). A pool's capacity is its claim plus
 * the unclaimed memory. The claims of a broker's replicas add up to at most the budget, so it can lead them all.
 */
export class SharedServiceMemory {
  readonly reports: MemoryReports
  readonly #dependencies: Dependencies
  readonly #led = new Map<string, LedPartition>()
  #budget = { totalBytes: 0, isShared: false }
  /** The growth of the local claims since the last count. */
  #driftBytes = 0
  #isStale = true

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    const invalidate = () => {
      this.#isStale = true
    }
    dependencies.metadata.subscribe(invalidate)
    this.reports = new MemoryReports(dependencies, invalidate, () => this.#count())
  }

  /** See `MemoryReports.budget`. */
  get budget() {
    if (this.#isStale) this.#count()
    return this.#budget
  }

  /** Yields, for each partition that this broker leads, how much it is using of all that it could borrow. */
  *usage(): Iterable<number> {
    if (!this.budget.isShared) return
    for (const { freeBytes } of this.#led.values())
      yield 1 - (freeBytes - this.#driftBytes) / (this.#budget.totalBytes * (1 - GUARANTEED_SHARE))
  }

  /** Returns the lender for a new instance of a partition's state machine. It needs no cleanup. */
  open(service: string, index: number): MemoryLender {
    const { partitions } = this.#dependencies.hosts.get(service)!
    const partitionCount =
      this.#dependencies.metadata.image.topics.get(serviceTopic(service))?.partitions.length ?? 1
    const partition: LedPartition = { claims: [], isLoaded: () => partitions.isLoaded(index), freeBytes: 0 }
    this.#led.set(`${service}:${index}`, partition)
    this.#isStale = true
    return (sliceBytes, reservePercent, pool) => {
      const claim = {
        sliceBytes,
        reservePercent,
        bytesMin: pool === 'responses' ? RESPONSE_BYTES_MIN : 0,
        guaranteedBytes: 0,
        usedBytes: 0,
        grantedBytes: 0,
        bytes: 0,
      }
      partition.claims.push(claim)
      return {
        capacityBytes: () => {
          const freeBytes = this.budget.isShared ? partition.freeBytes - this.#driftBytes : 0
          return Math.floor(claim.grantedBytes + Math.max(0, freeBytes))
        },
        ceilingBytes: () => (this.budget.isShared ? this.#budget.totalBytes : 0),
        sliceBytes,
        // Divided between the partitions, so that no user or resource gets more than its share of the budget this way.
        shareBaseBytes: () =>
          this.budget.isShared ? (this.#budget.totalBytes * (1 - GUARANTEED_SHARE)) / partitionCount : 0,
        onChange: (usedBytes) => {
          claim.usedBytes = usedBytes
          this.#settle(partition, claim)
          // The keyspace charges a write before it checks it. A recount would give it the other pools' headroom.
          if (usedBytes > claim.grantedBytes) return
          if (this.#isStale || Math.abs(this.#driftBytes) > this.#budget.totalBytes * DRIFT_SHARE_MAX)
            this.#count()
        },
      }
    }
  }

  /** Moves a claim towards what its pool needs. Stored state gets its reserve even if that overdraws the budget. */
  #settle(partition: LedPartition, claim: Claim): void {
    const { usedBytes, guaranteedBytes, bytes } = claim
    const neededBytes = usedBytes / (1 - claim.reservePercent / 100)
    const isLoaded = partition.isLoaded()
    const { isShared } = this.#budget
    const keptBytes = isLoaded ? Math.min(neededBytes, claim.grantedBytes) : neededBytes
    const offeredBytes = isShared ? bytes + partition.freeBytes - this.#driftBytes : 0
    claim.grantedBytes = Math.max(
      guaranteedBytes,
      isShared || claim.reservePercent > 0 ? keptBytes : 0,
      Math.min(neededBytes + guaranteedBytes, offeredBytes),
    )
    claim.bytes = Math.max(claim.grantedBytes, usedBytes)
    this.#driftBytes += claim.bytes - bytes
    if (isLoaded) this.reports.noteGrowth(claim.bytes - bytes)
  }

  /** Recomputes the unclaimed memory of each led partition, and reports the claims. */
  #count(): void {
    const { metadata, localTopics, hosts, fractions } = this.#dependencies
    this.#isStale = false
    this.#driftBytes = 0
    this.#budget = this.reports.budget()
    const { totalBytes, isShared } = this.#budget
    const guaranteedShare = isShared ? GUARANTEED_SHARE : 1
    const claimedByBroker = new Map<number, number>()
    const replicasOfLed = new Map<LedPartition, number[]>()
    let unusedServicesBytes = 0
    for (const [service, fraction] of fractions()) {
      const topic = metadata.image.topics.get(serviceTopic(service))
      const isEmpty = topic === undefined || localTopics.ageMsOf(topic.id) < NEW_TOPIC_MS
      const assumedBytes = totalBytes * fraction * (isEmpty ? GUARANTEED_SHARE : 1)
      if (topic === undefined) unusedServicesBytes += assumedBytes
      for (const { index, replicas, voters } of topic?.partitions ?? []) {
        const key = `${service}:${index}`
        if (!hosts.get(service)?.partitions.isLeaderFor(index)) this.#led.delete(key)
        const led = this.#led.get(key)
        const bytes = this.#claimOf(key, led) ?? assumedBytes / topic!.partitions.length
        const brokers = [...new Set([...replicas, ...voters.map(nodeOfReplica)])]
        for (const id of brokers) addTo(claimedByBroker, id, bytes)
        if (led !== undefined) replicasOfLed.set(led, brokers)
      }
    }
    for (const [led, brokers] of replicasOfLed) {
      const claimedBytes =
        unusedServicesBytes + Math.max(...brokers.map((id) => claimedByBroker.get(id) ?? 0))
      led.freeBytes = this.reports.discount(totalBytes - claimedBytes)
      for (const claim of led.claims) {
        const sliceBytes = claim.sliceBytes()
        claim.guaranteedBytes = Math.max(sliceBytes * guaranteedShare, Math.min(sliceBytes, claim.bytesMin))
        this.#settle(led, claim)
      }
    }
    const loadedKeys = [...this.#led].filter(([, led]) => led.isLoaded()).map(([key]) => key)
    if (claimedByBroker.size > 0) void this.reports.send(loadedKeys)
  }

  /** A partition that is loading, or has no leader, will again need what its last leader reported. */
  #claimOf(key: string, led: LedPartition | undefined): number | undefined {
    const { claims } = this.reports
    if (led === undefined) return claims.get(key)
    const ownBytes = Math.ceil(sumBy(led.claims, ({ bytes }) => bytes))
    if (led.isLoaded()) claims.set(key, ownBytes)
    return Math.max(ownBytes, claims.get(key) ?? 0)
  }
}
