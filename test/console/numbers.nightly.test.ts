import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { commitOffsets } from '../../src/kafka-client/consume/committed-offsets.ts'
import { TransactionalProducer } from '../../src/kafka-client/produce/transactional-producer.ts'
import { type ConsolePage, useBrowser } from '../support/browser/console-page.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { WebhookReceiver } from '../support/fakes/webhook-receiver.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { createConsumedTopic } from '../support/fixtures/consumed-topic.ts'

const open = useBrowser()
const WAIT = { timeout: 20_000 }
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({
    services: BUILT_IN_SERVICES,
    settings: { 'resp.listener': '127.0.0.1:0', 'egress.allowed.networks': '127.0.0.0/8' },
  })
})
afterAll(() => api.stop())

async function send(method: string, path: string, body?: unknown): Promise<void> {
  const response = await api.call(method, `/v1/${path}`, body)
  expect(response.status, JSON.stringify(response.body)).toBeLessThan(300)
}

async function cli(line: string): Promise<string> {
  return (await runCli(api.brokers[0]!.port, line)).lines.join('\n')
}

const range = (length: number) => Array.from({ length }, (_, index) => index)
const cells = (ui: ConsolePage, text: RegExp) => ui.page.getByRole('cell', { name: text }).allInnerTexts()
const stat = (ui: ConsolePage, label: string) => ui.page.locator(`div:has(> dt:text-is("${label}"))`)

test('labels a range of offsets as offsets, and finds the next record after a transaction marker', async () => {
  const kafka = await api.kafka()
  await send('POST', 'topics', { name: 'ledger.dlq', partition_count: 1 })
  const producer = await TransactionalProducer.open(kafka, 'ledger', 60_000)
  for (const value of ['first', 'second']) {
    await producer.send('ledger.dlq', { key: null, value: Buffer.from(value) })
    await producer.commit('ledger-writer', [])
  }
  await producer.close()
  const ui = await open(api.httpUrl, 'topics')
  await ui.page.getByRole('columnheader', { name: 'Offsets' }).waitFor()
  await ui.click('ledger.dlq')
  await ui.see(/^4$/, stat(ui, 'Offsets'))
  await ui.audit('numbers-topic')
  await ui.click('Delete records')
  await ui.see('deletes the records at 4 offsets')
  await ui.page.keyboard.press('Escape')
  expect(await cli('records delete ledger.dlq --before end')).toContain('DELETED OFFSETS')
  await ui.goto('dead-letters/ledger.dlq')
  await ui.see(/^2$/, stat(ui, 'Pending'))

  await commitOffsets(kafka, 'auditor', [{ topic: 'ledger.dlq', partition: 0, offset: 1 }])
  await ui.goto('groups/auditor')
  await ui.click('Next record')
  await ui.see('Record 0/2')
  await ui.see('second')
})

test('separates the records to process from those that were deleted unread', async () => {
  await send('POST', 'topics', { name: 'trimmed', partition_count: 1 })
  await send(
    'POST',
    'topics/trimmed/records',
    range(100).map((index) => ({ value: `record ${index}` })),
  )
  await commitOffsets(await api.kafka(), 'late', [{ topic: 'trimmed', partition: 0, offset: 10 }])
  await send('POST', 'topics/trimmed/delete-records', { before: 'offset', offset: 60 })
  expect(await cli('group describe late')).toMatch(/LAG +LOST.*\ntrimmed +0 +10 +100 +40 +50/)
  const ui = await open(api.httpUrl, 'groups')
  await ui.see(/^50 lost 40$/, ui.row('late'))
  await ui.click('late')
  await ui.see('40 records to process')
  await ui.see('50 records lost unread')
  await ui.audit('numbers-group')
  await ui.click('Reset offsets')
  await ui.see('Skips 40 records')
  await ui.page.keyboard.press('Escape')
  await ui.click('Next record')
  await ui.see(/^record 60$/)
})

