import { describe, expect, it, onTestFinished } from 'vitest'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { findPythonWith } from '../../../support/clients/external-clients.ts'
import { Child } from '../../../support/runtime/child-process.ts'
import { testDirectory } from '../../../support/runtime/test-directory.ts'
import { standaloneServer } from '../brokers-under-test.ts'
import type { CopierSettings } from './copier-process-helpers.ts'
import { pipelinePlans } from './copier-supervisor.ts'
import { COPY_SETTINGS, runCopyRounds } from './crash-runner.ts'
import { TransactionalWriter } from './transactional-writer.ts'

/**
 * The number of kill rounds in the smoke test. For a full run, use `npm run harness -- crash --workload
 * exactly-once --runs 1000`.
 */
const ROUNDS = 8
const SEED = 11
const python = findPythonWith('confluent_kafka', 'python3-confluent-kafka').command

describe('consume-transform-produce under kill -9', () => {
  it('copies every record exactly once while the broker and clients are killed', async () => {
    const report = await runCopyRounds({
      server: standaloneServer(testDirectory(), COPY_SETTINGS),
      rounds: ROUNDS,
      seed: SEED,
      python,
    })
    expect(report.violations).toEqual([])
    expect(report.brokerKills).toBeGreaterThan(0)
    expect(report.copierKills).toBeGreaterThan(0)
    expect(Math.min(...report.transactions.values())).toBeGreaterThan(0)
  }, 300_000)

  // Otherwise the predecessor could commit after the copier fetched its offsets, and both would copy the same records.
  it.each(pipelinePlans(python))('fences the predecessor before a $name copier reads', async (plan) => {
    const broker = await standaloneServer(testDirectory(), COPY_SETTINGS).start()
    onTestFinished(async () => void (await broker.stop()))
    const settings: CopierSettings = {
      bootstrap: broker.bootstrap,
      source: 'source',
      target: 'target',
      targetPartitions: 1,
      group: 'copiers',
      transactionalId: 'copier',
      instanceId: null,
      transactionTimeoutMs: 600_000,
      sessionTimeoutMs: 10_000,
      careless: false,
    }
    await createTopic(broker.bootstrap, settings.source, 1)
    const cluster = await openCluster(broker.bootstrap)
    onTestFinished(() => cluster.close())
    const predecessor = await TransactionalWriter.open(
      cluster,
      settings.transactionalId,
      settings.transactionTimeoutMs,
    )
    await predecessor.sendOffsets(settings.group, settings.source, new Map([[0, 0]]))

    const copier = new Child(plan.command, [plan.program, JSON.stringify(settings)])
    onTestFinished(async () => void (await copier.kill('SIGKILL')))
    await copier.waitFor('stdout', /^ready$/m)

    await expect(predecessor.end(true)).rejects.toThrow(/PRODUCER_FENCED/)
  })
})
