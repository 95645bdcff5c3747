import { describe, expect, it } from 'vitest'
import { findPythonWith } from '../../support/clients.ts'
import { testDirectory } from '../../support/test-directory.ts'
import { runSystemRounds } from './rounds.ts'

/** A few rounds; `npm run crash -- --workload system --rounds 1000` is the whole. */
const ROUNDS = 8
const SEED = 1

describe('a system on the log under kill -9', () => {
  it('counts each record, command and moment once, and tells of each once and in order', async () => {
    const report = await runSystemRounds({
      directory: testDirectory(),
      rounds: ROUNDS,
      seed: SEED,
      python: findPythonWith('confluent_kafka', 'python3-confluent-kafka').command,
    })
    expect(report.violations).toEqual([])
    expect(report.records).toBeGreaterThan(0)
    expect(report.answered).toBeGreaterThan(0)
    expect(report.transactions.committed).toBeGreaterThan(0)
    expect(report.renewedLogs).toBeGreaterThan(0)
  }, 300_000)
})
