import { type Environment, systemEnvironment } from '../../src/base/environment.ts'
import type { HttpSender } from '../../src/base/http-sender.ts'
import { type Logger, silentLogger } from '../../src/base/logger.ts'
import type { Network } from '../../src/base/network.ts'
import { Broker } from '../../src/broker/assembly/broker.ts'
import type { BrokerSettings } from '../../src/broker/assembly/broker-settings.ts'
import { BrokerOptions } from '../../src/broker/options/broker-options.ts'
import type { System } from '../../src/machine/system/system.ts'
import { errorName } from '../../src/protocol/error-codes.ts'
import { MemoryFileSystem } from '../../src/storage/files/memory-file-system.ts'
import { createTopics } from './data-requests.ts'
import { WireClient } from './wire-client.ts'

/** The surroundings of a broker, where a test has its own. */
interface Surroundings {
  readonly fileSystem?: MemoryFileSystem
  readonly environment?: Environment
  readonly logger?: Logger
  readonly systems?: readonly System[]
  /** For requests of systems to the outside. */
  readonly sender?: HttpSender
  /** The network between brokers. Clients always use the machine's. */
  readonly network?: Network
  /** Replaces the thread that hashes passwords. */
  readonly hashPassword?: BrokerSettings['hashPassword']
}

/** A whole broker in this process, on a disk in memory and a free port. */
export class MemoryBroker {
  readonly fileSystem: MemoryFileSystem
  readonly #settings: Readonly<Record<string, string>>
  readonly #around: Surroundings
  #broker: Broker
  readonly #clients: WireClient[] = []

  private constructor(
    broker: Broker,
    fileSystem: MemoryFileSystem,
    settings: Readonly<Record<string, string>>,
    around: Surroundings,
  ) {
    this.#broker = broker
    this.fileSystem = fileSystem
    this.#settings = settings
    this.#around = around
  }

  static async start(
    settings: Readonly<Record<string, string>> = {},
    around: Surroundings = {},
  ): Promise<MemoryBroker> {
    const { fileSystem = new MemoryFileSystem() } = around
    return new MemoryBroker(await startBroker(settings, fileSystem, around), fileSystem, settings, around)
  }

  /** A broker with these systems on the log, and an HTTP listener for their routes. */
  static hosting(...systems: readonly System[]): Promise<MemoryBroker> {
    return MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { systems })
  }

  /** The address of the HTTP listener, without a path. */
  get httpUrl(): string {
    return `http://127.0.0.1:${this.#broker.http!.port}`
  }

  get port(): number {
    return this.#broker.listeners[0]!.port
  }

  /** The port for other brokers. */
  get peerPort(): number {
    return this.#broker.peerAddress!.port
  }

  get broker(): Broker {
    return this.#broker
  }

  async connect(): Promise<WireClient> {
    const client = await WireClient.open(this.port)
    this.#clients.push(client)
    return client
  }

  /** Stops in good order and starts again on the same disk, at another port. */
  async restart(): Promise<void> {
    await this.stop()
    this.#broker = await startBroker(this.#settings, this.fileSystem, this.#around)
  }

  /** Does the same at the ports that it had, where clients and other brokers look for it. `between`: what happens to the disk. */
  async restartInPlace(between: () => Promise<void> = async () => {}): Promise<void> {
    const listeners = `PLAINTEXT://127.0.0.1:${this.port}`
    const settings = { ...this.#settings, listeners, 'peer.listener': `127.0.0.1:${this.peerPort}` }
    await this.stop()
    await between()
    this.#broker = await startBroker(settings, this.fileSystem, this.#around)
  }

  async stop(): Promise<void> {
    for (const client of this.#clients.splice(0)) client.close()
    await this.#broker.close()
  }

  /** A topic with these configs, ready to be written to. */
  async createTopic(
    client: WireClient,
    name: string,
    configs: Readonly<Record<string, string>> = {},
    partitions = 1,
  ): Promise<void> {
    const errorCode = await createTopics(client, [name], configs, { partitions })
    if (errorCode !== 0) throw new Error(`${name}: ${errorName(errorCode)}`)
  }
}

function startBroker(
  settings: Readonly<Record<string, string>>,
  fileSystem: MemoryFileSystem,
  {
    environment = systemEnvironment,
    logger = silentLogger,
    systems = [],
    sender,
    network,
    hashPassword,
  }: Surroundings,
): Promise<Broker> {
  const options = BrokerOptions.from({
    'log.dirs': '/data',
    listeners: 'PLAINTEXT://127.0.0.1:0',
    'group.initial.rebalance.delay.ms': '0',
    ...settings,
  })
  const around = { options, environment, logger, fileSystem, systems, ...(network && { network }) }
  return Broker.start({ ...around, ...(sender && { sender }), ...(hashPassword && { hashPassword }) })
}
