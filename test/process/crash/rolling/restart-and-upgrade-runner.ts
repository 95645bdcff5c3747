import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { RELEASE_FEATURE } from '../../../../src/broker/metadata/features.ts'
import { defaultUpdateFeaturesRequest } from '../../../../src/protocol/generated/index.ts'
import { BrokerCluster, logFileIn } from '../../../support/brokers/broker-cluster.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { HTTP_LOGIN, HTTP_SETTINGS } from '../../chaos/chaos-runner.ts'
import { FaultRecorder } from '../../chaos/fault-recorder.ts'
import { RESP_PORT } from '../../chaos/keyspace/workload.ts'
import { ServiceWorkloads } from '../../chaos/service-workloads.ts'
import { ClusterLoad, type LoadReport } from '../cluster-load.ts'
import { ProduceGaps } from '../failover-time.ts'
import { toAnyBroker } from '../http-request.ts'
import type { Violation } from '../violations.ts'
import { webhookSettings } from '../webhooks/workload.ts'
import { FormatProbes } from './format-probes.ts'
import { NEXT_LEVEL } from './simulated-next-release.ts'

/** The options of a rolling restart or upgrade. Data and logs are stored in `directory`. */
export interface RollingPlan {
  readonly directory: string
  readonly brokers: number
  /** The number of rolling restarts. */
  readonly rounds: number
  readonly python: string | null
  /** The services to put under load too. See `SERVICE_NAMES`. Default: none. */
  readonly services?: readonly string[]
  /** The entry point of the release that the cluster starts with. Default: this build. */
  readonly release?: string | undefined
  readonly log: (line: string) => void
}

/** A load report that also has the longest produce gaps without restarts. */
export interface RollingReport extends LoadReport {
  readonly baselineGapsMs: readonly number[]
}

const TOPIC = 'rolling'
const PARTITIONS = 6
const ALL_PARTITIONS = Array.from({ length: PARTITIONS }, (_, partition) => partition)
/** How long produce gaps are measured without restarts, as a baseline. About as long as a restart takes. */
const BASELINE_MS = 3000
/** How long to wait for a broker to become ready, allowing for an overloaded host. */
const READY_MS = 180_000
const POLL_MS = 50
const LOCALHOST = '127.0.0.1'
/** Slows the clients of the services, so that two cores suffice for all of them. */
const SERVICE_PAUSE_MS = 200
const SETTINGS = {
  'log.segment.bytes': '1048576',
  'offsets.topic.num.partitions': '3',
  'group.initial.rebalance.delay.ms': '0',
  'group.min.session.timeout.ms': '500',
}

/** Performs `rounds` rolling restarts under load. */
export function runRollingRestarts(plan: RollingPlan): Promise<RollingReport> {
  return underLoad(plan, async (run) => {
    for (let round = 1; round <= plan.rounds; round++) {
      await run.measureBaseline()
      await run.restartAll(`round ${round} of ${plan.rounds}`)
    }
  })
}

/**
 * Upgrades a cluster under load, rolls back, upgrades again and finalises the feature level. A broker with
 * the old release must then fail to start. `next` is the entry point of the new release.
 */
export function runRollingUpgrade(plan: RollingPlan, next: string): Promise<RollingReport> {
  return underLoad(plan, async (run) => {
    const old = run.release
    const probes = run.createProbes(old, next)
    const probe = async (): Promise<void> => {
      await probes.write()
      await probes.check()
    }
    const rollTo = async (release: string, label: string): Promise<void> => {
      run.release = release
      await run.restartAll(label, probe)
      await probes.backUp(release)
    }
    await run.measureBaseline()
    await probe()
    await probes.backUp(old)
    await rollTo(next, 'upgrade')
    await rollTo(old, 'rollback')
    await rollTo(next, 'second upgrade')
    await probes.movePartition(next)
    await run.finalise(NEXT_LEVEL)
    probes.isFinalised = true
    await probe()
    await rollTo(next, 'restart at the finalised level')
    await probes.checkFinalisedBackups()
    plan.log('jobs, locks and backups have the new field only at the new level')
    await run.expectDowngradeRejected(old)
  })
}

/**
 * Runs `runRollingUpgrade` with a mutant release. Resolves to the first violation or error, or null if there is
 * none.
 */
