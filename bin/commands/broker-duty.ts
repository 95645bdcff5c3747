import type { Command } from 'commander'
import type { BrokerDuty } from '../../src/base/broker-duty.ts'
import { planBalance } from '../../src/broker/metadata/balance-plan.ts'
import { brokerDuties, giveDuty } from '../../src/client/broker-duties.ts'
import { ClientError } from '../../src/client/client-error.ts'
import {
  type BrokerDescription,
  brokersOf,
  describeLogDirectories,
  metadataVoters,
} from '../../src/client/cluster-admin.ts'
import { copiedParts, movesUnderWay, reassign } from '../../src/client/reassignments.ts'
import { electLeaders } from '../../src/client/replica-admin.ts'
import { delay } from '../../src/client/retry.ts'
import { balanceOf } from '../balance.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import { everyPartition, namesOf, type PartitionOf, wantedReplicas } from '../named-partitions.ts'
import { parseByteRate, parseWhole } from '../parse.ts'
import { formatBytes, Progress } from '../progress.ts'
import { waitMsOf } from '../replica-moves.ts'
import type { Session } from '../session.ts'
import type { Wiring } from '../wiring.ts'
import { carryOutPlan, untilBalanced } from './cluster-rebalance.ts'

const LOOK_MS = 500
/** The time after which partitions that the cluster does not move have no other place. */
const STUCK_MS = 5000
/** The time in which another broker takes over a vote on the metadata, with much to spare. */
const VOTE_MS_MAX = 30_000
/** With fewer racks, one of them holds a majority of the replicas. */
const RACKS_MIN = 3

/** The options of the commands that give a broker less to do, or nothing. */
interface DutyOptions {
  readonly disable?: boolean
  readonly cancel?: boolean
  readonly dryRun?: boolean
  readonly wait?: string
}

/** The options of `broker add`. */
interface AddOptions {
  readonly dryRun?: boolean
  readonly throttle?: number
  readonly wait?: string
}

/** A broker, and all that there are. Throws CliError where it is none of them. */
async function memberOf(
  { cluster }: Session,
  id: number,
): Promise<{ readonly broker: BrokerDescription; readonly brokers: readonly BrokerDescription[] }> {
  const { brokers } = await cluster.retrying({}, () => brokersOf(cluster))
  const broker = brokers.find(({ brokerId }) => brokerId === id)
  if (broker !== undefined) return { broker, brokers }
  const ids = brokers.map(({ brokerId }) => brokerId).join(', ')
  throw new CliError(`broker ${id} does not exist (broker IDs in this cluster: ${ids})`, EXIT_NOT_FOUND)
}

/** Returns a broker and the active brokers that can take over from it. Throws CliError if there are none. */
async function relievable(
  session: Session,
  id: number,
): Promise<{ readonly broker: BrokerDescription; readonly successors: readonly number[] }> {
  const [{ broker, brokers }, duties] = await Promise.all([
    memberOf(session, id),
    brokerDuties(session.cluster),
  ])
  const successors = brokers
    .filter(({ brokerId, fenced }) => brokerId !== id && !fenced && !duties.has(brokerId))
    .map(({ brokerId }) => brokerId)
  if (successors.length === 0)
    throw new CliError(
      `no other active broker can take over from broker ${id}: start another broker first`,
      EXIT_FAILED,
    )
  return { broker, successors }
}

/** Throws CliError if a replica on the broker cannot move, so that an impossible drain changes nothing. */
async function checkDrainable(
  session: Session,
  { brokerId: id, fenced }: BrokerDescription,
  successors: readonly number[],
): Promise<void> {
  const partitions = await replicasOn(session, id)
  const leaderless = partitions.filter(({ leaderId }) => leaderId < 0)
  if (fenced && leaderless.length > 0)
    throw new CliError(
      `${partitionNames(leaderless)} cannot move without a leader, so nothing was changed: start broker ${id}, delete the topics, or recover them with 'millrace unsafe-recover'`,
      EXIT_FAILED,
    )
  const moves = await movesUnderWay(session.cluster)
  const stuck = partitions.filter((partition) => {
    const wanted = wantedReplicas(partition, moves)
    return wanted.includes(id) && successors.every((other) => wanted.includes(other))
  })
  if (stuck.length > 0)
    throw new CliError(
      `no other broker can take the replicas of ${partitionNames(stuck)}, so nothing was changed: add a broker first, or lower the replication factor with 'millrace partition move'`,
      EXIT_FAILED,
    )
}

