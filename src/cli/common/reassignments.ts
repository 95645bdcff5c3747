import { isSameSet } from '../../base/collections.ts'
import { sleep } from '../../base/timing.ts'
import {
  fetchReassignmentProgress,
  listOngoingReassignments,
  type OngoingReassignment,
  reassign,
} from '../../kafka-client/reassignment/reassignments.ts'
import { clearReplicationThrottle } from '../../kafka-client/reassignment/replication-throttle.ts'
import {
  formatPartitions,
  isSamePartition,
  partitionKey,
  type TopicPartition,
  topicsOf,
} from '../../kafka-client/topic-partition.ts'
import { CliError, EXIT_OK } from './cli-error.ts'
import { type CliSession, printError } from './connection/cli-session.ts'
import { ignoreOutage } from './connection/ignore-outage.ts'
import type { Column } from './io/output.ts'
import { ProgressBar } from './io/progress-bar.ts'
import { listAllPartitions } from './names/resolve-partitions.ts'
import { parseDurationOption } from './time-arguments.ts'

/** The delay between two polls of a command that waits for the cluster. */
export const POLL_INTERVAL_MS = 500
/** Time allowed for a metadata change to reach all brokers. */
const METADATA_PROPAGATION_MS = 2000

/** A planned change of a partition's replica assignment from `before` to `replicas`. */
export interface PlannedReassignment extends TopicPartition {
  readonly before: readonly number[]
  readonly replicas: readonly number[]
  readonly hasLeader: boolean
}

/**
 * Parses the `--wait` option into milliseconds. Returns null if the option is absent.
 * @throws CliError if the value is not a duration
 */
export function parseWaitMs(wait: string | undefined): number | null {
  return parseDurationOption('--wait', wait)
}

/**
 * Starts partition reassignments and prints them. With `dryRun`, only prints them. Reports rejected
 * reassignments and returns the exit code.
 */
export async function startReassignments(
  { io, json, output, cluster }: CliSession,
  plans: readonly PlannedReassignment[],
  dryRun: boolean,
): Promise<number> {
  const results = dryRun || plans.length === 0 ? [] : await reassign(cluster, plans)
  const errors = results.flatMap(({ error }) => (error === null ? [] : [error]))
  const isRejected = (plan: TopicPartition): boolean =>
    results.some((entry) => entry.error !== null && isSamePartition(entry, plan))
  const accepted = errors.length === 0 ? plans : plans.filter((plan) => !isRejected(plan))
  await output.list(accepted, {
    toJson: ({ topic, partition, before, replicas }) => ({
      topic,
      partition,
      before,
      replicas,
      executed: !dryRun,
    }),
    columns: [
      ...PARTITION_COLUMNS,
      { title: 'BEFORE', value: (plan) => plan.before.join(',') },
      { title: 'AFTER', value: (plan) => plan.replicas.join(',') },
    ],
  })
  const exitCodes = errors.map((error) => printError(io, json, error))
  const leaderless = accepted.filter(({ hasLeader }) => !hasLeader)
  if (leaderless.length > 0)
    output.info(
      `these partitions have no leader, so their reassignment starts only after one is elected: ${formatPartitions(leaderless)}`,
    )
  return exitCodes[0] ?? EXIT_OK
}

/** Cancels the ongoing reassignments of `partitions`, or of all partitions if null. Returns the exit code. */
export async function cancelReassignments(
  { io, json, output, cluster }: CliSession,
  partitions: readonly TopicPartition[] | null,
): Promise<number> {
  const moves = filterReassignments(await listOngoingReassignments(cluster), partitions)
  const cancellations = moves.map((move) => ({ ...move, replicas: null }))
  const results = moves.length === 0 ? [] : await reassign(cluster, cancellations)
  let exitCode = EXIT_OK
  for (const { topic, partition, error } of results) {
    if (error !== null) exitCode = printError(io, json, error)
    else if (json) await output.json({ topic, partition, cancelled: true })
  }
  const cancelled = results.filter(({ error }) => error === null)
  output.info(
    cancelled.length === 0
      ? 'no reassignments in progress'
      : `cancelled the reassignment of ${formatPartitions(cancelled)}`,
  )
  return exitCode
}

/**
 * Waits until the reassignments of `partitions` (all if null) finish. The reassignments continue if the wait
 * ends early.
 * @throws CliError on timeout or interruption, or if the final assignment differs from `planned`
 */
