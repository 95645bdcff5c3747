import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { RecordPage } from '../../sdk/javascript/src/client.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { type ConsolePage, MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()
const WAIT = { timeout: 20_000 }
const BINARY = { base64: '/wABgA==' }
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ services: BUILT_IN_SERVICES })
})
afterAll(() => api.stop())

const create = (name: string, partition_count = 1) =>
  api.call('POST', '/v1/topics', { name, partition_count })
const write = (topic: string, ...records: object[]) =>
  api.call('POST', `/v1/topics/${topic}/records`, records)
const shownKeys = (ui: ConsolePage) => ui.page.getByRole('cell', { name: /^order-\d+$/ }).allInnerTexts()

async function read(topic: string) {
  const { body } = await api.call<RecordPage>('GET', `/v1/topics/${topic}/records`)
  return body.records.map(({ key, value, headers }) => ({ key, value, headers }))
}

function runCommand(command: string) {
  return promisify(execFile)('sh', [
    '-c',
    `millrace() { ./millrace "$@" --bootstrap 127.0.0.1:${api.brokers[0]!.port}; }; ${command}`,
  ])
}

function orders(count: number) {
  return Array.from({ length: count }, (_, index) => ({
    key: `order-${index}`,
    value: `{"id":${9007199254740990n + BigInt(index)},"status":"paid","total":${index}.5}`,
  }))
}

test('pages both ways, and searches by key, JSON field, offset and time', async () => {
  await create('orders', 3)
  const startMs = Math.floor(Date.now() / 60_000) * 60_000 - 600_000
  await write(
    'orders',
    ...orders(120).map((order, index) => ({
      ...order,
      partition: index % 3,
      timestamp: startMs + index * 1000,
    })),
  )
  const ui = await open(api.httpUrl, 'topics/orders')
  const expectRows = (first: number, last: number) =>
    expect
      .poll(async () => (await shownKeys(ui)).map((key) => Number(key.trim().slice(6))), WAIT)
      .toEqual(
        Array.from(
          { length: Math.abs(last - first) + 1 },
          (_, index) => first + index * Math.sign(last - first),
        ),
      )
  const search = async (fields: Record<string, string>) => {
    await ui.fill(fields, ui.page)
    await ui.click('Search records')
  }
  await expectRows(119, 70)
  await ui.click('Older')
  await expectRows(69, 20)
  await ui.click('Older')
  await expectRows(19, 0)
  await ui.click('Newer')
  await ui.page.reload()
  await expectRows(69, 20)
  await search({ 'Start from': 'Offset', Offset: '38' })
  await expectRows(114, 119)
  await ui.click('Details of 0/39')
  await ui.audit('records')
  await ui.click('UTC')
  await search({ 'Start from': 'Time', 'Time (UTC)': new Date(startMs + 118_000).toISOString().slice(0, 19) })
  await expectRows(118, 119)
  await ui.click('Clear')
  await search({ 'Key is': 'order-7' })
  await expectRows(7, 7)
  await ui.page.getByText('Filter by partition').click()
  await search({ 'JSON path': '$.id', Equals: '9007199254740993' })
  await ui.see('No records match')
  await ui.page.goBack()
  await expectRows(7, 7)
  await ui.page.goForward()
  await ui.see('No records match')
  await search({ 'Key is': '' })
  await expectRows(3, 3)
  await ui.click('0/1')
  await ui.see('"id": 9007199254740993')
  await ui.audit('record')
})

test('produces markup to an empty topic, as its CLI command does, and tails with a pause', async () => {
  await create('fresh')
  const ui = await open(api.httpUrl, 'topics/fresh')
  await ui.see('No records yet')
  await ui.click('Produce record')
  await ui.dialog.getByText('Headers (0)').click()
  await ui.click('Add header')
  const record = { key: MARKUP, value: `it's\n${MARKUP}`, headers: [{ key: MARKUP, value: MARKUP }] }
  await ui.fill({ Key: MARKUP, Value: record.value, 'Header 1 name': MARKUP, 'Header 1 value': MARKUP })
  await ui.audit('record-produce')
  const command = await ui.submit()
  await ui.click('Details of 0/0')
  await ui.see(`${MARKUP}: ${MARKUP}`)
  await ui.click('Live tail')
  await runCommand(command)
  expect(await read('fresh')).toEqual([record, record])
  await ui.row('0/1').waitFor()
  await ui.click('Pause')
  await ui.see('Paused')
  await write('fresh', ...orders(450))
  await ui.audit('records-live')
  expect(await shownKeys(ui)).toEqual([])
  await ui.click('Resume')
  await ui.see('order-449')
  expect(await shownKeys(ui)).toHaveLength(200)
})

