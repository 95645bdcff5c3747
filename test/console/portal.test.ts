import { expect, onTestFinished, test } from 'vitest'
import { type ConsolePage, MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { startProxy } from '../support/browser/reverse-proxy.ts'
import { runShownCommand } from '../support/browser/run-shown-command.ts'
import { WebhookReceiver } from '../support/fakes/webhook-receiver.ts'
import { PortalFixture } from '../support/fixtures/portal-fixture.ts'

const open = useBrowser()
const NO_RETRIES = { endpoint_settings: { retry: { schedule_ms: [] } } }

async function start(settings = {}) {
  const [fixture, receiver] = await Promise.all([PortalFixture.start(settings), WebhookReceiver.open()])
  onTestFinished(async () => {
    await fixture.broker.stop()
    await receiver.close()
  })
  return { fixture, receiver }
}

/** Opens a dialog, fills it in and submits it. The page must not use the operator's vocabulary. */
async function act(ui: ConsolePage, button: string, values = {}): Promise<void> {
  if (button !== '') await ui.click(button)
  await ui.fill(values)
  expect(await ui.page.locator('body').innerText()).not.toMatch(/the CLI|broker|topic|record|dead.letter/i)
  await ui.dialog.locator('[type=submit]').click()
  await ui.dialog.locator('[type=submit]').waitFor({ state: 'detached' })
}

test('a customer adds an endpoint, finds why it fails, replays the failures and rotates the secret', async () => {
  const { fixture, receiver } = await start()
  const event_types = ['invoice.paid', 'invoice.voided', 'user.created']
  const link = await fixture.createLink('acme', { event_types, ...NO_RETRIES })
  const ui = await open(fixture.url, null)
  await ui.page.goto(link.url)
  await ui.see('No endpoints yet')
  expect(ui.page.url()).toBe(`${fixture.url}/#/`)
  await ui.click('Add endpoint')
  await ui.fill({ URL: 'http://10.0.0.1/', Description: MARKUP, Events: 'some', 'invoice.paid': true })
  ui.allowFailures(400, 422)
  await ui.dialog.locator('[type=submit]').click()
  await ui.dialog.getByRole('alert').waitFor()
  await ui.audit('portal-add')
  await act(ui, '', { URL: `${receiver.url}/hook` })
  await ui.see('No deliveries yet')

  receiver.respond = () => ({ status: 401, body: `invalid signature ${MARKUP}` })
  await act(ui, 'Send test')
  await ui.see(MARKUP, ui.dialog)
  await ui.click('Done')
  await fixture.sendEvent('acme', 'user.created', { user: 1 })
  await fixture.sendEvent('acme', 'invoice.paid', { invoice: 7 })
  await receiver.waitForRequests('/hook', 2)
  await ui.row('invoice.paid').getByText('Out of retries').click()
  await ui.see('"invoice": 7')
  await ui.see('Failing since')
  await ui.click('Show')
  const secret = await ui.page.getByText(/^whsec_/).innerText()
  await ui.audit('portal-endpoint')

  receiver.respond = () => ({})
  await act(ui, 'Replay failures')
  await ui.see('1 message queued')
  await ui.click('Done')
  await receiver.waitForRequests('/hook', 3)
  await act(ui, 'Resend')
  const [, ...deliveries] = await receiver.waitForRequests('/hook', 4)
  expect(deliveries.map(({ body }) => body)).toEqual(Array(3).fill(expect.stringContaining('"invoice":7')))
  await act(ui, 'Rotate', { 'The old secret expires': '0' })
  const rotated = await ui.dialog.getByText(/^whsec_/).innerText()
  expect(rotated).not.toBe(secret)
  await ui.click('Done')
  await ui.see(rotated)
  expect(await ui.page.getByText('The old secret also signs').count()).toBe(0)
  await act(ui, 'Rotate')
  await ui.click('Done')
  await ui.see('The old secret also signs requests until')

  await act(ui, 'Edit', { 'user.created': true })
  await act(ui, 'Pause')
  await ui.see('Delivery is paused')
  await fixture.sendEvent('acme', 'user.created', { user: 2 })
  await act(ui, 'Resume')
  expect((await receiver.waitForRequests('/hook', 5))[4]!.body).toContain('"user":2')
  await ui.click('Endpoints')
  await ui.page.reload()
  await ui.see('invoice.paid, user.created')
  await ui.audit('portal')
  await ui.page.getByRole('listitem').getByRole('link').click()
  ui.allowFailures(404)
  await act(ui, 'Delete')
  await ui.see('No endpoints yet')
})

test('shows an outage on a phone, and keeps the attempts while the search quota is used up', async () => {
  const { fixture, receiver } = await start()
  receiver.respond = () => ({ status: 500, body: 'database is down' })
  const link = await fixture.createLink('acme', { endpoint_settings: { retry: { schedule_ms: [300_000] } } })
  const ui = await open(fixture.url, null, { viewport: { width: 360, height: 740 } })
  await ui.page.goto(link.url)
  await act(ui, 'Add endpoint', { URL: receiver.url })
  for (let invoice = 0; invoice < 12; invoice++) await fixture.sendEvent('acme', 'invoice.paid', { invoice })
  await ui.see('At least 12 messages waiting')
  const response = ui.row('database is down').getByRole('cell', { name: /^500/ })
  const { x, width } = (await response.boundingBox())!
  expect(x + width).toBeLessThan(360)
  for (const offset of [0, 1]) await ui.see(new RegExp(`^msg_…\\w+_0_${offset}_\\w$`))

  ui.allowFailures(429)
  const json = { type: 'too-many-changes', title: 'Too many', status: 429, detail: 'wait, then try again' }
  await ui.page.route('**/api/attempts?*', (route) =>
    route.fulfill({ status: 429, contentType: 'application/problem+json', json }),
  )
  await ui.see(/wait, then try again/i)
  await ui.see('database is down')
  await ui.audit('portal-outage')
  expect(await ui.page.getByText('Circuit breaker').count()).toBe(0)
  await ui.page.unrouteAll()
  await ui.page.getByText(/wait, then try again/i).waitFor({ state: 'detached' })
})

test('works behind a proxy, needs a valid link, and switches to a new link in the same tab', async () => {
  const proxy = await startProxy((): string => fixture.url)
  onTestFinished(proxy.close)
  const { fixture, receiver } = await start({ 'webhook.portal.url': proxy.url })
  const ui = await open(proxy.url, null)
  await ui.page.goto(`${proxy.url}/`)
  await ui.see('You need a link')
  await ui.page.goto((await fixture.createLink('acme')).url)
  await act(ui, 'Add endpoint', { URL: receiver.url, Events: 'some', 'Event types': 'order.*, user.created' })
  await ui.see('order.*')
  ui.allowFailures(401)
  await fixture.admin('DELETE', 'tenants/acme/portal-links')
  await ui.see('This link is no longer valid')
  await ui.page.goto((await fixture.createLink('globex')).url)
  await ui.see('globex')
  await ui.see('No endpoints yet')
})

test("an operator reads a tenant's attempts, and creates and revokes portal links", async () => {
  const { fixture, receiver } = await start()
  const cli = (command: string) => runShownCommand(fixture.broker, command)
  await fixture.admin('PUT', 'webhooks/other', {
    url: receiver.url,
    topics: ['webhook-events'],
    tenant: 'globex',
  })
  const ui = await open(fixture.broker.httpUrl, 'webhooks')
  await ui.act('Create webhook', {
    Name: 'billing',
    URL: receiver.url,
    Topics: 'webhook-events',
    Tenant: 'acme',
  })
  await ui.click('Done')
  await fixture.sendEvent('acme', 'invoice.paid', { invoice: 7 })
  await ui.click('Webhooks')
  await ui.see('globex')
  await ui.fill({ 'Filter by tenant': 'acme' }, ui.page)
  await ui.row('globex').waitFor({ state: 'detached' })
  await ui.click('Open tenant')
  await ui.click('Attempts')
  await ui.row('billing').getByText('Delivered').click()
  await ui.see('"invoice": 7')
  await ui.audit('tenant')
  await cli(await ui.act('Create portal link', { 'Valid for': '10m', 'Event types': 'invoice.paid' }))
  await ui.see(`${fixture.url}/#token=`)
  await ui.click('Done')
  await ui.act('Revoke')
  await ui.act('Revoke all')
  await ui.see('No valid portal links')
})
