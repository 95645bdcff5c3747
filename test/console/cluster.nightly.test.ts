import { expect, onTestFinished, test } from 'vitest'
import type { Config } from '../../sdk/javascript/src/client.ts'
import { RELEASE_FEATURE } from '../../src/broker/metadata/features.ts'
import { createTopic } from '../../src/kafka-client/admin/topic-admin.ts'
import { describeProducers } from '../../src/kafka-client/admin/transaction-admin.ts'
import { Producer } from '../../src/kafka-client/produce/producer.ts'
import { TransactionalProducer } from '../../src/kafka-client/produce/transactional-producer.ts'
import { listPlacements } from '../../src/kafka-client/reassignment/partition-placement.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { supportNextLevel } from '../support/fakes/next-release.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const EVENTUALLY = { timeout: 60_000, interval: 100 }
const open = useBrowser()

/** Starts brokers with the topic `orders`, which has three partitions. */
async function start(brokerCount: number, replicationFactor = 1) {
  const api = await AdminApi.start({ brokerCount, settings: { 'broker.session.timeout.ms': '5000' } })
  onTestFinished(() => api.stop())
  for (const { fileSystem } of api.brokers)
    Object.assign(fileSystem, { capacityBytes: 500e9, foreignBytes: 180e9 })
  const kafka = await api.kafka()
  await createTopic(kafka, { name: 'orders', partitions: 3, replicationFactor })
  async function cli(command: string): Promise<void> {
    expect(await runCli(api.brokers[0]!.port, command.replace('millrace ', ''))).toMatchObject({
      exitCode: 0,
    })
  }
  await cli('cluster health --wait 1m')
  const replicaCountOf = async (id: number) =>
    (await listPlacements(kafka)).filter(({ replicas }) => replicas.includes(id)).length
  return { api, kafka, cli, replicaCountOf }
}

test('throttles and cancels a move, and drains a broker after the page has closed', async () => {
  const { api, kafka, cli, replicaCountOf } = await start(3)
  await cli('partition move orders --to 3 --wait 1m')
  const producer = new Producer(kafka, {})
  for (let count = 0; count < 12; count++)
    await producer.send('orders', { partition: 0, value: Buffer.alloc(900_000) })
  await producer.close()
  const ui = await open(api.httpUrl, 'cluster?tab=moves')
  await cli(await ui.act('Set throttle', { 'Bytes per second per broker': '32KiB' }))
  await ui.see('32 KiB/s')
  await ui.click('replica map')
  await cli(await ui.act('Move', { 'Broker 3': false, 'Broker 2': true }, ui.row('orders:0')))
  await ui.see('Moving in', ui.row('orders:0'))
  await ui.audit('cluster-replicas')
  await ui.click('Moves')
  await ui.see('Broker 2', ui.row('orders:0'))
  await ui.audit('cluster-moves')
  await ui.see(/^[1-9]\d?%$/, ui.row('orders:0'))
  await ui.act('Cancel move')
  await expect.poll(() => replicaCountOf(2), EVENTUALLY).toBe(0)
  await cli('partition move orders:0 --to 2')
  await ui.page.reload()
  await ui.act('Cancel all moves')
  await expect.poll(() => replicaCountOf(2), EVENTUALLY).toBe(0)

  await ui.click('Brokers')
  await ui.click('Drain', ui.row('Broker 3'))
  await ui.see('3 replicas (10.3 MiB) will move')
  expect(await ui.submit()).toBe('millrace broker drain 3')
  await ui.row('orders:0').waitFor()
  await ui.audit('broker-draining')
  await ui.page.goto('about:blank')
  await api.call('PUT', '/v1/cluster/throttle', {})
  await expect.poll(() => replicaCountOf(3), EVENTUALLY).toBe(0)
  await ui.goto('cluster/brokers/3')
  await ui.see('All replicas have moved')

  await cli(await ui.act('Return to service'))
  await ui.click('Cluster')
  await ui.click('Rebalance')
  await ui.see('will change')
  await ui.audit('cluster-rebalance')
  expect(await replicaCountOf(3)).toBe(0)
  await ui.submit()
  await expect.poll(() => replicaCountOf(3), EVENTUALLY).toBeGreaterThan(0)
})

