import { describe, expect, it } from 'vitest'
import { findPythonWith } from '../../../support/clients/external-clients.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { runWordCountRounds } from './crash-runner.ts'

/**
 * The number of broker kills in the smoke test. For a full run, use `npm run harness -- crash --workload
 * service --runs 1000`.
 */
const ROUNDS = 8
const SEED = 1

describe('word-count service under kill -9', () => {
  it('counts and emits every record, command and timer exactly once and in order', async () => {
    const report = await runWordCountRounds({
      directory: testDirectory(),
      rounds: ROUNDS,
      seed: SEED,
      python: findPythonWith('confluent_kafka', 'python3-confluent-kafka').command,
    })
    expect(report.violations).toEqual([])
    expect(report.records).toBeGreaterThan(0)
    expect(report.completed).toBeGreaterThan(0)
    expect(report.transactions.committed).toBeGreaterThan(0)
    expect(report.trimmedLogs).toBeGreaterThan(0)
  }, 300_000)
})
