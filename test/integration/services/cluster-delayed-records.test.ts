import { expect, it } from 'vitest'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { BATCH_HEADER_BYTES } from '../../../src/protocol/record-batch.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'

it('delayed records are delivered exactly once across a failover', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [delayedService])
  await cluster.createTopic('orders')
  await cluster.createTopic('orders.delay', { 'delayed.target': 'orders' })
  const write = async (text: string, after: string) => {
    const { client } = await cluster.leaderOf('orders.delay', cluster.members.at(-1))
    const headers = [{ key: 'deliver-after', value: Buffer.from(after) }]
    const records = [
      { timestamp: cluster.environment.wallMs(), key: null, value: Buffer.from(text), headers },
    ]
    expect(await cluster.done(produce(client, 'orders.delay', encodeBatch({ records })))).toMatchObject({
      errorCode: 0,
    })
  }
  const delivered = async () => {
    const { client } = await cluster.leaderOf('orders', cluster.members.at(-1))
    return (await cluster.done(recordsOf(client, 'orders'))).map(({ value }) => String(value))
  }
  const waiting = async () => {
    const pending = fetch(`${cluster.members.at(-1)!.broker.httpUrl}/v1/delayed/orders.delay`)
    return (await cluster.done(pending.then((response) => response.json()))) as { waiting?: number }
  }
  await write('soon', '50ms')
  await write('later', '10s')
  while ((await delivered()).length < 1) await cluster.pass(10)
  expect(await waiting()).toMatchObject({ waiting: 1 })
  const lost = await cluster.leaderOf('orders.delay', cluster.members.at(-1))
  cluster.members.splice(cluster.members.indexOf(lost), 1)
  await cluster.done(lost.broker.stop())
  while ((await waiting()).waiting !== 1) await cluster.pass(50)
  await cluster.pass(10_000)
  while ((await delivered()).length < 2) await cluster.pass(50)
  await cluster.pass(2_000)
  expect(await delivered()).toEqual(['soon', 'later'])
  await cluster.stop()
})

it('a delayed record that is corrupt on the leader is delivered intact', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [delayedService])
  await cluster.createTopic('orders')
  await cluster.createTopic('orders.delay', { 'delayed.target': 'orders' })
  const leader = await cluster.leaderOf('orders.delay')
  // Large enough to be read from the file and not from the tail cache.
  const value = Buffer.alloc(100_000, 'x')
  const headers = [{ key: 'deliver-after', value: Buffer.from('3s') }]
  const records = [{ timestamp: cluster.environment.wallMs(), key: null, value, headers }]
  await cluster.done(produce(leader.client, 'orders.delay', encodeBatch({ records })))
  await cluster.pass(2_000)
  const path = '/data/orders.delay-0/00000000000000000000.log'
  const { fileSystem } = leader.broker
  fileSystem.poke(path, BATCH_HEADER_BYTES, Buffer.from([fileSystem.peek(path)[BATCH_HEADER_BYTES]! ^ 0x10]))
  await cluster.pass(4_000)
  const { client } = await cluster.leaderOf('orders')
  const delivered = await cluster.done(recordsOf(client, 'orders'))
  expect(delivered.map((record) => value.equals(record.value!))).toEqual([true])
  await cluster.stop()
})
