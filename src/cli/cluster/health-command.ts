import { sleep } from '../../base/timing.ts'
import {
  type ClusterHealth,
  checkClusterHealth,
  formatTimeZoneData,
  isHealthy,
  liveBrokerCount,
} from '../../kafka-client/admin/cluster-health.ts'
import { healthFindings } from '../../kafka-client/admin/health-findings.ts'
import { ClientError } from '../../kafka-client/client-error.ts'
import { placementsOf } from '../../kafka-client/reassignment/partition-placement.ts'
import { CliError, EXIT_FAILED, EXIT_OK, EXIT_UNREACHABLE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { openCluster } from '../common/connection/cli-session.ts'
import type { Io } from '../common/io/io.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { parseCount } from '../common/option-parsers.ts'
import { formatDuration, parseDurationOption } from '../common/time-arguments.ts'
import { OUTBOX_COLUMNS } from '../outbox/status-commands.ts'

const POLL_INTERVAL_MS = 250

/** The options of `cluster health`. */
interface HealthOptions {
  readonly wait?: string
  /** Minimum number of live brokers for the cluster to count as healthy. */
  readonly brokers?: number
}

/**
 * Implements `cluster health`: checks the cluster. With `--wait`, polls until the cluster is healthy or the
 * timeout expires.
 */
async function clusterHealthCheck(context: CommandContext, options: HealthOptions): Promise<number> {
  const { io, interruptSignal } = context
  const waitMs = parseDurationOption('--wait', options.wait) ?? 0
  const { environment } = io
  const brokersMin = options.brokers ?? 1
  const deadlineMs = environment.monotonicMs() + waitMs
  const interrupted = interruptSignal()
  try {
    for (;;) {
      const result = await fetchHealth(io)
      const isLastAttempt = interrupted.aborted || environment.monotonicMs() + POLL_INTERVAL_MS > deadlineMs
      if (isLastAttempt && result instanceof Error) throw result
      if (!(result instanceof Error) && (isLastAttempt || isHealthy(result, brokersMin)))
        return await printHealth(context, result, brokersMin)
      io.setStatus('waiting for the cluster')
      await sleep(environment, POLL_INTERVAL_MS)
    }
  } finally {
    io.setStatus('')
  }
}

/**
 * Fetches the cluster's health over a new connection. Connection and request errors are returned instead of
 * thrown.
 */
async function fetchHealth(io: Io): Promise<ClusterHealth | Error> {
  try {
    const cluster = await openCluster(io)
    try {
      return await checkClusterHealth(cluster, (await cluster.describeTopics(null)).flatMap(placementsOf))
    } finally {
      cluster.close()
    }
  } catch (error) {
    if (error instanceof ClientError) return error
    if (error instanceof CliError && error.exitCode === EXIT_UNREACHABLE) return error
    throw error
  }
}

async function printHealth(
  { io, json, output }: CommandContext,
  health: ClusterHealth,
  brokersMin: number,
): Promise<number> {
  const healthy = isHealthy(health, brokersMin)
  const { unfinalizedFeatures: pendingFeatures, ...details } = health
  if (json)
    await output.json(toSnakeCase({ healthy, findings: healthFindings(health), ...details, pendingFeatures }))
  else {
    const { brokers, topics, partitions, backup } = health
    const colour = healthy ? 32 : 31
    const status = healthy ? 'healthy' : 'unhealthy'
    const styledStatus = io.stdoutColour ? `\x1b[${colour}m${status}\x1b[39m` : status
    await io.out(`${styledStatus}: brokers ${brokers}, topics ${topics}, partitions ${partitions}\n`)
    if (backup?.ageMs != null)
      await io.out(`last backup: ${formatDuration(backup.ageMs)} ago, in ${backup.repository}\n`)
    for (const line of formatFindings(health, brokersMin)) await io.out(`${line}\n`)
    if (health.timeZoneData.length > 0)
      await io.out(`time zone data: ${formatTimeZoneData(health.timeZoneData)}\n`)
    if (health.outboxes?.length) await io.out(`\n${output.formatTable(health.outboxes, OUTBOX_COLUMNS)}`)
  }
  return healthy ? EXIT_OK : EXIT_FAILED
}

function formatFindings(health: ClusterHealth, brokersMin: number): string[] {
  const liveCount = liveBrokerCount(health)
  return [
    ...(liveCount < brokersMin ? [`expected at least ${brokersMin} live brokers, found ${liveCount}`] : []),
    ...healthFindings(health).flatMap(({ severity, blocking, message, nextStep }, index, all) => {
      const line = severity === 'warning' && !blocking ? `warning: ${message}` : message
      // Consecutive findings with the same advice show it once.
      return nextStep === all[index + 1]?.nextStep ? [line] : [line, `  ${nextStep}`]
    }),
  ]
}

/** Registers the `cluster health` command. */
export function addClusterHealthCommand(cluster: CliCommand): void {
  cluster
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
    .localAction(clusterHealthCheck)
    .details(
      'A cluster is healthy if it has a controller and a complete metadata quorum, every broker responds, ' +
        'reaches the others and can write to its disk, and every partition has a leader and all its ' +
        'replicas, caught up and free of known corruption. Hanging transactions and wrong clocks are failures. ' +
        'Reassignments that keep the replica count, maintenance and pending feature levels are only listed.',
      'A line that starts with "warning:" does not change the exit code. Warnings cover configs that differ between brokers, backups, outboxes and the production checklist.',
      'In scripts, use --wait before you restart the next broker. Use --brokers during startup, ' +
        'because the cluster only knows about brokers that have already joined.',
    )
    .examples('millrace cluster health', 'millrace cluster health --brokers 3 --wait 30s')
}
