import { writeFileSync } from 'node:fs'
import { afterEach, expect, test, vi } from 'vitest'
import { PeerNetwork } from '../../../src/broker/peers/peer-network.ts'
import { EmbeddedBroker } from '../../../src/embedded/embedded-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import { jsonOf, runCli, runCliOnClock } from '../../support/clients/run-cli.ts'
import { SkewedEnvironment } from '../../support/fakes/skewed-environment.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const HTTP = { 'http.listener': '127.0.0.1:0' }

let cluster: MemoryCluster
afterEach(async () => {
  vi.restoreAllMocks()
  await cluster.stop()
})

const first = () => cluster.members[0]!.broker
const cli = (line: string) => runCliOnClock(cluster, first().port, line)

/** Waits until `cluster health` exits with code 0, and returns its lines without the status, versions and advice. */
async function healthLines(): Promise<string[]> {
  const { exitCode, lines } = await cli('cluster health --wait 60s')
  expect(exitCode).toBe(0)
  return lines.slice(1).filter((line) => !/^( |time zone data: )/.test(line))
}

/** Returns the samples of all brokers whose name starts with `prefix`. */
async function samples(prefix: string): Promise<string[]> {
  const scrapes = await cluster.done(
    Promise.all(cluster.members.map(({ broker }) => broker.broker.metrics!.scrape())),
  )
  return scrapes.flatMap(({ text }) => text.split('\n').filter((line) => line.startsWith(prefix)))
}

test("added brokers that lack the first one's configs cause a warning by name, without values", async () => {
  cluster = await MemoryCluster.start(HTTP, 0)
  await cluster.join({
    'webhook.portal.listener': '127.0.0.1:0',
    'delegation.token.secret.key': 'hunter2',
    'log.retention.ms': '1000000',
  })
  await cluster.join()
  await cluster.join()
  expect(await cli('config set broker all log.retention.ms=2000000')).toMatchObject({ exitCode: 0 })
  const names = ['delegation.token.secret.key', 'webhook.portal.listener']
  const messages = names.map(
    (name) => `brokers differ in ${name}: one value on broker 1; the default on brokers 2, 3`,
  )
  expect(await healthLines()).toEqual(messages.map((message) => `warning: the ${message}`))
  const response = await cluster.done(fetch(`${cluster.members[2]!.broker.httpUrl}/v1/cluster/health`))
  expect(await response.json()).toMatchObject({
    healthy: true,
    findings: messages.map((message) => ({
      kind: 'config-differs',
      blocking: false,
      message: `The ${message}`,
    })),
  })
  expect(await samples('millrace_config')).toEqual([
    ...names.map((name) => `millrace_config_values{config="${name}"} 2`),
    'millrace_config_unchecked_brokers 0',
  ])
})

test('brokers that do not send their configs do not count as agreeing', async () => {
  cluster = await MemoryCluster.start(HTTP)
  expect(await healthLines()).toEqual([])
  const { request } = PeerNetwork.prototype
  vi.spyOn(PeerNetwork.prototype, 'request').mockImplementation(function (
    this: PeerNetwork,
    id,
    kind,
    ...rest
  ) {
    return request.call(this, id, kind === 'config-digests' && id === 3 ? 'unknown' : kind, ...rest)
  })
  expect(await healthLines()).toEqual(['warning: brokers whose configs could not be compared: 3'])
  expect(await samples('millrace_config')).toEqual(['millrace_config_unchecked_brokers 1'])
})

test('brokers that other machines can reach are checked against the production checklist', async () => {
  cluster = await MemoryCluster.start({ ...HTTP, 'resp.listener': ':0', 'listeners.remote': 'true' })
  await cluster.done(createTopics(cluster.members[0]!.client, ['single'], {}, { replicationFactor: 1 }))
  await cluster.createTopic('replicated')
  expect(await healthLines()).toEqual([
    'warning: the cluster has no backup',
    'warning: topics with fewer than 3 replicas, although there are hosts for more: single',
    'warning: brokers that count as separate hosts, but have the same peer host name: 1, 2, 3',
    'warning: brokers 1, 2, 3: listeners that accept remote connections without authentication: RESP',
    'warning: brokers 1, 2, 3: clients need no ACL for access',
    'warning: brokers 1, 2, 3: a client that misspells a topic name creates that topic',
  ])
})

