import { defineHarness } from '../../harness/define-harness.ts'
import { flag, integer, listOf } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import { OPTIONAL_OPERATIONS, simulate } from './simulate.ts'

export const harness = defineHarness({
  details: 'Each seed draws a cluster size, a subset of the operations and faults, and their order.',
  options: {
    ...seedOptions(20),
    steps: integer('the number of operations in a run', 50),
    only: listOf(OPTIONAL_OPERATIONS)('the optional operations'),
    first: flag('stop at the first violation'),
    log: flag('print the event log'),
  },
  run: ({ steps, only, first, log, ...seeds }) =>
    runSeeds({ ...seeds, continuesOnFailure: !first }, async (seed) => {
      return (await simulate(seed, { steps, only, print: log ? console.log : undefined })).counts
    }),
})
