import type { Command } from 'commander'
import { ReplicaPlacement } from '../../src/broker/metadata/replica-placement.ts'
import { type BrokerDescription, brokersOf } from '../../src/client/cluster-admin.ts'
import type { TopicPartition } from '../../src/client/position.ts'
import { copiedParts, type Move, movesUnderWay } from '../../src/client/reassignments.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { everyPartition, type PartitionOf, partitionsOf, wantedReplicas } from '../named-partitions.ts'
import { collectWholes, parseWhole } from '../parse.ts'
import {
  among,
  cancelMoves,
  carryOut,
  type MovePlan,
  PARTITION_HEADING,
  untilMoved,
  waitMsOf,
} from '../replica-moves.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

/** The options of `partition move`. */
interface MoveOptions {
  readonly to?: readonly number[]
  readonly from?: number
  readonly cancel?: boolean
  readonly dryRun?: boolean
  readonly wait?: string
}

/** `partition move`: gives partitions other replicas, takes that back, or shows how far it is. */
async function partitionMove(
  session: Session,
  words: readonly string[],
  options: MoveOptions,
): Promise<number> {
  const { to, from, cancel, wait } = options
  const waitMs = waitMsOf(wait)
  const isChange = to !== undefined || from !== undefined
  if (cancel === true && isChange) throw new CliError('--cancel goes without --to and --from', EXIT_USAGE)
  if (words.length === 0 && to !== undefined && from === undefined)
    throw new CliError('say which partitions: TOPIC or TOPIC:PARTITION, such as orders:0', EXIT_USAGE)
  const named =
    words.length === 0 ? null : (await Promise.all(words.map((word) => partitionsOf(session, word)))).flat()
  const places = named?.map(({ topic, index }) => ({ topic, partition: index })) ?? null
  if (cancel === true) return cancelMoves(session, places)
  const planned = isChange ? await plansFor(session, named, options) : []
  const exitCode = isChange ? await changeReplicas(session, planned, options) : EXIT_OK
  if (exitCode !== EXIT_OK || options.dryRun === true) return exitCode
  if (waitMs !== null) return untilMoved(session, places, waitMs, planned)
  return isChange ? EXIT_OK : showMoves(session, places)
}

async function changeReplicas(
  session: Session,
  planned: readonly MovePlan[],
  options: MoveOptions,
): Promise<number> {
  const plans = planned.filter(({ before, replicas }) => before.join() !== replicas.join())
  const exitCode = await carryOut(session, plans, options.dryRun === true)
  if (plans.length === 0 && !session.json)
    session.io.note('all replicas are, or are on their way, where they should be')
  return exitCode
}

async function plansFor(
  session: Session,
  named: readonly PartitionOf[] | null,
  { to, from }: MoveOptions,
): Promise<MovePlan[]> {
  const moves = await movesUnderWay(session.cluster)
  if (from !== undefined) return plansFrom(session, named, moves, from, to)
  return (named ?? []).map((one) => {
    const replicas = named?.length === 1 ? to! : turned(to!, one.index)
    return planOf(one, wantedReplicas(one, moves), replicas)
  })
}

function planOf(
  { topic, index: partition, leaderId }: PartitionOf,
  before: readonly number[],
  replicas: readonly number[],
): MovePlan {
  return { topic, partition, before, replicas, isLed: leaderId >= 0 }
}

/** The plans that take the replicas of one broker to others: to those of `to`, or to all that are heard, so that each has as many. */
async function plansFrom(
  session: Session,
  named: readonly PartitionOf[] | null,
  moves: readonly Move[],
  from: number,
  to: readonly number[] | undefined,
): Promise<MovePlan[]> {
  const [{ brokers }, all] = await Promise.all([brokersOf(session.cluster), everyPartition(session, true)])
  const isTarget = ({ brokerId, fenced }: BrokerDescription): boolean =>
    brokerId !== from && (to === undefined ? !fenced : to.includes(brokerId))
  const candidates = brokers.map((broker) => {
    return { id: broker.brokerId, rack: broker.rack, isFenced: !isTarget(broker) }
  })
  const placement = new ReplicaPlacement(candidates, 0)
  const isNamed = ({ topic, index }: PartitionOf): boolean =>
    named === null || named.some((one) => one.topic === topic && one.index === index)
  const leaving: (readonly [PartitionOf, readonly number[]])[] = []
  for (const one of all) {
    const before = wantedReplicas(one, moves)
    if (before.includes(from) && isNamed(one)) leaving.push([one, before])
    else placement.count(before)
  }
  return leaving.map(([one, before]) => {
    const others = before.filter((id) => id !== from)
    const placed = placement.brokerCount === 0 ? others : placement.place(others, before.length)
    const added = placed.find((id) => !others.includes(id))
    if (added === undefined)
      throw new CliError(
        `no broker is left to take the replica of ${one.topic} [${one.index}] from broker ${from}: start one more, or let the partition have fewer replicas (--to ${others.join(',') || 'ID'} without --from)`,
      )
    return planOf(
      one,
      before,
      before.map((id) => (id === from ? added : id)),
    )
  })
}

/** The same brokers, and another one first for each partition, so that all are preferred leaders. */
function turned(ids: readonly number[], index: number): readonly number[] {
  const start = index % ids.length
  return [...ids.slice(start), ...ids.slice(0, start)]
}

async function showMoves(
  { io, json, cluster }: Session,
  named: readonly TopicPartition[] | null,
): Promise<number> {
  const moves = among(await movesUnderWay(cluster), named)
  const parts = await copiedParts(cluster, moves)
  if (json) {
    for (const [at, { topic, partition, replicas, adding, removing }] of moves.entries())
      await io.out(`${JSON.stringify({ topic, partition, replicas, adding, removing, copied: parts[at] })}\n`)
    return EXIT_OK
  }
  if (moves.length === 0) {
    io.note('no partition is being moved')
    return EXIT_OK
  }
  const rows = moves.map(({ topic, partition, replicas, adding, removing }, at) => {
    const stay = replicas.filter((id) => !adding.includes(id) && !removing.includes(id))
    const lists = [stay, removing, adding].map((ids) => ids.join(',') || '-')
    return [topic, partition, ...lists, adding.length === 0 ? '-' : `${Math.floor(parts[at]! * 100)}%`]
  })
  const titles = ['STAYS ON', 'LEAVES', 'GOES TO'].map((title) => ({ title }))
  const heading = [...PARTITION_HEADING, ...titles, { title: 'COPIED', numeric: true }]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** The `partition move` command. */
export function partitionMoveCommand(partition: Command, wiring: Wiring): void {
  const move = partition
    .command('move [topic:partition...]')
    .description('put replicas on other brokers; without --to or --from: show what is being moved')
    .option(
      '--to <id,...>',
      'the brokers that are to have the replicas, the preferred leader first',
      collectWholes,
    )
    .option(
      '--from <id>',
      'take the replicas of this broker alone; of all partitions if none is named',
      parseWhole,
    )
    .option('-d, --dry-run', 'only show what would be moved')
    .option('--wait <duration>', 'wait until it is done, so long (10m)')
    .option('--cancel', 'take back what is being moved')
    .action((words: string[], options: MoveOptions) =>
      wiring.client(move, (session) => partitionMove(session, words, options)),
    )
  wiring.example(
    move,
    'millrace partition move orders:0 --to 1,2,4',
    'millrace partition move orders --to 1,2,3 --wait 10m',
    'millrace partition move --from 3 --to 4',
  )
}
