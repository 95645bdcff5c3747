import { describe, expect, it } from 'vitest'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { runLimitRounds } from './crash-runner.ts'

/**
 * The number of broker kills in the smoke test. For a full run, use `npm run harness -- crash --workload
 * limits --runs 1000`.
 */
const ROUNDS = 6
const SEED = 1

describe('rate limiter under kill -9', () => {
  it('keeps all limits and loses at most the last second of usage', async () => {
    const report = await runLimitRounds({ directory: testDirectory(), rounds: ROUNDS, seed: SEED })
    expect(report.violations).toEqual([])
    expect(report.completed).toBeGreaterThan(0)
  }, 300_000)
})