test('moves leaders, explains an impossible drain, and removes a stopped broker', async () => {
  const { api, kafka, cli, replicaCountOf } = await start(3, 3)
  const leaders = async () => (await listPlacements(kafka)).map(({ leaderId }) => leaderId)
  await cli('partition move orders --to 1,2,3')
  const ui = await open(api.httpUrl, 'cluster')
  await ui.act('Elect preferred leaders')
  await expect.poll(leaders, EVENTUALLY).toEqual([1, 2, 3])
  await ui.click('Replicas')
  expect(await ui.act('Move', { 'Preferred leader': '2' }, ui.row('orders:0'))).toBe(
    'millrace partition transfer orders:0 --to 2',
  )
  await expect.poll(leaders, EVENTUALLY).toEqual([2, 2, 3])

  await ui.goto('cluster/brokers/3')
  await ui.click('Drain')
  await ui.see('Every other active broker already has a replica of orders [0]')
  await ui.click('Cancel')
  await cli(await ui.act('Start maintenance'))
  await ui.see('This broker leads no partitions')
  await api.brokers.pop()!.stop()
  await ui.click('Cluster')
  await ui.see('Broker 3 is down')
  await ui.see('Down', ui.row('Broker 3'))
  await ui.audit('cluster-brokers')
  await ui.goto('cluster?tab=replicas&show=problems')
  await ui.see('Offline', ui.row('orders:2'))
  await ui.fill({ 'Select all': true }, ui.page)
  await cli(
    await ui.act('Move', { 'Broker 3': false }, ui.page.getByRole('group', { name: 'Selected rows' })),
  )
  await expect.poll(() => replicaCountOf(3), EVENTUALLY).toBe(0)
  await ui.goto('cluster/brokers/3')
  await ui.act('Unregister', { 'Type 3 to confirm': '3' })
  await ui.row('Broker 2').waitFor()
  await ui.row('Broker 3').waitFor({ state: 'detached' })

  await cli('topic delete orders')
  await ui.click('Broker 2')
  await cli(await ui.act('Decommission', { 'Type 2 to confirm': '2' }))
  await ui.see('Decommissioning')
})

test('moves replicas to one broker, and changes the configs of one broker or all', async () => {
  const { api, kafka, cli, replicaCountOf } = await start(3)
  await cli('partition move orders --to 3 --wait 1m')
  const ui = await open(api.httpUrl, 'cluster/brokers/2?tab=replicas')
  await ui.see('No partitions')
  await ui.act('Move replicas here')
  await expect.poll(() => replicaCountOf(2), EVENTUALLY).toBeGreaterThan(0)
  expect(await replicaCountOf(1)).toBe(0)

  await cli('partition move orders --to 1,2,3 --wait 1m')
  await ui.goto('cluster/brokers/2?tab=replicas')
  await ui.row('orders:2').waitFor()
  await ui.audit('broker-replicas')
  await ui.act('Elect preferred leaders', {}, await ui.selectAll())
  await expect
    .poll(() => listPlacements(kafka), EVENTUALLY)
    .toMatchObject([1, 2, 3].map((leaderId) => ({ leaderId })))

  const name = 'message.max.bytes'
  const valueOn = async (id: number) =>
    (await api.call<{ configs: Config[] }>('GET', `/v1/configs/broker/${id}`)).body.configs.find(
      (config) => config.name === name,
    )!.value
  const expectValues = (...values: unknown[]) =>
    expect.poll(() => Promise.all([1, 2].map(valueOn)), EVENTUALLY).toEqual(values)
  const initial = await valueOn(1)
  await ui.goto(`cluster/brokers/2?tab=configuration&filter=${name}`)
  await cli(await ui.act('Edit', { Value: '2000000', 'Apply to all brokers': true }, ui.row(name)))
  await expectValues('2000000', '2000000')
  await cli(await ui.act('Edit', { Value: '3000000', 'Apply to all brokers': false }, ui.row('2000000')))
  await expectValues('2000000', '3000000')
  await ui.goto(`cluster/brokers/1?tab=configuration&filter=${name}`)
  await ui.act('Edit', { Value: '2000000' }, ui.row('2000000'))
  await ui.see('broker 2 keeps its override', ui.dialog)
  await ui.dialog.locator('button.primary').click()
  await ui.goto(`cluster/brokers/2?tab=configuration&filter=${name}`)
  expect(await ui.act('Reset', {}, ui.row('3000000'))).toBe(`millrace config unset broker 2 ${name}`)
  await expectValues('2000000', '2000000')
  expect(await ui.act('Reset', {}, ui.row('2000000'))).toBe(`millrace config unset broker all ${name}`)
  await expectValues(initial, initial)
})

