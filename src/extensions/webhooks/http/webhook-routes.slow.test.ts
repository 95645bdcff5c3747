import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { WebhookBatchResponse, WebhookPage } from '../../../../sdk/javascript/src/generated/paths.ts'
import {
  RECEIVER_CERTIFICATE,
  RECEIVER_KEY,
  SENDER_CERTIFICATE,
  SENDER_KEY,
} from '../../../../test/support/data/certificates.ts'
import { createSigningKeyPair } from '../../../../test/support/data/signing-key-pair.ts'
import { WebhookFixture } from '../../../../test/support/fixtures/webhook-fixture.ts'

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.start('orders', 'bills')
})
afterAll(() => fixture.stop())

const request: WebhookFixture['request'] = (...args) => fixture.request(...args)
const shop = (overrides: object = {}) => ({
  url: `${fixture.receiver.url}/shop`,
  topics: ['orders'],
  ...overrides,
})
const ACTIVE_STATE = { status: 'active', reason: null, since: null, failing_since: null }

describe('webhook HTTP API', () => {
  it('keeps the settings that a PATCH omits, but sends no credential to another origin', async () => {
    const headers = { authorization: 'Bearer secret' }
    const created = await request('PATCH', '/kept', shop({ headers, all_tenants: true, concurrency: 2 }))
    expect(created).toMatchObject({ status: 201, body: { secret: expect.any(String) } })
    expect(await request('PATCH', '/kept', { ...shop(), ordering: 'key' })).toMatchObject({
      status: 200,
      body: {
        all_tenants: true,
        concurrency: 2,
        headers: { authorization: '[redacted]' },
        secrets: created.body.secrets,
      },
    })
    expect(await request('PATCH', '/kept', {}, { 'if-match': created.etag! })).toMatchObject({ status: 412 })
    const url = 'http://127.0.0.1:1/shop'
    expect(await request('PATCH', '/kept', { url })).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining("cannot keep the webhook's header authorization") },
    })
    expect(await request('PATCH', '/kept', { url, headers })).toMatchObject({ status: 200 })
    await request('DELETE', '/kept')
  })

  it('gives a new webhook no tenants by default, and rejects an empty or contradictory scope', async () => {
    const { body } = await request('PUT', '/scoped', shop())
    expect([body.all_tenants, body.filter]).toEqual([false, undefined])
    expect((await request('PATCH', '/scoped', { all_tenants: true })).body.all_tenants).toBe(true)
    await request('DELETE', '/scoped')
    const emptyPrefix = { filter: [{ header: 'tenant', prefix: '' }] }
    for (const scope of [{ tenant: '' }, { filter: [] }, emptyPrefix, { tenant: 'a', all_tenants: true }])
      expect((await request('PUT', '/scoped', shop(scope))).status).toBe(400)
    for (const query of ['?prefix=', '?tenant=']) expect((await request('GET', query)).status).toBe(400)
    expect((await request('GET', '?prefix=&cursor=')).status).toBe(200)
  })

  it('returns the secret only on creation, and accepts a GET response as a PUT body', async () => {
    const created = await request('PUT', '/shop', shop())
    const url = `${fixture.receiver.url}/[redacted]`
    expect(created).toMatchObject({ status: 201, body: { id: 'shop', ...shop(), url, state: ACTIVE_STATE } })
    const { secret, ...rest } = created.body
    expect(secret).toMatch(/^whsec_[A-Za-z0-9+/]{43}=$/)
    expect(rest.secrets).toEqual([{ ends_with: secret!.slice(-4), until: null }])
    const fetched = await request('GET', '/shop')
    expect(fetched.body).toMatchObject({ secrets: rest.secrets, state: ACTIVE_STATE })
    expect(fetched.body).not.toHaveProperty('secret')
    expect((await request('GET', '/shop', undefined, { 'if-none-match': created.etag! })).status).toBe(304)
    for (const body of [fetched.body, created.body, shop()]) {
      const repeated = await request('PUT', '/shop', body)
      expect(repeated).toMatchObject({ status: 200, etag: created.etag, body: { secrets: rest.secrets } })
      expect(repeated.body).not.toHaveProperty('secret')
    }
    const changed = await request('PUT', '/shop', shop({ concurrency: 2 }), { 'if-match': created.etag! })
    expect(changed).toMatchObject({ status: 200, body: { concurrency: 2, secrets: rest.secrets } })
    expect(await request('PUT', '/shop', shop(), { 'if-match': created.etag! })).toMatchObject({
      status: 412,
    })
    expect(await request('PUT', '/shop', shop(), { 'if-none-match': '*' })).toMatchObject({ status: 412 })
    expect(await request('DELETE', '/shop')).toMatchObject({ status: 200, body: { id: 'shop' } })
    for (const [method, path, body] of [
      ['GET', '/shop'],
      ['GET', '/shop/attempts'],
      ['DELETE', '/shop'],
      ['POST', '/shop/pause'],
      ['POST', '/shop/rotate'],
      ['POST', '/shop/test'],
      ['POST', '/shop/replay', { status: 'failed' }],
    ] as const)
      expect(await request(method, path, body)).toMatchObject({
        status: 404,
        body: { type: 'urn:millrace:problem:not-found' },
      })
  })

  it('returns the original response, including the secret, for a repeated Idempotency-Key', async () => {
    const once = { 'idempotency-key': 'one' }
    const created = await request('PUT', '/again', shop(), once)
    expect(await request('PUT', '/again', shop(), once)).toEqual(created)
    const batch = { webhooks: ['b1', 'b2', 'b3', 'b4', 'b5', 'b6', 'b7'].map((id) => ({ id, ...shop() })) }
    const batchResponse = await request<WebhookBatchResponse>('POST', '', batch, { 'idempotency-key': 'all' })
    expect(await request('POST', '', batch, { 'idempotency-key': 'all' })).toEqual(batchResponse)
    expect(batchResponse.body.webhooks.every(({ webhook }) => 'secret' in webhook!)).toBe(true)
  })

  it('never returns the TLS private key, and keeps it while the certificate is unchanged', async () => {
    const certificate = SENDER_CERTIFICATE
    const key = SENDER_KEY
    const created = await request('PUT', '/tls', shop({ tls: { certificate, key } }))
    expect(created.body.tls).toEqual({ certificate })
    const repeated = await request('PUT', '/tls', (await request('GET', '/tls')).body)
    expect(repeated).toMatchObject({ status: 200, etag: created.etag })
    expect(await request('PUT', '/tls', shop({ tls: { certificate: RECEIVER_CERTIFICATE } }))).toMatchObject({
      status: 400,
      body: { detail: "the webhook's tls.key is missing: tls.certificate requires its private key" },
    })
  })

  it('rotates a secret and keeps the previous one for a grace period', async () => {
    const { body } = await request('PUT', '/turn', shop())
    const rotated = await request('POST', '/turn/rotate')
    expect(rotated.body.secret).toMatch(/^whsec_/)
    expect(rotated.body.secret).not.toBe(body.secret)
    const [next, previous] = rotated.body.secrets
    expect(next).toEqual({ ends_with: rotated.body.secret!.slice(-4), until: null })
    expect(previous!.ends_with).toBe(body.secret!.slice(-4))
    expect((Date.parse(previous!.until!) - Date.now()) / 3_600_000).toBeCloseTo(24, 1)
    const custom = `whsec_${Buffer.alloc(32, 7).toString('base64')}`
    const last = await request('POST', '/turn/rotate', { secret: custom, grace_ms: 0 })
    expect(last.body).toMatchObject({ secret: custom, secrets: [{ until: null }] })
    expect(last.body.secrets).toHaveLength(1)
    expect(await request('POST', '/turn/rotate', { secret: 'short' })).toMatchObject({ status: 400 })
  })

  it('reports lag', async () => {
    await request('PUT', '/late', shop())
    await request('POST', '/late/pause')
    const getLag = async () => (await request('GET', '/late')).body.state.lag
    expect(await getLag()).toBe(0)
    await fixture.produce('orders', 'a', 'b', 'c')
    expect(await getLag()).toBe(3)
    await request('POST', '/late/resume')
    await expect.poll(getLag, { timeout: 10_000 }).toBe(0)
    await request('DELETE', '/late')
  })

  it('returns the public signing key for a single webhook, but not in listings', async () => {
    const { secretKey, publicKey } = createSigningKeyPair(Buffer.alloc(32, 5))
    const secrets = [{ ends_with: secretKey.slice(-4), until: null, public_key: publicKey }]
    expect((await request('PUT', '/keyed', shop({ secret: secretKey }))).body).toMatchObject({ secrets })
    const fetched = await request('GET', '/keyed')
    expect(fetched.body).toMatchObject({ secrets })
    expect(JSON.stringify(fetched.body)).not.toContain(secretKey)
    expect(await request('PUT', '/keyed', fetched.body)).toMatchObject({ status: 200, body: { secrets } })
    const { webhooks } = (await request<WebhookPage>('GET', '?prefix=keyed')).body
    expect(webhooks).toMatchObject([{ secrets: [{ ends_with: secretKey.slice(-4) }] }])
    expect(JSON.stringify(webhooks)).not.toContain('whpk_')
    await request('DELETE', '/keyed')
  })

  it('creates webhooks in a batch with a result for each, and paginates them', async () => {
    const ids = Array.from({ length: 25 }, (_, index) => `page-${String(index).padStart(2, '0')}`)
    const webhooks = ids.toReversed().map((id) => ({ id, ...shop() }))
    const { body } = await request<WebhookBatchResponse>('POST', '', {
      webhooks: [...webhooks, { id: 'page-bad', ...shop(), topics: ['__runs'] }],
    })
    expect(body.webhooks.slice(0, -1)).toMatchObject(
      webhooks.map(({ id }) => ({ id, status: 201, webhook: { id } })),
    )
    expect(body.webhooks.at(-1)).toEqual({
      id: 'page-bad',
      status: 400,
      detail: 'a webhook cannot use topic __runs: names that start with __ are reserved for internal topics',
    })
    const seen: string[] = []
    for (let cursor: string | null = ''; cursor !== null; ) {
      const { body }: { body: WebhookPage } = await request('GET', `?prefix=page-&limit=5&cursor=${cursor}`)
      expect(body.webhooks).toHaveLength(5)
      seen.push(...body.webhooks.map(({ id }) => id))
      cursor = body.next
    }
    expect(seen).toEqual(ids)
  })

  it.each([
    [{ topics: ['no/topic'] }, "invalid topic name 'no/topic'"],
    [{ topics: ['orders', 'orders'] }, 'the same topic more than once'],
    [{ topics: ['orders', 'orders.dlq'] }, 'the dead-letter topic orders.dlq is also a source topic'],
    [{ topics: ['x'.repeat(248)] }, 'set the webhook field dead_letter to a shorter name'],
    [{ dead_letter: 'orders' }, 'set dead_letter to a different topic'],
    [{ secret: 'short' }, 'invalid webhook secret: use whsec_'],
    [{ headers: { Host: 'inside' } }, 'header Host is reserved'],
    [
      { rate_limit: { limit: 5, window: 'often' } },
      'rate_limit/window must be day, week, month, year, a duration',
    ],
    [
      { rate_limit: { limit: 5, window: '1m', zone: 'Asia/Tokyo' } },
      'rate_limit: zone requires a calendar window',
    ],
    [{ tls: { certificate: 'mine' } }, 'tls.certificate must be PEM'],
    [{ tls: { ca: '-----BEGIN mine' } }, 'tls.ca does not contain a valid PEM certificate'],
    [{ tls: { certificate: SENDER_CERTIFICATE, key: RECEIVER_KEY } }, 'tls.key does not match'],
    [
      { handshake: true },
      'handshake requires mode cloudevents_binary or cloudevents_structured; got mode standard',
    ],
    [
      {
        projection: Object.fromEntries(
          Array.from({ length: 49 }, (_, i) => [`a${i}`, `$.${'x'.repeat(900)}`]),
        ),
        tls: { ca: 'x'.repeat(32_000), certificate: 'x'.repeat(32_000) },
      },
      'bytes of JSON',
    ],
    [{ url: 'https://10.0.0.1/' }, ''],
    [{ url: 'http://shop.example/' }, ''],
    [{ often: true }, "unknown field 'often'"],
  ])('rejects an invalid webhook: %j', async (overrides, detail) => {
    expect(await request('PUT', '/wrong', shop(overrides))).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining(detail) },
    })
  })
})

