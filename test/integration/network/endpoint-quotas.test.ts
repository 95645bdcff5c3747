import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import { runCli } from '../../support/clients/run-cli.ts'

const USERS = ['ann', 'bob', 'eve', 'joe', 'kim', 'lee']
const JAAS = `x required ${USERS.map((user) => `user_${user}="${user}"`).join(' ')};`
const MIB = 1024 * 1024

let broker: MemoryBroker
const sockets: Socket[] = []
beforeAll(async () => {
  broker = await MemoryBroker.start(
    {
      'http.listener': '127.0.0.1:0',
      'resp.listener': '127.0.0.1:0',
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT,RESP:SASL_PLAINTEXT',
      'listener.name.http.plain.sasl.jaas.config': JAAS,
      'listener.name.resp.plain.sasl.jaas.config': JAAS,
      'http.max.waiting.requests.per.user': '1',
      'endpoint.request.memory.max.bytes': String(4 * MIB),
    },
    { services: [jobService.clone(), lockService.clone()] },
  )
  await broker.createTopic(await broker.connect(), 'logs')
})
afterAll(async () => {
  for (const socket of sockets) socket.destroy()
  await broker.stop()
})

function basic(user: string): string {
  return `Basic ${btoa(`${user}:${user}`)}`
}

function send(
  user: string,
  path: string,
  body?: object,
  signal: AbortSignal | null = null,
): Promise<Response> {
  const headers = { authorization: basic(user), 'content-type': 'application/json' }
  const init = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }
  return fetch(`${broker.httpUrl}${path}`, { headers, signal, ...init })
}

function open(port: number): Socket {
  const socket = connect(port, '127.0.0.1').on('error', () => {})
  sockets.push(socket)
  return socket
}

async function metrics(): Promise<string> {
  return await (await send('lee', '/metrics')).text()
}

const RECORDS = '/v1/topics/logs/records'

