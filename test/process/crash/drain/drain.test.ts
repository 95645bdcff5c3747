import { expect, it } from 'vitest'
import { fetchConfluentPython } from '../../../support/clients/client-generator.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { runDrains } from './drain-runner.ts'

/**
 * A smoke test. For a full run, use `npm run harness -- crash --workload drain --partitions 1000 --runs 1`.
 */
it('drains a broker under load without client errors', async () => {
  const report = await runDrains({
    directory: testDirectory(),
    rounds: 1,
    partitions: 30,
    python: await fetchConfluentPython(),
    log: () => {},
  })
  expect(report.violations).toEqual([])
  expect(report.consumed).toBeGreaterThanOrEqual(report.acknowledged)
})
