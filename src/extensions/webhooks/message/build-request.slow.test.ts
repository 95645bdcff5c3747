import { isUtf8 } from 'node:buffer'
import { validateHeaderName, validateHeaderValue } from 'node:http'
import { Webhook, WebhookAsymmetric } from 'standardwebhooks'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { createSigningKeyPair } from '../../../../test/support/data/signing-key-pair.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import { buildWebhookRequest } from './build-request.ts'
import { messageIdOf } from './message-id.ts'
import { type MessageSettings, validateMessageSettings, WEBHOOK_MODES } from './settings.ts'
import { githubSignature, stripeSignature } from './signatures.ts'
import { formatSigningSecret } from './signing-secret.ts'
import type { WebhookMessage } from './webhook-message.ts'

const NOW_MS = 1_790_000_000_500
const RECORD_MS = Date.parse('2026-01-31T12:00:00Z')
const OLD_SECRET = formatSigningSecret(Buffer.alloc(32, 1))
const NEW_SECRET = formatSigningSecret(Buffer.alloc(24, 2))
const PAIR = createSigningKeyPair(Buffer.alloc(32, 3))
const SECRETS = [NEW_SECRET, OLD_SECRET, PAIR.secretKey]
const SIGNED_MODES = WEBHOOK_MODES.filter((mode) => mode !== 'raw')

/** Creates a message from a record value and an object of headers. */
function record(
  value: string | Buffer | null,
  headers: Readonly<Record<string, string>> = {},
): WebhookMessage {
  return {
    id: 'msg_1',
    topic: 'orders',
    timestampMs: RECORD_MS,
    key: Buffer.from('order 17'),
    value: value === null ? null : Buffer.from(value as string),
    headers: Object.entries(headers).map(([key, text]) => ({ key, value: Buffer.from(text) })),
  }
}

function buildRequest(
  settings: MessageSettings,
  message: WebhookMessage,
  secrets: readonly string[] = SECRETS,
) {
  const { headers, body } = buildWebhookRequest(settings, secrets, message, NOW_MS, 'billing')
  return { headers, text: body.toString(), body }
}

describe('the official Standard Webhooks library', () => {
  // The library checks timestamps against the system clock.
  beforeAll(() => void vi.useFakeTimers({ now: NOW_MS, toFake: ['Date'] }))
  afterAll(() => void vi.useRealTimers())

  const values = [
    '{"id":17,"name":"Jörg"}',
    'no JSON',
    '{oops}',
    '\ufeff{}',
    '',
    null,
    Buffer.from('fffe0080', 'hex'),
  ]
  const forms: readonly MessageSettings[] = [
    ...SIGNED_MODES.map((mode) => ({ mode })),
    { body: 'envelope' },
    { mode: 'github', body: 'envelope' },
  ]

  it.each(forms)('verifies requests with each secret of a rotation: %o', (settings) => {
    for (const value of values) {
      const { headers, text, body } = buildRequest(settings, record(value))
      // Stripe's library also throws on an empty body.
      expect(() => JSON.parse(text)).not.toThrow()
      for (const received of [text, body]) {
        for (const secret of [OLD_SECRET, NEW_SECRET])
          expect(() => new Webhook(secret).verify(received, headers)).not.toThrow()
        const byKey = new WebhookAsymmetric('billing', [PAIR.publicKey])
        expect(() => byKey.verify(received, headers)).not.toThrow()
      }
      expect(() => new Webhook(formatSigningSecret(Buffer.alloc(32))).verify(text, headers)).toThrow(
        'No matching',
      )
    }
  })
})

