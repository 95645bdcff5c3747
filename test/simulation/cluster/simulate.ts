import { loadAllGroupTypes } from '../../../src/broker/coordinator/groups/group-type-registry.ts'
import { loadCompiler } from '../../../src/gateway/http/request-validation.ts'
import { restorePeerRequests } from '../../support/brokers/lost-peer-requests.ts'
import { ClusterSimulation } from './cluster-simulation.ts'
import { CompactedTopicClients } from './compacted-topic.ts'
import { COMMITTED, consume, readPartition, UNCOMMITTED, watchOffsets } from './consumers.ts'
import { CounterClients } from './counter-workload.ts'
import { DelayedClients } from './delayed-record-workload.ts'
import { runElections } from './elections.ts'
import { drawFaults, injectFault } from './faults.ts'
import { startGroupMembers } from './group-members.ts'
import { ConsumerGroupWorkload } from './group-protocols/consumer-group-workload.ts'
import { ShareGroupWorkload } from './group-protocols/share-group-workload.ts'
import { ShareResetWorkload } from './group-protocols/share-reset-workload.ts'
import type { GroupWorkload, WorkloadContext } from './group-protocols/workload.ts'
import { JobClients } from './job-workload.ts'
import { LockClients } from './lock-workload.ts'
import { commitOffsets } from './offset-commits.ts'
import { runOutage } from './outages.ts'
import type { PartitionHistory, ReadRecord } from './partition-history.ts'
import { produceAtMostOnce, produceIdempotently, type Target } from './producers.ts'
import { RaftMonitor } from './raft-monitor.ts'
import type { RareStates } from './rare-state-counters.ts'
import { LimitClients } from './rate-limit-workload.ts'
import { OpenReplicas } from './replica-inspector.ts'
import { compareReplicas } from './replica-log-checker.ts'
import { compareReads } from './replica-read-checker.ts'
import type { Scenario } from './scenario.ts'
import { ScheduleClients } from './schedule-workload.ts'
import { SnapshotChecker } from './snapshot-checker.ts'
import { TieredWorkload } from './tiered/tiered-workload.ts'
import { TopicChurn } from './topic-churn.ts'
import { TransactionHistory, writeTransactions } from './transactions.ts'
import { WebhookClients } from './webhook-workload.ts'

/** The deadline for a restored cluster to serve all clients. */
const PROGRESS_MS_MAX = 60_000
const RETRY_MS = 2_000
/** Some random faults end on their own timers, at most this long after the phase. */
const AFTERMATH_MS = 6_000
/** The share of random faults that outlast the broker's timeouts, and their maximum duration. */
const LONG_FAULT_PROBABILITY = 0.1
const LONG_FAULT_MS_MAX = 45_000

const SERVICE_CLIENTS = {
  limits: LimitClients,
  counters: CounterClients,
  locks: LockClients,
  delayed: DelayedClients,
  schedules: ScheduleClients,
  webhooks: WebhookClients,
  jobs: JobClients,
}

/** The last step of a workload, which runs on the restored cluster. */
interface FinalCheck {
  readonly description: string | (() => string)
  readonly run: () => Promise<void>
}

/** The result of a run without violations. */
interface SimulationResult {
  readonly digest: string
  readonly acknowledged: number
  readonly events: number
  readonly timers: number
  readonly states: RareStates
}

/** Runs a scenario, then ends all faults, demands progress and checks all data. @throws Violation */
export async function simulate(
  scenario: Scenario,
  onCreated: (simulation: ClusterSimulation) => void = () => {},
  print?: (line: string) => void,
): Promise<SimulationResult> {
  // Otherwise only the first run of a process would wait for the code, and runs would not be reproducible.
  await Promise.all([loadAllGroupTypes(), loadCompiler()])
  const simulation = new ClusterSimulation(scenario, print)
  onCreated(simulation)
  const onRejection = (error: unknown): void => simulation.fail(error)
  process.on('unhandledRejection', onRejection)
  const monitor = new RaftMonitor(
    (error) => simulation.fail(error),
    (event, nodeId, partition) => simulation.onLeaderEvent(event, nodeId, partition),
  )
  const snapshots = scenario.workloads.includes('snapshots') ? new SnapshotChecker(simulation) : null
  const replicas = new OpenReplicas(simulation.hosts)
  const transactions = new TransactionHistory('transactions')
  try {
    await simulation.start()
    startDataClients(simulation)
    const finalChecks = startWorkloads(simulation, transactions)
    const tiered = simulation.bucket && new TieredWorkload(simulation)
    snapshots?.start(() => simulation.isFinished)
    await runFaults(simulation, replicas)
    await recover(simulation)
    for (const { description, run } of finalChecks)
      await simulation.within(PROGRESS_MS_MAX, description, run())
    await checkData(simulation, transactions)
    snapshots?.finish()
    await simulation.untilHealthy()
    await compareReads(simulation, replicas)
    await tiered?.finish(replicas)
  } catch (error) {
    for (const line of monitor.describe()) simulation.events.add('replica', line)
    throw error
  } finally {
    restorePeerRequests()
    process.off('unhandledRejection', onRejection)
    replicas.close()
    snapshots?.close()
    monitor.close()
  }
  const { clock, events, targets } = simulation
  const acknowledged = targets.reduce((sum, { history }) => sum + history.acknowledgedCount, 0)
  const { states } = monitor
  states.count('a transaction is committed', transactions.committedCount)
  for (const [name, count] of simulation.counts) states.count(name, count)
  return { digest: events.digest(), acknowledged, events: events.lineCount, timers: clock.firedCount, states }
}

