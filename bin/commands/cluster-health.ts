import type { Command } from 'commander'
import type { BrokerDuty } from '../../src/base/broker-duty.ts'
import { ClientError } from '../../src/client/client-error.ts'
import { type BadDisk, type ClusterHealth, clusterHealth } from '../../src/client/cluster-health.ts'
import type { TopicPartition } from '../../src/client/position.ts'
import { delay } from '../../src/client/retry.ts'
import { CliError, EXIT_FAILED, EXIT_OK, EXIT_UNREACHABLE, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { namesOf } from '../named-partitions.ts'
import { parseCount } from '../parse.ts'
import { openCluster, type SessionOptions } from '../session.ts'
import { parseDuration } from '../time.ts'
import type { Wiring } from '../wiring.ts'
import { jsonFeature, levelState } from './cluster-features.ts'

const AGAIN_MS = 250

/** The options of `cluster health`. */
interface HealthOptions extends SessionOptions {
  readonly wait?: string
  /** So many must be there. */
  readonly brokers?: number
}

/** `cluster health`: whether all is well; with `wait` it is asked again until it is, or the time is over. */
async function clusterHealthCheck(io: Io, json: boolean, options: HealthOptions): Promise<number> {
  const waitMs = options.wait === undefined ? 0 : parseDuration(options.wait)
  if (waitMs === null)
    throw new CliError(`invalid --wait '${options.wait}': expected a duration such as 30s`, EXIT_USAGE)
  const { environment } = io
  const brokersMin = options.brokers ?? 1
  const endMs = environment.monotonicMs() + waitMs
  let stopped = false
  const unsubscribe = io.onInterrupt(() => {
    stopped = true
  })
  try {
    for (;;) {
      const found = await look(io, options)
      const isLast = stopped || environment.monotonicMs() + AGAIN_MS > endMs
      if (isLast && found instanceof Error) throw found
      if (!(found instanceof Error) && (isLast || isHealthy(found, brokersMin)))
        return await tell(io, json, found, brokersMin)
      io.status('waiting for the cluster')
      await delay(environment, AGAIN_MS)
    }
  } finally {
    unsubscribe()
    io.status('')
  }
}

/** The error when nobody could be asked. */
async function look(io: Io, options: SessionOptions): Promise<ClusterHealth | Error> {
  try {
    const cluster = await openCluster(io, options.bootstrap)
    try {
      return await clusterHealth(cluster)
    } finally {
      cluster.close()
    }
  } catch (error) {
    if (error instanceof ClientError) return error
    if (error instanceof CliError && error.exitCode === EXIT_UNREACHABLE) return error
    throw error
  }
}

/** Whether the loss of any one broker would stop nothing that the replication factor promises. */
function isHealthy(health: ClusterHealth, brokersMin: number): boolean {
  const { hasController, unreachable, fenced, sameAddress, cutOff, disks } = health
  const { leaderless, offline, underReplicated } = health
  const faults = [unreachable, fenced, sameAddress, cutOff, disks, leaderless, offline, underReplicated]
  const isComplete = hasController && presentCount(health) >= brokersMin
  return isComplete && health.problems.length === 0 && faults.every((found) => found.length === 0)
}

function presentCount({ brokers, fenced, unreachable }: ClusterHealth): number {
  return brokers - fenced.length - unreachable.length
}

async function tell(io: Io, json: boolean, health: ClusterHealth, brokersMin: number): Promise<number> {
  const healthy = isHealthy(health, brokersMin)
  if (json) await io.out(`${JSON.stringify({ healthy, ...jsonHealth(health) })}\n`)
  else {
    const { brokers, topics, partitions } = health
    const colour = healthy ? 32 : 31
    const word = healthy ? 'healthy' : 'unhealthy'
    const said = io.colourOut ? `\x1b[${colour}m${word}\x1b[39m` : word
    await io.out(`${said}: brokers ${brokers}, topics ${topics}, partitions ${partitions}\n`)
    for (const line of findings(health, brokersMin)) await io.out(`${line}\n`)
  }
  return healthy ? EXIT_OK : EXIT_FAILED
}

function jsonHealth(health: ClusterHealth): object {
  const { cutOff, sameAddress, disks, duties, moving, openFeatures, ...rest } = health
  return {
    ...rest,
    isolated: cutOff,
    duplicateAddresses: sameAddress,
    disks: disks.map(({ brokerId, path, fault }) => ({ brokerId, path, state: fault })),
    brokerStates: duties.map(({ brokerId, duty }) => ({ brokerId, state: duty })),
    reassigning: moving,
    pendingFeatures: openFeatures.map(jsonFeature),
  }
}

function findings(health: ClusterHealth, brokersMin: number): string[] {
  const { hasController, unreachable, cutOff, disks, leaderless, offline, underReplicated } = health
  const present = presentCount(health)
  return [
    ...(present < brokersMin ? [`expected at least ${brokersMin} live brokers, found ${present}`] : []),
    ...(hasController ? [] : ['the cluster has no active controller']),
    ...unreachable.map((brokerId) => `broker ${brokerId} is not responding`),
    ...missingBrokers(health),
    ...cutOff.map(
      (brokerId) =>
        `broker ${brokerId} reports a different broker list than the majority: it may be isolated by a network partition`,
    ),
    ...disks.map(({ brokerId, path, fault }) => `broker ${brokerId} ${DISK_FAULTS[fault](path)}`),
    ...named('partitions without a leader', leaderless),
    ...named(
      'partitions with an offline replica (corrupt log or failed disk; check the broker log)',
      offline,
    ),
    ...named('under-replicated partitions', underReplicated),
    ...health.problems.map(({ brokerId, message }) => `broker ${brokerId}: ${message}`),
    ...underWay(health),
    ...health.openFeatures.map(
      (one) => `feature ${one.feature} is at level ${one.level}: ${levelState(one)}`,
    ),
  ]
}

/** A line for each thing that somebody wanted, and that is not done yet or not taken back. */
function underWay({ duties, moving }: ClusterHealth): string[] {
  return [
    ...duties.map(({ brokerId, duty }) => `broker ${brokerId} ${DUTIES[duty]}`),
    ...named('partitions being reassigned', moving),
  ]
}

const DUTIES: Readonly<Record<BrokerDuty, string>> = {
  maintenance: 'is in maintenance mode: other brokers take over as leaders',
  draining: 'is draining: its replicas move to other brokers',
  leaving: 'is being decommissioned: stop it once it has no replicas left',
}

/** A line for each broker that the others do not hear, or that cannot be where it says. */
function missingBrokers({ fenced, sameAddress }: ClusterHealth): string[] {
  const lines = fenced.map((brokerId) => {
    const others = sameAddress.find((ids) => ids.includes(brokerId)) ?? []
    const successor = others.find((id) => !fenced.includes(id))
    const forget = `then 'millrace broker unregister ${brokerId}'`
    return successor === undefined
      ? `broker ${brokerId} is fenced (no heartbeats): restart it. If it is permanently lost, run 'millrace partition move --from ${brokerId}', ${forget}`
      : `broker ${brokerId} is down, and broker ${successor} now uses its address: run 'millrace partition move --from ${brokerId} --to ${successor}', ${forget}`
  })
  const doubtful = sameAddress
    .map((ids) => ids.filter((id) => !fenced.includes(id)))
    .filter((ids) => ids.length > 1)
    .map(
      (ids) =>
        `brokers ${ids.join(' and ')} advertise the same address, so clients can reach only one of them`,
    )
  return [...lines, ...doubtful]
}

const DISK_FAULTS: Readonly<Record<BadDisk['fault'], (path: string) => string>> = {
  full: (path) =>
    `is out of disk space in ${path} and rejects writes: add space, delete topics, or lower their retention and restart the broker if that frees nothing within 20 seconds ('millrace cluster logdirs' shows the largest topics)`,
  failed: (path) => `cannot use its data directory ${path}: check the disk and the broker log`,
}

function named(what: string, partitions: readonly TopicPartition[]): string[] {
  return partitions.length === 0 ? [] : [`${what}: ${namesOf(partitions)}`]
}

/** The `cluster health` command. */
export function clusterHealthCommand(cluster: Command, wiring: Wiring): void {
  const health = cluster
    .command('health')
    .description('check brokers, disks and replication; exit with code 1 if unhealthy')
    .option(
      '--wait <duration>',
      'wait up to this long for the cluster to start and become healthy, such as 30s',
    )
    .option(
      '--brokers <count>',
      'minimum number of live brokers for the cluster to count as healthy',
      parseCount,
    )
    .action(() =>
      wiring.local(health, (io, json) =>
        clusterHealthCheck(io, json, health.optsWithGlobals<HealthOptions>()),
      ),
    )
  wiring.details(
    health,
    'A cluster is healthy if it has a controller and a complete metadata quorum, every broker responds, ' +
      'reaches the others and can write to its disk, and every partition has a leader and all its ' +
      'replicas, caught up and free of known corruption. Hanging transactions and wrong clocks are failures. ' +
      'Reassignments that keep the replica count, maintenance and pending feature levels are only listed.',
    'In scripts, use --wait before you restart the next broker. Use --brokers during startup, ' +
      'because the cluster only knows about brokers that have already joined.',
  )
  wiring.example(health, 'millrace cluster health', 'millrace cluster health --brokers 3 --wait 30s')
}