export async function waitForReassignments(
  session: CliSession,
  partitions: readonly TopicPartition[] | null,
  waitMs: number,
  planned: readonly TargetAssignment[],
): Promise<number> {
  const { io, output, cluster } = session
  let lastActiveMs = io.environment.monotonicMs()
  await pollPartitions(session, 'moving', waitMs, async (mustStop) => {
    const moves = filterReassignments(await listOngoingReassignments(cluster), partitions)
    const remaining = moves.length > 0 ? moves : await findMismatches(session, planned)
    if (remaining.length === 0) return null
    if (moves.length > 0) lastActiveMs = io.environment.monotonicMs()
    else if (io.environment.monotonicMs() - lastActiveMs > METADATA_PROPAGATION_MS)
      throw new CliError(
        `the replicas of ${formatPartitions(remaining)} do not match the plan: the reassignment was cancelled or replaced by another one`,
      )
    if (mustStop())
      throw new CliError(
        `stopped waiting for the reassignment of ${formatPartitions(remaining)}, which continues in the background: run 'millrace partition move' to see progress, or add --cancel to cancel it`,
      )
    return { count: moves.length, moves }
  })
  output.info('reassignment complete')
  return EXIT_OK
}

/**
 * Calls `poll` until it returns null, and shows the progress of the `count` partitions that are left. `mustStop`
 * returns true after `waitMs` or an interrupt, and `poll` must then throw. Until then, an outage does not end the wait.
 */
export async function pollPartitions(
  { io, cluster }: CliSession,
  label: string,
  waitMs: number,
  poll: (mustStop: () => boolean) => Promise<{ count: number; moves: readonly OngoingReassignment[] } | null>,
): Promise<void> {
  const { environment } = io
  const deadlineMs = environment.monotonicMs() + waitMs
  const progress = new ProgressBar(io, label)
  let isStopped = false
  const unsubscribe = io.onInterrupt(() => {
    isStopped = true
  })
  const mustStop = () => isStopped || environment.monotonicMs() + POLL_INTERVAL_MS > deadlineMs
  try {
    for (let total = 0; ; await sleep(environment, POLL_INTERVAL_MS))
      try {
        const left = await poll(mustStop)
        if (left === null) return
        total = Math.max(total, left.count)
        const fractions =
          io.stderrColumns === null ? [] : await fetchReassignmentProgress(cluster, left.moves)
        const doneCount = total - left.count
        const copiedCount = fractions.reduce((sum, fraction) => sum + fraction, doneCount)
        progress.update(copiedCount, total, `${doneCount} of ${total} partitions`)
      } catch (error) {
        await ignoreOutage(io, !mustStop())(error)
      }
  } finally {
    unsubscribe()
    progress.clear()
  }
}

/**
 * Waits for a reassignment plan to finish, then removes its replication throttle, even if the plan was
 * cancelled. Unfinished reassignments keep the throttle.
 */
export async function waitForPlan(
  session: CliSession,
  plan: readonly TargetAssignment[],
  waitMs: number,
  isThrottled: boolean,
): Promise<number> {
  const { output, cluster } = session
  try {
    return plan.length === 0 ? EXIT_OK : await waitForReassignments(session, plan, waitMs, plan)
  } finally {
    if (isThrottled) {
      await clearReplicationThrottle(cluster, topicsOf(plan))
      if ((await listOngoingReassignments(cluster)).length > 0)
        output.info(
          "the replication throttle stays in place: when all reassignments have finished, remove it with 'millrace cluster rebalance --cancel'",
        )
    }
  }
}

type TargetAssignment = TopicPartition & { readonly replicas: readonly number[] }

/** Returns the planned partitions whose current replicas differ from the plan. Ignores deleted partitions. */
async function findMismatches(
  session: CliSession,
  planned: readonly TargetAssignment[],
): Promise<readonly TargetAssignment[]> {
  if (planned.length === 0) return planned
  const allPartitions = await listAllPartitions(session, true)
  const currentReplicas = new Map(
    allPartitions.map(({ topic, partition, replicas }) => [partitionKey(topic, partition), replicas]),
  )
  return planned.filter(
    ({ topic, partition, replicas }) =>
      !isSameSet(currentReplicas.get(partitionKey(topic, partition)) ?? replicas, replicas),
  )
}

/** Returns the reassignments that affect `partitions`, or all reassignments if `partitions` is null. */
export function filterReassignments(
  moves: readonly OngoingReassignment[],
  partitions: readonly TopicPartition[] | null,
): readonly OngoingReassignment[] {
  if (partitions === null) return moves
  return moves.filter((move) => partitions.some((entry) => isSamePartition(entry, move)))
}

/** The table columns that identify a partition. */
export const PARTITION_COLUMNS: readonly Column<TopicPartition>[] = [
  { title: 'TOPIC', name: true, value: (entry) => entry.topic },
  { title: 'PARTITION', numeric: true, value: (entry) => entry.partition },
]
