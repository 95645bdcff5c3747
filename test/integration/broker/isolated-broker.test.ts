import { afterEach, expect, test } from 'vitest'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { ISOLATION_MS } from '../../../src/model/broker/isolation.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'

const SETTINGS = {
  'http.listener': '127.0.0.1:0',
  'resp.listener': '127.0.0.1:0',
  'service.partitions': 'rate-limiter:1',
}
/** A controller first notices that it has no quorum. */
const DETECTION_MS_MAX = ISOLATION_MS + 3_000

let cluster: NetworkedCluster

afterEach(() => cluster.stop(...cluster.running.keys()))

async function http(id: number, line: string, json?: object) {
  const [method, path] = line.split(' ') as [string, string]
  const content = json && { body: JSON.stringify(json), headers: { 'content-type': 'application/json' } }
  const url = cluster.running.get(id)!.broker.httpUrl + path
  // Only changes and checks can wait for a timer.
  const sent = fetch(url, { method, ...content })
  const response = await (json ? cluster.done(sent) : sent)
  return {
    status: response.status,
    connection: response.headers.get('connection'),
    text: await response.text(),
  }
}

const probes = (id: number) =>
  Promise.all(
    ['live', 'ready', 'caught-up'].map(async (name) => (await http(id, `GET /health/${name}`)).status),
  )
const untilReady = (id: number) => cluster.eventually(async () => `${await probes(id)}` === '200,200,200')
const check = (id: number) => http(id, 'POST /v1/limit-checks', { name: 'logins', key: 'ann' })
const redis = (id: number) =>
  RespSocket.open('127.0.0.1', cluster.running.get(id)!.broker.broker.resp!.port, 120_000)

test.each([
  ['controller', 1],
  ['follower', 3],
])('an isolated %s sends its clients away until it reconnects', async (_, id) => {
  cluster = new NetworkedCluster(rateLimiterService, keyspaceService)
  await cluster.form('---', [1, 2, 3], SETTINGS)
  await cluster.createAndWrite(1, 'single', 3, 1)
  const leaders: number[] = []
  for (const index of [0, 1, 2]) leaders.push(await cluster.write(id, 'single', index))
  await cluster.eventually(
    async () => (await http(2, 'PUT /v1/limits/logins', { limit: 1, window: '1d' })).status < 300,
  )
  await cluster.eventually(async () => (await check(id)).status === 429)
  const [idle, subscriber, blocked] = await Promise.all([redis(id), redis(id), redis(id)])
  await cluster.eventually(async () => (await idle.call('SET', 'a', '1')).raw === '+OK\r\n')
  await cluster.done(subscriber.call('SUBSCRIBE', 'news'))
  blocked.send([['BLPOP', 'tasks', '0']])
  await untilReady(id)
  await cluster.pass(2_000)

  const others = [1, 2, 3].filter((other) => other !== id)
  const paths = others.flatMap((other) => [
    [`h${id}`, `h${other}`] as const,
    [`h${other}`, `h${id}`] as const,
  ])
  for (const path of paths) cluster.network.block(...path)
  await cluster.pass(2_000)
  expect(await probes(id)).toEqual([200, 200, 200])
  await cluster.pass(DETECTION_MS_MAX - 2_000)
  expect([await probes(id), await probes(2)]).toEqual([
    [200, 503, 503],
    [200, 200, 200],
  ])
  expect((await http(id, 'GET /metrics')).text).toContain('\nmillrace_ready 0')
  expect(await cluster.write(id, 'single', leaders.indexOf(id))).toBe(id)

  const rejected = await check(id)
  expect(rejected).toMatchObject({ status: 503, connection: 'close' })
  expect(JSON.parse(rejected.text)).toMatchObject({ results: [{ allowed: true }] })
  for (const client of [subscriber, blocked])
    await expect(cluster.done(client.read(2))).rejects.toThrow('closed')
  expect((await idle.call('PING')).raw).toBe('+PONG\r\n')
  for (const command of ['GET a', 'LIMIT.CHECK logins ann']) {
    const client = await redis(id)
    expect((await cluster.done(client.call(...command.split(' ')))).raw).toMatch(/^-/)
    await expect(client.call('PING')).rejects.toThrow('closed')
  }

  for (const path of paths) cluster.network.unblock(...path)
  await untilReady(id)
  await cluster.eventually(async () => (await check(id)).status === 429)
  expect((await check(id)).connection).toBe('keep-alive')
  idle.close()
})

test('an isolated broker does not wait to lead the partitions that its stale metadata assigns to it', async () => {
  cluster = new NetworkedCluster(rateLimiterService)
  await cluster.form('---', [1, 2, 3], SETTINGS)
  await cluster.eventually(
    async () => (await http(2, 'PUT /v1/limits/logins', { limit: 1, window: '1d' })).status < 300,
  )
  await cluster.pass(2_000)
  const [id] = JSON.parse((await http(2, 'GET /v1/routing')).text).services['rate-limiter'] as [number]
  for (const other of [1, 2, 3].filter((one) => one !== id)) {
    cluster.network.block(`h${id}`, `h${other}`)
    cluster.network.block(`h${other}`, `h${id}`)
  }
  await cluster.pass(DETECTION_MS_MAX)
  // The clock stands still, so a request that waits gets no response.
  expect((await http(id, 'GET /v1/limits/logins')).status).toBe(503)
})
