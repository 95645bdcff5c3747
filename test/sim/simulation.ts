import { ZERO_UUID } from '../../src/base/uuid.ts'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import { makeAndDeleteTopics } from './admin-faults.ts'
import { type ClusterClient, isUnanswered } from './cluster-client.ts'
import { COMMITTED, consume, readWhole, UNCOMMITTED, watchEnd } from './consumers.ts'
import { CounterClients } from './counters.ts'
import { CutWatch } from './cuts.ts'
import { DelayedClients } from './delayed.ts'
import { someFault } from './faults.ts'
import { commitOffsets } from './groups.ts'
import { LimitClients } from './limits.ts'
import { LockClients } from './locks.ts'
import { beginGroup } from './members.ts'
import type { PartitionHistory, ReadRecord } from './partition-history.ts'
import { produceIdempotently, produceLoosely, type Target } from './producers.ts'
import { RaftWatch } from './raft-watch.ts'
import type { RareStates } from './rare-states.ts'
import { compareReplicas } from './replica-logs.ts'
import { ScheduleClients } from './schedules.ts'
import { TransactionHistory, writeTransactions } from './transactions.ts'
import { WebhookClients } from './webhooks.ts'
import { World, type WorldOptions } from './world.ts'

/** A cluster that is whole again has this long to serve everybody. */
const PROGRESS_MS_MAX = 60_000
const READ_AGAIN_MS = 2_000

/** Settings of a simulation. */
interface SimulationOptions extends WorldOptions {
  readonly minutes: number
  readonly faults: number
  /** Only faults whose name has this; all if not said. */
  readonly only?: string
}

/** The outcome of a simulation in which nothing was wrong. */
interface SimulationResult {
  readonly digest: string
  readonly acknowledged: number
  readonly events: number
  readonly timers: number
  readonly states: RareStates
}

/** Lives for some minutes of faults, then mends everything, demands progress and compares all that there is. @throws Violation */
export async function simulate(
  options: SimulationOptions,
  seen: (world: World) => void = () => {},
): Promise<SimulationResult> {
  const world = new World(options)
  seen(world)
  const onRejection = (error: unknown): void => world.fail(error)
  process.on('unhandledRejection', onRejection)
  const watch = new RaftWatch(
    (error) => world.fail(error),
    (moment, nodeId, partition) => world.came(moment, nodeId, partition),
  )
  const cuts = new CutWatch(world)
  const transactions = new TransactionHistory('transactions')
  try {
    await world.start()
    beginClients(world, transactions)
    cuts.begin(() => world.isOver)
    const { hosts = null } = options
    const hosted =
      hosts &&
      new {
        limits: LimitClients,
        counters: CounterClients,
        locks: LockClients,
        delayed: DelayedClients,
        schedules: ScheduleClients,
        webhooks: WebhookClients,
      }[hosts](world)
    hosted?.begin(() => world.isOver)
    await suffer(world, options)
    await mend(world)
    await check(world, transactions)
    cuts.finish()
    if (hosted !== null) await world.within(PROGRESS_MS_MAX, `reading ${hosts}`, hosted.finish())
  } catch (error) {
    for (const line of watch.describe()) world.events.add('replica', line)
    throw error
  } finally {
    process.off('unhandledRejection', onRejection)
    cuts.close()
    watch.close()
  }
  const { clock, events, targets } = world
  const acknowledged = targets.reduce((sum, { history }) => sum + history.acknowledgedCount, 0)
  const { states } = watch
  states.count('a transaction is committed', transactions.committedCount)
  for (const [name, count] of world.counts) states.count(name, count)
  return { digest: events.digest(), acknowledged, events: events.lineCount, timers: clock.firedCount, states }
}

function beginClients(world: World, transactions: TransactionHistory): void {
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
  const slow = { pauseMs: 2 * pauseMs, isOver }
  world.begin(writeTransactions(world.newClient('t'), world.targets, transactions, { name: 't', ...slow }))
  world.begin(makeAndDeleteTopics(world, isOver))
  world.begin(
    commitOffsets(world.newClient('g'), world.newClient('s'), world.targets[0]!.topic, 'group', slow),
  )
  beginGroup(world, isOver)
}

/** Faults come one after the other or side by side, each for a while. */
async function suffer(world: World, { minutes, faults, only }: SimulationOptions): Promise<void> {
  const endMs = world.clock.nowMs + minutes * 60_000
  const meanMs = (minutes * 60_000) / faults
  const weather = world.newClient('weather').process
  const undone: (() => void)[] = []
  for (;;) {
    const pauseMs = world.random() * 2 * meanMs
    if (world.clock.nowMs + pauseMs > endMs) break
    await world.pass(pauseMs)
    world.troublesMs.push(world.clock.nowMs)
    const { undo } = someFault(world, only)
    undone.push(undo)
    weather.setTimer(world.random() * 1.5 * meanMs, () => {
      if (!undone.includes(undo)) return
      undone.splice(undone.indexOf(undo), 1)
      undo()
    })
  }
  await world.pass(Math.max(0, endMs - world.clock.nowMs))
  for (const undo of undone.splice(0)) undo()
}

async function mend(world: World): Promise<void> {
  world.events.add('world', 'is mended')
  world.ambush = null
  for (const undo of world.lingering) undo()
  world.lingering.clear()
  for (const host of world.hosts) {
    if (host.state === 'stopping') host.kill()
    if (host.state === 'down') host.start()
    host.process.standsUntilMs = 0
    host.mendDisk()
  }
  const before = world.targets.map(({ history }) => history.acknowledgedCount)
  for (const [index, { history }] of world.targets.entries()) {
    const serves = async (): Promise<void> => {
      const { process } = world.newClient('observer')
      while (history.acknowledgedCount < before[index]! + 10) await process.sleep(100)
    }
    await world.within(PROGRESS_MS_MAX, `serving producers of ${history.name} again`, serves())
  }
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
      if (world.habits.disks !== 'rot') throw error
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
  await world.within(PROGRESS_MS_MAX, 'every broker naming all leaders', allNameLeaders(world, client))
}

/** Clients that ask around find a leader that knows only itself of it; those that keep to one broker would not. */
async function allNameLeaders({ hosts, targets }: World, client: ClusterClient): Promise<void> {
  const topics = [...new Set(targets.map(({ topic }) => topic))].map((name) => ({ name, topicId: ZERO_UUID }))
  const names = async (host: string): Promise<boolean> => {
    try {
      const told = await client.call(host, 'Metadata', 8, {
        ...defaultMetadataRequest(),
        allowAutoTopicCreation: false,
        topics,
      })
      return told.topics.every(
        ({ partitions }) => partitions.length > 0 && partitions.every(({ leaderId }) => leaderId >= 0),
      )
    } catch (error) {
      if (isUnanswered(error)) return false
      throw error
    }
  }
  for (const { name } of hosts) while (!(await names(name))) await client.process.sleep(READ_AGAIN_MS)
}
