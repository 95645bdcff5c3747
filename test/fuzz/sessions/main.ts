import { parseArgs } from 'node:util'
import { survivingMutants } from '../../faults/mutate.ts'
import { Chance } from '../chance.ts'
import { MUTANT_HINTS, MUTANTS } from './mutants.ts'
import { REQUESTS_MAX, sessions } from './sessions.ts'

/** Each seed that is a multiple of this also runs a service life. */
const SERVICE_SEED_STEP = 40

const HELP = `npm run sessions -- [options]
  --lives N   how many brokers, each of which answers ${REQUESTS_MAX} requests (default 100)
  --seed N    the first of their seeds (default 1)
  --services  runs only service lives (HTTP, Redis, gRPC), one for each seed. Default: one for every ${SERVICE_SEED_STEP}th seed
  --mutants   takes out one rule of the security after the other, and looks whether a life finds that`

const { values } = parseArgs({
  options: {
    lives: { type: 'string', default: '100' },
    seed: { type: 'string', default: '1' },
    services: { type: 'boolean', default: false },
    mutants: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
if (values.help) {
  console.log(HELP)
  process.exit(0)
}
if (values.mutants) {
  const finder = {
    program: 'test/fuzz/sessions/main.js',
    args: ['--lives', values.lives, '--seed', values.seed],
    folders: ['src', 'test/support', 'test/fuzz', 'test/authorization', 'test/faults'],
    timeMsMax: 300_000,
    hints: MUTANT_HINTS,
  }
  const surviving = await survivingMutants(MUTANTS, finder, (line) => console.log(line))
  process.exit(surviving.length === 0 ? 0 : 1)
}
const first = Number(values.seed)
const startedMs = performance.now()
let seed = first
let requestCount = 0
process.on('unhandledRejection', tell)
for (; seed < first + Number(values.lives); seed++) {
  if (!values.services) {
    await Promise.resolve(sessions.run(new Chance(seed), new Map())).catch(tell)
    requestCount += REQUESTS_MAX
  }
  if (values.services || seed % SERVICE_SEED_STEP === 0) {
    const { runServiceLife, SERVICE_STEPS } = await import('./service-life.ts')
    await runServiceLife(seed).catch(tell)
    requestCount += SERVICE_STEPS
  }
  if ((seed - first + 1) % 1_000 === 0) console.log(`${requestCount} requests`)
}
const seconds = (performance.now() - startedMs) / 1_000
console.log(`${requestCount} requests in ${seconds.toFixed(1)} s: nobody did or saw what they may not`)
process.exit(0)

function tell(error: unknown): never {
  const [what] = (error as Error).message.split('\n')
  console.log(`FOUND ${what} (--seed ${seed} --lives 1${values.services ? ' --services' : ''})`)
  console.log(error)
  process.exit(1)
}
