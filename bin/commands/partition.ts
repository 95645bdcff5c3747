import type { Command } from 'commander'
import type { TopicPartition } from '../../src/client/position.ts'
import { movesUnderWay, reassign } from '../../src/client/reassignments.ts'
import { type ElectionType, electLeaders } from '../../src/client/replica-admin.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK } from '../exit-code.ts'
import { everyPartition, partitionsOf, wantedReplicas } from '../named-partitions.ts'
import { parseWhole } from '../parse.ts'
import { report, type Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { partitionMoveCommand } from './partition-move.ts'
import { partitionReassignCommand } from './partition-reassign.ts'

/** `partition describe`: leader and replicas of the named partitions, or of all. */
async function partitionDescribe(session: Session, words: readonly string[]): Promise<number> {
  const { io, json } = session
  const named = await Promise.all(words.map((word) => partitionsOf(session, word)))
  const partitions = words.length === 0 ? await everyPartition(session, false) : named.flat()
  if (json) {
    for (const { topic, index, leaderId, leaderEpoch, replicas, inSync } of partitions) {
      const facts = { topic, partition: index, leader: leaderId < 0 ? null : leaderId, leaderEpoch }
      await io.out(`${JSON.stringify({ ...facts, replicas, inSync })}\n`)
    }
    return EXIT_OK
  }
  if (partitions.length === 0) {
    io.note('no partitions')
    return EXIT_OK
  }
  const rows = partitions.map(({ topic, index, leaderId, leaderEpoch, replicas, inSync }) => [
    topic,
    index,
    leaderId < 0 ? 'none' : leaderId,
    leaderEpoch,
    replicas.join(','),
    inSync.join(','),
  ])
  const heading = [
    { title: 'TOPIC', name: true },
    { title: 'PARTITION', numeric: true },
    { title: 'LEADER', numeric: true },
    { title: 'EPOCH', numeric: true },
    { title: 'REPLICAS' },
    { title: 'IN SYNC' },
  ]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** `partition transfer`: the broker becomes the preferred leader, and leads. */
async function partitionTransfer(session: Session, word: string, to: number): Promise<number> {
  const { io, json, cluster } = session
  const moves = await movesUnderWay(cluster)
  for (const found of await partitionsOf(session, word)) {
    const { topic, index: partition, leaderId } = found
    const replicas = wantedReplicas(found, moves)
    if (!replicas.includes(to))
      throw new CliError(
        `broker ${to} has no replica of ${topic} [${partition}]: choose one of brokers ${replicas.join(', ')}`,
        EXIT_NOT_FOUND,
      )
    const prefer = async (wanted: readonly number[]): Promise<void> => {
      const [decision] = await reassign(cluster, [{ topic, partition, replicas: wanted }])
      if (decision !== undefined && decision.error !== null) throw decision.error
    }
    if (replicas[0] !== to) await prefer([to, ...replicas.filter((id) => id !== to)])
    const [election] = await electLeaders(cluster, [{ topic, partition }], 'preferred')
    if (election !== undefined && election.error !== null) {
      if (replicas[0] !== to) await prefer(replicas)
      throw election.error
    }
    if (json)
      await io.out(
        `${JSON.stringify({ topic, partition, leader: to, before: leaderId < 0 ? null : leaderId })}\n`,
      )
    else if (leaderId === to) io.note(`broker ${to} is already the leader of ${topic} [${partition}]`)
    else io.note(`broker ${to} is now the leader and preferred leader of ${topic} [${partition}]`)
  }
  return EXIT_OK
}

/** `partition elect`: preferred leaders lead again; with `unclean` anybody who is left. */
async function partitionElect(
  session: Session,
  words: readonly string[],
  { unclean }: { unclean?: boolean },
): Promise<number> {
  const { io, json, cluster } = session
  const type: ElectionType = unclean === true ? 'unclean' : 'preferred'
  const named = await Promise.all(words.map((word) => partitionsOf(session, word)))
  const wanted = named.flat().map(({ topic, index }): TopicPartition => ({ topic, partition: index }))
  const elections = await electLeaders(cluster, words.length === 0 ? null : wanted, type)
  let exitCode = EXIT_OK
  for (const { topic, partition, changed, error } of elections) {
    if (error !== null) exitCode = report(io, json, error)
    else if (json) await io.out(`${JSON.stringify({ topic, partition, changed })}\n`)
  }
  const count = elections.filter(({ changed }) => changed).length
  if (!json && exitCode === EXIT_OK)
    io.note(
      count === 0
        ? 'no leader elections were needed'
        : `elected a new leader for ${count} partition${count === 1 ? '' : 's'}`,
    )
  return exitCode
}

/** The `partition` group of commands. */
export function partitionCommands(program: Command, wiring: Wiring): void {
  const partition = program.command('partition').description('reassign partitions and elect leaders')
  const describe = partition
    .command('describe')
    .argument('[topic:partition...]', 'partitions such as orders:0, or whole topics')
    .description('show the leader and replicas of partitions or topics (default: all)')
    .action((words: string[]) => wiring.client(describe, (session) => partitionDescribe(session, words)))
  wiring.example(describe, 'millrace partition describe orders:0', 'millrace partition describe orders')
  const transfer = partition
    .command('transfer')
    .argument('<topic:partition>', 'a partition such as orders:0, or a whole topic')
    .description('make another replica the leader and preferred leader of a partition')
    .requiredOption(
      '--to <id>',
      'ID of the new leader, which must have a replica of the partition',
      parseWhole,
    )
    .action((word: string, { to }: { to: number }) =>
      wiring.client(transfer, (session) => partitionTransfer(session, word, to)),
    )
  wiring.example(transfer, 'millrace partition transfer orders:0 --to 2')
  partitionMoveCommand(partition, wiring)
  partitionReassignCommand(partition, wiring)
  const elect = partition
    .command('elect')
    .argument('[topic:partition...]', 'partitions such as orders:0, or whole topics')
    .description('run a preferred leader election (default: all partitions)')
    .option(
      '--unclean',
      'elect an out-of-sync replica, which can lose records; Kafka only, Millrace brokers reject this',
    )
    .action((words: string[], options: { unclean?: boolean }) =>
      wiring.client(elect, (session) => partitionElect(session, words, options)),
    )
  wiring.example(elect, 'millrace partition elect', 'millrace partition elect orders:0')
}
