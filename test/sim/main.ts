import { parseArgs } from 'node:util'
import { mutantsNamed, survivingMutants } from '../faults/mutate.ts'
import { SIM_MUTANTS, type SimMutant } from './mutants.ts'
import { RareStates } from './rare-states.ts'
import { describeScenario, type Scenario, scenarioOf } from './scenario.ts'
import { simulate } from './simulation.ts'
import type { World } from './world.ts'

const HELP = `npm run sim -- [options]
Each seed draws a cluster size, workloads and faults. The options below override single parts of that choice.
  --seed N          the first seed (default: 1)
  --seeds N         the number of runs (default: 1)
  --minutes N       the simulated duration of the random faults (default: 1)
  --faults N        the number of random faults in that time (default: 20)
  --only LIST       inject only faults whose name contains one of these texts, such as 'power,isolate'
  --brokers N       the cluster size; clusters of 4 and 5 have racks
  --hosts NAME      the service: counters, limits, locks, delayed, schedules, webhooks or none
  --workloads LIST  any of transactions, groups, compaction, topics and snapshots, or none
  --disks NAME      the worst disk fault: none, damage or loss
  --episode NAME    broker-down, broker-isolated, link-down, rack-down, elections or none
  --mutants         remove one safety rule at a time, and check that a run detects it
  --mutant TEXT     the same, for the mutants whose name contains this text
  --known           the same, for the quick mutants that CI checks
  --first           stop at the first violation
  --log             print the event log`

/** Of the log of a world that showed a fault. */
const LINES_TOLD = 120
const MUTANT_MS_MAX = 1_800_000
/** A change to the broker changes the run of every seed. If the recorded seed misses a mutant, later seeds are tried. */
const MUTANT_SEEDS = 100

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1' },
    minutes: { type: 'string' },
    faults: { type: 'string' },
    brokers: { type: 'string' },
    hosts: { type: 'string' },
    workloads: { type: 'string' },
    disks: { type: 'string' },
    episode: { type: 'string' },
    only: { type: 'string' },
    mutants: { type: 'boolean', default: false },
    mutant: { type: 'string' },
    known: { type: 'boolean', default: false },
    first: { type: 'boolean', default: false },
    log: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
if (values.help) {
  console.log(HELP)
  process.exit(0)
}

/** Returns whether a run of the mutant reports the violation that the mutant should cause. */
async function isDetected(mutant: SimMutant): Promise<boolean> {
  const finder = {
    program: 'test/sim/main.js',
    args: ['--first', '--seed', `${mutant.seed}`, '--seeds', `${MUTANT_SEEDS}`, ...mutant.args],
    folders: ['src', 'test/support', 'test/sim', 'test/faults', 'test/crash'],
    timeMsMax: MUTANT_MS_MAX,
  }
  let report = ''
  const survivors = await survivingMutants([mutant], finder, (line) => {
    report = line
  })
  console.log(report)
  const hasSymptom = (mutant.symptom ?? /\(--seed \d+\)/).test(report)
  if (survivors.length === 0 && !hasSymptom)
    console.log('  the run failed, but not with the expected violation')
  return survivors.length === 0 && hasSymptom
}

if (values.mutants || values.known || values.mutant !== undefined) {
  const named = mutantsNamed(SIM_MUTANTS, values.mutant ?? '')
  let missed = 0
  for (const mutant of named) if ((!values.known || mutant.isQuick) && !(await isDetected(mutant))) missed++
  process.exit(missed === 0 ? 0 : 1)
}

const listOf = (text: string): readonly string[] => (text === 'none' ? [] : text.split(','))
const nameOf = (text: string): string | null => (text === 'none' ? null : text)
const PARSERS = {
  minutes: Number,
  faults: Number,
  brokers: Number,
  only: listOf,
  workloads: listOf,
  hosts: nameOf,
  episode: nameOf,
  disks: String,
}
const overrides: Partial<Scenario> = Object.fromEntries(
  Object.entries(PARSERS).flatMap(([name, parse]) => {
    const text = values[name as keyof typeof PARSERS]
    return text === undefined ? [] : [[name, parse(text)]]
  }),
)
const print = values.log ? (line: string) => console.log(line) : undefined
const rare = new RareStates()
let failures = 0
let lived = 0
function tell(): void {
  console.log(`${lived} runs, ${failures} with a violation`)
  for (const [name, count] of [...rare.counts].sort()) console.log(`${String(count).padStart(8)} × ${name}`)
}
// A long run that is ended says what it has come to.
process.once('SIGTERM', () => {
  tell()
  process.exit(failures === 0 ? 0 : 1)
})
for (let index = 0; index < Number(values.seeds); index++) {
  const scenario = scenarioOf(Number(values.seed) + index, overrides)
  const title = `seed ${scenario.seed} (${describeScenario(scenario)})`
  const startedMs = performance.now()
  let world: World | null = null
  try {
    const result = await simulate(
      scenario,
      (begun) => {
        world = begun
      },
      print,
    )
    rare.addAll(result.states)
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
    const { acknowledged, digest, timers } = result
    console.log(`${title}: ${acknowledged} acknowledged, digest ${digest}, ${timers} timers, ${seconds} s`)
  } catch (error) {
    failures++
    if (values.first) {
      console.log(`FOUND ${(error as Error).message} (--seed ${scenario.seed})`)
      process.exit(1)
    }
    console.log(`${title}: FOUND ${(error as Error).stack}`)
    const { lines } = world!.events
    const faults = lines.slice(0, -LINES_TOLD).filter((line) => line.includes(' fault: '))
    if (!values.log) for (const line of [...faults, ...lines.slice(-LINES_TOLD)]) console.log(`  ${line}`)
  }
  lived++
}
tell()
process.exit(failures === 0 ? 0 : 1)
