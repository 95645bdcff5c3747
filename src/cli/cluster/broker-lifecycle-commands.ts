import { sleep } from '../../base/timing.ts'
import { alterBrokerState, describeBrokerStates } from '../../kafka-client/admin/broker-state-admin.ts'
import {
  type BrokerDescription,
  describeBrokers,
  describeLogDirectories,
  describeMetadataVoters,
} from '../../kafka-client/admin/cluster-admin.ts'
import { fetchBalanceInput } from '../../kafka-client/reassignment/balance-input.ts'
import {
  activateBroker,
  cancelDrain,
  findDrainObstacles,
  processOrderObstacle,
  rackWarning,
  restoreLeadership,
  successorsOf,
} from '../../kafka-client/reassignment/drain-and-decommission.ts'
import { listPlacements, type Placement } from '../../kafka-client/reassignment/partition-placement.ts'
import { listOngoingReassignments } from '../../kafka-client/reassignment/reassignments.ts'
import { formatPartitions } from '../../kafka-client/topic-partition.ts'
import type { BrokerState } from '../../model/broker/broker-state.ts'
import { planRebalance } from '../../model/broker/rebalance-plan.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK, usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import { checkBrokerExists } from '../common/names/name-arguments.ts'
import { parseBytes, parseNonNegative } from '../common/option-parsers.ts'
import { POLL_INTERVAL_MS, parseWaitMs, pollPartitions } from '../common/reassignments.ts'
import { applyBalancePlan, waitForRebalance } from './rebalance-command.ts'

/**
 * If no reassignment runs for this long during a drain, the CLI concludes that no broker can take the
 * remaining replicas.
 */
const DRAIN_STALL_MS = 5000
/** A generous timeout for another broker to replace a leaving voter in the metadata quorum. */
const VOTER_REPLACEMENT_MS_MAX = 30_000

