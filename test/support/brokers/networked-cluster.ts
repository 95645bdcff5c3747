import { expect } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { batchOf, createTopics, produce } from '../clients/kafka-request-helpers.ts'
import { replacementRequest } from '../clients/replacement-request.ts'
import type { WireClient } from '../clients/wire-client.ts'
import { MemoryNetwork } from '../fakes/memory-network.ts'
import { advanceUntilSettled, until } from '../runtime/wait.ts'
import { MemoryBroker } from './memory-broker.ts'

/** Broker options by name. */
export type Settings = Readonly<Record<string, string>>

/** The `broker.session.timeout.ms` of these brokers. */
export const SESSION_MS = 2000
const STEP_MS = 20

/**
 * Brokers that reach each other over a simulated network, in which a broker's host name is `h` and a number.
 */
export class NetworkedCluster {
  readonly environment = new ManualEnvironment({ wallMs: Date.now() })
  readonly network = new MemoryNetwork(this.environment)
  readonly running = new Map<number, { readonly broker: MemoryBroker; readonly client: WireClient }>()
  readonly disks = new Map<number, MemoryFileSystem>()
  /** The fatal errors that running brokers have reported. */
  readonly failures: Error[] = []
  readonly #services: readonly BuiltInService[]

  constructor(...services: readonly BuiltInService[]) {
    this.#services = services
  }

  async start(id: number, host: number, settings: Settings = {}): Promise<void> {
    const fileSystem = this.disks.get(id) ?? new MemoryFileSystem()
    this.disks.set(id, fileSystem)
    const broker = await MemoryBroker.start(
      {
        'node.id': `${id}`,
        'peer.listener': `h${host}:9192`,
        'broker.session.timeout.ms': `${SESSION_MS}`,
        'offsets.topic.num.partitions': '1',
        'transaction.state.log.num.partitions': '1',
        ...settings,
      },
      {
        environment: this.environment,
        fileSystem,
        services: this.#services.map((service) => service.clone()),
        network: this.network.at(`h${host}`),
      },
    )
    broker.broker.onFailure((error) => this.failures.push(error))
    const client = await broker.connect()
    // The broker closes a connection that sends no first request.
    await client.call('Metadata', 9, { ...defaultMetadataRequest(), topics: [] })
    this.running.set(id, { broker, client })
  }

  /**
   * Starts one broker for each rack, `-` for none, and waits for the metadata quorum to have these voters.
   */
  async form(racks: string, voters: readonly number[], common: Settings = {}): Promise<void> {
    for (const [index, rack] of [...racks].entries()) {
      const settings = {
        ...common,
        ...(index > 0 && { 'peer.join': 'h1:9192' }),
        ...(rack !== '-' && { 'broker.rack': rack }),
      }
      await this.done(this.start(index + 1, index + 1, settings))
    }
    await this.eventually(async () => `${await this.voters(1)}` === `${voters}`)
  }

  async stop(...ids: number[]): Promise<void> {
    const brokers = ids.map((id) => this.running.get(id)!.broker)
    for (const id of ids) this.running.delete(id)
    await this.done(Promise.all(brokers.map((broker) => broker.stop())))
  }

  /** Approves the replacement of the stopped broker `id` through broker `via`. */
  approveReplacement(id: number, via: number): Promise<void> {
    return this.eventually(async () => {
      const { responses } = await this.clientOf(via).call(
        'IncrementalAlterConfigs',
        1,
        replacementRequest(id),
      )
      return responses[0]!.errorCode === 0
    })
  }

  clientOf(id: number): WireClient {
    return this.running.get(id)!.client
  }

  done<T>(work: Promise<T>): Promise<T> {
    return advanceUntilSettled(this.environment, work, { stepMs: STEP_MS })
  }

  pass(ms: number): Promise<void> {
    const { environment } = this
    const endMs = environment.monotonicMs() + ms
    return until(() => environment.monotonicMs() >= endMs, { environment, stepMs: STEP_MS })
  }

  async eventually(condition: () => Promise<boolean>): Promise<void> {
    while (!(await this.done(condition()))) await this.pass(100)
  }

  async voters(id: number): Promise<number[]> {
    const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
    const response = await this.clientOf(id).call('DescribeQuorum', 2, { topics })
    return (response.topics[0]?.partitions[0]?.currentVoters ?? []).map(({ replicaId }) => replicaId).sort()
  }

  /** Waits until broker `id` lists exactly the running brokers, at their current client ports. */
  listsRunning(id: number): Promise<void> {
    const expected = [...this.running].map(([node, { broker }]) => `${node}:${broker.port}`).sort()
    return this.eventually(async () => {
      const { brokers } = await this.clientOf(id).call('Metadata', 9, {
        ...defaultMetadataRequest(),
        topics: [],
      })
      return `${brokers.map(({ nodeId, port }) => `${nodeId}:${port}`).sort()}` === `${expected}`
    })
  }

  /**
   * Waits until the leader of a partition, as broker `id` reports it, accepts a record. Returns that leader.
   */
  async write(id: number, topic: string, index = 0): Promise<number> {
    let leaderId = -1
    await this.eventually(async () => {
      const request = { ...defaultMetadataRequest(), topics: [{ topicId: '\0'.repeat(16), name: topic }] }
      const { topics } = await this.clientOf(id).call('Metadata', 9, request as never)
      leaderId = topics[0]?.partitions.find(({ partitionIndex }) => partitionIndex === index)?.leaderId ?? -1
      if (!this.running.has(leaderId)) return false
      return (await produce(this.clientOf(leaderId), topic, batchOf(['v']), { index })).errorCode === 0
    })
    return leaderId
  }

  /** Creates a topic through broker `id`, and writes to each of its partitions. */
  async createAndWrite(
    id: number,
    topic: string,
    partitions: number,
    replicationFactor: number,
  ): Promise<void> {
    expect(
      await this.done(createTopics(this.clientOf(id), [topic], {}, { partitions, replicationFactor })),
    ).toBe(0)
    for (let index = 0; index < partitions; index++) await this.write(id, topic, index)
  }
}
