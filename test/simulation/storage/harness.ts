import { defineHarness } from '../../harness/define-harness.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { flag, integer, text } from '../../harness/options.ts'
import { reportFinding, runSeeds, seedOptions } from '../../harness/seeds.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { FAILURE_MODES, FAULTS, sweep } from './disk-fault-sweep.ts'
import { MUTANT_HINTS } from './mutant-hints.ts'
import { MUTANTS } from './mutants.ts'
import { runPowerFailures } from './power-failures.ts'
import { TRIALS } from './trials/trials.ts'
import { FULL_WORKLOAD, randomWorkload, type Step } from './workload.ts'

export const harness = defineHarness({
  details: 'Runs the trials, then one fixed workload, then one random workload per seed.',
  options: {
    ...seedOptions(20),
    steps: integer('steps per random workload', 20),
    trials: flag('run only the trials: corruption, full disks, power loss, file descriptor exhaustion'),
    encrypted: flag('encrypt the segments of the workloads, and check that no key stream is used twice'),
    partitions: integer(
      'instead, cut the power five times per seed while this many partitions are active, and run the offline tools',
      0,
    ),
    trial: text('skip the trials whose name does not contain TEXT', ''),
  },
  async run(options) {
    if (options.partitions > 0)
      return runSeeds({ ...options, continuesOnFailure: true }, (seed) =>
        runPowerFailures(seededRandom(seed), options.partitions, options.encrypted, true),
      )
    let hasPassed = true
    for (const trial of TRIALS.filter(({ name }) => name.includes(options.trial))) {
      try {
        console.log(`${trial.name}: ${await trial.run(seededRandom(options.seed))} variations`)
      } catch (error) {
        hasPassed = reportFinding(error, trial.name)
        if (options.trials) break
      }
    }
    if (options.trials) return hasPassed
    await sweepWorkload('fixed workload', FULL_WORKLOAD, options.encrypted).catch((error) => {
      hasPassed = reportFinding(error, 'fixed workload')
    })
    const haveSeedsPassed = await runSeeds({ ...options, continuesOnFailure: true }, (seed) =>
      sweepWorkload(`seed ${seed}`, randomWorkload(seededRandom(seed), options.steps), options.encrypted),
    )
    if (!hasPassed) console.log('a trial or the fixed workload failed')
    return hasPassed && haveSeedsPassed
  },
  mutants: ({ seed }) => ({
    list: MUTANTS,
    detect: rerunMutated(['storage', '--trials', '--seed', seed], 120_000, MUTANT_HINTS),
  }),
})

async function sweepWorkload(
  name: string,
  steps: readonly Step[],
  isEncrypted: boolean,
): Promise<{ faults: number }> {
  let faults = 0
  for (const fault of FAULTS)
    for (const mode of FAILURE_MODES) faults += await sweep(steps, fault, mode, isEncrypted)
  console.log(`${name}: ${faults} faults`)
  return { faults }
}
