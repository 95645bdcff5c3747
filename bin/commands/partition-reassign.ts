import type { Command } from 'commander'
import { ReplicaPlacement } from '../../src/broker/metadata/replica-placement.ts'
import { brokersOf } from '../../src/client/cluster-admin.ts'
import { partitionKey } from '../../src/client/position.ts'
import { movesUnderWay, reassign } from '../../src/client/reassignments.ts'
import { throttle, unthrottle } from '../../src/client/replication-throttle.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { everyPartition, namesOf, partitionsOf, wantedReplicas } from '../named-partitions.ts'
import { collectWholes, parseByteRate } from '../parse.ts'
import { type ListedReplicas, readReassignment, readTopics, reassignmentText } from '../reassignment-file.ts'
import { among, cancelMoves, untilPlanDone, waitMsOf } from '../replica-moves.ts'
import { report, type Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'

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

/** `partition reassign`: does what kafka-reassign-partitions.sh does, with its files. */
async function partitionReassign(
  session: Session,
  topics: readonly string[],
  options: ReassignOptions,
): Promise<number> {
  const { file, generate, execute, verify, cancel } = options
  if ([generate, execute, verify, cancel].filter((is) => is === true).length !== 1)
    throw new CliError('specify exactly one of --generate, --execute, --verify or --cancel', EXIT_USAGE)
  if (generate === true) return generatePlan(session, topics, options)
  if (file === undefined) throw new CliError('specify the reassignment plan with --file', EXIT_USAGE)
  const plan = await readReassignment(file)
  if (cancel === true) {
    const exitCode = await cancelMoves(session, plan)
    await unthrottle(session.cluster, topicsOf(plan))
    return exitCode
  }
  return verify === true ? verifyPlan(session, plan) : executePlan(session, plan, options)
}

function topicsOf(plan: readonly ListedReplicas[]): string[] {
  return plan.map(({ topic }) => topic)
}

/** The present replicas of the partitions of a plan, in its order. Throws CliError where there is no such partition. */
async function presentOf(
  session: Session,
  plan: readonly { readonly topic: string; readonly partition: number }[],
): Promise<ListedReplicas[]> {
  const [moves, all] = await Promise.all([movesUnderWay(session.cluster), everyPartition(session, true)])
  const present = new Map(all.map((one) => [partitionKey(one.topic, one.index), wantedReplicas(one, moves)]))
  return plan.map(({ topic, partition }) => {
    const replicas = present.get(partitionKey(topic, partition))
    if (replicas !== undefined) return { topic, partition, replicas }
    throw new CliError(`partition ${topic} [${partition}] does not exist`, EXIT_NOT_FOUND)
  })
}

/** Prints the present replicas first: who wants them back executes that. */
async function executePlan(
  session: Session,
  plan: readonly ListedReplicas[],
  options: ReassignOptions,
): Promise<number> {
  const { io, json, cluster } = session
  const waitMs = waitMsOf(options.wait)
  const present = await presentOf(session, plan)
  await io.out(reassignmentText(present))
  if (options.throttle !== undefined) {
    const moves = plan.map((one, at) => ({ ...one, before: present[at]!.replicas }))
    await throttle(cluster, moves, options.throttle)
  }
  const decisions = plan.length === 0 ? [] : await reassign(cluster, plan)
  const refused = decisions.flatMap(({ error }) => (error === null ? [] : [error]))
  const exitCodes = refused.map((error) => report(io, json, error))
  if (exitCodes.length > 0 && options.throttle !== undefined) await unthrottle(cluster, topicsOf(plan))
  if (exitCodes.length > 0) return exitCodes[0]!
  if (waitMs === null) {
    if (!json)
      io.note(
        'reassignment started: save the previous assignment (printed on stdout) to roll back, and check progress with --verify',
      )
    return EXIT_OK
  }
  return untilPlanDone(session, plan, waitMs, options.throttle !== undefined)
}

/** Whether the partitions are where the plan wants them; then throttles are taken back. */
async function verifyPlan(session: Session, plan: readonly ListedReplicas[]): Promise<number> {
  const { io, json, cluster } = session
  const moving = among(await movesUnderWay(cluster), plan)
  const present = await presentOf(session, plan)
  const isElsewhere = ({ replicas }: ListedReplicas, at: number): boolean =>
    replicas.join() !== present[at]!.replicas.join()
  const elsewhere = plan.filter(isElsewhere)
  if (moving.length === 0) await unthrottle(cluster, topicsOf(plan))
  if (json) {
    for (const [at, one] of plan.entries()) {
      const { topic, partition } = one
      const state = among(moving, [one]).length > 0 ? 'moving' : isElsewhere(one, at) ? 'mismatch' : 'done'
      await io.out(`${JSON.stringify({ topic, partition, state })}\n`)
    }
  } else {
    if (moving.length > 0) io.note(`reassignment in progress: ${namesOf(moving)}`)
    if (elsewhere.length > 0) io.note(`the replica assignment differs from the plan: ${namesOf(elsewhere)}`)
    if (moving.length + elsewhere.length === 0) io.note('reassignment complete: all replicas match the plan')
  }
  return moving.length + elsewhere.length === 0 ? EXIT_OK : EXIT_FAILED
}

/** Prints a plan that puts topics on the named brokers, and leaves there what is there. */
async function generatePlan(
  session: Session,
  names: readonly string[],
  { file, brokers: ids }: ReassignOptions,
): Promise<number> {
  const topics = file === undefined ? names : [...names, ...(await readTopics(file))]
  if (topics.length === 0 || ids === undefined)
    throw new CliError('--generate requires --brokers, and topics as arguments or in --file', EXIT_USAGE)
  const { brokers } = await brokersOf(session.cluster)
  const unknown = ids.find((id) => !brokers.some(({ brokerId }) => brokerId === id))
  if (unknown !== undefined) throw new CliError(`broker ${unknown} does not exist`, EXIT_NOT_FOUND)
  const placement = new ReplicaPlacement(
    brokers.map(({ brokerId: id, rack }) => ({ id, rack, isFenced: !ids.includes(id) })),
    0,
  )
  const found = (await Promise.all(topics.map((topic) => partitionsOf(session, topic)))).flat()
  const present = await presentOf(
    session,
    found.map(({ topic, index }) => ({ topic, partition: index })),
  )
  const plan = present.map((one): ListedReplicas => {
    const staying = one.replicas.filter((id) => ids.includes(id))
    if (one.replicas.length > ids.length)
      throw new CliError(
        `cannot generate a plan: ${one.topic} [${one.partition}] has ${one.replicas.length} replicas, but --brokers lists only ${ids.length}`,
        EXIT_USAGE,
      )
    return { ...one, replicas: placement.place(staying, one.replicas.length) }
  })
  await session.io.out(reassignmentText(plan))
  return EXIT_OK
}

/** The `partition reassign` command. */
export function partitionReassignCommand(partition: Command, wiring: Wiring): void {
  const command = partition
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
    .option('--brokers <id,...>', 'IDs of the target brokers for --generate', collectWholes)
    .option(
      '--throttle <rate>',
      'limit replication to this many bytes per second, such as 20MB, until --verify or --wait finishes',
      parseByteRate,
    )
    .option('--wait <duration>', 'wait up to this long for the reassignment to finish, such as 1h')
    .action((topics: string[], options: ReassignOptions) =>
      wiring.client(command, (session) => partitionReassign(session, topics, options)),
    )
  wiring.details(
    command,
    "A reassignment plan has Kafka's format:",
    '  {"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1,2,4]}]}',
    'To roll back a reassignment, save the previous assignment that --execute prints, and execute it as a plan.',
  )
  wiring.example(
    command,
    'millrace partition reassign orders --generate --brokers 1,2,4 > plan.json',
    'millrace partition reassign --file plan.json --execute > before.json',
    'millrace partition reassign --file plan.json --verify',
  )
}
