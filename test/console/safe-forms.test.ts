import { afterAll, beforeAll, expect, test } from 'vitest'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { type ConsolePage, useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const CONFLICT = /changed or deleted after you opened/
const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  const settings = { 'egress.allowed.networks': '127.0.0.0/8', 'webhook.portal.listener': '127.0.0.1:0' }
  api = await AdminApi.start({ services: BUILT_IN_SERVICES, settings })
  await send('PUT queues/jobs', {})
})
afterAll(() => api.stop())

async function send(request: string, body?: object) {
  const [method, path] = request.split(' ')
  const response = await api.call(method!, `/v1/${path}`, body)
  expect(response.status, JSON.stringify(response.body)).toBeLessThan(300)
  return response.body
}

const countOf = async (topic: string) => (await send(`GET topics/${topic}`)).record_count

async function createTopic(name: string, recordCount = 0, configs = {}): Promise<void> {
  await send('POST topics', { name, partition_count: 1, configs })
  if (recordCount > 0) await send(`POST topics/${name}/records`, Array(recordCount).fill({ value: 'a' }))
}

async function openDialog(path: string, button: string, values = {}): Promise<ConsolePage> {
  const ui = await open(api.httpUrl, path)
  ui.allowFailures(400, 404, 409, 412, 422)
  await ui.click(button)
  await ui.dialog.waitFor()
  for (const summary of await ui.dialog.locator('summary').all()) await summary.click()
  await ui.fill(values)
  return ui
}

test('produces one record after a lost response, even if an edit was made and undone', async () => {
  await createTopic('produced')
  const ui = await openDialog('topics/produced', 'Produce record', { Value: 'a' })
  await ui.loseResponse('/records')
  await ui.fill({ Value: 'ab' })
  await ui.fill({ Value: 'a' })
  await ui.submit()
  expect(await countOf('produced')).toBe(1)
  await ui.act('Produce record', { Value: 'a' })
  expect(await countOf('produced')).toBe(2)
})

test('sends one request for two clicks that precede a render', async () => {
  const ui = await openDialog('topics', 'Create topic', { Name: 'clicked' })
  const methods: string[] = []
  ui.page.on('request', (request) => methods.push(request.method()))
  await ui.page.evaluate(`for (const _ of [1, 2]) document.querySelector('dialog [type=submit]').click()`)
  await ui.see('Topic created')
  expect(methods.filter((method) => method === 'POST')).toHaveLength(1)
})

test('continues an import without duplicates, in batches that the topic accepts', async () => {
  await createTopic('imported', 0, { 'max.message.bytes': '10000' })
  const ui = await openDialog('topics/imported', 'Import')
  const buffer = Buffer.from(`{"value":"${'山'.repeat(100)}"}\n`.repeat(100))
  await ui.dialog.locator('[type=file]').setInputFiles({ name: 'a.jsonl', mimeType: 'text/plain', buffer })
  await ui.loseResponse('/records')
  await ui.submit()
  expect(await countOf('imported')).toBe(100)
})

test('shifts a group once after a lost response', async () => {
  await createTopic('shifted', 50)
  await send('POST groups/shifted/reset-offsets', { to: 'earliest', topics: [{ topic: 'shifted' }] })
  const ui = await openDialog('groups/shifted', 'Reset offsets', { 'Move to': 'committed', Records: '10' })
  await ui.loseResponse('/reset-offsets')
  await ui.submit()
  expect((await send('GET groups/shifted')).partitions).toMatchObject([{ committed_offset: 10 }])
})

test('neither adding nor changing an override replaces that of a colleague', async () => {
  await send('PUT limits/api', { limit: 5, window: '1m' })
  const ui = await openDialog('limits/api', 'Add override', { Key: 'ann' })
  await send('PUT limits/api/overrides/ann', { limit: 7 })
  expect(await ui.submitForError()).toContain('already has an override')
  await ui.click('Cancel')
  await ui.click('Change')
  await send('PUT limits/api/overrides/ann', { limit: 8 })
  await ui.fill({ Burst: '20' })
  expect(await ui.submitForError()).toMatch(CONFLICT)
  expect((await send('GET limits/api/overrides')).overrides).toEqual([{ key: 'ann', limit: 8 }])
})

test.each(['5 4 * * *', '0 * * * *'])('"Custom pattern" shows the saved pattern %s', async (pattern) => {
  await send('PUT schedules/custom', { pattern, target: { queue: 'jobs' } })
  const ui = await openDialog('schedules/custom', 'Edit', { When: 'Every minute' })
  await ui.fill({ When: 'Custom pattern' })
  expect(await ui.dialog.getByLabel('Pattern', { exact: true }).inputValue()).toBe(pattern)
  expect(await ui.dialog.getByLabel('When', { exact: true }).inputValue()).toBe('time')
})

test('switches a schedule with every retry setting to a topic', async () => {
  const retry = { attempts: 2, delay_ms: 1_000, delay_max_ms: 2_000, jitter: 0.1, stalls: 3 }
  await send('PUT schedules/switched', { pattern: '@yearly', target: { queue: 'jobs', retry } })
  const ui = await openDialog('schedules/switched', 'Edit', { 'Each run': 'topic', Topic: 'switched' })
  await ui.submit()
  expect((await send('GET schedules/switched')).target).toEqual({ topic: 'switched' })
})

