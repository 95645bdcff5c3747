import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { BrokerAdminBackend } from '../../src/broker/startup/admin-backend.ts'
import { useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { createTopicsWithGroups } from '../support/fixtures/many-groups.ts'

/** Enough for paging and for the admin API's caches. The `scale-console` harness checks the time limits. */
const COUNT = 600

const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start()
  await createTopicsWithGroups(await api.brokers[0]!.connect(), await api.kafka(), COUNT)
  await api.call('POST', '/v1/topics/topic-0577/records', { value: 'x' })
}, 60_000)
afterAll(() => api.stop(), 60_000)

test('polled lists do not read every group or partition through Kafka requests', async () => {
  const send = vi.spyOn(BrokerAdminBackend.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  for (const path of ['groups?limit=1', 'groups?sort=lag', 'cluster/health', 'cluster/brokers']) {
    send.mockClear()
    expect((await fetch(`${api.httpUrl}/v1/${path}`)).status).toBe(200)
    const responses: Buffer[] = await Promise.all(send.mock.results.map(({ value }) => value))
    expect(responses.length, path).toBeGreaterThan(0)
    expect(Buffer.concat(responses).length, path).toBeLessThan(COUNT * 10)
  }
})

test.each([
  ['topic', 'Filter by name'],
  ['group', 'Filter by group ID'],
])('lists, pages and filters many %ss', async (noun, filter) => {
  const ui = await open(api.httpUrl, `${noun}s`)
  await ui.see(`${noun}-0049`)
  await ui.see(`${COUNT} ${noun}s`)
  await ui.click('Next')
  await ui.see(`${noun}-0099`)
  await ui.fill({ [filter]: '0577' }, ui.page)
  await ui.see(noun === 'topic' ? /^\d+ B$/ : 'topic-0577', ui.row(`${noun}-0577`))
})

test('finds the one group that lags', async () => {
  const ui = await open(api.httpUrl, 'groups?sort=lag')
  await ui.see('topic-0577', ui.row('group-0577'))
  await ui.see('1 group')
})
