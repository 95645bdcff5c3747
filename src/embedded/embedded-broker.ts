import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BufferPool, TRIM_INTERVAL_MS } from '../base/buffer-pool.ts'
import { systemEnvironment } from '../base/environment.ts'
import { type Logger, silentLogger } from '../base/logger.ts'
import { OptionsError } from '../base/options.ts'
import { PLATFORM_ERROR } from '../base/platform.ts'
import { PeriodicTask } from '../base/timing.ts'
import { memberMarkerOf } from '../broker/cluster/membership/directory-records.ts'
import { BrokerOptions } from '../broker/options/broker-options.ts'
import { formatHostAndPort } from '../broker/options/host-and-port.ts'
import { insecureListenersError } from '../broker/options/insecure-listeners.ts'
import { Broker } from '../broker/startup/broker.ts'
import { createTopic } from '../kafka-client/admin/topic-admin.ts'
import type { TopicSpecification } from '../kafka-client/admin/topic-specification.ts'
import { Cluster } from '../kafka-client/cluster.ts'
import type { FileSystem } from '../storage/files/file-system.ts'
import { MemoryFileSystem } from '../storage/files/memory-file-system.ts'

/** Options for `Broker.start`. All are optional. */
export interface EmbeddedBrokerOptions {
  /**
   * The address to listen on. Default: `127.0.0.1`. Other machines need authentication or `listeners.remote`.
   */
  readonly host?: string
  /** The port for Kafka clients. Default: 0, which picks a free port. */
  readonly port?: number
  /**
   * Where the broker stores its data.
   *
   * - `'memory'` (default): in memory, with no files.
   * - `'temporary'`: in a new temporary directory that `close` deletes.
   * - Any other value: in that directory, which is kept after `close`.
   */
  readonly dataDirectory?: string
  /** The file system to use with `'memory'`. Pass the same one to a later broker to keep the data. */
  readonly disk?: MemoryFileSystem
  /** Broker configs by name, such as `{ 'num.partitions': 3 }`. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>
  /** Topics to create before `start` resolves, as names or specifications. */
  readonly topics?: readonly (string | TopicSpecification)[]
  /** Receives the broker's log messages. Default: no logging. */
  readonly logger?: Logger
}

const MEMORY_PATH = '/millrace'

/**
 * Config defaults for a broker with in-memory or temporary storage: fewer internal partitions and no initial
 * rebalance delay.
 */
const EPHEMERAL_SETTINGS: Readonly<Record<string, string>> = {
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}

/**
 * A Kafka-compatible broker that runs in the current process, for tests and small applications. Connect any
 * Kafka client to `bootstrap`. One process can run several brokers.
 */
export class EmbeddedBroker {
  /** The host of the Kafka listener. */
  readonly host: string
  /** The port of the Kafka listener. */
  readonly port: number
  /** The path of the data directory. With `'memory'`, this is a path on `disk`. */
  readonly dataDirectory: string
  /** The in-memory file system, or null if the broker uses a real directory. */
  readonly disk: MemoryFileSystem | null
  readonly #broker: Broker
  readonly #httpScheme: 'http' | 'https'
  readonly #temporaryDirectory: string | null
  readonly #poolTrimming = new PeriodicTask(systemEnvironment, TRIM_INTERVAL_MS, BufferPool.trimAll).start()
  #closing: Promise<void> | null = null

  private constructor(broker: Broker, location: DataLocation, options: BrokerOptions) {
    const { host, port } = broker.listeners[0]!
    this.host = host
    this.port = port
    this.dataDirectory = broker.dataDirectory
    this.disk = location.disk
    this.#broker = broker
    this.#httpScheme = options.protocolOf('HTTP').endsWith('SSL') ? 'https' : 'http'
    this.#temporaryDirectory = location.temporaryDirectory
  }

