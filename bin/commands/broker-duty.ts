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
import { everyPartition, namesOf, type PartitionOf } from '../named-partitions.ts'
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

/** The options of the commands that give a broker less to do, or nothing. */
interface DutyOptions {
  readonly off?: boolean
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
  throw new CliError(`there is no broker ${id}: the cluster has ${ids}`, EXIT_NOT_FOUND)
}

/** A broker that others can take over from. Throws CliError where there are none, or it is not there itself. */
async function relievable(session: Session, id: number): Promise<BrokerDescription> {
  const [{ broker, brokers }, duties] = await Promise.all([
    memberOf(session, id),
    brokerDuties(session.cluster),
  ])
  if (!brokers.some(({ brokerId, fenced }) => brokerId !== id && !fenced && !duties.has(brokerId)))
    throw new CliError(
      `no other broker is there to take over from broker ${id}: start one first`,
      EXIT_FAILED,
    )
  return broker
}

/** `broker maintenance`: others lead, while the broker follows as before; `off` ends that. */
async function brokerMaintenance(session: Session, id: number, options: DutyOptions): Promise<number> {
  const waitMs = waitMsOf(options.wait)
  const before = (await brokerDuties(session.cluster)).get(id)
  if (before === 'draining' || before === 'leaving')
    throw new CliError(
      `broker ${id} is ${before}, and gives its leaderships away already: 'millrace broker drain ${id} --cancel' ends that`,
      EXIT_FAILED,
    )
  if (options.off === true) {
    const exitCode = await endDuty(session, id, 'leads and gets replicas as others do again')
    await leadAgain(session, id)
    return exitCode
  }
  await relievable(session, id)
  await giveDuty(session.cluster, id, 'maintenance')
  const alone = (await replicasOn(session, id)).filter(({ replicas }) => replicas.length === 1)
  if (alone.length > 0 && !session.json)
    session.io.note(
      `nobody else can lead ${namesOf(alone.map(({ topic, index }) => ({ topic, partition: index })))}: there is no other replica`,
    )
  const leads = async (): Promise<readonly PartitionOf[]> =>
    (await everyPartition(session, true)).filter(({ leaderId }) => leaderId === id)
  if (waitMs !== null) await untilNone(session, waitMs, 'handing over', leads)
  return tell(session, id, 'maintenance', `broker ${id} is in maintenance: others lead. --off ends it`)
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
    if (waitMs !== null || options.dryRun === true) throw new CliError('--cancel goes alone', EXIT_USAGE)
    const exitCode = await endDuty(session, id, 'keeps what it has')
    const leaving = (await movesUnderWay(cluster)).filter(({ removing }) => removing.includes(id))
    if (leaving.length > 0)
      await reassign(
        cluster,
        leaving.map((move) => ({ ...move, replicas: null })),
      )
    return exitCode
  }
  if (duty === 'leaving' && !(await isMember(session, id)))
    return tell(session, id, 'gone', `the cluster has no broker ${id}, or none any more`)
  const { fenced } = await relievable(session, id)
  if (options.dryRun === true) return showShare(session, id, fenced)
  await giveDuty(cluster, id, duty)
  if (waitMs !== null) await untilNone(session, waitMs, 'draining', () => replicasOn(session, id), id)
  if (waitMs !== null && duty === 'leaving') await untilNoVoter(session, id)
  const next =
    duty === 'leaving'
      ? fenced
        ? 'the cluster forgets it by itself'
        : 'stop it then; some ten seconds later the cluster forgets it by itself'
      : '--cancel takes it back'
  const state = waitMs === null ? 'gives all that it has to others' : 'has nothing left'
  return tell(session, id, duty, `broker ${id} ${state}: ${next}`)
}