test('aborts transactions and edits quotas with hostile names', async () => {
  const { api, kafka, cli } = await start(1)
  for (const [partition, id] of [`a/${MARKUP}`, 'billing'].entries()) {
    const producer = await TransactionalProducer.open(kafka, id, 600_000)
    await producer.send('orders', { partition, value: Buffer.from('x') })
    await producer.close()
  }
  const ui = await open(api.httpUrl, 'cluster?tab=transactions')
  await ui.click(`Details of a/${MARKUP}`)
  await ui.see('orders:0')
  await ui.audit('cluster-transactions')
  await ui.act('Abort', {}, ui.row(MARKUP))
  await ui.act('Abort hanging transaction', { Topic: 'orders', Partition: '1', 'Start offset': '0' })
  for (const partition of [0, 1])
    await expect
      .poll(() => describeProducers(kafka, { topic: 'orders', partition }), EVENTUALLY)
      .toMatchObject([{ transactionStart: null }])

  await ui.click('Clients')
  await ui.row('ANONYMOUS').waitFor()
  await ui.audit('cluster-clients')
  await ui.click('Quotas')
  await ui.click('Add quota')
  await ui.fill({
    'Applies to': 'User and client ID',
    'Client ID': MARKUP,
    'Produce per broker (bytes/s)': '2MiB',
  })
  await ui.audit('cluster-quota-add')
  await cli(await ui.submit())
  await cli(`quota set cluster_consumer_byte_rate=1000001 --default user --name 'client-id=${MARKUP}'`)
  await cli(
    await ui.act('Edit quota', {
      'Produce per broker (bytes/s)': '',
      'Consume per broker (bytes/s)': '1MiB',
    }),
  )
  expect((await api.call('GET', '/v1/quotas')).body['quotas']).toEqual([
    {
      entity: { user: '', client_id: MARKUP },
      values: { consumer_byte_rate: 1_048_576, cluster_consumer_byte_rate: 1_000_001 },
    },
  ])
  await ui.audit('cluster-quotas')
  await ui.act('Delete', { 'Type 1 quota to confirm': '1 quota' })
  await ui.see('No quotas')

  await ui.click('Clients')
  const client_id = await ui.row('ANONYMOUS').getByRole('cell').first().innerText()
  await cli(await ui.act('Set quota', { 'Produce per broker (bytes/s)': '1MiB' }, ui.row(client_id)))
  expect((await api.call('GET', '/v1/quotas')).body['quotas']).toEqual([
    { entity: { client_id }, values: { producer_byte_rate: 1_048_576 } },
  ])
})

test('finalizes an upgrade, and shows a standalone broker with its configs and how to add brokers', async () => {
  supportNextLevel()
  const { api } = await start(1)
  const ui = await open(api.httpUrl, 'cluster?tab=features')
  await ui.see('all brokers support', ui.row(RELEASE_FEATURE))
  await ui.audit('cluster-features')
  await ui.act('Finalize upgrade', { 'Type finalize to confirm': 'finalize' })
  await ui.see(/^finalized$/, ui.row(RELEASE_FEATURE))
  await ui.goto('cluster/brokers/1')
  await ui.see('--set node.id=2 --join')
  await ui.audit('broker-standalone')
  await ui.click('Configuration')
  await ui.row('log.dirs').waitFor()
})
