import { defineHarness } from '../../harness/define-harness.ts'
import { flag, integer } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import { simulate } from './simulate.ts'

export const harness = defineHarness({
  options: {
    ...seedOptions(20),
    seconds: integer('the simulated duration of the load in each direction', 30),
    log: flag('print the event log'),
  },
  run: (options) =>
    runSeeds(options, async (seed) => {
      await simulate(seed, 1000 * options.seconds, options.log ? console.log : undefined)
    }),
})
