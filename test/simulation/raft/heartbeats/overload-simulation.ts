import { seededRandom } from '../../../support/data/seeded-random.ts'
import { Link } from './link.ts'
import { ModelBroker, type SimulationContext } from './model-broker.ts'
import { ModelGroup } from './model-group.ts'

const NODES = [1, 2, 3]
const GROUPS = 100
const STEP_MS = 20

/**
 * Simulates three brokers with 100 groups. Each broker handles `framesMax` frames per step, and the rest
 * queue up.
 */
export class OverloadSimulation implements SimulationContext {
  nowMs = 0
  nextValue = 1
  readonly isQuiet = true
  readonly hasAdminOperations = false
  readonly framesMax: number
  readonly random: () => number
  readonly groups = Array.from({ length: GROUPS }, (_, partition) => new ModelGroup(partition, NODES, 3))
  readonly links = [new Link([1, 2]), new Link([1, 3]), new Link([2, 3])]
  readonly brokers: readonly ModelBroker[]

  constructor(seed: number, framesMax: number) {
    this.random = seededRandom(seed)
    this.framesMax = framesMax
    this.brokers = NODES.map((node) => new ModelBroker(node, this))
    for (const link of this.links) link.open()
    for (const broker of this.brokers) broker.start()
  }

  get leaderCount(): number {
    return this.brokers.reduce(
      (sum, { replicas }) => sum + [...replicas].filter(({ group }) => group.role === 'leader').length,
      0,
    )
  }

  /** Runs until all groups have a leader. Returns the elapsed time. */
  settle(withinMs: number): number {
    while (this.leaderCount < GROUPS && this.nowMs < withinMs) {
      this.nowMs += STEP_MS
      for (const broker of this.brokers) broker.step()
    }
    return this.nowMs
  }
}
