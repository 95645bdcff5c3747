import { afterEach, beforeEach, expect, it } from 'vitest'
import { batchOf, produce } from '../../../test/support/data-requests.ts'
import { WebhookRig } from '../../../test/support/webhook-rig.ts'
import { readWhole, replaceFile } from '../../storage/files/file-system.ts'

const TOKEN = 'receiver-token-77'
const QUERY = 'query-token-88'
const PATH = `/shop?code=${QUERY}`
let rig: WebhookRig

beforeEach(async () => {
  rig = await WebhookRig.start('orders')
})
afterEach(() => rig.stop())

function definition() {
  const headers = { Authorization: `Bearer ${TOKEN}` }
  return { url: rig.receiver.url + PATH, topics: ['orders'], body: 'as_is', headers }
}

async function allBytesOf(path: string): Promise<string> {
  const { fileSystem } = rig.broker
  if (!(await fileSystem.stat(path))!.isDirectory)
    return (await readWhole(fileSystem, path))!.toString('latin1')
  const names = await fileSystem.list(path)
  return (await Promise.all(names.map((name) => allBytesOf(`${path}/${name}`)))).join()
}

it('no file and no later response has a secret, even if the receiver echoes it', async () => {
  rig.receiver.answer = ({ path, headers }) => ({
    status: 400,
    body: `echo ${path} ${headers.authorization}`,
  })
  const given = { ...definition(), retry: { schedule_ms: [] } }
  const put = () => rig.ask('PUT', '/shop', given, { 'idempotency-key': 'once' })
  const { secret, ...created } = (await put()).body
  expect(secret).toMatch(/^whsec_/)
  expect((await put()).body.secret).toBe(secret)
  const rotated = (await rig.ask('POST', '/shop/rotate', {}, { 'idempotency-key': 'twice' })).body.secret!
  await rig.produce('orders', 'rejected')
  const attempts = await rig.attempts('shop', 1)
  expect(attempts).toMatchObject([{ state: 'dead', response: 'echo /shop?code=[redacted] [redacted]' }])
  const responses = [
    await rig.ask('GET', '/shop'),
    await rig.ask('GET', ''),
    await rig.ask('POST', '/shop/test', { event_type: 'test' }),
    await rig.ask('DELETE', '/shop'),
  ]
  await rig.broker.stop()
  const everything = JSON.stringify([created, responses]) + (await allBytesOf('/data'))
  expect(everything).toContain('millrace-encrypted')
  expect([TOKEN, QUERY, secret!, rotated].filter((value) => everything.includes(value))).toEqual([])
})

it('a webhook can be sent back as it was read, but not with another origin', async () => {
  const created = await rig.ask('PUT', '/shop', definition())
  const { body } = await rig.ask('GET', '/shop')
  expect(body.headers).toEqual({ Authorization: '[redacted]' })
  expect((await rig.ask('PUT', '/shop', { ...body, secret: '[redacted]' })).etag).toBe(created.etag)
  expect((await rig.ask('PUT', '/shop', { ...body, url: 'http://127.0.0.1:9/' })).status).toBe(400)
  expect((await rig.ask('PUT', '/copy', { ...body, id: 'copy' })).status).toBe(400)
  expect((await rig.ask('PUT', '/shop', { ...body, concurrency: 2 })).status).toBe(200)
  await rig.produce('orders', 'one')
  expect(await rig.receiver.at(PATH, 1)).toMatchObject([{ headers: { authorization: `Bearer ${TOKEN}` } }])
})

it.each(['the key returns', 'its secrets are set again'])(
  'a webhook without its key pauses and loses nothing until %s',
  async (repair) => {
    const { broker, receiver } = rig
    await rig.ask('PUT', '/shop', definition())
    const key = (await readWhole(broker.fileSystem, '/data/secrets.key'))!
    await broker.fileSystem.unlink('/data/secrets.key')
    await broker.restart()
    await produce(await broker.connect(), 'orders', batchOf(['while paused']))
    const { body } = await rig.ask('GET', '/shop')
    expect(body.state).toMatchObject({ status: 'paused', reason: 'secrets_unavailable' })
    expect((await rig.ask('POST', '/shop/test', { event_type: 'test' })).status).toBe(409)
    expect((await rig.ask('PUT', '/shop', body)).status).toBe(400)
    expect(await (await fetch(`${broker.httpUrl}/metrics`)).text()).toContain(
      'millrace_webhooks{status="paused"} 1',
    )
    expect(receiver.received).toEqual([])
    if (repair === 'the key returns') {
      await replaceFile(broker.fileSystem, '/data', 'secrets.key', key)
      await broker.restart()
    } else {
      expect((await rig.ask('PUT', '/shop', definition())).body.state.status).toBe('paused')
      expect((await rig.ask('POST', '/shop/rotate', {})).body.state.status).toBe('active')
    }
    expect(await receiver.at(PATH, 1)).toMatchObject([
      { body: 'while paused', headers: { authorization: `Bearer ${TOKEN}` } },
    ])
  },
)
