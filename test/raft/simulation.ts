import { World } from './world.ts'

/** How often something happens, relative to the others, and what it is. */
type Happening = readonly [number, () => void]

const STEPS = 1000
const ELECTION_STEPS = 60
const ELECTION_PHASES = 5

/** Lives through many happenings; so many of about a hundred are messages without sense. Throws a Violation, or what the core says of itself. */
export function simulate(seed: number, lies = 0): { readonly elections: number; readonly commits: number } {
  const world = new World(seed)
  const { elections, crashes, retention, losses, sticking } = world.habits
  const happenings: readonly Happening[] = [
    [34, () => world.deliver()],
    [16, () => world.replicate()],
    [6, () => world.produce()],
    [17, () => world.syncJournal()],
    [13, () => world.syncFile()],
    [elections, () => world.elect()],
    [crashes, () => world.crash()],
    [retention, () => world.retain()],
    [5, () => world.restart()],
    [0.6, () => world.depose()],
    [1, () => world.partition()],
    [1, () => world.operate()],
    [lies, () => world.lie()],
    [losses, () => world.lose()],
    [sticking, () => world.stick()],
  ]
  run(world, happenings, STEPS)
  world.calm()
  return { elections: world.oracle.elections, commits: world.oracle.commits }
}

/** Simulates many elections with few writes, so that replicas drop different empty terms (ADR 41). Throws like `simulate`. */
export function simulateElections(seed: number): { readonly elections: number; readonly commits: number } {
  const world = new World(seed)
  const { crashes, retention } = world.habits
  const happenings: readonly Happening[] = [
    [30, () => world.electAtOnce()],
    [10, () => world.deliver()],
    [10, () => world.replicate()],
    [2, () => world.produce()],
    [crashes, () => world.crash()],
    [retention, () => world.retain()],
    [5, () => world.restart()],
    [2, () => world.partition()],
    [1, () => world.operate()],
  ]
  for (let phase = 0; phase < ELECTION_PHASES; phase++) {
    run(world, happenings, ELECTION_STEPS)
    world.catchUp()
  }
  world.calm()
  return { elections: world.oracle.elections, commits: world.oracle.commits }
}

function run(world: World, happenings: readonly Happening[], steps: number): void {
  const total = happenings.reduce((sum, [weight]) => sum + weight, 0)
  for (let step = 0; step < steps; step++) {
    let choice = world.next() * total
    const [, happen] = happenings.find(([weight]) => {
      choice -= weight
      return choice < 0
    })!
    happen()
  }
}
