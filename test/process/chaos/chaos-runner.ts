import type { PasswordLogin } from '../../../src/kafka-client/connection/client-security.ts'
import { BrokerCluster } from '../../support/brokers/broker-cluster.ts'
import { clientSecurity } from '../../support/clients/client-security.ts'
import { openCluster } from '../../support/clients/connect-kafka-client.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { sleep } from '../../support/runtime/wait.ts'
import { ClusterLoad, type LoadReport } from '../crash/cluster-load.ts'
import { checkSocketUse, toAnyBroker } from '../crash/http-request.ts'
import { TIERED_TOPIC, type Tiering } from '../crash/tiered/tiering.ts'
import type { Violation } from '../crash/violations.ts'
import { webhookSettings } from '../crash/webhooks/workload.ts'
import type { Clocks } from './clocks/clock-skew-injector.ts'
import { compareReplicas } from './compare-replicas.ts'
import { FaultRecorder } from './fault-recorder.ts'
import type { Fault, FaultContext } from './fault-types.ts'
import { chooseFaults } from './faults.ts'
import { KEYSPACE_SETTINGS } from './keyspace/workload.ts'
import type { ChaosNetwork } from './linux-namespaces.ts'
import type { PowerFailures } from './power/power-loss-injector.ts'
import { rackOf } from './restart-faults.ts'
import { ServiceWorkloads } from './service-workloads.ts'
import { describe, readReplica, replicasOf } from './workloads/replica-reader.ts'
import { eventually } from './workloads/workload.ts'
import { Workloads } from './workloads/workloads.ts'

/** Turns a chaos run into a long one with a light load, whose resource usage is measured. */
export interface SteadyRun {
  /** Broker configs. They override all others. */
  readonly settings: Readonly<Record<string, string>>
  /** The configs of the tiered topics. */
  readonly topicConfigs: Readonly<Record<string, string>>
  /** See `ServiceWorkloadContext.steadyPauseMs`. */
  readonly pauseMs: number
  /** The time without faults before each fault. */
  readonly calmMs: number
  environmentOf(id: number): Readonly<Record<string, string>>
  chooseFault(context: FaultContext): Fault
  /** Called when the brokers are ready, before the clients start. */
  prepare(cluster: BrokerCluster): Promise<void>
  /** Called when all clients run. `http` has the address of each broker. */
  start(cluster: BrokerCluster, http: readonly string[]): Promise<void>
  /** Called after the last fault, while the clients still run. */
  finish(): Promise<readonly Violation[]>
}

interface ChaosPlan {
  readonly directory: string
  readonly network: ChaosNetwork
  readonly brokers: number
  /** Decides whether to run another round. */
  readonly shouldContinue: (rounds: number, elapsedMs: number) => boolean
  readonly seed: number
  readonly python: string | null
  /** Returns the security config of a broker. Null if the cluster is not secured. */
  readonly configOf: ((id: number) => string) | null
  /** The services to test in addition to the topic. See `SERVICE_NAMES`. */
  readonly services: readonly string[]
  /** The broker entry point, or null for the local build. */
  readonly entry: string | null
  /** Only faults whose name contains this text are injected. */
  readonly only: string
  /** Whether the workloads that delete keys, records and topics run. */
  readonly hasDeletions: boolean
  /** The share of faults, from 0 to 1, that last longer than every timeout. */
  readonly lastingShare: number
  /** Null unless the topics are tiered. */
  readonly tiering: Tiering | null
  /** The configs for encryption at rest, or null. */
  readonly encryption: Readonly<Record<string, string>> | null
  /** If set, every fault is a power failure. */
  readonly power: PowerFailures | null
  /** Null if clock faults are disabled. */
  readonly clocks: Clocks | null
  readonly steady?: SteadyRun
  readonly log: (line: string) => void
}

/** The result of a chaos run. `gapsMs` has one failover time for each partition whose leader was killed. */
interface ChaosReport extends LoadReport {
  readonly rounds: number
  /** The number of responses per service, as text. */
  readonly responseSummary: string
}

