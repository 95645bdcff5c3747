import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { WireClient } from '../clients/wire-client.ts'

interface NamedPartition {
  readonly errorCode: number
  readonly partitionIndex: number
  readonly leaderId: number
  readonly leaderEpoch: number
}

/**
 * Checks what brokers tell clients while no partition has an outage (C6): every partition has a listed broker as its
 * leader, its epoch never decreases on a broker, and a group that has had a coordinator always has one.
 */
export class NamedLeaders {
  readonly violations = new Set<string>()
  /** The number of partitions in all responses so far. */
  checkedCount = 0
  readonly #clients = new Map<number, WireClient>()
  readonly #epochs = new Map<string, number>()
  readonly #groupId: string

  /** @param groupId A group whose coordinator all brokers already know. */
  constructor(groupId: string) {
    this.#groupId = groupId
  }

  /** Queries the broker at each port once. Skips brokers that are not running. */
  async check(ports: Iterable<number>): Promise<void> {
    await Promise.all([...ports].map((port) => this.#checkBroker(port)))
  }

  close(): void {
    for (const client of this.#clients.values()) client.close()
  }

  async #checkBroker(port: number): Promise<void> {
    const responses = await this.#query(port).catch(() => void this.#clients.delete(port))
    if (responses === undefined) return
    const [metadata, described, coordinator] = responses
    const listedIds = metadata.brokers.map(({ nodeId }) => nodeId)
    for (const { name, errorCode, partitions } of [...metadata.topics, ...described.topics]) {
      if (errorCode !== 0) this.violations.add(`port ${port}, ${name}: error ${errorCode}`)
      for (const partition of partitions) this.#checkPartition(`port ${port}, ${name}`, partition)
    }
    for (const { leaderId } of metadata.topics.flatMap(({ partitions }) => partitions))
      if (!listedIds.includes(leaderId)) this.violations.add(`port ${port}: leader ${leaderId} is not listed`)
    if (coordinator.errorCode !== 0) this.violations.add(`port ${port}: no coordinator`)
  }

  async #query(port: number) {
    const client = this.#clients.get(port) ?? (await WireClient.open(port))
    this.#clients.set(port, client)
    // Requests for all topics do not wait for elections.
    const metadata = await client.call('Metadata', 12, { ...defaultMetadataRequest(), topics: null })
    const page = { topics: [], responsePartitionLimit: 2000, cursor: null }
    const described = await client.call('DescribeTopicPartitions', 0, page)
    const group = { key: this.#groupId, keyType: 0, coordinatorKeys: [] }
    return [metadata, described, await client.call('FindCoordinator', 3, group)] as const
  }

  #checkPartition(topic: string, { errorCode, partitionIndex, leaderId, leaderEpoch }: NamedPartition): void {
    this.checkedCount++
    const key = `${topic}-${partitionIndex}`
    if (errorCode !== 0 || leaderId < 0) this.violations.add(`${key}: no leader in epoch ${leaderEpoch}`)
    const previous = this.#epochs.get(key) ?? 0
    if (leaderEpoch < previous) this.violations.add(`${key}: epoch ${leaderEpoch} after ${previous}`)
    this.#epochs.set(key, leaderEpoch)
  }
}