test('shows binary and 1 MB values, and resends them byte for byte', async () => {
  const binary = {
    key: '',
    value: BINARY,
    headers: [
      { key: 'h', value: null },
      { key: 'h', value: '\r\n\u202e' },
    ],
  }
  const large = { key: BINARY, value: `\ufeff\r\n${'x '.repeat(500_000)}END`, headers: [] }
  await write('odd', binary, large)
  const ui = await open(api.httpUrl, 'topics/odd/records/0/0')
  await ui.see('00000000 ff 00 01 80')
  await ui.act('Resend', { Topic: 'copies' })
  await ui.act('Resend', { Topic: 'copies', Key: 'edited' })
  await ui.click('Browse from here')
  await ui.click('Details of 0/1')
  await ui.see('Show all 1,000,006 characters')
  await ui.click('Hex', ui.page.getByRole('group', { name: 'Value view' }))
  await ui.see('ef bb bf 0d 0a 78')
  await ui.act('Resend', { Topic: 'copies' })
  expect(await read('copies')).toEqual([binary, { ...binary, key: 'edited' }, large])
})

test('finds a binary key by the hex digits that the console shows', async () => {
  await write('binary-keys', { key: BINARY, value: 'wanted' }, { key: 'ff 00 01 80', value: 'other' })
  const ui = await open(api.httpUrl, 'topics/binary-keys')
  await ui.fill({ 'Key is': 'ff 00 01 80', 'Key encoding': 'Hexadecimal' }, ui.page)
  await ui.click('Search records')
  await ui.see('1 record found')
  await ui.see('wanted')
})

test('exports CSV without formulas, and imports its JSON lines unchanged', async () => {
  await write(
    'sheet',
    { key: '=1+1', value: '9007199254740993' },
    { key: BINARY, value: 'a"\n'.repeat(1000), headers: { h: MARKUP } },
  )
  await create('restored')
  const ui = await open(api.httpUrl, 'topics/sheet')
  async function download(format: string): Promise<string> {
    await ui.click('Export')
    await ui.fill({ Format: format })
    const [file] = await Promise.all([ui.page.waitForEvent('download'), ui.click('Download')])
    return file.path()
  }
  expect(await readFile(await download('csv'), 'utf8')).toContain(`,"'=1+1","'9007199254740993","[]"\n`)
  const path = await download('jsonl')
  await ui.goto('topics/restored')
  await ui.see('No records yet')
  await ui.click('Import')
  await ui.dialog.getByLabel('JSON lines file').setInputFiles(path)
  await ui.submit()
  expect(await read('restored')).toEqual(await read('sheet'))
})

test('rejects an import that is not UTF-8, and accepts a byte order mark and CRLF', async () => {
  await create('from-windows')
  const ui = await open(api.httpUrl, 'topics/from-windows')
  await ui.click('Import')
  const text = '{"value":"müller"}\r\n\r\n'
  const submit = async (buffer: Buffer) => {
    await ui.dialog
      .getByLabel('JSON lines file')
      .setInputFiles({ name: 'a.jsonl', mimeType: 'text/plain', buffer })
    await ui.dialog.getByRole('button', { name: 'Import' }).click()
  }
  await submit(Buffer.from(text, 'latin1'))
  await ui.dialog.getByText(/read a.jsonl: expected UTF-8/).waitFor()
  await submit(Buffer.from(`\ufeff${text}`))
  await ui.see('Records imported')
  expect(await read('from-windows')).toMatchObject([{ value: 'müller' }])
})

test('imports JSON with every digit, and finds text that it spells with escapes', async () => {
  await create('exact')
  const ui = await open(api.httpUrl, 'topics/exact')
  await ui.click('Import')
  const json = String.raw`{"2":0.12345678901234567890123,"1":1e400,"rate":1.0,"name":"\u5c71\u7530"}`
  const buffer = Buffer.from(
    `{"key":"order-1","value":{"json":${json}}}\n{"key":"order-2","value":"other"}\n`,
  )
  await ui.dialog
    .getByLabel('JSON lines file')
    .setInputFiles({ name: 'a.jsonl', mimeType: 'text/plain', buffer })
  await ui.submit()
  expect((await read('exact')).map(({ value }) => value)).toEqual([json, 'other'])
  await expect.poll(() => shownKeys(ui), WAIT).toHaveLength(2)
  await ui.goto(`topics/exact?text=${encodeURIComponent('山田')}`)
  await expect.poll(() => shownKeys(ui), WAIT).toEqual(['order-1'])
})

