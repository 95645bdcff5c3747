import { afterAll, beforeAll, expect, test } from 'vitest'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ services: BUILT_IN_SERVICES, settings: { 'resp.listener': '127.0.0.1:0' } })
})
afterAll(() => api.stop())

test('lists, inspects and deletes Redis keys, and shows a hostile value as text', async () => {
  const ui = await open(api.httpUrl, 'keyspace')
  await ui.see('No keys yet')
  const redis = api.redis()
  await redis.set(Buffer.from('lock:"\xff', 'latin1'), MARKUP, 'EX', 7_200)
  await redis.zadd('semaphore:exports', 1.5, 'worker-1', 2, 'worker-2')
  await ui.page.reload()
  await ui.see('Sorted set', ui.row('semaphore:exports'))
  await ui.audit('keyspace')
  await ui.click('semaphore:exports')
  await ui.see('1.5', ui.row('worker-1'))
  await ui.audit('keyspace-key')

  await redis.sadd('online', 'ann', 'bob')
  await ui.goto('keyspace?filter=online')
  await ui.click('online')
  await ui.see('bob', ui.row('bob'))
  // A poll can arrive between a deletion and the return to the list.
  ui.allowFailures(404)
  await redis.del('online')

  await ui.goto('keyspace?filter=lock')
  await ui.click('lock:"\\xff')
  await ui.see(MARKUP)
  await ui.click('Delete key')
  await ui.see(`redis-cli --quoted-input DEL '"lock:\\"\\xff"'`)
  await ui.click('Delete key', ui.dialog)
  await ui.see('semaphore:exports')
  expect(await redis.keys('*')).toEqual(['semaphore:exports'])

  await redis.multi().select(3).set('semaphore:exports', 'in three').exec()
  await ui.page.getByLabel('Database').selectOption({ label: '3 (1 key)' })
  await ui.see('String', ui.row('semaphore:exports'))
  await ui.click('semaphore:exports')
  await ui.see('in three')
  await ui.click('Delete key')
  await ui.see('redis-cli -n 3 DEL')
  await ui.click('Delete key', ui.dialog)
  await ui.see('No keys yet in database 3')
})
