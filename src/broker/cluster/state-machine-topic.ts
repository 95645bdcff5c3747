import type { InternalTopic } from '../../state-machine/internal-topic.ts'
import type { MachineLog } from '../../state-machine/machine-log.ts'
import type { InternalTopicSpec } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { LocalTopics } from '../partition/local-topics.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { StateMachinePartition } from '../partition/state-machine-partition.ts'
import type { LocalMachines, PartitionLeaderRpc } from './partition-leader-rpc.ts'

/**
 * The part of a state machine host that receives leadership changes and requests forwarded by other brokers.
 */
interface PartitionHost extends LocalMachines {
  lead(partition: number, log: MachineLog): Promise<void>
  resign(partition: number): void
}

interface Components {
  readonly metadata: MetadataNode
  readonly registry: PartitionRegistry
  readonly localTopics: LocalTopics
  /** Forwards requests to state machines that other brokers lead. If null, clients must find the leader. */
  readonly calls: PartitionLeaderRpc | null
}

/**
 * The internal topic that stores the state of a coordinator or built-in service. Starts and stops a state
 * machine as this broker gains and loses the leadership of each partition. The topic is created on first use.
 */
export class StateMachineTopic implements InternalTopic {
  readonly #topic: string
  readonly #spec: InternalTopicSpec | undefined
  readonly #components: Components
  #pendingEnsure: Promise<boolean> | null = null
  #activate: () => Promise<boolean> = async () => true

  /**
   * Creates a handle to the internal topic of a coordinator or built-in service.
   * @param spec The settings with which the topic is created. Default: those of that internal topic.
   */
  constructor(topic: string, components: Components, spec?: InternalTopicSpec) {
    this.#topic = topic
    this.#spec = spec
    this.#components = components
  }

  /**
   * Has `host` run a state machine for each partition of this internal topic that this broker leads, now or
   * later. Resolves when the partitions that it leads now are loaded.
   */
  attachHost(host: PartitionHost): Promise<void> {
    this.#components.calls?.registerMachines(this.#topic, host)
    return this.#followLeadership(host)
  }

  /**
   * Attaches a host whose code is not loaded yet. Calls `load` as soon as the topic exists, also on brokers
   * that lead none of its partitions, so that a failover does not wait for the code. If `load` resolves to
   * false, the host stays detached.
   */
  async attachHostOnFirstUse(host: PartitionHost, load: () => Promise<boolean>): Promise<void> {
    if (this.partitionCount() !== null && (await load())) return this.attachHost(host)
    const { metadata, calls } = this.#components
    const loadAndAttach = async () => {
      unsubscribe()
      const isLoaded = await load()
      if (isLoaded) await this.#followLeadership(host)
      return isLoaded
    }
    let activation: Promise<boolean> | null = null
    this.#activate = () => (activation ??= loadAndAttach())
    const unsubscribe = metadata.subscribe(() => {
      if (this.partitionCount() !== null) void this.#activate()
    })
    // All forwarded requests wait for the same promise, which keeps them in order.
    calls?.registerMachines(this.#topic, {
      handleForwarded: (...args) => this.#activate().then(() => host.handleForwarded(...args)),
    })
  }

  /**
   * Loads and attaches the code that runs this internal topic's state machines, if that was deferred.
   * Resolves to whether it is attached.
   */
  activate(): Promise<boolean> {
    return this.#activate()
  }

  async #followLeadership(host: PartitionHost): Promise<void> {
    const { registry } = this.#components
    registry.onLeadership((partition, isLeading) => {
      if (partition.topic !== this.#topic) return
      if (isLeading) void host.lead(partition.index, new StateMachinePartition(partition, registry))
      else host.resign(partition.index)
    })
    const loads: Promise<void>[] = []
    for (let index = 0; index < (this.partitionCount() ?? 0); index++) {
      const partition = registry.get(this.#topic, index)
      // Start all loads before awaiting any of them.
      if (partition?.replica.isReadyLeader)
        loads.push(host.lead(index, new StateMachinePartition(partition, registry)))
    }
    await Promise.all(loads)
  }

  ensure(): Promise<boolean> {
    this.#pendingEnsure ??= this.#ensure().finally(() => {
      this.#pendingEnsure = null
    })
    return this.#pendingEnsure
  }

  catchUp(): Promise<boolean> {
    return this.#components.metadata.barrier.pass()
  }

  forward(partition: number, request: unknown, client?: string): Promise<unknown> | null {
    return this.#components.calls?.requestMachine(this.#topic, partition, request, client) ?? null
  }

  partitionCount(): number | null {
    return this.#components.metadata.image.topics.get(this.#topic)?.partitions.length ?? null
  }

  isLeaderPending(partition: number): boolean {
    const partitionImage = this.#components.metadata.image.topics.get(this.#topic)?.partitions[partition]
    if (partitionImage === undefined) return false
    // A topic appears in the metadata before its local logs are created.
    if (partitionImage.leader === this.#components.registry.nodeId)
      return this.#components.registry.get(this.#topic, partition)?.replica.isReadyLeader !== true
    // A sole replica is the leader from the start, but it serves only once it has reported.
    return partitionImage.minor === -1
  }

  async #ensure(): Promise<boolean> {
    const topic = await this.#components.metadata.ensureInternalTopic(this.#topic, this.#spec)
    return topic !== null && (await this.#activate()) && this.#components.localTopics.whenOpen(topic.id)
  }
}
