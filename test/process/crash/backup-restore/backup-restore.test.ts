import { expect, it } from 'vitest'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { sized } from '../../../support/runtime/test-size.ts'
import { runRestoreDrill } from './restore-runner.ts'

/**
 * The number of backups in the smoke test. For a full run, use `npm run harness -- crash --workload
 * backup-restore --runs 100`.
 */
const BACKUPS = sized(2, 3)
const SEED = 1

it('restores each backup taken under load to a consistent state', async () => {
  const report = await runRestoreDrill({ directory: testDirectory(), rounds: BACKUPS, seed: SEED })
  expect(report.violations).toEqual([])
  expect(report.bytes).toBeGreaterThan(0)
}, 300_000)
