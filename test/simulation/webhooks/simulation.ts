import { Violation } from '../cluster/violation.ts'
import { DeliverySimulation } from './delivery-simulation.ts'

/** A simulation action and its relative frequency. */
type WeightedAction = readonly [number, (simulation: DeliverySimulation) => void]

const ACTIONS: readonly WeightedAction[] = [
  [50, (simulation) => simulation.write()],
  [6, (simulation) => simulation.put()],
  [1, (simulation) => simulation.delete()],
  [1, recreateWebhook],
  [2, (simulation) => simulation.pause()],
  [3, (simulation) => simulation.resume()],
  [1, (simulation) => simulation.replay()],
  [10, (simulation) => simulation.changeBehaviour()],
  [2, failOver],
  [2, rejectCommands],
  [1, stallCommits],
  [1, applyRetention],
  [1, expireRecords],
  [1, growTopic],
  [1, createTopic],
  [0.3, deleteTopic],
  [0.5, rejectTopicCreation],
]
const TOTAL_WEIGHT = ACTIONS.reduce((sum, [weight]) => sum + weight, 0)
/**
 * The time allowed for pending deliveries after faults stop. Covers consecutive retry delays and long polls.
 */
const DRAIN_MS = 400_000
const IDLE_MS = 60_000
/**
 * The most timers that may fire while webhook delivery is idle for one minute. Allows for topic polling and
 * long-poll timeouts.
 */
const IDLE_TIMERS_MAX = 3_000

/**
 * Runs `steps` random actions, then stops the faults and drains all deliveries.
 * @throws Violation if an invariant is violated.
 */
export async function simulate(seed: number, steps: number): Promise<void> {
  const simulation = new DeliverySimulation(seed)
  const { random, clock, leader } = simulation
  for (let count = 1 + random.below(5); count > 0; count--) simulation.put()
  for (let step = 0; step < steps; step++) {
    runRandomAction(simulation)
    await advance(simulation, random.chance(0.05) ? random.below(5_000) : random.below(200))
    simulation.checkNow()
  }
  await drain(simulation)
  simulation.checkEnd()
  check(simulation)
  const { submitCount } = leader
  const { firedCount } = clock
  await advance(simulation, IDLE_MS)
  if (leader.submitCount > submitCount)
    simulation.reportViolation(`${leader.submitCount - submitCount} commands were submitted while idle`)
  if (clock.firedCount - firedCount > IDLE_TIMERS_MAX)
    simulation.reportViolation(`${clock.firedCount - firedCount} timers fired while idle`)
  check(simulation)
}

function check({ violation }: DeliverySimulation): void {
  if (violation !== null) throw new Violation(violation)
}

async function advance(simulation: DeliverySimulation, ms: number): Promise<void> {
  await simulation.clock.run(simulation.clock.nowMs + ms, () => simulation.violation !== null)
  check(simulation)
}

function runRandomAction(simulation: DeliverySimulation): void {
  let choice = simulation.random.next() * TOTAL_WEIGHT
  const [, action] = ACTIONS.find(([weight]) => {
    choice -= weight
    return choice < 0
  })!
  action(simulation)
}

/** Deletes a webhook and immediately puts one, possibly with the same ID. */
function recreateWebhook(simulation: DeliverySimulation): void {
  simulation.delete()
  simulation.put()
}

function failOver(simulation: DeliverySimulation): void {
  if (!simulation.leader.hasLeader) return
  simulation.disturb()
  void simulation.leader.failOver().then(() => simulation.disturb())
}

/** Temporarily rejects all commands from the worker. */
function rejectCommands(simulation: DeliverySimulation): void {
  const { random, leader, driver } = simulation
  leader.rejection = random.pick(['overloaded', 'unavailable'])
  driver.setTimer(random.below(3_000), () => {
    leader.rejection = null
    simulation.disturb()
  })
}

/** Temporarily stops commits, so that commands time out with an unknown outcome. */
function stallCommits(simulation: DeliverySimulation): void {
  const { random, leader, driver } = simulation
  leader.isStalled = true
  driver.setTimer(random.below(12_000), () => {
    leader.isStalled = false
    simulation.disturb()
  })
}

function applyRetention({ random, topics }: DeliverySimulation): void {
  const logs = [...topics.byName.values()].flatMap(({ logs }) => logs)
  const log = random.pick(logs)
  log.startOffset = Math.max(log.startOffset, log.endOffset - random.below(10))
}

/** Tells the webhooks to dead-letter their records before a recent offset. */
function expireRecords(simulation: DeliverySimulation): void {
  const { random, topics, leader } = simulation
  const [log] = topics.logsOf(random.pick(['orders', 'bills', 'mails'])).slice(-1 - random.below(3))
  if (log === undefined || !leader.hasLeader) return
  log.expiredOffset = Math.max(log.expiredOffset, log.endOffset - random.below(10))
  leader.machine.expire(log.id, log.expiredOffset)
}

function growTopic(simulation: DeliverySimulation): void {
  const { random, topics } = simulation
  const name = random.pick(['orders', 'bills', 'mails'])
  const { length } = topics.logsOf(name)
  if (length > 0 && length < 4) topics.grow(name, length + 1)
  simulation.trackNewPartitions()
}

function createTopic(simulation: DeliverySimulation): void {
  const missing = ['orders', 'bills', 'mails'].filter((name) => !simulation.topics.byName.has(name))
  if (missing.length > 0)
    simulation.topics.create(simulation.random.pick(missing), 1 + simulation.random.below(3))
  simulation.trackNewPartitions()
}

function deleteTopic({ random, topics }: DeliverySimulation): void {
  topics.byName.delete(random.pick(['orders', 'bills', 'mails', 'dead', 'orders.dlq']))
}

function rejectTopicCreation({ random, topics, driver }: DeliverySimulation): void {
  topics.isFull = true
  driver.setTimer(random.below(10_000), () => {
    topics.isFull = false
  })
}

/** Stops all faults, resumes paused webhooks and waits for pending deliveries. */
async function drain(simulation: DeliverySimulation): Promise<void> {
  const { leader, topics, subscribers } = simulation
  await advance(simulation, 15_000)
  leader.rejection = null
  leader.isStalled = false
  topics.isFull = false
  topics.faults = { ...topics.faults, failureRate: 0 }
  simulation.disturb()
  for (const subscriber of subscribers.values()) subscriber.behaviour = 'well'
  // A hanging request can still disable a webhook.
  await advance(simulation, 20_000)
  for (const subscriber of subscribers.values()) simulation.resume(subscriber)
  await advance(simulation, DRAIN_MS)
}