describe('a webhook request', () => {
  it('carries the record value in the body and metadata in headers', () => {
    const { headers, text } = buildRequest({}, record('{"id":17}', { 'event-type': 'order.paid' }), [
      NEW_SECRET,
    ])
    expect(text).toBe('{"id":17}')
    expect(headers).toEqual({
      'user-agent': 'Millrace',
      'content-type': 'application/json',
      'webhook-id': 'msg_1',
      'webhook-timestamp': '1790000000',
      'webhook-signature': expect.stringMatching(/^v1,\S{44}$/),
      'webhook-key': 'order%2017',
      'webhook-event-type': 'order.paid',
    })
  })

  it.each([
    ['{"a":1}\n', {}, 'application/json'],
    [' [1]', {}, 'application/json'],
    ['17', {}, 'text/plain; charset=utf-8'],
    ['[oops', {}, 'text/plain; charset=utf-8'],
    ['<a/>', { 'content-type': 'application/xml' }, 'application/xml'],
    ['x', { 'content-type': 'bad\r\nheader: 1' }, 'text/plain; charset=utf-8'],
  ])('sets the content type for the value %j', (value, headers, type) => {
    expect(buildRequest({ body: 'as_is' }, record(value, headers)).headers['content-type']).toBe(type)
  })

  it('encodes binary values as base64, except in raw mode', () => {
    const bytes = Buffer.from('fffe0080', 'hex')
    const { headers, text } = buildRequest({ body: 'as_is' }, record(bytes))
    expect([text, headers['webhook-encoding']]).toEqual(['//4AgA==', 'base64'])
    const raw = buildRequest({ mode: 'raw' }, record(bytes))
    expect(raw.body).toEqual(bytes)
    expect(raw.headers).toEqual({ 'user-agent': 'Millrace', 'content-type': 'application/octet-stream' })
  })

  it.each([
    [null, { data: null }],
    ['<a/>', { data: '<a/>' }],
    [Buffer.from('fffe0080', 'hex'), { data_base64: '//4AgA==' }],
  ])('wraps the value %j, which is not JSON, in an envelope', (value, data) => {
    const { headers, text } = buildRequest({}, record(value, { 'content-type': 'application/xml' }))
    expect(JSON.parse(text)).toMatchObject({ key: 'order 17', ...data })
    expect(headers).toMatchObject({ 'content-type': 'application/json', 'webhook-encoding': 'envelope' })
    expect(headers['webhook-tombstone']).toBe(value === null ? 'true' : undefined)
  })

  it('sends JSON of any size unchanged', () => {
    for (const value of ['17', `[${'1,'.repeat(600_000)}1]`]) {
      const { headers, text } = buildRequest({}, record(value))
      expect([text === value, headers['content-type']]).toEqual([true, 'application/json'])
    }
  })

  it.each(WEBHOOK_MODES)('forwards a valid trace context in mode %s', (mode) => {
    const context = { traceparent: `00-${'a1'.repeat(16)}-${'b2'.repeat(8)}-01`, tracestate: 'one=1, two=2' }
    const sent = (recordHeaders: object) =>
      buildRequest({ mode }, record('{}', { ...context, ...recordHeaders })).headers
    expect(sent({})).toMatchObject(context)
    expect(sent({ tracestate: 'a\r\nb: c' })).not.toHaveProperty('tracestate')
    for (const traceparent of ['x', `${context.traceparent}-x`, `00-${'0'.repeat(32)}-${'b2'.repeat(8)}-01`])
      expect(Object.keys(sent({ traceparent })).filter((name) => name.startsWith('trace'))).toEqual([])
  })

  it('is empty for a tombstone if the body is as_is, and names the key that was deleted', () => {
    const { headers, text } = buildRequest({ body: 'as_is' }, record(null))
    expect(text).toBe('')
    expect(headers).toMatchObject({ 'webhook-tombstone': 'true', 'webhook-key': 'order%2017' })
    expect(headers['content-type']).toBeUndefined()
    expect(buildRequest({}, record('')).headers['webhook-tombstone']).toBeUndefined()
  })

  it.each(WEBHOOK_MODES)('omits huge record headers in mode %s', (mode) => {
    const huge = '\0'.repeat(100_000)
    const { headers, text } = buildRequest({ mode }, record('x', { ce_x: huge, 'event-type': huge }))
    expect(JSON.stringify(headers).length + text.length).toBeLessThan(2_000)
  })

  it('omits oversized key and event type headers', () => {
    const message = { ...record('x', { 'event-type': 'x'.repeat(2_000) }), key: Buffer.alloc(500, 0xff) }
    const { headers } = buildRequest({ mode: 'github' }, message)
    expect(headers).not.toHaveProperty('webhook-key')
    expect(headers).not.toHaveProperty('webhook-event-type')
    expect(headers['x-github-event']).toBe('orders')
  })

  it('has valid headers and a UTF-8 body for any record', () => {
    const bytes = fc
      .oneof(fc.uint8Array({ maxLength: 40 }), fc.string(), fc.constantFrom('ä\r\n', '€ "%'))
      .map((one) => Buffer.from(one))
    const names = [
      'event-type',
      'ce_type',
      'ce_id',
      'ce_x',
      'ce_X\n',
      'content-type',
      'webhook-id',
      'idempotency-key',
    ]
    const header = fc.record({ key: fc.constantFrom(...names), value: fc.option(bytes) })
    const value = fc.oneof(
      bytes,
      fc.json().map((text) => Buffer.from(text)),
    )
    const parts = fc.record({ key: fc.option(bytes), value: fc.option(value), headers: fc.array(header) })
    const settings = fc.constantFrom<MessageSettings>(
      { body: 'envelope' },
      ...SIGNED_MODES.map((mode) => ({ mode })),
    )
    fc.assert(
      fc.property(settings, parts, (chosen, fields) => {
        const id = messageIdOf({
          source: { topicId: ZERO_UUID, partition: 0 },
          offset: 7,
          leaderEpoch: 1,
          headers: fields.headers,
        })
        const { headers, body } = buildRequest(chosen, { ...record(null), ...fields, id }, ['hush'])
        for (const [name, text] of Object.entries(headers)) {
          validateHeaderName(name)
          validateHeaderValue(name, text)
        }
        const texts = Object.values(headers)
        expect([isUtf8(body), texts.filter((text) => !/^[\x20-\x7e]+$/.test(text))]).toEqual([true, []])
        if (headers['content-type']?.startsWith('application/cloudevents+json; ')) JSON.parse(body.toString())
        if (chosen.body === 'envelope') JSON.parse(body.toString())
      }),
      { numRuns: 300 },
    )
  })

  it('includes custom headers, which can override the content type', () => {
    const headers = { Authorization: 'Bearer x', 'Content-Type': 'application/vnd.api+json' }
    expect(buildRequest({ mode: 'raw', headers }, record('{}')).headers).toEqual({
      'user-agent': 'Millrace',
      ...headers,
    })
  })
})

