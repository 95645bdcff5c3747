import type { TopicSpecification } from '../kafka-client/admin/topic-specification.ts'
import { MemoryFileSystem } from '../storage/files/memory-file-system.ts'
import { EmbeddedBroker, type EmbeddedBrokerOptions } from './embedded-broker.ts'

/** Options for `Cluster.start`. All are optional. */
export interface EmbeddedClusterOptions
  extends Pick<EmbeddedBrokerOptions, 'settings' | 'topics' | 'logger'> {
  /** The number of brokers. Default: 3. */
  readonly brokers?: number
}

interface Member {
  broker: EmbeddedBroker
  isRunning: boolean
  readonly disk: MemoryFileSystem
}

/**
 * A cluster of in-memory brokers that runs in the current process. Use it to test how your application
 * handles a broker failover. Connect any Kafka client to `bootstrap`.
 */
export class EmbeddedCluster {
  readonly #options: EmbeddedClusterOptions
  readonly #members: Member[] = []

  private constructor(options: EmbeddedClusterOptions) {
    this.#options = options
  }

  /**
   * Starts a cluster. Resolves when all brokers have joined and the requested topics exist. Rejects for the
   * same reasons as `Broker.start`, and leaves no resources open.
   */
  static async start(options: EmbeddedClusterOptions = {}): Promise<EmbeddedCluster> {
    const { brokers = 3, topics = [] } = options
    const cluster = new EmbeddedCluster(options)
    try {
      while (cluster.#members.length < brokers) await cluster.#addBroker()
      if (topics.length > 0) await cluster.createTopics(...topics)
      return cluster
    } catch (error) {
      await cluster.close()
      throw error
    }
  }

  /** All brokers, including stopped ones. Broker number 1 is at index 0. */
  get brokers(): readonly EmbeddedBroker[] {
    return this.#members.map(({ broker }) => broker)
  }

  /** The `host:port` addresses of all brokers, separated by commas. */
  get bootstrap(): string {
    return this.brokers.map(({ bootstrap }) => bootstrap).join(',')
  }

  /** Creates topics. The default replication factor is the number of brokers, up to 3. */
  createTopics(...topics: readonly (string | TopicSpecification)[]): Promise<void> {
    const replicationFactor = Math.min(3, this.#members.length)
    const specifications = topics.map((topic) => ({
      replicationFactor,
      ...(typeof topic === 'string' ? { name: topic } : topic),
    }))
    return this.#runningBroker().createTopics(...specifications)
  }

  /** Gracefully stops a broker by its number, starting at 1. Its partitions fail over to other brokers. */
  async stop(number: number): Promise<void> {
    const member = this.#member(number)
    member.isRunning = false
    await member.broker.close()
  }

  /** Restarts a broker with the same data and address. Stops the broker first if it is running. */
  async restart(number: number): Promise<void> {
    const member = this.#member(number)
    await this.stop(number)
    const { port, peerAddress } = member.broker
    member.broker = await this.#startBroker(member.disk, port, { 'peer.listener': peerAddress! })
    member.isRunning = true
  }

  /** Stops all brokers. */
  async close(): Promise<void> {
    await Promise.all(this.brokers.map((broker) => broker.close()))
  }

  /** Closes the cluster at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #addBroker(): Promise<void> {
    const disk = new MemoryFileSystem()
    const [first] = this.#members
    const joinSettings = first === undefined ? {} : { 'peer.join': first.broker.peerAddress! }
    const broker = await this.#startBroker(disk, 0, { 'peer.listener': '127.0.0.1:0', ...joinSettings })
    this.#members.push({ broker, isRunning: true, disk })
  }

  #startBroker(
    disk: MemoryFileSystem,
    port: number,
    peerSettings: Readonly<Record<string, string>>,
  ): Promise<EmbeddedBroker> {
    const { settings = {}, logger } = this.#options
    const options = { disk, port, settings: { ...settings, ...peerSettings } }
    return EmbeddedBroker.start(logger === undefined ? options : { ...options, logger })
  }

  #runningBroker(): EmbeddedBroker {
    const member = this.#members.find(({ isRunning }) => isRunning)
    if (member === undefined) throw new RangeError('all brokers in the embedded cluster are stopped')
    return member.broker
  }

  #member(number: number): Member {
    const member = this.#members[number - 1]
    if (member === undefined)
      throw new RangeError(
        `broker ${number} does not exist: the cluster has brokers 1 to ${this.#members.length}`,
      )
    return member
  }
}
