import { CompactedTopicClients } from './compacted-topic.ts'
import { COMMITTED, consume, readWhole, UNCOMMITTED, watchEnd } from './consumers.ts'
import { CounterClients } from './counters.ts'
import { CutWatch } from './cuts.ts'
import { DelayedClients } from './delayed.ts'
import { runElections } from './elections.ts'
import { drawFaults, injectFault } from './faults.ts'
import { commitOffsets } from './groups.ts'
import { LimitClients } from './limits.ts'
import { LockClients } from './locks.ts'
import { beginGroup } from './members.ts'
import { OpenReplicas } from './open-replicas.ts'
import { runOutage } from './outages.ts'
import type { PartitionHistory, ReadRecord } from './partition-history.ts'
import { produceIdempotently, produceLoosely, type Target } from './producers.ts'
import { RaftWatch } from './raft-watch.ts'
import type { RareStates } from './rare-states.ts'
import { compareReplicas } from './replica-logs.ts'
import { compareReads } from './replica-reads.ts'
import type { Scenario } from './scenario.ts'
import { ScheduleClients } from './schedules.ts'
import { TopicChurn } from './topic-churn.ts'
import { TransactionHistory, writeTransactions } from './transactions.ts'
import { WebhookClients } from './webhooks.ts'
import { World } from './world.ts'

/** A cluster that is whole again has this long to serve everybody. */
const PROGRESS_MS_MAX = 60_000
const READ_AGAIN_MS = 2_000
/** Some random faults end on their own timers, at most this long after the phase. */
const AFTERMATH_MS = 6_000
/** The share of random faults that outlast the broker's timeouts, and their maximum duration. */
const LONG_FAULT_CHANCE = 0.1
const LONG_FAULT_MS_MAX = 45_000

const SERVICE_CLIENTS = {
  limits: LimitClients,
  counters: CounterClients,
  locks: LockClients,
  delayed: DelayedClients,
  schedules: ScheduleClients,
  webhooks: WebhookClients,
}

/** The last step of a workload, which runs on the restored cluster. */
interface FinalCheck {
  readonly description: string | (() => string)
  readonly run: () => Promise<void>
}

/** The outcome of a simulation in which nothing was wrong. */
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
  seen: (world: World) => void = () => {},
  print?: (line: string) => void,
): Promise<SimulationResult> {
  const world = new World(scenario, print)
  seen(world)
  const onRejection = (error: unknown): void => world.fail(error)
  process.on('unhandledRejection', onRejection)
  const watch = new RaftWatch(
    (error) => world.fail(error),
    (moment, nodeId, partition) => world.came(moment, nodeId, partition),
  )
  const cuts = scenario.workloads.includes('snapshots') ? new CutWatch(world) : null
  const replicas = new OpenReplicas(world.hosts)
  const transactions = new TransactionHistory('transactions')
  try {
    await world.start()
    beginDataClients(world)
    const finalChecks = beginWorkloads(world, transactions)
    cuts?.begin(() => world.isOver)
    await runFaults(world, replicas)
    await mend(world)
    for (const { description, run } of finalChecks) await world.within(PROGRESS_MS_MAX, description, run())
    await check(world, transactions)
    cuts?.finish()
    await world.untilHealthy()
    await compareReads(world, replicas)
  } catch (error) {
    for (const line of watch.describe()) world.events.add('replica', line)
    throw error
  } finally {
    process.off('unhandledRejection', onRejection)
    replicas.close()
    cuts?.close()
    watch.close()
  }
  const { clock, events, targets } = world
  const acknowledged = targets.reduce((sum, { history }) => sum + history.acknowledgedCount, 0)
  const { states } = watch
  states.count('a transaction is committed', transactions.committedCount)
  for (const [name, count] of world.counts) states.count(name, count)
  return { digest: events.digest(), acknowledged, events: events.lineCount, timers: clock.firedCount, states }
}

function beginDataClients(world: World): void {
  const isOver = (): boolean => world.isOver
  const { pauseMs } = world.habits
  const options = { pauseMs, isOver }
  for (const [index, target] of world.targets.entries()) {
    const name = `p${index}`
    world.begin(produceIdempotently(world.newClient(name), target, { name, ...options }))
    world.begin(produceLoosely(world.newClient(`l${index}`), target, { name: `${index}`, ...options }))
    world.begin(consume(world.newClient(`r${index}`), target, isOver))
    world.begin(watchEnd(world.newClient(`e${index}`), target, isOver))
  }
}