test('byte rate quotas apply to each HTTP user, and not to the client that serves them all', async () => {
  await runCli(broker.port, 'quota set producer_byte_rate=10 consumer_byte_rate=10 --default user')
  const record = { value: 'x'.repeat(10_000) }
  expect((await send('ann', RECORDS, record)).status).toBe(200)
  const throttled = await send('ann', RECORDS, record)
  expect(Number(throttled.headers.get('retry-after'))).toBeGreaterThan(900)
  expect(await throttled.json()).toMatchObject({ status: 429, limit: 'producer_byte_rate' })
  expect((await send('bob', RECORDS, record)).status).toBe(200)
  expect(await (await send('ann', RECORDS)).json()).toMatchObject({ records: [record, record] })
  expect(await (await send('ann', RECORDS)).json()).toMatchObject({
    status: 429,
    limit: 'consumer_byte_rate',
  })
  expect(await metrics()).toMatch(
    /^millrace_quota_throttles_total\{quota="producer_byte_rate",user="ann".* 1$/m,
  )
  await runCli(broker.port, 'quota set producer_byte_rate=none consumer_byte_rate=none --default user')
})

test('request_percentage throttles a Redis user', async () => {
  await runCli(broker.port, 'quota set request_percentage=0.001 --name user=joe')
  open(broker.broker.resp!.port)
    .resume()
    .write(`AUTH joe joe\r\n${'PING\r\n'.repeat(20_000)}`)
  await expect
    .poll(metrics, { timeout: 30_000 })
    .toMatch(/throttles_total\{quota="request_percentage",user="joe"/)
})

test("one user's streams do not use up those of another", async () => {
  const abort = new AbortController()
  const watch = (user: string) => send(user, `${RECORDS}/watch`, undefined, abort.signal)
  const first = await watch('eve')
  const limit = 'http.max.waiting.requests.per.user'
  expect(await (await watch('eve')).json()).toMatchObject({ status: 503, limit })
  expect([first.status, (await watch('bob')).status]).toEqual([200, 200])
  expect(await metrics()).toContain(`millrace_endpoint_rejections_total{listener="http",limit="${limit}"} 1`)
  abort.abort()
})

test("a user's streams leave its slots for locks and workers free, and warn in the cluster's health", async () => {
  const abort = new AbortController()
  expect((await send('lee', `${RECORDS}/watch`, undefined, abort.signal)).status).toBe(200)
  const headers = { authorization: basic('lee'), 'content-type': 'application/json' }
  const put = (path: string, body: string) => fetch(broker.httpUrl + path, { method: 'PUT', headers, body })
  await put('/v1/queues/mails', '{}')
  expect((await put('/v1/locks/free', '{"wait_ms":1000}')).status).toBe(200)
  expect((await send('lee', '/v1/queues/mails/take', { wait_ms: 1 })).status).toBe(200)
  expect((await runCli(broker.port, 'cluster health')).out).toMatch(
    /waiting topic requests of a user: 100% of the limit is in use.*Raise http\.max\.waiting\.requests\.per\.user\./s,
  )
  expect(await metrics()).toContain(
    'millrace_capacity_usage_ratio{capacity="waiting topic requests of a user",setting="http.max.waiting.requests.per.user"} 1',
  )
  abort.abort()
})

test("unfinished uploads use up only their own user's request memory, until they are closed", async () => {
  const head = `POST ${RECORDS} HTTP/1.1\r\nhost: localhost\r\nauthorization: ${basic('kim')}\r\n`
  const uploads = [1, 2, 3].map(() => open(broker.broker.http!.port))
  for (const socket of uploads)
    socket.write(`${head}content-type: application/json\r\ncontent-length: 900000\r\n\r\n{`)
  const response = await Promise.race(uploads.map((socket) => once(socket, 'data')))
  expect(String(response)).toMatch(/^HTTP\/1.1 503 .*endpoint\.request\.memory\.max\.bytes/s)
  const large = { value: 'x'.repeat(900_000) }
  expect((await send('bob', RECORDS, large)).status).toBe(200)
  for (const socket of uploads) socket.destroy()
  await expect.poll(async () => (await send('kim', RECORDS, large)).status, { timeout: 30_000 }).toBe(200)
})

test('a chunked body is served, and counts as request memory while it arrives', async () => {
  const head = `POST ${RECORDS} HTTP/1.1\r\nhost: localhost\r\nauthorization: ${basic('eve')}\r\n`
  const upload = (chunks: string): Socket => {
    const socket = open(broker.broker.http!.port)
    socket.write(`${head}content-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n${chunks}`)
    return socket
  }
  expect(String(await once(upload('d\r\n{"value":"x"}\r\n0\r\n\r\n'), 'data'))).toMatch(/^HTTP\/1.1 200 /)
  const unfinished = [1, 2, 3].map(() => upload(`fffff\r\n${' '.repeat(900_000)}`).resume())
  await Promise.race(unfinished.map((socket) => new Promise((resolve) => socket.once('close', resolve))))
  for (const socket of unfinished) socket.destroy()
  await expect.poll(usedBytes, { timeout: 15_000 }).toBeLessThan(50_000)
})

const usedBytes = async () =>
  Number(/^millrace_endpoint_request_memory_bytes\{listener="http"\} (\d+)/m.exec(await metrics())![1])

test('a body in tiny chunks takes only the memory of its bytes', async () => {
  const head = `POST ${RECORDS} HTTP/1.1\r\nhost: localhost\r\nauthorization: ${basic('bob')}\r\n`
  const socket = open(broker.broker.http!.port)
  socket.write(`${head}content-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n`)
  // With a buffer for each chunk, these 50 KB would take 10 MB of heap.
  socket.write('1\r\n \r\n'.repeat(50_000))
  await expect.poll(usedBytes, { timeout: 15_000 }).toBeGreaterThan(50_000)
  expect(await usedBytes()).toBeLessThan(500_000)
  socket.write('0\r\n\r\n')
  expect(String(await once(socket, 'data'))).toContain('not valid JSON')
})

test('the page of a stream counts as request memory until the client has read it', async () => {
  const client = await broker.connect()
  await broker.createTopic(client, 'large')
  // As JSON, the record exceeds the kernel's socket buffers.
  await produce(client, 'large', batchOf(['x'.repeat(8_000_000)], { compression: 'gzip' }))
  const socket = open(broker.broker.http!.port).pause()
  socket.write(
    `GET /v1/topics/large/records/watch?cursor=earliest HTTP/1.1\r\nhost: localhost\r\nauthorization: ${basic('ann')}\r\n\r\n`,
  )
  await expect.poll(usedBytes, { timeout: 10_000 }).toBeGreaterThan(8_000_000)
  socket.resume()
  await expect.poll(usedBytes, { timeout: 10_000 }).toBeLessThan(4 * MIB)
})
