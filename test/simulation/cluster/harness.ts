import { defineHarness } from '../../harness/define-harness.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { decimal, flag, integer, listOf, oneOf, text, type Values } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { SIM_MUTANTS, type SimMutant } from './mutants.ts'
import { RareStates } from './rare-state-counters.ts'
import { describeScenario, type Scenario, SERVICES, scenarioOf, WORKLOADS } from './scenario.ts'
import { simulate } from './simulate.ts'

/** The number of event log lines printed for a failed run. */
const TAIL_LINES = 120
const MUTANT_MS_MAX = 1_800_000
/**
 * How many seeds to try per mutant (deliberate bug), starting at its recorded seed. That seed may miss,
 * because any change to the broker changes every run.
 */
const MUTANT_SEEDS = 100

const OPTIONS = {
  ...seedOptions(1),
  minutes: decimal('the simulated duration of the random faults', 1),
  faults: integer('the number of random faults in that time', 20),
  only: text("inject only faults whose name contains one of these texts, such as 'power,isolate'"),
  brokers: integer('the cluster size; clusters of 4 and 5 have racks'),
  hosts: oneOf([...SERVICES, 'none'])('the service'),
  workloads: listOf(WORKLOADS)('the extra workloads'),
  disks: oneOf(['none', 'damage', 'loss'])('the worst disk fault'),
  episode: oneOf(['broker-down', 'broker-isolated', 'link-down', 'rack-down', 'elections', 'none'])(
    'the phase without random faults',
  ),
  tiered: flag('tier the topics to a bucket that fails, stalls and loses responses'),
  first: flag('stop at the first violation'),
  log: flag('print the event log'),
}

export const harness = defineHarness({
  details: 'Each seed draws a cluster size, workloads and faults. The options override parts of that choice.',
  options: OPTIONS,
  run,
  mutants: () => ({ list: SIM_MUTANTS, detect }),
})

/**
 * Runs the cluster simulator on a build with a deliberate bug. Returns the finding if it is the violation
 * that the bug should cause, and otherwise null.
 */
async function detect(mutant: SimMutant): Promise<string | null> {
  const command = ['cluster', '--first', '--seed', mutant.seed, '--runs', MUTANT_SEEDS, ...mutant.args]
  const finding = await rerunMutated(command, MUTANT_MS_MAX)(mutant)
  if (finding === null || (mutant.symptom ?? /\(--seed \d+\)/).test(finding)) return finding
  console.log(`the run failed, but not with the expected violation: ${finding}`)
  return null
}

function overridesOf(options: Values<typeof OPTIONS>): Partial<Scenario> {
  const { minutes, faults, only, brokers, hosts, workloads, disks, episode } = options
  return {
    minutes,
    faults,
    isTiered: options.tiered,
    ...(only !== undefined && only !== 'none' && { only: only.split(',') }),
    ...(brokers !== undefined && { brokers }),
    ...(hosts && { hosts: hosts === 'none' ? null : hosts }),
    ...(workloads && { workloads }),
    ...(disks && { disks }),
    ...(episode && { episode: episode === 'none' ? null : episode }),
  }
}

async function run(options: Values<typeof OPTIONS>): Promise<boolean> {
  const print = options.log ? console.log : undefined
  const coverage = new RareStates()
  let failures = 0
  process.once('exit', () => {
    for (const [name, count] of [...coverage.counts].sort())
      console.log(`${String(count).padStart(8)} × ${name}`)
  })
  // Print the results so far if a long series is terminated.
  process.once('SIGTERM', () => {
    console.log(`terminated after ${failures} violations`)
    process.exit(failures === 0 ? 0 : 1)
  })
  return await runSeeds({ ...options, continuesOnFailure: !options.first }, async (seed) => {
    const scenario = scenarioOf(seed, overridesOf(options))
    const title = `seed ${scenario.seed} (${describeScenario(scenario)})`
    const startedMs = performance.now()
    let simulation: ClusterSimulation | null = null
    try {
      const result = await simulate(
        scenario,
        (created) => {
          simulation = created
        },
        print,
      )
      coverage.addAll(result.states)
      const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
      const { acknowledged, digest, timers } = result
      console.log(`${title}: ${acknowledged} acknowledged, digest ${digest}, ${timers} timers, ${seconds} s`)
    } catch (error) {
      failures++
      console.log(`${title}: failed`)
      const lines = (simulation as ClusterSimulation | null)?.events.lines ?? []
      const faults = lines.slice(0, -TAIL_LINES).filter((line) => line.includes(' fault: '))
      if (!options.log) for (const line of [...faults, ...lines.slice(-TAIL_LINES)]) console.log(`  ${line}`)
      throw error
    }
  })
}
