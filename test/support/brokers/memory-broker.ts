import { type Environment, systemEnvironment } from '../../../src/base/environment.ts'
import type { HttpSender } from '../../../src/base/http-sender.ts'
import { type Logger, silentLogger } from '../../../src/base/logger.ts'
import type { Network } from '../../../src/base/network.ts'
import type { BrokerSettings } from '../../../src/broker/broker-settings.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { Broker } from '../../../src/broker/startup/broker.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import type { BuiltInService } from '../../../src/state-machine/service/define-service.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { createTopics } from '../clients/kafka-request-helpers.ts'
import { WireClient } from '../clients/wire-client.ts'
import { holdPort } from '../runtime/free-ports.ts'

/** Broker dependencies that a test can replace. */
interface Dependencies {
  readonly fileSystem?: MemoryFileSystem
  readonly environment?: Environment
  readonly logger?: Logger
  readonly services?: readonly BuiltInService[]
  /** Sends the outbound HTTP requests of services. */
  readonly sender?: HttpSender
  /** The network between brokers. Clients always use real sockets. */
  readonly network?: Network
  readonly openSourceConnection?: BrokerSettings['openSourceConnection']
  readonly archiveStore?: BrokerSettings['archiveStore']
  /** Replaces the thread that hashes passwords. */
  readonly hashPassword?: BrokerSettings['hashPassword']
}

/** A complete in-process broker, with an in-memory disk and a free port. */
export class MemoryBroker {
  readonly fileSystem: MemoryFileSystem
  readonly #settings: Readonly<Record<string, string>>
  readonly #dependencies: Dependencies
  #broker: Broker
  readonly #clients: WireClient[] = []

  private constructor(
    broker: Broker,
    fileSystem: MemoryFileSystem,
    settings: Readonly<Record<string, string>>,
    dependencies: Dependencies,
  ) {
    this.#broker = broker
    this.fileSystem = fileSystem
    this.#settings = settings
    this.#dependencies = dependencies
  }

  static async start(
    settings: Readonly<Record<string, string>> = {},
    dependencies: Dependencies = {},
  ): Promise<MemoryBroker> {
    const { fileSystem = new MemoryFileSystem() } = dependencies
    return new MemoryBroker(
      await startBroker(settings, fileSystem, dependencies),
      fileSystem,
      settings,
      dependencies,
    )
  }

  /** Starts a broker with these services and an HTTP listener. */
  static withServices(...services: readonly BuiltInService[]): Promise<MemoryBroker> {
    return MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { services })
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

  /** Stops gracefully and restarts on the same disk, with a new port. */
  async restart(overrides: Readonly<Record<string, string>> = {}): Promise<void> {
    await this.stop()
    this.#broker = await startBroker({ ...this.#settings, ...overrides }, this.fileSystem, this.#dependencies)
  }

  /**
   * Restarts on the same disk and ports, so that clients and peers can reconnect. Use `whileStopped` to
   * modify the disk.
   */
  async restartInPlace(whileStopped: () => Promise<void> = async () => {}): Promise<void> {
    const listeners = `PLAINTEXT://127.0.0.1:${this.port}`
    const settings = { ...this.#settings, listeners, 'peer.listener': `127.0.0.1:${this.peerPort}` }
    await this.holdPorts()
    await this.stop()
    await whileStopped()
    this.#broker = await startBroker(settings, this.fileSystem, this.#dependencies)
  }

  /** Call this before `stop` if another broker will listen on the same Kafka or peer port. */
  async holdPorts(): Promise<void> {
    await holdPort(this.port)
    if (this.#dependencies.network === undefined) await holdPort(this.peerPort)
  }

  async stop(): Promise<void> {
    for (const client of this.#clients.splice(0)) client.close()
    await this.#broker.close()
  }

  /** Creates a topic and waits until it is writable. */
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
    services = [],
    sender,
    network,
    hashPassword,
    openSourceConnection,
    archiveStore,
  }: Dependencies,
): Promise<Broker> {
  const options = BrokerOptions.from({
    'log.dirs': '/data',
    listeners: 'PLAINTEXT://127.0.0.1:0',
    'group.initial.rebalance.delay.ms': '0',
    ...settings,
  })
  const dependencies = { options, environment, logger, fileSystem, services, ...(network && { network }) }
  return Broker.start({
    ...dependencies,
    ...(sender && { sender }),
    ...(archiveStore && { archiveStore }),
    ...(hashPassword && { hashPassword }),
    ...(openSourceConnection && { openSourceConnection }),
  })
}
