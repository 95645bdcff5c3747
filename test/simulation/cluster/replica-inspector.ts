import { getOrCreate } from '../../../src/base/collections.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { PartitionRegistry } from '../../../src/broker/partition/partition-registry.ts'
import type { BrokerHost } from './broker-host.ts'

/** One broker's replica of a partition. */
export interface OpenReplica {
  readonly host: string
  readonly partition: Partition
}

/** Gives checkers direct access to the replicas of running brokers, including followers. */
export class OpenReplicas {
  readonly #hosts: readonly BrokerHost[]
  /** The registry that each broker created last, by node ID. */
  readonly #registries = new Map<number | null, PartitionRegistry>()
  readonly #attach = PartitionRegistry.prototype.attach

  /** Construct this before the brokers start, and close it after the run. */
  constructor(hosts: readonly BrokerHost[]) {
    this.#hosts = hosts
    const registries = this.#registries
    const attach = this.#attach
    const directories = new Map<number, Set<string>>()
    PartitionRegistry.prototype.attach = function (this: PartitionRegistry, ...parts) {
      const [{ directoryId }] = parts
      const seen = getOrCreate(directories, this.nodeId, () => new Set()).add(directoryId)
      // A replaced disk that boots again is not the broker.
      if ([...seen].at(-1) === directoryId) registries.set(this.nodeId, this)
      attach.apply(this, parts)
    }
  }

  close(): void {
    PartitionRegistry.prototype.attach = this.#attach
  }

  all(): readonly OpenReplica[] {
    return this.#hosts.flatMap(({ name, nodeId, state }) => {
      const partitions = state === 'running' ? [...this.#registries.get(nodeId)!.partitions()] : []
      return partitions.map((partition) => ({ host: name, partition }))
    })
  }

  of(topic: string, index: number): readonly OpenReplica[] {
    return this.all().filter(({ partition }) => partition.topic === topic && partition.index === index)
  }
}
