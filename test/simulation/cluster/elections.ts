import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { CommandProcessor } from '../../../src/state-machine/command-processor.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { tryCommitOffset } from './offset-commits.ts'
import type { OpenReplicas } from './replica-inspector.ts'
import { Violation } from './violation.ts'

const IDLE_TOPIC = 'idle'
const OFFSETS_TOPIC = '__consumer_offsets'
const IDLE_ELECTIONS = 80
const COORDINATOR_ELECTIONS = 30
/**
 * The most term marks (entries that record the start of a Raft term) that a replica may keep after many
 * elections. Far below one per election, with a margin for lazy cleanup.
 */
const MARKS_MAX = 30
const MACHINES_MAX = 10
const POLL_MS = 10
const PHASE_MS_MAX = 120_000

/**
 * Changes the leader of an idle partition and of a group coordinator many times. Neither the Raft marks of
 * the partition nor the state machines in memory may grow with the number of elections. @throws Violation
 */
export async function runElections(simulation: ClusterSimulation, replicas: OpenReplicas): Promise<void> {
  simulation.events.add('fault', 'elections')
  await simulation.within(PHASE_MS_MAX, 'preparing the elections', prepare(simulation))
  const changeLeaders = (topic: string, count: number): Promise<void> =>
    simulation.within(
      PHASE_MS_MAX,
      `${count} elections in ${topic}-0`,
      transferLeadership(simulation, replicas, topic, count),
    )
  await changeLeaders(IDLE_TOPIC, IDLE_ELECTIONS)
  const machines = await machinesStartedBy(() => changeLeaders(OFFSETS_TOPIC, COORDINATOR_ELECTIONS))
  await simulation.advance(2_000)
  for (const { host, partition } of replicas.of(IDLE_TOPIC, 0)) {
    const { count } = partition.log.marks
    if (count > MARKS_MAX)
      throw new Violation(
        `${host} keeps ${count} marks of an idle partition after ${IDLE_ELECTIONS} elections`,
      )
  }
  await collectGarbage()
  const liveCount = machines.filter((machine) => machine.deref() !== undefined).length
  if (liveCount > MACHINES_MAX)
    throw new Violation(
      `${liveCount} state machines remain in memory after ${COORDINATOR_ELECTIONS} elections`,
    )
  simulation.countEvent('a series of elections leaves bounded state')
}

async function prepare(simulation: ClusterSimulation): Promise<void> {
  const client = simulation.newClient('elections')
  await simulation.ensureTopic(client, IDLE_TOPIC, {}, 1)
  // The first commit creates the offsets topic.
  while ((await tryCommitOffset(client, IDLE_TOPIC, 'elections', 0)) !== true) await client.backOff()
}

async function transferLeadership(
  simulation: ClusterSimulation,
  replicas: OpenReplicas,
  topic: string,
  count: number,
): Promise<void> {
  const leader = (): Partition | undefined =>
    replicas.of(topic, 0).find(({ partition }) => partition.replica.consensus.role === 'leader')?.partition
  for (let left = count; left > 0; ) {
    await simulation.admin.process.sleep(POLL_MS)
    const consensus = leader()?.replica.consensus
    const others = consensus?.voters.current.filter((voter) => voter !== consensus.self) ?? []
    const successor = others[Math.floor(simulation.random() * others.length)]
    if (successor !== undefined && consensus!.transferTo(successor) === null) left--
  }
}

/** Returns weak references to the state machines that any broker starts during `work`. */
async function machinesStartedBy(work: () => Promise<void>): Promise<readonly WeakRef<object>[]> {
  const machines: WeakRef<object>[] = []
  const { start } = CommandProcessor.prototype
  CommandProcessor.prototype.start = function () {
    machines.push(new WeakRef(this))
    return start.call(this)
  }
  try {
    await work()
  } finally {
    CommandProcessor.prototype.start = start
  }
  return machines
}

async function collectGarbage(): Promise<void> {
  // A weak reference keeps its target until the end of the current event loop iteration.
  await setImmediate()
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  collect()
}
