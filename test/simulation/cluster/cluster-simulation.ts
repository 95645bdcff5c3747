import { errorName } from '../../../src/protocol/error-codes.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { MemoryNetwork } from '../../support/fakes/memory-network.ts'
import { BrokerHost, type HostContext, type OutboundHttpHandler } from './broker-host.ts'
import { SimulatedClock, SimulatedProcess } from './clock.ts'
import { ClusterClient, type ReportedLeader } from './cluster-client.ts'
import { ensureTopic, unhealthyReason } from './cluster-state.ts'
import { EventLog } from './event-log.ts'
import { GROUP_SETTINGS } from './group-protocols/workload.ts'
import type { LeaderEvent, TriggeredFault } from './leader-events.ts'
import { PartitionHistory } from './partition-history.ts'
import type { Target } from './producers.ts'
import { RACKS, type Scenario } from './scenario.ts'
import { SimulatedBucket } from './tiered/simulated-bucket.ts'
import { Violation } from './violation.ts'

const TOPIC = 'data'
/** The default number of partitions per topic. */
export const PARTITIONS = 2
const DELAY_MS = 0.2
const JITTER_MS = 0.6
const START_MS_MAX = 60_000
const HEALTHY_MS_MAX = 60_000
const HEALTH_POLL_MS = 500
/** The timeout of a call to a service. */
const RESPONSE_MS_MAX = 8_000
/**
 * The lowest mean interval between a producer's records. Each run doubles it up to `PAUSE_DOUBLINGS` times.
 */
const PAUSE_MS_MIN = 500
const PAUSE_DOUBLINGS = 3

/** Settings for every broker. Short intervals make logs roll, truncate and reset within minutes. */
const OPTIONS = {
  ...GROUP_SETTINGS,
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '2',
  'group.initial.rebalance.delay.ms': '0',
  'log.roll.ms': '30000',
  'log.retention.check.interval.ms': '10000',
  'log.scrub.interval.ms': '15000',
  'log.index.interval.bytes': '256',
  'log.cleaner.backoff.ms': '1000',
  // With the default of 8, the few partitions of a simulated cluster would never wait for each other.
  'replica.copy.partitions.max': '1',
  // A leader with a wrong clock must accept records, and must get the chance to expire state too early.
  'log.message.timestamp.after.max.ms': '9000000000',
  'offsets.retention.check.interval.ms': '10000',
  'transaction.remove.expired.transaction.cleanup.interval.ms': '10000',
}

/** The broker settings and topic configs of a run with tiered topics. Each retention check closes a segment. */
const TIERED_OPTIONS = {
  'remote.storage.url': '/archive',
  'remote.delete.delay.ms': '4000',
  'log.retention.check.interval.ms': '2000',
}
const TIERED_TOPIC = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }

/** Settings that are drawn once per run. */
interface RunProfile {
  /** The index of the only broker whose disk may lose records. */
  readonly faultyDisk: number
  /** The index of the only broker that may start with a wrong clock. */
  readonly wrongClock: number
  /** The option that names the other brokers after an address change. */
  readonly peersOption: 'peer.join' | 'peer.initial.brokers'
  /** The mean interval between a client's operations. */
  readonly pauseMs: number
}

/** The interval at which an ongoing disruption is recorded. */
const DISRUPTION_INTERVAL_MS = 1_000

