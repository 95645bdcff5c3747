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
  if (cancel === true && isChange)
    throw new CliError('--cancel cannot be used with --to or --from', EXIT_USAGE)
  if (words.length === 0 && to !== undefined && from === undefined)
    throw new CliError(
      'specify the partitions to move as TOPIC or TOPIC:PARTITION, such as orders:0',
      EXIT_USAGE,
    )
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
    session.io.note('nothing to move: the replicas are already assigned as requested')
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
        `no broker can take the replica of ${one.topic} [${one.index}] from broker ${from}: add a broker, or lower the replication factor (--to ${others.join(',') || 'ID'} without --from)`,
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
    io.note('no reassignments in progress')
    return EXIT_OK
  }
  const rows = moves.map(({ topic, partition, replicas, adding, removing }, at) => {
    const stay = replicas.filter((id) => !adding.includes(id) && !removing.includes(id))
    const lists = [stay, removing, adding].map((ids) => ids.join(',') || '-')
    return [topic, partition, ...lists, adding.length === 0 ? '-' : `${Math.floor(parts[at]! * 100)}%`]
  })
  const titles = ['KEEPING', 'REMOVING', 'ADDING'].map((title) => ({ title }))
  const heading = [...PARTITION_HEADING, ...titles, { title: 'COPIED', numeric: true }]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** The `partition move` command. */
export function partitionMoveCommand(partition: Command, wiring: Wiring): void {
  const move = partition
    .command('move')
    .argument('[topic:partition...]', 'partitions such as orders:0, or whole topics')
    .description('reassign replicas to other brokers, or show reassignments in progress')
    .option('--to <id,...>', 'IDs of the target brokers; the first is the preferred leader', collectWholes)
    .option(
      '--from <id>',
      'move replicas off this broker; applies to all partitions if none are given',
      parseWhole,
    )
    .option('-d, --dry-run', 'show the reassignment plan without applying it')
    .option('--wait <duration>', 'wait up to this long for the reassignment to finish, such as 10m')
    .option('--cancel', 'cancel reassignments in progress')
    .action((words: string[], options: MoveOptions) =>
      wiring.client(move, (session) => partitionMove(session, words, options)),
    )
  wiring.details(
    move,
    'Partitions stay available while they move. Old replicas are removed only after the new ones ' +
      'have caught up. The command returns when the reassignment has started, unless you pass ' +
      '--wait.',
    'To change the replication factor, list more or fewer brokers in --to. For a whole topic, the ' +
      'preferred leader rotates through those brokers. To undo a move, pass the BEFORE column to ' +
      '--to.',
  )
  wiring.example(
    move,
    'millrace partition move orders:0 --to 1,2,4',
    'millrace partition move orders --to 1,2,3 --wait 10m',
    'millrace partition move --from 3',
    'millrace partition move --from 3 --to 4',
    'millrace partition move --cancel',
  )
}
