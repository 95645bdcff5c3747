import { sleep } from '../../support/runtime/wait.ts'
import { checkByGrpc, openGrpc, openSocket, openTls } from './endpoint-clients.ts'
import { basic, type Ports } from './secured-broker.ts'

/**
 * Floods every service as one user, until its input ends. Arguments: ports as JSON, user, connections per
 * load, filter, Lua script.
 */
const ports = JSON.parse(process.argv[2]!) as Ports
const [user, connections, only, script] = process.argv.slice(3) as [string, string, string, string]
const HTTP_DEPTH = 16
const REDIS_DEPTH = 1_000
const SOCKET_MESSAGE_CALLS = 250
const SOCKET_DEPTH = 4
const GRPC_DEPTH = 32
const RECONNECT_MS = 100
const responses: Record<string, number> = {}

function count(load: string, more: number): void {
  responses[load] = (responses[load] ?? 0) + more
}

/**
 * Keeps `depth` requests in flight on one connection. Each response has `mark` once. Reconnects when it is
 * closed.
 */
function pipeline(
  load: string,
  port: number,
  first: string,
  request: Buffer,
  depth: number,
  mark: string,
): void {
  const socket = openTls(port)
  const send = (times: number) =>
    socket.write(times === 1 ? request : Buffer.alloc(request.length * times, request))
  socket.write(first)
  send(depth)
  socket.on('data', (bytes: Buffer) => {
    let found = 0
    for (let at = bytes.indexOf(mark); at >= 0; at = bytes.indexOf(mark, at + 1)) found++
    count(load, found)
    if (found > 0) send(found)
  })
  socket.on('close', () => setTimeout(pipeline, RECONNECT_MS, load, port, first, request, depth, mark))
}

function http(method: string, path: string, body?: unknown, depth = HTTP_DEPTH): (load: string) => void {
  const json = body === undefined ? '' : JSON.stringify(body)
  const head = `host: localhost\r\nauthorization: ${basic(user)}\r\ncontent-type: application/json`
  const request = Buffer.from(
    `${method} ${path} HTTP/1.1\r\n${head}\r\ncontent-length: ${json.length}\r\n\r\n${json}`,
  )
  return (load) => pipeline(load, ports.http, '', request, depth, 'HTTP/1.1 ')
}

/** Keeps `SOCKET_DEPTH` messages of `calls` calls in flight on one WebSocket. Reconnects when it is closed. */
function socket(
  method: string,
  path: string,
  body: unknown,
  calls = SOCKET_MESSAGE_CALLS,
): (load: string) => void {
  const json = JSON.stringify(body)
  return async (load) => {
    for (; ; await sleep(RECONNECT_MS)) {
      const client = idleSockets.pop() ?? (await openSocket(ports.http, user).catch(() => null))
      if (client === null) continue
      const send = async (): Promise<void> => {
        for (;;)
          for (const response of client.repeat(calls, method, path, json))
            count(`${load} ${(await response).status}`, 1)
      }
      for (let index = 0; index < SOCKET_DEPTH; index++) void send()
      await client.closed
    }
  }
}

function redis(command: string, mark: string): (load: string) => void {
  const request = Buffer.from(`${command}\r\n`)
  return (load) => pipeline(load, ports.redis, `AUTH ${user} ${user}\r\n`, request, REDIS_DEPTH, mark)
}

function grpc(load: string): void {
  const session = openGrpc(ports.grpc).on('close', () => setTimeout(grpc, RECONNECT_MS, load))
  const call = async (): Promise<void> => {
    for (; !session.closed && !session.destroyed; count(load, 1)) await checkByGrpc(session, user)
  }
  for (let index = 0; index < GRPC_DEPTH; index++) void call()
}

const checks = Array.from({ length: 1_000 }, (_, index) => ({ name: 'api', key: `k${index}` }))
const schedule = { pattern: '@manually', target: { topic: user, value: 'v' } }
const LOADS: Readonly<Record<string, (load: string) => void>> = {
  'http limit checks': http('POST', `/v1/limit-checks?domain=${user}`, checks[0]),
  'http limit check batches': http('POST', `/v1/limit-checks?domain=${user}`, checks, 2),
  'http counters': http('POST', `/v1/counters/${user}`, { name: 'c' }),
  'http locks': http('PUT', `/v1/locks/${user}`, {}),
  'http schedules': http('PUT', `/v1/schedules/${user}`, schedule),
  'http webhooks': http('GET', '/v1/webhooks'),
  'http produce': http('POST', `/v1/topics/${user}/records`, { value: 'x'.repeat(100_000) }, 2),
  'http consume': http('GET', `/v1/topics/${user}/records`, undefined, 1),
  'socket limit checks': socket('POST', `/v1/limit-checks?domain=${user}`, checks[0]),
  'socket limit check batches': socket('POST', `/v1/limit-checks?domain=${user}`, checks, 4),
  'socket locks': socket('PUT', `/v1/locks/${user}`, {}),
  'socket jobs': socket('POST', `/v1/queues/${user}/jobs`, { payload: 'x'.repeat(100) }),
  'socket job takes': socket('POST', `/v1/queues/${user}/take`, { max_jobs: 10, wait_ms: 1_000 }),
  'redis counters': redis(`COUNTER.INCR ${user}:c`, '\n'),
  'redis keys': redis(`INCR ${user}:k`, '\n'),
  'redis scripts': redis(`EVAL "${script}" 0`, '\n'),
  'http key scans': http('GET', '/v1/keyspace/keys'),
  'redis pings': redis('PING', '\n'),
  'grpc limit checks': grpc,
}

const selected = Object.entries(LOADS).filter(([load]) => load.includes(only))
// A handshake would wait behind the user's other loads for most of the run.
const socketCount = selected.filter(([load]) => load.startsWith('socket')).length * Number(connections)
const idleSockets = await Promise.all(Array.from({ length: socketCount }, () => openSocket(ports.http, user)))
for (const [load, start] of selected) for (let index = 0; index < Number(connections); index++) start(load)
process.stdin.resume().on('end', () => {
  console.log(JSON.stringify(responses))
  process.exit(0)
})
