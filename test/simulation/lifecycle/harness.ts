import { defineHarness } from '../../harness/define-harness.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { flag, integer, listOf } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import { OPTIONAL_LINK_OPERATIONS, simulateLinks } from './links/simulate.ts'
import { LIFECYCLE_MUTANTS, type LifecycleMutant } from './mutants.ts'
import { OPTIONAL_OPERATIONS, simulate } from './simulate.ts'

const MUTANT_SEEDS = 300
const MUTANT_MS_MAX = 1_200_000

export const harness = defineHarness({
  details: 'Each seed draws a cluster size, a subset of the operations and faults, and their order.',
  options: {
    ...seedOptions(20),
    steps: integer('the number of operations in a run', 50),
    links: flag('run two linked clusters, with switches between them'),
    only: listOf([...new Set([...OPTIONAL_OPERATIONS, ...OPTIONAL_LINK_OPERATIONS])])(
      'the optional operations',
    ),
    first: flag('stop at the first violation'),
    log: flag('print the event log'),
  },
  run: ({ steps, links, only, first, log, ...seeds }) =>
    runSeeds({ ...seeds, continuesOnFailure: !first }, async (seed) => {
      return (
        await (links ? simulateLinks : simulate)(seed, { steps, only, print: log ? console.log : undefined })
      ).counts
    }),
  mutants: () => ({ list: LIFECYCLE_MUTANTS, detect }),
})

/** Resolves to the first violation on a build with a deliberate bug, if it is the one that the bug should cause. */
async function detect(mutant: LifecycleMutant): Promise<string | null> {
  const command = [
    'lifecycle',
    '--first',
    '--runs',
    MUTANT_SEEDS,
    '--only',
    mutant.only,
    ...(mutant.links ? ['--links'] : []),
  ]
  const finding = await rerunMutated(command, MUTANT_MS_MAX)(mutant)
  if (finding === null || mutant.symptom.test(finding)) return finding
  console.log(`the run failed, but not with the expected violation: ${finding}`)
  return null
}