/** The topic of the main produce and consume workload. */
export const TOPIC = 'chaos'
const PARTITIONS = 6
const CLIENT_PORT = 9092
const PEER_PORT = 9192
const HTTP_PORT = 9644
export const SETTINGS = {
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
export const HTTP_LOGIN = 'chaos:chaos'
/** Long runs store more responses for idempotency keys than the default budget holds. */
const SERVICE_MEMORY = { 'service.memory.bytes': String(4 * 1024 ** 3) }
export const HTTP_SETTINGS = {
  ...SERVICE_MEMORY,
  'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT',
  'listener.name.http.plain.sasl.jaas.config': 'x required user_chaos="chaos";',
}
/** How long to wait for a broker to become ready. Startup is slow on an overloaded host. */
export const READY_MS_MAX = 120_000
const LOAD_MS_MAX = 1500
const FAULT_MS_MAX = 5000
/**
 * The duration of a fault that must outlast `broker.session.timeout.ms` (9 s), `replica.lag.time.max.ms` and
 * `delete.retention.ms`.
 */
export const LASTING_FAULT_MS = 12_000
const REPAIR_MS_MAX = 90_000

/** Injects a series of faults into a cluster under load, then checks all guarantees. */
export async function runChaos(plan: ChaosPlan): Promise<ChaosReport> {
  const { network, services } = plan
  const hasServices = services.length > 0
  const hasHttp = hasServices || plan.tiering !== null
  const hosts = Array.from({ length: plan.brokers }, (_, index) => ({
    host: network.hostOf(index + 1),
    port: CLIENT_PORT,
    peerPort: PEER_PORT,
    ...(hasHttp && { httpPort: HTTP_PORT }),
    commandPrefix: network.commandPrefix(index + 1),
    rack: rackOf(index + 1, plan.brokers),
  }))
  const crashes: ChaosReport['violations'][number][] = []
  const cluster = new BrokerCluster({
    directory: plan.directory,
    hosts,
    settings: {
      ...SETTINGS,
      ...(hasHttp && (plan.configOf === null ? HTTP_SETTINGS : SERVICE_MEMORY)),
      ...(hasHttp && webhookSettings(network.clientHost)),
      ...(services.includes('keyspace') && KEYSPACE_SETTINGS),
      ...plan.tiering?.settings,
      ...plan.encryption,
      ...plan.steady?.settings,
    },
    // The debug log shows when a broker became the leader of a state machine.
    ...(hasServices && { logLevel: 'debug' }),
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
    ...(plan.steady !== undefined && { environmentOf: plan.steady.environmentOf }),
  })
  const run = new ChaosRun(plan, cluster)
  try {
    await cluster.startAll()
    await run.start()
    await run.injectFaults()
    const report = await run.end()
    return { ...report, violations: [...crashes, ...report.violations, ...checkSocketUse()] }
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
  readonly #topicConfigs: Readonly<Record<string, string>>
  readonly #timeline: FaultRecorder
  readonly #startedMs = performance.now()
  #services: ServiceWorkloads | null = null
  #rounds = 0

  constructor(plan: ChaosPlan, cluster: BrokerCluster) {
    const { directory, python, brokers, clocks, steady } = plan
    this.#plan = plan
    this.#cluster = cluster
    this.#random = seededRandom(plan.seed)
    this.#topicConfigs = plan.tiering === null ? {} : (steady?.topicConfigs ?? TIERED_TOPIC)
    const topic = { topic: TOPIC, partitions: PARTITIONS, topicConfigs: this.#topicConfigs }
    const rate = steady && { tickMs: steady.pauseMs / 4, recordsPerTick: 3 }
    this.#load = new ClusterLoad({ cluster, ...topic, ...rate, directory, python })
    this.#timeline = new FaultRecorder(directory, brokers, clocks)
  }

  #log(line: string): void {
    this.#plan.log(`${((performance.now() - this.#startedMs) / 1000).toFixed(2).padStart(7)} ${line}`)
  }

  async start(): Promise<void> {
    const { network, directory, services, steady } = this.#plan
    await steady?.prepare(this.#cluster)
    const http = this.#cluster.ids.map((id) => this.#httpAddress(id))
    const random = seededRandom(this.#plan.seed)
    this.#services = await ServiceWorkloads.start(services, {
      bootstrap: this.#cluster.bootstrap,
      http,
      send: toAnyBroker(http, random),
      clientHost: network.clientHost,
      directory,
      random,
      timeline: this.#timeline,
      steadyPauseMs: steady?.pauseMs,
    })
    await this.#load.start()
    const pauseFactor = 1 + (steady?.pauseMs ?? 0) / 250
    if (this.#plan.hasDeletions)
      await this.#workloads.start(
        this.#cluster.bootstrap,
        seededRandom(this.#plan.seed),
        this.#topicConfigs,
        pauseFactor,
      )
    await steady?.start(this.#cluster, http)
    this.#log('all brokers are in sync')
  }

  #httpAddress(id: number): string {
    const address = `${this.#plan.network.hostOf(id)}:${HTTP_PORT}`
    if (this.#plan.configOf === null) return `${HTTP_LOGIN}@${address}`
    const { username, password } = clientSecurity().sasl as PasswordLogin
    return `https://${username}:${encodeURIComponent(password)}@${address}`
  }

  /** Violations found before the end of the run. */
  get violations(): ChaosReport['violations'] {
    return this.#workloads.violations
  }

  abandon(): void {
    this.#workloads.close()
    this.#services?.abandon()
  }

  async injectFaults(): Promise<void> {
    const sinceMs = performance.now()
    while (this.#plan.shouldContinue(this.#rounds, performance.now() - sinceMs)) {
      await sleep(this.#plan.steady?.calmMs ?? this.#random() * LOAD_MS_MAX)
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
    const shared = { cluster: this.#cluster, network, only, power, clocks }
    const verifyReplicas = (): Promise<void> => this.#verifyReplicas()
    const context = { ...shared, random, log, inSync, verifyReplicas, topic: TOPIC }
    const { steady } = this.#plan
    const faults = steady ? [steady.chooseFault(context)] : chooseFaults(context, victim > 0 ? victim : 1)
    const victims = faults.flatMap((fault) => fault.victims)
    const leaderless = [...leaders]
      .filter(([, leader]) => victims.includes(leader))
      .map(([partition]) => partition)
    if (faults.length === 1 && faults[0]!.measuresFailover) this.#load.gaps.watch(leaderless)
    const names = faults.map(({ name }) => name).join(' and ')
    this.#log(`${round}: ${names}; partitions that lose their leader: ${leaderless.join(' ') || 'none'}`)
    for (const fault of faults) await this.#timeline.begin(fault)
    await this.#hold(round, faults)
    await Promise.all(faults.map((fault) => this.#timeline.end(fault)))
    this.#log(`${round}: fault removed`)
    await this.#load.checkCommits()
    this.#log(`${round}: read the committed offsets`)
    const last = await this.#load.progress()
    await Promise.all([this.#services!.progress(), this.#workloads.progress()])
    const gaps = [...this.#load.gaps.settle(performance.now())].map(
      ([partition, ms]) => `${partition}: ${ms.toFixed(0)}`,
    )
    const gapSummary = gaps.length > 0 ? `; failover time in ms: ${gaps.join(', ')}` : ''
    this.#log(
      `${round}: ${this.#load.acknowledged} records acknowledged; last to recover: ${last}${gapSummary}`,
    )
    if (this.#plan.services.length > 0) this.#log(`${round}: responses: ${this.#services!.responseSummary}`)
  }

  /**
   * Keeps the faults active. During a lasting fault that leaves a majority connected, clients must make
   * progress.
   */
  async #hold(round: number, faults: readonly Fault[]): Promise<void> {
    const shortMs = this.#random() * FAULT_MS_MAX
    const isLasting = this.#random() < this.#plan.lastingShare || faults.some((fault) => fault.isLasting)
    await sleep(isLasting ? LASTING_FAULT_MS : shortMs)
    if (!isLasting || faults.length > 1 || faults[0]!.allowsProgress !== true) return
    this.#log(`${round}: waiting for progress during the fault`)
    await Promise.all([this.#load.progress(), this.#workloads.progress(), this.#services!.progress()])
  }

  async #verifyReplicas(): Promise<void> {
    const client = await openCluster(this.#cluster.bootstrap)
    try {
      // The replicas of a tiered topic keep no records that could need a repair.
      for (const replica of this.#plan.tiering === null ? await replicasOf(client, TOPIC) : []) {
        const failure = await eventually(async () => {
          const { records, endOffset } = await readReplica(client, replica)
          return records.length === endOffset ? null : `${describe(replica)} has a gap`
        }, REPAIR_MS_MAX)
        if (failure !== null) throw new Error(`not repaired within ${REPAIR_MS_MAX} ms: ${failure}`)
      }
    } finally {
      client.close()
    }
    await this.#workloads.verify()
    await this.#load.inSync()
  }

  async end(): Promise<ChaosReport> {
    const steadyViolations = (await this.#plan.steady?.finish()) ?? []
    const replicaViolations = await this.#workloads.finish()
    // Settle sequentially to limit the load on a busy host.
    await this.#load.settle()
    await this.#services!.settle()
    const { tiering } = this.#plan
    await tiering?.check(this.#httpAddress(1))
    const report = await this.#load.end()
    const directories = this.#cluster.ids.map((id) => this.#cluster.dataDirectoryOf(id))
    const keyFile = this.#plan.encryption?.['log.encryption.key.file']
    // The replicas of a tiered topic have no records left, and the check of the archive replaces their comparison.
    const differences =
      tiering?.violations ?? (await compareReplicas(directories, TOPIC, PARTITIONS, keyFile))
    const serviceViolations = await this.#services!.check()
    const violations = [
      ...report.violations,
      ...replicaViolations,
      ...differences,
      ...serviceViolations,
      ...steadyViolations,
    ]
    return { ...report, rounds: this.#rounds, responseSummary: this.#services!.responseSummary, violations }
  }
}
