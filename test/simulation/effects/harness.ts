import { defineHarness } from '../../harness/define-harness.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { integer } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import { MUTANTS } from './mutants.ts'
import { simulate } from './simulate.ts'

export const harness = defineHarness({
  options: { ...seedOptions(10_000), steps: integer('the number of steps with faults per run', 150) },
  run: (options) => runSeeds(options, (seed) => simulate(seed, options.steps)),
  mutants: ({ seed, runs }) => ({
    list: MUTANTS,
    detect: rerunMutated(['effects', '--seed', seed, '--runs', runs], 1_200_000),
  }),
})
