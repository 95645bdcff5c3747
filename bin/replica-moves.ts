import { isSameSet } from '../src/broker/metadata/partition-image.ts'
import { partitionKey, type TopicPartition } from '../src/client/position.ts'
import { copiedParts, type Move, movesUnderWay, reassign } from '../src/client/reassignments.ts'
import { unthrottle } from '../src/client/replication-throttle.ts'
import { delay } from '../src/client/retry.ts'
import { CliError, EXIT_FAILED, EXIT_OK, EXIT_USAGE } from './exit-code.ts'
import { everyPartition, namesOf } from './named-partitions.ts'
import { Progress } from './progress.ts'
import { report, type Session } from './session.ts'
import { renderTable } from './table.ts'
import { parseDuration } from './time.ts'

const LOOK_MS = 500
/** The time in which all brokers have heard of what was decided. */
const HEARD_MS = 2000

/** A partition that is to have other replicas than before. */
export interface MovePlan extends TopicPartition {
  readonly before: readonly number[]
  readonly replicas: readonly number[]
  readonly isLed: boolean
}

/** The value of `--wait`, ms; null: nobody waits. Throws CliError. */
export function waitMsOf(wait: string | undefined): number | null {
  const waitMs = wait === undefined ? null : parseDuration(wait)
  if (wait !== undefined && waitMs === null)
    throw new CliError(`invalid --wait '${wait}': expected a duration such as 10m`, EXIT_USAGE)
  return waitMs
}