/** Warns if the other brokers cover too few racks to survive the loss of one. */
async function warnAboutRacks(session: Session, id: number): Promise<void> {
  const { brokers } = await memberOf(session, id)
  const racksOf = (some: readonly BrokerDescription[]) => new Set(some.flatMap(({ rack }) => rack ?? []))
  const remaining = racksOf(brokers.filter(({ brokerId }) => brokerId !== id))
  if (racksOf(brokers).size >= RACKS_MIN && remaining.size < RACKS_MIN)
    session.io.note(
      `warning: without broker ${id}, only racks ${[...remaining].join(' and ')} remain, and the loss of one rack can stop the cluster`,
    )
}

function partitionNames(partitions: readonly PartitionOf[]): string {
  return namesOf(partitions.map(({ topic, index }) => ({ topic, partition: index })))
}

/** Runs the wait of a command. If it fails, the error also gives the state that the broker is left in, and how to undo it. */
async function waitInState({ cluster }: Session, id: number, wait: () => Promise<void>): Promise<void> {
  try {
    await wait()
  } catch (error) {
    const duty = error instanceof CliError ? (await brokerDuties(cluster)).get(id) : undefined
    if (duty === undefined) throw error
    const undo = duty === 'maintenance' ? `maintenance ${id} --disable` : `drain ${id} --cancel`
    throw new CliError(
      `${(error as CliError).message}. Broker ${id} remains in the ${duty} state: to undo that, run 'millrace broker ${undo}'`,
      EXIT_FAILED,
    )
  }
}

/** `broker maintenance`: others lead, while the broker follows as before; `disable` ends that. */
async function brokerMaintenance(session: Session, id: number, options: DutyOptions): Promise<number> {
  const waitMs = waitMsOf(options.wait)
  const before = (await brokerDuties(session.cluster)).get(id)
  if (before === 'draining' || before === 'leaving')
    throw new CliError(
      `cannot change maintenance mode while broker ${id} is ${before}: run 'millrace broker drain ${id} --cancel' first`,
      EXIT_FAILED,
    )
  if (options.disable === true) {
    const exitCode = await endDuty(session, id, 'is out of maintenance mode and can lead partitions again')
    await leadAgain(session, id)
    return exitCode
  }
  await relievable(session, id)
  await giveDuty(session.cluster, id, 'maintenance')
  const alone = (await replicasOn(session, id)).filter(({ replicas }) => replicas.length === 1)
  if (alone.length > 0 && !session.json)
    session.io.note(
      `broker ${id} remains the leader of partitions that have no other replica: ${partitionNames(alone)}`,
    )
  const leads = async (): Promise<readonly PartitionOf[]> =>
    (await everyPartition(session, true)).filter(({ leaderId }) => leaderId === id)
  if (waitMs !== null)
    await waitInState(session, id, () => untilNone(session, waitMs, 'transferring leadership', leads))
  return tell(
    session,
    id,
    'maintenance',
    `broker ${id} is in maintenance mode: other brokers take over as leaders until you run 'millrace broker maintenance ${id} --disable'`,
  )
}

/** `broker drain` and `broker decommission`: all that a broker has goes to others. */
async function brokerDrain(
  session: Session,
  id: number,
  duty: BrokerDuty,
  options: DutyOptions,
): Promise<number> {
  const { cluster } = session
  const waitMs = waitMsOf(options.wait)
  if (options.cancel === true) {
    if (waitMs !== null || options.dryRun === true)
      throw new CliError('--cancel cannot be used with --wait or --dry-run', EXIT_USAGE)
    const exitCode = await endDuty(
      session,
      id,
      'is active again and keeps its remaining replicas; it is no longer being drained',
    )
    const leaving = (await movesUnderWay(cluster)).filter(({ removing }) => removing.includes(id))
    if (leaving.length > 0)
      await reassign(
        cluster,
        leaving.map((move) => ({ ...move, replicas: null })),
      )
    return exitCode
  }
  if (duty === 'leaving' && !(await isMember(session, id)))
    return tell(
      session,
      id,
      'removed',
      `broker ${id} is not in the cluster; it may have been removed already`,
    )
  const { broker, successors } = await relievable(session, id)
  const { fenced } = broker
  await checkDrainable(session, broker, successors)
  if (!session.json) await warnAboutRacks(session, id)
  if (options.dryRun === true) return showShare(session, id, fenced)
  await giveDuty(cluster, id, duty)
  if (waitMs !== null)
    await waitInState(session, id, async () => {
      await untilNone(session, waitMs, 'draining', () => replicasOn(session, id), id)
      if (duty === 'leaving') await untilNoVoter(session, id)
    })
  const next =
    duty === 'leaving'
      ? fenced
        ? 'the cluster unregisters it automatically'
        : 'once it is drained and you stop it, the cluster unregisters it in about 10 seconds'
      : 'pass --cancel to return it to service'
  const state = waitMs === null ? 'is moving its replicas to other brokers' : 'has no replicas left'
  return tell(session, id, duty, `broker ${id} ${state}: ${next}`)
}

