import { afterAll, beforeAll, expect, test } from 'vitest'
import { describeTopic } from '../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../src/kafka-client/cluster.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { createConsumedTopic } from '../support/fixtures/consumed-topic.ts'

const open = useBrowser()
let api: AdminApi
let kafka: Cluster
beforeAll(async () => {
  api = await AdminApi.start()
  kafka = await api.kafka()
})
afterAll(() => api.stop())

async function run(command: string): Promise<void> {
  expect(await runCli(api.brokers[0]!.port, command.replace('millrace ', ''))).toMatchObject({ exitCode: 0 })
}

test('creates, configures, extends and deletes a topic, and its CLI commands do the same', async () => {
  const ui = await open(api.httpUrl, 'topics')
  await ui.click('Create topic')
  await ui.dialog.getByText('More options').click()
  await ui.fill({
    Name: 'orders',
    Partitions: '2',
    Retention: '2d',
    'Other configs': 'retention.bytes=9007199254740993',
  })
  await ui.audit('topic-create')
  const commands = [await ui.submit()]
  await ui.click('Configuration')
  await ui.see('2 d (172800000)')
  await ui.see('9007199254740993')
  await ui.audit('topic-configs')
  commands.push(await ui.act('Reset', {}, ui.row('172800000')))
  await ui.fill({ 'Filter configs by name': 'max.message' }, ui.page)
  await ui.click('Edit', ui.row('max.message.bytes'))
  ui.allowFailures(400)
  await ui.fill({ Value: MARKUP })
  await ui.click('Save')
  await ui.see('INVALID_CONFIG', ui.dialog)
  await ui.click('Cancel')
  commands.push(await ui.act('Edit', { Value: '2MiB' }, ui.row('max.message.bytes')))
  commands.push(await ui.act('Add partitions'))
  const state = async () => {
    const { partitions, configs } = await describeTopic(kafka, 'orders')
    return [partitions.length, configs]
  }
  const expected = [3, { 'retention.bytes': '9007199254740993', 'max.message.bytes': '2097152' }]
  expect(await state()).toEqual(expected)
  // A poll can overlap with the deletion.
  ui.allowFailures(404)
  await ui.act('Delete topic', { 'Type orders to confirm': 'orders' })
  await ui.see('Show internal topics')
  for (const command of commands) await run(command)
  expect(await state()).toEqual(expected)
})

test('shows the usage and consumers of topics, and deletes records and several topics', async () => {
  await createConsumedTopic(kafka, 'shop.payments', { billing: 4 })
  await createConsumedTopic(kafka, 'shop.refunds')
  const ui = await open(api.httpUrl, 'topics')
  await ui.fill({ 'Show internal topics': true }, ui.page)
  await ui.see('internal', ui.row('__consumer_offsets'))
  await ui.see('1 group')
  await ui.audit('topics')
  await ui.click('1 group')
  await ui.see(/^12$/, ui.row('billing'))
  await ui.audit('topic-groups')
  await ui.click('Partitions')
  await ui.click('Delete records')
  await ui.see('deletes the records at 20 offsets')
  await ui.fill({
    Delete: 'offset',
    Offset: '3',
    Partition: '1',
    'Type shop.payments to confirm': 'shop.payments',
  })
  await ui.see('deletes the records at 3 offsets')
  const command = await ui.submit()
  await ui.see(/^17$/)
  await run(command)
  await ui.audit('topic-partitions')
  await ui.goto('topics?filter=shop.')
  await ui.fill({ 'Select all': true }, ui.page)
  await ui.act('Delete topics', { 'Type 2 topics to confirm': '2 topics' })
  await ui.see('Nothing matches "shop."')
})