test('does not import records that retention would delete at once', async () => {
  await create('last-year')
  const ui = await open(api.httpUrl, 'topics/last-year')
  await ui.click('Import')
  const buffer = Buffer.from('{"value":"a"}\n{"value":"b","timestamp":1700000000000}\n')
  await ui.dialog
    .getByLabel('JSON lines file')
    .setInputFiles({ name: 'old.jsonl', mimeType: 'text/plain', buffer })
  await ui.dialog.getByRole('button', { name: 'Import' }).click()
  await ui.see(
    "Retention would delete 1 record at once, so none were imported. Raise the topic's retention.ms first.",
  )
  expect(await read('last-year')).toEqual([])
})

test('exports all matches, and says so if a maximum leaves some out', async () => {
  await create('exported')
  for (const _ of [1, 2]) await write('exported', ...Array(600).fill({ value: 'v' }))
  const ui = await open(api.httpUrl, 'topics/exported')
  async function download(maximum: string): Promise<number> {
    await ui.click('Export')
    if (maximum !== '') await ui.fill({ 'Maximum number of records': maximum })
    const [file] = await Promise.all([ui.page.waitForEvent('download'), ui.click('Download')])
    return (await readFile(await file.path(), 'utf8')).trimEnd().split('\n').length
  }
  expect(await download('')).toBe(1200)
  expect(await download('1000')).toBe(1000)
  await ui.see('and more match', ui.dialog)
})

test('rejects an import for a missing partition before any write, and counts what a stopped one wrote', async () => {
  await create('narrow', 2)
  await api.call('POST', '/v1/configs/topic/narrow', { set: { 'cleanup.policy': 'compact' } })
  const ui = await open(api.httpUrl, 'topics/narrow')
  ui.allowFailures(422)
  await ui.click('Import')
  async function submit(...records: object[]): Promise<void> {
    const buffer = Buffer.from(records.map((record) => JSON.stringify(record)).join('\n'))
    await ui.dialog
      .getByLabel('JSON lines file')
      .setInputFiles({ name: 'a.jsonl', mimeType: 'text/plain', buffer })
    await ui.dialog.locator('[type=submit]').click()
  }
  const valid = { partition: 0, key: 'k', value: 'v' }
  await submit(valid, { ...valid, partition: 2 })
  await ui.see('Some are for partition 2', ui.dialog)
  expect(await read('narrow')).toEqual([])
  // A compacted topic rejects a record without a key.
  await submit(valid, { partition: 1, value: 'v' })
  await ui.see('stopped after writing 1 record:', ui.dialog)
})

test('hides the export if the operator has disabled it', async () => {
  const own = await AdminApi.start({ settings: { 'console.export.enable': 'false' } })
  onTestFinished(() => own.stop())
  await own.call('POST', '/v1/topics/secrets/records', { value: 'classified' })
  const ui = await open(own.httpUrl, 'topics/secrets')
  await ui.see('classified')
  expect(await ui.page.getByRole('button', { name: /^(Export|Import)$/ }).allInnerTexts()).toEqual(['Import'])
})

test('shows the progress of a long search, stops it and continues it', async () => {
  for (const value of ['needle', 'hay', 'hay', 'hay']) await write('long', { value })
  const ui = await open(api.httpUrl, 'topics')
  // Each request scans one batch, and the second stays pending until the user stops it.
  let count = 0
  await ui.page.route(
    /records\/search/,
    (route) => ++count !== 2 && route.continue({ url: `${route.request().url()}&budget_bytes=1` }),
  )
  await ui.goto('topics/long?text=needle')
  await ui.see('0 records found in 1 of 4 offsets')
  await expect.poll(() => count, WAIT).toBe(2)
  await Promise.all([ui.page.waitForEvent('requestfailed'), ui.click('Stop')])
  await ui.audit('records-stopped')
  expect(count).toBe(2)
  await ui.click('Continue')
  await ui.see('1 record found in 4 of 4 offsets')
})

test('shows why records failed, and redrives one, a selection and all', async () => {
  await create('billing.retry')
  const letters = orders(5).map((order, offset) => {
    const fields = {
      topic: 'bills',
      partition: 0,
      offset,
      'connector.name': 'billing',
      'exception.class.name': MARKUP,
      'exception.message': offset === 4 ? MARKUP : 'card declined: insufficient funds',
    }
    const headers = Object.entries(fields).map(([name, value]) => ({
      key: `__connect.errors.${name}`,
      value: String(value),
    }))
    return { ...order, headers: [...headers, { key: 'retry.topic', value: 'billing.retry' }] }
  })
  await write('billing.dlq', ...letters)
  const ui = await open(api.httpUrl, 'dead-letters')
  await ui.see('card declined', ui.row('billing.dlq'))
  await ui.audit('dead-letter-topics')
  await ui.click('billing.dlq')
  expect(await ui.act('Redrive', {}, ui.row(MARKUP))).toBe(
    'millrace dlq redrive billing.dlq --only-to billing.retry --record 0/4',
  )
  await ui.click('Done')
  await ui.see('Redriven', ui.row(MARKUP))
  await ui.click('Details of 0/0')
  await ui.audit('dead-letters')
  await ui.fill({ 'Select 0/2': true, 'Select 0/3': true }, ui.page)
  for (const button of ['Redrive selected', 'Redrive all']) {
    await ui.click(button)
    if (button === 'Redrive all') await ui.see('Send 2 records to billing.retry')
    await ui.submit()
    await ui.see('Sent 2 records to billing.retry')
    await ui.click('Done')
  }
  await expect
    .poll(async () => (await read('billing.retry')).map(({ key }) => key), WAIT)
    .toEqual([4, 2, 3, 0, 1].map((index) => `order-${index}`))
  await ui.fill({ 'Pending only': true }, ui.page)
  await ui.see('No records match')
})

