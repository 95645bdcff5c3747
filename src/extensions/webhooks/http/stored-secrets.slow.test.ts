import { afterEach, beforeEach, expect, it } from 'vitest'
import { batchOf, produce } from '../../../../test/support/clients/kafka-request-helpers.ts'
import { WebhookFixture } from '../../../../test/support/fixtures/webhook-fixture.ts'
import { readFileIfExists, replaceFileAtomically } from '../../../storage/files/file-system.ts'

const TOKEN = 'receiver-token-77'
const QUERY = 'query-token-88'
const PATH = `/shop/${QUERY}?code=${QUERY}`
let fixture: WebhookFixture

beforeEach(async () => {
  fixture = await WebhookFixture.start('orders')
})
afterEach(() => fixture.stop())

function definition() {
  const headers = { Authorization: `Bearer ${TOKEN}` }
  return { url: fixture.receiver.url + PATH, topics: ['orders'], body: 'as_is', headers }
}

async function allBytesOf(path: string): Promise<string> {
  const { fileSystem } = fixture.broker
  if (!(await fileSystem.stat(path))!.isDirectory)
    return (await readFileIfExists(fileSystem, path))!.toString('latin1')
  const names = await fileSystem.list(path)
  return (await Promise.all(names.map((name) => allBytesOf(`${path}/${name}`)))).join()
}

it('keeps secrets out of files and later responses, even if the receiver echoes them', async () => {
  fixture.receiver.respond = ({ path, headers }) => ({
    status: 400,
    body: `echo ${path} ${headers.authorization}`,
  })
  const input = { ...definition(), retry: { schedule_ms: [] } }
  const put = () => fixture.request('PUT', '/shop', input, { 'idempotency-key': 'once' })
  const { secret, ...created } = (await put()).body
  expect(secret).toMatch(/^whsec_/)
  expect((await put()).body.secret).toBe(secret)
  const rotated = (await fixture.request('POST', '/shop/rotate', {}, { 'idempotency-key': 'twice' })).body
    .secret!
  await fixture.produce('orders', 'rejected')
  const attempts = await fixture.attempts('shop', 1)
  expect(attempts).toMatchObject([{ state: 'dead', response: 'echo /[redacted]?code=[redacted] [redacted]' }])
  const responses = [
    await fixture.request('GET', '/shop'),
    await fixture.request('GET', ''),
    await fixture.request('POST', '/shop/test', { event_type: 'test' }),
    await fixture.request('DELETE', '/shop'),
  ]
  await fixture.broker.stop()
  const everything = JSON.stringify([created, responses]) + (await allBytesOf('/data'))
  expect(everything).toContain('millrace-encrypted')
  expect([TOKEN, QUERY, secret!, rotated].filter((value) => everything.includes(value))).toEqual([])
})

it('keeps the password of a URL out of files and responses, even if the receiver echoes it', async () => {
  fixture.receiver.respond = ({ headers: { authorization } }) => ({
    status: 401,
    body: `${authorization} ${atob(authorization!.slice('Basic '.length))}`,
  })
  const url = fixture.receiver.url.replace('//', '//ann:open%2Bsesame+1@')
  const created = await fixture.request('PUT', '/shop', {
    url,
    topics: ['orders'],
    retry: { schedule_ms: [] },
  })
  await fixture.produce('orders', 'rejected')
  const [attempt] = await fixture.attempts('shop', 1)
  expect(attempt).toMatchObject({ state: 'dead', response: 'Basic [redacted] ann:[redacted]' })
  const responses = [
    await fixture.request('GET', ''),
    await fixture.request('GET', `/shop/attempts/${attempt!.id}`),
    await fixture.request('POST', '/shop/test', {}),
  ]
  await fixture.broker.stop()
  const everything = JSON.stringify([created, responses]) + (await allBytesOf('/data'))
  expect(['sesame', btoa('ann:open+sesame+1')].filter((value) => everything.includes(value))).toEqual([])
})

it('accepts a redacted GET response as a PUT body, unless the origin or ID changes', async () => {
  const created = await fixture.request('PUT', '/shop', definition())
  const { body } = await fixture.request('GET', '/shop')
  expect(body.headers).toEqual({ Authorization: '[redacted]' })
  expect((await fixture.request('PUT', '/shop', { ...body, secret: '[redacted]' })).etag).toBe(created.etag)
  expect((await fixture.request('PUT', '/shop', { ...body, url: 'http://127.0.0.1:9/' })).status).toBe(400)
  expect((await fixture.request('PUT', '/copy', { ...body, id: 'copy' })).status).toBe(400)
  expect((await fixture.request('PUT', '/shop', { ...body, concurrency: 2 })).status).toBe(200)
  await fixture.produce('orders', 'one')
  expect(await fixture.receiver.waitForRequests(PATH, 1)).toMatchObject([
    { headers: { authorization: `Bearer ${TOKEN}` } },
  ])
})

it('keeps delivering after the operator sets secrets.key.file to a new key', async () => {
  const { broker, receiver } = fixture
  await fixture.request('PUT', '/shop', definition())
  await broker.fileSystem.makeDirectory('/etc')
  await replaceFileAtomically(
    broker.fileSystem,
    '/etc',
    'key',
    Buffer.from(Buffer.alloc(32).toString('base64')),
  )
  await broker.restart({ 'secrets.key.file': '/etc/key' })
  expect((await fixture.request('GET', '/shop')).body.state.status).toBe('active')
  await produce(await broker.connect(), 'orders', batchOf(['secured']))
  expect(await receiver.waitForRequests(PATH, 1)).toMatchObject([{ body: 'secured' }])
})

it.each(['the key is restored', 'its secrets are set again'])(
  'a webhook whose encryption key is missing pauses without data loss until %s',
  async (repair) => {
    const { broker, receiver } = fixture
    await fixture.request('PUT', '/shop', definition())
    const key = (await readFileIfExists(broker.fileSystem, '/data/secrets.key'))!
    await broker.fileSystem.unlink('/data/secrets.key')
    await broker.restart()
    await produce(await broker.connect(), 'orders', batchOf(['while paused']))
    const { body } = await fixture.request('GET', '/shop')
    expect(body.state).toMatchObject({ status: 'paused', reason: 'secrets_unavailable' })
    expect((await fixture.request('POST', '/shop/test', { event_type: 'test' })).status).toBe(409)
    expect((await fixture.request('PUT', '/shop', body)).status).toBe(400)
    expect(await (await fetch(`${broker.httpUrl}/metrics`)).text()).toContain(
      'millrace_webhooks{status="paused"} 1',
    )
    expect(await (await fetch(`${broker.httpUrl}/v1/cluster/health`)).text()).toContain(
      'webhook-secrets-unavailable',
    )
    expect(receiver.received).toEqual([])
    if (repair === 'the key is restored') {
      await replaceFileAtomically(broker.fileSystem, '/data', 'secrets.key', key)
      await broker.restart()
    } else {
      expect((await fixture.request('PUT', '/shop', definition())).body.state.status).toBe('paused')
      expect((await fixture.request('POST', '/shop/rotate', {})).body.state.status).toBe('active')
    }
    expect(await receiver.waitForRequests(PATH, 1)).toMatchObject([
      { body: 'while paused', headers: { authorization: `Bearer ${TOKEN}` } },
    ])
  },
)
