import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type {
  AttemptPage,
  CreatedPortalLink,
  WebhookAttemptDetail,
  WebhookPage,
} from '../../../../sdk/javascript/src/generated/paths.ts'
import { WebhookReceiver } from '../../../../test/support/fakes/webhook-receiver.ts'
import { WebhookFixture } from '../../../../test/support/fixtures/webhook-fixture.ts'

const TOPIC = 'webhook-events'
const PORTAL = { 'webhook.portal.listener': '127.0.0.1:0' }
const WAIT = { timeout: 20_000 }

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.startWith({ ...PORTAL, 'egress.tenant.allowed.networks': '127.0.0.0/8' }, [
    TOPIC,
  ])
  fixture.receiver.respond = ({ body }) => ({ status: body.includes('bad') ? 400 : 200, body: 'heard' })
})
afterAll(() => fixture.stop())

/** Creates a portal link, and returns a client that uses it. */
async function openPortal(tenant: string, settings: object = {}, on = fixture) {
  const { body: link } = await on.request<CreatedPortalLink>(
    'POST',
    `/v1/tenants/${tenant}/portal-links`,
    settings,
  )
  const [base, token] = link.url.split('#token=') as [string, string]
  async function call<Body = { id: string }>(line: string, body?: object, bearer = token) {
    const [method, path] = line.split(' ') as [string, string]
    const headers = { authorization: `Bearer ${bearer}`, ...(body && { 'content-type': 'application/json' }) }
    const response = await fetch(base + path, {
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
    })
    return { status: response.status, body: (await response.json()) as Body }
  }
  const add = async (path: string, fields: object = {}) =>
    (await call('POST api/endpoints', { url: `${on.receiver.url}/${path}`, ...fields })).body.id
  const attempts = (count: number) =>
    vi.waitFor(async () => {
      const { body } = await call<AttemptPage>('GET api/attempts')
      expect(body.attempts).toHaveLength(count)
      return body.attempts
    }, WAIT)
  return { link, token, call, add, attempts }
}

async function send(tenant: string, type: string, json: unknown, topic = TOPIC): Promise<void> {
  const record = { headers: { tenant, 'event-type': type }, value: { json } }
  expect((await fixture.request('POST', `/v1/topics/${topic}/records`, record)).status).toBe(200)
}

const bodies = async (path: string, count: number) =>
  (await fixture.receiver.waitForRequests(`/${path}`, count)).map(({ body }) => body)