test('one broker warns about metrics that are not scraped, and about backups without a key', async () => {
  cluster = await MemoryCluster.start({ ...HTTP, 'resp.listener': ':0', 'listeners.remote': 'true' }, 1)
  const directory = testDirectory()
  const warnings = async () => (await healthLines()).filter((line) => /^warning.*(backup|scraped)/.test(line))
  await cli(`backup create ${directory}/plain --http ${first().httpUrl}`)
  cluster.environment.advance(660_000)
  expect(await warnings()).toEqual([
    `warning: the backups in ${directory}/plain are not encrypted`,
    'warning: broker 1: the metrics were not scraped in the last 10 minutes',
  ])
  writeFileSync(`${directory}/key`, 'ab'.repeat(32), { mode: 0o600 })
  await cli(`backup create ${directory}/encrypted --key-file ${directory}/key --http ${first().httpUrl}`)
  await samples('')
  expect(await warnings()).toEqual([])
})

test("the age of a backup ignores its machine's clock, and survives the loss of the brokers that took it", async () => {
  cluster = await MemoryCluster.start(HTTP)
  await healthLines()
  expect(await samples('millrace_backup')).toEqual(Array(3).fill('millrace_backup_age_seconds +Inf'))
  const repository = `${testDirectory()}/backups`
  const environment = new SkewedEnvironment(cluster.environment)
  environment.skewMs = -86_400_000
  const created = await cluster.done(
    runCli(first().port, `backup create ${repository} --http ${first().httpUrl}`, { environment }),
  )
  expect(created.notes).toEqual([expect.stringMatching(/^created backup 1/)])
  const startMs = cluster.environment.monotonicMs()
  await cluster.pass(5_000)
  for (const { broker } of cluster.members) {
    await cluster.done(broker.restartInPlace())
    await healthLines()
  }
  expect(await healthLines()).toEqual([expect.stringMatching(/^last backup: \S+s ago, in .*backups$/)])
  const ages = (await samples('millrace_backup_age_seconds')).map((line) => Number(line.split(' ')[1]))
  const elapsedSeconds = (cluster.environment.monotonicMs() - startMs) / 1_000
  for (const age of ages) expect(Math.abs(age - elapsedSeconds - 30)).toBeLessThan(31)
})

test('a restored cluster has no backup, and rejects a report about the old cluster', async () => {
  cluster = await MemoryCluster.start(HTTP, 1)
  const directory = testDirectory()
  // The second backup holds the report of the first.
  for (const _ of [1, 2]) await cli(`backup create ${directory}/backups --http ${first().httpUrl}`)
  expect(jsonOf(await cli('cluster health --json'))).toMatchObject([
    { backup: { repository: `${directory}/backups` } },
  ])
  expect(await cli(`backup restore ${directory}/backups --data ${directory}/data`)).toMatchObject({
    exitCode: 0,
  })
  const copy = await EmbeddedBroker.start({ dataDirectory: `${directory}/data` })
  try {
    expect(jsonOf(await runCli(copy.port, 'cluster health --json'))).toMatchObject([{ backup: null }])
  } finally {
    await copy.close()
  }
  const { clusterSnapshots } = first().broker
  const report = {
    ...clusterSnapshots.backups[0]!,
    repository: 'other',
    snapshotId: null,
    takenAtMs: 0,
    clusterId: 'old',
  }
  expect(await clusterSnapshots.reportBackup(report)).toMatch(/not of this cluster/)
  expect(clusterSnapshots.backups).toHaveLength(1)
})
