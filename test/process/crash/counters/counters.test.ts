import { expect, it } from 'vitest'
import { harnessTests } from '../../../harness/harness-tests.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { sized } from '../../../support/runtime/test-size.ts'
import { runCounterRounds } from './crash-runner.ts'

/**
 * The number of broker kills in the smoke test. For a full run, use `npm run harness -- crash --workload
 * counters --runs 1000`.
 */
const ROUNDS = 3
const SEED = 1

it('applies every counter increment exactly once under kill -9', async () => {
  const report = await runCounterRounds({ directory: testDirectory(), rounds: ROUNDS, seed: SEED })
  expect(report.violations).toEqual([])
  expect(report.completed).toBeGreaterThan(0)
})

harnessTests(`crash --workload counters --brokers 3 --runs ${sized(1, 2)} --seed 12`)