it('shortens pages of large webhooks without omitting any', async () => {
  const long = shop({
    filter: [{ header: 'x', in: Array.from({ length: 900 }, (_, at) => `${at} ${'x'.repeat(90)}`) }],
  })
  const ids = Array.from({ length: 60 }, (_, index) => `large-${index + 10}`)
  for (let at = 0; at < ids.length; at += 10)
    await request('POST', '', { webhooks: ids.slice(at, at + 10).map((id) => ({ id, ...long })) })
  const found: string[] = []
  let pageCount = 0
  for (let after = ''; ; pageCount++) {
    const { webhooks, next } = (await request<WebhookPage>('GET', `?prefix=large-&limit=1000${after}`)).body
    found.push(...webhooks.map(({ id }) => id))
    if (next === null) break
    after = `&cursor=${next}`
  }
  expect(found).toEqual(ids)
  expect(pageCount).toBeGreaterThan(0)
})

it('limits the number of partitions that one request can add to a webhook', async () => {
  await fixture.broker.createTopic(fixture.client, 'wide', {}, 1_001)
  await fixture.broker.createTopic(fixture.client, 'wider', {}, 1_000)
  expect(await request('PUT', '/wide', shop({ topics: ['wide', 'wider'] }))).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining('new topics have 2001 partitions') },
  })
  expect(await request('PUT', '/wide', shop({ topics: ['wide'] }))).toMatchObject({ status: 201 })
  expect(await request('PUT', '/wide', shop({ topics: ['wide', 'wider'] }))).toMatchObject({ status: 200 })
})

