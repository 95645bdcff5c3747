import { expect, it, onTestFinished, vi } from 'vitest'
import { LinkQueries } from '../../../src/broker/erasure/link-queries.ts'
import { erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { deleteTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { batchIsControl } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { batchesOf } from '../../support/fixtures/mirror-control.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

/* A topic recovery applies the requests of the cluster that it writes to, which the repository can lack. */

/** A request waits for the files of deleted topics. */
const SETTINGS = { 'log.segment.delete.delay.ms': '1' }
const start = () => LinkedCluster.start({ settings: SETTINGS })
const partsOf = ({ api }: LinkedCluster) => api.brokers[0]!.broker.mirrors.dependencies

async function cli({ api }: LinkedCluster, line: string): Promise<string> {
  const { port } = api.brokers[0]!
  const { exitCode, notes } = await runCli(port, line)
  expect(exitCode, notes.join()).toBe(0)
  return notes.join('\n')
}

/** Starts a cluster with two records of one key in `orders`, and backs it up. */
async function startWithBackup() {
  const cluster = await start()
  const repository = `${testDirectory()}/backups`
  await cluster.create('orders', 2)
  await cli(cluster, `backup create ${repository} --http ${cluster.api.httpUrl}`)
  return { cluster, repository }
}

async function erase(cluster: LinkedCluster): Promise<void> {
  await cluster.api.call('POST', '/v1/erasures', { keys: ['k'], confirm: true })
  await eventually(async () => expect(erasuresOf(partsOf(cluster).metadata.image, true)).toEqual([]))
}

async function recover(cluster: LinkedCluster, repository: string) {
  const notes = await cli(cluster, `backup recover ${repository} --topic orders --to recovered`)
  const batches = await batchesOf(partsOf(cluster).registry.get('recovered', 0)!.log)
  const records = batches
    .filter((batch) => !batchIsControl(batch, 0))
    .flatMap((batch) => decodeRecords(batch))
  return { notes, count: records.length }
}

it.each(['the same cluster', 'another cluster', 'a topic that was created again'])(
  'applies a request that came after the last backup, in %s',
  async (place) => {
    const { cluster, repository } = await startWithBackup()
    const target = place === 'another cluster' ? await start() : cluster
    if (place.startsWith('a topic')) await deleteTopic(cluster.kafka, 'orders')
    if (place !== 'the same cluster') await target.create('orders', 1)
    await erase(target)
    expect(await recover(target, repository)).toEqual({
      count: 0,
      notes: expect.stringMatching(/the 1 that this cluster has/),
    })
  },
)

it.each(['the same cluster', 'its mirror'])(
  'keeps the records that came after a request, in %s',
  async (place) => {
    const { cluster, repository } = await startWithBackup()
    const target = place === 'its mirror' ? await start() : cluster
    await erase(cluster)
    await cluster.produce('orders')
    await cli(cluster, `backup create ${repository} --http ${cluster.api.httpUrl}`)
    if (target !== cluster) await target.mirror(cluster)
    await eventually(async () => expect(erasuresOf(partsOf(target).metadata.image)).toHaveLength(1))
    expect((await recover(target, repository)).count).toBe(1)
  },
)

it("keeps the records that came after another cluster's request", async () => {
  const { cluster, repository } = await startWithBackup()
  const target = await start()
  await target.create('orders', 1)
  await erase(target)
  await cluster.produce('orders')
  await cli(cluster, `backup create ${repository} --http ${cluster.api.httpUrl}`)
  expect(await recover(target, repository)).toEqual({
    count: 1,
    notes: expect.stringMatching(/shortly after the request.*erase their keys again/),
  })
})

it("applies another cluster's request to a record from a fast clock that only a later backup has", async () => {
  const { cluster, repository } = await startWithBackup()
  const target = await start()
  const record = { key: 'k', value: 'v', timestamp: Date.now() + 600_000 }
  expect(await cluster.api.call('POST', '/v1/topics/orders/records', record)).toMatchObject({ status: 200 })
  await target.create('orders', 1)
  await erase(target)
  await cli(cluster, `backup create ${repository} --http ${cluster.api.httpUrl}`)
  expect(await recover(target, repository)).toEqual({
    count: 0,
    notes: expect.not.stringContaining('keys again'),
  })
})

it("applies another cluster's request to all records of an earlier backup, whatever their timestamps", async () => {
  const { cluster, repository } = await startWithBackup()
  const target = await start()
  const producer = new Producer(cluster.kafka, { idempotent: true })
  const record = { key: Buffer.from('k'), value: Buffer.from('v'), timestampMs: Date.now() + 600_000 }
  await producer.send('orders', record).finally(() => producer.close())
  await cli(cluster, `backup create ${repository} --http ${cluster.api.httpUrl}`)
  await target.create('orders', 1)
  await erase(target)
  expect((await recover(target, repository)).count).toBe(0)
})

it('warns about a request that came after the first run', async () => {
  const { cluster, repository } = await startWithBackup()
  await recover(cluster, repository)
  expect((await recover(cluster, repository)).notes).toMatch(/resuming.*the 0 that this cluster has/s)
  await cluster.api.call('POST', '/v1/erasures', { keys: ['k'], topics: ['orders'], confirm: true })
  expect(await recover(cluster, repository)).toEqual({
    count: 2,
    notes: expect.stringMatching(/came during the recovery, so recovered can have erased records/),
  })
})

it.each([
  ['may not read the requests', /could not read all erasure requests .*__millrace_links/],
  ['finds a new request at its end', /came during the recovery, so recovered can have erased records/],
])('succeeds with a warning if it %s', async (problem, warning) => {
  const { cluster, repository } = await startWithBackup()
  await erase(cluster)
  const errorCode = problem.startsWith('may not') ? ERROR_CODES.TOPIC_AUTHORIZATION_FAILED : ERROR_CODES.NONE
  const empty = { errorCode, errorMessage: null, hasInvalidRequests: false, isReplaced: false, topics: [] }
  const spy = vi.spyOn(LinkQueries.prototype, 'list').mockResolvedValueOnce(empty)
  onTestFinished(() => spy.mockRestore())
  expect(await recover(cluster, repository)).toEqual({ count: 2, notes: expect.stringMatching(warning) })
})
