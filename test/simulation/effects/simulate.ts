import { EffectsSimulation } from './effects-simulation.ts'
import type { SourcePartition } from './source-partition.ts'
import { Violation } from './violation.ts'

/** A relative weight and an action. */
type WeightedAction = readonly [number, (simulation: EffectsSimulation) => void]

const ACTIONS: readonly WeightedAction[] = [
  [35, ({ network }) => network.deliver()],
  [10, (simulation) => simulation.write(simulation.random.pick(simulation.sources))],
  [8, ({ random, sources }) => commitSource(random.pick(sources), (count) => random.below(count + 1))],
  [10, (simulation) => simulation.command()],
  [12, ({ random, machines }) => random.pick(machines).commit(1 + random.below(3))],
  [8, ({ random, topics }) => random.pick(topics.all).commit(random.below(4))],
  [1.5, (simulation) => simulation.lead(simulation.random.pick(simulation.machines))],
  [1.5, ({ random, topics }) => random.pick(topics.all).changeLeader()],
  [1, changeSourceLeader],
  [2, depose],
  [1, closeStaleReader],
  [1, applyRetention],
  [0.5, skipAhead],
  [0.5, rejectWritesTemporarily],
  [0.5, ({ random, leaderships }) => random.pick(leaderships).log.failNextAppend()],
  [0.3, ({ topics }) => topics.grow()],
  [0.3, deleteTopic],
  [0.5, loseProducerState],
  [1, ({ random, clock }) => clock.advance(random.below(7_000))],
]
const TOTAL_WEIGHT = ACTIONS.reduce((sum, [weight]) => sum + weight, 0)

const ROUNDS_MAX = 200
const MESSAGES_MAX = 20_000

/**
 * Runs `steps` steps of random actions, waits until the simulation is idle, and checks it.
 * @throws Violation
 */
export async function simulate(seed: number, steps: number): Promise<void> {
  const simulation = new EffectsSimulation(seed)
  const { random, clock } = simulation
  for (let step = 0; step < steps; step++) {
    for (let count = 1 + random.below(3); count > 0; count--) runRandomAction(simulation)
    await clock.settle()
    clock.advance(random.below(20))
    simulation.oracle.check()
  }
  await quiesce(simulation)
  simulation.oracle.check()
  simulation.oracle.checkEnd()
}

function runRandomAction(simulation: EffectsSimulation): void {
  let choice = simulation.random.next() * TOTAL_WEIGHT
  const [, action] = ACTIONS.find(([weight]) => {
    choice -= weight
    return choice < 0
  })!
  action(simulation)
}

function commitSource(source: SourcePartition, more: (count: number) => number): void {
  source.commitTo(source.committedEnd + more(source.entries.length - source.committedEnd))
}

function changeSourceLeader(simulation: EffectsSimulation): void {
  const source = simulation.random.pick(simulation.sources)
  source.changeLeader()
  simulation.read(source)
}

/** Notifies a stale leader that it has lost the leadership of its state machine. */
function depose(simulation: EffectsSimulation): void {
  const { random, leaderships } = simulation
  const old = leaderships.filter(({ log, partition }) => partition.leader !== log)
  if (old.length === 0) return
  const deposed = random.pick(old)
  deposed.log.setRejection('not-leader')
  if (random.chance(0.5)) deposed.host.partitions.resign(deposed.partition.index)
  simulation.leaderships = leaderships.filter((other) => other !== deposed)
}

function closeStaleReader(simulation: EffectsSimulation): void {
  const newest = simulation.sources.map((source) =>
    simulation.readers.findLast((reading) => reading.source === source),
  )
  const reading = simulation.random.pick(simulation.readers)
  if (newest.includes(reading)) return
  reading.reader.close()
  simulation.readers = simulation.readers.filter((other) => other !== reading)
}

/** Sends an empty slice at the end of a source, which must not move a position past unread records. */
function skipAhead(simulation: EffectsSimulation): void {
  const source = simulation.random.pick(simulation.sources)
  if (simulation.oracle.consumedOffsetOf(source) === 0) return
  const { index } = simulation.random.pick(simulation.machines)
  const { id, startOffset, committedEnd } = source
  const slice = { source: id, startOffset, fromOffset: committedEnd, endOffset: committedEnd }
  void simulation.hostOf(index).input.consume(index, slice)
}

/** Deletes old source records, including unconsumed ones if `outrunsReaders` is set. */
function applyRetention({ random, sources, profile, oracle }: EffectsSimulation): void {
  const source = random.pick(sources)
  const end = profile.outrunsReaders ? source.committedEnd : oracle.consumedOffsetOf(source)
  source.startOffset = Math.max(source.startOffset, end - random.below(5))
}

/** Makes a log reject writes for a while, as on a full disk. */
function rejectWritesTemporarily({ random, leaderships, clock }: EffectsSimulation): void {
  const { log } = random.pick(leaderships)
  if (log.rejection() !== null) return
  log.setRejection('unavailable')
  clock.setTimer(random.below(3_000), () => {
    if (log.rejection() === 'unavailable') log.setRejection(null)
  })
}

function loseProducerState({ random, topics, profile }: EffectsSimulation): void {
  if (profile.losesProducerState) random.pick(topics.newest).loseProducerState()
}

function deleteTopic({ random, topics, hosts }: EffectsSimulation): void {
  const topicId = topics.recreate()
  for (const host of hosts) if (random.chance(0.5)) host.topicDeleted(topicId)
}

/** Ends all faults, deposes stale leaders, and delivers and commits until no work remains. */
async function quiesce(simulation: EffectsSimulation): Promise<void> {
  const { clock, network, topics, machines, sources } = simulation
  network.isReliable = true
  for (const { log, partition } of simulation.leaderships)
    if (partition.leader !== log) log.setRejection('not-leader')
    else if (log.rejection() !== null) log.setRejection(null)
  for (const { reader, source } of simulation.readers)
    if (reader !== simulation.readers.findLast((one) => one.source === source)!.reader) reader.close()
  for (const source of sources) source.finish()
  let messages = 0
  for (let round = 0; round < ROUNDS_MAX && messages < MESSAGES_MAX; round++) {
    await clock.settle()
    for (; network.count > 0 && messages < MESSAGES_MAX; messages++) {
      network.deliver()
      await clock.settle()
    }
    for (const machine of machines) machine.commit(Number.POSITIVE_INFINITY)
    for (const topic of topics.all) topic.commit()
    await clock.settle()
    if (network.count === 0 && clock.pendingTimers === 0) return
    clock.advance(500)
  }
  throw new Violation(
    `the simulation never became idle: ${clock.pendingTimers} timers, ${network.count} messages`,
  )
}
