// Preloaded, because a lazy import would take real time.
import '../../../src/broker/startup/admin-backend.ts'
import type { Network } from '../../../src/base/network.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import { CLI_CLIENT_ID, type Link } from '../../../src/model/broker/link.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { MemoryNetwork } from '../../support/fakes/memory-network.ts'
import { MirrorControl } from '../../support/fixtures/mirror-control.ts'
import { BrokerHost, type HostedService } from '../cluster/broker-host.ts'
import { SimulatedClock, SimulatedProcess } from '../cluster/clock.ts'
import { ClusterClient } from '../cluster/cluster-client.ts'
import { unhealthyReason } from '../cluster/cluster-state.ts'
import { EventLog } from '../cluster/event-log.ts'
import { openSimulatedConnection } from '../cluster/simulated-connection.ts'
import { SimulatedBucket } from '../cluster/tiered/simulated-bucket.ts'
import { Violation } from '../cluster/violation.ts'

/** The one-way delay between the clusters. */
const DISTANCE_MS = 50
const STEP_MS_MAX = 180_000
const POLL_MS = 50

const OPTIONS = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'log.retention.check.interval.ms': '5000',
  'log.cleaner.backoff.ms': '1000',
}

const ARCHIVE_OPTIONS = { 'remote.storage.url': '/archive', 'log.segment.delete.delay.ms': '500' }

/** One of the two clusters. */
export class Region {
  readonly hosts: readonly BrokerHost[]
  readonly client: ClusterClient
  readonly control: MirrorControl
  /** The cluster's archive, or null for none. Set it before the brokers start. */
  bucket: SimulatedBucket | null = null

  constructor(hosts: readonly BrokerHost[], client: ClusterClient) {
    this.hosts = hosts
    this.client = client
    const anyBroker = () => hosts[Math.floor(client.process.random() * hosts.length)]!.broker
    this.control = new MirrorControl(anyBroker, () => client.process.sleep(POLL_MS), 200)
  }

  /** The replicas of a partition on the running brokers. */
  replicas(topic: string, index = 0): Partition[] {
    return this.hosts.flatMap(({ broker }) => broker?.mirrors.dependencies.registry.get(topic, index) ?? [])
  }

  leader(topic: string, index = 0): Partition | undefined {
    return this.replicas(topic, index).find(({ replica }) => replica.isReadyLeader)
  }

  async untilHealthy(): Promise<void> {
    const names = this.hosts.map(({ name }) => name)
    while (
      this.hosts.some(({ broker }) => broker === null) ||
      (await unhealthyReason(this.client, names)) !== null
    )
      await this.client.process.sleep(10 * POLL_MS)
  }

  /** Stores a link that reads `source`, which must be running. */
  linkTo({ hosts }: Region, fields: Partial<Link> = {}): Promise<void> {
    const bootstrap = hosts.map(({ hostName }) => `${hostName}:9092`)
    return this.control.putLink({ bootstrap, sourceClusterId: hosts[0]!.broker!.clusterId, ...fields })
  }
}

/** Two clusters of real brokers on one simulated clock and network, with a round trip of 100 ms between them. */
export class LinkSimulation {
  readonly clock = new SimulatedClock()
  readonly events: EventLog
  readonly network: MemoryNetwork
  readonly random: () => number
  readonly east: Region
  readonly west: Region
  /** Whether the buckets fail some requests. */
  isInjectingFaults = false
  readonly #hosts: BrokerHost[] = []
  readonly #clients = new Map<string, SimulatedProcess>()
  #failure: unknown = null