describe('an envelope', () => {
  const enveloped = (message: WebhookMessage): unknown =>
    JSON.parse(buildRequest({ body: 'envelope' }, message).text)
  const commonFields = { timestamp: '2026-01-31T12:00:00.000Z', key: 'order 17' }

  it('contains the type, timestamp, key and data', () => {
    const typed = record('{"type":"order.paid","id":17}')
    expect(enveloped(typed)).toEqual({
      ...commonFields,
      type: 'order.paid',
      data: { type: 'order.paid', id: 17 },
    })
    expect(enveloped(record('no JSON'))).toEqual({ ...commonFields, type: 'orders', data: 'no JSON' })
    expect(enveloped(record(null, { ce_type: 'gone' }))).toEqual({
      ...commonFields,
      type: 'gone',
      data: null,
    })
  })

  it('preserves the precision of large numbers', () => {
    const { text } = buildRequest({ body: 'envelope' }, record('{"id": 12345678901234567890}'))
    expect(text).toContain('"data":{"id": 12345678901234567890}}')
  })

  it('embeds JSON as a string if it is too deep or too large to parse', () => {
    for (const value of [`${'['.repeat(2_000)}${']'.repeat(2_000)}`, `[${'1,'.repeat(600_000)}1]`])
      expect(enveloped(record(value))).toMatchObject({ data: value })
  })

  it('encodes text above 2 MiB as base64', () => {
    expect(enveloped(record(Buffer.alloc(2 * 1024 * 1024 + 1)))).toHaveProperty('data_base64')
  })

  it('encodes binary data as base64, and has a null timestamp if the record has no valid one', () => {
    const message = { ...record(Buffer.from([0x22, 0xff, 0x22])), key: Buffer.from([0xfe]), timestampMs: -1 }
    expect(enveloped(message)).toEqual({
      type: 'orders',
      timestamp: null,
      key_base64: '/g==',
      data_base64: 'Iv8i',
    })
    expect(enveloped({ ...record('1'), timestampMs: 2 ** 63 })).toMatchObject({ timestamp: null, data: 1 })
  })
})

describe('compatibility modes', () => {
  it('adds a GitHub signature with the newest secret alongside the standard signature', () => {
    const { headers, body } = buildRequest({ mode: 'github' }, record('{"type":"push"}'), [
      'hush',
      OLD_SECRET,
    ])
    expect(headers).toMatchObject({
      'x-github-delivery': 'msg_1',
      'x-github-event': 'push',
      'x-hub-signature-256': githubSignature('hush', body),
      'webhook-signature': expect.stringMatching(/^v1,\S{44}$/),
    })
    const keyed = buildRequest({ mode: 'github' }, record('x'), [PAIR.secretKey, 'hush'])
    expect(keyed.headers['x-hub-signature-256']).toBe(githubSignature('hush', keyed.body))
    expect(buildRequest({ mode: 'github' }, record('x'), ['hush']).headers).not.toHaveProperty(
      'webhook-signature',
    )
  })

  it('adds a Stripe signature for each secret', () => {
    const { headers, body } = buildRequest({ mode: 'stripe' }, record('{}'), ['new', PAIR.secretKey, 'old'])
    expect(headers['stripe-signature']).toBe(stripeSignature(['new', 'old'], 1_790_000_000, body))
  })
})

