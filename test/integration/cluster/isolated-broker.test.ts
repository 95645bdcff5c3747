import { once } from 'node:events'
import { connect } from 'node:http2'
import { afterEach, expect, test } from 'vitest'
import { encodeProtobuf } from '../../../src/base/protobuf.ts'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { ISOLATION_MS } from '../../../src/model/broker/isolation.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'
import { RespSocket } from '../../support/clients/resp-socket.ts'

const SETTINGS = {
  'http.listener': '127.0.0.1:0',
  'resp.listener': '127.0.0.1:0',
  'rls.listener': '127.0.0.1:0',
  'service.partitions': 'rate-limiter:1,locks:1',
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
const pathsOf = (id: number) =>
  [1, 2, 3]
    .filter((other) => other !== id)
    .flatMap((other) => [[`h${id}`, `h${other}`] as const, [`h${other}`, `h${id}`] as const])

async function isolate(id: number): Promise<void> {
  for (const path of pathsOf(id)) cluster.network.block(...path)
  await cluster.pass(DETECTION_MS_MAX)
}

const put = (path: string, json: object) =>
  cluster.eventually(async () => (await http(2, `PUT ${path}`, json)).status < 300)

test.each([
  ['controller', 1],
  ['follower', 3],
])('an isolated %s sends its clients away until it reconnects', async (_, id) => {
  cluster = new NetworkedCluster(rateLimiterService, keyspaceService)
  await cluster.form('---', [1, 2, 3], SETTINGS)
  await cluster.createAndWrite(1, 'single', 3, 1)
  const leaders: number[] = []
  for (const index of [0, 1, 2]) leaders.push(await cluster.write(id, 'single', index))
  await put('/v1/limits/logins', { limit: 1, window: '1d' })
  await cluster.eventually(async () => (await check(id)).status === 429)
  const [idle, subscriber, blocked] = await Promise.all([redis(id), redis(id), redis(id)])
  await cluster.eventually(async () => (await idle.call('SET', 'a', '1')).raw === '+OK\r\n')
  await cluster.done(subscriber.call('SUBSCRIBE', 'news'))
  blocked.send([['BLPOP', 'tasks', '0']])
  await untilReady(id)
  await cluster.pass(2_000)

  const paths = pathsOf(id)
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

test('an isolated broker ends its event streams and gRPC connections', async () => {
  cluster = new NetworkedCluster(rateLimiterService)
  await cluster.form('---', [1, 2, 3], SETTINGS)
  await cluster.createAndWrite(3, 'news', 1, 3)
  await put('/v1/limits/logins', { limit: 1, window: '1d' })
  const { httpUrl, broker } = cluster.running.get(3)!.broker
  const stream = await cluster.done(fetch(`${httpUrl}/v1/topics/news/records/watch`))
  const streamed = stream.text().catch(String)
  const session = connect(`http://127.0.0.1:${broker.rls!.port}`).on('error', () => {})
  const closed = new Promise((resolve) => session.once('close', resolve))
  const callGrpc = async () => {
    const entry = encodeProtobuf([
      [1, 'user'],
      [2, 'ann'],
    ])
    const message = encodeProtobuf([
      [1, 'default'],
      [2, encodeProtobuf([[1, entry]])],
    ])
    const call = session.request({
      ':method': 'POST',
      ':path': '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit',
      'content-type': 'application/grpc',
    })
    call.end(Buffer.from([0, 0, 0, 0, message.length, ...message])).resume()
    await cluster.done(once(call, 'response'))
  }
  await callGrpc()

  await isolate(3)
  expect(await streamed).toContain('terminated')
  await callGrpc()
  await cluster.pass(1_000)
  await closed
})

test('an isolated broker lets no request wait for a leader', async () => {
  cluster = new NetworkedCluster(lockService, keyspaceService)
  await cluster.form('---', [1, 2, 3], SETTINGS)
  await put('/v1/locks/report', { ttl_ms: 3_600_000 })
  const subscriber = await redis(3)
  await cluster.eventually(async () => (await subscriber.call('SET', 'a', '1')).raw === '+OK\r\n')
  const acquire = () =>
    fetch(`${cluster.running.get(3)!.broker.httpUrl}/v1/locks/report`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '{"wait_ms":60000}',
    }).then(({ status }) => status)
  const waiting = acquire()
  await cluster.eventually(async () => JSON.parse((await http(2, 'GET /v1/locks/report')).text).waiting === 1)

  await isolate(3)
  const subscribe = () => subscriber.call('SUBSCRIBE', 'news').catch(() => 'closed')
  for (const [send, outcome] of [
    [() => waiting, 503],
    [acquire, 503],
    [subscribe, 'closed'],
  ] as const) {
    const startMs = cluster.environment.monotonicMs()
    expect(await cluster.done<unknown>(send())).toBe(outcome)
    expect(cluster.environment.monotonicMs() - startMs).toBeLessThan(ISOLATION_MS)
  }
})

test('an isolated broker rejects a check that shares its batch with a local one', async () => {
  cluster = new NetworkedCluster(rateLimiterService)
  await cluster.form('---', [1, 2, 3], SETTINGS)
  await put('/v1/limits/logins', { limit: 1, window: '1d' })
  await put('/v1/limits/pages', { limit: 1_000, window: '1d', mode: 'eventual' })
  const names = ['pages', 'logins']
  const checkBoth = () =>
    http(
      3,
      'POST /v1/limit-checks',
      names.map((name) => ({ name, key: 'ann' })),
    )
  await checkBoth()
  await cluster.pass(2_000)
  await checkBoth()

  await isolate(3)
  // The broker decides `eventual` checks again once a sync has failed.
  await checkBoth()
  const { status, text } = await checkBoth()
  expect(status).toBe(503)
  expect(JSON.parse(text).results).toMatchObject([
    { allowed: true, name: 'pages' },
    { allowed: true, error: expect.any(String) },
  ])
  const client = await redis(3)
  client.send(names.map((name) => ['LIMIT.CHECK', name, 'ann']))
  expect((await cluster.done(client.read(2))).map(({ raw }) => raw[0])).toEqual(['*', '-'])
})