  constructor(
    seed: number,
    brokers: number,
    hosts: HostedService | null = null,
    print?: (line: string) => void,
  ) {
    this.random = seededRandom(seed)
    this.events = new EventLog(this.clock, print)
    this.network = new MemoryNetwork(new SimulatedProcess(this.clock, seed), {
      delayMs: 0.2,
      jitterMs: 0.6,
      environmentOf: (name) =>
        this.#hosts.find((host) => host.name === name)?.process ?? this.#clients.get(name)!,
    })
    const [east, west] = ['east', 'west'].map((name) => {
      const members: BrokerHost[] = []
      const context = {
        clock: this.clock,
        network: this.network,
        events: this.events,
        random: this.random,
        hosts,
        optionsOf: (host: BrokerHost) => ({
          ...OPTIONS,
          ...(region.bucket && ARCHIVE_OPTIONS),
          ...(host !== members[0] && { 'peer.join': members[0]!.address }),
        }),
        archiveStoreOf: (host: BrokerHost) => region.bucket?.storeOf(host),
        machineAt: (hostName: string) => this.#machineAt(hostName),
        outboundHttp: async () => ({ error: 'connection_refused' }) as const,
        onExit: () => {},
        onError: (error: unknown) => this.fail(error),
      }
      for (let id = 1; id <= brokers; id++) members.push(new BrokerHost(`${name}${id}`, null, context))
      this.#hosts.push(...members)
      const region: Region = new Region(members, this.newClient(members))
      return region
    })
    this.east = east!
    this.west = west!
    for (const { name } of this.east.hosts)
      for (const other of this.west.hosts) {
        this.network.setDelay(name, other.name, DISTANCE_MS)
        this.network.setDelay(other.name, name, DISTANCE_MS)
      }
  }

  /** Gives each cluster a bucket of its own. Call it before the brokers start. */
  addArchives(): void {
    const simulation = this
    for (const region of [this.east, this.west])
      region.bucket = new SimulatedBucket({
        random: this.random,
        events: this.events,
        admin: region.client,
        get isInjectingFaults() {
          return simulation.isInjectingFaults
        },
        countEvent() {},
      })
  }

  #machineAt(hostName: string): string | undefined {
    return this.#hosts.find((host) => host.hostName === hostName)?.name
  }

  /** Fails the run. Only the first error is retained. */
  fail(error: unknown): void {
    this.#failure ??= error
  }

  newClient(hosts: readonly BrokerHost[]): ClusterClient {
    const name = `client${this.#clients.size}`
    const process = new SimulatedProcess(this.clock, Math.floor(this.random() * 2 ** 31))
    this.#clients.set(name, process)
    return new ClusterClient(
      process,
      this.#networkOf(name),
      hosts.map((host) => host.name),
      () => {},
    )
  }

  #networkOf(client: string): Network {
    const { listen, connect } = this.network.at(client)
    return { listen, connect: (host, port, ms) => connect(this.#machineAt(host) ?? host, port, ms) }
  }

  /** Runs a command with the production Kafka client. */
  async withCluster<Result>(
    { hosts }: Region,
    command: (cluster: Cluster) => Promise<Result>,
  ): Promise<Result> {
    const cluster = await Cluster.open({
      bootstrap: hosts.map(({ hostName }) => ({ host: hostName, port: 9092 })),
      environment: this.east.client.process,
      clientId: CLI_CLIENT_ID,
      open: (options) => openSimulatedConnection(this.#networkOf('client0'), options),
    })
    return command(cluster).finally(() => cluster.close())
  }

  sleep(ms: number): Promise<void> {
    return this.east.client.process.sleep(ms)
  }

  /** Starts the brokers that are down, and waits until both clusters are healthy. */
  async startAll(): Promise<void> {
    for (const host of this.#hosts) if (host.state === 'down') host.start()
    await Promise.all([this.east.untilHealthy(), this.west.untilHealthy()])
  }

  /** Advances time until `work` completes. @throws the first error of a broker or of `work` */
  async run(work: () => Promise<unknown>, msMax = STEP_MS_MAX): Promise<void> {
    let isDone = false
    const onRejection = (error: unknown): void => this.fail(error)
    process.on('unhandledRejection', onRejection)
    work().then(() => {
      isDone = true
    }, onRejection)
    await this.clock
      .run(this.clock.nowMs + msMax, () => isDone || this.#failure !== null)
      .finally(() => process.off('unhandledRejection', onRejection))
    if (this.#failure !== null) throw this.#failure
    const statuses = [this.east, this.west].flatMap(({ control }) => control.lastStatus)
    if (!isDone) throw new Violation(`no progress; the last status was ${JSON.stringify(statuses)}`)
  }
}
