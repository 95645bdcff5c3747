import { describe, expect, it } from 'vitest'
import { testDirectory } from '../../support/test-directory.ts'
import { runLimitRounds } from './rounds.ts'

/** A few rounds; `npm run crash -- --workload limits --rounds 1000` is the whole. */
const ROUNDS = 6
const SEED = 1

describe('limits under kill -9', () => {
  it('are as they were set, and have forgotten no more than the last second of use', async () => {
    const report = await runLimitRounds({ directory: testDirectory(), rounds: ROUNDS, seed: SEED })
    expect(report.violations).toEqual([])
    expect(report.answered).toBeGreaterThan(0)
  }, 300_000)
})
