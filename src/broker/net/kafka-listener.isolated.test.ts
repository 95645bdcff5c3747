import { once } from 'node:events'
import { connect } from 'node:net'
import { describe, expect, test } from 'vitest'
import type { NetFixture, NetFixtureOptions } from '../../../test/support/fixtures/net-fixture.ts'
import {
  HEARTBEAT_RESPONSE,
  heartbeatFrame,
  startNetFixture,
} from '../../../test/support/fixtures/net-fixture.ts'
import { deferred, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { AcceptRateLimiter } from './accept-rate-limiter.ts'
import { ClientConnectionInfo } from './client-connection-info.ts'
import { detectForeignProtocol } from './detect-foreign-protocol.ts'
import { FileRegionSender } from './file-region-sender.ts'
import type { ConnectionInfo } from './handler.ts'
import { loadSendfileSyscalls } from './sendfile-syscalls.ts'

function createFixture(
  options: NetFixtureOptions = {},
  Heartbeat = () => HEARTBEAT_RESPONSE,
): Promise<NetFixture> {
  return startNetFixture({ Heartbeat }, options)
}

describe('A9: non-Kafka input', () => {
  test.each([
    ['HTTP', Buffer.from('GET / HTTP/1.1\r\nHost: kafka\r\n\r\n'), 'HTTP on the Kafka port'],
    ['HTTP with a body', Buffer.from('POST /topics HTTP/1.1\r\n\r\n{}'), 'HTTP on the Kafka port'],
    ['TLS', Buffer.from('16030100f1010000ed0303', 'hex'), 'TLS on the Kafka port'],
    ['SSH', Buffer.from('SSH-2.0-OpenSSH_9.6\r\n'), 'SSH on the Kafka port'],
    ['Redis', Buffer.from('*1\r\n$4\r\nPING\r\n'), 'Redis on the Kafka port'],
    ['a negative size', Buffer.from('ffffffff00', 'hex'), 'invalid request size'],
    ['a size above the limit', Buffer.from('06400001', 'hex'), 'invalid request size'],
    ['a size above the whole request budget', Buffer.from('03fffffd', 'hex'), 'invalid request size'],
  ])('closes the connection and logs the reason for %s', async (_name, bytes, line) => {
    const fixture = await createFixture()
    const client = await fixture.connect()
    client.write(bytes)
    await client.closed
    expect(fixture.lines.at(-1)).toContain(line)
    expect(fixture.listener.connectionCount).toBe(0)
    expect(fixture.budget.usedBytes).toBe(0)
  })

  test('does not mistake a valid request size for another protocol', () => {
    for (const size of [0, 1, 100, 65_536, 100 * 1024 * 1024]) expect(detectForeignProtocol(size)).toBe(null)
    expect(detectForeignProtocol(1213486160)).toBe('HTTP')
  })

  test('rate-limits log lines about invalid input', async () => {
    const environment = new ManualEnvironment()
    const fixture = await createFixture({ environment })
    const sendHttpRequest = async () => {
      const client = await fixture.connect()
      client.write(Buffer.from('GET / HTTP/1.0\r\n\r\n'))
      await client.closed
    }
    for (let count = 0; count < 50; count++) await sendHttpRequest()
    expect(fixture.lines.length).toBe(20)
    environment.advance(10_000)
    await sendHttpRequest()
    expect(fixture.lines.length).toBe(21)
    expect(fixture.lines.at(-1)).toContain('suppressed=30')
    await sendHttpRequest()
    expect(fixture.lines.at(-1)).not.toContain('suppressed')
  })
})

describe('limits', () => {
  test('max.connections rejects connections until one closes', async () => {
    const fixture = await createFixture({ connectionsMax: 2 })
    const [first] = [await fixture.connect(), await fixture.connect()]
    await until(() => fixture.listener.connectionCount === 2)
    await (await fixture.connect()).closed
    expect(fixture.listener.rejectedCount).toBe(1)
    expect(fixture.lines.at(-1)).toContain('max.connections reached')
    first!.socket.destroy()
    await until(() => fixture.listener.connectionCount === 1)
    const next = await fixture.connect()
    next.write(heartbeatFrame(5))
    expect(await next.nextId()).toBe(5)
  })

  test('connections never use reserved file descriptors; exhaustion and recovery are logged once', async () => {
    const descriptors = new DescriptorBudget(8, { log: 4, connection: 1, other: 1 })
    const fixture = await createFixture({ descriptors })
    const clients = [await fixture.connect(), await fixture.connect(), await fixture.connect()]
    await until(() => fixture.listener.connectionCount === 3)
    for (let count = 0; count < 3; count++) await (await fixture.connect()).closed
    expect(fixture.listener.traffic.rejected.get('out of file descriptors')).toBe(3)
    expect(fixture.lines.filter((line) => line.includes('out of file descriptors'))).toHaveLength(1)
    expect([descriptors.available('log'), descriptors.available('other')]).toEqual([4, 1])
    clients[0]!.socket.destroy()
    await until(() => fixture.listener.connectionCount === 2)
    expect(fixture.lines.at(-1)).toMatch(/file descriptors are available again.*rejected=3/)
    const next = await fixture.connect()
    next.write(heartbeatFrame(5))
    expect(await next.nextId()).toBe(5)
    await fixture.listener.close(0)
    expect(descriptors.used('connection')).toBe(0)
  })

  test('closing the listener releases the file descriptors of queued connections', async () => {
    const environment = new ManualEnvironment()
    const descriptors = new DescriptorBudget(8, { log: 4, connection: 1, other: 1 })
    const acceptRate = new AcceptRateLimiter(environment, () => 1)
    const fixture = await createFixture({ environment, acceptRate, descriptors })
    await Promise.all([fixture.connect(), fixture.connect()])
    await until(() => acceptRate.waitingCount === 1)
    expect(descriptors.used('connection')).toBe(2)
    const closed = fixture.listener.close(0)
    environment.advance(0)
    await closed
    expect(descriptors.used('connection')).toBe(0)
  })

  test('max.connections.per.ip applies to each address separately', async () => {
    const fixture = await createFixture({ connectionsPerHostMax: () => 1, host: '127.0.0.1' })
    const first = await fixture.connect()
    await until(() => fixture.listener.connectionCount === 1)
    await (await fixture.connect()).closed
    expect(fixture.lines.at(-1)).toContain('max.connections.per.ip reached')
    const otherHost = connect({ port: fixture.listener.port, host: '127.0.0.1', localAddress: '127.0.0.2' })
    await once(otherHost, 'connect')
    await until(() => fixture.listener.connectionCount === 2)
    otherHost.destroy()
    first.socket.destroy()
    await until(() => fixture.listener.connectionCount === 0)
    const reconnected = await fixture.connect()
    reconnected.write(heartbeatFrame(6))
    expect(await reconnected.nextId()).toBe(6)
  })
})

describe('new connections', () => {
  test('closes, logs and counts only connections that never send data', async () => {
    const environment = new ManualEnvironment()
    const fixture = await createFixture({ environment, firstByteTimeoutMs: 5000 })
    const silent = await fixture.connect()
    const active = await fixture.connect()
    await until(() => fixture.listener.connectionCount === 2)
    active.write(heartbeatFrame(1))
    await active.next()
    environment.advance(4999)
    await nextTurn()
    expect(fixture.listener.connectionCount).toBe(2)
    environment.advance(2001)
    await silent.closed
    expect(fixture.lines.at(-1)).toContain('client sent no data')
    expect(fixture.listener.firstByteTimeoutCount).toBe(1)
    active.write(heartbeatFrame(2))
    expect(await active.nextId()).toBe(2)
  })

  test('max.connection.creation.rate queues excess connections and serves them later', async () => {
    const environment = new ManualEnvironment()
    const fixture = await createFixture({
      environment,
      acceptRate: new AcceptRateLimiter(environment, () => 2),
    })
    const clients = [
      await fixture.connect(),
      await fixture.connect(),
      await fixture.connect(),
      await fixture.connect(),
    ]
    for (const client of clients) client.write(heartbeatFrame(7))
    await until(() => fixture.listener.connectionCount === 2)
    await Promise.all([clients[0]!.next(), clients[1]!.next()])
    await nextTurn()
    expect(clients[2]!.frameCount).toBe(0)
    environment.advance(500)
    expect(await clients[2]!.nextId()).toBe(7)
    expect(clients[3]!.frameCount).toBe(0)
    environment.advance(500)
    expect(await clients[3]!.nextId()).toBe(7)
  })

  test('a queued connection counts towards max.connections and closes with the listener', async () => {
    const environment = new ManualEnvironment()
    const acceptRate = new AcceptRateLimiter(environment, () => 1)
    const fixture = await createFixture({ environment, acceptRate, connectionsMax: 2 })
    const [, waiting] = [await fixture.connect(), await fixture.connect()]
    await until(() => acceptRate.waitingCount === 1)
    await (await fixture.connect()).closed
    expect(fixture.lines.at(-1)).toContain('max.connections reached')
    const closed = fixture.listener.close(0)
    environment.advance(0)
    await Promise.all([closed, waiting.closed])
    expect(acceptRate.waitingCount).toBe(0)
  })

  test('max.connections.per.ip.overrides sets the limit of one address', async () => {
    const fixture = await createFixture({ connectionsPerHostMax: (host) => (host === '127.0.0.2' ? 0 : 5) })
    await fixture.connect()
    const otherHost = connect({ port: fixture.listener.port, host: '127.0.0.1', localAddress: '127.0.0.2' })
    await once(otherHost.resume(), 'close')
    expect(fixture.lines.at(-1)).toContain('max.connections.per.ip reached')
    expect(fixture.listener.connectionCount).toBe(1)
  })
})

describe('closing', () => {
  test('finishes in-flight requests, closes idle connections and starts no new requests', async () => {
    const response = deferred<typeof HEARTBEAT_RESPONSE>()
    let handled = 0
    const fixture = await startNetFixture({
      Heartbeat: () => {
        handled++
        return response.promise
      },
    })
    const busy = await fixture.connect()
    const idle = await fixture.connect()
    busy.write(Buffer.concat([heartbeatFrame(1), heartbeatFrame(2)]))
    await until(() => handled === 1 && fixture.listener.connectionCount === 2)
    let done = false
    const closed = fixture.listener.close(1000).then(() => {
      done = true
    })
    await idle.closed
    await nextTurn()
    expect(done).toBe(false)
    response.resolve(HEARTBEAT_RESPONSE)
    expect(await busy.nextId()).toBe(1)
    await closed
    await busy.closed
    expect(handled).toBe(1)
    expect(fixture.budget.usedBytes).toBe(0)
    const late = connect({ port: fixture.listener.port, host: '127.0.0.1' })
    await once(late, 'error')
  })

  test('closes connections with pending requests at the deadline', async () => {
    const environment = new ManualEnvironment()
    const response = deferred<typeof HEARTBEAT_RESPONSE>()
    let handled = 0
    const fixture = await startNetFixture(
      {
        Heartbeat: () => {
          handled++
          return response.promise
        },
      },
      { environment },
    )
    const client = await fixture.connect()
    client.write(heartbeatFrame(1))
    await until(() => handled === 1)
    const closed = fixture.listener.close(1000)
    environment.advance(999)
    await nextTurn()
    expect(fixture.listener.connectionCount).toBe(1)
    environment.advance(1)
    await closed
    await client.closed
    expect(client.frameCount).toBe(0)
    response.resolve(HEARTBEAT_RESPONSE)
    await until(() => fixture.budget.usedBytes === 0)
    expect(environment.pendingTimers).toBe(0)
  })

  test('a second close with an earlier deadline also completes the first', async () => {
    const environment = new ManualEnvironment()
    const response = deferred<typeof HEARTBEAT_RESPONSE>()
    let handled = 0
    const fixture = await startNetFixture(
      {
        Heartbeat: () => {
          handled++
          return response.promise
        },
      },
      { environment },
    )
    const client = await fixture.connect()
    client.write(heartbeatFrame(1))
    await until(() => handled === 1)
    const closed = [fixture.listener.close(30_000), fixture.listener.close(10)]
    environment.advance(10)
    await Promise.all(closed)
    await client.closed
  })

  test('listen fails if the port is in use', async () => {
    const fixture = await createFixture()
    await expect(
      startNetFixture({ Heartbeat: () => HEARTBEAT_RESPONSE }, { port: fixture.listener.port }),
    ).rejects.toMatchObject({
      code: 'EADDRINUSE',
    })
  })
})

test('passes client and connection details to handlers', async () => {
  let seen: ConnectionInfo | null = null
  const fixture = await startNetFixture(
    {
      Heartbeat: (_request, context) => {
        seen = context.connection
        expect([context.apiVersion, context.clientId]).toEqual([4, 'kit'])
        return HEARTBEAT_RESPONSE
      },
    },
    { name: 'INTERNAL' },
  )
  const client = await fixture.connect()
  client.write(heartbeatFrame(1))
  await client.next()
  expect(seen).toMatchObject({
    clientHost: '127.0.0.1',
    clientPort: client.socket.localPort,
    localHost: '127.0.0.1',
    localPort: fixture.listener.port,
    listenerName: 'INTERNAL',
    clientSoftwareName: 'unknown',
    closed: false,
  })
})

test('calls an onClose listener asynchronously if the connection is already closed', async () => {
  const fixture = await createFixture()
  const client = await fixture.connect()
  const info = new ClientConnectionInfo(client.socket, 'PLAINTEXT')
  info.close(() => {})
  let calls = 0
  info.onClose(() => calls++)
  info.onClose(() => calls++)()
  expect(calls).toBe(0)
  await nextTurn()
  expect(calls).toBe(1)
})

test('1,000 idle connections use little memory', async () => {
  const fixture = await createFixture()
  const before = process.memoryUsage()
  const clients = []
  for (let count = 0; count < 1000; count++) clients.push(await fixture.connect())
  await until(() => fixture.listener.connectionCount === 1000)
  const after = process.memoryUsage()
  const usedBytes = after.heapUsed + after.external - before.heapUsed - before.external
  // Both ends of each connection are in this process, so there are 2,000 sockets.
  expect(usedBytes / 2000).toBeLessThan(20 * 1024)
  for (const client of clients) client.socket.destroy()
  await until(() => fixture.listener.connectionCount === 0)
})

test('sets the configured socket send buffer size', async () => {
  const bufferSizes: number[] = []
  const setSendBuffer = (_socketFd: number, byteLength: number): boolean => bufferSizes.push(byteLength) > 0
  const sender = new FileRegionSender({ ...loadSendfileSyscalls()!, setSendBuffer })
  const fixture = await createFixture({ sender, sendBufferBytes: 65_536 })
  await fixture.connect()
  await until(() => fixture.listener.connectionCount === 1)
  expect(bufferSizes).toEqual([65_536])
})
