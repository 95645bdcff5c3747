import { describe, expect, it } from 'vitest'
import { findPythonWith } from '../../support/clients/external-clients.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { standaloneServer } from './brokers-under-test.ts'
import { runCrashRounds } from './crash-runner.ts'

/**
 * The number of broker kills in the smoke test. For a full run, use `npm run harness -- crash --runs 100`.
 */
const ROUNDS = 3
const SEED = 20

describe('kill -9 under load', () => {
  it('preserves acknowledged records and commits, without duplicates or reordering', async () => {
    const report = await runCrashRounds({
      server: standaloneServer(testDirectory()),
      rounds: ROUNDS,
      seed: SEED,
      python: findPythonWith('confluent_kafka', 'python3-confluent-kafka').command,
    })
    expect(report.violations).toEqual([])
    expect(report.acknowledged).toBeGreaterThan(0)
    expect(report.consumed).toBeGreaterThanOrEqual(report.acknowledged)
  })
})
