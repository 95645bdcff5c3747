import { expect } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import type { WireClient } from './wire-client.ts'

const TIMEOUT = { timeoutMs: 60_000 }

/** Makes the changes that an operator plans to one topic. Each resolves when the broker of `client` shows the result. */
export class PlannedChanges {
  readonly #client: WireClient
  readonly #topic: string
  readonly #until: (condition: () => Promise<boolean>) => Promise<unknown>

  /** @param until Repeats `condition` until it is true. */
  constructor(
    client: WireClient,
    topic: string,
    until: (condition: () => Promise<boolean>) => Promise<unknown>,
  ) {
    this.#client = client
    this.#topic = topic
    this.#until = until
  }

  async partitions() {
    const topics = [{ name: this.#topic, topicId: ZERO_UUID }]
    const request = { ...defaultMetadataRequest(), topics, allowAutoTopicCreation: false }
    return (await this.#client.call('Metadata', 12, request)).topics[0]!.partitions
  }

  async addPartitions(count: number): Promise<void> {
    const topics = [{ name: this.#topic, count, assignments: null }]
    const { results } = await this.#client.call('CreatePartitions', 3, {
      ...TIMEOUT,
      topics,
      validateOnly: false,
    })
    expect(results[0]!.errorCode).toBe(0)
  }

  /** Moves all partitions to these brokers, and waits until one of them leads each. */
  async reassign(replicas: number[]): Promise<void> {
    const partitions = (await this.partitions()).map(({ partitionIndex }) => ({ partitionIndex, replicas }))
    const request = {
      ...TIMEOUT,
      allowReplicationFactorChange: true,
      topics: [{ name: this.#topic, partitions }],
    }
    await this.#until(async () => {
      await this.#client.call('AlterPartitionReassignments', 1, request)
      return (await this.partitions()).every(
        ({ leaderId, replicaNodes, isrNodes }) =>
          `${replicaNodes}` === `${replicas}` &&
          isrNodes.length === replicas.length &&
          replicas.includes(leaderId),
      )
    })
  }

  /** Makes the first of these brokers the leader of all partitions, with a preferred leader election. */
  async elect(replicas: number[]): Promise<void> {
    await this.reassign(replicas)
    const partitions = (await this.partitions()).map(({ partitionIndex }) => partitionIndex)
    const request = { ...TIMEOUT, electionType: 0, topicPartitions: [{ topic: this.#topic, partitions }] }
    await this.#until(async () => {
      await this.#client.call('ElectLeaders', 2, request)
      return (await this.partitions()).every(({ leaderId }) => leaderId === replicas[0])
    })
  }
}