/** Waits until the metadata are decided without a broker that has nothing left. Throws CliError. */
async function untilNoVoter({ cluster, io: { environment } }: Session, id: number): Promise<void> {
  const endMs = environment.monotonicMs() + VOTE_MS_MAX
  while ((await metadataVoters(cluster)).includes(id)) {
    if (environment.monotonicMs() > endMs)
      throw new CliError(
        `broker ${id} is still a voter in the metadata quorum, and no other broker has replaced it: do not stop it yet`,
        EXIT_FAILED,
      )
    await delay(environment, LOOK_MS)
  }
}

async function isMember({ cluster }: Session, id: number): Promise<boolean> {
  const { brokers } = await cluster.retrying({}, () => brokersOf(cluster))
  return brokers.some(({ brokerId }) => brokerId === id)
}

/** Has a broker lead where it is the preferred one. What does not come to it now will when the brokers look for it the next time. */
async function leadAgain(session: Session, id: number): Promise<void> {
  const partitions = (await everyPartition(session, true))
    .filter(({ replicas, leaderId }) => replicas[0] === id && leaderId !== id)
    .map(({ topic, index }) => ({ topic, partition: index }))
  if (partitions.length === 0) return
  await electLeaders(session.cluster, partitions, 'preferred').catch((error: unknown) => {
    if (!(error instanceof ClientError)) throw error
  })
}

async function endDuty(session: Session, id: number, what: string): Promise<number> {
  await memberOf(session, id)
  await giveDuty(session.cluster, id, null)
  return tell(session, id, 'active', `broker ${id} ${what}`)
}

async function tell({ io, json }: Session, id: number, state: string, text: string): Promise<number> {
  if (json) await io.out(`${JSON.stringify({ broker: id, state })}\n`)
  else io.note(text)
  return EXIT_OK
}

async function replicasOn(session: Session, id: number): Promise<readonly PartitionOf[]> {
  return (await everyPartition(session, true)).filter(({ replicas }) => replicas.includes(id))
}

/** Tells how much would have to be moved. */
async function showShare(session: Session, id: number, isFenced: boolean): Promise<number> {
  const { io, json, cluster } = session
  const partitions = await replicasOn(session, id)
  const directories = isFenced ? [] : await describeLogDirectories(cluster, id)
  const bytes = directories.flatMap(({ logs }) => logs).reduce((sum, log) => sum + log.bytes, 0)
  if (json) await io.out(`${JSON.stringify({ broker: id, replicas: partitions.length, bytes })}\n`)
  else
    io.note(
      `dry run: ${partitions.length} replicas (${formatBytes(bytes)}) would move from broker ${id} to other brokers`,
    )
  return EXIT_OK
}

/** Says whether waiting longer for these partitions helps. */
function outlookOf(partitions: readonly PartitionOf[], isNoneMoved: boolean): string {
  if (partitions.every(({ leaderId }) => leaderId < 0))
    return "These partitions cannot move because they have no leader: run 'millrace cluster health'"
  if (isNoneMoved)
    return 'No reassignment has started yet; there may be no broker that can take these replicas'
  return partitions.every(({ replicas }) => replicas.length === 1)
    ? 'These partitions have no other replica'
    : 'The operation continues in the background'
}

/** Waits until nothing is left. The cluster goes on when the waiting ends before. Throws CliError. */
async function untilNone(
  session: Session,
  waitMs: number,
  label: string,
  left: () => Promise<readonly PartitionOf[]>,
  from: number | null = null,
): Promise<void> {
  const { io, cluster } = session
  const { environment } = io
  const endMs = environment.monotonicMs() + waitMs
  const progress = new Progress(io, label)
  let isStopped = false
  const unsubscribe = io.onInterrupt(() => {
    isStopped = true
  })
  try {
    for (let total = 0, goingMs = environment.monotonicMs(); ; await delay(environment, LOOK_MS)) {
      const partitions = await left()
      if (partitions.length === 0) return
      total = Math.max(total, partitions.length)
      const names = partitionNames(partitions)
      const moves =
        from === null ? [] : (await movesUnderWay(cluster)).filter(({ removing }) => removing.includes(from))
      const nowMs = environment.monotonicMs()
      if (moves.length > 0) goingMs = nowMs
      const isStuck = from !== null && nowMs - goingMs > STUCK_MS
      if (isStuck && !(await brokerDuties(cluster)).has(from))
        throw new CliError(
          `the drain was cancelled by another client: broker ${from} keeps ${names}`,
          EXIT_FAILED,
        )
      if (isStuck)
        throw new CliError(
          `no other broker can take the replicas of ${names}: add a broker and the drain resumes, or lower the replication factor with 'millrace partition move'`,
          EXIT_FAILED,
        )
      if (isStopped || nowMs + LOOK_MS > endMs)
        throw new CliError(
          `stopped waiting, and the broker still has ${names}. ${outlookOf(partitions, from !== null && moves.length === 0)}`,
          EXIT_FAILED,
        )
      const parts = io.statusColumns === null ? [] : await copiedParts(cluster, moves)
      const doneCount = total - partitions.length
      const copied = parts.reduce((sum, part) => sum + part, doneCount)
      progress.show(copied, total, `${doneCount} of ${total} partitions`)
    }
  } finally {
    unsubscribe()
    progress.end()
  }
}

