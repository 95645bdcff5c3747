import { isUtf8 } from 'node:buffer'
import { validateHeaderName, validateHeaderValue } from 'node:http'
import { Webhook, WebhookAsymmetric } from 'standardwebhooks'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import fc from '../../../../test/support/property.ts'
import { ZERO_UUID } from '../../../base/uuid.ts'
import type { Message } from './message.ts'
import { messageIdOf } from './message-id.ts'
import { requestOf } from './request.ts'
import { newSecret } from './secret.ts'
import { type MessageSettings, MODES, settingsProblem } from './settings.ts'
import { githubSignature, newKeyPair, stripeSignature } from './signatures.ts'

const NOW_MS = 1_790_000_000_500
const RECORD_MS = Date.parse('2026-01-31T12:00:00Z')
const OLD = newSecret(Buffer.alloc(32, 1))
const NEW = newSecret(Buffer.alloc(24, 2))
const PAIR = newKeyPair(Buffer.alloc(32, 3))
const SECRETS = [NEW, OLD, PAIR.secretKey]
const SIGNED_MODES = MODES.filter((mode) => mode !== 'raw')

/** A record with its headers as an object. */
function record(value: string | Buffer | null, headers: Readonly<Record<string, string>> = {}): Message {
  return {
    id: 'msg_1',
    topic: 'orders',
    partition: 0,
    offset: 7,
    timestampMs: RECORD_MS,
    key: Buffer.from('order 17'),
    value: value === null ? null : Buffer.from(value as string),
    headers: Object.entries(headers).map(([key, text]) => ({ key, value: Buffer.from(text) })),
  }
}

function requested(settings: MessageSettings, message: Message, secrets: readonly string[] = SECRETS) {
  const { headers, body } = requestOf(settings, secrets, message, NOW_MS, 'billing')
  return { headers, text: body.toString(), body }
}

describe('the official library', () => {
  // It compares with the clock of the machine.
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

  it.each(forms)('believes what is sent, by each secret of a rotation: %o', (settings) => {
    for (const value of values) {
      const { headers, text, body } = requested(settings, record(value))
      // Stripe's library also throws on an empty body.
      expect(() => JSON.parse(text)).not.toThrow()
      for (const received of [text, body]) {
        for (const secret of [OLD, NEW])
          expect(() => new Webhook(secret).verify(received, headers)).not.toThrow()
        const byKey = new WebhookAsymmetric('billing', [PAIR.publicKey])
        expect(() => byKey.verify(received, headers)).not.toThrow()
      }
      expect(() => new Webhook(newSecret(Buffer.alloc(32))).verify(text, headers)).toThrow('No matching')
    }
  })
})