/** A cluster of real brokers and model clients on a simulated clock, network and disks. */
export class ClusterSimulation {
  readonly clock = new SimulatedClock()
  readonly events: EventLog
  readonly network: MemoryNetwork
  readonly hosts: BrokerHost[] = []
  readonly targets: Target[] = []
  readonly random: () => number
  readonly delayMs = DELAY_MS
  readonly admin: ClusterClient
  /** Null unless the topics are tiered. */
  readonly bucket: SimulatedBucket | null
  /** The brokers whose operator has given them another bucket. It applies from their next start. */
  readonly otherBuckets = new Map<BrokerHost, SimulatedBucket>()
  readonly #processes = new Map<string, SimulatedProcess>()
  readonly #hostContext: HostContext
  /** The machines that an operator started by mistake. They are not part of the cluster. */
  readonly #strays: BrokerHost[] = []
  #failure: Error | null = null
  #isFinished = false
  readonly scenario: Scenario
  /** The undo functions of faults that end on their own timer. `restore` calls those that remain. */
  readonly pendingUndos = new Set<() => void>()
  readonly profile: RunProfile
  /** The fault that waits for a leader event, or null if there is none. */
  triggeredFault: TriggeredFault | null = null
  hasLostDisk = false
  /** Whether random faults are in progress. A fault that takes effect late must check this. */
  isInjectingFaults = false
  addressChanges = 0
  /** Handles the outbound HTTP requests of brokers. */
  outboundHttp: OutboundHttpHandler = async () => ({ error: 'connection_refused' })
  /** Counts of rare events, for the coverage report. */
  readonly counts = new Map<string, number>()

  /** The times of injected faults and broker exits, with samples during ongoing disruptions. */
  readonly disruptionsMs: number[] = []
  hasClockJumped = false
  /** The times at which a leadership started, by partition. */
  readonly electedMs = new Map<string, number[]>()
  /** The times at which a leadership ended, by partition. */
  readonly deposedMs = new Map<string, number[]>()

  /** Creates a simulated cluster for `scenario`. `print` receives each line of the event log. */
  constructor(scenario: Scenario, print?: (line: string) => void) {
    const { seed, brokers, late, hosts, sites } = scenario
    this.scenario = scenario
    this.random = seededRandom(seed)
    this.events = new EventLog(this.clock, print)
    this.bucket = scenario.isTiered ? new SimulatedBucket(this) : null
    const networkProcess = new SimulatedProcess(this.clock, seed ^ 0x5bd1e995)
    this.network = new MemoryNetwork(networkProcess, {
      delayMs: DELAY_MS,
      jitterMs: JITTER_MS,
      environmentOf: (name) => this.#processOf(name),
    })
    const context = {
      clock: this.clock,
      network: this.network,
      events: this.events,
      random: this.random,
      optionsOf: (host: BrokerHost) => ({
        ...OPTIONS,
        ...(this.bucket && TIERED_OPTIONS),
        ...scenario.options,
        ...sites?.options[this.hosts.indexOf(host)],
        ...this.#peersOf(host),
      }),
      machineAt: (hostName: string) => this.#machineAt(hostName),
      hosts,
      outboundHttp: ((process, request) => this.outboundHttp(process, request)) satisfies OutboundHttpHandler,
      archiveStoreOf: (host: BrokerHost) => (this.otherBuckets.get(host) ?? this.bucket)?.storeOf(host),
      onExit: () => this.disruptionsMs.push(this.clock.nowMs),
      onError: (error: unknown) => this.fail(error),
    }
    this.#hostContext = context
    const racks = sites === undefined ? RACKS[brokers] : 'abcdef'
    for (let index = 0; index < brokers + late; index++)
      this.hosts.push(new BrokerHost(`b${index + 1}`, racks?.[index] ?? null, context))
    if (sites !== undefined)
      for (const from of this.hosts)
        for (const to of this.hosts) this.network.setDelay(from.name, to.name, sites.delayMs)
    this.admin = this.newClient('admin')
    this.profile = {
      faultyDisk: Math.floor(this.random() * brokers),
      wrongClock: Math.floor(this.random() * brokers),
      peersOption: this.random() < 0.5 ? 'peer.join' : 'peer.initial.brokers',
      pauseMs: PAUSE_MS_MIN * 2 ** (this.random() * PAUSE_DOUBLINGS),
    }
  }