/** Waits until the metadata are decided without a broker that has nothing left. Throws CliError. */
async function untilNoVoter({ cluster, io: { environment } }: Session, id: number): Promise<void> {
  const endMs = environment.monotonicMs() + VOTE_MS_MAX
  while ((await metadataVoters(cluster)).includes(id)) {
    if (environment.monotonicMs() > endMs)
      throw new CliError(
        `broker ${id} still votes on the metadata, and no other takes over: do not stop it yet`,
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
  else io.note(`broker ${id} has ${partitions.length} replicas, of ${formatBytes(bytes)}, to give to others`)
  return EXIT_OK
}

/** Says whether waiting longer for these partitions helps. */
function outlookOf(partitions: readonly PartitionOf[], isNoneMoved: boolean): string {
  if (partitions.every(({ leaderId }) => leaderId < 0))
    return "That has no leader, and can't be moved without one: see 'millrace cluster health'"
  if (isNoneMoved) return 'None of it is moved yet: perhaps no other broker can take it'
  return partitions.every(({ replicas }) => replicas.length === 1)
    ? 'That has no other replica'
    : 'The cluster goes on with it'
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
      const names = namesOf(partitions.map(({ topic, index }) => ({ topic, partition: index })))
      const moves =
        from === null ? [] : (await movesUnderWay(cluster)).filter(({ removing }) => removing.includes(from))
      const nowMs = environment.monotonicMs()
      if (moves.length > 0) goingMs = nowMs
      const isStuck = from !== null && nowMs - goingMs > STUCK_MS
      if (isStuck && !(await brokerDuties(cluster)).has(from))
        throw new CliError(`somebody has called it off: broker ${from} keeps ${names}`, EXIT_FAILED)
      if (isStuck)
        throw new CliError(
          `no broker can take ${names}: start one more, and it goes on by itself; or let them have fewer replicas ('millrace partition move')`,
          EXIT_FAILED,
        )
      if (isStopped || nowMs + LOOK_MS > endMs)
        throw new CliError(
          `still there: ${names}. ${outlookOf(partitions, from !== null && moves.length === 0)}`,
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
    throw new CliError(
      `there is no broker ${id} yet: start it with --join, and it is one of the cluster`,
      EXIT_NOT_FOUND,
    )
  if (isDone) await giveDuty(session.cluster, id, null)
  const { brokers, partitions } = await balanceOf(session)
  const open = brokers.map((one) => (one.id === id ? { ...one, isOpen: true } : one))
  const plan = planBalance(open, partitions, id)
  if (plan.length === 0 && !session.json) session.io.note(`broker ${id} has its share, or is getting it`)
  const exitCode = await carryOutPlan(session, plan, isDone, options.throttle)
  if (exitCode !== EXIT_OK || !isDone || waitMs === null) return exitCode
  return untilBalanced(session, plan, waitMs, options.throttle)
}

/** The commands that give a broker more to do, less, or nothing. */
export function brokerDutyCommands(broker: Command, wiring: Wiring): void {
  const add = broker
    .command('add')
    .argument('<id>', 'its number', parseWhole)
    .description('give a broker that has joined its share of replicas and leaders')
    .option('-d, --dry-run', 'only show what would be moved')
    .option(
      '--throttle <rate>',
      'copy at most so much a second (20MB); --wait takes that back at the end',
      parseByteRate,
    )
    .option('--wait <duration>', 'wait until it is done, so long (1h)')
    .action((id: number, options: AddOptions) =>
      wiring.client(add, (session) => brokerAdd(session, id, options)),
    )
  wiring.example(add, 'millrace broker add 4 --wait 1h')
  const maintenance = broker
    .command('maintenance')
    .argument('<id>', 'its number', parseWhole)
    .description('let others lead instead of a broker, and give it no new replicas')
    .option('--off', 'it leads again')
    .option('--wait <duration>', 'wait until it leads nothing, so long (1m)')
    .action((id: number, options: DutyOptions) =>
      wiring.client(maintenance, (session) => brokerMaintenance(session, id, options)),
    )
  wiring.example(
    maintenance,
    'millrace broker maintenance 3 --wait 1m',
    'millrace broker maintenance 3 --off',
  )
  const emptying = (name: string, duty: BrokerDuty, description: string): void => {
    const drain = broker
      .command(name)
      .argument('<id>', 'its number', parseWhole)
      .description(description)
      .option('-d, --dry-run', 'only show how much would be moved')
      .option('--cancel', 'it keeps what it has')
      .option('--wait <duration>', 'wait until it has nothing left, so long (1h)')
      .action((id: number, options: DutyOptions) =>
        wiring.client(drain, (session) => brokerDrain(session, id, duty, options)),
      )
    wiring.example(drain, `millrace broker ${name} 3 --wait 1h`)
  }
  emptying('drain', 'draining', 'give all that a broker has to others')
  emptying('decommission', 'leaving', 'the same, and forget it once it has nothing left and has stopped')
}
