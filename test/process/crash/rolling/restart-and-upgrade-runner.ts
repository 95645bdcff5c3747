import { readFileSync } from 'node:fs'
import { defaultUpdateFeaturesRequest } from '../../../../src/protocol/generated/index.ts'
import { BrokerCluster, logFileIn } from '../../../support/brokers/broker-cluster.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { builtFile } from '../../../support/runtime/package-root.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { ClusterLoad, type LoadReport } from '../cluster-load.ts'
import { ProduceGaps } from '../failover-time.ts'
import type { Violation } from '../violations.ts'

/** The options of a rolling restart or upgrade. Data and logs are stored in `directory`. */
export interface RollingPlan {
  readonly directory: string
  readonly brokers: number
  /** The number of rolling restarts. */
  readonly rounds: number
  readonly python: string | null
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
const FEATURE = 'millrace.version'
const SETTINGS = {
  'log.segment.bytes': '1048576',
  'offsets.topic.num.partitions': '3',
  'group.initial.rebalance.delay.ms': '0',
  'group.min.session.timeout.ms': '500',
  'features.auto.activation': 'false',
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
    await run.measureBaseline()
    run.release = next
    await run.restartAll('upgrade')
    run.release = THIS_RELEASE
    await run.restartAll('rollback')
    run.release = next
    await run.restartAll('second upgrade')
    await run.finalise(2)
    await run.restartAll('restart at the finalised level')
    await run.expectDowngradeRejected(THIS_RELEASE)
  })
}

/**
 * Upgrades a cluster under load to a mutant release. Resolves to the first violation or error, or null if
 * there is none.
 */
export async function detectUpgradeBug(plan: RollingPlan, next: string): Promise<string | null> {
  const scenario = async (run: RollingRun): Promise<void> => {
    run.release = next
    await run.restartAll('upgrade to a mutant release')
  }
  const finding = underLoad(plan, scenario).then(
    ({ violations: [first] }) => first && `${first.rule}: ${first.detail}`,
  )
  return (await finding.catch((error: unknown) => String(error))) ?? null
}

const THIS_RELEASE = builtFile('bin/millrace.cjs')

async function underLoad(
  plan: RollingPlan,
  scenario: (run: RollingRun) => Promise<void>,
): Promise<RollingReport> {
  const run = await RollingRun.start(plan)
  try {
    await scenario(run)
    return await run.end()
  } finally {
    await run.cluster.killAll()
  }
}

class RollingRun {
  readonly cluster: BrokerCluster
  /** The entry point used for the next broker start. */
  release = THIS_RELEASE
  readonly #plan: RollingPlan
  readonly #load: ClusterLoad
  readonly #violations: Violation[] = []
  /** The longest produce gap of each partition in each period without restarts. */
  readonly baselineGapsMs: number[] = []

  private constructor(plan: RollingPlan, ports: readonly number[]) {
    const { directory, python, brokers } = plan
    this.#plan = plan
    this.cluster = new BrokerCluster({
      directory,
      hosts: Array.from({ length: brokers }, (_, index) => ({
        host: '127.0.0.1',
        port: ports[2 * index]!,
        peerPort: ports[2 * index + 1]!,
      })),
      settings: SETTINGS,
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
    const run = new RollingRun(plan, await freePorts(2 * plan.brokers))
    await run.cluster.startAll()
    await run.#load.start().catch(async (error: unknown) => {
      await run.cluster.killAll()
      throw error
    })
    return run
  }

  /**
   * Restarts each broker gracefully and waits for all replicas to be in sync, as the operator docs advise.
   */
  async restartAll(label: string): Promise<void> {
    const { gaps } = this.#load
    const longest: string[] = []
    for (const id of this.cluster.ids) {
      gaps.watch(ALL_PARTITIONS)
      const code = await this.cluster.stop(id)
      if (code !== 0) throw new Error(`broker ${id} exited with code ${code} on SIGTERM`)
      await this.cluster.start(id)
      await this.#load.inSync()
      await this.#load.progress()
      longest.push(Math.max(...gaps.settle(performance.now()).values()).toFixed(0))
    }
    await this.#load.checkCommits()
    const { acknowledged } = this.#load
    this.#plan.log(`${label}: ${acknowledged} records acknowledged; longest gap, ms: ${longest.join(' ')}`)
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

  async finalise(level: number): Promise<void> {
    const client = await openCluster(this.cluster.bootstrap)
    try {
      const featureUpdates = [
        { feature: FEATURE, maxVersionLevel: level, allowDowngrade: false, upgradeType: 1 },
      ]
      const response = await client.sendToAny('UpdateFeatures', {
        ...defaultUpdateFeaturesRequest(),
        featureUpdates,
      })
      if (response.errorCode !== 0)
        throw new Error(`failed to finalise level ${level}: ${response.errorMessage}`)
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
    await this.cluster.stop(id)
    this.release = release
    const outcome = await this.cluster.start(id).then(
      () => 'the broker started',
      (error: unknown) => String(error),
    )
    this.#plan.log(
      `broker ${id} with the previous release: ${outcome.match(/the (?:cluster has|metadata log contains) [^"\n]*/)?.[0] ?? outcome}`,
    )
    if (!/: run the release that last used this data directory/.test(outcome))
      this.#violations.push({ rule: 'old-release-accepted', detail: outcome })
    this.release = current
    await this.cluster.start(id)
    await this.#load.inSync()
    await this.#load.progress()
  }

  async end(): Promise<RollingReport> {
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
      violations: [...report.violations, ...this.#violations, ...loggedErrors],
    }
  }
}