export async function detectUpgradeBug(plan: RollingPlan, next: string): Promise<string | null> {
  const finding = runRollingUpgrade(plan, next).then(
    ({ violations: [first] }) => first && `${first.rule}: ${first.detail}`,
  )
  return (await finding.catch((error: unknown) => String(error))) ?? null
}

async function underLoad(
  plan: RollingPlan,
  scenario: (run: RollingRun) => Promise<void>,
): Promise<RollingReport> {
  const run = await RollingRun.start(plan)
  try {
    await scenario(run)
    return await run.end()
  } finally {
    await run.abandon()
  }
}

type Host = ConstructorParameters<typeof BrokerCluster>[0]['hosts'][number]

async function hostsOf({ brokers, services = [] }: RollingPlan): Promise<Host[]> {
  const ports = await freePorts(3 * brokers)
  return Array.from({ length: brokers }, (_, index) => ({
    host: LOCALHOST,
    port: ports[3 * index]!,
    peerPort: ports[3 * index + 1]!,
    httpPort: ports[3 * index + 2]!,
    // The Redis clients expect one port on all hosts, so each broker gets a loopback address of its own.
    ...(services.includes('keyspace') && {
      host: `127.${ports[0]! >> 8}.${ports[0]! & 255}.${index + 1}`,
      respPort: RESP_PORT,
    }),
  }))
}

class RollingRun {
  readonly cluster: BrokerCluster
  /** The entry point used for the next broker start. */
  release: string
  readonly #plan: RollingPlan
  /** The brokers' HTTP addresses, without and with the login. */
  readonly #httpAddresses: readonly string[]
  readonly #logins: readonly string[]
  readonly #load: ClusterLoad
  readonly #timeline: FaultRecorder
  #services: ServiceWorkloads | null = null
  readonly #violations: Violation[] = []
  /** The longest produce gap of each partition in each period without restarts. */
  readonly baselineGapsMs: number[] = []

