import type { Route } from 'playwright-core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { AttemptLog } from '../../src/extensions/webhooks/http/attempt-log.ts'
import { type ConsolePage, MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { startProxy } from '../support/browser/reverse-proxy.ts'
import { runShownCommand } from '../support/browser/run-shown-command.ts'
import { runCli } from '../support/clients/run-cli.ts'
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

test('a customer must confirm that an endpoint with another origin loses its custom headers', async () => {
  const { fixture, receiver } = await start()
  const definition = { topics: ['webhook-events'], tenant: 'acme', headers: { authorization: 'private' } }
  await fixture.admin('PUT', 'webhooks/acme', { ...definition, url: `${receiver.url}/old` })
  const link = await fixture.createLink('acme')
  const ui = await open(fixture.url, null)
  await ui.page.goto(link.url)
  await ui.page.getByRole('link', { name: '/old' }).click()
  await act(ui, 'Edit', { URL: `${receiver.url}/new` })
  await act(ui, 'Send test')
  await ui.click('Done')
  expect(await receiver.waitForRequests('/new', 1)).toMatchObject([{ headers: { authorization: 'private' } }])
  await ui.click('Edit')
  await ui.fill({ URL: 'http://127.0.0.1:1/' })
  await ui.see('Custom headers will be removed')
  await act(ui, '', { 'Remove the custom headers and TLS settings': true })
  await ui.see('http://127.0.0.1:1/')
})

test('a customer sees a pause that the receiver has requested, and ends it', async () => {
  const { fixture, receiver } = await start()
  receiver.respond = () => ({ status: 429, headers: { 'retry-after': '3600' } })
  const url = `${receiver.url}/hook`
  await fixture.admin('PUT', 'webhooks/acme', { topics: ['webhook-events'], tenant: 'acme', url })
  await fixture.sendEvent('acme', 'invoice.paid', { invoice: 7 })
  await receiver.waitForRequests('/hook', 1)
  const ui = await open(fixture.url, null)
  await ui.page.goto((await fixture.createLink('acme')).url)
  await ui.page.getByRole('link', { name: '/hook' }).click()
  await ui.see('The receiver has requested a pause')
  receiver.respond = () => ({})
  await act(ui, 'Resume')
  expect(await receiver.waitForRequests('/hook', 2)).toHaveLength(2)
})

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
  await ui.click('billing', ui.row('acme'))
  await ui.see('for tenant acme')
  await ui.click('Webhooks')
  await ui.see('globex')
  await ui.fill({ 'Filter by tenant': 'acme' }, ui.page)
  await ui.row('globex').waitFor({ state: 'detached' })
  await ui.click('Open tenant')
  await ui.click('Attempts')
  await ui.row('billing').getByText('Delivered').click()
  await ui.see('"invoice": 7')
  await ui.audit('tenant')
  const command = await ui.act('Create portal link', {
    'Valid for': '10m',
    'Event types': 'invoice.paid',
    'Send Svix headers to new endpoints': true,
  })
  expect(command).toMatch(/--mode.svix/)
  await cli(command)
  await ui.see(`${fixture.url}/#token=`)
  await ui.click('Done')
  await ui.act('Revoke')
  await ui.act('Revoke all')
  await ui.see('No valid portal links')
})