describe('a tenant', () => {
  it('gets only its own events of the chosen types, and reads them with request and response', async () => {
    const ann = await openPortal('ann')
    const bob = await openPortal('bob')
    const id = await ann.add('ann', { event_types: ['invoice.*'] })
    await bob.add('bob')
    await send('bob', 'invoice.paid', 1)
    await send('ann', 'order.paid', 2)
    await send('ann', 'invoice.paid', 3)
    const [attempt] = await ann.attempts(1)
    expect([await bodies('ann', 1), await bodies('bob', 1)]).toEqual([['3'], ['1']])
    expect(attempt).toMatchObject({ webhook: id, event_type: 'invoice.paid', response: 'heard' })
    expect(attempt).not.toHaveProperty('topic')
    const { body } = await ann.call<WebhookAttemptDetail>(`GET api/endpoints/${id}/attempts/${attempt!.id}`)
    expect(body.request).toMatchObject({ body: '3', headers: { 'webhook-id': attempt!.message } })
    expect(body.request!.headers).not.toHaveProperty('webhook-signature')
    expect((await fixture.request<WebhookPage>('GET', '?tenant=ann')).body.webhooks).toMatchObject([{ id }])
    expect(
      (await fixture.request<AttemptPage>('GET', '/v1/tenants/ann/attempts')).body.attempts,
    ).toHaveLength(1)
  })

  it('pages through its attempts with IDs and cursors that reveal no offsets', async () => {
    const joe = await openPortal('joe')
    await joe.add('joe')
    for (const number of [1, 2]) await send('joe', 'paid', number)
    const all = await joe.attempts(2)
    const first = (await joe.call<AttemptPage>('GET api/attempts?limit=1')).body
    const second = (await joe.call<AttemptPage>(`GET api/attempts?limit=1&cursor=${first.next}`)).body
    expect([...first.attempts, ...second.attempts]).toEqual(all)
    for (const token of [first.next, ...all.map(({ id }) => id)]) expect(token).toMatch(/^[0-9a-f]{32}$/)
    const kim = await openPortal('kim')
    expect((await kim.call(`GET api/attempts?cursor=${first.next}`)).status).toBe(404)
  })

  it("cannot reach another tenant's endpoint, one without a tenant, or one on another topic", async () => {
    const cat = await openPortal('cat')
    const eve = await openPortal('eve')
    const { url } = fixture.receiver
    const ids = [await cat.add('cat'), 'untenanted', 'elsewhere']
    await fixture.request('PUT', '/untenanted', { url, topics: [TOPIC], event_types: ['none'] })
    await fixture.request('PUT', '/elsewhere', { url, topics: ['private'], tenant: 'eve' })
    await send('cat', 'paid', 'private')
    const [attempt] = await cat.attempts(1)
    for (const id of ids) {
      const path = `api/endpoints/${id}`
      const responses = [
        ...['', '/secret', `/attempts/${attempt!.id}`].map((end) => eve.call(`GET ${path}${end}`)),
        ...['pause', 'resume', 'rotate', 'test'].map((end) => eve.call(`POST ${path}/${end}`)),
        eve.call(`POST ${path}/replay`, { status: 'failed' }),
        eve.call(`PUT ${path}`, { url }),
        eve.call(`DELETE ${path}`),
        eve.call(`GET api/attempts?endpoint=${id}`),
      ]
      expect(new Set((await Promise.all(responses)).map(({ status }) => status))).toEqual(new Set([404]))
    }
    const own = await eve.add('eve')
    expect((await eve.call(`GET api/endpoints/${own}/attempts/${attempt!.id}`)).status).toBe(404)
    expect(
      (await eve.call(`POST api/endpoints/${own}/replay`, { messages: [attempt!.message] })).status,
    ).toBe(400)
    expect((await eve.call('GET api/link', undefined, eve.token.replace('eve~', 'cat~'))).status).toBe(401)
    expect((await eve.call('POST api/endpoints', { url, topics: ['private'] })).status).toBe(400)
    expect((await eve.call('GET v1/webhooks')).status).toBe(404)
  })

  it("is not sent or shown another tenant's record that has taken the offset of its own", async () => {
    const settings = { topics: ['reborn'], endpoint_settings: { retry: { schedule_ms: [] } } }
    const fay = await openPortal('fay', settings)
    const id = await fay.add('fay')
    await send('fay', 'paid', 'bad', 'reborn')
    const [attempt] = await fay.attempts(1)
    await expect
      .poll(async () => (await fixture.request('GET', '/v1/dead-letters/reborn.dlq')).body)
      .toMatchObject({ records: 1 })
    await fixture.request('POST', '/v1/topics/reborn.dlq/delete-records', { before: 'offset', offset: 1 })
    await fixture.request('DELETE', '/v1/topics/reborn')
    await fixture.broker.createTopic(fixture.client, 'reborn')
    await send('gus', 'paid', 'private', 'reborn')
    expect((await fay.call(`GET api/endpoints/${id}/attempts/${attempt!.id}`)).body).toMatchObject({
      request: null,
    })
    await fay.call(`POST api/endpoints/${id}/replay`, { status: 'failed' })
    expect((await fay.attempts(2))[0]).toMatchObject({ type: 'missed' })
    expect(await bodies('fay', 1)).toEqual(['"bad"'])
  })

  it("cannot send the application's credentials to another origin, and loses them only after confirming that", async () => {
    const { url } = fixture.receiver
    await fixture.request('PUT', '/hal', {
      url: `${url}/same`,
      topics: [TOPIC],
      tenant: 'hal',
      headers: { authorization: 'private' },
    })
    const hal = await openPortal('hal')
    const other = await WebhookReceiver.open()
    onTestFinished(() => other.close())
    const put = (body: object) => hal.call('PUT api/endpoints/hal', body)
    expect((await put({ url: `${url}/moved`, description: 'edited' })).body).toMatchObject({
      has_credentials: true,
    })
    expect((await put({ url: `${other.url}/moved` })).status).toBe(400)
    await hal.call('POST api/endpoints/hal/test')
    expect((await put({ url: `${other.url}/moved`, remove_credentials: true })).body).toMatchObject({
      has_credentials: false,
    })
    await hal.call('POST api/endpoints/hal/test')
    const sent = async (receiver: WebhookReceiver) =>
      (await receiver.waitForRequests('/moved', 1))[0]!.headers.authorization
    expect([await sent(fixture.receiver), await sent(other)]).toEqual(['private', undefined])
  })

  it('can set and keep the password of a URL, but not read it', async () => {
    const kim = await openPortal('kim')
    const withLogin = (login: string) => `${fixture.receiver.url.replace('//', `//${login}@`)}/login`
    const created = await kim.call('POST api/endpoints', { url: withLogin('kim:first') })
    expect(created.body).toMatchObject({ url: withLogin('[redacted]') })
    for (const login of ['[redacted]', 'kim:second']) {
      await kim.call(`PUT api/endpoints/${created.body.id}`, { url: withLogin(login), description: 'edited' })
      await kim.call(`POST api/endpoints/${created.body.id}/test`)
    }
    expect(await fixture.receiver.waitForRequests('/login', 2)).toMatchObject([
      { headers: { authorization: `Basic ${btoa('kim:first')}` } },
      { headers: { authorization: `Basic ${btoa('kim:second')}` } },
    ])
  })

  it('has limits on its endpoints and its changes per minute', async () => {
    const ida = await openPortal('ida')
    const add = () => ida.call('POST api/endpoints', { url: fixture.receiver.url })
    const statuses = (await Promise.all(Array.from({ length: 25 }, add))).map(({ status }) => status)
    expect(statuses.filter((status) => status === 201)).toHaveLength(20)
    await vi.waitFor(async () => expect((await add()).status).toBe(429), { ...WAIT, interval: 0 })
    expect(
      (await (await openPortal('joe')).call('POST api/endpoints', { url: fixture.receiver.url })).status,
    ).toBe(201)
  })
})

