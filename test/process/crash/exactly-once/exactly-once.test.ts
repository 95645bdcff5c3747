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
    const { cluster, settings } = await startBroker()
    const predecessor = await TransactionalWriter.open(
      cluster,
      settings.transactionalId,
      settings.transactionTimeoutMs,
    )
    await predecessor.sendOffsets(settings.group, settings.source, new Map([[0, 0]]))

    await startCopier(plan, settings).waitFor('stdout', /^ready$/m)

    await expect(predecessor.end(true)).rejects.toThrow(/PRODUCER_FENCED/)
  })

  // The supervisor replaces only a copier that exits, so one that kept polling would stall its pipeline.
  it.each(pipelinePlans(python).filter(({ isFencedByGroup }) => isFencedByGroup))(
    'ends a $name copier whose static member is fenced',
    async (plan) => {
      const { cluster, settings } = await startBroker()
      const writer = await TransactionalWriter.open(cluster, 'writer', settings.transactionTimeoutMs)
      await writer.write(settings.source, 0, [{ value: 'record' }])
      await writer.end(true)
      const member = { ...settings, instanceId: 'static' }
      const fenced = startCopier(plan, member)
      await fenced.waitFor('stdout', /^committed /m)

      startCopier(plan, { ...member, transactionalId: 'successor' })

      await fenced.waitFor('stdout', /^ended .*fenced/im)
      expect((await fenced.exited).code).toBe(3)
    },
  )
})

/** Starts a broker with a source and a target topic, and returns the settings of a copier between them. */
async function startBroker() {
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
  for (const topic of [settings.source, settings.target]) await createTopic(broker.bootstrap, topic, 1)
  const cluster = await openCluster(broker.bootstrap)
  onTestFinished(() => cluster.close())
  return { cluster, settings }
}

function startCopier(plan: { command: string; program: string }, settings: CopierSettings): Child {
  const copier = new Child(plan.command, [plan.program, JSON.stringify(settings)])
  onTestFinished(async () => void (await copier.kill('SIGKILL')))
  return copier
}
