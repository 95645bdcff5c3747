import { ReplicaPlacement } from '../../broker/metadata/planning/replica-placement.ts'
import { describeBrokers } from '../../kafka-client/admin/cluster-admin.ts'
import { listOngoingReassignments, reassign } from '../../kafka-client/reassignment/reassignments.ts'
import {
  clearReplicationThrottle,
  setReplicationThrottle,
} from '../../kafka-client/reassignment/replication-throttle.ts'
import {
  formatPartitions,
  partitionKey,
  type TopicPartition,
  topicsOf,
} from '../../kafka-client/topic-partition.ts'
import { hostOf, onePerHost } from '../../model/broker/host.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_OK, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { type CliSession, printError } from '../common/connection/cli-session.ts'
import { listAllPartitions, resolvePartitions, targetReplicas } from '../common/names/resolve-partitions.ts'
import { collectIntegers, parseBytes } from '../common/option-parsers.ts'
import {
  cancelReassignments,
  filterReassignments,
  parseWaitMs,
  waitForPlan,
} from '../common/reassignments.ts'
import {
  formatReassignmentFile,
  type ReassignmentEntry,
  readReassignmentFile,
  readTopicsFile,
} from './reassignment-file.ts'

/** The options of `partition reassign`. */
interface ReassignOptions {
  readonly file?: string
  readonly execute?: boolean
  readonly verify?: boolean
  readonly cancel?: boolean
  readonly generate?: boolean
  readonly brokers?: readonly number[]
  readonly throttle?: number
  readonly wait?: string
}

/**
 * Implements `partition reassign`: the equivalent of kafka-reassign-partitions.sh, with the same file
 * formats.
 */
async function partitionReassign(
  session: CliSession,
  topics: readonly string[],
  options: ReassignOptions,
): Promise<number> {
  const { file, generate, execute, verify, cancel } = options
  if ([generate, execute, verify, cancel].filter((flag) => flag === true).length !== 1)
    throw usageError('specify exactly one of --generate, --execute, --verify or --cancel')
  if (generate === true) return generatePlan(session, topics, options)
  if (file === undefined) throw usageError('specify the reassignment plan with --file')
  const plan = readReassignmentFile(file)
  if (cancel === true) {
    const exitCode = await cancelReassignments(session, plan)
    await clearReplicationThrottle(session.cluster, topicsOf(plan))
    return exitCode
  }
  return verify === true ? verifyPlan(session, plan) : executePlan(session, plan, options)
}

/**
 * Returns the current replicas of a plan's partitions, in plan order.
 * @throws CliError if a partition does not exist
 */
async function fetchCurrentAssignment(
  session: CliSession,
  plan: readonly TopicPartition[],
): Promise<ReassignmentEntry[]> {
  const [moves, allPartitions] = await Promise.all([
    listOngoingReassignments(session.cluster),
    listAllPartitions(session, true),
  ])
  const current = new Map(
    allPartitions.map((entry) => [partitionKey(entry.topic, entry.partition), targetReplicas(entry, moves)]),
  )
  return plan.map(({ topic, partition }) => {
    const replicas = current.get(partitionKey(topic, partition))
    if (replicas !== undefined) return { topic, partition, replicas }
    throw new CliError(`partition ${topic} [${partition}] does not exist`, EXIT_NOT_FOUND)
  })
}

/**
 * Starts a reassignment plan. Prints the current assignment first, so that the user can execute it to roll
 * back.
 */
async function executePlan(
  session: CliSession,
  plan: readonly ReassignmentEntry[],
  options: ReassignOptions,
): Promise<number> {
  const { io, json, output, cluster } = session
  const waitMs = parseWaitMs(options.wait)
  const current = await fetchCurrentAssignment(session, plan)
  await io.out(formatReassignmentFile(current))
  if (options.throttle !== undefined) {
    const moves = plan.map((entry, index) => ({ ...entry, before: current[index]!.replicas }))
    await setReplicationThrottle(cluster, moves, options.throttle)
  }
  const results = plan.length === 0 ? [] : await reassign(cluster, plan)
  const errors = results.flatMap(({ error }) => (error === null ? [] : [error]))
  const exitCodes = errors.map((error) => printError(io, json, error))
  if (exitCodes.length > 0 && options.throttle !== undefined)
    await clearReplicationThrottle(cluster, topicsOf(plan))
  if (exitCodes.length > 0) return exitCodes[0]!
  if (waitMs === null) {
    output.info(
      'reassignment started: save the previous assignment (printed on stdout) to roll back, and check progress with --verify',
    )
    return EXIT_OK
  }
  return waitForPlan(session, plan, waitMs, options.throttle !== undefined)
}

/**
 * Checks that the replica assignment matches the plan. Removes replication throttles once none of the plan's
 * reassignments is in progress.
 */