  /** The option by which a broker finds the others, as an operator would set it for this start. */
  #peersOf(host: BrokerHost): Readonly<Record<string, string>> {
    const [founder] = this.hosts
    const others = this.hosts.filter((other) => other !== host)
    const hasLostDisk = host.nodeId !== null && !host.isMember
    if (others.length === 0) return {}
    if (this.addressChanges === 0 && !hasLostDisk)
      return host === founder ? {} : { 'peer.join': founder!.address }
    const option = host.isMember ? this.profile.peersOption : 'peer.join'
    return {
      [option]: (option === 'peer.join' ? others : this.hosts).map(({ address }) => address).join(','),
    }
  }

  /** Creates another machine with the broker ID and the last start command of `host`. */
  newStray({ nodeId, rack, lastOptions }: BrokerHost): BrokerHost {
    const optionsOf = () => ({ ...lastOptions, 'node.id': `${nodeId}` })
    const stray = new BrokerHost(`stray${this.#strays.length + 1}`, rack, { ...this.#hostContext, optionsOf })
    this.#strays.push(stray)
    return stray
  }

  #machineAt(hostName: string): string | undefined {
    return [...this.hosts, ...this.#strays].find((host) => host.hostName === hostName)?.name
  }

  /** Records a leader event, and injects the triggered fault if it waits for that event. */
  onLeaderEvent(event: LeaderEvent, nodeId: number, partition: string): void {
    const times = event === 'leads' ? this.electedMs : event === 'is deposed' ? this.deposedMs : null
    times?.set(partition, [...(times.get(partition) ?? []), this.clock.nowMs])
    const { triggeredFault } = this
    const host = this.hosts.find((one) => one.nodeId === nodeId)
    if (triggeredFault?.event === event && host !== undefined) triggeredFault.inject(host, partition)
  }

  /**
   * Adds `syncMs` to every sync until the returned function is called. This counts as a disruption, because
   * it delays the persistence of rate limit usage.
   */
  slowDisks(hosts: readonly BrokerHost[], syncMs: number): () => void {
    for (const host of hosts) host.slowSyncMs = syncMs
    const sinceMs = this.clock.nowMs
    return () => {
      for (const host of hosts) host.slowSyncMs = 0
      const endMs = this.clock.nowMs + syncMs
      for (let ms = sinceMs; ms < endMs; ms += DISRUPTION_INTERVAL_MS) this.disruptionsMs.push(ms)
    }
  }

  countEvent(description: string): void {
    this.counts.set(description, (this.counts.get(description) ?? 0) + 1)
  }

  #processOf(name: string): SimulatedProcess {
    const hasName = (host: BrokerHost) => host.name === name
    return (this.hosts.find(hasName) ?? this.#strays.find(hasName))?.process ?? this.#processes.get(name)!
  }

  /** The network names of all brokers and clients. */
  get names(): readonly string[] {
    return [...this.hosts.map(({ name }) => name), ...this.#processes.keys()]
  }

  get isFinished(): boolean {
    return this.#isFinished
  }

  /** Signals clients to stop after their current operation. */
  end(): void {
    this.#isFinished = true
  }

  /** Fails the run. Only the first error is retained. */
  fail(error: unknown): void {
    this.#failure ??= error instanceof Error ? error : new Error(String(error))
  }

  randomHosts(count: number): readonly BrokerHost[] {
    const left = [...this.hosts]
    const picked: BrokerHost[] = []
    while (picked.length < count && left.length > 0)
      picked.push(...left.splice(Math.floor(this.random() * left.length), 1))
    return picked
  }

  randomTarget(): Target {
    return this.targets[Math.floor(this.random() * this.targets.length)]!
  }

  /** Calls a random running, unpaused broker. Returns null if there is none or the call times out. */
  async callRandomBroker<Result>(request: (host: BrokerHost) => Promise<Result>): Promise<Result | null> {
    const available = this.hosts.filter(
      ({ state, process }) => state === 'running' && process.pausedUntilMs <= this.clock.nowMs,
    )
    const host = available[Math.floor(this.random() * available.length)]
    if (host === undefined) return null
    const timeout = this.admin.process.sleep(RESPONSE_MS_MAX).then(() => null)
    return await Promise.race([request(host), timeout])
  }

  /**
   * Creates a client. It bootstraps by machine name, which stands for a DNS name that follows address
   * changes.
   */
  newClient(name: string, bootstrap: readonly string[] = this.hosts.map((host) => host.name)): ClusterClient {
    const process = new SimulatedProcess(this.clock, Math.floor(this.random() * 2 ** 31))
    this.#processes.set(name, process)
    const { listen, connect } = this.network.at(name)
    const network = {
      listen,
      connect: (host: string, port: number, timeoutMs: number) =>
        connect(this.#machineAt(host) ?? host, port, timeoutMs),
    }
    const client = new ClusterClient(process, network, bootstrap, (leader) => this.#onLeaderReported(leader))
    if (this.bucket !== null) client.tieredConfigs = TIERED_TOPIC
    return client
  }

  #onLeaderReported({ topic, partition, leaderId, leaderEpoch }: ReportedLeader): void {
    const target = this.targets.find((one) => one.topic === topic && one.partition === partition)
    target?.history.leaderReported(leaderEpoch, leaderId)
  }

  /** Runs a background task. If it throws, the run fails. */
  spawn(work: Promise<void>): void {
    work.catch((error: unknown) => this.fail(error))
  }

  /** Advances simulated time. @throws the error that failed the run */
  async advance(ms: number): Promise<void> {
    await this.clock.run(this.clock.nowMs + ms, () => this.#failure !== null)
    if (this.#failure !== null) throw this.#failure
  }

  /** Advances time until `work` completes. @throws Violation if that takes longer than `msMax` */
  async within<T>(msMax: number, description: string | (() => string), work: Promise<T>): Promise<T> {
    let result: { readonly value: T } | null = null
    work.then(
      (value) => {
        result = { value }
      },
      (error: unknown) => this.fail(error),
    )
    const isDone = (): boolean => result !== null || this.#failure !== null
    await this.clock.run(this.clock.nowMs + msMax, isDone)
    if (this.#failure !== null) throw this.#failure
    const found = result as { readonly value: T } | null
    if (found === null)
      throw new Violation(
        `${typeof description === 'string' ? description : description()} takes longer than ${msMax / 1000} s`,
      )
    return found.value
  }

  /** Ends the faults that are still in effect, and starts all brokers. Clocks stay as they are. */
  restore(): void {
    this.events.add('cluster', 'is restored')
    this.triggeredFault = null
    this.bucket?.restore()
    for (const undo of this.pendingUndos) undo()
    this.pendingUndos.clear()
    for (const host of this.hosts) {
      if (host.state === 'stopping') host.kill()
      if (host.state === 'down') host.start()
      host.process.pausedUntilMs = 0
      host.repairDisk()
    }
  }

  /** Lets time pass until all brokers, which must have been started, are healthy. @throws Violation */
  async untilHealthy(): Promise<void> {
    const names = this.hosts.map(({ name }) => name)
    let reason: string | null = null
    const poll = async (): Promise<void> => {
      for (;;) {
        reason = await unhealthyReason(this.admin, names)
        if (reason === null) return
        await this.admin.process.sleep(HEALTH_POLL_MS)
      }
    }
    await this.within(HEALTHY_MS_MAX, () => `becoming healthy (${reason})`, poll())
  }

  /** Starts the brokers and creates the data topic. */
  async start(): Promise<void> {
    for (const host of this.hosts.slice(0, this.scenario.brokers)) host.start()
    // Replicas can only be spread over racks that the cluster already knows.
    if (this.hosts[0]!.rack !== null) await this.untilHealthy()
    await this.within(
      START_MS_MAX,
      'creating a topic',
      this.ensureTopic(this.admin, TOPIC, { 'segment.ms': this.random() < 0.5 ? '4000' : '20000' }),
    )
    for (let partition = 0; partition < PARTITIONS; partition++)
      this.targets.push({ topic: TOPIC, partition, history: new PartitionHistory(`${TOPIC}-${partition}`) })
  }

  /** Creates a topic, retrying until it exists. */
  async ensureTopic(
    admin: ClusterClient,
    name: string,
    configs: Readonly<Record<string, string>>,
    partitions = PARTITIONS,
  ): Promise<void> {
    const spec = { partitions, replicas: Math.min(3, this.scenario.brokers), configs }
    await ensureTopic(admin, name, spec, (errorCode) =>
      this.events.add('admin', `failed to create ${name}: ${errorName(errorCode)}`),
    )
  }
}
