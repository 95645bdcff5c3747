import { expect, onTestFinished, test } from 'vitest'
import { createClient } from '../../sdk/javascript/src/client.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { useBrowser } from '../support/browser/console-page.ts'

const open = useBrowser()

async function start(path: string) {
  const broker = await MemoryBroker.withServices(...BUILT_IN_SERVICES)
  onTestFinished(() => broker.stop())
  const putLimit = (limit: number) =>
    createClient(broker.httpUrl).PUT('/v1/limits/{name}', {
      params: { path: { name: 'api' } },
      body: { limit, window: '1m' },
    })
  await putLimit(1)
  const ui = await open(broker.httpUrl, path)
  ui.allowFailures(400, 404, 412)
  async function errorFor(values: Record<string, string>): Promise<string> {
    await ui.fill(values)
    await ui.dialog.locator('[type=submit]').click()
    return ui.dialog.getByRole('alert').innerText()
  }
  return { ui, putLimit, errorFor }
}

test('explains a duplicate name and a concurrent edit without HTTP terms', async () => {
  const { ui, putLimit, errorFor } = await start('limits')
  await ui.click('Create rate limit')
  expect(await errorFor({ Name: 'api' })).toMatch(/^This name is already in use/)
  await ui.click('Cancel')
  await ui.click('api')
  await ui.click('Edit')
  await putLimit(2)
  expect(await errorFor({ Requests: '3' })).toMatch(/changed or deleted after you opened/)
})

test('names and focuses an invalid field, and clears the error after an edit', async () => {
  const { ui, errorFor } = await start('limits')
  await ui.click('Create rate limit')
  expect(await errorFor({ Name: 'new', Per: '1 minute' })).toMatch(/^"Per" must be .*a duration/)
  expect(await ui.dialog.locator(':focus').inputValue()).toBe('1 minute')
  await ui.fill({ Per: '1m' })
  await ui.dialog.getByRole('alert').waitFor({ state: 'detached' })
})

test('describes a valid name without a regular expression', async () => {
  const { ui, errorFor } = await start('schedules')
  await ui.click('Create schedule')
  expect(await errorFor({ Name: 'my tick', Topic: 'ticks' })).toMatch(/^"Name" is not valid\. [^^]*letters/)
})
