import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Cluster } from '../../src/kafka-client/cluster.ts'
import { commitOffsets } from '../../src/kafka-client/consume/committed-offsets.ts'
import { GroupMember } from '../../src/kafka-client/consume/group-member.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { createConsumedTopic, offsetsOf } from '../support/fixtures/consumed-topic.ts'
import {
  acquireRecords,
  createReconcilingGroup,
  createStreamsGroup,
} from '../support/fixtures/group-types.ts'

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

test('explains the lag of a group without members, and resets and deletes its offsets', async () => {
  await createConsumedTopic(kafka, 'orders', { billing: 4, shipping: 9 })
  const ui = await open(api.httpUrl, 'groups')
  await ui.click('Largest lags')
  await ui.see(/^12$/, ui.row('billing'))
  await ui.audit('groups')
  await ui.click('billing')
  await ui.see('No consumer is running')
  await ui.click('Reset offsets')
  await ui.see('Skips 6 records')
  await ui.fill({ 'Move to': 'committed', Records: '-1' })
  await ui.see('Repeats 1 record')
  await run(await ui.submit())
  expect(await offsetsOf(kafka, 'billing')).toEqual([2, 2])
  await ui.act('Reset offsets', { 'Move to': 'group', 'Group ID': 'shipping', Topic: 'orders' })
  await ui.fill({ 'Select orders [1]': true }, ui.page)
  const selection = ui.page.getByRole('group', { name: 'Selected rows' })
  const reset = await ui.act(
    'Reset offsets',
    { 'Move to': 'time', 'Time (local time)': '2020-01-01T00:00' },
    selection,
  )
  expect(await offsetsOf(kafka, 'billing')).toEqual([9, 0])
  const deletion = await ui.act('Delete offsets', { 'Type billing to confirm': 'billing' })
  expect(await offsetsOf(kafka, 'billing')).toEqual([9])
  await run(reset)
  await run(deletion)
})

test('diagnoses an active group, and resets it once its consumer has left', async () => {
  const groupId = 'fraud-check'
  const topic = 'payments'
  await createConsumedTopic(kafka, topic, { [groupId]: 3 }, { partitions: 1 })
  const options = { groupId, topics: [topic], sessionTimeoutMs: 300_000 }
  const member = new GroupMember(kafka, options)
  await member.join()
  const ui = await open(api.httpUrl, 'groups')
  await ui.page.clock.install()
  const seeLater = (text: string) =>
    expect
      .poll(
        async () => {
          if (await ui.page.getByText(text).isVisible()) return true
          await ui.page.clock.fastForward(3_000)
          return false
        },
        { interval: 400, timeout: 30_000, message: text },
      )
      .toBe(true)
  await ui.click(groupId)
  await seeLater('payments [0] is stuck at offset 3')
  expect(await ui.page.getByText('View the next record').getAttribute('href')).toBe(
    '#/topics/payments/records/0/3?next=1',
  )
  await commitOffsets(kafka, groupId, [{ topic, partition: 0, offset: 4 }], member.committer)
  await seeLater('The group is catching up')
  await api.call('POST', `/v1/topics/${topic}/records`, Array(20).fill({ value: 'x' }))
  await seeLater('Consumers are slower than producers')
  await ui.audit('group')
  await ui.click('Members')
  await ui.see('payments [0]', ui.row('127.0.0.1'))
  await ui.audit('group-members')
  await ui.click('Reset offsets')
  await ui.see('Stop the consumers first')
  await ui.audit('group-reset')
  const second = new GroupMember(await api.kafka(), options)
  const joined = second.join()
  await seeLater('The group is rebalancing')
  await member.leave()
  await joined
  await second.leave()
  await ui.submit()
  await ui.see('The group is idle')
})

test('opens and deletes groups with hostile IDs', async () => {
  const long = `${MARKUP}/${'x'.repeat(30_000)}`
  await createConsumedTopic(kafka, 'hostile', { '..': 1, [long]: 1, 'a/b?c\u202e': 1 })
  const list = 'topics/hostile?tab=consumer-groups'
  const ui = await open(api.httpUrl, list)
  await ui.page.getByRole('link', { name: MARKUP }).click()
  await ui.click('Configuration')
  await ui.see('consumer.session.timeout.ms')
  await ui.audit('group-hostile')
  await run(await ui.act('Edit', { Value: '51s' }, ui.row('consumer.session.timeout.ms')))
  await ui.act('Reset', {}, ui.row('51000'))
  await ui.row('51000').waitFor({ state: 'detached' })
  await ui.goto(list)
  await ui.click('..')
  // A poll can overlap with the deletion.
  ui.allowFailures(404)
  await ui.act('Delete group', { 'Type .. to confirm': '..' })
  await ui.goto(list)
  await ui.see('Replication factor')
  await ui.see('a/b?c‹U+202E›')
  await ui.fill({ 'Select all': true }, ui.page)
  await ui.act('Delete groups', { 'Type 2 groups to confirm': '2 groups' })
  await ui.see('No group consumes this topic')
})

test('filters by group type, and shows target assignments, tasks and the topology', async () => {
  await createConsumedTopic(kafka, 'clicks', { sessions: 4, ranking: 6 })
  await createReconcilingGroup(kafka, 'sessions', 'clicks')
  await createStreamsGroup(kafka, 'ranking', 'clicks')
  const ui = await open(api.httpUrl, 'groups/sessions?tab=members')
  await ui.see('Partitions are moving between members')
  await ui.see('clicks [1]', ui.row('idle'))
  await ui.audit('group-consumer')
  await ui.goto('groups')
  await ui.see('Reconciling', ui.row('sessions'))
  await ui.audit('group-types')
  await ui.click('Streams')
  await ui.row('sessions').waitFor({ state: 'detached' })
  await ui.click('ranking')
  await ui.click('Members')
  await ui.see('0_0, 0_1', ui.row('reached'))
  await ui.click('Topology')
  await ui.see('ranking-changelog')
  await ui.audit('group-streams')
})

test('sets up dead letters for a share group, redrives a rejected record and purges the queue', async () => {
  await createConsumedTopic(kafka, 'jobs', {}, { partitions: 1 })
  const { consumer, records } = await acquireRecords(kafka, 'workers', 'jobs', 3)
  const ui = await open(api.httpUrl, 'groups/workers')
  await ui.see('Start offset')
  await ui.click('Set up dead letters')
  await ui.audit('group-share-setup')
  await ui.submit()
  await consumer.acknowledge(records.slice(2), 'reject')
  await consumer.close()
  await run('consume dlq.jobs --count 1')
  await ui.click('View dead letters')
  await ui.see('record 2', ui.row('Offset rejected by client.'))
  await ui.audit('group-share-letters')
  await ui.click('Redrive')
  await ui.page.getByRole('dialog').getByRole('button', { name: 'Redrive' }).click()
  await ui.see('Sent 1 record')
  await ui.page.keyboard.press('Escape')
  await ui.goto('groups/workers?tab=configuration')
  await ui.see('share.delivery.count.limit')
  await ui.audit('group-share')
  await ui.act('Reset offsets', {})
  await ui.see('The group is idle')
})