describe('a request', () => {
  it('has the value as its body, and says by headers what is not in it', () => {
    const { headers, text } = requested({}, record('{"id":17}', { 'event-type': 'order.paid' }), [NEW])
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
  ])('has the type of the value %j', (value, headers, type) => {
    expect(requested({ body: 'as_is' }, record(value, headers)).headers['content-type']).toBe(type)
  })

  it('has bytes that are no text as base64, and says so; raw they go as they are', () => {
    const bytes = Buffer.from('fffe0080', 'hex')
    const { headers, text } = requested({ body: 'as_is' }, record(bytes))
    expect([text, headers['webhook-encoding']]).toEqual(['//4AgA==', 'base64'])
    const raw = requested({ mode: 'raw' }, record(bytes))
    expect(raw.body).toEqual(bytes)
    expect(raw.headers).toEqual({ 'user-agent': 'Millrace', 'content-type': 'application/octet-stream' })
  })

  it.each([
    [null, { data: null }],
    ['<a/>', { data: '<a/>' }],
    [Buffer.from('fffe0080', 'hex'), { data_base64: '//4AgA==' }],
  ])('wraps the value %j, which is not JSON, in an envelope', (value, data) => {
    const { headers, text } = requested({}, record(value, { 'content-type': 'application/xml' }))
    expect(JSON.parse(text)).toMatchObject({ key: 'order 17', ...data })
    expect(headers).toMatchObject({ 'content-type': 'application/json', 'webhook-encoding': 'envelope' })
    expect(headers['webhook-tombstone']).toBe(value === null ? 'true' : undefined)
  })

  it('sends JSON of any size unchanged', () => {
    for (const value of ['17', `[${'1,'.repeat(600_000)}1]`]) {
      const { headers, text } = requested({}, record(value))
      expect([text === value, headers['content-type']]).toEqual([true, 'application/json'])
    }
  })

  it.each(MODES)('forwards a valid trace context in mode %s', (mode) => {
    const context = { traceparent: `00-${'a1'.repeat(16)}-${'b2'.repeat(8)}-01`, tracestate: 'one=1, two=2' }
    const sent = (own: object) => requested({ mode }, record('{}', { ...context, ...own })).headers
    expect(sent({})).toMatchObject(context)
    expect(sent({ tracestate: 'a\r\nb: c' })).not.toHaveProperty('tracestate')
    for (const traceparent of ['x', `${context.traceparent}-x`, `00-${'0'.repeat(32)}-${'b2'.repeat(8)}-01`])
      expect(Object.keys(sent({ traceparent })).filter((name) => name.startsWith('trace'))).toEqual([])
  })

  it('is empty for a tombstone if the body is as_is, and names the key that was deleted', () => {
    const { headers, text } = requested({ body: 'as_is' }, record(null))
    expect(text).toBe('')
    expect(headers).toMatchObject({ 'webhook-tombstone': 'true', 'webhook-key': 'order%2017' })
    expect(headers['content-type']).toBeUndefined()
    expect(requested({}, record('')).headers['webhook-tombstone']).toBeUndefined()
  })

  it('has no header of a key or type that receivers would refuse', () => {
    const message = { ...record('x', { 'event-type': 'x'.repeat(2_000) }), key: Buffer.alloc(500, 0xff) }
    const { headers } = requested({ mode: 'github' }, message)
    expect(headers).not.toHaveProperty('webhook-key')
    expect(headers).not.toHaveProperty('webhook-event-type')
    expect(headers['x-github-event']).toBe('orders')
  })

  it('can be sent and read as text, whatever is in the record', () => {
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
      fc.property(settings, parts, (chosen, given) => {
        const id = messageIdOf(ZERO_UUID, 0, 7, given.headers)
        const { headers, body } = requested(chosen, { ...record(null), ...given, id }, ['hush'])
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

  it('has further headers of the webhook, which may name another type', () => {
    const headers = { Authorization: 'Bearer x', 'Content-Type': 'application/vnd.api+json' }
    expect(requested({ mode: 'raw', headers }, record('{}')).headers).toEqual({
      'user-agent': 'Millrace',
      'content-type': 'application/vnd.api+json',
      authorization: 'Bearer x',
    })
  })
})

describe('an envelope', () => {
  const enveloped = (message: Message): unknown => JSON.parse(requested({ body: 'envelope' }, message).text)
  const told = { timestamp: '2026-01-31T12:00:00.000Z', key: 'order 17' }

  it('has the type, the time and the key beside the data', () => {
    const typed = record('{"type":"order.paid","id":17}')
    expect(enveloped(typed)).toEqual({ ...told, type: 'order.paid', data: { type: 'order.paid', id: 17 } })
    expect(enveloped(record('no JSON'))).toEqual({ ...told, type: 'orders', data: 'no JSON' })
    expect(enveloped(record(null, { ce_type: 'gone' }))).toEqual({ ...told, type: 'gone', data: null })
  })

  it('keeps numbers that programs would round', () => {
    const { text } = requested({ body: 'envelope' }, record('{"id": 12345678901234567890}'))
    expect(text).toContain('"data":{"id": 12345678901234567890}}')
  })

  it('has as a text what is too deep or too large to be looked into', () => {
    for (const value of [`${'['.repeat(2_000)}${']'.repeat(2_000)}`, `[${'1,'.repeat(600_000)}1]`])
      expect(enveloped(record(value))).toMatchObject({ data: value })
  })

  it('has base64 of text above 2 MiB', () => {
    expect(enveloped(record(Buffer.alloc(2 * 1024 * 1024 + 1)))).toHaveProperty('data_base64')
  })

  it('has base64 of what is no text, and no time where the record has none', () => {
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

describe('the modes for receivers that are there', () => {
  it('sign as GitHub does, by the newest secret, beside the standard', () => {
    const { headers, body } = requested({ mode: 'github' }, record('{"type":"push"}'), ['hush', OLD])
    expect(headers).toMatchObject({
      'x-github-delivery': 'msg_1',
      'x-github-event': 'push',
      'x-hub-signature-256': githubSignature('hush', body),
      'webhook-signature': expect.stringMatching(/^v1,\S{44}$/),
    })
    const keyed = requested({ mode: 'github' }, record('x'), [PAIR.secretKey, 'hush'])
    expect(keyed.headers['x-hub-signature-256']).toBe(githubSignature('hush', keyed.body))
    expect(requested({ mode: 'github' }, record('x'), ['hush']).headers).not.toHaveProperty(
      'webhook-signature',
    )
  })

  it('sign as Stripe does, by each secret', () => {
    const { headers, body } = requested({ mode: 'stripe' }, record('{}'), ['new', PAIR.secretKey, 'old'])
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
  const structured = (message: Message): unknown =>
    JSON.parse(requested({ mode: 'cloudevents_structured' }, message).text)

  it('has its attributes in headers, those of the record first', () => {
    const own = {
      ce_id: 'e1',
      ce_type: 'order.paid',
      ce_subject: 'Jörg "17%"',
      'event-type': 'other',
      ce_data: 'x',
    }
    const { headers, text } = requested({ mode: 'cloudevents_binary' }, record('{"id":17}', own))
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

  it('is one JSON object, with the data as what it is', () => {
    const { headers } = requested({ mode: 'cloudevents_structured' }, record('x'))
    expect(headers['content-type']).toBe('application/cloudevents+json; charset=utf-8')
    const json = { ...attributes, datacontenttype: 'application/json' }
    expect(structured(record('{"id":17}'))).toEqual({ ...json, data: { id: 17 } })
    const text = { ...attributes, datacontenttype: 'text/plain; charset=utf-8' }
    expect(structured(record('17'))).toEqual({ ...text, data: '17' })
    expect(structured(record('{oops}'))).toEqual({ ...json, data_base64: 'e29vcHN9' })
    expect(structured(record(null))).toEqual(attributes)
  })

  it('that holds bytes is structured in both modes', () => {
    const { headers, text } = requested({ mode: 'cloudevents_binary' }, record(Buffer.from([0xff])))
    expect(headers['content-type']).toBe('application/cloudevents+json; charset=utf-8')
    const datacontenttype = 'application/octet-stream'
    expect(JSON.parse(text)).toEqual({ ...attributes, datacontenttype, data_base64: '/w==' })
  })

  it.each(['cloudevents_binary', 'cloudevents_structured'] as const)(
    'that a record holds as a whole is sent as it is: %s',
    (mode) => {
      const type = 'application/cloudevents+json'
      const { headers, text } = requested({ mode }, record('{"id":"e1"}', { 'content-type': type }))
      expect([headers['content-type'], text]).toEqual([type, '{"id":"e1"}'])
    },
  )
})

describe('settings', () => {
  it.each<[MessageSettings, string | null]>([
    [{}, null],
    [{ mode: 'raw', body: 'envelope', headers: { Authorization: 'Bearer x y', 'User-Agent': 'us' } }, null],
    [{ mode: 'cloudevents_binary', body: 'envelope' }, 'has its own envelope'],
    [{ mode: 'cloudevents_binary', headers: { 'Content-Type': 'a/b' } }, 'identifies the CloudEvents format'],
    [{ headers: { 'Webhook-Id': 'x' } }, 'is reserved'],
    [{ headers: { host: 'x' } }, 'is reserved'],
    [{ headers: { 'x y': 'x' } }, 'invalid HTTP header name'],
    [{ headers: { a: 'x\r\nb: y' } }, 'printable ASCII'],
    [{ headers: { a: '' } }, 'printable ASCII'],
    [{ headers: { a: 'x', A: 'y' } }, 'more than once'],
    [{ headers: { a: 'x'.repeat(9_000) } }, '8192 bytes'],
    [
      { headers: Object.fromEntries(Array.from({ length: 51 }, (_, n) => [`a${n}`, 'x'])) },
      '50 custom headers',
    ],
  ])('%j', (settings, problem) => {
    if (problem === null) expect(settingsProblem(settings)).toBeNull()
    else expect(settingsProblem(settings)).toContain(problem)
  })
})
