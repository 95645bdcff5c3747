import { expect, onTestFinished, test, vi } from 'vitest'
import type { LeasedJobs } from '../../sdk/javascript/src/generated/paths.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { commitOffsets } from '../../src/kafka-client/consume/committed-offsets.ts'
import { passwordOf } from '../support/brokers/multi-auth-broker.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()

async function start(options: Parameters<typeof AdminApi.start>[0] = {}): Promise<AdminApi> {
  const api = await AdminApi.start({ services: BUILT_IN_SERVICES, ...options })
  onTestFinished(() => api.stop())
  return api
}

test('leads from an empty broker to a first record', async () => {
  const api = await start()
  const ui = await open(api.httpUrl)
  await ui.see('The broker is healthy')
  await ui.see('Get started')
  await ui.audit('overview-empty')
  await ui.act('Create topic', { Name: 'greetings' })
  await ui.act('Produce record', { Value: 'hello' })
  await ui.click('Overview')
  await ui.page.getByRole('link', { name: 'Topics: 1' }).waitFor()
  expect(await ui.page.getByText('Get started').count()).toBe(0)
})

test('shows traffic, lag, and why webhooks and schedules fail', async () => {
  const api = await start({ settings: { 'egress.allowed.networks': '127.0.0.0/8' } })
  const produce = () => api.call('POST', '/v1/topics/orders/records', { value: '{}' })
  await produce()
  await commitOffsets(await api.kafka(), MARKUP, [{ topic: 'orders', partition: 0, offset: 0 }])
  await api.call('PUT', '/v1/webhooks/crm', {
    url: 'http://127.0.0.1:1/',
    topics: ['orders'],
    starts_at: 'earliest',
  })
  await api.call('PUT', '/v1/queues/reports', {})
  await api.call('PUT', '/v1/schedules/report', { pattern: '@manually', target: { queue: 'reports' } })
  await api.call('POST', '/v1/schedules/report/trigger')
  const { id, token } = (await api.call<LeasedJobs>('POST', '/v1/queues/reports/take', { wait_ms: 10_000 }))
    .body.jobs[0]!
  await api.call('POST', '/v1/queues/reports/reports', {
    reports: [{ id, token, action: 'fail', error: MARKUP, retryable: false }],
  })
  const ui = await open(api.httpUrl)
  await ui.see(MARKUP, ui.row('No members'))
  await ui.see('waiting for a retry', ui.row('crm'))
  await ui.see('1 failed job in the last hour', ui.row('reports'))
  await ui.see(MARKUP, ui.row('Schedule'))
  const legend = (name: string) => ui.page.getByRole('figure', { name }).innerText()
  await vi.waitFor(async () => {
    await produce()
    expect(await legend('Bytes per second')).toMatch(/In [1-9]/)
    expect(await legend('Latency of produce requests')).toMatch(/p99 \d/)
  }, 20_000)
  await ui.audit('overview-busy')
  await ui.click(MARKUP)
  await ui.page.getByRole('heading', { name: MARKUP }).waitFor()
})

test('names a broker that is down, and links to it', async () => {
  const api = await start({ brokerCount: 3 })
  const ui = await open(api.httpUrl)
  await ui.see('3 of 3 brokers are up')
  await api.brokers.pop()!.stop()
  await ui.see('Down', ui.row('Broker 3'))
  await ui.see('View broker 3')
  await ui.audit('overview-broker-down')
  await ui.click('View broker 3')
  await ui.page.getByRole('heading', { name: 'Broker 3', exact: true }).waitFor()
})

test('sends no denied request for a user with one permission', async () => {
  const api = await start({ isSecured: true })
  for (const name of ['orders', 'secret']) await api.call('POST', '/v1/topics', { name })
  await api.call('POST', '/v1/access/rules', {
    rules: [{ principal: 'User:alice', operation: 'read', type: 'topic', name: 'orders' }],
  })
  const ui = await open(api.httpUrl)
  await ui.signIn('alice', passwordOf('alice'))
  await ui.see('only the resources that you may access')
  await ui.page.getByRole('link', { name: 'Topics: 1' }).waitFor()
  await ui.audit('overview-restricted')
})
