import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { BrokerCluster } from '../support/brokers/broker-cluster.ts'
import { bootstrapUsers, MultiAuthBroker, passwordOf } from '../support/brokers/multi-auth-broker.ts'
import { ConsolePage, useBrowser } from '../support/browser/console-page.ts'
import { startProxy } from '../support/browser/reverse-proxy.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const open = useBrowser()
const account = ({ page }: ConsolePage) => page.getByRole('region', { name: 'Account' })

async function openAs(user: string, httpUrl: string, path = 'locks'): Promise<ConsolePage> {
  const ui = await open(httpUrl, path)
  await ui.signIn(user, passwordOf(user))
  return ui
}

test('the overview warns of failed logins on all brokers and listeners, if the user may see that', async () => {
  const settings = { 'connection.failed.authentication.delay.ms': '0' }
  const api = await AdminApi.start({ brokerCount: 2, isSecured: true, services: BUILT_IN_SERVICES, settings })
  onTestFinished(() => api.stop())
  const headers = { authorization: `Basic ${btoa('admin:wrong')}` }
  const warnings = async () => (await api.call('GET', '/v1/cluster/health')).body['findings']
  for (let count = 0; count < 10; count++)
    await fetch(`${api.brokers[count % 2]!.httpUrl}/v1/topics`, { headers })
  expect(await warnings()).not.toContainEqual(expect.objectContaining({ kind: 'logins-failing' }))
  await expect(
    api.kafka('mallory').then((cluster) => cluster.sendToNode(1, 'Metadata', { topics: [] })),
  ).rejects.toThrow()
  const ui = await openAs('admin', api.httpUrl, '')
  await ui.see(/^1\d failed logins in the last 15 minutes/)
  await ui.audit('overview-failed-logins')
  await ui.click('View failed logins')
  await ui.see('denied', ui.page.getByRole('table'))
  const other = await openAs('alice', api.httpUrl, '')
  await other.see('only the resources that you may access')
  expect(await other.page.getByText('failed logins').count()).toBe(0)
})