test('redrives only to the destinations that the user saw and left checked', async () => {
  const addressedTo = (topic: string) => ({
    value: 'x',
    headers: [{ key: '__connect.errors.topic', value: topic }],
  })
  const destinations = ['refunds', 'payouts', 'payroll']
  for (const topic of destinations) await create(topic)
  await write('refunds.dlq', addressedTo('refunds'), addressedTo('payouts'))
  const ui = await open(api.httpUrl, 'dead-letters/refunds.dlq')
  await ui.click('Redrive all')
  await ui.fill({ 'Send 1 record to payouts': false })
  await write('refunds.dlq', addressedTo('payroll'))
  expect(await ui.submit()).toBe('millrace dlq redrive refunds.dlq --only-to refunds')
  await expect
    .poll(() => Promise.all(destinations.map(async (topic) => (await read(topic)).length)), WAIT)
    .toEqual([1, 0, 0])
  await ui.click('Done')
  await ui.click('Redrive all')
  await ui.see('Send 1 record to payroll')
})

test.each(['', 'elsewhere'])(
  'redrives only the records that were counted, with the destination "%s"',
  async (to) => {
    const source = `counted${to}`
    const letter = { value: 'x', headers: [{ key: '__connect.errors.topic', value: source }] }
    await create(to || source)
    await write(`${source}.dlq`, letter, letter)
    const ui = await open(api.httpUrl, `dead-letters/${source}.dlq`)
    await ui.click('Redrive all')
    await ui.see(`Send 2 records to ${source}`)
    await ui.fill({ 'Destination topic': to })
    await write(`${source}.dlq`, letter, letter, letter)
    await ui.submit()
    await ui.see(`Sent 2 records to ${to || source}`)
  },
)

test('creates a delay topic, and sends and cancels delayed records', async () => {
  const ui = await open(api.httpUrl, 'delayed')
  await ui.see('No delay topics')
  await ui.act('Create delay topic', { 'Deliver to topic': 'reminders' })
  await ui.see('No records are waiting')
  await ui.act('Send delayed record', {
    Deliver: 'At a time',
    'Time (local time)': '2099-12-24T18:00',
    'Schedule ID': MARKUP,
    Value: '{"user":9007199254740993}',
  })
  await ui.act('Send delayed record', { Delay: '1ms', Value: 'soon' })
  await expect.poll(() => read('reminders'), WAIT).toMatchObject([{ value: 'soon' }])
  await ui.row(/2099-12-24 18:00:00.*9007199254740993/).waitFor()
  await ui.audit('delayed-records')
  await ui.act('Cancel delivery', {}, ui.row(MARKUP))
  await ui.see('No records are waiting')
  await ui.click('Delayed records')
  await ui.see('Active', ui.row('delay.reminders'))
  await ui.audit('delay-topics')
})

test('shows dead letters with hostile names, and links only to console pages', async () => {
  await create('hostile.dlq')
  // The broker shortens the last name in the middle of a surrogate pair.
  const names = ['javascript:alert(1)', '//evil.example', '__proto__', '%', `x${'😀'.repeat(600)}`]
  const records = names.map((name) => ({
    value: '['.repeat(5000) + ']'.repeat(5000),
    headers: Object.entries({ topic: name, partition: '0', offset: '0', 'exception.message': name }).map(
      ([key, value]) => ({ key: `__connect.errors.${key}`, value }),
    ),
  }))
  await write('hostile.dlq', ...records)
  const { page } = await open(api.httpUrl, 'dead-letters/hostile.dlq')
  const collapsed = page.getByRole('table', { name: 'Dead letters' }).getByRole('button', { expanded: false })
  for (const _ of names) await collapsed.first().click(WAIT)
  await page.getByRole('link', { name: /^x😀/ }).first().waitFor(WAIT)
  expect(await page.locator('main a:not([href^="#/"])').count()).toBe(0)
})