/** Starts the optional workloads of the scenario. */
function beginWorkloads(world: World, transactions: TransactionHistory): readonly FinalCheck[] {
  const { workloads, hosts } = world.scenario
  const isOver = (): boolean => world.isOver
  const slow = { pauseMs: 2 * world.habits.pauseMs, isOver }
  const checks: FinalCheck[] = []
  if (workloads.includes('transactions')) {
    const writing = writeTransactions(world.newClient('t'), world.targets, transactions, {
      name: 't',
      ...slow,
    })
    world.begin(writing)
    checks.push({ description: 'ending the last transaction', run: () => writing })
  }
  if (workloads.includes('groups')) {
    world.begin(
      commitOffsets(world.newClient('g'), world.newClient('s'), world.targets[0]!.topic, 'group', slow),
    )
    beginGroup(world, isOver)
  }
  if (workloads.includes('compaction')) {
    const clients = new CompactedTopicClients(world)
    clients.begin()
    checks.push({ description: 'reading the compacted topic', run: () => clients.finish() })
  }
  for (const name of workloads.includes('topics') ? ['churn-a', 'churn-b'] : []) {
    const churn = new TopicChurn(world, name)
    churn.begin()
    checks.push({ description: () => churn.status, run: () => churn.finish() })
  }
  if (hosts !== null) {
    const clients = new SERVICE_CLIENTS[hosts](world)
    clients.begin(isOver)
    checks.push({ description: `reading ${hosts}`, run: () => clients.finish() })
  }
  return checks
}

/** Runs the random faults, and the episode before or between them. */
async function runFaults(world: World, replicas: OpenReplicas): Promise<void> {
  const { episode, minutes, faults, disks } = world.scenario
  const kinds = drawFaults(world)
  const injectFor = (share: number): Promise<void> =>
    injectRandomFaults(world, share * minutes * 60_000, (minutes * 60_000) / faults, () =>
      injectFault(world, kinds),
    )
  if (episode === null) return await injectFor(1)
  // An outage needs intact replicas on the remaining brokers, and damage can stay undetected for a while.
  const shareBefore = disks !== 'damage' && world.random() < 0.3 ? 0.25 : 0
  if (shareBefore > 0) await injectFor(shareBefore)
  world.restore()
  await world.pass(AFTERMATH_MS)
  await world.untilHealthy()
  await (episode === 'elections' ? runElections(world, replicas) : runOutage(world, episode))
  await injectFor(0.5 - shareBefore)
}

/** Injects a fault every `meanMs` on average. Faults can overlap, and all of them end with the phase. */
async function injectRandomFaults(
  world: World,
  durationMs: number,
  meanMs: number,
  inject: () => () => void,
): Promise<void> {
  const endMs = world.clock.nowMs + durationMs
  const active = new Set<{ readonly undo: () => void }>()
  world.isInjectingFaults = true
  for (;;) {
    const pauseMs = world.random() * 2 * meanMs
    if (!(world.clock.nowMs + pauseMs < endMs)) break
    await world.pass(pauseMs)
    world.troublesMs.push(world.clock.nowMs)
    const fault = { undo: inject() }
    active.add(fault)
    const faultMsMax = world.random() < LONG_FAULT_CHANCE ? LONG_FAULT_MS_MAX : 1.5 * meanMs
    world.admin.process.setTimer(world.random() * faultMsMax, () => {
      if (active.delete(fault)) fault.undo()
    })
  }
  await world.pass(Math.max(0, endMs - world.clock.nowMs))
  world.isInjectingFaults = false
  for (const { undo } of active) undo()
  active.clear()
}

async function mend(world: World): Promise<void> {
  world.restore()
  const before = world.targets.map(({ history }) => history.acknowledgedCount)
  for (const [index, { history }] of world.targets.entries()) {
    const serves = async (): Promise<void> => {
      const { process } = world.newClient('observer')
      while (history.acknowledgedCount < before[index]! + 10) await process.sleep(100)
    }
    await world.within(PROGRESS_MS_MAX, `serving producers of ${history.name} again`, serves())
  }
  // A broker whose clock is behind would hold back delayed records for up to an hour.
  if (world.scenario.hosts === 'delayed') for (const { process } of world.hosts) process.wallAheadMs = 0
  world.end()
  await world.pass(5_000)
}

/** Compares the files of all replicas. Where a disk has changed what it holds the broker has some time to bring that back. */
async function compared(
  world: World,
  { name, startOffset }: PartitionHistory,
  endOffset: number,
): Promise<void> {
  const { process } = world.newClient('comparer')
  for (;;)
    try {
      return await compareReplicas(world.hosts, name, { startOffset, endOffset })
    } catch (error) {
      if (world.scenario.disks !== 'damage') throw error
      world.events.add('world', (error as Error).message)
      await process.sleep(READ_AGAIN_MS)
    }
}

/** Reads all that there is, and compares it with what clients were told. */
async function check(world: World, transactions: TransactionHistory): Promise<void> {
  const client = world.newClient('checker')
  const whole = async (
    target: Target,
    isolation: number,
  ): Promise<NonNullable<Awaited<ReturnType<typeof readWhole>>>> => {
    for (;;) {
      const found = await readWhole(client, target, isolation)
      if (found !== null) return found
      await client.process.sleep(READ_AGAIN_MS)
    }
  }
  const committed: (readonly ReadRecord[])[] = []
  for (const target of world.targets) {
    const { name } = target.history
    const all = await world.within(PROGRESS_MS_MAX, `reading ${name}`, whole(target, UNCOMMITTED))
    target.history.finished(all.records, all.endOffset)
    await world.within(PROGRESS_MS_MAX, 'comparing replicas', compared(world, target.history, all.endOffset))
    const stable = await world.within(
      PROGRESS_MS_MAX,
      `reading what is committed of ${name}`,
      whole(target, COMMITTED),
    )
    committed.push(stable.records)
  }
  transactions.finished(committed, world.targets)
}