describe('CloudEvents handshake', () => {
  const events = (overrides: object = {}) =>
    shop({ mode: 'cloudevents_binary', handshake: true, ...overrides })

  it("sends OPTIONS and adopts the receiver's rate limit if it is lower", async () => {
    fixture.receiver.respond = () => ({
      headers: { 'WebHook-Allowed-Origin': '*', 'WebHook-Allowed-Rate': '120' },
    })
    const created = await request('PUT', '/asked', events({ rate_limit: { limit: 5, window: '1s' } }))
    const lower = { algorithm: 'gcra', limit: 120, window: '1m' }
    expect(created).toMatchObject({
      status: 201,
      body: { rate_limit: lower, headers: { origin: 'millrace' } },
    })
    expect(fixture.receiver.received.at(-1)).toMatchObject({
      method: 'OPTIONS',
      headers: { 'webhook-request-origin': 'millrace', 'webhook-request-rate': '300' },
    })
    const count = fixture.receiver.received.length
    expect(await request('PUT', '/asked', (await request('GET', '/asked')).body)).toMatchObject({
      etag: created.etag,
    })
    expect(fixture.receiver.received).toHaveLength(count)
    const slow = { limit: 1, window: '1s' }
    const custom = { rate_limit: slow, headers: { Origin: 'shop.example' } }
    expect((await request('PUT', '/asked', events(custom))).body).toMatchObject(custom)
  })

  it('does not reveal whether a request that changes nothing has guessed a credential', async () => {
    fixture.receiver.respond = () => ({ headers: { 'WebHook-Allowed-Origin': '*' } })
    const withToken = (token: string) => events({ headers: { origin: 'millrace', 'x-token': token } })
    expect((await request('PUT', '/guessed', withToken('right'))).status).toBe(201)
    fixture.receiver.respond = () => ({ status: 405 })
    for (const guess of ['wrong', 'right'])
      expect((await request('PUT', '/guessed', withToken(guess), { 'if-match': '"0"' })).status).toBe(409)
  })

  it.each([
    [{ status: 405 }, 'it responded to the OPTIONS handshake with status 405 and no WebHook-Allowed-Origin'],
    [{ headers: { 'WebHook-Allowed-Origin': 'other.example' } }, 'WebHook-Allowed-Origin: other.example'],
  ])('rejects the webhook if the receiver does not allow the origin: %j', async (response, detail) => {
    fixture.receiver.respond = () => response
    expect(await request('PUT', '/unwanted', events())).toMatchObject({
      status: 409,
      body: { detail: expect.stringContaining(detail) },
    })
    expect((await request('GET', '/unwanted')).status).toBe(404)
  })
})