function startDataClients(simulation: ClusterSimulation): void {
  const isFinished = (): boolean => simulation.isFinished
  const { pauseMs } = simulation.profile
  const options = { pauseMs, isFinished }
  for (const [index, target] of simulation.targets.entries()) {
    const name = `p${index}`
    const isTiered = simulation.bucket !== null
    simulation.spawn(produceIdempotently(simulation.newClient(name), target, { name, isTiered, ...options }))
    simulation.spawn(
      produceAtMostOnce(simulation.newClient(`l${index}`), target, { name: `${index}`, ...options }),
    )
    simulation.spawn(consume(simulation.newClient(`r${index}`), target, isFinished))
    simulation.spawn(watchOffsets(simulation.newClient(`e${index}`), target, isFinished))
  }
}

/** Starts the optional workloads of the scenario. */
function startWorkloads(
  simulation: ClusterSimulation,
  transactions: TransactionHistory,
): readonly FinalCheck[] {
  const { workloads, hosts } = simulation.scenario
  const isFinished = (): boolean => simulation.isFinished
  const slow = { pauseMs: 2 * simulation.profile.pauseMs, isFinished }
  const checks: FinalCheck[] = []
  if (workloads.includes('transactions')) {
    const writing = writeTransactions(simulation.newClient('t'), simulation.targets, transactions, {
      name: 't',
      ...slow,
    })
    simulation.spawn(writing)
    checks.push({ description: 'ending the last transaction', run: () => writing })
  }
  if (workloads.includes('groups')) {
    simulation.spawn(
      commitOffsets(
        simulation.newClient('g'),
        simulation.newClient('s'),
        simulation.targets[0]!.topic,
        'group',
        slow,
      ),
    )
    startGroupMembers(simulation, isFinished)
  }
  if (workloads.includes('compaction')) {
    const clients = new CompactedTopicClients(simulation)
    clients.start()
    checks.push({ description: 'reading the compacted topic', run: () => clients.finish() })
  }
  for (const name of workloads.includes('topics') ? ['churn-a', 'churn-b'] : []) {
    const churn = new TopicChurn(simulation, name)
    churn.start()
    checks.push({ description: () => churn.status, run: () => churn.finish() })
  }
  if (hosts !== null) {
    const clients = new SERVICE_CLIENTS[hosts](simulation)
    clients.start(isFinished)
    checks.push({ description: `reading ${hosts}`, run: () => clients.finish() })
  }
  for (const group of startGroupWorkloads(simulation))
    checks.push({ description: () => group.status, run: () => group.finish() })
  return checks
}

function startGroupWorkloads(simulation: ClusterSimulation): readonly GroupWorkload[] {
  const { workloads, brokers, disks } = simulation.scenario
  const context: WorkloadContext = {
    pauseMs: simulation.profile.pauseMs / 5,
    replicas: Math.min(3, brokers),
    hasDiskDamage: disks === 'damage',
    newClient: (name) => simulation.newClient(name),
    spawn: (work) => simulation.spawn(work),
    countEvent: (description) => simulation.countEvent(description),
  }
  return [
    workloads.includes('consumer-group') && new ConsumerGroupWorkload(context),
    workloads.includes('share-group') && new ShareGroupWorkload(context, { hasDeadLetters: false }),
    workloads.includes('share-group') && new ShareResetWorkload(context),
    workloads.includes('dead-letters') && new ShareGroupWorkload(context, { hasDeadLetters: true }),
  ].filter((workload) => workload !== false)
}

