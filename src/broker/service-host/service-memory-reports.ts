import type { Environment } from '../../base/environment.ts'
import { boundedString, integerInRange, listOf, tupleOf } from '../../base/peer-schemas.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { unfencedBrokers } from '../metadata/broker-image.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { resolveBrokerOption } from '../options/resolved-option.ts'
import { SERVICE_MEMORY_FIXED_BYTES } from '../options/service-options.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'

const REPORT_REQUEST = 'service-memory'
const REPORT_INTERVAL_MS = 1_000
const ENTRIES_MAX = 10_000
/** The budgets that the sender knows, by broker ID, and the claims of the partitions that it leads. */
const REPORT = tupleOf(
  listOf(tupleOf(integerInRange(0), integerInRange(1)), ENTRIES_MAX),
  listOf(tupleOf(boundedString(100), integerInRange(0)), ENTRIES_MAX),
)

export interface ReportDependencies {
  readonly options: BrokerOptions
  readonly metadata: Pick<MetadataNode, 'image' | 'subscribe'>
  readonly environment: Environment
  readonly member: { readonly peers: Pick<PeerNetwork, 'serve' | 'request'> } | null
  /** See `BrokerSettings.serviceMemoryBytes`. */
  readonly serviceMemoryBytes?: number
}

/** Exchanges budgets and claims with the other brokers. It needs no controller, and is silent while nothing changes. */
export class MemoryReports {
  /** The last known claim of each partition, by `service:partition`. It outlasts the leader that reported it. */
  readonly claims = new Map<string, number>()
  readonly task: PeriodicTask
  readonly #dependencies: ReportDependencies
  readonly #budgets = new Map<number, number>()
  /** The last report with its recipients, unless one of them did not get it. */
  #sent = ''
  /** The growth of the local claims since a report failed, or null if the last one arrived everywhere. */
  #unreportedBytes: number | null = null

  constructor(dependencies: ReportDependencies, onReceived: () => void, onDue: () => void) {
    this.#dependencies = dependencies
    this.task = new PeriodicTask(dependencies.environment, REPORT_INTERVAL_MS, onDue)
    dependencies.member?.peers.serve(REPORT_REQUEST, REPORT, async ([budgets, claims], from) => {
      // A broker that has restarted needs the others to pass on the budget of a broker that is down.
      for (const [id, bytes] of budgets)
        if (id === from || !this.#budgets.has(id)) this.#budgets.set(id, bytes)
      for (const [key, bytes] of claims) this.claims.set(key, bytes)
      onReceived()
      return true
    })
  }

  /**
   * Returns the budget of the smallest broker, and whether services borrow from it. They have fixed slices instead if
   * the operator has set weights, or while a rollback to release 0.1, which neither reports nor borrows, is possible.
   */
  budget(): { readonly totalBytes: number; readonly isShared: boolean } {
    const { options, metadata, serviceMemoryBytes = SERVICE_MEMORY_FIXED_BYTES } = this.#dependencies
    const { brokers, nodeId, dynamicConfigs } = metadata.image
    const resolve = (name: string) => resolveBrokerOption(name, options, dynamicConfigs)
    const isMixed = releaseLevelOf(metadata.image) < 2
    const hasWeights = resolve('service.memory.weights').source !== 'default'
    // Weights must not give a service less than they did in release 0.1.
    const machineBytes = Math.max(serviceMemoryBytes, hasWeights ? SERVICE_MEMORY_FIXED_BYTES : 0)
    const ownBytes =
      resolve('service.memory.bytes').value ?? (isMixed ? SERVICE_MEMORY_FIXED_BYTES : machineBytes)
    for (const id of this.#budgets.keys()) if (!brokers.has(id)) this.#budgets.delete(id)
    this.#budgets.set(nodeId, Math.min(Number(ownBytes), Number.MAX_SAFE_INTEGER))
    // A broker that is down cannot report that its config has changed.
    const configured = (id: string) => metadata.image.brokerConfigs(id).get('service.memory.bytes')
    const budgets = [...this.#budgets].map(([id, bytes]) =>
      Number(configured(`${id}`) ?? configured('') ?? bytes),
    )
    return { totalBytes: Math.min(...budgets, Number.MAX_SAFE_INTEGER), isShared: !isMixed && !hasWeights }
  }

  noteGrowth(bytes: number): void {
    if (this.#unreportedBytes !== null) this.#unreportedBytes += bytes
  }

  /** While reports fail, assumes that each other broker has taken as much of the free memory as this one. */
  discount(freeBytes: number): number {
    const unknownBytes = Math.max(0, this.#unreportedBytes ?? 0) * this.#recipients().length
    return Math.min(freeBytes, Math.max(0, freeBytes - unknownBytes))
  }

  /** Reports the claims of these partitions, unless all brokers already have them. */
  async send(keys: readonly string[]): Promise<void> {
    const { member } = this.#dependencies
    const recipients = this.#recipients()
    const report = [[...this.#budgets], keys.map((key) => [key, this.claims.get(key)])]
    const text = JSON.stringify([report, recipients.map(({ epoch }) => epoch)])
    if (member === null || text === this.#sent) return
    this.#sent = text
    const results = await Promise.all(
      recipients.map(({ id }) => tryRequest(member.peers, id, REPORT_REQUEST, report, REPORT_INTERVAL_MS)),
    )
    this.#unreportedBytes = results.includes(undefined) ? (this.#unreportedBytes ?? 0) : null
    if (this.#unreportedBytes !== null) this.#sent = ''
  }

  #recipients() {
    const { brokers, nodeId } = this.#dependencies.metadata.image
    return unfencedBrokers(brokers).filter(({ id }) => id !== nodeId)
  }
}
