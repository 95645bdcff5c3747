import { defineHarness } from '../../harness/define-harness.ts'
import { rerunMutated } from '../../harness/mutation-test-runner.ts'
import { flag } from '../../harness/options.ts'
import { runSeeds, seedOptions } from '../../harness/seeds.ts'
import { Random } from '../random.ts'
import { REQUESTS_MAX, sessions } from './auth-fuzz-target.ts'
import { MUTANT_HINTS, MUTANTS } from './mutants.ts'

/** A fuzz run whose seed is a multiple of this also fuzzes the HTTP, Redis and gRPC endpoints. */
const SERVICE_SEED_STEP = 40

export const harness = defineHarness({
  details: `Each run starts a new broker and sends ${REQUESTS_MAX} requests.`,
  options: {
    ...seedOptions(100),
    services: flag(
      `fuzz only HTTP, Redis and gRPC, which otherwise run on every ${SERVICE_SEED_STEP}th seed`,
    ),
  },
  run: (options) =>
    runSeeds(options, async (seed) => {
      let requests = 0
      if (!options.services) {
        await sessions.run(new Random(seed), new Map())
        requests += REQUESTS_MAX
      }
      if (options.services || seed % SERVICE_SEED_STEP === 0) {
        const { fuzzServices, SERVICE_STEPS } = await import('./service-endpoint-fuzzer.ts')
        await fuzzServices(seed)
        requests += SERVICE_STEPS
      }
      return { requests }
    }),
  mutants: ({ seed, runs }) => ({
    list: MUTANTS,
    detect: rerunMutated(['sessions', '--seed', seed, '--runs', runs], 300_000, MUTANT_HINTS),
  }),
})
