import { World } from './world.ts'

/** How often something happens, relative to the others, and what it is. */
type Happening = readonly [number, () => void]

const STEPS = 1000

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
  const total = happenings.reduce((sum, [weight]) => sum + weight, 0)
  for (let step = 0; step < STEPS; step++) {
    let choice = world.next() * total
    const [, happen] = happenings.find(([weight]) => {
      choice -= weight
      return choice < 0
    })!
    happen()
  }
  world.calm()
  return { elections: world.oracle.elections, commits: world.oracle.commits }
}
