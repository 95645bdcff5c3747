import { expect, it } from 'vitest'
import { harnessTests } from '../../../harness/harness-tests.ts'
import { fetchConfluentPython } from '../../../support/clients/client-generator.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { runRollingRestarts } from './restart-and-upgrade-runner.ts'

/**
 * The number of rolling restarts in the smoke test. For a full run, use `npm run harness -- crash --workload
 * rolling --runs 50`.
 */
const ROUNDS = 1

it('loses and duplicates no records during a rolling restart', async () => {
  const { violations, acknowledged, consumed } = await runRollingRestarts({
    directory: testDirectory(),
    brokers: 3,
    rounds: ROUNDS,
    python: await fetchConfluentPython(),
    log: () => {},
  })
  expect(violations).toEqual([])
  expect(acknowledged).toBeGreaterThan(0)
  expect(consumed).toBeGreaterThanOrEqual(acknowledged)
})

// The probes of the formats run in any case. `npm run test:long` also puts every service under load.
harnessTests('crash --workload releases --services locks')
