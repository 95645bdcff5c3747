import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import { dutiesOf } from '../metadata/broker-duty.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { handOver } from './handing-over.ts'

const LOOK_MS = 500
/** Partitions that are handed over together: each takes no records meanwhile. */
const PARTITIONS_AT_ONCE = 50
const HAND_OVER_MS = 1000

/**
 * Has others lead while this broker is to lead nothing, because it is in maintenance or is drained. It may still be elected where nobody
 * else can be: then it leads until another one is there.
 */
export class RelievedLeader {
  readonly #registry: PartitionRegistry
  readonly #metadata: Pick<MetadataNode, 'image'>
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #mayLead: (node: number) => boolean
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: {
    readonly registry: PartitionRegistry
    readonly metadata: Pick<MetadataNode, 'image'>
    readonly environment: Environment
    readonly logger: Logger
    /** Whether a broker is there, and stays. */
    readonly mayLead: (node: number) => boolean
  }) {
    this.#registry = options.registry
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#logger = options.logger
    this.#mayLead = options.mayLead
    this.#wait()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #wait(): void {
    this.#timer = this.#environment.setTimer(LOOK_MS, () => {
      void this.#look().then(() => {
        if (!this.#isClosed) this.#wait()
      })
    })
  }

  async #look(): Promise<void> {
    const { image } = this.#metadata
    if (!dutiesOf(image).has(image.nodeId)) return
    const isFit = (node: number): boolean => !dutiesOf(this.#metadata.image).has(node) && this.#mayLead(node)
    const led: Partition[] = []
    for (const partition of this.#registry.partitions()) {
      const { consensus } = partition.replica
      if (consensus.successorAmong((voter) => isFit(nodeOfReplica(voter))) !== null) led.push(partition)
    }
    for (let from = 0; from < led.length && !this.#isClosed; from += PARTITIONS_AT_ONCE)
      await handOver(led.slice(from, from + PARTITIONS_AT_ONCE), this.#environment, HAND_OVER_MS, isFit)
    if (led.length > 0)
      this.#logger.info(
        'handed partition leadership to other brokers because this broker is draining or in maintenance',
        { partitions: led.length },
      )
  }
}
