import { afterAll, beforeAll, expect, it } from 'vitest'
import { WebhookFixture } from '../../../../test/support/fixtures/webhook-fixture.ts'

let fixture: WebhookFixture
let host: string

beforeAll(async () => {
  fixture = await WebhookFixture.start('orders')
  host = new URL(fixture.receiver.url).host
})
afterAll(() => fixture.stop())

const basic = (login: string) => `Basic ${Buffer.from(login).toString('base64')}`

/** Saves the webhook `id`, and returns the request of a test event. */
async function saveAndSend(method: 'PUT' | 'PATCH', id: string, settings: object) {
  const { status, body } = await fixture.request(method, `/${id}`, { topics: ['orders'], ...settings })
  expect(status, JSON.stringify(body)).toBeLessThan(300)
  fixture.receiver.received.length = 0
  await fixture.request('POST', `/${id}/test`, {})
  return fixture.receiver.received[0]!
}

it.each([
  ['ann:p%40ss', 'ann:p@ss'],
  ['ann', 'ann:'],
  [':pass', ':pass'],
  ['ann@shop.example:a:b@c+d&e', 'ann@shop.example:a:b@c+d&e'],
  ['änn:%C3%BC', 'änn:ü'],
  ['ann:100%%41%zz', 'ann:100%A%zz'],
  ['%61nn:%41%FF', 'ann:%41%FF'],
  [':', null],
  ['', null],
])('sends %j before the host as basic authentication', async (written, sent) => {
  const { headers, path } = await saveAndSend('PUT', 'login', { url: `http://${written}@${host}/hook` })
  expect([headers.authorization, headers.host, path]).toEqual([sent ? basic(sent) : undefined, host, '/hook'])
})

it.each(['Authorization', 'authorization'])('prefers the header %s to the login of the URL', async (name) => {
  const settings = { url: `http://ann:pass@${host}/`, headers: { [name]: 'Bearer token' } }
  const { headerLines } = await saveAndSend('PUT', 'explicit', settings)
  expect(headerLines.filter((line) => /^authorization/i.test(line))).toEqual([`${name}: Bearer token`])
})

it('keeps the login through updates, until the URL is replaced', async () => {
  const sent = async (method: 'PUT' | 'PATCH', settings: object) =>
    (await saveAndSend(method, 'kept', settings)).headers.authorization
  await sent('PUT', { url: `http://ann:first@${host}/hook` })
  const { body } = await fixture.request('GET', '/kept')
  expect(body.url).toBe(`http://[redacted]@${host}/[redacted]`)
  expect(await sent('PUT', { ...body, concurrency: 2 })).toBe(basic('ann:first'))
  expect(await sent('PATCH', { headers: { 'X-Team': 'a' } })).toBe(basic('ann:first'))
  expect(await sent('PATCH', { url: `http://ann:second@${host}/hook` })).toBe(basic('ann:second'))
  expect(await sent('PATCH', { url: `http://${host}/hook` })).toBeUndefined()
})

it.each([
  ['/hook?', '/hook?'],
  ['/hook?a=1#top?b=2', '/hook?a=1'],
  ['/hook#top?b=2', '/hook'],
  ['#a@b/c', '/'],
  ['//a%2Fb/@c?x=%zz&x=[1]+2', '//a%2Fb/@c?x=%zz&x=[1]+2'],
])('requests %s as %s', async (written, sent) => {
  expect((await saveAndSend('PUT', 'path', { url: `http://${host}${written}` })).path).toBe(sent)
})

it('sends the headers that firewalls require, also in a CloudEvents handshake', async () => {
  const required = { accept: '*/*', 'user-agent': 'Millrace', authorization: basic('ann:pass') }
  fixture.receiver.respond = () => ({ headers: { 'webhook-allowed-origin': '*' } })
  const settings = { url: `http://ann:pass@${host}/cloud`, mode: 'cloudevents_binary', handshake: true }
  await fixture.request('PUT', '/cloud', { ...settings, topics: ['orders'] })
  await fixture.request('POST', '/cloud/test', {})
  expect(await fixture.receiver.waitForRequests('/cloud', 2)).toMatchObject([
    { method: 'OPTIONS', headers: required },
    { method: 'POST', headers: required },
  ])
})

it('sends each custom header once, as it is written', async () => {
  const headers = {
    ACCEPT: 'text/plain',
    'User-Agent': 'Shop',
    'X-API-Key': 'key',
    'Webhook-Token': 'token',
    'X-GitHub-Event': 'push',
    '2fa~': '',
    'X-City': 'Łódź',
  }
  const { headerLines } = await saveAndSend('PUT', 'custom', {
    url: `http://${host}/`,
    mode: 'svix',
    headers,
  })
  expect(headerLines).toEqual(expect.arrayContaining(Object.entries(headers).map((pair) => pair.join(': '))))
  expect(new Set(headerLines.map((line) => line.split(':')[0]!.toLowerCase())).size).toBe(headerLines.length)
})
