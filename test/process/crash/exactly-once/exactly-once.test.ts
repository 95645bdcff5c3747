import { describe, expect, it } from 'vitest'
import { findPythonWith } from '../../../support/clients/external-clients.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { standaloneServer } from '../brokers-under-test.ts'
import { COPY_SETTINGS, runCopyRounds } from './crash-runner.ts'

/**
 * The number of kill rounds in the smoke test. For a full run, use `npm run harness -- crash --workload
 * exactly-once --runs 1000`.
 */
const ROUNDS = 8
const SEED = 11

describe('consume-transform-produce under kill -9', () => {
  it('copies every record exactly once while the broker and clients are killed', async () => {
    const report = await runCopyRounds({
      server: standaloneServer(testDirectory(), COPY_SETTINGS),
      rounds: ROUNDS,
      seed: SEED,
      python: findPythonWith('confluent_kafka', 'python3-confluent-kafka').command,
    })
    expect(report.violations).toEqual([])
    expect(report.brokerKills).toBeGreaterThan(0)
    expect(report.copierKills).toBeGreaterThan(0)
    expect(Math.min(...report.transactions.values())).toBeGreaterThan(0)
  }, 300_000)
})
