import { expect, onTestFinished, test } from 'vitest'
import { systemEnvironment } from '../../src/base/environment.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { SkewedEnvironment } from '../support/fakes/skewed-environment.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { fakeRelay } from '../support/fixtures/outbox-reports.ts'

const ID = 'outbox-5d1f0c1e-7a52-4b0e-9d57-2f6a3c8e41b9'
const open = useBrowser()

test('shows a dead relay, the reasons for rejected rows and unknown values, and deletes an outbox', async () => {
  const environment = new SkewedEnvironment(systemEnvironment)
  const api = await AdminApi.start({ services: BUILT_IN_SERVICES, dependencies: { environment } })
  onTestFinished(() => api.stop())
  const call = (method: string, path: string, body: object) => api.call(method, `/v1/${path}`, body)
  const dead = fakeRelay(call, ID)
  const live = fakeRelay(call, 'outbox-live')
  await dead.contact()
  const rejections = [
    { error: 'queue emails does not exist', rows: 1_200 },
    { error: MARKUP, rows: 2 },
  ]
  await dead.report({ retrying: 1_200, invalid: 2, oldest_row_age_ms: 400_000, rejections })
  environment.skewMs = 60_000
  await live.contact()
  const heartbeat = setInterval(() => void live.contact().catch(() => {}), 2_000)
  onTestFinished(() => clearInterval(heartbeat))

  const ui = await open(api.httpUrl)
  await ui.see('The broker is healthy')
  await ui.see(`${ID} has no relay in contact`)
  await ui.see('1 of 2 without an active relay', ui.page.getByRole('region', { name: 'Outboxes' }))
  await ui.audit('overview-outbox')
  await ui.click('View outboxes')
  await ui.see('silent', ui.row(ID))
  await ui.see('Unknown', ui.row('outbox-live'))
  await ui.audit('outboxes')

  await live.fail('the database was restored or copied', 'staging:5432/shop')
  await ui.click('outbox-live')
  await ui.see('a relay on staging:5432/shop reports: the database was restored or copied')
  await ui.see('Unknown until a relay reports')
  expect(await ui.page.getByRole('button', { name: 'Delete' }).isDisabled()).toBe(true)
  await ui.audit('outbox-unknown')

  await ui.goto(`outboxes/${ID}`)
  await ui.see('1,200', ui.row('queue emails does not exist'))
  await ui.see(MARKUP)
  await ui.audit('outbox-rejected')
  await ui.click('Delete')
  await ui.dialog.getByRole('textbox').fill(ID)
  expect(await ui.submit()).toBe(`millrace outbox delete ${ID}`)
  await ui.see('active', ui.row('outbox-live'))
  expect((await api.call('GET', `/v1/outboxes/${ID}`)).status).toBe(404)
})
