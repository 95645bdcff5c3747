import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { PeerLinks } from '../../test/support/brokers/peer-links.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { offsetListenerPort } from './listener-port.ts'
import { ClusterError, LocalBroker } from './local-broker.ts'

const BROKERS_MAX = 20
/** Offset from the Kafka port to the proxy port that is advertised to other brokers. */
const PEER_PORT_OFFSET = BROKERS_MAX
/** Offset from the Kafka port to the HTTP port, matching the defaults 9092 and 9644. */
const HTTP_PORT_OFFSET = 552

/** The settings of a local cluster. */
interface LocalClusterOptions {
  /** Kafka port of the first broker; the others use the next ports. 0 picks free ports. */
  readonly port: number
  readonly directory: string
  /** Additional `millrace start` arguments for every broker. */
  readonly extraArgs: readonly string[]
  /** Prints an asynchronous status message. */
  readonly log: (line: string) => void
}

/** A cluster of local broker processes, connected by proxies that can simulate network partitions. */
export class LocalCluster {
  readonly directory: string
  readonly #options: LocalClusterOptions
  readonly #brokers = new Map<number, LocalBroker>()
  readonly #links = new PeerLinks()
  #closing: Promise<void> | null = null

  constructor(options: LocalClusterOptions) {
    this.#options = options
    this.directory = options.directory
  }

  get brokers(): readonly LocalBroker[] {
    return [...this.#brokers.values()]
  }

  get links(): PeerLinks {
    return this.#links
  }

  /** The addresses for clients. */
  get bootstrap(): string {
    return this.brokers.map(({ port }) => `127.0.0.1:${port}`).join(',')
  }

  /** The addresses for HTTP. */
  get http(): string {
    return this.brokers.map(({ httpPort }) => `127.0.0.1:${httpPort}`).join(',')
  }

  /** Assigns ports to `count` brokers and opens their proxies. Rejects if a proxy port is in use. */
  async open(count: number): Promise<void> {
    for (let node = 1; node <= count; node++) await this.#open(node)
  }

  /**
   * Starts the brokers that have data together, because they may need a quorum. New brokers then join one at
   * a time.
   */
  async start(): Promise<void> {
    const hasData = ({ node }: LocalBroker): boolean => existsSync(join(this.directory, `broker-${node}`))
    const existing = this.brokers.filter(hasData)
    const fresh = this.brokers.filter((broker) => !hasData(broker))
    const launch = async (broker: LocalBroker): Promise<void> => {
      await this.launch(broker)
      this.#options.log(`broker ${broker.node} is ready at 127.0.0.1:${broker.port}`)
    }
    await Promise.all(existing.map(launch))
    for (const broker of fresh) await launch(broker)
  }

  /** Starts a new broker and joins it to the cluster. */
  async add(): Promise<LocalBroker> {
    const broker = await this.#open(Math.max(0, ...this.#brokers.keys()) + 1)
    await this.launch(broker)
    return broker
  }

  /** Restarts a broker with an empty data directory, as an operator does after a disk failure. */
  async replace(broker: LocalBroker): Promise<void> {
    const other = this.brokers.find((each) => each !== broker && each.state === 'running')
    if (other === undefined) throw new ClusterError('a replacement needs another running broker')
    await broker.stop()
    await other.runCli('broker', 'replace', String(broker.node))
    await rm(join(this.directory, `broker-${broker.node}`), { recursive: true, force: true })
    await this.launch(broker)
  }

  /** @throws ClusterError if no broker has this ID. */
  broker(node: number): LocalBroker {
    const broker = this.#brokers.get(node)
    if (broker !== undefined) return broker
    throw new ClusterError(
      `broker ${node} does not exist (broker IDs in this cluster: ${[...this.#brokers.keys()].join(', ')})`,
    )
  }

  /** Starts a broker that is not running. */
  async launch(broker: LocalBroker): Promise<void> {
    const { node } = broker
    const [peerPort] = await freePorts(1)
    this.#links.forward(node, peerPort!)
    const extraArgs = ['--set', `node.id=${node}`]
    extraArgs.push('--set', `peer.advertised.listener=${this.#links.addressOf(node)}`)
    const others = this.brokers.filter((other) => other !== broker && other.pid !== null)
    if (others.length > 0)
      extraArgs.push(
        '--set',
        `peer.join=${others.map((other) => this.#links.addressOf(other.node)).join(',')}`,
      )
    // Otherwise the peer.join of a later restart would count as an operator's request to replace the disk.
    else extraArgs.push('--peers', this.#links.addressOf(node))
    await broker.start(peerPort!, extraArgs)
  }

  /** Stops all brokers gracefully. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    await Promise.all(this.brokers.map((broker) => broker.stop()))
    await this.#links.close()
  }

  /** Sends SIGKILL to all brokers. */
  killAll(): void {
    for (const broker of this.brokers) if (broker.pid !== null) void broker.kill()
  }

  async #open(node: number): Promise<LocalBroker> {
    if (node > BROKERS_MAX) throw new ClusterError(`a local cluster can have at most ${BROKERS_MAX} brokers`)
    const { directory, log } = this.#options
    const first = this.#options.port
    const [port, httpPort] =
      first === 0
        ? ((await freePorts(2)) as [number, number])
        : [first + node - 1, first + node - 1 + HTTP_PORT_OFFSET]
    const peerPort = first === 0 ? 0 : port + PEER_PORT_OFFSET
    await this.#links.open(node, peerPort).catch(({ message }: Error) => {
      const advice =
        "another cluster may be running: stop it with 'scripts/cluster quit', or choose other ports with --port"
      throw new ClusterError(`${message} (${advice})`)
    })
    const onUnexpectedExit = ({ node, logFile }: LocalBroker, reason: string): void =>
      log(`broker ${node} exited unexpectedly: ${reason} (see ${logFile})`)
    const extraArgs = this.#options.extraArgs.map((arg) => offsetListenerPort(node, arg))
    const broker = new LocalBroker({ node, directory, port, httpPort, extraArgs, onUnexpectedExit })
    this.#brokers.set(node, broker)
    return broker
  }
}
