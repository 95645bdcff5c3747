import { expect, it } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import type { Compression } from '../../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'

const RETRIABLE_ERROR = 19
const POLICY_VIOLATION = 44

function fencedBatch(token: number, compression: Compression = 'none'): Buffer {
  const headers = [
    { key: 'fence.lock', value: Buffer.from('job') },
    { key: 'fence.token', value: Buffer.from(`${token}`) },
  ]
  return encodeBatch({ records: [{ key: Buffer.from('k'), value: Buffer.from('v'), headers }], compression })
}

/** Produces a batch and retries on the retriable error, as Kafka clients do. */
async function write(client: WireClient, batch: Buffer): Promise<number> {
  for (;;) {
    const { errorCode } = await produce(client, 'fenced', Buffer.from(batch))
    if (errorCode !== RETRIABLE_ERROR) return errorCode
  }
}

async function acquire(url: string): Promise<number> {
  const headers = { 'content-type': 'application/json' }
  const body = JSON.stringify({ wait_ms: 60_000, ttl_ms: 1_000 })
  const response = await fetch(`${url}/v1/locks/job`, { method: 'PUT', headers, body })
  return ((await response.json()) as { token: number }).token
}

it('a fenced topic rejects the previous lock holder, even after a restart', async () => {
  const broker = await MemoryBroker.withServices(lockService.clone())
  let client = await broker.connect()
  await broker.createTopic(client, 'fenced', { 'fence.enable': 'true', 'cleanup.policy': 'compact' })
  const first = await acquire(broker.httpUrl)
  expect(await write(client, fencedBatch(first))).toBe(0)
  // The first holder lets its lease expire.
  const second = await acquire(broker.httpUrl)
  expect(await write(client, fencedBatch(second, 'gzip'))).toBe(0)
  for (const compression of ['none', 'gzip'] as const)
    expect(await write(client, fencedBatch(first, compression))).toBe(POLICY_VIOLATION)
  await broker.restart()
  client = await broker.connect()
  expect(await write(client, fencedBatch(first))).toBe(POLICY_VIOLATION)
  expect(await write(client, fencedBatch(second))).toBe(0)
  await broker.stop()
})

it('an acks=0 batch is not lost if its fencing token must be verified first', async () => {
  const broker = await MemoryBroker.withServices(lockService.clone())
  const client = await broker.connect()
  await broker.createTopic(client, 'fenced', { 'fence.enable': 'true' })
  const token = await acquire(broker.httpUrl)
  const records = fencedBatch(token)
  const topicData = [{ name: 'fenced', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }]
  client.sendOneWay('Produce', 9, { transactionalId: null, acks: 0, timeoutMs: 1_000, topicData })
  expect(await write(client, fencedBatch(token))).toBe(0)
  expect(await recordsOf(client, 'fenced')).toHaveLength(2)
  await broker.stop()
})

it('fencing survives a partition leader failover', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [lockService])
  await cluster.createTopic('fenced', { 'fence.enable': 'true' })
  const findLeader = () => cluster.leaderOf('fenced', cluster.members.at(-1))
  const lost = await findLeader()
  const { broker } = cluster.members.find((member) => member !== lost)!
  const first = await cluster.done(acquire(broker.httpUrl))
  expect(await cluster.done(write(lost.client, fencedBatch(first)))).toBe(0)
  const second = await cluster.done(acquire(broker.httpUrl))
  expect(await cluster.done(write(lost.client, fencedBatch(second)))).toBe(0)
  cluster.members.splice(cluster.members.indexOf(lost), 1)
  await cluster.done(lost.broker.stop())
  let next: Member
  let errorCode: number
  do {
    next = await findLeader()
    errorCode = await cluster.done(write(next.client, fencedBatch(first)))
  } while (errorCode !== POLICY_VIOLATION && errorCode !== 0)
  expect(errorCode).toBe(POLICY_VIOLATION)
  expect(await cluster.done(write(next.client, fencedBatch(second)))).toBe(0)
  await cluster.stop()
})