test('shows the brand in cross-site frames without storage, and only to the listed origins', async () => {
  const application = await WebhookReceiver.open()
  onTestFinished(() => application.close())
  const originOf = (host: string) => application.url.replace('127.0.0.1', host)
  const origin = originOf('app.test')
  const { fixture, receiver } = await start({
    'webhook.portal.frame.origins': origin,
    'webhook.portal.application.name': `Shop $' ${MARKUP}`,
    'webhook.portal.application.logo.url': `${originOf('cdn.test')}/logo.svg`,
    'webhook.portal.application.url': `${origin}/home`,
  })
  const links = [await fixture.createLink('acme'), await fixture.createLink('globex')]
  const logo = '<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"><circle r="8"/></svg>'
  const frames = links.map(({ url }) => `<iframe src="${url}" width="600" height="700"></iframe>`).join('')
  application.respond = ({ path }) =>
    path === '/logo.svg'
      ? { headers: { 'content-type': 'image/svg+xml' }, body: logo }
      : { headers: { 'content-type': 'text/html' }, body: path === '/' ? frames : 'home' }
  // The first tab would reject requests to other origins.
  const page = await (await open(fixture.url, null)).page.context().newPage()
  await page.addInitScript(`for (const name of ['localStorage', 'sessionStorage'])
    Object.defineProperty(window, name, { get() { throw new DOMException('denied', 'SecurityError') } })`)
  await page.goto(origin)
  const frameAt = (index: number) => page.locator('iframe').nth(index).contentFrame()
  const acme = frameAt(0)
  const globex = frameAt(1)
  await acme.getByText(`Shop $' ${MARKUP} webhooks`).waitFor()
  await acme.locator('img').evaluate((image) => image.decode())
  await acme.getByRole('button', { name: 'Add endpoint' }).press('Enter')
  await acme.getByLabel('URL').fill(receiver.url)
  await acme.getByLabel('URL').press('Enter')
  await acme.getByRole('button', { name: 'Send test' }).waitFor()
  await acme.getByLabel('Find by message ID').fill('unknown')
  await acme.getByText('No attempts match').waitFor()
  await acme.getByText('acme').waitFor()
  await globex.getByText('globex').waitFor()
  await acme.getByRole('link', { name: /^Back to Shop/ }).press('Enter')
  await page.waitForURL(`${origin}/home`)

  const blocked = page.waitForEvent('console', (message) => message.text().includes('frame-ancestors'))
  await Promise.all([blocked, page.goto(originOf('other.test'))])
})

test("the portal, the console and the CLI find all of a tenant's deliveries of an old event", async () => {
  const { fixture, receiver } = await start()
  // An ID in the format of a schedule run is delivered with a suffix.
  const id = 'bill@2027-01-01T00:00:00~1'
  receiver.respond = ({ path, body }) => ({ body: `${path} got ${body}` })
  for (const tenant of ['acme', 'globex']) {
    const definition = {
      url: `${receiver.url}/${tenant}`,
      topics: ['webhook-events'],
      tenant,
      ordering: 'partition',
    }
    await fixture.admin('PUT', `webhooks/${tenant}`, definition)
    await fixture.sendEvent(tenant, 'invoice.paid', ['oldest'], id)
  }
  for (let index = 0; index < 60; index++)
    await fixture.sendEvent('acme', 'invoice.paid', [index], index === 30 ? id : `other-${index}`)
  await expect
    .poll(() => fixture.admin('GET', 'tenants/acme/attempts'), { timeout: 20_000 })
    .toHaveProperty('attempts.length', 61)
  // Each request runs out of time after its first read.
  const { search } = AttemptLog.prototype
  const spy = vi.spyOn(AttemptLog.prototype, 'search').mockImplementation(function (
    this: AttemptLog,
    options,
    visit,
  ) {
    return search.call(this, { ...options, timeoutMs: -1 }, visit)
  })
  onTestFinished(() => spy.mockRestore())
  const firstPage = await fixture.admin('GET', `tenants/acme/attempts?limit=25&message=${id}`)
  expect(firstPage).toEqual({ attempts: [], next: expect.any(String) })

  const { port, httpUrl } = fixture.broker
  const { out } = await runCli(
    port,
    `webhook attempts --tenant acme --message ${id} --json --http ${httpUrl}`,
  )
  expect(out.match(/\/\w+ got/g)).toEqual(['/acme got', '/acme got'])
  const portal = await open(fixture.url, null)
  await portal.page.goto((await fixture.createLink('acme')).url)
  for (const ui of [portal, await open(httpUrl, 'webhooks/acme?tab=attempts')]) {
    const held = new Promise<Route>((resolve) => void ui.page.route(/cursor=/, resolve, { times: 1 }))
    await ui.fill({ 'Find by message ID': id }, ui.page)
    await ui.see('Searching…')
    expect(await ui.page.getByText('No attempts match').count()).toBe(0)
    await (await held).continue()
    await ui.see('oldest')
    expect(await ui.page.getByText(/ got /).allInnerTexts()).toEqual([
      '/acme got [30]',
      '/acme got ["oldest"]',
    ])
  }
})