test.each([
  [{ Pattern: '61 * * * *' }, /61/],
  [{ Name: 'taken' }, /already in use/],
  [{ When: 'all', 'After all of': 'missing' }, /depends on missing/],
])('a schedule that is rejected for %o creates no topic', async (values, error) => {
  await send('PUT schedules/taken', { pattern: '@yearly', target: { queue: 'jobs' } })
  const ui = await openDialog('schedules', 'Create schedule', { Name: 'bad', Topic: 'unwanted', ...values })
  expect(await ui.submitForError()).toMatch(error)
  expect((await api.call('GET', '/v1/topics/unwanted')).status).toBe(404)
})

test('separates event types at spaces outside quotes, and explains errors without API terms', async () => {
  await send('PUT webhooks/typed', { url: 'http://127.0.0.1:1/', topics: ['events'], event_types: ['x y'] })
  const ui = await openDialog('webhooks/typed', 'Edit', { 'Retry jitter': '7' })
  expect(await ui.submitForError()).toBe('"Retry jitter" must be at most 1')
  const types = await ui.dialog.getByLabel('Event types').inputValue()
  await ui.fill({ 'Retry jitter': '', 'Event types': `${types} a.paid b.*, c` })
  await ui.submit()
  expect((await send('GET webhooks/typed')).event_types).toEqual(['x y', 'a.paid', 'b.*', 'c'])
})

test('refuses a user name with which nobody could sign in', async () => {
  const ui = await openDialog('access', 'Create user', { Name: 'c:d' })
  expect(await ui.submitForError()).toMatch(/^The user name 'c:d' has a colon/)
})

test("shows the Edit buttons of a broker's configuration without scrolling", async () => {
  const ui = await open(api.httpUrl, 'cluster/brokers/1?tab=configuration')
  const { x, width } = (await ui.page.getByRole('button', { name: 'Edit' }).first().boundingBox())!
  expect(x + width).toBeLessThan(1280)
  await ui.audit('broker-configuration')
})

test('creates no second API key or portal link after a lost response', async () => {
  const ui = await openDialog('access?tab=api-keys', 'Create API key', { User: 'ann' })
  await ui.loseResponse('/api-keys')
  const error = await ui.submitForError()
  const keys = (await send('GET api-keys')).keys as { id: string }[]
  expect(keys).toHaveLength(1)
  expect(error).toContain(`The API key ${keys[0]!.id} was created`)

  await ui.goto('webhooks/tenants/acme')
  await ui.click('Create portal link')
  await ui.loseResponse('/portal-links')
  expect(await ui.submitForError()).toContain('was created')
  expect((await send('GET tenants/acme/portal-links')).links).toHaveLength(1)
})

test("neither adding nor editing a quota replaces a colleague's limit", async () => {
  const PRODUCE = 'Produce per broker (bytes/s)'
  const setRate = (producer_byte_rate: number) =>
    send('POST quotas', { entity: { client_id: 'app' }, values: { producer_byte_rate } })
  const ui = await openDialog('cluster?tab=quotas', 'Add quota', { 'Client ID': 'app', [PRODUCE]: '1MiB' })
  await setRate(1_000)
  expect(await ui.submitForError()).toContain('is already set')
  await ui.click('Cancel')
  await ui.click('Edit quota')
  await setRate(2_000)
  await ui.fill({ [PRODUCE]: '1MiB' })
  expect(await ui.submitForError()).toMatch(CONFLICT)
  expect((await send('GET quotas')).quotas).toMatchObject([{ values: { producer_byte_rate: 2_000 } }])
})

test("does not restore the throttle before a colleague's change", async () => {
  const ui = await openDialog('cluster?tab=moves', 'Set throttle')
  await send('PUT cluster/throttle', { bytes_per_second: 123_456 })
  expect(await ui.submitForError()).toMatch(CONFLICT)
})

test('a repeated deletion of all records keeps those that have arrived since', async () => {
  await createTopic('emptied', 5)
  const ui = await openDialog('topics/emptied', 'Delete records', { 'Type emptied to confirm': 'emptied' })
  await ui.loseResponse('/delete-records')
  await send('POST topics/emptied/records', { value: 'new' })
  expect(await ui.submitForError()).toMatch(CONFLICT)
  expect(await countOf('emptied')).toBe(1)
})

test('the form of a webhook keeps its secret path, and shows no placeholder as the URL', async () => {
  await send('PUT webhooks/hidden', { url: 'http://127.0.0.1:1/token', topics: ['events'] })
  const ui = await openDialog('webhooks/hidden', 'Edit', { Description: 'edited' })
  expect(await ui.dialog.getByLabel('URL', { exact: true }).inputValue()).toBe('')
  await ui.audit('webhook-edit')
  await ui.submit()
  expect(await send('GET webhooks/hidden')).toMatchObject({
    url: 'http://127.0.0.1:1/[redacted]',
    description: 'edited',
  })
})

test("an edit of a config does not restore the value before a colleague's change", async () => {
  await createTopic('configured')
  const ui = await openDialog('topics/configured?tab=configuration&filter=max.message', 'Edit')
  await send('POST configs/topic/configured', { set: { 'max.message.bytes': '5000' } })
  expect(await ui.submitForError()).toMatch(CONFLICT)
  await ui.click('Cancel')
  await ui.see('5000')
  await ui.click('Edit')
  await ui.fill({ Value: '6000' })
  await ui.loseResponse('/configured')
  await ui.submit()
  await ui.see('6000')
})
