import { join } from 'node:path'
import { parseArgs } from 'node:util'
import type { HttpSender } from '../src/base/http-sender.ts'
import { DEMO_PAGES, startDemo } from '../test/support/brokers/demo-process.ts'
import { launchChromium } from '../test/support/browser/chromium.ts'
import { PortalFixture } from '../test/support/fixtures/portal-fixture.ts'

/**
 * Updates the console screenshots in docs/images from `millrace demo`. With a directory, saves a screenshot of
 * every demo page there instead. Both include the webhook portal, and `--portal` skips the console.
 *
 *     node dist/scripts/console-screenshots.js [--portal] [DIRECTORY]
 */

/** The pages that the docs show, with the time that their charts need to fill, in ms. */
const DOCUMENTED: Readonly<Record<string, number>> = {
  overview: 45_000,
  records: 0,
  group: 30_000,
  webhook: 0,
  limit: 30_000,
}

const {
  values,
  positionals: [directory],
} = parseArgs({ options: { portal: { type: 'boolean' } }, allowPositionals: true })
const browser = await launchChromium()
try {
  await capturePortal()
  if (!values.portal) await captureConsole()
} finally {
  await browser.close()
}

async function captureConsole(): Promise<void> {
  const demo = await startDemo(3)
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 1020 } })
    for (const [name, path, text] of DEMO_PAGES) {
      if (directory === undefined && !(name in DOCUMENTED)) continue
      await page.goto(`${demo.http}/console/#/${path}`)
      await page.getByText(text).first().waitFor()
      await page.waitForTimeout(DOCUMENTED[name] || 1_000)
      await page.screenshot({
        ...(name !== 'overview' && { clip: { x: 0, y: 0, width: 1280, height: 760 } }),
        path: join(directory ?? 'docs/images', `console-${name}.png`),
        caret: 'initial',
      })
    }
  } finally {
    await demo.child.kill('SIGINT')
  }
}

async function capturePortal(): Promise<void> {
  const sender: HttpSender = {
    send: async ({ body }) =>
      String(body).includes('CHF')
        ? { status: 422, headers: {}, body: '{"error":"unsupported currency"}' }
        : { status: 200, headers: {}, body: 'ok' },
    validateUrl: async () => null,
    close: async () => {},
  }
  const fixture = await PortalFixture.start({}, { sender })
  try {
    const link = await fixture.createLink('acme', {
      endpoint_settings: { retry: { schedule_ms: [300_000] } },
    })
    const page = await browser.newPage({ viewport: { width: 1000, height: 560 } })
    const { id } = await (
      await page.request.post(`${fixture.url}/api/endpoints`, {
        headers: { authorization: `Bearer ${link.token}` },
        data: {
          url: 'https://acme.example/hooks',
          description: 'Billing',
          event_types: ['invoice.paid', 'invoice.voided'],
        },
      })
    ).json()
    for (const [type, currency] of [
      ['paid', 'EUR'],
      ['paid', 'CHF'],
      ['voided', 'USD'],
    ])
      await fixture.sendEvent('acme', `invoice.${type}`, { amount: 4900, currency })
    await page.goto(link.url)
    await page.locator(`li a[href$="${id}"]`).click()
    await page.getByText('unsupported currency').waitFor()
    await page.screenshot({ path: join(directory ?? 'docs/images', 'webhook-portal.png') })
  } finally {
    await fixture.broker.stop()
  }
}
