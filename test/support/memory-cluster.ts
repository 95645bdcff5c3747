import { ManualEnvironment } from '../../src/base/environment.ts'
import type { System } from '../../src/machine/system/system.ts'
import { defaultApiVersionsRequest } from '../../src/protocol/generated/connection.ts'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { batchOf, createTopics, produce } from './data-requests.ts'
import { keptLog } from './kept-log.ts'
import { MemoryBroker } from './memory-broker.ts'
import { SkewedEnvironment } from './skewed-environment.ts'
import { advanceUntilSettled, until } from './turns.ts'
import type { WireClient } from './wire-client.ts'

/** A broker of a cluster, what it has said, and a connection to it. */
export interface Member {
  readonly broker: MemoryBroker
  readonly client: WireClient
  readonly lines: readonly string[]
  /** The broker's environment. Set its `skewMs` to make its system clock wrong. */
  readonly system: SkewedEnvironment
}

/** Brokers in this process that are one cluster, each with a disk in memory, on one clock that goes on while somebody waits. */
export class MemoryCluster {
  readonly environment = new ManualEnvironment({ wallMs: Date.now() })
  readonly members: Member[] = []
  readonly #settings: Readonly<Record<string, string>>
  /** The systems that each broker hosts. */
  readonly #systems: readonly System[]

  private constructor(settings: Readonly<Record<string, string>>, systems: readonly System[]) {
    this.#systems = systems
    this.#settings = { 'peer.listener': '127.0.0.1:0', ...settings }
  }

  static async start(
    settings: Readonly<Record<string, string>> = {},
    count = 3,
    systems: readonly System[] = [],
  ): Promise<MemoryCluster> {
    const cluster = new MemoryCluster(settings, systems)
    while (cluster.members.length < count) await cluster.join()
    return cluster
  }

  /** Starts one more broker; `fileSystem`: its disk, which may have been another's. */
  async join(
    more: Readonly<Record<string, string>> = {},
    fileSystem = new MemoryFileSystem(),
  ): Promise<Member> {
    const environment = new SkewedEnvironment(this.environment)
    const { logger, lines } = keptLog('info')
    const [first] = this.members
    const joined = first === undefined ? {} : { 'peer.join': `127.0.0.1:${first.broker.peerPort}` }
    const settings = { ...this.#settings, ...joined, ...more }
    const systems = this.#systems.map((system) => system.another())
    const around = { environment, logger, fileSystem, systems }
    const broker = await this.done(MemoryBroker.start(settings, around))
    const member = { broker, client: await broker.connect(), lines, system: environment }
    // The broker closes a connection that stays silent after it is opened.
    await this.done(member.client.call('ApiVersions', 0, defaultApiVersionsRequest()))
    this.members.push(member)
    return member
  }

  /** Lets time go on until `work` is done. */
  done<T>(work: Promise<T>): Promise<T> {
    return advanceUntilSettled(this.environment, work)
  }

  /** Lets time go on until `condition` holds. */
  until(condition: () => boolean): Promise<void> {
    return until(condition, { environment: this.environment })
  }

  /** Lets so much time go by. */
  pass(ms: number): Promise<void> {
    const endMs = this.environment.monotonicMs() + ms
    return this.until(() => this.environment.monotonicMs() >= endMs)
  }

  /** Makes a topic of one partition that each of three brokers has. */
  async createTopic(name: string, configs: Readonly<Record<string, string>> = {}): Promise<void> {
    const { client } = this.members[0]!
    const errorCode = await this.done(createTopics(client, [name], configs, { replicationFactor: 3 }))
    if (errorCode !== 0) throw new Error(`${name}: ${errorCode}`)
    await this.leaderOf(name)
  }

  /** The member that leads partition 0 of a topic, by what `asked` knows; waits until there is one. */
  async leaderOf(topic: string, asked = this.members[0]!): Promise<Member> {
    for (;;) {
      const topics = [{ topicId: '\0'.repeat(16), name: topic }]
      const request = { ...defaultMetadataRequest(), topics } as never
      const answer = await this.done(asked.client.call('Metadata', 9, request))
      const leaderId = answer.topics[0]?.partitions[0]?.leaderId ?? -1
      const leader = this.members.find(({ broker }) => broker.broker.nodeId === leaderId)
      if (leader !== undefined) return leader
      this.environment.advance(10)
    }
  }

  /** Produces a record wherever it is taken, among `members`; resolves to who took it, and how long that took. */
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