test('shows what a reset skips in partitions without a commit', async () => {
  const kafka = await api.kafka()
  await createConsumedTopic(kafka, 'three', {}, { partitions: 3 })
  await commitOffsets(kafka, 'partial', [{ topic: 'three', partition: 0, offset: 4 }])
  const ui = await open(api.httpUrl, 'groups/partial')
  await ui.click('Reset offsets')
  await expect
    .poll(() => cells(ui, /^Skips/), WAIT)
    .toEqual([6, 10, 10].map((count) => `Skips ${count} records`))
  await ui.audit('numbers-reset')
  expect(await cli('group reset-offsets partial --to end')).toMatch(/SKIPPED\n.* 6\n.* 10\n.* 10$/)
})

test('searches from a time after older records were imported', async () => {
  const timeMs = Math.floor(Date.now() / 60_000) * 60_000 - 600_000
  await send('POST', 'topics', { name: 'imported', partition_count: 2 })
  for (const [prefix, startMs, count] of [
    ['new', timeMs, 30],
    ['old', timeMs - 60_000, 70],
    ['new', timeMs + 30, 30],
  ] as const) {
    const records = range(count).map((index) => ({
      key: `${prefix}-${startMs + index - timeMs}`,
      value: '',
      partition: index % 2,
      timestamp: startMs + index,
    }))
    await send('POST', 'topics/imported/records', records)
  }
  const from = (ms: number) => `topics/imported?start=time&time=${new Date(ms).toISOString()}`
  const ui = await open(api.httpUrl, from(timeMs))
  const expectKeys = (indexes: number[]) =>
    expect.poll(() => cells(ui, /^(new|old)-/), WAIT).toEqual(indexes.map((index) => `new-${index}`))
  await expectKeys(range(50))
  await ui.click('Newer')
  await expectKeys(range(60).slice(50))
  await ui.click('Older')
  await expectKeys(range(50))
  await ui.goto(from(timeMs + 60_000))
  await ui.see('No records match')
})

test('finds and resets an exhausted key and a blocked key by name', async () => {
  await send('PUT', 'limits/login', { limit: 3, window: '1d' })
  // Like keys that have been idle for minutes, these are not among the top keys.
  await send('POST', 'limit-checks', [
    { name: 'login', key: 'ann', action: 'penalty', cost: 3 },
    { name: 'login', key: 'bob', action: 'block', for: '2h' },
  ])
  const ui = await open(api.httpUrl, 'limits/login')
  await ui.see('No recent checks')
  await ui.see('Since restart or failover', stat(ui, 'Allowed'))
  for (const [key, state] of [
    ['ann', 'Exhausted'],
    ['bob', 'Denied for 2 h'],
  ] as const) {
    await ui.fill({ 'The whole key': key }, ui.page)
    await ui.see(state, ui.row(key))
    await ui.audit(`numbers-limit-${key}`)
    await ui.act('Reset', {}, ui.row(key))
    await ui.see(/^3$/, ui.row(key))
  }
  await ui.see(/^0$/, stat(ui, 'Allowed'))
})

test('finds all keys with a rare prefix, and shows spaces in keys, members and fields', async () => {
  const redis = api.redis()
  for (const batch of range(30))
    await redis.mset(range(1_000).flatMap((index) => [`k:${batch}:${index}`, '']))
  const rare = range(6).map((index) => `rare:${index}`)
  await redis.mset(rare.flatMap((key) => [key, '']))
  const ui = await open(api.httpUrl, 'keyspace?filter=rare:')
  await expect.poll(() => cells(ui, /^rare:/), WAIT).toEqual(rare)

  const names = ['a b', ' a b', 'a b ', 'a  b', 'a\tb']
  const shown = ['a b', '␣a b', 'a b␣', 'a␣␣b', 'a‹U+0009›b'].sort()
  await redis.select(1)
  await redis.sadd('members', names)
  await redis.hset('fields', ...names.flatMap((name) => [name, '1']))
  await redis.mset(names.flatMap((name) => [name, '']))
  for (const path of ['/key?name=members&', '/key?name=fields&', '?']) {
    await ui.goto(`keyspace${path}database=1`)
    await ui.see(/=(\w+)/.exec(path)?.[1] ?? 'Keys in all databases')
    await expect.poll(async () => (await cells(ui, /^␣?a.+b␣?$/)).sort(), WAIT).toEqual(shown)
  }
})