async function verifyPlan(session: CliSession, plan: readonly ReassignmentEntry[]): Promise<number> {
  const { io, json, output, cluster } = session
  const moving = filterReassignments(await listOngoingReassignments(cluster), plan)
  const current = await fetchCurrentAssignment(session, plan)
  const isMismatch = ({ replicas }: ReassignmentEntry, index: number): boolean =>
    replicas.join() !== current[index]!.replicas.join()
  const mismatches = plan.filter(isMismatch)
  if (moving.length === 0) await clearReplicationThrottle(cluster, topicsOf(plan))
  if (json) {
    for (const [index, entry] of plan.entries()) {
      const { topic, partition } = entry
      const state =
        filterReassignments(moving, [entry]).length > 0
          ? 'moving'
          : isMismatch(entry, index)
            ? 'mismatch'
            : 'done'
      await output.json({ topic, partition, state })
    }
  } else {
    if (moving.length > 0) io.log(`reassignment in progress: ${formatPartitions(moving)}`)
    if (mismatches.length > 0)
      io.log(`the replica assignment differs from the plan: ${formatPartitions(mismatches)}`)
    if (moving.length + mismatches.length === 0) io.log('reassignment complete: all replicas match the plan')
  }
  return moving.length + mismatches.length === 0 ? EXIT_OK : EXIT_FAILED
}

/**
 * Prints a plan that assigns the topics' replicas to `--brokers`. Replicas that are already on those brokers
 * do not move.
 */
async function generatePlan(
  session: CliSession,
  names: readonly string[],
  { file, brokers: ids }: ReassignOptions,
): Promise<number> {
  const { io } = session
  const topics = file === undefined ? names : [...names, ...readTopicsFile(file)]
  if (topics.length === 0 || ids === undefined)
    throw usageError('--generate requires --brokers, and topics as arguments or in --file')
  const { brokers } = await describeBrokers(session.cluster)
  const unknown = ids.find((id) => !brokers.some(({ brokerId }) => brokerId === id))
  if (unknown !== undefined) throw new CliError(`broker ${unknown} does not exist`, EXIT_NOT_FOUND)
  const candidates = brokers.map(({ brokerId: id, rack, hostId }) => {
    return { id, rack, hostId, isFenced: !ids.includes(id) }
  })
  const placement = new ReplicaPlacement(candidates, 0)
  const partitions = (await Promise.all(topics.map((topic) => resolvePartitions(session, topic)))).flat()
  const current = await fetchCurrentAssignment(session, partitions)
  const plan = current.map((entry): ReassignmentEntry => {
    const listed = entry.replicas.filter((id) => ids.includes(id))
    const retained = onePerHost(listed, (id) => hostOf(candidates.find((broker) => broker.id === id)!))
    if (entry.replicas.length > ids.length)
      throw usageError(
        `cannot generate a plan: ${entry.topic} [${entry.partition}] has ${entry.replicas.length} replicas, but --brokers lists only ${ids.length}`,
      )
    const replicas = placement.place(retained, entry.replicas.length)
    if (replicas.length < entry.replicas.length)
      throw usageError(
        `cannot generate a plan: ${entry.topic} [${entry.partition}] has ${entry.replicas.length} replicas, but --brokers are on fewer hosts`,
      )
    return { ...entry, replicas }
  })
  await io.out(formatReassignmentFile(plan))
  return EXIT_OK
}

/** Registers the `partition reassign` command. */
export function addPartitionReassignCommand(partition: CliCommand): void {
  partition
    .command('reassign')
    .argument('[topic...]', 'topics for --generate')
    .description('reassign replicas with a kafka-reassign-partitions.sh plan file')
    .option('--file <path>', 'JSON file with the reassignment plan, or with the topics for --generate')
    .option('--execute', 'start the reassignment and print the previous assignment')
    .option(
      '--verify',
      'check that the reassignment is complete and remove throttles; exit with code 1 if it is not',
    )
    .option('--cancel', 'cancel the unfinished reassignments of the plan in --file')
    .option('--generate', 'print a reassignment plan that places the topics on --brokers')
    .option('--brokers <id,...>', 'IDs of the target brokers for --generate', collectIntegers)
    .option(
      '--throttle <rate>',
      'limit replication to this many bytes per second, such as 20MB, until --verify or --wait finishes',
      parseBytes,
    )
    .option('--wait <duration>', 'wait up to this long for the reassignment to finish, such as 1h')
    .kafkaAction(partitionReassign)
    .details(
      "A reassignment plan has Kafka's format:",
      '  {"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1,2,4]}]}',
      'To roll back a reassignment, save the previous assignment that --execute prints, and execute it as a plan.',
    )
    .examples(
      'millrace partition reassign orders --generate --brokers 1,2,4 > plan.json',
      'millrace partition reassign --file plan.json --execute > before.json',
      'millrace partition reassign --file plan.json --verify',
    )
}
