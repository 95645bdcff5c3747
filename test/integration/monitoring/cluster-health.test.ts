import { afterEach, expect, test, vi } from 'vitest'
import { VoterReconciler } from '../../../src/broker/cluster/voter-reconciler.ts'
import { MetadataNode } from '../../../src/broker/metadata/metadata-node.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { jsonOf, runCliOnClock } from '../../support/clients/run-cli.ts'
import { TransactionalClient } from '../../support/clients/transactional-client.ts'

let cluster: MemoryCluster
afterEach(async () => {
  vi.restoreAllMocks()
  await cluster.stop()
})

/** The kinds of the problems that `cluster health` reports, or 'healthy'. */
async function health(): Promise<string[] | 'healthy'> {
  const result = await runCliOnClock(cluster, cluster.members[0]!.broker.port, 'cluster health --json')
  const [{ problems }] = jsonOf(result) as [{ problems: { kind: string }[] }]
  return result.exitCode === 0 ? 'healthy' : [...new Set(problems.map(({ kind }) => kind))]
}

async function untilHealthy(): Promise<void> {
  while ((await health()) !== 'healthy') await cluster.pass(500)
}

async function metric(name: string): Promise<number> {
  const scrapes = cluster.members.map(({ broker }) => broker.broker.metrics!.scrape())
  const values = (await cluster.done(Promise.all(scrapes))).map(({ text }) =>
    Number(new RegExp(`^${name} (.*)$`, 'm').exec(String(text))![1]),
  )
  return values.reduce((sum, value) => sum + value)
}

test('a cluster that has grown is not healthy until the new replicas vote', async () => {
  cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 1)
  await cluster.done(createTopics(cluster.members[0]!.client, ['t'], {}, { replicationFactor: -1 }))
  const { reconcile } = VoterReconciler.prototype
  const blocked = vi.spyOn(VoterReconciler.prototype, 'reconcile').mockImplementation(function (
    this: VoterReconciler,
    ...args
  ) {
    return reconcile.call(this, args[0], args[1], { ...args[2], canVote: () => false })
  })
  await cluster.join()
  const { broker } = await cluster.join()
  await cluster.pass(2000)
  const caughtUp = async () => (await cluster.done(fetch(`${broker.httpUrl}/health/caught-up`))).status
  expect(await health()).toEqual(['replicas-pending', 'quorum-incomplete'])
  expect([await caughtUp(), await metric('millrace_partitions_under_replicated')]).toEqual([503, 1])
  blocked.mockRestore()
  await untilHealthy()
  await cluster.pass(1000)
  expect([await caughtUp(), await metric('millrace_partitions_under_replicated')]).toEqual([200, 0])
})

test('a partition whose first report arrives after brokers have joined still gains replicas', async () => {
  cluster = await MemoryCluster.start({}, 1)
  await cluster.done(createTopics(cluster.members[0]!.client, ['t'], {}, { replicationFactor: -1 }))
  const { submit } = MetadataNode.prototype
  const blocked = vi.spyOn(MetadataNode.prototype, 'submit').mockImplementation(function (
    this: MetadataNode,
    command,
  ) {
    return command.kind === 'report-partitions'
      ? Promise.resolve({ rejected: 'unavailable' })
      : submit.call(this, command)
  })
  await cluster.join()
  await cluster.pass(1500)
  expect(await health()).toEqual(['replicas-pending'])
  blocked.mockRestore()
  await untilHealthy()
})

test('a follower that lacks committed records is unhealthy while it is still listed as in sync', async () => {
  cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' })
  const electionCount = await metric('millrace_leader_elections_total')
  await cluster.createTopic('t')
  await untilHealthy()
  expect(await metric('millrace_leader_elections_total')).toBeGreaterThan(electionCount)
  const leader = await cluster.leaderOf('t')
  const { fileSystem } = cluster.members.find((member) => member !== leader)!.broker
  fileSystem.onOperation = ({ path }) => (path.includes('/t-0/') ? 'no-space' : null)
  await cluster.produce('t', 'one')
  expect(await health()).toContain('replica-behind')
  fileSystem.onOperation = () => null
  await untilHealthy()
})

test('an open transaction is unhealthy only if its coordinator does not know it', async () => {
  const settings = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }
  cluster = await MemoryCluster.start(
    { ...settings, 'transaction.partition.verification.enable': 'false' },
    1,
  )
  const { client } = cluster.members[0]!
  await cluster.done(createTopics(client, ['t', 'u']))
  const producer = new TransactionalClient(client, 'copier')
  await cluster.done(producer.findCoordinators('group'))
  await cluster.done(producer.init())
  await cluster.done(producer.addPartitions({ t: [0] }))
  await cluster.done(producer.write('t', 0))
  expect(await health()).toBe('healthy')
  await cluster.done(producer.write('u', 0))
  expect(await health()).toEqual(['transaction-hanging'])
  await runCliOnClock(
    cluster,
    cluster.members[0]!.broker.port,
    'transaction abort -t u -p 0 --start-offset 0',
  )
  expect(await health()).toBe('healthy')
})
