import { ERROR_CODES, errorName } from '../../src/protocol/error-codes.ts'
import { MemoryNetwork } from '../support/memory-network.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { BrokerHost, type Outside } from './broker-host.ts'
import { SimulatedClock, SimulatedProcess } from './clock.ts'
import { ClusterClient, type ToldLeader } from './cluster-client.ts'
import { createTopic, healthProblem } from './cluster-state.ts'
import { EventLog } from './event-log.ts'
import type { Ambush, Moment } from './moments.ts'
import { PartitionHistory } from './partition-history.ts'
import type { Target } from './producers.ts'
import { RACKS, type Scenario } from './scenario.ts'
import { Violation } from './violation.ts'

const TOPIC = 'data'
/** Of each topic. */
export const PARTITIONS = 2
const DELAY_MS = 0.2
const JITTER_MS = 0.6
const START_MS_MAX = 60_000
const HEALTHY_MS_MAX = 60_000
const HEALTH_POLL_MS = 500
/** The longest that anybody waits for an answer of a system. */
const ANSWER_MS_MAX = 8_000
/** Between two records of a producer, on average: from world to world up to so many doublings longer. */
const PAUSE_MS_MIN = 500
const PAUSE_DOUBLINGS = 3

/** The settings of every broker: small logs, so that they roll, are cut and start anew within minutes. */
const OPTIONS = {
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

/** The differences from one world to the next that stay for its whole life. */
interface Habits {
  /** The index of the only broker whose disk may lose records. */
  readonly rottenDisk: number
  /** The index of the only broker that may start with a wrong clock. */
  readonly wrongClock: number
  /** The option that names the other brokers after an address change. */
  readonly peersOption: 'peer.join' | 'peer.initial.brokers'
  /** The mean time between two records of a client, and other things that clients do. */
  readonly pauseMs: number
}

/** The interval at which a trouble that lasts is noted again. */
const TROUBLE_MS = 1_000

/** Some machines with brokers, clients that use them, and what both are on: clock, network and disks, all simulated. */
export class World {
  readonly clock = new SimulatedClock()
  readonly events: EventLog
  readonly network: MemoryNetwork
  readonly hosts: BrokerHost[] = []
  readonly targets: Target[] = []
  readonly random: () => number
  readonly delayMs = DELAY_MS
  readonly admin: ClusterClient
  readonly #processes = new Map<string, SimulatedProcess>()
  #failure: Error | null = null
  #isOver = false
  readonly scenario: Scenario
  /** The ends of faults that choose their own time, which is at the latest when the world is mended. */
  readonly lingering = new Set<() => void>()
  readonly habits: Habits
  /** The fault that waits for its moment; null: none does. */
  ambush: Ambush | null = null
  hasLostDisk = false
  /** Whether random faults are in progress. A fault that takes effect late must check this. */
  isInjectingFaults = false
  addressChanges = 0
  /** Answers what brokers send to the outside. */
  outside: Outside = async () => ({ fault: 'connection_refused' })
  /** How often something was done to this world that is rare. */
  readonly counts = new Map<string, number>()

  /** The moments at which something was done to brokers, or one of them ended, and some of those at which that went on. */
  readonly troublesMs: number[] = []
  hasClockJumped = false
  /** The moments at which a partition came to be led, by its name. */
  readonly leadsMs = new Map<string, number[]>()
  /** The moments at which that ended. */
  readonly deposedMs = new Map<string, number[]>()

  /** `print` receives each line of the event log. */
  constructor(scenario: Scenario, print?: (line: string) => void) {
    const { seed, brokers, late, hosts } = scenario
    this.scenario = scenario
    this.random = seededRandom(seed)
    this.events = new EventLog(this.clock, print)
    const weather = new SimulatedProcess(this.clock, seed ^ 0x5bd1e995)
    this.network = new MemoryNetwork(weather, {
      delayMs: DELAY_MS,
      jitterMs: JITTER_MS,
      environmentOf: (name) => this.#processOf(name),
    })
    const setting = {
      clock: this.clock,
      network: this.network,
      events: this.events,
      random: this.random,
      optionsOf: (host: BrokerHost) => ({ ...OPTIONS, ...this.#peersOf(host) }),
      machineAt: (hostName: string) => this.#machineAt(hostName),
      hosts,
      outside: ((process, request) => this.outside(process, request)) satisfies Outside,
      ended: () => this.troublesMs.push(this.clock.nowMs),
      failed: (error: unknown) => this.fail(error),
    }
    for (let index = 0; index < brokers + late; index++)
      this.hosts.push(new BrokerHost(`b${index + 1}`, RACKS[brokers]?.[index] ?? null, setting))
    this.admin = this.newClient('admin')
    this.habits = {
      rottenDisk: Math.floor(this.random() * brokers),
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
    const option = host.isMember ? this.habits.peersOption : 'peer.join'
    return {
      [option]: (option === 'peer.join' ? others : this.hosts).map(({ address }) => address).join(','),
    }
  }

  #machineAt(hostName: string): string | undefined {
    return this.hosts.find((host) => host.hostName === hostName)?.name
  }

  /** The replica of `partition` on the broker `nodeId` has come to a moment for which somebody may wait. */
  came(moment: Moment, nodeId: number, partition: string): void {
    const noted = moment === 'leads' ? this.leadsMs : moment === 'is deposed' ? this.deposedMs : null
    noted?.set(partition, [...(noted.get(partition) ?? []), this.clock.nowMs])
    const { ambush } = this
    const host = this.hosts.find((one) => one.nodeId === nodeId)
    if (ambush?.moment === moment && host !== undefined) ambush.strike(host, partition)
  }

  /** Has every sync of these brokers take so much longer, until the returned function is called: what was used of a limit waits meanwhile. */
  slowDisks(hosts: readonly BrokerHost[], syncMs: number): () => void {
    for (const host of hosts) host.slowSyncMs = syncMs
    const sinceMs = this.clock.nowMs
    return () => {
      for (const host of hosts) host.slowSyncMs = 0
      const endMs = this.clock.nowMs + syncMs
      for (let ms = sinceMs; ms < endMs; ms += TROUBLE_MS) this.troublesMs.push(ms)
    }
  }

  counted(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  #processOf(name: string): SimulatedProcess {
    return this.hosts.find((host) => host.name === name)?.process ?? this.#processes.get(name)!
  }

  /** All that is on the network. */
  get names(): readonly string[] {
    return [...this.hosts.map(({ name }) => name), ...this.#processes.keys()]
  }

  get isOver(): boolean {
    return this.#isOver
  }

  /** Clients finish what they are at. */
  end(): void {
    this.#isOver = true
  }

  /** Something was seen that must not be: the world ends. */
  fail(error: unknown): void {
    this.#failure ??= error instanceof Error ? error : new Error(String(error))
  }

  someHosts(count: number): readonly BrokerHost[] {
    const left = [...this.hosts]
    const some: BrokerHost[] = []
    while (some.length < count && left.length > 0)
      some.push(...left.splice(Math.floor(this.random() * left.length), 1))
    return some
  }

  someTarget(): Target {
    return this.targets[Math.floor(this.random() * this.targets.length)]!
  }

  /** Asks one of the brokers that go on. null: there is none, or nothing was heard. */
  async askSome<Answer>(ask: (host: BrokerHost) => Promise<Answer>): Promise<Answer | null> {
    const there = this.hosts.filter(
      ({ state, process }) => state === 'running' && process.standsUntilMs <= this.clock.nowMs,
    )
    const host = there[Math.floor(this.random() * there.length)]
    if (host === undefined) return null
    const nothing = this.admin.process.sleep(ANSWER_MS_MAX).then(() => null)
    return await Promise.race([ask(host), nothing])
  }

  /** Creates a client. It bootstraps by machine name, which stands for a DNS name that follows address changes. */
  newClient(name: string, bootstrap: readonly string[] = this.hosts.map((host) => host.name)): ClusterClient {
    const process = new SimulatedProcess(this.clock, Math.floor(this.random() * 2 ** 31))
    this.#processes.set(name, process)
    const { listen, connect } = this.network.at(name)
    const network = {
      listen,
      connect: (host: string, port: number, timeoutMs: number) =>
        connect(this.#machineAt(host) ?? host, port, timeoutMs),
    }
    return new ClusterClient(process, network, bootstrap, (leader) => this.#told(leader))
  }

  #told({ topic, partition, leaderId, leaderEpoch }: ToldLeader): void {
    const target = this.targets.find((one) => one.topic === topic && one.partition === partition)
    target?.history.told(leaderEpoch, leaderId)
  }

  /** Begins what goes on beside everything else. What it throws ends the world. */
  begin(work: Promise<void>): void {
    work.catch((error: unknown) => this.fail(error))
  }

  /** Lets time pass. @throws what ended the world */
  async pass(ms: number): Promise<void> {
    await this.clock.run(this.clock.nowMs + ms, () => this.#failure !== null)
    if (this.#failure !== null) throw this.#failure
  }

  /** Lets time pass until `work` is done. @throws Violation where that takes longer than `msMax` */
  async within<T>(msMax: number, what: string | (() => string), work: Promise<T>): Promise<T> {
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
      throw new Violation(`${typeof what === 'string' ? what : what()} takes longer than ${msMax / 1000} s`)
    return found.value
  }

  /** Ends the faults that are still in effect, and starts all brokers. Clocks stay as they are. */
  restore(): void {
    this.events.add('world', 'is restored')
    this.ambush = null
    for (const undo of this.lingering) undo()
    this.lingering.clear()
    for (const host of this.hosts) {
      if (host.state === 'stopping') host.kill()
      if (host.state === 'down') host.start()
      host.process.standsUntilMs = 0
      host.mendDisk()
    }
  }

  /** Lets time pass until all brokers, which must have been started, are healthy. @throws Violation */
  async untilHealthy(): Promise<void> {
    const names = this.hosts.map(({ name }) => name)
    let problem: string | null = null
    const poll = async (): Promise<void> => {
      for (;;) {
        problem = await healthProblem(this.admin, names)
        if (problem === null) return
        await this.admin.process.sleep(HEALTH_POLL_MS)
      }
    }
    await this.within(HEALTHY_MS_MAX, () => `becoming healthy (${problem})`, poll())
  }

  /** Starts the brokers and makes the topic that clients use. */
  async start(): Promise<void> {
    for (const host of this.hosts.slice(0, this.scenario.brokers)) host.start()
    // Replicas can only be spread over racks that the cluster already knows.
    if (this.hosts[0]!.rack !== null) await this.untilHealthy()
    await this.within(
      START_MS_MAX,
      'making a topic',
      this.makeTopic(this.admin, TOPIC, { 'segment.ms': this.random() < 0.5 ? '4000' : '20000' }),
    )
    for (let partition = 0; partition < PARTITIONS; partition++)
      this.targets.push({ topic: TOPIC, partition, history: new PartitionHistory(`${TOPIC}-${partition}`) })
  }

  /** Makes a topic, however long that takes. */
  async makeTopic(
    admin: ClusterClient,
    name: string,
    configs: Readonly<Record<string, string>>,
    partitions = PARTITIONS,
  ): Promise<void> {
    const shape = { partitions, replicas: Math.min(3, this.scenario.brokers), configs }
    for (;;) {
      const errorCode = (await createTopic(admin, name, shape))?.errorCode
      if (errorCode === 0 || errorCode === ERROR_CODES.TOPIC_ALREADY_EXISTS) return
      if (errorCode !== undefined)
        this.events.add('admin', `failed to create ${name}: ${errorName(errorCode)}`)
      await admin.process.sleep(200)
    }
  }
}
