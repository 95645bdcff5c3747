import type { Command } from 'commander'
import { type BalanceMove, planBalance } from '../../src/broker/metadata/balance-plan.ts'
import { ClientError } from '../../src/client/client-error.ts'
import { electLeaders } from '../../src/client/replica-admin.ts'
import { throttle, unthrottle } from '../../src/client/replication-throttle.ts'
import { listTopics } from '../../src/client/topic-admin.ts'
import { balanceOf } from '../balance.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { parseByteRate } from '../parse.ts'
import { formatBytes } from '../progress.ts'
import { cancelMoves, carryOut, untilPlanDone, waitMsOf } from '../replica-moves.ts'
import type { Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'

/** The options of a command that carries out a plan. */
interface RebalanceOptions {
  readonly yes?: boolean
  readonly throttle?: number
  readonly wait?: string
  readonly cancel?: boolean
}

/** `cluster rebalance`: shows how brokers would have as much as others, and with `yes` does it. */
async function clusterRebalance(session: Session, options: RebalanceOptions): Promise<number> {
  const isDone = options.yes === true
  const waitMs = waitMsOf(options.wait)
  if (options.cancel === true) {
    if (isDone || waitMs !== null)
      throw new CliError('--cancel cannot be used with --yes or --wait', EXIT_USAGE)
    const topics = (await listTopics(session.cluster)).map(({ name }) => name)
    const exitCode = await cancelMoves(session, null)
    await unthrottle(session.cluster, topics)
    return exitCode
  }
  const { brokers, partitions } = await balanceOf(session)
  const plan = planBalance(brokers, partitions)
  if (plan.length === 0 && !session.json) session.io.note('the cluster is already balanced')
  const exitCode = await carryOutPlan(session, plan, isDone, options.throttle)
  if (exitCode !== EXIT_OK || !isDone) {
    if (!isDone && plan.length > 0 && !session.json)
      session.io.note('dry run: pass --yes to apply this plan and rebalance the cluster')
    return exitCode
  }
  return waitMs === null ? EXIT_OK : untilBalanced(session, plan, waitMs, options.throttle)
}

/** Shows a plan and what it costs, and carries it out where `isDone`. Resolves to the exit code. */
export async function carryOutPlan(
  session: Session,
  plan: readonly BalanceMove[],
  isDone: boolean,
  bytesPerSecond: number | undefined,
): Promise<number> {
  const copiedBytes = plan.reduce((sum, one) => sum + one.copiedBytes, 0)
  const copying = plan.filter(({ before, replicas }) => replicas.some((id) => !before.includes(id)))
  if (plan.length > 0 && !session.json)
    session.io.note(
      `partitions to reassign: ${copying.length} (${formatBytes(copiedBytes)} to copy); preferred leader changes only: ${plan.length - copying.length}`,
    )
  if (isDone && bytesPerSecond !== undefined && copying.length > 0)
    await throttle(session.cluster, copying, bytesPerSecond)
  const plans = plan.map((move) => ({ ...move, isLed: true }))
  const exitCode = await carryOut(session, plans, !isDone)
  if (exitCode !== EXIT_OK && bytesPerSecond !== undefined)
    await unthrottle(
      session.cluster,
      copying.map(({ topic }) => topic),
    )
  return exitCode
}

/** Waits for the partitions of a plan, has their preferred replicas lead, and takes the throttle back. */
export async function untilBalanced(
  session: Session,
  plan: readonly BalanceMove[],
  waitMs: number,
  bytesPerSecond: number | undefined,
): Promise<number> {
  const exitCode = await untilPlanDone(session, plan, waitMs, bytesPerSecond !== undefined)
  // Who does not lead by then will when the brokers look for it the next time.
  if (plan.length > 0)
    await electLeaders(session.cluster, plan, 'preferred').catch((error: unknown) => {
      if (!(error instanceof ClientError)) throw error
    })
  return exitCode
}

/** The `cluster rebalance` command. */
export function clusterRebalanceCommand(cluster: Command, wiring: Wiring): void {
  const rebalance = cluster
    .command('rebalance')
    .description('balance data, replicas and leaders across brokers (dry run without --yes)')
    .option('--yes', 'apply the rebalance plan')
    .option(
      '--throttle <rate>',
      'limit replication to this many bytes per second, such as 20MB; --wait removes the limit when done',
      parseByteRate,
    )
    .option('--wait <duration>', 'wait up to this long for the reassignment to finish, such as 1h')
    .option('--cancel', 'cancel all reassignments in the cluster and remove replication throttles')
    .action((options: RebalanceOptions) =>
      wiring.client(rebalance, (session) => clusterRebalance(session, options)),
    )
  wiring.details(
    rebalance,
    'The rebalance plan never reduces the number of racks that a partition spans. It skips brokers that are fenced, draining or in maintenance mode.',
  )
  wiring.example(rebalance, 'millrace cluster rebalance', 'millrace cluster rebalance --yes --wait 1h')
}