describe('a CloudEvent', () => {
  const attributes = {
    specversion: '1.0',
    id: 'msg_1',
    source: '/topics/orders',
    type: 'orders',
    time: '2026-01-31T12:00:00.000Z',
    partitionkey: 'order 17',
  }
  const structured = (message: WebhookMessage): unknown =>
    JSON.parse(buildRequest({ mode: 'cloudevents_structured' }, message).text)

  it("carries attributes in headers in binary mode, preferring the record's own", () => {
    const recordHeaders = {
      ce_id: 'e1',
      ce_type: 'order.paid',
      ce_subject: 'Jörg "17%"',
      'event-type': 'other',
      ce_data: 'x',
    }
    const { headers, text } = buildRequest({ mode: 'cloudevents_binary' }, record('{"id":17}', recordHeaders))
    expect(text).toBe('{"id":17}')
    expect(headers).toMatchObject({
      'content-type': 'application/json',
      'ce-specversion': '1.0',
      'ce-id': 'e1',
      'ce-source': '/topics/orders',
      'ce-type': 'order.paid',
      'ce-subject': 'J%C3%B6rg%20%2217%25%22',
      'ce-partitionkey': 'order%2017',
      'webhook-id': 'msg_1',
    })
    expect(headers).not.toHaveProperty('ce-data')
  })

  it('is one JSON object in structured mode, with data encoded by content type', () => {
    const { headers } = buildRequest({ mode: 'cloudevents_structured' }, record('x'))
    expect(headers['content-type']).toBe('application/cloudevents+json; charset=utf-8')
    const json = { ...attributes, datacontenttype: 'application/json' }
    expect(structured(record('{"id":17}'))).toEqual({ ...json, data: { id: 17 } })
    const text = { ...attributes, datacontenttype: 'text/plain; charset=utf-8' }
    expect(structured(record('17'))).toEqual({ ...text, data: '17' })
    expect(structured(record('{oops}'))).toEqual({ ...json, data_base64: 'e29vcHN9' })
    expect(structured(record(null))).toEqual(attributes)
  })

  it('falls back to structured mode for binary data', () => {
    const { headers, text } = buildRequest({ mode: 'cloudevents_binary' }, record(Buffer.from([0xff])))
    expect(headers['content-type']).toBe('application/cloudevents+json; charset=utf-8')
    const datacontenttype = 'application/octet-stream'
    expect(JSON.parse(text)).toEqual({ ...attributes, datacontenttype, data_base64: '/w==' })
  })

  it.each(['cloudevents_binary', 'cloudevents_structured'] as const)(
    'is sent unchanged if the record is already a structured event: %s',
    (mode) => {
      const type = 'application/cloudevents+json'
      const { headers, text } = buildRequest({ mode }, record('{"id":"e1"}', { 'content-type': type }))
      expect([headers['content-type'], text]).toEqual([type, '{"id":"e1"}'])
    },
  )
})

describe('message settings', () => {
  it.each<[MessageSettings, string | null]>([
    [{}, null],
    [{ mode: 'raw', body: 'envelope', headers: { Authorization: 'Bearer x y', 'User-Agent': 'us' } }, null],
    [{ mode: 'cloudevents_binary', body: 'envelope' }, 'has its own envelope'],
    [{ mode: 'cloudevents_binary', headers: { 'Content-Type': 'a/b' } }, 'identifies the CloudEvents format'],
    [{ headers: { 'Webhook-Id': 'x' } }, 'is reserved'],
    [{ headers: { host: 'x' } }, 'is reserved'],
    [{ headers: { 'x y': 'x' } }, 'invalid HTTP header name'],
    [{ headers: { a: 'x\r\nb: y' } }, 'no control characters'],
    [{ headers: { a: 'Bearer ' } }, 'trailing whitespace'],
    [{ headers: { ['__proto__']: 'x' } }, 'invalid HTTP header name'],
    [{ mode: 'github', headers: { 'X-GitHub-Event': 'x' } }, 'is reserved'],
    [{ mode: 'stripe', headers: { 'Stripe-Signature': 'x' } }, 'is reserved'],
    [{ mode: 'cloudevents_binary', headers: { 'Ce-Id': 'x' } }, 'is reserved'],
    [{ headers: { a: 'ü'.repeat(5_000) } }, '8192 bytes'],
    [{ headers: { a: 'x', A: 'y' } }, 'more than once'],
    [{ headers: { a: 'x'.repeat(9_000) } }, '8192 bytes'],
    [
      { headers: Object.fromEntries(Array.from({ length: 51 }, (_, n) => [`a${n}`, 'x'])) },
      '50 custom headers',
    ],
  ])('validates %j', (settings, error) => {
    if (error === null) expect(validateMessageSettings(settings)).toBeNull()
    else expect(validateMessageSettings(settings)).toContain(error)
  })
})