/** The options of `broker maintenance`, `broker drain` and `broker decommission`. */
interface StateChangeOptions {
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

/**
 * Returns the broker with this ID, and the list of all brokers.
 * @throws CliError if the broker does not exist
 */
async function findBroker({ cluster }: CliSession, id: number) {
  const { brokers } = await cluster.withRetries({}, () => describeBrokers(cluster))
  const ids = brokers.map(({ brokerId }) => brokerId)
  checkBrokerExists(ids, id)
  return { broker: brokers[ids.indexOf(id)]!, brokers }
}

/** Returns a broker and the active brokers that can take over from it. Throws CliError if there are none. */
async function findSuccessors(session: CliSession, id: number) {
  const [{ broker, brokers }, states] = await Promise.all([
    findBroker(session, id),
    describeBrokerStates(session.cluster),
  ])
  const successors = successorsOf(id, brokers, states)
  if (successors.length === 0)
    throw new CliError(`no other active broker can take over from broker ${id}: start another broker first`)
  return { broker, brokers, states, successors }
}

/** Throws CliError if a replica on the broker cannot move, so that an impossible drain changes nothing. */
async function checkDrainable(
  session: CliSession,
  broker: BrokerDescription,
  brokers: readonly BrokerDescription[],
  successors: readonly number[],
): Promise<void> {
  const id = broker.brokerId
  const partitions = await replicasOn(session, id)
  const { leaderless, stuck } = await findDrainObstacles(
    session.cluster,
    broker,
    brokers,
    successors,
    partitions,
  )
  if (leaderless.length > 0)
    throw new CliError(
      `${formatPartitions(leaderless)} cannot move without a leader, so nothing was changed: start broker ${id}, or if its disk is lost, recover them with 'millrace unsafe-recover'`,
    )
  if (stuck.length > 0)
    throw new CliError(
      `no other broker can take the replicas of ${formatPartitions(stuck)}, so nothing was changed: add a ${broker.hostId === undefined ? 'broker' : 'host'} first, or lower the replication factor with 'millrace partition move'`,
    )
}

/**
 * Runs `wait`. If it fails, extends the error with the state that the broker remains in and the command that
 * undoes it.
 */
async function waitWithUndoHint(session: CliSession, id: number, wait: () => Promise<void>): Promise<void> {
  const { cluster } = session
  try {
    await wait()
  } catch (error) {
    const brokerState = error instanceof CliError ? (await describeBrokerStates(cluster)).get(id) : undefined
    if (brokerState === undefined) throw error
    const undo = brokerState === 'maintenance' ? `maintenance ${id} --disable` : `drain ${id} --cancel`
    throw new CliError(
      `${(error as CliError).message}. Broker ${id} remains in the ${brokerState} state: to undo that, run 'millrace broker ${undo}'`,
    )
  }
}

/**
 * Implements `broker maintenance`: moves leadership off a broker, which keeps its replicas as a follower.
 * `--disable` reverts this.
 */
async function brokerMaintenance(
  session: CliSession,
  id: number,
  options: StateChangeOptions,
): Promise<void> {
  const { output } = session
  const waitMs = parseWaitMs(options.wait)
  const previousState = (await describeBrokerStates(session.cluster)).get(id)
  if (previousState === 'draining' || previousState === 'leaving')
    throw new CliError(
      `cannot change maintenance mode while broker ${id} is ${previousState}: run 'millrace broker drain ${id} --cancel' first`,
    )
  if (options.disable === true) {
    await findBroker(session, id)
    await activateBroker(session.cluster, id)
    await printActive(session, id, 'is out of maintenance mode and can lead partitions again')
    return restoreLeadership(session.cluster, id, await listPlacements(session.cluster))
  }
  await findSuccessors(session, id)
  await alterBrokerState(session.cluster, id, 'maintenance')
  const unreplicated = (await replicasOn(session, id)).filter(({ replicas }) => replicas.length === 1)
  if (unreplicated.length > 0)
    output.info(
      `broker ${id} remains the leader of partitions that have no other replica: ${formatPartitions(unreplicated)}`,
    )
  const listLedPartitions = async (): Promise<readonly Placement[]> =>
    (await listPlacements(session.cluster)).filter(({ leaderId }) => leaderId === id)
  if (waitMs !== null)
    await waitWithUndoHint(session, id, () =>
      waitUntilEmpty(session, waitMs, 'transferring leadership', listLedPartitions),
    )
  return output.status(
    { broker: id, state: 'maintenance' },
    `broker ${id} is in maintenance mode: other brokers take over as leaders until you run 'millrace broker maintenance ${id} --disable'`,
  )
}

/** Implements `broker drain` and `broker decommission`: moves all of a broker's replicas to other brokers. */
async function brokerDrain(
  session: CliSession,
  id: number,
  brokerState: BrokerState,
  options: StateChangeOptions,
): Promise<void> {
  const { json, output, cluster } = session
  const waitMs = parseWaitMs(options.wait)
  if (options.cancel === true) {
    if (waitMs !== null || options.dryRun === true)
      throw usageError('--cancel cannot be used with --wait or --dry-run')
    await findBroker(session, id)
    await cancelDrain(cluster, id)
    return printActive(
      session,
      id,
      'is active again and keeps its remaining replicas; it is no longer being drained',
    )
  }
  if (brokerState === 'leaving' && !(await isMember(session, id)))
    return output.status(
      { broker: id, state: 'removed' },
      `broker ${id} is not in the cluster; it may have been removed already`,
    )
  const { broker, brokers, states, successors } = await findSuccessors(session, id)
  const obstacle =
    brokerState === 'leaving' ? await processOrderObstacle(cluster, broker, brokers, states) : null
  if (obstacle !== null) throw new CliError(obstacle)
  const { fenced } = broker
  await checkDrainable(session, broker, brokers, successors)
  const warning = json ? null : rackWarning(id, brokers)
  if (warning !== null) session.io.log(`warning: ${warning}`)
  if (options.dryRun === true) return printDrainEstimate(session, id, fenced)
  await alterBrokerState(cluster, id, brokerState)
  if (waitMs !== null)
    await waitWithUndoHint(session, id, async () => {
      await waitUntilEmpty(session, waitMs, 'draining', () => replicasOn(session, id), id)
      if (brokerState === 'leaving') await waitForVoterRemoval(session, id)
    })
  const next =
    brokerState === 'leaving'
      ? fenced
        ? 'the cluster unregisters it automatically'
        : 'once it is drained and you stop it, the cluster unregisters it in about 10 seconds'
      : 'pass --cancel to return it to service'
  const state = waitMs === null ? 'is moving its replicas to other brokers' : 'has no replicas left'
  return output.status({ broker: id, state: brokerState }, `broker ${id} ${state}: ${next}`)
}

/**
 * Waits until a drained broker is no longer a voter in the metadata quorum.
 * @throws CliError after 30 s
 */
async function waitForVoterRemoval({ cluster, io: { environment } }: CliSession, id: number): Promise<void> {
  const deadlineMs = environment.monotonicMs() + VOTER_REPLACEMENT_MS_MAX
  while ((await describeMetadataVoters(cluster)).includes(id)) {
    if (environment.monotonicMs() > deadlineMs)
      throw new CliError(
        `broker ${id} is still a voter in the metadata quorum, and no other broker has replaced it: do not stop it yet`,
      )
    await sleep(environment, POLL_INTERVAL_MS)
  }
}

async function isMember({ cluster }: CliSession, id: number): Promise<boolean> {
  const { brokers } = await cluster.withRetries({}, () => describeBrokers(cluster))
  return brokers.some(({ brokerId }) => brokerId === id)
}

function printActive({ output }: CliSession, id: number, message: string): Promise<void> {
  return output.status({ broker: id, state: 'active' }, `broker ${id} ${message}`)
}

async function replicasOn(session: CliSession, id: number): Promise<readonly Placement[]> {
  return (await listPlacements(session.cluster)).filter(({ replicas }) => replicas.includes(id))
}

/** Prints how many replicas and bytes a drain would move off a broker. */
async function printDrainEstimate(session: CliSession, id: number, isFenced: boolean): Promise<void> {
  const { output, cluster } = session
  const partitions = await replicasOn(session, id)
  const directories = isFenced ? [] : await describeLogDirectories(cluster, id)
  const bytes = directories.flatMap(({ logs }) => logs).reduce((sum, log) => sum + log.bytes, 0)
  await output.status(
    { broker: id, replicas: partitions.length, bytes },
    `dry run: ${partitions.length} replicas (${formatBytes(bytes)}) would move from broker ${id} to other brokers`,
  )
}

/** Explains why partitions are still on a broker, so that the user can decide whether to keep waiting. */
function explainRemaining(partitions: readonly Placement[], hasNoReassignments: boolean): string {
  if (partitions.every(({ leaderId }) => leaderId < 0))
    return "These partitions cannot move because they have no leader: run 'millrace cluster health'"
  if (hasNoReassignments)
    return 'No reassignment has started yet; there may be no broker that can take these replicas'
  return partitions.every(({ replicas }) => replicas.length === 1)
    ? 'These partitions have no other replica'
    : 'The operation continues in the background'
}

/**
 * Polls `listRemaining` until it returns no partitions, and shows progress. The cluster continues the
 * operation if the wait ends early.
 * @throws CliError on timeout or interruption, or if the drain stalls or is cancelled
 */
async function waitUntilEmpty(
  session: CliSession,
  waitMs: number,
  label: string,
  listRemaining: () => Promise<readonly Placement[]>,
  drainingId: number | null = null,
): Promise<void> {
  const { io, cluster } = session
  let lastActiveMs = io.environment.monotonicMs()
  await pollPartitions(session, label, waitMs, async (mustStop) => {
    const partitions = await listRemaining()
    if (partitions.length === 0) return null
    const names = formatPartitions(partitions)
    const moves =
      drainingId === null
        ? []
        : (await listOngoingReassignments(cluster)).filter(({ removing }) => removing.includes(drainingId))
    const nowMs = io.environment.monotonicMs()
    if (moves.length > 0) lastActiveMs = nowMs
    const isStuck = drainingId !== null && nowMs - lastActiveMs > DRAIN_STALL_MS
    if (isStuck && !(await describeBrokerStates(cluster)).has(drainingId))
      throw new CliError(`the drain was cancelled by another client: broker ${drainingId} keeps ${names}`)
    if (isStuck)
      throw new CliError(
        `no other broker can take the replicas of ${names}: add a broker and the drain resumes, or lower the replication factor with 'millrace partition move'`,
      )
    if (mustStop())
      throw new CliError(
        `stopped waiting, and the broker still has ${names}. ${explainRemaining(partitions, drainingId !== null && moves.length === 0)}`,
      )
    return { count: partitions.length, moves }
  })
}

/**
 * Implements `broker add`: moves a fair share of replicas and leaders to a broker that has joined the
 * cluster.
 */
async function brokerAdd(session: CliSession, id: number, options: AddOptions): Promise<number> {
  const { output, cluster } = session
  const waitMs = parseWaitMs(options.wait)
  const shouldApply = options.dryRun !== true
  if (!(await isMember(session, id)))
    throw new CliError(`broker ${id} has not joined the cluster: start it with --join first`, EXIT_NOT_FOUND)
  if (shouldApply) await activateBroker(cluster, id)
  const { brokers, partitions } = await fetchBalanceInput(cluster, await listPlacements(cluster))
  const candidates = brokers.map((broker) => (broker.id === id ? { ...broker, isEligible: true } : broker))
  const plan = planRebalance(candidates, partitions, { targetIds: [id] })
  if (plan.length === 0)
    output.info(`nothing to move: broker ${id} already has, or is receiving, its share of replicas`)
  const exitCode = await applyBalancePlan(session, plan, shouldApply, options.throttle)
  if (exitCode !== EXIT_OK || !shouldApply || waitMs === null) return exitCode
  return waitForRebalance(session, plan, waitMs, options.throttle)
}

/** Registers `broker add`, `maintenance`, `drain` and `decommission`. */
export function addBrokerLifecycleCommands(broker: CliCommand): void {
  broker
    .command('add')
    .argument('<id>', 'broker ID', parseNonNegative)
    .description('move a share of replicas and leaders to a newly joined broker')
    .option('-d, --dry-run', 'show the reassignment plan without applying it')
    .option(
      '--throttle <rate>',
      'limit replication to this many bytes per second, such as 20MB; --wait removes the limit when done',
      parseBytes,
    )
    .option('--wait <duration>', 'wait up to this long for the reassignment to finish, such as 1h')
    .kafkaAction(brokerAdd)
    .examples('millrace broker add 4 --wait 1h')
  broker
    .command('maintenance')
    .argument('<id>', 'broker ID', parseNonNegative)
    .description('move leadership off a broker and assign it no new replicas')
    .option('--disable', 'take the broker out of maintenance mode')
    .option('--wait <duration>', 'wait up to this long until the broker leads no partitions, such as 1m')
    .kafkaAction(brokerMaintenance)
    .details(
      'In maintenance mode, the broker keeps its replicas and continues as a follower. It remains the leader of partitions that no other broker can lead.',
    )
    .examples('millrace broker maintenance 3 --wait 1m', 'millrace broker maintenance 3 --disable')
  const addDrainCommand = (name: string, brokerState: BrokerState, description: string): void => {
    broker
      .command(name)
      .argument('<id>', 'broker ID', parseNonNegative)
      .description(description)
      .option('-d, --dry-run', 'show how much data would move off the broker, without moving it')
      .option('--cancel', 'stop moving replicas and return the broker to service')
      .option('--wait <duration>', 'wait up to this long until the broker has no replicas, such as 1h')
      .kafkaAction((session, id: number, options: StateChangeOptions) =>
        brokerDrain(session, id, brokerState, options),
      )
      .details(
        'If a replica cannot move to another broker, the command fails and changes nothing. Otherwise the ' +
          "cluster moves the broker's replicas in the background, even after this command exits or --wait expires.",
      )
      .examples(`millrace broker ${name} 3 --wait 1h`)
  }
  addDrainCommand('drain', 'draining', 'move all replicas off a broker, which stays in the cluster')
  addDrainCommand(
    'decommission',
    'leaving',
    'drain a broker, then remove it from the cluster once it has stopped',
  )
}
