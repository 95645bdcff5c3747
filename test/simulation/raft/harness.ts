import { defineHarness } from '../../harness/define-harness.ts'
import type { Mutant } from '../../harness/mutant.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { oneOf } from '../../harness/options.ts'
import { reportFinding, runSeeds, seedOptions } from '../../harness/seeds.ts'
import { DISK_MUTANTS } from './disk-mutants.ts'
import { DiskSimulation } from './disk-simulation.ts'
import { DURABILITY_CASES } from './durability-cases.ts'
import { simulateHeartbeats } from './heartbeats/heartbeat-simulation.ts'
import { MUTANTS as HEARTBEAT_MUTANTS } from './heartbeats/mutants.ts'
import { MUTANT_HINTS } from './mutant-hints.ts'
import { CORE_MUTANTS, ELECTION_MUTANTS } from './mutants.ts'
import { simulate, simulateElections } from './simulate.ts'

/**
 * A kind of simulation and the mutants that it must detect. `run` simulates one seed and returns counters.
 * `fixedCases` run first, and cover states that random runs rarely reach.
 */
interface Model {
  readonly fixedCases?: Readonly<Record<string, () => Promise<void>>>
  readonly run: (seed: number) => object | Promise<object>
  readonly mutants: readonly Mutant[]
}

const MODELS: Readonly<Record<string, Model>> = {
  core: { run: (seed) => simulate(seed), mutants: CORE_MUTANTS },
  fuzzed: { run: (seed) => simulate(seed, 12), mutants: [] },
  elections: { run: (seed) => simulateElections(seed), mutants: ELECTION_MUTANTS },
  heartbeats: { run: (seed) => simulateHeartbeats(seed, 10_000), mutants: HEARTBEAT_MUTANTS },
  disk: {
    fixedCases: DURABILITY_CASES,
    run: (seed) => DiskSimulation.run(seed, 1500),
    mutants: DISK_MUTANTS,
  },
}

export const harness = defineHarness({
  details: `Models:
  core        Raft on model logs
  fuzzed      the same, with fuzzed messages
  elections   many elections and few writes
  heartbeats  heartbeats that partitions share
  disk        replicas on the real storage engine`,
  options: { ...seedOptions(10_000), model: oneOf(Object.keys(MODELS))('what to simulate', 'core') },
  async run(options) {
    const { fixedCases = {}, run } = MODELS[options.model]!
    for (const [name, attempt] of Object.entries(fixedCases))
      try {
        await attempt()
      } catch (error) {
        return reportFinding(error, `fixed case: ${name}`)
      }
    return await runSeeds(options, run)
  },
  mutants: ({ model, seed, runs }) => ({
    list: MODELS[model]!.mutants,
    detect: rerunMutated(['raft', '--model', model, '--seed', seed, '--runs', runs], 600_000, MUTANT_HINTS),
  }),
})
