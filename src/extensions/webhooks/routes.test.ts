import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import {
  RECEIVER_CERTIFICATE,
  RECEIVER_KEY,
  SENDER_CERTIFICATE,
  SENDER_KEY,
} from '../../../test/support/certificates.ts'
import { WebhookRig } from '../../../test/support/webhook-rig.ts'
import type { WebhookBatchResponse, WebhookPage } from '../../http-client/generated/paths.ts'
import { newKeyPair } from './message/signatures.ts'

let rig: WebhookRig
beforeAll(async () => {
  rig = await WebhookRig.start('orders', 'bills')
})
afterAll(() => rig.stop())

const ask: WebhookRig['ask'] = (...asked) => rig.ask(...asked)
const shop = (more: object = {}) => ({ url: `${rig.receiver.url}/shop`, topics: ['orders'], ...more })
const WELL = { status: 'active', reason: null, since: null, failing_since: null }

describe('webhooks over HTTP', () => {
  it('are made with a secret that is shown once, and can be put as they were read', async () => {
    const made = await ask('PUT', '/shop', shop())
    expect(made).toMatchObject({ status: 201, body: { id: 'shop', ...shop(), state: WELL } })
    const { secret, ...rest } = made.body
    expect(secret).toMatch(/^whsec_[A-Za-z0-9+/]{43}=$/)
    expect(rest.secrets).toEqual([{ ends_with: secret!.slice(-4), until: null }])
    const shown = await ask('GET', '/shop')
    expect(shown.body).toMatchObject({ secrets: rest.secrets, state: WELL })
    expect(shown.body).not.toHaveProperty('secret')
    expect((await ask('GET', '/shop', undefined, { 'if-none-match': made.etag! })).status).toBe(304)
    for (const body of [shown.body, made.body, shop()]) {
      const again = await ask('PUT', '/shop', body)
      expect(again).toMatchObject({ status: 200, etag: made.etag, body: { secrets: rest.secrets } })
      expect(again.body).not.toHaveProperty('secret')
    }
    const changed = await ask('PUT', '/shop', shop({ concurrency: 2 }), { 'if-match': made.etag! })
    expect(changed).toMatchObject({ status: 200, body: { concurrency: 2, secrets: rest.secrets } })
    expect(await ask('PUT', '/shop', shop(), { 'if-match': made.etag! })).toMatchObject({ status: 412 })
    expect(await ask('PUT', '/shop', shop(), { 'if-none-match': '*' })).toMatchObject({ status: 412 })
    expect(await ask('DELETE', '/shop')).toMatchObject({ status: 200, body: { id: 'shop' } })
    for (const [method, path, body] of [
      ['GET', '/shop'],
      ['GET', '/shop/attempts'],
      ['DELETE', '/shop'],
      ['POST', '/shop/pause'],
      ['POST', '/shop/rotate'],
      ['POST', '/shop/test'],
      ['POST', '/shop/replay', { status: 'failed' }],
    ] as const)
      expect(await ask(method, path, body)).toMatchObject({
        status: 404,
        body: { type: 'urn:millrace:problem:not-found' },
      })
  })

  it('are answered as before when a request comes again under its Idempotency-Key, secret and all', async () => {
    const once = { 'idempotency-key': 'one' }
    const made = await ask('PUT', '/again', shop(), once)
    expect(await ask('PUT', '/again', shop(), once)).toEqual(made)
    const all = { webhooks: ['b1', 'b2', 'b3', 'b4', 'b5', 'b6', 'b7'].map((id) => ({ id, ...shop() })) }
    const several = await ask<WebhookBatchResponse>('POST', '', all, { 'idempotency-key': 'all' })
    expect(await ask('POST', '', all, { 'idempotency-key': 'all' })).toEqual(several)
    expect(several.body.webhooks.every(({ webhook }) => 'secret' in webhook!)).toBe(true)
  })

  it('never show the key of their certificate, and keep it while that stays', async () => {
    const [certificate, key] = [SENDER_CERTIFICATE, SENDER_KEY]
    const made = await ask('PUT', '/tls', shop({ tls: { certificate, key } }))
    expect(made.body.tls).toEqual({ certificate })
    const again = await ask('PUT', '/tls', (await ask('GET', '/tls')).body)
    expect(again).toMatchObject({ status: 200, etag: made.etag })
    expect(await ask('PUT', '/tls', shop({ tls: { certificate: RECEIVER_CERTIFICATE } }))).toMatchObject({
      status: 400,
      body: { detail: "the webhook's tls.key is missing: tls.certificate requires its private key" },
    })
  })

  it('have secrets that can be changed, the former one signing for a while', async () => {
    const { body } = await ask('PUT', '/turn', shop())
    const turned = await ask('POST', '/turn/rotate')
    expect(turned.body.secret).toMatch(/^whsec_/)
    expect(turned.body.secret).not.toBe(body.secret)
    const [next, former] = turned.body.secrets
    expect(next).toEqual({ ends_with: turned.body.secret!.slice(-4), until: null })
    expect(former!.ends_with).toBe(body.secret!.slice(-4))
    expect((Date.parse(former!.until!) - Date.now()) / 3_600_000).toBeCloseTo(24, 1)
    const own = `whsec_${Buffer.alloc(32, 7).toString('base64')}`
    const last = await ask('POST', '/turn/rotate', { secret: own, grace_ms: 0 })
    expect(last.body).toMatchObject({ secret: own, secrets: [{ until: null }] })
    expect(last.body.secrets).toHaveLength(1)
    expect(await ask('POST', '/turn/rotate', { secret: 'short' })).toMatchObject({ status: 400 })
  })

  it('tell how many records they have not come to', async () => {
    await ask('PUT', '/late', shop())
    await ask('POST', '/late/pause')
    const behind = async () => (await ask('GET', '/late')).body.state.lag
    expect(await behind()).toBe(0)
    await rig.produce('orders', 'a', 'b', 'c')
    expect(await behind()).toBe(3)
    await ask('POST', '/late/resume')
    await expect.poll(behind, { timeout: 10_000 }).toBe(0)
    await ask('DELETE', '/late')
  })

  it('show the public key of a secret key, for their receivers, where one is asked for', async () => {
    const { secretKey, publicKey } = newKeyPair(Buffer.alloc(32, 5))
    const secrets = [{ ends_with: secretKey.slice(-4), until: null, public_key: publicKey }]
    expect((await ask('PUT', '/keyed', shop({ secret: secretKey }))).body).toMatchObject({ secrets })
    const shown = await ask('GET', '/keyed')
    expect(shown.body).toMatchObject({ secrets })
    expect(JSON.stringify(shown.body)).not.toContain(secretKey)
    expect(await ask('PUT', '/keyed', shown.body)).toMatchObject({ status: 200, body: { secrets } })
    const { webhooks } = (await ask<WebhookPage>('GET', '?prefix=keyed')).body
    expect(webhooks).toMatchObject([{ secrets: [{ ends_with: secretKey.slice(-4) }] }])
    expect(JSON.stringify(webhooks)).not.toContain('whpk_')
    await ask('DELETE', '/keyed')
  })

  it('are put together, with an outcome for each, and listed page by page', async () => {
    const ids = Array.from({ length: 25 }, (_, index) => `page-${String(index).padStart(2, '0')}`)
    const webhooks = ids.toReversed().map((id) => ({ id, ...shop() }))
    const { body } = await ask<WebhookBatchResponse>('POST', '', {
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
      const { body }: { body: WebhookPage } = await ask('GET', `?prefix=page-&limit=5&cursor=${cursor}`)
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
    [{ rate_limit: { limit: 5, window: 'often' } }, 'rate_limit: window must be a duration'],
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
  ])('that can not be are refused with what to do: %j', async (more, detail) => {
    expect(await ask('PUT', '/wrong', shop(more))).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining(detail) },
    })
  })
})

