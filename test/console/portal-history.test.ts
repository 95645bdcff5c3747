import { readFileSync } from 'node:fs'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { launchChromium } from '../support/browser/chromium.ts'
import { WebhookReceiver } from '../support/fakes/webhook-receiver.ts'
import { PortalFixture } from '../support/fixtures/portal-fixture.ts'

const NO_LINK = 'You need a link'
let application: WebhookReceiver
let fixture: PortalFixture
let origin: string
let browser: Browser
let acme: string
let globex: string

beforeAll(async () => {
  application = await WebhookReceiver.open()
  origin = application.url.replace('127.0.0.1', 'app.test')
  fixture = await PortalFixture.start({ 'webhook.portal.frame.origins': origin })
  acme = (await fixture.createLink('acme')).url
  globex = (await fixture.createLink('globex')).url
  browser = await launchChromium()
})
afterAll(() => Promise.all([browser.close(), fixture.broker.stop(), application.close()]))

/** Sets the content of the application's page. Other paths are empty. */
function serve(body: string): void {
  const headers = { 'content-type': 'text/html', 'cache-control': 'no-store' }
  application.respond = ({ path }) => ({ headers, body: path === '/' ? body : '' })
}

async function open(url: string): Promise<Page> {
  const page = await browser.newPage()
  onTestFinished(() => page.close())
  await page.goto(url)
  return page
}

/** Waits until the portal shows a tenant or `NO_LINK`. Without an index, the portal is the tab's own page. */
function see(page: Page, text: string, frameIndex?: number): Promise<void> {
  const portal = frameIndex === undefined ? page : page.locator('iframe').nth(frameIndex).contentFrame()
  return portal.getByText(text, { exact: true }).waitFor()
}

/** Keeps the portal's page from loading its script. Resolves once the browser has requested it. */
function holdScript(page: Page): Promise<unknown> {
  return new Promise((resolve) => void page.route('**/assets/*.js', resolve, { times: 1 }))
}

const frameOf = (url: string) => `<iframe src="${url}"></iframe>`
const setSource = (page: Page, url: string) =>
  page.evaluate(`document.querySelector('iframe').src = '${url}'`)

describe('an embedded portal', () => {
  test.each(['goBack', 'goForward'] as const)('has no link after %s, until a reload', async (move) => {
    serve(frameOf(acme) + frameOf(globex))
    const page = await open(`${origin}/login`)
    await page.goto(origin)
    await see(page, 'acme', 0)
    await see(page, 'globex', 1)
    await (move === 'goBack' ? page.goto(`${origin}/logout`) : page.goBack())
    serve(frameOf(globex) + frameOf(acme))
    await page[move]()
    for (const index of [0, 1]) await see(page, NO_LINK, index)
    await page.frames()[1]!.evaluate('location.reload()')
    await see(page, NO_LINK, 0)
    await page.reload()
    await see(page, 'globex', 0)
    await see(page, 'acme', 1)
  })

  test("shows the new link after Back with the guide's snippet", async () => {
    const guide = readFileSync(new URL('../../docs/guides/webhook-portal.md', import.meta.url), 'utf8')
    const snippet = /```html\n(.*?)```/s.exec(guide)![1]!
    serve(snippet.replace('LINK_URL', acme))
    const page = await open(origin)
    await see(page, 'acme', 0)
    await page.goto(`${origin}/logout`)
    serve(snippet.replace('LINK_URL', globex))
    await page.goBack()
    await see(page, 'globex', 0)
  })

  test('hides the tenant as soon as its link is replaced, and Back does not return to it', async () => {
    serve(frameOf(acme))
    const page = await open(origin)
    await see(page, 'acme', 0)
    // With this status, the browser keeps the old page.
    await page.route(`${fixture.url}/`, (route) => route.fulfill({ status: 204 }), { times: 1 })
    await setSource(page, `${acme}&again`)
    await page.frameLocator('iframe').getByText('acme').waitFor({ state: 'hidden' })
    await setSource(page, globex)
    await see(page, 'globex', 0)
    await page.evaluate('history.back()')
    await expect.poll(() => page.frames()[1]!.evaluate('navigation.canGoForward && location.hash')).toBe('#/')
    await see(page, 'globex', 0)
  })
})

describe('a stand-alone portal', () => {
  test('survives reloads, but not Back', async () => {
    serve('')
    const page = await open(acme)
    for (let count = 0; count < 2; count++) {
      await see(page, 'acme')
      await page.reload()
    }
    await see(page, 'acme')
    await page.goto(`${origin}/logout`)
    await page.goBack()
    await see(page, NO_LINK)
    await page.reload()
    await see(page, NO_LINK)
  })

  test('ignores a link that is still in the URL of a history entry', async () => {
    serve('')
    const page = await open(`${origin}/login`)
    await Promise.all([holdScript(page), page.goto(acme, { waitUntil: 'commit' })])
    await page.goto(`${origin}/logout`)
    await page.goBack()
    await see(page, NO_LINK)
    expect(page.url()).toBe(`${fixture.url}/#/`)
  })

  test('has no link in a session that the browser restores later as a reload', async () => {
    const page = await open(acme)
    await see(page, 'acme')
    await page.addInitScript(`Date.now = ((now) => () => now() + 600_000)(Date.now)`)
    await page.reload()
    await see(page, NO_LINK)
  })
})

// Playwright does not support the back/forward cache, so this test sends the cache's events itself.
test.each(['tab', 'frame'])(
  'a %s from the back/forward cache is blank, and then has no link',
  async (kind) => {
    serve(frameOf(acme))
    const frameIndex = kind === 'tab' ? undefined : 0
    const page = await open(kind === 'tab' ? acme : origin)
    await see(page, 'acme', frameIndex)
    const portal = page.frames().at(-1)!
    const send = (type: string) => `dispatchEvent(new PageTransitionEvent('${type}', { persisted: true }))`
    await portal.evaluate(send('pagehide'))
    expect(await portal.getByText('acme').isVisible()).toBe(false)
    await portal.evaluate(`setTimeout(() => ${send('pageshow')})`)
    await see(page, NO_LINK, frameIndex)
  },
)
