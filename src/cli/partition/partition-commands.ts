import { type ElectionType, electLeaders } from '../../kafka-client/admin/election-admin.ts'
import { listOngoingReassignments, reassign } from '../../kafka-client/reassignment/reassignments.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type CliSession, printError } from '../common/connection/cli-session.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import {
  listAllPartitions,
  resolvePartitionArguments,
  resolvePartitions,
  targetReplicas,
} from '../common/names/resolve-partitions.ts'
import { parseNonNegative } from '../common/option-parsers.ts'
import { PARTITION_COLUMNS } from '../common/reassignments.ts'
import { addPartitionMoveCommand } from './move-command.ts'
import { addPartitionReassignCommand } from './reassign-command.ts'

/**
 * Implements `partition describe`: prints the leader and replicas of the given partitions, or of all
 * partitions.
 */
async function partitionDescribe(session: CliSession, args: readonly string[]): Promise<void> {
  const { output } = session
  const partitions =
    (await resolvePartitionArguments(session, args)) ?? (await listAllPartitions(session, false))
  const rows = partitions.map(({ topic, partition, leaderId, leaderEpoch, replicas, inSync }) => {
    return { topic, partition, leader: leaderId < 0 ? null : leaderId, leaderEpoch, replicas, inSync }
  })
  await output.list(rows, {
    empty: 'no partitions',
    toJson: (row) => toSnakeCase(row),
    columns: [
      ...PARTITION_COLUMNS,
      { title: 'LEADER', numeric: true, value: (row) => row.leader ?? 'none' },
      { title: 'EPOCH', numeric: true, value: (row) => row.leaderEpoch },
      { title: 'REPLICAS', value: (row) => row.replicas.join(',') },
      { title: 'IN SYNC', value: (row) => row.inSync.join(',') },
    ],
  })
}

/** Implements `partition transfer`: makes broker `to` the preferred leader and elects it. */
async function partitionTransfer(session: CliSession, arg: string, { to }: { to: number }): Promise<void> {
  const { io, json, output, cluster } = session
  const moves = await listOngoingReassignments(cluster)
  for (const metadata of await resolvePartitions(session, arg)) {
    const { topic, partition, leaderId } = metadata
    const replicas = targetReplicas(metadata, moves)
    if (!replicas.includes(to))
      throw new CliError(
        `broker ${to} has no replica of ${topic} [${partition}]: choose one of brokers ${replicas.join(', ')}`,
        EXIT_NOT_FOUND,
      )
    const setReplicaOrder = async (order: readonly number[]): Promise<void> => {
      const [result] = await reassign(cluster, [{ topic, partition, replicas: order }])
      if (result !== undefined && result.error !== null) throw result.error
    }
    if (replicas[0] !== to) await setReplicaOrder([to, ...replicas.filter((id) => id !== to)])
    const [election] = await electLeaders(cluster, [{ topic, partition }], 'preferred')
    if (election !== undefined && election.error !== null) {
      if (replicas[0] !== to) await setReplicaOrder(replicas)
      throw election.error
    }
    if (json) await output.json({ topic, partition, leader: to, before: leaderId < 0 ? null : leaderId })
    else if (leaderId === to) io.log(`broker ${to} is already the leader of ${topic} [${partition}]`)
    else io.log(`broker ${to} is now the leader and preferred leader of ${topic} [${partition}]`)
  }
}

/**
 * Implements `partition elect`: requests a preferred leader election, or an unclean election with
 * `--unclean`.
 */
async function partitionElect(
  session: CliSession,
  args: readonly string[],
  { unclean }: { unclean?: boolean },
): Promise<number> {
  const { io, json, output, cluster } = session
  const type: ElectionType = unclean === true ? 'unclean' : 'preferred'
  const elections = await electLeaders(cluster, await resolvePartitionArguments(session, args), type)
  let exitCode = EXIT_OK
  for (const { topic, partition, changed, error } of elections) {
    if (error !== null) exitCode = printError(io, json, error)
    else if (json) await output.json({ topic, partition, changed })
  }
  const count = elections.filter(({ changed }) => changed).length
  if (exitCode === EXIT_OK)
    output.info(
      count === 0
        ? 'no leader elections were needed'
        : `elected a new leader for ${formatCount(count, 'partition')}`,
    )
  return exitCode
}

/** Registers the `partition` command and its subcommands. */
export function addPartitionCommands(program: CliCommand): void {
  const partition = program.command('partition').description('reassign partitions and elect leaders')
  partition
    .command('describe')
    .argument('[topic:partition...]', 'partitions such as orders:0, or whole topics')
    .description('show the leader and replicas of partitions or topics (default: all)')
    .kafkaAction(partitionDescribe)
    .examples('millrace partition describe orders:0', 'millrace partition describe orders')
  partition
    .command('transfer')
    .argument('<topic:partition>', 'a partition such as orders:0, or a whole topic')
    .description('make another replica the leader and preferred leader of a partition')
    .requiredOption(
      '--to <id>',
      'ID of the new leader, which must have a replica of the partition',
      parseNonNegative,
    )
    .kafkaAction(partitionTransfer)
    .examples('millrace partition transfer orders:0 --to 2')
  addPartitionMoveCommand(partition)
  addPartitionReassignCommand(partition)
  partition
    .command('elect')
    .argument('[topic:partition...]', 'partitions such as orders:0, or whole topics')
    .description('run a preferred leader election (default: all partitions)')
    .option(
      '--unclean',
      'elect an out-of-sync replica, which can lose records; Kafka only, Millrace brokers reject this',
    )
    .kafkaAction(partitionElect)
    .examples('millrace partition elect', 'millrace partition elect orders:0')
}
