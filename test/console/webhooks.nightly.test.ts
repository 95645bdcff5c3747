import { expect, onTestFinished, test } from 'vitest'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runShownCommand } from '../support/browser/run-shown-command.ts'
import { WebhookFixture } from '../support/fixtures/webhook-fixture.ts'

const open = useBrowser()

async function start() {
  const fixture = await WebhookFixture.start('orders')
  onTestFinished(() => fixture.stop())
  const { broker, receiver } = fixture
  return {
    fixture,
    receiver,
    ui: await open(broker.httpUrl, 'webhooks'),
    put: (id: string, settings = {}) =>
      fixture.request('PUT', `/${id}`, { url: `${receiver.url}/${id}`, topics: ['orders'], ...settings }),
    read: async (id: string) => (await fixture.request('GET', `/${id}`)).body,
    cli: (command: string) => runShownCommand(broker, command),
  }
}

test('creates a webhook, explains why it fails, and replays its records', async () => {
  const { fixture, receiver, ui, read, cli } = await start()
  receiver.respond = () => ({ status: 401, body: `invalid signature ${MARKUP}` })
  await ui.see('No webhooks yet')
  await ui.click('Create webhook')
  await ui.page.getByText('Retries and circuit breaker').click()
  await ui.fill({
    Name: 'shop',
    URL: `${receiver.url}/shop`,
    Topics: 'orders',
    'Custom retry delays': 'none',
  })
  await ui.audit('webhook-create')
  await ui.submit()
  expect((await ui.dialog.locator('pre').innerText()).slice(-4)).toBe(
    (await read('shop')).secrets[0]!.ends_with,
  )
  await ui.click('Done')
  await ui.see('No deliveries yet')
  await fixture.produce('orders', '{"id":1}', '{"id":2}')
  await ui.see('The receiver returned HTTP 401')
  await ui.see(MARKUP, ui.row('orders:0@1'))
  await ui.row('orders:0@0').getByText('Dead-lettered').click()
  await ui.audit('webhook')
  await ui.act('Send test')
  await ui.see(MARKUP, ui.dialog)
  await ui.click('Done')

  receiver.respond = () => ({})
  const deliveredOffsets = async (count: number) =>
    (await fixture.attempts('shop', count, '&state=delivered')).map(({ offset }) => offset).sort()
  await ui.act('Replay failed')
  await ui.see('2 records queued')
  await ui.click('Done')
  expect(await deliveredOffsets(2)).toEqual([0, 1])
  await ui.act('Resend', {}, ui.row('orders:0@1'))
  expect(await deliveredOffsets(3)).toEqual([0, 1, 1])
  const command = await ui.act('Replay', { Records: 'all', 'Since (local time)': '1971-01-01T00:00' })
  await ui.click('Done')
  expect(await deliveredOffsets(5)).toEqual([0, 0, 1, 1, 1])
  await cli(command)
  await ui.click('Failed')
  await ui.see('No attempts match')
  await ui.click('Dead-lettered')
  await ui.click('orders:0@1')
  await ui.see('"id": 2')
})

test('reports that a record is no longer stored, instead of resending it', async () => {
  const { fixture, ui, put } = await start()
  await put('shop')
  await fixture.produce('orders', '{"id":1}')
  await fixture.attempts('shop', 1)
  await fixture.request('POST', '/v1/topics/orders/delete-records', { before: 'offset', offset: 1 })
  await ui.goto('webhooks/shop')
  await ui.click('Resend', ui.row('orders:0@0'))
  await ui.dialog.locator('[type=submit]').click()
  await ui.see('No longer stored', ui.dialog)
})

test('keeps untouched settings in an edit, hides credentials, and rejects a stale edit', async () => {
  const { receiver, ui, put, read, cli } = await start()
  await put('shop', {
    description: MARKUP,
    event_types: ['with, comma'],
    filter: [{ path: '$.id', in: ['9007199254740993'] }],
    headers: { authorization: 'stored-token' },
    breaker: null,
    disable_after_ms: null,
    rate_limit: { limit: 50, window: '1s' },
    retry: { schedule_ms: [1_234], profile: 'standard' },
  })
  const { rate_limit: _, ...before } = await read('shop')
  await ui.goto('webhooks/shop?tab=settings-and-secrets')
  await ui.click('Edit')
  for (const summary of await ui.dialog.locator('summary').all()) await summary.click()
  await ui.fill({
    URL: `${before.url}?key=new-token`,
    Headers: 'authorization: [redacted]\nx-key: new-token',
    'Requests per window': '',
    Timeout: '2s',
  })
  const command = await ui.submit()
  expect(command).not.toContain('-token')
  const expected = {
    ...before,
    url: `${before.url}?key=[redacted]`,
    headers: { authorization: '[redacted]', 'x-key': '[redacted]' },
    timeout_ms: 2_000,
    state: expect.anything(),
  }
  expect(await read('shop')).toEqual(expected)
  await cli(command)
  expect(await read('shop')).toEqual(expected)
  await ui.act('Send test', { Body: '{"id":9007199254740993}' })
  await ui.click('Done')
  expect(receiver.received).toMatchObject([
    {
      path: '/shop?key=new-token',
      headers: { authorization: 'stored-token', 'x-key': 'new-token' },
      body: '{"id":9007199254740993}',
    },
  ])
  await cli(await ui.act('Rotate secret'))
  await ui.see(/^whsec_/)
  await ui.click('Done')
  expect((await read('shop')).secrets).toHaveLength(3)
  await ui.audit('webhook-settings')

  await ui.click('Edit')
  await put('shop', { url: expected.url, headers: expected.headers })
  ui.allowFailures(412)
  await ui.click('Save')
  await ui.dialog.getByRole('alert').waitFor()
  expect(await read('shop')).not.toHaveProperty('timeout_ms')
})

test('finds and resumes a disabled webhook, and pauses and deletes several', async () => {
  const { fixture, receiver, ui, put, read, cli } = await start()
  receiver.respond = ({ path }) => ({ status: path === '/legacy' ? 410 : 200 })
  await put('legacy')
  await cli(await ui.act('Create webhook', { Name: 'crm', URL: receiver.url, Topics: 'orders, leads' }))
  await ui.click('Done')
  await ui.see('Topic not found: leads')
  await fixture.produce('orders', '{}')
  await ui.click('Webhooks')
  await ui.see('Disabled', ui.row('legacy'))
  await ui.audit('webhooks')
  await ui.click('Failing')
  await ui.click('legacy')
  await ui.see('Disabled after an HTTP 410')
  receiver.respond = () => ({})
  await ui.act('Resume')
  await receiver.waitForRequests('/legacy', 2)
  await ui.click('Webhooks')
  await ui.page.getByLabel('Select all').check()
  await cli(await ui.act('Pause'))
  for (const id of ['crm', 'legacy']) expect((await read(id)).state.status).toBe('paused')
  await ui.act('Delete', { 'Type 2 webhooks to confirm': '2 webhooks' })
  await ui.see('No webhooks yet')
})