describe('one secured broker', () => {
  let api: AdminApi
  let proxy: Awaited<ReturnType<typeof startProxy>>
  beforeAll(async () => {
    proxy = await startProxy(() => api.httpUrl)
    const settings = { 'http.public.origins': proxy.origin }
    api = await AdminApi.start({ isSecured: true, services: BUILT_IN_SERVICES, settings })
    for (const name of ['orders', 'salaries']) await api.call('POST', '/v1/topics', { name })
  })
  afterAll(async () => {
    proxy.close()
    await api.stop()
  })

  test('rejects a wrong password, keeps no readable secret, and signs out', async () => {
    const ui = await open(api.httpUrl, 'topics')
    await ui.audit('sign-in')
    ui.allowFailures(401)
    await ui.fill({ 'User name': 'admin', Password: 'wrong' }, ui.page)
    await ui.click('Sign in')
    await ui.see('The user name or password is wrong')
    await ui.signIn('admin', passwordOf('admin'))
    await ui.page.reload()
    await ui.see('salaries')
    await ui.audit('signed-in')
    expect(await ui.page.evaluate('[document.cookie, { ...localStorage, ...sessionStorage }]')).toEqual([
      '',
      { 'millrace.utc': 'false' },
    ])
    await ui.click('Sign out')
    await ui.see('User name')
    expect(await ui.page.locator('body').innerText()).not.toContain('session has ended')
    expect(await ui.page.context().cookies()).toEqual([])
  })

  test('a user with one permission can open every section, and sees why an action is disabled', async () => {
    const rule = { principal: 'User:alice', operation: 'read', type: 'topic', name: 'orders' }
    await api.call('POST', '/v1/access/rules', { rules: [rule] })
    const ui = await openAs('alice', api.httpUrl, 'topics')
    await ui.see('orders')
    expect(await ui.row('salaries').count()).toBe(0)
    await ui.click('orders')
    const produce = ui.page.getByTitle('You need the write permission on topic orders.').first()
    expect(await produce.isDisabled()).toBe(true)
    await produce.press('Enter')
    await ui.see('You need the write permission')
    const visit = async (navigation: string): Promise<void> => {
      for (const link of await ui.page
        .getByRole('navigation', { name: navigation })
        .getByRole('link')
        .all()) {
        await link.click()
        await link.and(ui.page.locator('[aria-current=true]')).waitFor()
        await ui.page.locator('.skeleton').first().waitFor({ state: 'detached' })
        if (navigation === 'Main') await visit('Views')
      }
    }
    await visit('Views')
    await visit('Main')
    await ui.page.keyboard.press('Control+k')
    await ui.fill({ Name: 'order' })
    await ui.see('orders', ui.dialog)
  })

  test('returns to a live view after the session of an API key has ended', async () => {
    const { id, key } = (await api.call('POST', '/v1/api-keys', {})).body
    const ui = await open(api.httpUrl, 'topics/orders')
    await ui.signIn(String(key))
    await ui.see('API key', account(ui))
    await ui.click('Live tail')
    const url = ui.page.url()
    ui.allowFailures(401, 'network')
    await api.call('DELETE', `/v1/api-keys/${id}`)
    await ui.see('Your session has ended')
    await ui.audit('session-ended')
    await ui.signIn('admin', passwordOf('admin'))
    await api.call('POST', '/v1/topics/orders/records', { value: 'after the sign-in' })
    await ui.see('after the sign-in')
    expect(ui.page.url()).toBe(url)
  })

  test('a page on another port cannot use the session', async () => {
    const attacker = await startProxy(() => api.httpUrl)
    onTestFinished(attacker.close)
    const page = await (await openAs('admin', api.httpUrl)).page.context().newPage()
    await page.goto(attacker.origin)
    const url = `${api.httpUrl}/v1/api-keys`
    const forge = (init: object) =>
      page.evaluate(
        `fetch('${url}', ${JSON.stringify({ method: 'POST', credentials: 'include', ...init })}).catch(() => {})`,
      )
    const before = await api.call('GET', '/v1/api-keys')
    await forge({ mode: 'no-cors' })
    await forge({ headers: { 'millrace-console': '1' } })
    await page.setContent(`<form method="post" action="${url}"><button>Win</button></form>`)
    const [response] = await Promise.all([
      page.waitForResponse((each) => each.request().isNavigationRequest()),
      page.click('button'),
    ])
    expect(await response.request().headerValue('cookie')).toContain('__Host-millrace-')
    expect(response.status()).toBe(403)
    expect(await api.call('GET', '/v1/api-keys')).toEqual(before)
  })

  test('works below the path prefix of a proxy that rewrites Host', async () => {
    const ui = await openAs('admin', proxy.url)
    await ui.act('Acquire lock', { Name: 'proxied' })
    expect((await api.call('GET', '/v1/locks/proxied')).body['holders']).toHaveLength(1)
    await ui.page.goto(`${proxy.url}/`)
    await ui.see('admin', account(ui))
  })

  test('offers no password field over plain HTTP from another machine', async () => {
    const ui = await open(api.httpUrl.replace('127.0.0.1', 'broker.test'))
    await ui.see('Signing in requires HTTPS')
    expect(await ui.page.locator('input').count()).toBe(0)
  })

  test('signs in, creates a topic and signs out by keyboard alone', async () => {
    const ui = await open(api.httpUrl, 'locks')
    const { page } = ui
    async function enter(text: string, key = 'Enter'): Promise<void> {
      await page.locator('input:focus').waitFor()
      await page.keyboard.type(text)
      await page.keyboard.press(key)
    }
    async function activate(name: string, key: string): Promise<void> {
      const button = page.getByRole('button', { name }).first()
      while (!(await button.evaluate((element) => element.matches(':focus')))) await page.keyboard.press(key)
      await page.keyboard.press('Enter')
    }
    await enter('admin', 'Tab')
    await enter(passwordOf('admin'))
    await activate('Jump to', 'Shift+Tab')
    await enter('topics')
    await activate('Create topic', 'Tab')
    await enter('typed')
    await page.getByRole('heading', { name: 'typed' }).waitFor()
    ui.allowFailures(401, 'network')
    await activate('Sign out', 'Shift+Tab')
    await ui.see('User name')
    expect((await api.call('GET', '/v1/topics/typed')).status).toBe(200)
  })
})

