import { expect, it } from 'vitest'
import type { LeasedJobs, OutboxBatchResult } from '../../../sdk/javascript/src/generated/paths.ts'
import { startWithFollower } from '../../support/brokers/lagging-metadata.ts'
import type { Member } from '../../support/brokers/memory-cluster.ts'
import { brokerFilesWithMarker, requestErasure, untilErased } from '../../support/fixtures/erasure.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { delayRecords, type Row, row } from './rows.ts'

const BATCHES = 'outboxes/outbox-a/batches'

/** Starts brokers with the topic `t`, and returns the steps of a relay. */
async function startCluster(count: number) {
  const { fixture, call, createTopic } = await startServiceCluster(count)
  const table: Row[] = []
  let batch = 0
  /** Returns a function that sends the current batch to a broker, and ignores the outcome. */
  const request = () => {
    const path = `/v1/${BATCHES}/${batch}`
    const body = JSON.stringify({ rows: table })
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
    return ({ broker }: Member) =>
      fetch(broker.httpUrl + path, init)
        .then((response) => response.text())
        .catch(String)
  }
  const close = async () => {
    const { applied } = await call<OutboxBatchResult>('POST', `${BATCHES}/${batch++}/close`, {})
    table.push(...table.splice(0).filter(({ id }) => !applied.includes(id)))
  }
  const drain = async () => {
    while (table.length > 0) await fixture.cluster.done(request()(fixture.running.at(-1)!)).then(close)
  }
  const values = async () => {
    const { records } = await call<{ records: { value: string }[] }>('GET', 'topics/t/records')
    return records.map(({ value }) => value).join()
  }
  await createTopic('t')
  await close()
  return { fixture, call, table, request, close, drain, values }
}

it('applies rows once and in order, despite copies of each request on all brokers and failovers', async () => {
  const { fixture, call, table, request, close, drain, values } = await startCluster(3)
  const { cluster } = fixture
  await call('PUT', 'queues/q', {})
  const by = 2n ** 53n + 1n
  const numbers: number[] = []
  const requests: ReturnType<typeof request>[] = []
  const sendAll = () => Promise.all(requests.flatMap((send) => fixture.running.map(send)))
  for (const [round, service] of ['relay', 'jobs', 'counters'].entries()) {
    for (let count = 0; count < 3; count++) {
      const number = numbers.push(numbers.length + 1)
      table.push(
        row('record', 't', { value: `${number}` }, 'k'),
        row('job', 'q', { payload: number }, 'k'),
        row('counter', 'bill', { name: 'c', by: `${by}` }, 'k'),
      )
    }
    const leader = await cluster.leaderOf(`__millrace_${service}`, fixture.running[0])
    requests.push(request())
    const sent = sendAll()
    await cluster.pass(50 + 100 * round)
    await leader.broker.holdPorts()
    const settings = { 'peer.listener': `127.0.0.1:${leader.broker.peerPort}` }
    await fixture.stop(leader)
    await close()
    await cluster.done(sent)
    await fixture.join(settings, leader.broker.fileSystem)
    await drain()
  }
  await cluster.done(sendAll())
  expect(await call('GET', 'counters/bill/c')).toMatchObject({ value: `${by * BigInt(numbers.length)}` })
  const { jobs } = await call<LeasedJobs>('POST', 'queues/q/take', { max_jobs: 100 })
  expect(jobs.map(({ payload }) => payload)).toEqual(numbers)
  expect(await values()).toBe(numbers.join())
})

it('does not write a record to the deleted predecessor of its topic if metadata is stale', async () => {
  const { fixture, table, request, close, drain, values } = await startCluster(1)
  const { cluster, running } = fixture
  const { started: stale, follower } = await startWithFollower(() => fixture.join())
  const topics = [{ name: '__millrace_relay', partitions: [{ partitionIndex: 0, replicas: [2] }] }]
  const move = { timeoutMs: 10_000, allowReplicationFactorChange: true, topics }
  await cluster.done(running[0]!.client.call('AlterPartitionReassignments', 0, move))
  while ((await cluster.leaderOf('__millrace_relay')) !== stale) await cluster.pass(250)
  await close()
  follower.pause()
  await fixture.deleteTopic()
  await fixture.createTopic({})
  table.push(row('record', 't', { value: 'new' }))
  expect(await cluster.done(request()(running[0]!))).toContain('created again')
  await close()
  expect(await cluster.done(request()(stale))).toContain('cannot look up topic t')
  follower.resume()
  await close()
  await drain()
  await fixture.eventually(values, 'new')
})

it('erases a relayed record from the log of the relay service, and keeps its receipt', async () => {
  const { fixture, table, request, close, values } = await startCluster(1)
  table.push(row('record', 't', { key: 'ann', value: 'personal-data' }))
  await fixture.cluster.done(request()(fixture.running[0]!))
  await fixture.eventually(values, 'personal-data')
  expect(`${await brokerFilesWithMarker(fixture, 'personal-data')}`).toContain('__millrace_relay')
  await untilErased(fixture, await requestErasure(fixture, ['ann']))
  expect(await brokerFilesWithMarker(fixture, 'personal-data')).toEqual([])
  await fixture.cluster.done(fixture.running[0]!.broker.restart())
  await close()
  expect(table).toEqual([])
})

it('stores a record whose header names an erased record as its origin, as it does for a producer', async () => {
  const { fixture, call, table, drain, values } = await startCluster(1)
  await call('POST', 'topics/t/records', { key: 'ann', value: 'old' })
  await untilErased(fixture, await requestErasure(fixture, ['ann']))
  table.push(row('record', 't', { key: 'ann', value: 'new', headers: { 'scheduled-in': 't/0/0' } }))
  await drain()
  await fixture.cluster.pass(500)
  expect(await values()).toBe('new')
})

it('neither accepts nor writes records while disk space is critically low', async () => {
  const { fixture, table, request, close, drain, values } = await startCluster(1)
  const { cluster, running } = fixture
  const { fileSystem } = running[0]!.broker
  const resume = delayRecords()
  table.push(row('record', 't', { value: 'a' }))
  await drain()
  fileSystem.capacityBytes = 100_000_000
  fileSystem.foreignBytes = 96_000_000 - fileSystem.usedBytes()
  await cluster.pass(5_000)
  resume()
  table.push(row('record', 't', { value: 'b' }))
  expect.soft(await cluster.done(request()(running[0]!))).toMatch(/low on disk space.*"is_temporary":true/)
  await close()
  await cluster.pass(500)
  expect(await values()).toBe('')
  fileSystem.foreignBytes = 0
  await cluster.pass(3_000)
  await drain()
  await fixture.eventually(values, 'a,b')
})

it('reports a fence as complete on any broker only when the applied records are in their topics', async () => {
  const { fixture, table, drain, values } = await startCluster(3)
  const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: '{"reason":"switch"}' }
  const expectFenceStatus = async (status: number) => {
    for (const { broker } of fixture.running)
      expect((await fixture.cluster.done(fetch(`${broker.httpUrl}/v1/cluster/fence`, init))).status).toBe(
        status,
      )
  }
  const resume = delayRecords()
  table.push(row('record', 't', { value: 'a' }))
  await drain()
  await expectFenceStatus(503)
  resume()
  await expectFenceStatus(200)
  expect(await values()).toBe('a')
})
