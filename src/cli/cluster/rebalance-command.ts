import { electLeaders } from '../../kafka-client/admin/election-admin.ts'
import { listTopics } from '../../kafka-client/admin/topic-admin.ts'
import { ignoreClientError } from '../../kafka-client/client-error.ts'
import { fetchBalanceInput } from '../../kafka-client/reassignment/balance-input.ts'
import { listPlacements } from '../../kafka-client/reassignment/partition-placement.ts'
import {
  clearReplicationThrottle,
  setReplicationThrottle,
} from '../../kafka-client/reassignment/replication-throttle.ts'
import { topicsOf } from '../../kafka-client/topic-partition.ts'
import { planRebalance, type RebalanceMove } from '../../model/broker/rebalance-plan.ts'
import { EXIT_OK, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import { parseBytes } from '../common/option-parsers.ts'
import { cancelReassignments, parseWaitMs, startReassignments, waitForPlan } from '../common/reassignments.ts'

/** The options of `cluster rebalance`. */
interface RebalanceOptions {
  readonly yes?: boolean
  readonly throttle?: number
  readonly wait?: string
  readonly cancel?: boolean
}

/**
 * Implements `cluster rebalance`: prints a plan that evens out data, replicas and leaders across brokers.
 * `--yes` applies the plan.
 */
async function clusterRebalance(session: CliSession, options: RebalanceOptions): Promise<number> {
  const { output, cluster } = session
  const shouldApply = options.yes === true
  const waitMs = parseWaitMs(options.wait)
  if (options.cancel === true) {
    if (shouldApply || waitMs !== null) throw usageError('--cancel cannot be used with --yes or --wait')
    const topics = (await listTopics(cluster)).map(({ name }) => name)
    const exitCode = await cancelReassignments(session, null)
    await clearReplicationThrottle(cluster, topics)
    return exitCode
  }
  const { brokers, partitions } = await fetchBalanceInput(cluster, await listPlacements(cluster))
  const plan = planRebalance(brokers, partitions)
  if (plan.length === 0) output.info('the cluster is already balanced')
  const exitCode = await applyBalancePlan(session, plan, shouldApply, options.throttle)
  if (exitCode !== EXIT_OK || !shouldApply) {
    if (!shouldApply && plan.length > 0)
      output.info('dry run: pass --yes to apply this plan and rebalance the cluster')
    return exitCode
  }
  return waitMs === null ? EXIT_OK : waitForRebalance(session, plan, waitMs, options.throttle)
}

/**
 * Prints a rebalance plan and the amount of data it copies, and starts it if `shouldApply` is true. Returns
 * the exit code.
 */
export async function applyBalancePlan(
  session: CliSession,
  plan: readonly RebalanceMove[],
  shouldApply: boolean,
  bytesPerSecond: number | undefined,
): Promise<number> {
  const { output } = session
  const copiedBytes = plan.reduce((sum, move) => sum + move.copiedBytes, 0)
  const copying = plan.filter(({ before, replicas }) => replicas.some((id) => !before.includes(id)))
  if (plan.length > 0)
    output.info(
      `partitions to reassign: ${copying.length} (${formatBytes(copiedBytes)} to copy); preferred leader changes only: ${plan.length - copying.length}`,
    )
  if (shouldApply && bytesPerSecond !== undefined && copying.length > 0)
    await setReplicationThrottle(session.cluster, copying, bytesPerSecond)
  const plans = plan.map((move) => ({ ...move, hasLeader: true }))
  const exitCode = await startReassignments(session, plans, !shouldApply)
  if (exitCode !== EXIT_OK && bytesPerSecond !== undefined)
    await clearReplicationThrottle(session.cluster, topicsOf(copying))
  return exitCode
}

/**
 * Waits for a rebalance plan to finish, removes the replication throttle and elects the preferred leaders.
 */
export async function waitForRebalance(
  session: CliSession,
  plan: readonly RebalanceMove[],
  waitMs: number,
  bytesPerSecond: number | undefined,
): Promise<number> {
  const exitCode = await waitForPlan(session, plan, waitMs, bytesPerSecond !== undefined)
  // Ignore failed elections, because automatic leader rebalancing retries them later.
  if (plan.length > 0) await electLeaders(session.cluster, plan, 'preferred').catch(ignoreClientError)
  return exitCode
}

/** Registers the `cluster rebalance` command. */
export function addClusterRebalanceCommand(cluster: CliCommand): void {
  cluster
    .command('rebalance')
    .description('balance data, replicas and leaders across brokers (dry run without --yes)')
    .option('--yes', 'apply the rebalance plan')
    .option(
      '--throttle <rate>',
      'limit replication to this many bytes per second, such as 20MB; --wait removes the limit when done',
      parseBytes,
    )
    .option('--wait <duration>', 'wait up to this long for the reassignment to finish, such as 1h')
    .option('--cancel', 'cancel all reassignments in the cluster and remove replication throttles')
    .kafkaAction(clusterRebalance)
    .details(
      'The rebalance plan never reduces the number of racks that a partition spans, and never puts two of its replicas on one host. It skips brokers that are fenced, draining or in maintenance mode.',
    )
    .examples('millrace cluster rebalance', 'millrace cluster rebalance --yes --wait 1h')
}