it('the tenant of a webhook cannot change', async () => {
  const definition = { url: fixture.receiver.url, topics: [TOPIC] }
  await fixture.request('PUT', '/fixed', { ...definition, tenant: 'kim' })
  for (const change of [{}, { tenant: 'lee' }])
    expect((await fixture.request('PUT', '/fixed', { ...definition, ...change })).status).toBe(409)
})

it('a link stops working when it is revoked or replaced by newer ones', async () => {
  const first = await openPortal('max')
  const second = await openPortal('max')
  const third = await openPortal('max')
  const statuses = () =>
    Promise.all([first, second, third].map(async ({ call }) => (await call('GET api/link')).status))
  expect((await fixture.request('DELETE', `/v1/tenants/other/portal-links/${second.link.id}`)).status).toBe(
    404,
  )
  await fixture.request('DELETE', `/v1/tenants/max/portal-links/${second.link.id}`)
  expect(await statuses()).toEqual([200, 401, 200])
  await Promise.all(Array.from({ length: 99 }, () => openPortal('max')))
  expect(await statuses()).toEqual([401, 401, 200])
  await fixture.request('DELETE', '/v1/tenants/max/portal-links')
  expect(await statuses()).toEqual([401, 401, 401])
})

it('a status topic is created for the first event', async () => {
  const ned = await openPortal('ned', {
    endpoint_settings: { retry: { schedule_ms: [] }, status_topic: 'ned' },
  })
  const id = await ned.add('ned')
  const url = `${fixture.receiver.url}/notify`
  await fixture.request('PUT', '/notify', { url, topics: ['ned'], all_tenants: true })
  await send('ned', 'paid', 'bad')
  expect(JSON.parse((await bodies('notify', 1))[0]!)).toMatchObject({
    type: 'message.dead_lettered',
    data: { webhook: id, tenant: 'ned', event_type: 'paid', status: 400 },
  })
})

it('egress.allowed.networks does not apply to tenants', async () => {
  const strict = await WebhookFixture.startWith(PORTAL, [TOPIC])
  onTestFinished(() => strict.stop())
  const definition = { url: strict.receiver.url, topics: [TOPIC] }
  expect((await strict.request('PUT', '/internal', definition)).status).toBe(201)
  expect((await strict.request('PUT', '/of-tenant', { ...definition, tenant: 'oz' })).status).toBe(400)
  const { call } = await openPortal('oz', {}, strict)
  for (const url of [definition.url, 'ftp://oz.example/'])
    expect((await call('POST api/endpoints', { url })).body).toMatchObject({
      detail: 'the URL must use HTTPS, port 443 and a host that has a public address',
    })
})

it('a deny rule wins over the permissions on a tenant', async () => {
  const secured = await WebhookFixture.startWith(
    {
      ...PORTAL,
      'egress.tenant.allowed.networks': '127.0.0.0/8',
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
    },
    [TOPIC],
  )
  onTestFinished(() => secured.stop())
  const { call, add, attempts } = await openPortal('pat', {}, secured)
  const hidden = await add('hidden')
  const shown = await add('shown')
  await secured.request('POST', `/v1/topics/${TOPIC}/records`, {
    headers: { tenant: 'pat' },
    value: { json: 1 },
  })
  await attempts(2)
  const deny = (rule: object) =>
    secured.request('POST', '/v1/access/rules', {
      rules: [{ type: 'webhook', principal: 'User:*', permission: 'deny', ...rule }],
    })
  await deny({ name: hidden, operation: 'read' })
  expect((await call(`GET api/endpoints/${hidden}/secret`)).status).toBe(404)
  expect((await call('GET api/endpoints')).body).toMatchObject({ endpoints: [{ id: shown }] })
  const { body } = await secured.request<AttemptPage>('GET', '/v1/tenants/pat/attempts')
  expect(body.attempts).toMatchObject([{ webhook: shown }])
  await deny({ name: '*', operation: 'alter' })
  expect((await call('POST api/endpoints', { url: secured.receiver.url })).status).toBe(409)
})
