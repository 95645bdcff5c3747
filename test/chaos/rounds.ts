import { ClusterLoad, type LoadReport } from '../crash/cluster-load.ts'
import { webhookSettings } from '../crash/webhooks/tried-webhooks.ts'
import { BrokerCluster } from '../support/broker-cluster.ts'
import { openCluster } from '../support/open-cluster.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { sleep } from '../support/turns.ts'
import type { Clocks } from './clocks/clocks.ts'
import { compareCopies } from './copies.ts'
import { chooseFaults } from './faults.ts'
import { KnownTroubles } from './known-troubles.ts'
import type { ChaosNetwork } from './namespaces.ts'
import type { Power } from './power/power.ts'
import { rackOf } from './restarts.ts'
import { TriedSystems } from './systems.ts'
import { describe, readReplica, replicasOf } from './workloads/replica-reader.ts'
import { eventually } from './workloads/workload.ts'
import { Workloads } from './workloads/workloads.ts'
import type { Fault } from './world.ts'

/** The plan of a run: how long, and where. */
interface ChaosPlan {
  readonly directory: string
  readonly network: ChaosNetwork
  readonly brokers: number
  /** Whether there is to be another round, after so many and so many milliseconds. */
  readonly goesOn: (rounds: number, passedMs: number) => boolean
  readonly seed: number
  readonly python: string | null
  /** The config of each broker, where they are secured. */
  readonly configOf: ((id: number) => string) | null
  /** The systems that clients use beside the topic; see SYSTEM_NAMES. */
  readonly systems: readonly string[]
  /** The entry of the program that brokers run, if it is not the one that is built. */
  readonly entry: string | null
  /** Only faults whose name has this. */
  readonly only: string
  /** Whether the workloads that delete keys, records and topics run. */
  readonly hasDeletions: boolean
  /** The share of faults, from 0 to 1, that last longer than every timeout. */
  readonly lastingShare: number
  /** Where it is there, all that happens is that it is cut. */
  readonly power: Power | null
  /** null: they stay right. */
  readonly clocks: Clocks | null
  readonly log: (line: string) => void
}

/** The gaps are those of each partition of each leader that was killed. */
interface ChaosReport extends LoadReport {
  readonly rounds: number
  /** How much clients of each system were told. */
  readonly answers: string
}

/** The topic that all clients work on. */
export const TOPIC = 'chaos'
const PARTITIONS = 6
const CLIENT_PORT = 9092
const PEER_PORT = 9192
const HTTP_PORT = 9644
const SETTINGS = {
  'log.segment.bytes': '1048576',
  'log.cleaner.backoff.ms': '1000',
  'log.retention.check.interval.ms': '1000',
  'log.scrub.interval.ms': '20000',
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'replica.lag.time.max.ms': '10000',
  'group.initial.rebalance.delay.ms': '0',
  'group.min.session.timeout.ms': '500',
}
/** Clients of the services log in, so that the runs cover authentication too. */
const HTTP_LOGIN = 'chaos:chaos'
const HTTP_SETTINGS = {
  // Long runs store more responses for idempotency keys than the default budget holds.
  'service.memory.bytes': String(4 * 1024 ** 3),
  'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT',
  'listener.name.http.plain.sasl.jaas.config': 'x required user_chaos="chaos";',
}
/** On a machine that others use up a start takes long. */
const READY_MS_MAX = 120_000
const LOAD_MS_MAX = 1500
const FAULT_MS_MAX = 5000
/** Longer than `broker.session.timeout.ms` (9 s), `replica.lag.time.max.ms` above and `delete.retention.ms`. */
const LASTING_FAULT_MS = 12_000
const REPAIR_MS_MAX = 90_000