  /**
   * Starts a broker. Resolves when clients can connect and the requested topics exist.
   *
   * Rejects if the port is in use, the data directory is locked or unusable, or a setting is invalid
   * (`OptionsError`). A failed start leaves no resources open.
   */
  static async start(options: EmbeddedBrokerOptions = {}): Promise<EmbeddedBroker> {
    if (PLATFORM_ERROR !== null) throw new Error(PLATFORM_ERROR)
    const { host = '127.0.0.1', port = 0, settings = {}, topics = [], logger = silentLogger } = options
    const location = await prepareDataLocation(options)
    try {
      const brokerOptions = BrokerOptions.from({
        'log.dirs': location.path,
        listeners: `PLAINTEXT://${formatHostAndPort({ host, port })}`,
        ...(location.isEphemeral ? EPHEMERAL_SETTINGS : {}),
        ...Object.fromEntries(Object.entries(settings).map(([name, value]) => [name, String(value)])),
      })
      const exposureError = insecureListenersError(brokerOptions, 'set listeners.remote=true')
      if (exposureError !== null) throw new OptionsError([exposureError])
      const broker = await Broker.start({
        options: brokerOptions,
        environment: systemEnvironment,
        logger,
        ...(location.disk === null ? {} : { fileSystem: location.disk as FileSystem }),
      })
      const embedded = new EmbeddedBroker(broker, location, brokerOptions)
      if (topics.length > 0) await embedded.#createTopicsOrClose(topics)
      return embedded
    } catch (error) {
      await removeTemporaryDirectory(location.temporaryDirectory)
      throw error
    }
  }

  /** The bootstrap address for Kafka clients, as `host:port`. */
  get bootstrap(): string {
    return formatHostAndPort(this)
  }

  /** The URL of the HTTP API, or null unless `http.listener` is set. Use `127.0.0.1:0` for a free port. */
  get httpUrl(): string | null {
    const address = this.#broker.http
    return address && `${this.#httpScheme}://${formatHostAndPort(address)}`
  }

  /** The `host:port` for Redis clients, or null unless `resp.listener` is set. Use `127.0.0.1:0` for a free port. */
  get redisAddress(): string | null {
    const address = this.#broker.resp
    return address && formatHostAndPort(address)
  }

  /**
   * The address that other brokers set as `peer.join` to join this broker's cluster. Null unless
   * `peer.listener` is set. Use `127.0.0.1:0` for a free port.
   */
  get peerAddress(): string | null {
    const address = this.#broker.peerAddress
    return address === null ? null : formatHostAndPort(address)
  }

  /** Creates topics. Rejects with a `KafkaError`, such as `TOPIC_ALREADY_EXISTS`. */
  async createTopics(...topics: readonly (string | TopicSpecification)[]): Promise<void> {
    const bootstrap = [{ host: this.host, port: this.port }]
    const cluster = await Cluster.open({ bootstrap, environment: systemEnvironment })
    try {
      for (const topic of topics)
        await createTopic(cluster, typeof topic === 'string' ? { name: topic } : topic)
    } finally {
      cluster.close()
    }
  }

  /**
   * Shuts down gracefully: finishes pending requests and writes, then releases ports, files and timers.
   * Deletes the data directory if it is temporary.
   */
  close(): Promise<void> {
    this.#poolTrimming.close()
    this.#closing ??= this.#broker.close().finally(() => removeTemporaryDirectory(this.#temporaryDirectory))
    return this.#closing
  }

  /** Closes the broker at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #createTopicsOrClose(topics: readonly (string | TopicSpecification)[]): Promise<void> {
    try {
      await this.createTopics(...topics)
    } catch (error) {
      await this.close()
      throw error
    }
  }
}

interface DataLocation {
  readonly path: string
  readonly disk: MemoryFileSystem | null
  readonly temporaryDirectory: string | null
  readonly isEphemeral: boolean
}

async function prepareDataLocation({
  dataDirectory = 'memory',
  disk,
}: EmbeddedBrokerOptions): Promise<DataLocation> {
  if (dataDirectory === 'memory') {
    const memory = disk ?? new MemoryFileSystem()
    return { path: MEMORY_PATH, disk: memory, temporaryDirectory: null, isEphemeral: true }
  }
  if (dataDirectory !== 'temporary')
    return { path: dataDirectory, disk: null, temporaryDirectory: null, isEphemeral: false }
  const path = await mkdtemp(join(tmpdir(), 'millrace-'))
  return { path, disk: null, temporaryDirectory: path, isEphemeral: true }
}

async function removeTemporaryDirectory(path: string | null): Promise<void> {
  if (path === null) return
  for (const each of [path, memberMarkerOf(path)]) await rm(each, { recursive: true, force: true })
}
