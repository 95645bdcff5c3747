import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../test/support/free-ports.ts'
import { PeerLinks } from '../../test/support/peer-links.ts'
import { ClusterError, LocalBroker } from './local-broker.ts'
import { wordFor } from './word-for-broker.ts'

const BROKERS_MAX = 20
/** From the port for clients to that of the relay, which other brokers are told. */
const PEER_PORT_DISTANCE = BROKERS_MAX
/** From the port for clients to that for HTTP: 9092 and 9644, as of a single broker. */
const HTTP_PORT_DISTANCE = 552

/** The settings of a local cluster. */
interface LocalClusterOptions {
  /** Of the first broker for clients; the others have those that follow. 0: any free ones. */
  readonly port: number
  readonly directory: string
  /** Further words for `millrace start`, of every broker. */
  readonly words: readonly string[]
  /** Takes a line about what has happened by itself. */
  readonly tell: (line: string) => void
}

/** Some brokers on this machine that are one cluster, each a process, and the links between them. */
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

  /** Takes the ports of `count` brokers. Rejects where one is taken. */
  async open(count: number): Promise<void> {
    for (let node = 1; node <= count; node++) await this.#open(node)
  }

  /** Starts all brokers: first those that have data, since they may need each other, then the others join one by one. */
  async start(): Promise<void> {
    const isKnown = ({ node }: LocalBroker): boolean => existsSync(join(this.directory, `broker-${node}`))
    const known = this.brokers.filter(isKnown)
    const fresh = this.brokers.filter((broker) => !isKnown(broker))
    const launch = async (broker: LocalBroker): Promise<void> => {
      await this.launch(broker)
      this.#options.tell(`broker ${broker.node} is ready at 127.0.0.1:${broker.port}`)
    }
    await Promise.all(known.map(launch))
    for (const broker of fresh) await launch(broker)
  }

  /** Starts one more broker, which joins. */
  async add(): Promise<LocalBroker> {
    const broker = await this.#open(Math.max(0, ...this.#brokers.keys()) + 1)
    await this.launch(broker)
    return broker
  }

  /** Throws a ClusterError where there is none of that number. */
  broker(node: number): LocalBroker {
    const broker = this.#brokers.get(node)
    if (broker !== undefined) return broker
    throw new ClusterError(
      `broker ${node} does not exist (broker IDs in this cluster: ${[...this.#brokers.keys()].join(', ')})`,
    )
  }

  /** Starts the process of a broker that has none. */
  async launch(broker: LocalBroker): Promise<void> {
    const { node } = broker
    const [peerPort] = await freePorts(1)
    this.#links.lead(node, peerPort!)
    const words = ['--set', `node.id=${node}`]
    words.push('--set', `peer.advertised.listener=${this.#links.addressOf(node)}`)
    const others = this.brokers.filter((other) => other !== broker && other.pid !== null)
    if (others.length > 0)
      words.push('--set', `peer.join=${others.map((other) => this.#links.addressOf(other.node)).join(',')}`)
    await broker.start(peerPort!, words)
  }

  /** Stops all in order. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    await Promise.all(this.brokers.map((broker) => broker.stop()))
    await this.#links.close()
  }

  /** Ends all at once. */
  killAll(): void {
    for (const broker of this.brokers) if (broker.pid !== null) void broker.kill()
  }

  async #open(node: number): Promise<LocalBroker> {
    if (node > BROKERS_MAX) throw new ClusterError(`a local cluster can have at most ${BROKERS_MAX} brokers`)
    const { directory, tell } = this.#options
    const first = this.#options.port
    const [port, httpPort] =
      first === 0
        ? ((await freePorts(2)) as [number, number])
        : [first + node - 1, first + node - 1 + HTTP_PORT_DISTANCE]
    const peerPort = first === 0 ? 0 : port + PEER_PORT_DISTANCE
    await this.#links.open(node, peerPort).catch(({ message }: Error) => {
      const advice =
        "another cluster may be running: stop it with 'scripts/cluster quit', or choose other ports with --port"
      throw new ClusterError(`${message} (${advice})`)
    })
    const failed = ({ node, logFile }: LocalBroker, reason: string): void =>
      tell(`broker ${node} exited unexpectedly: ${reason} (see ${logFile})`)
    const words = this.#options.words.map((word) => wordFor(node, word))
    const broker = new LocalBroker({ node, directory, port, httpPort, words, failed })
    this.#brokers.set(node, broker)
    return broker
  }
}