/** Has one fault after the other happen to a cluster under load, and checks at the end that every promise was kept. */
export async function runChaos(plan: ChaosPlan): Promise<ChaosReport> {
  const { network, systems } = plan
  const hasSystems = systems.length > 0
  const hosts = Array.from({ length: plan.brokers }, (_, index) => ({
    host: network.hostOf(index + 1),
    port: CLIENT_PORT,
    peerPort: PEER_PORT,
    ...(hasSystems && { httpPort: HTTP_PORT }),
    runThere: network.runOn(index + 1),
    rack: rackOf(index + 1, plan.brokers),
  }))
  const crashes: ChaosReport['violations'][number][] = []
  const cluster = new BrokerCluster({
    directory: plan.directory,
    hosts,
    settings: {
      ...SETTINGS,
      ...(hasSystems && { ...HTTP_SETTINGS, ...webhookSettings(network.clientHost) }),
    },
    // It tells since when somebody leads a machine.
    ...(hasSystems && { logLevel: 'debug' }),
    configOf: plan.configOf,
    readyMs: READY_MS_MAX,
    onUnexpectedExit(id, log) {
      const violation = { rule: 'broker-crashed', detail: `broker ${id} exited: ${log.slice(-2_000)}` }
      plan.log(violation.detail)
      crashes.push(violation)
    },
    ...(plan.entry !== null && { entryOf: () => plan.entry! }),
    ...(plan.power !== null && { environmentOf: plan.power.environmentOf }),
    ...(plan.clocks !== null && { environmentOf: plan.clocks.environmentOf }),
  })
  const run = new ChaosRun(plan, cluster)
  try {
    await cluster.startAll()
    await run.start()
    await run.faults()
    const report = await run.end()
    return { ...report, violations: [...crashes, ...report.violations] }
  } catch (error) {
    for (const { rule, detail } of run.violations) plan.log(`${rule}: ${detail}`)
    throw error
  } finally {
    run.abandon()
    await cluster.killAll()
  }
}

class ChaosRun {
  readonly #plan: ChaosPlan
  readonly #cluster: BrokerCluster
  readonly #random: () => number
  readonly #load: ClusterLoad
  readonly #workloads = new Workloads()
  readonly #troubles: KnownTroubles
  readonly #startedMs = performance.now()
  #systems: TriedSystems | null = null
  #rounds = 0

  constructor(plan: ChaosPlan, cluster: BrokerCluster) {
    const { directory, python, brokers, clocks } = plan
    this.#plan = plan
    this.#cluster = cluster
    this.#random = seededRandom(plan.seed)
    this.#load = new ClusterLoad({ cluster, topic: TOPIC, partitions: PARTITIONS, directory, python })
    this.#troubles = new KnownTroubles(directory, brokers, clocks)
  }

