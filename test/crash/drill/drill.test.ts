import { expect, it } from 'vitest'
import { testDirectory } from '../../support/test-directory.ts'
import { runDrill } from './rounds.ts'

/** A few backups; `npm run crash -- --workload drill --rounds 100` is the whole. */
const BACKUPS = 3
const SEED = 1

it('a cluster that was backed up under load and killed comes back as it was at each backup', async () => {
  const report = await runDrill({ directory: testDirectory(), rounds: BACKUPS, seed: SEED })
  expect(report.violations).toEqual([])
  expect(report.bytes).toBeGreaterThan(0)
}, 300_000)
