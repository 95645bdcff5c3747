import { parseArgs } from 'node:util'
import { seededRandom } from '../support/seeded-random.ts'
import { randomLife, type Step, WHOLE_LIFE } from './life.ts'
import { MUTANT_HINTS } from './mutant-hints.ts'
import { MUTANTS } from './mutants.ts'
import { mutantsNamed, survivingMutants } from './mutate.ts'
import { ENDINGS, FAULTS, sweep } from './sweep.ts'
import { TRIALS } from './trials/trials.ts'

const HELP = `npm run faults -- [options]
  --seeds N   how many lives by chance, beside the one that has everything (default 20)
  --seed N    the first of their seeds (default 1)
  --steps N   how long such a life is (default 20)
  --trials    only what is more than one operation that fails: bytes that change, full disks, power cuts, descriptors
  --trial TEXT  skip the trials whose name does not contain this
  --mutants   takes out one mending after the other, and looks whether the trials find that
  --mutant TEXT  the same with those alone whose name has this`

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '20' },
    seed: { type: 'string', default: '1' },
    steps: { type: 'string', default: '20' },
    trials: { type: 'boolean', default: false },
    trial: { type: 'string', default: '' },
    mutants: { type: 'boolean', default: false },
    mutant: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})
if (values.help) {
  console.log(HELP)
  process.exit(0)
}
if (values.mutants || values.mutant !== undefined) {
  const finder = {
    program: 'test/faults/main.js',
    args: ['--trials', '--seed', values.seed],
    folders: ['bin', 'src', 'test/support', 'test/faults', 'test/crash'],
    timeMsMax: 120_000,
    hints: MUTANT_HINTS,
  }
  const mutants = mutantsNamed(MUTANTS, values.mutant ?? '')
  const surviving = await survivingMutants(mutants, finder, (line) => console.log(line))
  console.log(
    surviving.length === 0 ? 'every mutant was found' : `${surviving.length} mutants were not found`,
  )
  process.exit(surviving.length === 0 ? 0 : 1)
}
let faultCount = 0
let brokenCount = 0
const first = Number(values.seed)
for (const trial of TRIALS.filter(({ name }) => name.includes(values.trial))) {
  try {
    const count = await trial.run(seededRandom(first))
    faultCount += count
    console.log(`${trial.name}: ${count} variations`)
  } catch (error) {
    brokenCount++
    const cause = (error as Error).cause as Error | undefined
    console.log(`FOUND ${trial.name}: ${(error as Error).message}: ${cause?.message ?? ''}`)
    if (values.trials) process.exit(1)
    console.log(cause)
  }
}
if (!values.trials) {
  await tryLife('the life that has everything', WHOLE_LIFE)
  for (let seed = first; seed < first + Number(values.seeds); seed++)
    await tryLife(`seed ${seed}`, randomLife(seededRandom(seed), Number(values.steps)))
}
const outcome = brokenCount === 0 ? 'nothing promised was lost' : `${brokenCount} found something`
console.log(`${faultCount} faults: ${outcome}`)
process.exit(brokenCount === 0 ? 0 : 1)

async function tryLife(name: string, steps: readonly Step[]): Promise<void> {
  let count = 0
  for (const fault of FAULTS)
    for (const ending of ENDINGS) {
      try {
        count += await sweep(steps, fault, ending)
      } catch (error) {
        brokenCount++
        console.log(`${name}: ${String(error)}`, (error as Error).cause)
      }
    }
  faultCount += count
  console.log(`${name}: ${count} faults`)
}
