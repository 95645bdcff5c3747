import { existsSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { DEMO_PAGES, startDemo } from '../support/brokers/demo-process.ts'
import { useBrowser } from '../support/browser/console-page.ts'
import { sized } from '../support/runtime/test-size.ts'

const open = useBrowser()

test.each(sized([1], [1, 3]))(
  'the demo with %i brokers fills every section, and deletes its data on Ctrl-C',
  async (count) => {
    const { child, http, data_directory: dataDirectory } = await startDemo(count)
    onTestFinished(async () => void (await child.kill('SIGINT')))
    const ui = await open(http)
    for (const [, path, text] of DEMO_PAGES) {
      await ui.goto(path)
      await ui.see(text)
    }
    await ui.page.goto('about:blank')
    expect(existsSync(dataDirectory)).toBe(true)
    expect(await child.kill('SIGINT')).toMatchObject({ code: 0 })
    expect(existsSync(dataDirectory)).toBe(false)
  },
)