  #log(line: string): void {
    this.#plan.log(`${((performance.now() - this.#startedMs) / 1000).toFixed(2).padStart(7)} ${line}`)
  }

  async start(): Promise<void> {
    const { network, directory, systems } = this.#plan
    this.#systems = await TriedSystems.start(systems, {
      bootstrap: this.#cluster.bootstrap,
      http: this.#cluster.ids.map((id) => `${HTTP_LOGIN}@${network.hostOf(id)}:${HTTP_PORT}`),
      clientHost: network.clientHost,
      directory,
      random: seededRandom(this.#plan.seed),
      troubles: this.#troubles,
    })
    await this.#load.start()
    if (this.#plan.hasDeletions)
      await this.#workloads.start(this.#cluster.bootstrap, seededRandom(this.#plan.seed))
    this.#log('all brokers are in sync')
  }

  /** Violations found before the end of the run. */
  get violations(): ChaosReport['violations'] {
    return this.#workloads.violations
  }

  abandon(): void {
    this.#workloads.close()
    this.#systems?.abandon()
  }

  async faults(): Promise<void> {
    const sinceMs = performance.now()
    while (this.#plan.goesOn(this.#rounds, performance.now() - sinceMs)) {
      await sleep(this.#random() * LOAD_MS_MAX)
      await this.#round(++this.#rounds)
    }
  }

  async #round(round: number): Promise<void> {
    const random = this.#random
    const leaders = await this.#load.leaders()
    const victim = leaders.get(Math.floor(random() * PARTITIONS))!
    const { network, only, power, clocks } = this.#plan
    const log = (line: string): void => this.#log(line)
    const inSync = (): Promise<void> => this.#load.inSync()
    const given = { cluster: this.#cluster, network, only, power, clocks }
    const verifyReplicas = (): Promise<void> => this.#verifyReplicas()
    const world = { ...given, random, log, inSync, verifyReplicas, topic: TOPIC }
    const faults = chooseFaults(world, victim > 0 ? victim : 1)
    const victims = faults.flatMap((fault) => fault.victims)
    const lost = [...leaders].filter(([, leader]) => victims.includes(leader)).map(([partition]) => partition)
    if (faults.length === 1 && faults[0]!.isKilledLeader) this.#load.gaps.watch(lost)
    const names = faults.map(({ name }) => name).join(' and ')
    this.#log(`${round}: ${names}; without their leader: ${lost.join(' ') || 'none'}`)
    for (const fault of faults) await this.#troubles.begin(fault)
    await this.#hold(round, faults)
    await Promise.all(faults.map((fault) => this.#troubles.end(fault)))
    this.#log(`${round}: over`)
    await this.#load.checkCommits()
    this.#log(`${round}: the offsets of the group are read`)
    const last = await this.#load.progress()
    await Promise.all([this.#systems!.progress(), this.#workloads.progress()])
    const gaps = [...this.#load.gaps.settle(performance.now())].map(
      ([partition, ms]) => `${partition}: ${ms.toFixed(0)}`,
    )
    const told = gaps.length > 0 ? `; ms without an acknowledged record: ${gaps.join(', ')}` : ''
    this.#log(`${round}: ${this.#load.acknowledged} records acknowledged; last was ${last}${told}`)
    if (this.#plan.systems.length > 0) this.#log(`${round}: answers: ${this.#systems!.answers}`)
  }

  /** Keeps the faults active. During a lasting fault that leaves a majority connected, clients must make progress. */
  async #hold(round: number, faults: readonly Fault[]): Promise<void> {
    const shortMs = this.#random() * FAULT_MS_MAX
    const isLasting = this.#random() < this.#plan.lastingShare || faults.some((fault) => fault.isLasting)
    await sleep(isLasting ? LASTING_FAULT_MS : shortMs)
    if (!isLasting || faults.length > 1 || faults[0]!.allowsProgress !== true) return
    this.#log(`${round}: waiting for progress during the fault`)
    await Promise.all([this.#load.progress(), this.#workloads.progress(), this.#systems!.progress()])
  }

  async #verifyReplicas(): Promise<void> {
    const client = await openCluster(this.#cluster.bootstrap)
    try {
      for (const replica of await replicasOf(client, TOPIC)) {
        const complaint = await eventually(async () => {
          const { records, endOffset } = await readReplica(client, replica)
          return records.length === endOffset ? null : `${describe(replica)} has a gap`
        }, REPAIR_MS_MAX)
        if (complaint !== null) throw new Error(`not repaired within ${REPAIR_MS_MAX} ms: ${complaint}`)
      }
    } finally {
      client.close()
    }
    await this.#workloads.verify()
    await this.#load.inSync()
  }

  async end(): Promise<ChaosReport> {
    const wrongReplicas = await this.#workloads.finish()
    // One after the other: a machine that others use up has enough to do.
    await this.#load.settle()
    await this.#systems!.settle()
    const report = await this.#load.end()
    const directories = this.#cluster.ids.map((id) => this.#cluster.dataDirectoryOf(id))
    const differences = await compareCopies(directories, TOPIC, PARTITIONS)
    const broken = await this.#systems!.judge()
    const violations = [...report.violations, ...wrongReplicas, ...differences, ...broken]
    return { ...report, rounds: this.#rounds, answers: this.#systems!.answers, violations }
  }
}
