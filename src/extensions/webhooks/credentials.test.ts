import { expect, it } from 'vitest'
import type { HttpSender } from '../../base/http-sender.ts'
import { Keyring } from '../../model/security/keyring.ts'
import { mapCredentials, REDACTED, redactingSender, restoreRedactedCredentials } from './credentials.ts'
import type { WebhookDefinition } from './definition.ts'
import type { Webhook } from './state/commands.ts'
import { WebhookCipher } from './webhook-cipher.ts'

const DEFINITION: WebhookDefinition = {
  url: 'https://shop.example/services/a-path-token?code=a%2Fb-query&code=second&bare-token&cGFkZGVk==',
  topics: ['orders'],
  headers: { Authorization: 'Bearer header/token', 'X-Shop': 'shop-token', 'Content-Type': 'text/csv' },
  tls: { certificate: 'certificate', key: 'private-key' },
}
const REDACTED_DEFINITION = mapCredentials(DEFINITION, () => REDACTED)
const keep = (update: Partial<WebhookDefinition>) =>
  restoreRedactedCredentials({ ...REDACTED_DEFINITION, ...update }, DEFINITION, (stored) => stored)

it('redacts the path, every query value, every non-standard header and the TLS key', () => {
  expect(REDACTED_DEFINITION).toEqual({
    url: 'https://shop.example/[redacted]?code=[redacted]&code=[redacted]&[redacted]&[redacted]',
    topics: ['orders'],
    headers: { Authorization: REDACTED, 'X-Shop': REDACTED, 'Content-Type': 'text/csv' },
    tls: { certificate: 'certificate', key: REDACTED },
  })
})

it.each(['https:host/token', 'https:///host//token', 'https://host\\token', 'https://[::1]:8/token/#a'])(
  'redacts the path of %s, and keeps its origin',
  (url) => {
    const redacted = mapCredentials({ url, topics: [] }, () => REDACTED)
    expect(new URL(redacted.url).href).toBe(`${new URL(url).origin}/${REDACTED}`)
  },
)

it.each([
  'https://ann:a@b@host',
  'https:ann:secret@host',
  ' https:\t/\n\\ann:sec\tret@host',
  'https://:secret@host',
  'https://secret@host#@other',
])('redacts the login of %j, and keeps its origin', (url) => {
  const redacted = new URL(mapCredentials({ url, topics: [] }, () => 'hidden').url)
  expect([redacted.username, redacted.password, redacted.origin]).toEqual(['hidden', '', 'https://host'])
})

it.each(['https://@host', 'https://:@host', 'https://\t:\n@host'])(
  'finds no credential in %j, which earlier releases stored as it is',
  (url) => expect(mapCredentials({ url, topics: [] }, () => REDACTED).url).toBe(url),
)

it.each([
  ['https://[redacted]@shop.example/v2', { url: 'https://ann:secret@shop.example/v2', topics: [] }],
  ['https://[redacted]@other.example/', expect.stringContaining('host or port has changed')],
  ['https://bob:[redacted]@shop.example/', expect.stringContaining('send the whole login')],
])('keeps only a whole login for the same origin: %s', (url, expected) => {
  const previous = { url: 'https://ann:secret@shop.example/', topics: [] }
  expect(restoreRedactedCredentials({ url, topics: [] }, previous, (stored) => stored)).toEqual(expected)
})

it('keeps redacted values for the same origin', () => {
  expect(keep({})).toEqual(DEFINITION)
  expect(keep({ tls: { certificate: 'certificate' } })).toEqual(DEFINITION)
  expect(
    keep({ url: 'https://SHOP.example:443/v2?code=%5Bredacted%5D', headers: { authorization: REDACTED } }),
  ).toMatchObject({
    url: 'https://SHOP.example:443/v2?code=a%2Fb-query',
    headers: { authorization: 'Bearer header/token' },
  })
})

it.each<[Partial<WebhookDefinition>, string]>([
  [{ url: 'https://evil.example/hook' }, 'host or port has changed'],
  [{ url: 'https://shop.example@evil.example/hook' }, 'host or port has changed'],
  [{ url: 'https://shop.example:8443/hook' }, 'host or port has changed'],
  [{ url: 'http://shop.example/hook' }, 'host or port has changed'],
  [{ url: 'https://evil.example/?code=[redacted]', headers: {}, tls: {} }, 'URL parameter code'],
  [{ url: 'https://evil.example/', headers: {}, tls: { certificate: 'certificate' } }, 'tls.key'],
  [{ url: 'https://evil.example/[redacted]', headers: {}, tls: {} }, 'URL path'],
  [{ url: 'https://shop.example/[redacted]/v2' }, 'send the whole path'],
  [{ tls: { ca: 'another CA' } }, 'tls.ca has changed'],
  [{ headers: { 'X-Echoed': REDACTED } }, 'no value is stored'],
])('does not keep a redacted value for %j', (update, reason) => {
  expect(keep(update)).toContain(reason)
})