/** Runs the random faults, and the episode before or between them. */
async function runFaults(simulation: ClusterSimulation, replicas: OpenReplicas): Promise<void> {
  const { episode, minutes, faults, disks } = simulation.scenario
  const kinds = drawFaults(simulation)
  const injectFor = (share: number): Promise<void> =>
    injectRandomFaults(simulation, share * minutes * 60_000, (minutes * 60_000) / faults, () =>
      injectFault(simulation, kinds),
    )
  if (episode === null) return await injectFor(1)
  // An outage needs intact replicas on the remaining brokers, and damage can stay undetected for a while.
  const shareBefore = disks !== 'damage' && simulation.random() < 0.3 ? 0.25 : 0
  if (shareBefore > 0) await injectFor(shareBefore)
  simulation.restore()
  await simulation.advance(AFTERMATH_MS)
  await simulation.untilHealthy()
  await (episode === 'elections' ? runElections(simulation, replicas) : runOutage(simulation, episode))
  await injectFor(0.5 - shareBefore)
}

/** Injects a fault every `meanMs` on average. Faults can overlap, and all of them end with the phase. */
async function injectRandomFaults(
  simulation: ClusterSimulation,
  durationMs: number,
  meanMs: number,
  inject: () => () => void,
): Promise<void> {
  const endMs = simulation.clock.nowMs + durationMs
  const active = new Set<{ readonly undo: () => void }>()
  simulation.isInjectingFaults = true
  for (;;) {
    const pauseMs = simulation.random() * 2 * meanMs
    if (!(simulation.clock.nowMs + pauseMs < endMs)) break
    await simulation.advance(pauseMs)
    simulation.disruptionsMs.push(simulation.clock.nowMs)
    const fault = { undo: inject() }
    active.add(fault)
    const faultMsMax = simulation.random() < LONG_FAULT_PROBABILITY ? LONG_FAULT_MS_MAX : 1.5 * meanMs
    simulation.admin.process.setTimer(simulation.random() * faultMsMax, () => {
      if (active.delete(fault)) fault.undo()
    })
  }
  await simulation.advance(Math.max(0, endMs - simulation.clock.nowMs))
  simulation.isInjectingFaults = false
  for (const { undo } of active) undo()
  active.clear()
}

async function recover(simulation: ClusterSimulation): Promise<void> {
  simulation.restore()
  const before = simulation.targets.map(({ history }) => history.acknowledgedCount)
  for (const [index, { history }] of simulation.targets.entries()) {
    const waitForProgress = async (): Promise<void> => {
      const { process } = simulation.newClient('observer')
      while (history.acknowledgedCount < before[index]! + 10) await process.sleep(100)
    }
    await simulation.within(PROGRESS_MS_MAX, `serving producers of ${history.name} again`, waitForProgress())
  }
  // A broker whose clock is behind would hold back delayed records for up to an hour.
  if (simulation.scenario.hosts === 'delayed')
    for (const { process } of simulation.hosts) process.wallAheadMs = 0
  simulation.end()
  await simulation.advance(5_000)
}

/**
 * Compares the files of all replicas. In runs with disk damage, retries to give the broker time to repair it.
 */
async function compareReplicaFiles(
  simulation: ClusterSimulation,
  { name, startOffset }: PartitionHistory,
  endOffset: number,
): Promise<void> {
  const { process } = simulation.newClient('comparer')
  for (;;)
    try {
      return await compareReplicas(simulation.hosts, name, { startOffset, endOffset })
    } catch (error) {
      if (simulation.scenario.disks !== 'damage') throw error
      simulation.events.add('cluster', (error as Error).message)
      await process.sleep(RETRY_MS)
    }
}

/** Reads all data partitions and checks them against the client histories. */
async function checkData(simulation: ClusterSimulation, transactions: TransactionHistory): Promise<void> {
  const client = simulation.newClient('checker')
  const readWithRetry = async (
    target: Target,
    isolation: number,
  ): Promise<NonNullable<Awaited<ReturnType<typeof readPartition>>>> => {
    for (;;) {
      const { endSeen } = target.history
      const found = await readPartition(client, target, isolation)
      // A producer's last batch can be acknowledged during the read, beyond the end offset that the read has used.
      if (found !== null && target.history.endSeen === endSeen) return found
      await client.process.sleep(RETRY_MS)
    }
  }
  const committed: (readonly ReadRecord[])[] = []
  for (const target of simulation.targets) {
    const { name } = target.history
    const all = await simulation.within(
      PROGRESS_MS_MAX,
      `reading ${name}`,
      readWithRetry(target, UNCOMMITTED),
    )
    target.history.checkFinal(all.records, all.endOffset)
    await simulation.within(
      PROGRESS_MS_MAX,
      'comparing replicas',
      compareReplicaFiles(simulation, target.history, all.endOffset),
    )
    const stable = await simulation.within(
      PROGRESS_MS_MAX,
      `reading the committed records of ${name}`,
      readWithRetry(target, COMMITTED),
    )
    committed.push(stable.records)
  }
  transactions.checkFinal(committed, simulation.targets)
}
