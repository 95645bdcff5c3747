import { defineHarness } from '../../harness/define-harness.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { flag, integer, listOf } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import { requiredPairs } from './feature-pairs.ts'
import { OPTIONAL_LINK_OPERATIONS, simulateLinks } from './links/simulate.ts'
import { LIFECYCLE_MUTANTS, type LifecycleMutant } from './mutants.ts'
import { OPTIONAL_OPERATIONS, simulate } from './simulate.ts'

/** Any change of the product changes what a seed does, so a pair can need more seeds than were requested. */
const EXTRA_SEEDS_MAX = 20
/** The optional operations of those extra seeds. */
const PAIR_OPERATIONS = ['tiering-on', 'erase', 'standby', 'back-up', 'restore', 'adopt', 'recover']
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
    'all-pairs': flag('add seeds until every supported pair of features has run, and fail if one never does'),
    first: flag('stop at the first violation'),
    log: flag('print the event log'),
  },
  async run({ steps, links, only, 'all-pairs': needsAllPairs, first, log, seed, runs }) {
    const missing = new Set(needsAllPairs ? requiredPairs(links) : [])
    const runWith = (only: readonly string[] | undefined) => async (seed: number) => {
      const options = { steps, only, print: log ? console.log : undefined }
      const { counts } = await (links ? simulateLinks : simulate)(seed, options)
      for (const name of Object.keys(counts)) missing.delete(name)
      return counts
    }
    if (!(await runSeeds({ seed, runs, continuesOnFailure: !first }, runWith(only)))) return false
    for (let extra = 0; missing.size > 0 && extra < EXTRA_SEEDS_MAX; extra++) {
      console.log(`adding a seed with --only ${PAIR_OPERATIONS} for ${[...missing].join(', ')}`)
      if (!(await runSeeds({ seed: seed + runs + extra, runs: 1 }, runWith(PAIR_OPERATIONS)))) return false
    }
    if (missing.size > 0) console.log(`these pairs of features never ran: ${[...missing].join(', ')}`)
    return missing.size === 0
  },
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