it('does not keep a redacted value for another non-ASCII host, even after V8 has optimized the code', () => {
  const previous = { url: 'https://bücher.example/', topics: ['orders'], headers: { 'X-Shop': 'token' } }
  const update = { url: 'https://böse.example/', topics: ['orders'], headers: { 'X-Shop': REDACTED } }
  const results = Array.from({ length: 30_000 }, () => restoreRedactedCredentials(update, previous, String))
  expect(results.find((result) => typeof result !== 'string')).toBeUndefined()
})

it('binds ciphertext to the webhook, the field and the origin', () => {
  const cipher = new WebhookCipher(new Keyring([Buffer.alloc(32)]))
  const definition = cipher.encryptDefinition('shop', DEFINITION)
  const secrets = [{ secret: cipher.encryptSecret('shop', 'signing'), untilMs: null }]
  const stored: Webhook = { id: 'shop', version: '1', definition, secrets, pause: null, failingSinceMs: null }
  expect(JSON.stringify(stored)).not.toMatch(/-query|second|-token|cGFkZGVk|header\/|private-key|signing/)
  expect(cipher.decrypt(stored)).toMatchObject({ definition: DEFINITION, secrets: [{ secret: 'signing' }] })
  const changed = (change: Partial<WebhookDefinition>) => ({
    ...stored,
    definition: { ...definition, ...change },
  })
  expect(cipher.decrypt({ ...changed({}), id: 'other' })).toBeNull()
  expect(cipher.decrypt(changed({ url: 'https://evil.example/' }))).toBeNull()
  expect(cipher.decrypt(changed({ headers: { 'X-Echoed': definition.headers!['X-Shop']! } }))).toBeNull()
})

it.each([
  ['unknown a-path-token in services', 'unknown [redacted] in services'],
  ['got Bearer header/token.', 'got [redacted].'],
  ['{"token":"header\\/token"}', '{"token":"[redacted]"}'],
  ['a/b-query a%2Fb-query text/csv', '[redacted] [redacted] text/csv'],
  ['the limit is in the token shop-token, more', 'the limit is in the token [redacted]'],
  ['the limit is before the token: a shop-token', 'the limit is before the token: a '],
  ['a correct guess: Bearer h', 'a correct guess: Bearer h'],
  ['a correct truncated guess shop-to!', 'a correct truncated guess shop-to'],
])('redacts the response %s', async (body, expected) => {
  const inner: Partial<HttpSender> = {
    send: async ({ responseBytesMax }) => ({
      status: 400,
      headers: {},
      body: body.slice(0, responseBytesMax),
    }),
  }
  const sender = redactingSender(inner as HttpSender, () => DEFINITION)
  expect(await sender.send({ responseBytesMax: 33 } as never)).toMatchObject({ body: expected })
})

it('does not redact its own placeholders, which would multiply the size of a response', async () => {
  const inner: Partial<HttpSender> = {
    send: async () => ({ status: 400, headers: {}, body: 'a-token a-token' }),
  }
  const url = 'https://shop.example/?a=a-token&b=redact&c=edacte&d=dacted'
  const sender = redactingSender(inner as HttpSender, () => ({ url, topics: ['orders'] }))
  expect(await sender.send({ responseBytesMax: 1_024 } as never)).toMatchObject({
    body: `${REDACTED} ${REDACTED}`,
  })
})

it.each(['?code=a-long-secret#top', 'hooks/a-long-secret#top'])('redacts an echo of /%s', async (rest) => {
  const inner: Partial<HttpSender> = {
    send: async () => ({ status: 400, headers: {}, body: 'bad a-long-secret' }),
  }
  const url = `https://shop.example/${rest}`
  const sender = redactingSender(inner as HttpSender, () => ({ url, topics: ['orders'] }))
  expect(await sender.send({ responseBytesMax: 1_024 } as never)).toMatchObject({ body: `bad ${REDACTED}` })
})

it('redacts a response in a scheduled step', async () => {
  const inner: Partial<HttpSender> = {
    send: async () => ({ status: 400, headers: {}, body: 'a-toke a-token' }),
  }
  const steps: (() => void)[] = []
  const definition = { url: 'https://shop.example/?a=a-token', topics: ['orders'] }
  const sender = redactingSender(
    inner as HttpSender,
    () => definition,
    (step) => void steps.push(step),
  )
  const response = sender.send({ responseBytesMax: 1_024 } as never)
  await expect.poll(() => steps.length).toBe(1)
  steps[0]!()
  expect(await response).toMatchObject({ body: `a-toke ${REDACTED}` })
})
