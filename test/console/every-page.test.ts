import { afterAll, beforeAll, expect, test } from 'vitest'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { GroupMember } from '../../src/kafka-client/consume/group-member.ts'
import { TransactionalProducer } from '../../src/kafka-client/produce/transactional-producer.ts'
import { passwordOf } from '../support/brokers/multi-auth-broker.ts'
import { type ConsolePage, useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { createConsumedTopic } from '../support/fixtures/consumed-topic.ts'

/** Each page, and text that proves that it shows an administrator its data. */
const PAGES = {
  '': 'Broker 3',
  topics: 'orders',
  'topics/orders': 'record 9',
  'topics/orders/records/0/3': 'record 3',
  groups: 'billing',
  'groups/billing': 'orders',
  'dead-letters': 'orders.dlq',
  'dead-letters/orders.dlq': 'declined',
  delayed: 'orders.delay',
  'delayed/orders.delay': 'reminder',
  webhooks: 'crm',
  'webhooks/crm': 'The connection was refused',
  queues: 'emails',
  'queues/emails': 'waiting for a worker',
  schedules: 'report',
  'schedules/report': 'Waiting for a worker',
  limits: 'login',
  'limits/login': '5 per 1h',
  counters: 'shop',
  'counters/shop': 'visits',
  'counters/shop/visits': '4,242',
  locks: 'import',
  'locks/import': 'importer',
  keyspace: 'lock:import',
  'keyspace/key?name=lock:import': 'holder-1',
  outboxes: 'outbox-shop',
  'outboxes/outbox-shop': 'Rejected rows',
  cluster: 'Broker 3',
  'cluster/brokers/2': '127.0.0.1',
  links: 'No links',
  erasures: 'No erasure requests',
  access: 'alice',
  'access/bob': 'Role:viewer',
  'access/roles/viewer': 'bob',
}
const RULES = [
  { principal: 'User:alice', operation: 'read', type: 'topic', name: 'orders' },
  ...['cluster', 'topic', 'group', 'webhook', 'schedule', 'queue', 'limit', 'counter', 'lock'].map(
    (type) => ({
      principal: 'Role:viewer',
      operation: 'describe',
      type,
      name: type === 'cluster' ? 'kafka-cluster' : '*',
    }),
  ),
]
const SETUP: readonly (readonly [method: string, path: string, body?: object])[] = [
  ['PUT', 'access/roles/viewer'],
  ['PUT', 'access/roles/viewer/members/bob'],
  ['POST', 'access/rules', { rules: RULES }],
  ['POST', 'api-keys', { owner: 'bob' }],
  ['POST', 'quotas', { entity: { user: 'bob' }, values: { producer_byte_rate: 1e6 } }],
  ['POST', 'topics', { name: 'orders.delay', configs: { 'delayed.target': 'orders' } }],
  ['POST', 'topics/orders.delay/records', { value: 'reminder', headers: { 'deliver-after': '1h' } }],
  ['POST', 'topics/orders.dlq/records', { value: 'declined' }],
  ['PUT', 'webhooks/crm', { url: 'http://127.0.0.1:1/', topics: ['orders'], starts_at: 'earliest' }],
  ['PUT', 'queues/emails', {}],
  ['POST', 'queues/emails/jobs', { payload: 'welcome' }],
  ['PUT', 'queues/reports', {}],
  ['PUT', 'schedules/report', { pattern: '@yearly', target: { queue: 'reports' } }],
  ['POST', 'schedules/report/trigger'],
  ['PUT', 'limits/login', { limit: 5, window: '1h' }],
  ['POST', 'limit-checks', { name: 'login', key: 'ann' }],
  ['PUT', 'counter-namespaces/shop', { windows: true }],
  ['POST', 'counters/shop', { name: 'visits', by: '4242' }],
  ['PUT', 'locks/import', { owner: 'importer', ttl_ms: 600_000 }],
  ['POST', 'outboxes/outbox-shop/batches/0/close', {}],
]

const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  const settings = {
    'egress.allowed.networks': '127.0.0.0/8',
    'group.initial.rebalance.delay.ms': '0',
    'resp.listener': '127.0.0.1:0',
  }
  api = await AdminApi.start({ brokerCount: 3, isSecured: true, services: BUILT_IN_SERVICES, settings })
  await api.redis().set('lock:import', 'holder-1')
  const kafka = await api.kafka()
  await createConsumedTopic(kafka, 'orders', { billing: 4 }, { partitions: 1, replicationFactor: 3 })
  await new GroupMember(kafka, { groupId: 'billing', topics: ['orders'], sessionTimeoutMs: 600_000 }).join()
  await (await TransactionalProducer.open(kafka, 'checkout', 600_000)).close()
  for (const [method, path, body] of SETUP) {
    const response = await api.call(method, `/v1/${path}`, body)
    expect(response.status, `${path}: ${JSON.stringify(response.body)}`).toBeLessThan(300)
  }
})
afterAll(() => api.stop())

async function expectLoaded({ page }: ConsolePage): Promise<void> {
  await page.locator('.skeleton').first().waitFor({ state: 'detached' })
  expect
    .soft(await page.getByRole('button', { name: 'Retry', exact: true }).count(), `errors on ${page.url()}`)
    .toBe(0)
}

test.each([
  ['an administrator', 'admin'],
  ['a user who may read one topic', 'alice'],
  ['a user who may only describe resources', 'bob'],
])('%s opens every page and tab of a secured cluster without a failed request', async (_, user) => {
  const ui = await open(api.brokers[1]!.httpUrl)
  await ui.signIn(user, passwordOf(user))
  const linksOf = (name: string) => ui.page.getByRole('navigation', { name }).getByRole('link').all()
  for (const link of await ui.page.locator('nav[aria-label=Main] a').all())
    expect(Object.keys(PAGES)).toContain((await link.getAttribute('href'))!.slice(2))

  for (const [path, text] of Object.entries(PAGES)) {
    const previous = await ui.page.locator('h1').elementHandle()
    await ui.goto(path)
    if (path !== '') await previous!.waitForElementState('hidden')
    if (user === 'admin') await ui.see(text, ui.page.getByRole('main'))
    await expectLoaded(ui)
    if (user === 'admin') await ui.checkAccessibility()
    for (const tab of (await linksOf('Views')).slice(1)) {
      await tab.click()
      await tab.and(ui.page.locator('[aria-current=true]')).waitFor()
      await expectLoaded(ui)
    }
  }
})

test.each([
  ['cluster', 'cluster/health'],
  ['cluster?tab=replicas', 'cluster/brokers'],
  ['counters/shop/visits', 'counter-namespaces/shop'],
  ['schedules/report', 'schedules?only=linked'],
  ['dead-letters', 'dead-letters/orders.dlq'],
  ['dead-letters', 'queues'],
  ['delayed', 'delayed/orders.delay'],
  ['delayed/orders.delay', 'topics/orders.delay/records/search'],
])('the page %s reports a failure of %s, and recovers', async (path, request) => {
  const ui = await open(api.httpUrl, path)
  ui.allowFailures(503)
  await ui.page.route(
    ({ href }) => href.includes(`/v1/${request}`),
    (route) => route.fulfill({ status: 503, json: { title: 'Unavailable', detail: 'injected failure' } }),
  )
  await ui.signIn('admin', passwordOf('admin'))
  await ui.see('injected failure')
  await ui.page.unrouteAll()
  // The next poll can remove the button at any time.
  await ui.page
    .getByRole('button', { name: 'Retry', exact: true })
    .evaluateAll((buttons) => buttons[0]?.click())
  await ui.page.getByText('injected failure').waitFor({ state: 'detached' })
})
