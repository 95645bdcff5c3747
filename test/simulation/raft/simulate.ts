import { RaftSimulation } from './raft-simulation.ts'

/** A relative weight and an action. */
type WeightedAction = readonly [number, () => void]

const STEPS = 1000
const ELECTION_STEPS = 60
const ELECTION_PHASES = 5

/**
 * Runs one simulation of the Raft core. About `fuzzWeight` percent of the steps inject a fuzzed message.
 * @throws Violation, or an assertion error from the core
 */
export function simulate(
  seed: number,
  fuzzWeight = 0,
): { readonly elections: number; readonly commits: number } {
  const simulation = new RaftSimulation(seed)
  const { elections, crashes, retention, losses, unreadableLogs } = simulation.profile
  const actions: readonly WeightedAction[] = [
    [34, () => simulation.deliver()],
    [16, () => simulation.replicate()],
    [6, () => simulation.produce()],
    [17, () => simulation.syncJournal()],
    [13, () => simulation.syncFile()],
    [elections, () => simulation.elect()],
    [crashes, () => simulation.crash()],
    [retention, () => simulation.applyRetention()],
    [5, () => simulation.restart()],
    [0.6, () => simulation.depose()],
    [1, () => simulation.partition()],
    [1, () => simulation.runAdminOperation()],
    [fuzzWeight, () => simulation.injectFuzzedMessage()],
    [losses, () => simulation.loseReplica()],
    [unreadableLogs, () => simulation.toggleUnreadable()],
  ]
  run(simulation, actions, STEPS)
  simulation.checkLiveness()
  return { elections: simulation.oracle.elections, commits: simulation.oracle.commits }
}

/**
 * Simulates many elections with few writes, so that replicas drop different empty terms (ADR 41). Throws like
 * `simulate`.
 */
export function simulateElections(seed: number): { readonly elections: number; readonly commits: number } {
  const simulation = new RaftSimulation(seed)
  const { crashes, retention } = simulation.profile
  const actions: readonly WeightedAction[] = [
    [30, () => simulation.electAtOnce()],
    [10, () => simulation.deliver()],
    [10, () => simulation.replicate()],
    [2, () => simulation.produce()],
    [crashes, () => simulation.crash()],
    [retention, () => simulation.applyRetention()],
    [5, () => simulation.restart()],
    [2, () => simulation.partition()],
    [1, () => simulation.runAdminOperation()],
  ]
  for (let phase = 0; phase < ELECTION_PHASES; phase++) {
    run(simulation, actions, ELECTION_STEPS)
    simulation.catchUp()
  }
  simulation.checkLiveness()
  return { elections: simulation.oracle.elections, commits: simulation.oracle.commits }
}

function run(simulation: RaftSimulation, actions: readonly WeightedAction[], steps: number): void {
  const total = actions.reduce((sum, [weight]) => sum + weight, 0)
  for (let step = 0; step < steps; step++) {
    let choice = simulation.next() * total
    const [, action] = actions.find(([weight]) => {
      choice -= weight
      return choice < 0
    })!
    action()
  }
}