/** `broker add`: a broker that has joined gets its share of replicas and leaderships. */
async function brokerAdd(session: Session, id: number, options: AddOptions): Promise<number> {
  const waitMs = waitMsOf(options.wait)
  const isDone = options.dryRun !== true
  if (!(await isMember(session, id)))
    throw new CliError(`broker ${id} has not joined the cluster: start it with --join first`, EXIT_NOT_FOUND)
  if (isDone) await giveDuty(session.cluster, id, null)
  const { brokers, partitions } = await balanceOf(session)
  const open = brokers.map((one) => (one.id === id ? { ...one, isOpen: true } : one))
  const plan = planBalance(open, partitions, id)
  if (plan.length === 0 && !session.json)
    session.io.note(`nothing to move: broker ${id} already has, or is receiving, its share of replicas`)
  const exitCode = await carryOutPlan(session, plan, isDone, options.throttle)
  if (exitCode !== EXIT_OK || !isDone || waitMs === null) return exitCode
  return untilBalanced(session, plan, waitMs, options.throttle)
}

/** The commands that give a broker more to do, less, or nothing. */
export function brokerDutyCommands(broker: Command, wiring: Wiring): void {
  const add = broker
    .command('add')
    .argument('<id>', 'broker ID', parseWhole)
    .description('move a share of replicas and leaders to a newly joined broker')
    .option('-d, --dry-run', 'show the reassignment plan without applying it')
    .option(
      '--throttle <rate>',
      'limit replication to this many bytes per second, such as 20MB; --wait removes the limit when done',
      parseByteRate,
    )
    .option('--wait <duration>', 'wait up to this long for the reassignment to finish, such as 1h')
    .action((id: number, options: AddOptions) =>
      wiring.client(add, (session) => brokerAdd(session, id, options)),
    )
  wiring.example(add, 'millrace broker add 4 --wait 1h')
  const maintenance = broker
    .command('maintenance')
    .argument('<id>', 'broker ID', parseWhole)
    .description('move leadership off a broker and assign it no new replicas')
    .option('--disable', 'take the broker out of maintenance mode')
    .option('--wait <duration>', 'wait up to this long until the broker leads no partitions, such as 1m')
    .action((id: number, options: DutyOptions) =>
      wiring.client(maintenance, (session) => brokerMaintenance(session, id, options)),
    )
  wiring.details(
    maintenance,
    'In maintenance mode, the broker keeps its replicas and continues as a follower. It remains the leader of partitions that no other broker can lead.',
  )
  wiring.example(
    maintenance,
    'millrace broker maintenance 3 --wait 1m',
    'millrace broker maintenance 3 --disable',
  )
  const emptying = (name: string, duty: BrokerDuty, description: string): void => {
    const drain = broker
      .command(name)
      .argument('<id>', 'broker ID', parseWhole)
      .description(description)
      .option('-d, --dry-run', 'show how much data would move off the broker, without moving it')
      .option('--cancel', 'stop moving replicas and return the broker to service')
      .option('--wait <duration>', 'wait up to this long until the broker has no replicas, such as 1h')
      .action((id: number, options: DutyOptions) =>
        wiring.client(drain, (session) => brokerDrain(session, id, duty, options)),
      )
    wiring.details(
      drain,
      'If a replica cannot move to another broker, the command fails and changes nothing. Otherwise the ' +
        "cluster moves the broker's replicas in the background, even after this command exits or --wait expires.",
    )
    wiring.example(drain, `millrace broker ${name} 3 --wait 1h`)
  }
  emptying('drain', 'draining', 'move all replicas off a broker, which stays in the cluster')
  emptying('decommission', 'leaving', 'drain a broker, then remove it from the cluster once it has stopped')
}
