import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { brokerStatesOf } from '../metadata/broker-states.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { handOverLeaderships } from './leadership-handover.ts'

const POLL_INTERVAL_MS = 500
/**
 * The maximum number of leaderships transferred at once. A partition accepts no writes during its transfer.
 */
const CONCURRENT_TRANSFERS_MAX = 50
const HANDOVER_TIMEOUT_MS = 1000

/**
 * Moves partition leadership away while this broker is draining or in maintenance. The broker can still be
 * elected if no other replica can, and then leads until another replica is available.
 */
export class LeadershipDrainer {
  readonly #registry: PartitionRegistry
  readonly #metadata: Pick<MetadataNode, 'image'>
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #canLead: (node: number) => boolean
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: {
    readonly registry: PartitionRegistry
    readonly metadata: Pick<MetadataNode, 'image'>
    readonly environment: Environment
    readonly logger: Logger
    /** Whether a broker is connected and not shutting down. */
    readonly canLead: (node: number) => boolean
  }) {
    this.#registry = options.registry
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#logger = options.logger
    this.#canLead = options.canLead
    this.#scheduleCheck()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #scheduleCheck(): void {
    this.#timer = this.#environment.setTimer(POLL_INTERVAL_MS, () => {
      void this.#check().then(() => {
        if (!this.#isClosed) this.#scheduleCheck()
      })
    })
  }

  async #check(): Promise<void> {
    const { image } = this.#metadata
    if (!brokerStatesOf(image).has(image.nodeId)) return
    const isEligible = (node: number): boolean =>
      !brokerStatesOf(this.#metadata.image).has(node) && this.#canLead(node)
    const transferable: Partition[] = []
    for (const partition of this.#registry.partitions()) {
      const { consensus } = partition.replica
      if (consensus.bestSuccessor((voter) => isEligible(nodeOfReplica(voter))) !== null)
        transferable.push(partition)
    }
    for (let from = 0; from < transferable.length && !this.#isClosed; from += CONCURRENT_TRANSFERS_MAX)
      await handOverLeaderships(
        transferable.slice(from, from + CONCURRENT_TRANSFERS_MAX),
        this.#environment,
        HANDOVER_TIMEOUT_MS,
        isEligible,
      )
    if (transferable.length > 0)
      this.#logger.info(
        'handed partition leadership to other brokers because this broker is draining or in maintenance',
        { partitions: transferable.length },
      )
  }
}
