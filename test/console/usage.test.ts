import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import type { LeasedJobs } from '../../sdk/javascript/src/generated/paths.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { passwordOf } from '../support/brokers/multi-auth-broker.ts'
import { useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ services: BUILT_IN_SERVICES, isSecured: true })
  for (const path of ['/v1/queues/emails', '/v1/queues/payroll']) {
    await api.call('PUT', path, { retry: { attempts: 1 } })
    await api.call('POST', `${path}/jobs`, { payload: 'unlucky' })
    const { id, token } = (await api.call<LeasedJobs>('POST', `${path}/take`, {})).body.jobs[0]!
    await api.call('POST', `${path}/reports`, { reports: [{ id, token, action: 'fail' }] })
  }
  await api.call('PUT', '/v1/schedules/salaries', { pattern: '@manually', target: { queue: 'payroll' } })
  await api.call('POST', '/v1/schedules/salaries/trigger')
  await api.call('POST', '/v1/access/rules', {
    rules: [{ principal: 'User:alice', operation: 'read', type: 'queue', name: 'emails' }],
  })
})
afterAll(() => api.stop())

async function openAs(user: string) {
  const ui = await open(api.httpUrl)
  await ui.signIn(user, passwordOf(user))
  return ui
}

test('shows only the services in use, and keeps the others reachable', async () => {
  const ui = await openAs('admin')
  const charts = ui.page.getByRole('figure')
  await vi.waitFor(async () => {
    await api.call('POST', '/v1/queues/emails/jobs', { payload: null })
    expect(await charts.first().innerText()).toMatch(/Enqueued\s[1-9]/)
  }, 20_000)
  await ui.see('waiting, 2 failed')
  expect(await charts.count()).toBe(2)
  const links = await ui.page.getByRole('navigation', { name: 'Main' }).getByRole('link').allInnerTexts()
  expect(links).toEqual(['Overview', 'Dead letters', 'Job queues', 'Schedules', 'Cluster', 'Access'])
  await ui.page.getByText('Kafka traffic').click()
  await ui.see('Produce latency')
  await ui.page.getByText('Not in use').click()
  await ui.click('Locks')
  await ui.page.getByRole('heading', { name: 'Locks' }).waitFor()
})

test('shows unknown usage and traffic neither as unused nor as zero', async () => {
  const ui = await open(api.httpUrl)
  ui.allowFailures(503)
  await ui.page.route('**/cluster/usage', (route) =>
    route.fulfill({ status: 503, json: { title: 'Unavailable' } }),
  )
  const { body } = await api.call<{ services: object }>('GET', '/v1/cluster/rates')
  const json = { ...body, services: { ...body.services, limits: { allowed: null, rejected: null } } }
  await ui.page.route('**/cluster/rates', (route) => route.fulfill({ json }))
  await ui.signIn('admin', passwordOf('admin'))
  const card = ui.page.getByRole('region', { name: 'Rate limits' })
  await ui.see('Unknown', card)
  await ui.see('Allowed –', card)
  expect(await ui.page.getByText('Not in use').count()).toBe(0)
})

test('hides no section from a restricted user, and lists only their failed jobs as dead letters', async () => {
  const ui = await openAs('alice')
  await ui.see('1 failed job')
  expect(await ui.page.getByText('Not in use').or(ui.page.getByRole('figure')).count()).toBe(0)
  await ui.click('Dead letters')
  const table = ui.page.getByRole('table', { name: 'Queues with failed jobs' })
  await table.waitFor()
  expect(await table.getByRole('link').allInnerTexts()).toEqual(['emails'])
  await ui.click('emails')
  await ui.see('unlucky')
})

test("lists a schedule whose run waits for a worker, although the browser's clock is behind", async () => {
  const ui = await open(api.httpUrl)
  await ui.page.clock.setFixedTime(Date.UTC(2020, 0, 1))
  await ui.signIn('admin', passwordOf('admin'))
  await ui.see('1 run waiting for a worker of queue payroll', ui.row('salaries'))
})
