import { ManualEnvironment } from '../../../src/base/environment.ts'
import type { Network } from '../../../src/base/network.ts'
import { defaultApiVersionsRequest } from '../../../src/protocol/generated/connection.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import type { ObjectStore } from '../../../src/storage/objects/object-store.ts'
import { batchOf, createTopics, produce } from '../clients/kafka-request-helpers.ts'
import { replacementRequest } from '../clients/replacement-request.ts'
import type { WireClient } from '../clients/wire-client.ts'
import { recordingLogger } from '../fakes/recording-logger.ts'
import { SkewedEnvironment } from '../fakes/skewed-environment.ts'
import { advanceUntilSettled, until } from '../runtime/wait.ts'
import { MemoryBroker } from './memory-broker.ts'

/** A broker of the cluster, its log output, and a connection to it. */
export interface Member {
  readonly broker: MemoryBroker
  readonly client: WireClient
  readonly lines: readonly string[]
  /** The broker's environment. Set its `skewMs` to make its system clock wrong. */
  readonly system: SkewedEnvironment
}

/**
 * An in-process cluster with in-memory disks. The brokers share a manual clock, which advances while the test
 * waits.
 */
export class MemoryCluster {
  readonly environment = new ManualEnvironment({ wallMs: Date.now() })
  readonly members: Member[] = []
  /** The archive of the brokers that join from now on. */
  archiveStore: ObjectStore | undefined
  /** Whether the brokers that join from now on use their write-ahead log even without load. */
  alwaysUsesWal = false
  readonly #settings: Record<string, string>
  /** The services that each broker hosts. */
  readonly #services: readonly BuiltInService[]

  private constructor(settings: Readonly<Record<string, string>>, services: readonly BuiltInService[]) {
    this.#services = services
    this.#settings = { 'peer.listener': '127.0.0.1:0', ...settings }
  }

  static async start(
    settings: Readonly<Record<string, string>> = {},
    count = 3,
    services: readonly BuiltInService[] = [],
  ): Promise<MemoryCluster> {
    const cluster = new MemoryCluster(settings, services)
    while (cluster.members.length < count) await cluster.join()
    return cluster
  }

  /** Removes an option from the brokers that join from now on. */
  unset(option: string): void {
    delete this.#settings[option]
  }

  /** Adds a broker. Pass `fileSystem` to reuse an existing disk, and `network` to simulate its peer links. */
  async join(
    overrides: Readonly<Record<string, string>> = {},
    fileSystem = new MemoryFileSystem(),
    network?: Network,
  ): Promise<Member> {
    const environment = new SkewedEnvironment(this.environment)
    const { logger, lines } = recordingLogger('info')
    const [first] = this.members
    const joined = first === undefined ? {} : { 'peer.join': `127.0.0.1:${first.broker.peerPort}` }
    const settings = { ...this.#settings, ...joined, ...overrides }
    const services = this.#services.map((service) => service.clone())
    const dependencies = {
      environment,
      logger,
      fileSystem,
      services,
      archiveStore: this.archiveStore,
      walLimits: this.alwaysUsesWal ? { writeRateMin: -1, fileBytes: 2 ** 24 } : undefined,
      ...(network && { network }),
    }
    const broker = await this.done(MemoryBroker.start(settings, dependencies))
    const member = { broker, client: await broker.connect(), lines, system: environment }
    // The broker closes a connection that stays silent after it is opened.
    await this.done(member.client.call('ApiVersions', 0, defaultApiVersionsRequest()))
    this.members.push(member)
    return member
  }

  /** Approves the replacement of a stopped broker, and starts it on an empty disk. */
  async replace(id: number, fileSystem = new MemoryFileSystem()): Promise<Member> {
    const approve = () => this.members[0]!.client.call('IncrementalAlterConfigs', 1, replacementRequest(id))
    const joining = this.join({ 'node.id': `${id}` }, fileSystem)
    while ((await this.done(approve())).responses[0]!.errorCode !== 0) await this.pass(500)
    return joining
  }

  /** Advances the clock until `work` settles. */
  done<T>(work: Promise<T>): Promise<T> {
    return advanceUntilSettled(this.environment, work)
  }

  /** Advances the clock until `condition` is true. */
  until(condition: () => boolean): Promise<void> {
    return until(condition, { environment: this.environment })
  }

  /** Advances the clock by `ms`. */
  pass(ms: number): Promise<void> {
    const endMs = this.environment.monotonicMs() + ms
    return this.until(() => this.environment.monotonicMs() >= endMs)
  }

  /** Creates a topic with one partition and three replicas. */
  async createTopic(name: string, configs: Readonly<Record<string, string>> = {}): Promise<void> {
    const { client } = this.members[0]!
    const errorCode = await this.done(createTopics(client, [name], configs, { replicationFactor: 3 }))
    if (errorCode !== 0) throw new Error(`${name}: ${errorCode}`)
    await this.leaderOf(name)
  }

  /** Waits until the metadata of `via` has a leader for partition 0, and returns that member. */
  async leaderOf(topic: string, via = this.members[0]!): Promise<Member> {
    for (;;) {
      const topics = [{ topicId: '\0'.repeat(16), name: topic }]
      const request = { ...defaultMetadataRequest(), topics } as never
      const response = await this.done(via.client.call('Metadata', 9, request))
      const leaderId = response.topics[0]?.partitions[0]?.leaderId ?? -1
      const leader = this.members.find(({ broker }) => broker.broker.nodeId === leaderId)
      if (leader !== undefined) return leader
      this.environment.advance(10)
    }
  }

  /** Tries `members` in turn until one accepts the record. Resolves to that member and the elapsed time. */
  async produce(topic: string, value: string, members = this.members): Promise<{ by: Member; ms: number }> {
    const sinceMs = this.environment.monotonicMs()
    for (;;)
      for (const by of members) {
        const { errorCode } = await this.done(produce(by.client, topic, batchOf([value])))
        if (errorCode === 0) return { by, ms: this.environment.monotonicMs() - sinceMs }
        this.environment.advance(10)
      }
  }

  async stop(): Promise<void> {
    await this.done(Promise.all(this.members.map(({ broker }) => broker.stop().catch(() => {}))))
  }
}