test('charts the history of a counter that has time windows', async () => {
  await send('POST', 'counters/shop', { name: 'sales' })
  await send('GET', 'counters/shop/sales?window=1m')
  await send('POST', 'counters/shop', { name: 'sales', by: 42 })
  const ui = await open(api.httpUrl, 'counters/shop/sales')
  await ui.see('Added per minute')
  await ui.see(/^42$/, ui.row('Last hour'))
  await ui.click('Last day')
  await ui.page.getByRole('figure', { name: 'Last day' }).waitFor()
  await ui.see('Added per hour')
  await ui.audit('numbers-counter')
  const { body } = await api.call<{ history: { value: string }[] }>(
    'GET',
    '/v1/counters/shop/sales?history=1d',
  )
  expect(body.history.map(({ value }) => value)).toContain('42')
})

test('marks a backlog, a group count and a dead-letter count that omit unavailable parts', async () => {
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  await send('POST', 'topics', { name: 'partial.dlq' })
  await send('PUT', 'webhooks/partial', { url: receiver.url, topics: ['partial.dlq'] })
  const ui = await open(api.httpUrl, null)
  const patch = (url: string, change: (body: { state: object }) => object) =>
    ui.page.route(url, async (route) => {
      const response = await route.fetch()
      await route.fulfill({ response, json: change(await response.json()) })
    })
  await patch('**/v1/webhooks/partial', (body) => ({ ...body, state: { ...body.state, lag: null } }))
  await patch('**/v1/groups?limit=1', (body) => ({ ...body, total: 2, complete: false }))
  await patch('**/v1/dead-letters/partial.dlq', (body) => ({
    ...body,
    unavailable_count: 1,
    counts_offsets: true,
  }))
  await ui.goto('webhooks/partial')
  await ui.see('≥ 0', stat(ui, 'Backlog'))
  await ui.goto('')
  await ui.page.locator('[aria-label="Consumer groups: ≥ 2"]').waitFor({ state: 'attached' })
  await ui.goto('dead-letters')
  await ui.see('≥ 0 offsets', ui.row('partial.dlq'))
  await ui.page.unrouteAll({ behavior: 'ignoreErrors' })
})

test.each([
  ['access?tab=audit-log&allowed=false', 'audit-events', 'events', 'No matching events'],
  ['dead-letters?inspect=1', 'dead-letters', 'topics', 'No dead-letter topics'],
  ['queues/sparse?search=rare', 'queues/sparse/jobs', 'jobs', 'No matching jobs'],
])('searches to the end of the list in %s', async (path, endpoint, field, title) => {
  await send('PUT', 'queues/sparse', {})
  const ui = await open(api.httpUrl, null)
  const cursors = new Set<number>()
  await ui.page.route(`**/v1/${endpoint}?*`, (route) => {
    const cursor = Number(new URL(route.request().url()).searchParams.get('cursor'))
    cursors.add(cursor)
    return route.fulfill({ json: { [field]: [], next: cursor < 2 ? `${cursor + 1}` : null } })
  })
  await ui.goto(path)
  await ui.see(title)
  expect([...cursors]).toEqual([0, 1, 2])
})

test('shows when the last lease of a semaphore expires', async () => {
  for (const ttl_ms of [60_000, 3_600_000]) await send('PUT', 'locks/exports', { limit: 2, ttl_ms })
  const ui = await open(api.httpUrl, 'locks')
  await ui.see(/^(60 min|1 h)$/, ui.row('exports'))
})

test('orders delayed records by due time, across partitions and pages', async () => {
  await send('POST', 'topics', { name: 'due' })
  await send('POST', 'topics', { name: 'later', partition_count: 2, configs: { 'delayed.target': 'due' } })
  const records = range(60).map((index) => ({
    value: '',
    partition: index % 2,
    headers: { 'deliver-after': `${100 - index}h`, 'schedule-id': `id-${59 - index}` },
  }))
  await send('POST', 'topics/later/records', records)
  const ids = range(60).map((index) => `id-${index}`)
  const ui = await open(api.httpUrl, 'delayed/later')
  await expect.poll(() => cells(ui, /^id-/), WAIT).toEqual(ids.slice(0, 50))
  await ui.click('Next')
  await expect.poll(() => cells(ui, /^id-/), WAIT).toEqual(ids.slice(50))
})
