import { join } from 'node:path'
import { DEMO_PAGES, startDemo } from '../test/support/brokers/demo-process.ts'
import { launchChromium } from '../test/support/browser/chromium.ts'

/**
 * Updates the console screenshots in docs/images from `millrace demo`. With a directory, saves a screenshot of
 * every demo page there instead.
 *
 *     node dist/scripts/console-screenshots.js [DIRECTORY]
 */

/** The pages that the docs show, with the time that their charts need to fill, in ms. */
const DOCUMENTED: Readonly<Record<string, number>> = {
  overview: 45_000,
  records: 0,
  group: 30_000,
  webhook: 0,
  limit: 30_000,
}

const [directory] = process.argv.slice(2)
const browser = await launchChromium()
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
  await browser.close()
  await demo.child.kill('SIGINT')
}
