import { expect, onTestFinished, test } from 'vitest'
import { useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()

test('counts and erases the keys of a file, and shows the status', async () => {
  const api = await AdminApi.start()
  onTestFinished(() => api.stop())
  await api.call('POST', '/v1/topics', { name: 'orders' })
  for (const key of 'abb') await api.call('POST', '/v1/topics/orders/records', { key, value: 'x' })
  const ui = await open(api.httpUrl, 'erasures')
  await ui.click('Erase keys')
  const file = { name: 'keys.txt', mimeType: 'text/plain', buffer: Buffer.from('b\nc\n') }
  await ui.page.getByLabel('Load keys from a file').setInputFiles(file)
  await ui.see('Covers 1 topic')
  await ui.click('Dry run')
  await ui.see('2', ui.row('orders'))
  await ui.fill({ 'Type erase to confirm': 'erase' })
  await ui.audit('erase-keys')
  expect(await ui.submit()).toBe("millrace erase --key b --key c --topics '*'")
  await ui.see('Done, some keys not found')
  await ui.see(/Records removed\s*2/)
  await ui.see(/Keys that matched no record\s*1/)
  await ui.audit('erasure')
  await ui.page.goBack()
  const list = ui.page.getByRole('region', { name: 'Erasures table' })
  await ui.see('Done, some keys not found', list)
  const [table, visible] = await Promise.all([list.getByRole('table').boundingBox(), list.boundingBox()])
  expect(table!.width, 'the counts are in view').toBeLessThanOrEqual(visible!.width)
})

test('rejects a UTF-16 file, names a padded key, and does not show an empty erasure as done', async () => {
  const api = await AdminApi.start()
  onTestFinished(() => api.stop())
  await api.call('POST', '/v1/topics', { name: 'orders' })
  await api.call('POST', '/v1/topics/orders/records', { key: 'ann', value: 'x' })
  const ui = await open(api.httpUrl, 'erasures')
  await ui.click('Erase keys')
  const file = { name: 'keys.txt', mimeType: 'text/plain', buffer: Buffer.from('\ufeffann', 'utf16le') }
  await ui.page.getByLabel('Load keys from a file').setInputFiles(file)
  await ui.see('cannot read keys.txt: expected UTF-8')
  await ui.page.getByRole('textbox', { name: /^Keys/ }).fill('ann ')
  await ui.see("the key 'ann ' matches no record, but 'ann' does")
  await ui.fill({ 'Type erase to confirm': 'erase' })
  await ui.submit()
  await ui.see(/Records removed\s*0/)
  await ui.see('The keys matched 0 records')
  await ui.page.goBack()
  await ui.see('No record matched', ui.page.getByRole('table'))
  expect(await ui.page.getByText('Done', { exact: true }).count()).toBe(0)
})