/** Has partitions moved as planned, or only shows it. Resolves to the exit code; what is refused is told. */
export async function carryOut(
  { io, json, cluster }: Session,
  plans: readonly MovePlan[],
  dryRun: boolean,
): Promise<number> {
  const decisions = dryRun || plans.length === 0 ? [] : await reassign(cluster, plans)
  const refused = decisions.flatMap(({ error }) => (error === null ? [] : [error]))
  const isRefused = ({ topic, partition }: MovePlan): boolean =>
    decisions.some((one) => one.error !== null && one.topic === topic && one.partition === partition)
  const done = refused.length === 0 ? plans : plans.filter((plan) => !isRefused(plan))
  if (json)
    for (const { topic, partition, before, replicas } of done)
      await io.out(`${JSON.stringify({ topic, partition, before, replicas, executed: !dryRun })}\n`)
  else if (done.length > 0) {
    const rows = done.map(({ topic, partition, before, replicas }) => [
      topic,
      partition,
      before.join(','),
      replicas.join(','),
    ])
    const heading = [...PARTITION_HEADING, { title: 'BEFORE' }, { title: 'AFTER' }]
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  const exitCodes = refused.map((error) => report(io, json, error))
  const stuck = done.filter(({ isLed }) => !isLed)
  if (stuck.length > 0 && !json)
    io.note(
      `these partitions have no leader, so their reassignment starts only after one is elected: ${namesOf(stuck)}`,
    )
  return exitCodes[0] ?? EXIT_OK
}

/** Takes back the moves of the named partitions, or all. */
export async function cancelMoves(
  session: Session,
  named: readonly TopicPartition[] | null,
): Promise<number> {
  const { io, json, cluster } = session
  const moves = among(await movesUnderWay(cluster), named)
  const decisions =
    moves.length === 0
      ? []
      : await reassign(
          cluster,
          moves.map((move) => ({ ...move, replicas: null })),
        )
  let exitCode = EXIT_OK
  for (const { topic, partition, error } of decisions) {
    if (error !== null) exitCode = report(io, json, error)
    else if (json) await io.out(`${JSON.stringify({ topic, partition, cancelled: true })}\n`)
  }
  const cancelled = decisions.filter(({ error }) => error === null)
  if (!json)
    io.note(
      cancelled.length === 0
        ? 'no reassignments in progress'
        : `cancelled the reassignment of ${namesOf(cancelled)}`,
    )
  return exitCode
}

/**
 * Waits until the named partitions, or all, are moved no more. The moves go on when the waiting ends before. Throws CliError then, and
 * where partitions are elsewhere than `planned` in the end.
 */
export async function untilMoved(
  session: Session,
  named: readonly TopicPartition[] | null,
  waitMs: number,
  planned: readonly Planned[],
): Promise<number> {
  const { io, json, cluster } = session
  const { environment } = io
  const endMs = environment.monotonicMs() + waitMs
  const progress = new Progress(io, 'moving')
  let isStopped = false
  const unsubscribe = io.onInterrupt(() => {
    isStopped = true
  })
  try {
    for (let total = 0, goingMs = environment.monotonicMs(); ; ) {
      const moves = among(await movesUnderWay(cluster), named)
      total = Math.max(total, moves.length)
      const left = moves.length > 0 ? moves : await elsewhere(session, planned)
      if (left.length === 0) {
        if (!json) io.note('reassignment complete')
        return EXIT_OK
      }
      if (moves.length > 0) goingMs = environment.monotonicMs()
      else if (environment.monotonicMs() - goingMs > HEARD_MS)
        throw new CliError(
          `the replicas of ${namesOf(left)} do not match the plan: the reassignment was cancelled or replaced by another one`,
          EXIT_FAILED,
        )
      if (isStopped || environment.monotonicMs() + LOOK_MS > endMs)
        throw new CliError(
          `stopped waiting for the reassignment of ${namesOf(left)}, which continues in the background: run 'millrace partition move' to see progress, or add --cancel to cancel it`,
          EXIT_FAILED,
        )
      const parts = io.statusColumns === null ? [] : await copiedParts(cluster, moves)
      const doneCount = total - moves.length
      const copiedCount = parts.reduce((sum, part) => sum + part, doneCount)
      progress.show(copiedCount, total, `${doneCount} of ${total} partitions`)
      await delay(environment, LOOK_MS)
    }
  } finally {
    unsubscribe()
    progress.end()
  }
}

/** Waits for a plan, then removes its throttle, also if the plan was cancelled. Reassignments that continue keep the throttle. */
export async function untilPlanDone(
  session: Session,
  plan: readonly Planned[],
  waitMs: number,
  isThrottled: boolean,
): Promise<number> {
  const { io, json, cluster } = session
  try {
    return plan.length === 0 ? EXIT_OK : await untilMoved(session, plan, waitMs, plan)
  } finally {
    if (isThrottled) {
      await unthrottle(
        cluster,
        plan.map(({ topic }) => topic),
      )
      if (!json && (await movesUnderWay(cluster)).length > 0)
        io.note(
          "the replication throttle stays in place: when all reassignments have finished, remove it with 'millrace cluster rebalance --cancel'",
        )
    }
  }
}

type Planned = TopicPartition & { readonly replicas: readonly number[] }

/** The partitions that are on other brokers than planned. One that is deleted is nowhere. */
async function elsewhere(session: Session, planned: readonly Planned[]): Promise<readonly Planned[]> {
  if (planned.length === 0) return planned
  const all = await everyPartition(session, true)
  const present = new Map(all.map(({ topic, index, replicas }) => [partitionKey(topic, index), replicas]))
  return planned.filter(
    ({ topic, partition, replicas }) =>
      !isSameSet(present.get(partitionKey(topic, partition)) ?? replicas, replicas),
  )
}

/** The moves of the named partitions, or all. */
export function among(moves: readonly Move[], named: readonly TopicPartition[] | null): readonly Move[] {
  if (named === null) return moves
  return moves.filter(({ topic, partition }) =>
    named.some((one) => one.topic === topic && one.partition === partition),
  )
}

/** The columns that say which partition a line is about. */
export const PARTITION_HEADING = [
  { title: 'TOPIC', name: true },
  { title: 'PARTITION', numeric: true },
]