  private constructor(plan: RollingPlan, hosts: readonly Host[]) {
    const { directory, python, brokers, services = [] } = plan
    this.#plan = plan
    this.#httpAddresses = hosts.map(({ host, httpPort }) => `${host}:${httpPort}`)
    this.#logins = this.#httpAddresses.map((address) => `${HTTP_LOGIN}@${address}`)
    this.release = plan.release ?? builtFile('bin/millrace.cjs')
    this.#timeline = new FaultRecorder(directory, brokers, null)
    this.cluster = new BrokerCluster({
      directory,
      hosts,
      settings: {
        ...SETTINGS,
        ...HTTP_SETTINGS,
        ...webhookSettings(LOCALHOST),
      },
      // The checkers of the services read the leader changes from the debug log.
      ...(services.length > 0 && { logLevel: 'debug' }),
      readyMs: READY_MS,
      entryOf: () => this.release,
    })
    const { cluster } = this
    this.#load = new ClusterLoad({
      cluster,
      topic: TOPIC,
      partitions: PARTITIONS,
      directory,
      python,
      recordsPerTick: PARTITIONS,
    })
  }

  static async start(plan: RollingPlan): Promise<RollingRun> {
    const run = new RollingRun(plan, await hostsOf(plan))
    await run.cluster.startAll()
    await run.#startClients().catch(async (error: unknown) => {
      await run.abandon()
      throw error
    })
    return run
  }

  async #startClients(): Promise<void> {
    const { directory, services = [] } = this.#plan
    const http = this.#logins
    this.#services = await ServiceWorkloads.start(services, {
      directory,
      http,
      send: toAnyBroker(http),
      bootstrap: this.cluster.bootstrap,
      clientHost: LOCALHOST,
      random: Math.random,
      timeline: this.#timeline,
      steadyPauseMs: SERVICE_PAUSE_MS,
    })
    await this.#load.start()
  }

  createProbes(old: string, next: string): FormatProbes {
    return new FormatProbes({
      directory: this.#plan.directory,
      send: toAnyBroker(this.#logins),
      bootstrap: this.cluster.bootstrap,
      url: `http://${this.#httpAddresses[0]}`,
      old,
      next,
    })
  }

  async abandon(): Promise<void> {
    this.#services?.abandon()
    await this.cluster.killAll()
  }

  /** Stops a broker gracefully, runs `whileStopped`, and starts it with `release`. Resolves when all clients progress. */
  async #restart(id: number, whileStopped = async () => {}): Promise<void> {
    const fault = {
      name: `restart of broker ${id}`,
      victims: [id],
      begin: async () => {
        const code = await this.cluster.stop(id)
        if (code !== 0) throw new Error(`broker ${id} exited with code ${code} on SIGTERM`)
        await whileStopped()
      },
      end: () => this.cluster.start(id),
    }
    await this.#timeline.begin(fault)
    await this.#timeline.end(fault)
    await this.#load.inSync()
    await Promise.all([this.#load.progress(), this.#services!.progress()])
  }

  /**
   * Restarts each broker gracefully and waits for all replicas to be in sync, as the operator docs advise.
   */
  async restartAll(label: string, afterEach = async () => {}): Promise<void> {
    const { gaps } = this.#load
    const longest: string[] = []
    for (const id of this.cluster.ids) {
      gaps.watch(ALL_PARTITIONS)
      await this.#restart(id)
      longest.push(Math.max(...gaps.settle(performance.now()).values()).toFixed(0))
      await afterEach()
    }
    await this.#load.checkCommits()
    const { acknowledged } = this.#load
    this.#plan.log(`${label}: ${acknowledged} records acknowledged; longest gap, ms: ${longest.join(' ')}`)
    if (this.#plan.services?.length) this.#plan.log(`  responses: ${this.#services!.responseSummary}`)
  }

  /** Records the longest produce gaps without restarts, which the host and the clients cause. */
  async measureBaseline(): Promise<void> {
    const gaps = new ProduceGaps()
    this.#load.extraGaps = gaps
    gaps.watch(ALL_PARTITIONS)
    await sleep(BASELINE_MS)
    this.#load.extraGaps = null
    this.baselineGapsMs.push(...gaps.settle(performance.now()).values())
  }

  /** Finalises a level, and waits until each broker has stored it in its data directory. */
  async finalise(level: number): Promise<void> {
    const client = await openCluster(this.cluster.bootstrap)
    try {
      const featureUpdates = [
        { feature: RELEASE_FEATURE, maxVersionLevel: level, allowDowngrade: false, upgradeType: 1 },
      ]
      const response = await client.sendToAny('UpdateFeatures', {
        ...defaultUpdateFeaturesRequest(),
        featureUpdates,
      })
      if (response.errorCode !== 0)
        throw new Error(`failed to finalise level ${level}: ${response.errorMessage}`)
      const files = this.cluster.ids.map((id) => join(this.cluster.dataDirectoryOf(id), 'feature-level'))
      for (const deadlineMs = performance.now() + READY_MS; !files.every(existsSync); await sleep(POLL_MS))
        if (performance.now() > deadlineMs) throw new Error(`a broker has not stored level ${level}`)
      this.#plan.log(`level ${level} is finalised`)
    } finally {
      client.close()
    }
  }

  /**
   * Starts a broker with a release that does not support the finalised level, and expects it to exit with an
   * explanation. Then restarts it with the current release.
   */
  async expectDowngradeRejected(release: string): Promise<void> {
    const [id = 1] = this.cluster.ids
    const current = this.release
    let outcome = 'the broker started'
    await this.#restart(id, async () => {
      this.release = release
      await this.cluster.start(id).then(
        () => this.cluster.stop(id),
        (error: unknown) => {
          outcome = String(error)
        },
      )
      this.release = current
    })
    this.#plan.log(
      `broker ${id} with the previous release: ${outcome.match(/the data directory is [^"\n]*/)?.[0] ?? outcome}`,
    )
    if (!/: run the release that last used this data directory.*No data was changed/.test(outcome))
      this.#violations.push({ rule: 'old-release-accepted', detail: outcome })
  }

  async end(): Promise<RollingReport> {
    // The consumer catches up sooner once the clients of the services have stopped.
    await Promise.all([this.#load.settle(), this.#services!.settle()])
    const report = await this.#load.end()
    const loggedErrors = this.cluster.ids.flatMap((id): Violation[] => {
      const lines = readFileSync(logFileIn(this.#plan.directory, id), 'utf8').split('\n')
      return lines
        .filter((line) => line.includes('"level":"error"'))
        .map((line) => ({ rule: 'error-logged', detail: `broker ${id}: ${line.slice(0, 500)}` }))
    })
    return {
      ...report,
      baselineGapsMs: this.baselineGapsMs,
      violations: [
        ...report.violations,
        ...(await this.#services!.check()),
        ...this.#violations,
        ...loggedErrors,
      ],
    }
  }
}