it('large webhooks make a page shorter, and none is left out', async () => {
  const long = shop({
    filter: [{ header: 'x', in: Array.from({ length: 900 }, (_, at) => `${at} ${'x'.repeat(90)}`) }],
  })
  const ids = Array.from({ length: 60 }, (_, index) => `large-${index + 10}`)
  for (let at = 0; at < ids.length; at += 10)
    await ask('POST', '', { webhooks: ids.slice(at, at + 10).map((id) => ({ id, ...long })) })
  const found: string[] = []
  let pageCount = 0
  for (let after = ''; ; pageCount++) {
    const { webhooks, next } = (await ask<WebhookPage>('GET', `?prefix=large-&limit=1000${after}`)).body
    found.push(...webhooks.map(({ id }) => id))
    if (next === null) break
    after = `&cursor=${next}`
  }
  expect(found).toEqual(ids)
  expect(pageCount).toBeGreaterThan(0)
})

it('a webhook begins with no more partitions than are decided about in a moment', async () => {
  await rig.broker.createTopic(rig.client, 'wide', {}, 1_001)
  await rig.broker.createTopic(rig.client, 'wider', {}, 1_000)
  expect(await ask('PUT', '/wide', shop({ topics: ['wide', 'wider'] }))).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining('new topics have 2001 partitions') },
  })
  expect(await ask('PUT', '/wide', shop({ topics: ['wide'] }))).toMatchObject({ status: 201 })
  expect(await ask('PUT', '/wide', shop({ topics: ['wide', 'wider'] }))).toMatchObject({ status: 200 })
})

describe('the handshake of CloudEvents', () => {
  const events = (more: object = {}) => shop({ mode: 'cloudevents_binary', handshake: true, ...more })

  it('asks the receiver, whose rate counts where it is lower', async () => {
    rig.receiver.answer = () => ({
      headers: { 'WebHook-Allowed-Origin': '*', 'WebHook-Allowed-Rate': '120' },
    })
    const made = await ask('PUT', '/asked', events({ rate_limit: { limit: 5, window: '1s' } }))
    const lower = { algorithm: 'gcra', limit: 120, window: '1m' }
    expect(made).toMatchObject({ status: 201, body: { rate_limit: lower, headers: { origin: 'millrace' } } })
    expect(rig.receiver.received.at(-1)).toMatchObject({
      method: 'OPTIONS',
      headers: { 'webhook-request-origin': 'millrace', 'webhook-request-rate': '300' },
    })
    const count = rig.receiver.received.length
    expect(await ask('PUT', '/asked', (await ask('GET', '/asked')).body)).toMatchObject({ etag: made.etag })
    expect(rig.receiver.received).toHaveLength(count)
    const slow = { limit: 1, window: '1s' }
    const own = { rate_limit: slow, headers: { Origin: 'shop.example' } }
    expect((await ask('PUT', '/asked', events(own))).body).toMatchObject(own)
  })

  it.each([
    [{ status: 405 }, 'it responded to the OPTIONS handshake with status 405 and no WebHook-Allowed-Origin'],
    [{ headers: { 'WebHook-Allowed-Origin': 'other.example' } }, 'WebHook-Allowed-Origin: other.example'],
  ])('refuses a webhook whose receiver does not want it: %j', async (answer, detail) => {
    rig.receiver.answer = () => answer
    expect(await ask('PUT', '/unwanted', events())).toMatchObject({
      status: 409,
      body: { detail: expect.stringContaining(detail) },
    })
    expect((await ask('GET', '/unwanted')).status).toBe(404)
  })
})
