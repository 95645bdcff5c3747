import { afterAll, beforeAll, expect, test } from 'vitest'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  const settings = { 'console.read.only': 'true', 'console.export.enable': 'false', 'log.retention.ms': '-1' }
  api = await AdminApi.start({ services: BUILT_IN_SERVICES, settings })
  await api.call('POST', '/v1/topics', { name: 'orders' })
  await api.call('POST', '/v1/topics/orders/records', {
    value: 'first order',
    timestamp: Date.UTC(2020, 0, 1),
  })
  await api.call('PUT', '/v1/locks/order-import', { ttl_ms: 600_000 })
})
afterAll(() => api.stop())

test('read-only mode shows records, disables changes and export, and is enforced by the broker', async () => {
  const ui = await open(api.httpUrl, 'topics/orders')
  await ui.see('first order')
  await ui.see('Read-only')
  await ui.audit('read-only')
  expect(await ui.page.getByRole('button', { name: /produce|export/i, disabled: false }).count()).toBe(0)
  await ui.page.getByRole('button', { name: 'Produce' }).press('Enter')
  await ui.see('This console is read-only')
  ui.allowFailures(403)
  const forced = "fetch('../v1/topics/orders', { method: 'DELETE' }).then((response) => response.json())"
  expect(await ui.page.evaluate(forced)).toMatchObject({ type: 'urn:millrace:problem:read-only' })
})

test('the global search finds resources of several kinds', async () => {
  const ui = await open(api.httpUrl, 'topics')
  await ui.see('orders')
  await ui.page.keyboard.press('/')
  await ui.fill({ Name: 'order' })
  await ui.see('order-import', ui.dialog)
  await ui.audit('search')
  await ui.page.keyboard.press('ArrowDown')
  await ui.page.keyboard.press('Enter')
  await ui.see('first order')
})

test('the UTC switch changes the times, and survives a reload', async () => {
  const ui = await open(api.httpUrl, 'topics/orders')
  await ui.see('2020-01-01 09:00:00')
  await ui.click('UTC')
  await ui.see('2020-01-01 00:00:00')
  await ui.page.reload()
  await ui.see('2020-01-01 00:00:00')
})

test.each(['Overview', 'Live tail'])('%s sends nothing while the tab is hidden', async (view) => {
  const ui = await open(api.httpUrl, 'topics/orders')
  const { page } = ui
  await page.clock.install()
  await page.reload()
  await ui.click(view)
  await page.waitForResponse('**/v1/**')
  await page.locator('.skeleton').first().waitFor({ state: 'detached' })
  // Headless Chromium never hides a tab.
  await page.evaluate(`
    Object.defineProperty(document, 'hidden', { value: true, writable: true })
    document.dispatchEvent(new Event('visibilitychange'))
    window.sent = []
    const send = fetch
    void (fetch = (request) => (sent.push(request.url), send(request)))`)
  for (let step = 0; step < 5; step++) await page.clock.fastForward(12_000)
  expect(await page.evaluate('sent')).toEqual([])
  await page.evaluate("document.hidden = false; document.dispatchEvent(new Event('visibilitychange'))")
  expect(await page.evaluate('sent')).not.toEqual([])
})

test('a host name that is not allowed shows how to allow it', async () => {
  const ui = await open(api.httpUrl.replace('127.0.0.1', 'broker.test'), null)
  ui.allowFailures(403)
  await ui.goto('')
  await ui.see(/broker\.test is not allowed.*http\.allowed\.hosts/)
})
