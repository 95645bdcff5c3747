import { readFileSync } from 'node:fs'
import { defaultUpdateFeaturesRequest } from '../../../src/protocol/generated/index.ts'
import { BrokerCluster, logFileIn } from '../../support/broker-cluster.ts'
import { freePorts } from '../../support/free-ports.ts'
import { openCluster } from '../../support/open-cluster.ts'
import { builtFile } from '../../support/package-root.ts'
import { sleep } from '../../support/turns.ts'
import { ClusterLoad, type LoadReport } from '../cluster-load.ts'
import { ProduceGaps } from '../produce-gaps.ts'
import type { Violation } from '../violations.ts'

/** The plan of a run, which keeps data and logs in `directory`. */
export interface RollingPlan {
  readonly directory: string
  readonly brokers: number
  /** How often all brokers are restarted, one after the other. */
  readonly rounds: number
  readonly python: string | null
  readonly log: (line: string) => void
}

/** The same as of any load, and the longest gaps in between, when nothing was restarted. */
export interface RollingReport extends LoadReport {
  readonly quietGapsMs: readonly number[]
}

const TOPIC = 'rolling'
const PARTITIONS = 6
const ALL = Array.from({ length: PARTITIONS }, (_, partition) => partition)
/** About as long as a restart takes. */
const QUIET_MS = 3000
/** On a machine that others keep busy, too. */
const READY_MS = 180_000
const FEATURE = 'millrace.version'
const SETTINGS = {
  'log.segment.bytes': '1048576',
  'offsets.topic.num.partitions': '3',
  'group.initial.rebalance.delay.ms': '0',
  'group.min.session.timeout.ms': '500',
  'features.auto.activation': 'false',
}

/** Restarts all brokers of a cluster under load, one after the other, again and again. */
export function runRestarts(plan: RollingPlan): Promise<RollingReport> {
  return underLoad(plan, async (run) => {
    for (let round = 1; round <= plan.rounds; round++)
      await run.restartAll(`round ${round} of ${plan.rounds}`)
  })
}

/**
 * Takes a cluster under load to the next release, back to this one, and there again for good; then a broker comes with this one once more,
 * and must be refused. `next`: the entry of the next release's program.
 */
export function runReleases(plan: RollingPlan, next: string): Promise<RollingReport> {
  return underLoad(plan, async (run) => {
    run.release = next
    await run.restartAll('to the next release')
    run.release = THIS_RELEASE
    await run.restartAll('back to this release')
    run.release = next
    await run.restartAll('to the next release again')
    await run.finalise(2)
    await run.restartAll('with its level in force')
    await run.refuse(THIS_RELEASE)
  })
}

/** Takes a cluster under load to a release that is faulty, and no further. Resolves to what is found of that; null: nothing. */
export async function findFault(plan: RollingPlan, next: string): Promise<string | null> {
  const act = async (run: RollingRun): Promise<void> => {
    run.release = next
    await run.restartAll('to a faulty release')
  }
  const told = underLoad(plan, act).then(
    ({ violations: [first] }) => first && `${first.rule}: ${first.detail}`,
  )
  return (await told.catch((error: unknown) => String(error))) ?? null
}

const THIS_RELEASE = builtFile('bin/millrace.cjs')

async function underLoad(plan: RollingPlan, act: (run: RollingRun) => Promise<void>): Promise<RollingReport> {
  const run = await RollingRun.start(plan)
  try {
    await act(run)
    return await run.end()
  } finally {
    await run.cluster.killAll()
  }
}

class RollingRun {
  readonly cluster: BrokerCluster
  /** The entry of the program that brokers are started from. */
  release = THIS_RELEASE
  readonly #plan: RollingPlan
  readonly #load: ClusterLoad
  readonly #violations: Violation[] = []
  /** The longest gap of each partition in each moment in which nothing was restarted. */
  readonly quietGapsMs: number[] = []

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

  /** Restarts each broker in good order, and waits each time until all are in sync, as operators are told to. */
  async restartAll(what: string): Promise<void> {
    const { gaps } = this.#load
    const longest: string[] = []
    const quiet = await this.#quietly()
    for (const id of this.cluster.ids) {
      gaps.watch(ALL)
      const code = await this.cluster.stop(id)
      if (code !== 0) throw new Error(`broker ${id} ended with ${code} when it was to stop`)
      await this.cluster.start(id)
      await this.#load.inSync()
      await this.#load.progress()
      longest.push(Math.max(...gaps.settle(performance.now()).values()).toFixed(0))
    }
    await this.#load.checkCommits()
    const { acknowledged } = this.#load
    this.#plan.log(
      `${what}: ${acknowledged} records acknowledged; longest gap, ms: ${longest.join(' ')}, without a restart ${quiet.toFixed(0)}`,
    )
  }

  /** The longest gap of a partition while nothing happens, ms: that much the machine and the clients take. */
  async #quietly(): Promise<number> {
    const gaps = new ProduceGaps()
    this.#load.watcher = gaps
    gaps.watch(ALL)
    await sleep(QUIET_MS)
    this.#load.watcher = null
    const found = [...gaps.settle(performance.now()).values()]
    this.quietGapsMs.push(...found)
    return Math.max(...found)
  }

  async finalise(level: number): Promise<void> {
    const client = await openCluster(this.cluster.bootstrap)
    try {
      const featureUpdates = [
        { feature: FEATURE, maxVersionLevel: level, allowDowngrade: false, upgradeType: 1 },
      ]
      const answer = await client.any('UpdateFeatures', { ...defaultUpdateFeaturesRequest(), featureUpdates })
      if (answer.errorCode !== 0) throw new Error(`level ${level} is not finalised: ${answer.errorMessage}`)
      this.#plan.log(`level ${level} is finalised`)
    } finally {
      client.close()
    }
  }

  /** Starts a broker from a release that lacks a level, which must end by itself and say why, and then from the right one again. */
  async refuse(release: string): Promise<void> {
    const [id = 1] = this.cluster.ids
    const right = this.release
    await this.cluster.stop(id)
    this.release = release
    const said = await this.cluster.start(id).then(
      () => 'it runs',
      (error: unknown) => String(error),
    )
    this.#plan.log(
      `broker ${id} with the release before: ${said.match(/the (?:cluster has|metadata log contains) [^"\n]*/)?.[0] ?? said}`,
    )
    if (!/: run the release that last used this data directory/.test(said))
      this.#violations.push({ rule: 'old-release-taken', detail: said })
    this.release = right
    await this.cluster.start(id)
    await this.#load.inSync()
    await this.#load.progress()
  }

  async end(): Promise<RollingReport> {
    const report = await this.#load.end()
    const faults = this.cluster.ids.flatMap((id): Violation[] => {
      const lines = readFileSync(logFileIn(this.#plan.directory, id), 'utf8').split('\n')
      return lines
        .filter((line) => line.includes('"level":"error"'))
        .map((line) => ({ rule: 'complaint', detail: `broker ${id}: ${line.slice(0, 500)}` }))
    })
    return {
      ...report,
      quietGapsMs: this.quietGapsMs,
      violations: [...report.violations, ...this.#violations, ...faults],
    }
  }
}
