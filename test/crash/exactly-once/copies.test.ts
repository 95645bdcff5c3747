import { describe, expect, it } from 'vitest'
import { findPythonWith } from '../../support/clients.ts'
import { testDirectory } from '../../support/test-directory.ts'
import { ownServer } from '../servers.ts'
import { COPY_SETTINGS, runCopyRounds } from './rounds.ts'

/** A few rounds; `npm run crash -- --workload exactly-once --rounds 1000` is the whole. */
const ROUNDS = 8
const SEED = 11

describe('consume-transform-produce under kill -9', () => {
  it('copies every record exactly once, whoever is killed', async () => {
    const report = await runCopyRounds({
      server: ownServer(testDirectory(), COPY_SETTINGS),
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