async function startWithTls(settings = {}) {
  const secured = await MultiAuthBroker.start(testDirectory(), settings)
  onTestFinished(() => secured.stop())
  return { secured, origin: `https://127.0.0.1:${secured.broker.httpPort}` }
}

test('signs in with a JWT over TLS, for no longer than the JWT is valid', async () => {
  const { secured, origin } = await startWithTls()
  const ui = await open(origin.replace('127.0.0.1', 'broker.test'), 'topics')
  await ui.signIn(await secured.token('admin'))
  await ui.see('JWT', account(ui))
  const [cookie] = await ui.page.context().cookies()
  expect(cookie!.expires - Date.now() / 1_000).toBeLessThan(3_700)
})

test('a client certificate needs no sign-in', async () => {
  const protocols = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'].map((name) => `${name}:${name}`)
  const { secured, origin } = await startWithTls({
    'listener.security.protocol.map': `${protocols},HTTP:SSL`,
    'listener.name.http.ssl.client.auth': 'required',
    'super.users': 'User:CN=admin',
  })
  const certificate = { origin, certPath: secured.file('admin.crt'), keyPath: secured.file('admin.key') }
  const ui = await open(origin, 'topics', { clientCertificates: [certificate] })
  await ui.see(/CN=admin.*client certificate/, account(ui))
  expect(await account(ui).getByRole('button').count()).toBe(0)
  await ui.act('Create topic', { Name: 'mutual' })
})

test('a session is valid on three brokers, survives a killed broker, and ends on all of them', async () => {
  const ports = await freePorts(9)
  const hosts = [1, 2, 3].map(() => ({
    host: '127.0.0.1',
    port: ports.pop()!,
    peerPort: ports.pop()!,
    httpPort: ports.pop()!,
  }))
  const settings = {
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
    'security.bootstrap.users': await bootstrapUsers(),
  }
  const cluster = new BrokerCluster({ directory: testDirectory(), hosts, settings })
  onTestFinished(() => cluster.killAll())
  await cluster.startAll()
  const urls = hosts.map(({ host, httpPort }) => `http://${host}:${httpPort}`)
  const ui = await openAs('admin', urls.pop()!, 'topics')
  const context = ui.page.context()
  const tabs = [ui]
  for (const url of urls) tabs.push(new ConsolePage(await context.newPage(), url))
  for (const tab of tabs) {
    await tab.goto('topics')
    await tab.see('admin', account(tab))
    tab.allowFailures('network', 401, 503)
  }

  await cluster.kill(3)
  await ui.see('Cannot reach the broker')
  await ui.audit('offline')
  await cluster.start(3)
  await tabs[1]!.act('Create topic', { Name: 'recovered' })
  await ui.see('recovered')
  expect(await ui.page.getByText('Cannot reach the broker').count()).toBe(0)

  const [{ name, value } = expect.fail('no cookie')] = await context.cookies()
  const headers = { cookie: `${name}=${value}`, 'millrace-console': '1' }
  const statuses = () =>
    Promise.all(urls.map(async (url) => (await fetch(`${url}/v1/topics`, { headers })).status))
  expect(await statuses()).toEqual([200, 200])
  await ui.click('Sign out')
  await ui.see('User name')
  await expect.poll(statuses).toEqual([401, 401])
})
