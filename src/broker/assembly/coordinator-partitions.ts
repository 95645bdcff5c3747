import type { InternalTopic } from '../../machine/internal-topic.ts'
import type { MachineLog } from '../../machine/machine-log.ts'
import type { LeaderCalls } from '../cluster/leader-calls.ts'
import type { InternalTopicShape } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import { MachinePartition } from '../partition/machine-partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import type { AskingConnection } from '../peers/peer-requests.ts'

/** A host of machines, as far as it is told what it leads. */
interface PartitionHost {
  lead(partition: number, log: MachineLog): Promise<void>
  resign(partition: number): void
  answer(partition: number, request: unknown, connection: AskingConnection): Promise<unknown>
}

/** Connects a host of machines with the partitions of its internal topic, which is made at first use. */
export class CoordinatorPartitions implements InternalTopic {
  readonly #topic: string
  readonly #shape: InternalTopicShape | undefined
  readonly #metadata: MetadataNode
  readonly #registry: PartitionRegistry
  readonly #localTopics: LocalTopics
  readonly #calls: LeaderCalls | null
  #ensuring: Promise<boolean> | null = null

  constructor(options: {
    topic: string
    /** The one that this release gives the topic, if not said. */
    shape?: InternalTopicShape
    metadata: MetadataNode
    registry: PartitionRegistry
    localTopics: LocalTopics
    /** The way to machines that other brokers lead; null: whoever has a command finds them by himself. */
    calls: LeaderCalls | null
  }) {
    this.#topic = options.topic
    this.#shape = options.shape
    this.#metadata = options.metadata
    this.#registry = options.registry
    this.#localTopics = options.localTopics
    this.#calls = options.calls
  }

  /** Loads what is led here, and later what comes to be. Resolves when all that is led now is served. */
  async serve(host: PartitionHost): Promise<void> {
    this.#calls?.host(this.#topic, host)
    this.#registry.onLeadership((partition, isLeading) => {
      if (partition.topic !== this.#topic) return
      if (isLeading) void host.lead(partition.index, new MachinePartition(partition))
      else host.resign(partition.index)
    })
    const loads: Promise<void>[] = []
    for (let index = 0; index < (this.partitionCount() ?? 0); index++) {
      const partition = this.#registry.get(this.#topic, index)
      // Called for each before the first is waited for.
      if (partition?.replica.isLed) loads.push(host.lead(index, new MachinePartition(partition)))
    }
    await Promise.all(loads)
  }

  ensure(): Promise<boolean> {
    this.#ensuring ??= this.#ensure().finally(() => {
      this.#ensuring = null
    })
    return this.#ensuring
  }

  catchUp(): Promise<boolean> {
    return this.#metadata.barrier.pass()
  }

  askElsewhere(partition: number, request: unknown, client?: string): Promise<unknown> | null {
    return this.#calls?.askMachine(this.#topic, partition, request, client) ?? null
  }

  partitionCount(): number | null {
    return this.#metadata.image.topics.get(this.#topic)?.partitions.length ?? null
  }

  isUnled(partition: number): boolean {
    const known = this.#metadata.image.topics.get(this.#topic)?.partitions[partition]
    if (known === undefined) return false
    // The metadata have a topic before its files are made.
    if (known.leader === this.#registry.nodeId)
      return this.#registry.get(this.#topic, partition)?.replica.isLed !== true
    return known.leader === -1 && known.minor === -1
  }

  async #ensure(): Promise<boolean> {
    const topic = await this.#metadata.ensureInternalTopic(this.#topic, this.#shape)
    return topic !== null && this.#localTopics.ready(topic.id)
  }
}
