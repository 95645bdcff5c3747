import { createServer } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import {
  FakeBroker,
  type FakeHandlers,
  HANG_UP,
  NO_RESPONSE,
} from '../../../test/support/fakes/fake-broker.ts'
import { advanceUntilSettled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { defaultSaslAuthenticateResponse } from '../../protocol/generated/connection.ts'
import { defaultHeartbeatRequest, defaultHeartbeatResponse } from '../../protocol/generated/groups.ts'
import { defaultMetadataRequest, defaultMetadataResponse } from '../../protocol/generated/metadata.ts'
import { ConnectionError, InvalidResponseError, TimeoutError, UnsupportedError } from '../client-error.ts'
import { type Connection, Connection as PlainConnection } from './connection.ts'
import { openNegotiated } from './version-negotiation.ts'

const environment = new ManualEnvironment()

async function brokerWith(handlers: FakeHandlers): Promise<FakeBroker> {
  const broker = await FakeBroker.listen(handlers)
  onTestFinished(() => broker.close())
  return broker
}

function options(address: { host: string; port: number }) {
  return { address, clientId: 'test', environment, connectTimeoutMs: 1_000, requestTimeoutMs: 500 }
}

async function connectTo(broker: FakeBroker): Promise<Connection> {
  const connection = await openNegotiated(options(broker.address))
  onTestFinished(() => connection.close())
  return connection
}

const metadata = (clusterId: string) => ({ ...defaultMetadataResponse(), clusterId })

describe('responses', () => {
  it('arrive intact at any size, using the buffer pool of their request', async () => {
    const sizes = [5, 3_000_000, 70_000, 20_000, 1]
    const broker = await brokerWith({
      SaslAuthenticate: ({ authBytes }) => ({
        ...defaultSaslAuthenticateResponse(),
        authBytes: Buffer.alloc(sizes[authBytes[0]!]!, authBytes[0]),
      }),
    })
    const connection = await connectTo(broker)
    const largest = sizes.map(() => 0)
    const responses = sizes.map((_, index) => {
      const take = (bytesMin: number) => {
        largest[index] = Math.max(largest[index]!, bytesMin)
        return Buffer.allocUnsafeSlow(bytesMin)
      }
      const body = { authBytes: Buffer.from([index]) }
      return connection.request('SaslAuthenticate', body, {
        bufferPool: { acquire: take, release: () => {} },
      })
    })
    for (const [index, { authBytes }] of (await Promise.all(responses)).entries()) {
      expect(authBytes.equals(Buffer.alloc(sizes[index]!, index))).toBe(true)
      expect(largest[index]).toBeGreaterThanOrEqual(sizes[index]!)
    }
  })
})

describe('version negotiation', () => {
  it('uses the highest version that both sides support', async () => {
    const broker = await brokerWith({ Metadata: () => metadata('c') })
    broker.versions = { Metadata: [0, 7] }
    const connection = await connectTo(broker)
    await connection.request('Metadata', { ...defaultMetadataRequest(), topics: [] })
    expect(broker.received.map(({ api, version }) => [api, version])).toEqual([
      ['ApiVersions', 4],
      ['Metadata', 7],
    ])
    expect(connection.versionOf('Metadata', 5)).toBe(5)
  })

  it('reports both version ranges if they do not overlap', async () => {
    const broker = await brokerWith({ Metadata: () => metadata('c') })
    broker.versions = { Metadata: [90, 95] }
    const connection = await connectTo(broker)
    expect(() => connection.versionOf('Metadata')).toThrow(
      new UnsupportedError(
        'the broker supports Metadata versions 90 to 95, but this client supports 0 to 13',
      ),
    )
    expect(() => connection.versionOf('Fetch')).toThrow('the broker does not support the Fetch API')
    expect(connection.supports('Metadata')).toBe(false)
  })

  it('A2: parses a version 0 UNSUPPORTED_VERSION response and retries with a supported version', async () => {
    const broker = await brokerWith({ Metadata: () => metadata('c') })
    broker.handlers.ApiVersions = (_, { version, correlationId }) =>
      version > 2
        ? { raw: Buffer.from([...int32(correlationId), 0, 35, ...int32(1), 0, 18, 0, 0, 0, 2]) }
        : broker.apiVersions()
    const connection = await connectTo(broker)
    expect(broker.received.map(({ version, connection: index }) => [version, index])).toEqual([
      [4, 0],
      [2, 0],
    ])
    expect(connection.supports('Metadata')).toBe(true)
  })

  it('retries with version 0 on a new connection if the broker disconnects', async () => {
    const broker = await brokerWith({ Metadata: () => metadata('c') })
    broker.handlers.ApiVersions = (_, { version }) => (version > 0 ? HANG_UP : broker.apiVersions())
    await connectTo(broker)
    expect(broker.received.map(({ version, connection }) => [version, connection])).toEqual([
      [4, 0],
      [0, 1],
    ])
  })

  it.each([
    ['HTTP/1.1 400 Bad Request\r\n\r\n', 'is an HTTP port'],
    [
      'SSH-2.0-OpenSSH_10.0\r\n',
      'does not appear to be a Kafka listener: it sent an invalid frame size of 1397966893 bytes',
    ],
    ['\x15\x03\x03\x00\x02\x02\x28', 'the listener requires TLS, but this client connected without TLS'],
  ])('rejects a server that does not use the Kafka protocol: %j', async (greeting, message) => {
    const server = createServer((socket) => socket.end(greeting))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    onTestFinished(() => void server.close())
    const { port } = server.address() as { port: number }
    await expect(openNegotiated(options({ host: '127.0.0.1', port }))).rejects.toThrow(
      new RegExp(`^127.0.0.1:${port}:? ${message}`),
    )
  })
})

describe('requests', () => {
  it('B1: are pipelined and receive their responses in order', async () => {
    let release = (): void => {}
    const gate = new Promise<void>((resolve) => {
      release = resolve
    })
    let count = 0
    const broker = await brokerWith({
      Metadata: async () => {
        const clusterId = `${count++}`
        if (clusterId === '0') await gate
        return metadata(clusterId)
      },
    })
    const connection = await connectTo(broker)
    const responses = [1, 2, 3].map(() => connection.request('Metadata', defaultMetadataRequest()))
    await until(() => broker.requestsOf('Metadata').length === 1)
    expect(connection.pendingCount).toBe(3)
    release()
    expect((await Promise.all(responses)).map(({ clusterId }) => clusterId)).toEqual(['0', '1', '2'])
  })

  it('all fail when an earlier request on the connection times out', async () => {
    const broker = await brokerWith({
      Metadata: () => NO_RESPONSE,
      Heartbeat: () => defaultHeartbeatResponse(),
    })
    const connection = await connectTo(broker)
    const late = connection.request('Metadata', defaultMetadataRequest(), { timeoutMs: 100 })
    const next = connection.request('Heartbeat', defaultHeartbeatRequest())
    const both = Promise.allSettled([late, next])
    environment.advance(99)
    expect(connection.closeError).toBeNull()
    environment.advance(1)
    for (const result of await both)
      expect(result).toMatchObject({
        status: 'rejected',
        reason: {
          name: 'TimeoutError',
          message: expect.stringMatching(/: no response to Metadata within 100 ms$/),
        },
      })
    await expect(connection.request('Heartbeat', defaultHeartbeatRequest())).rejects.toMatchObject({
      sent: false,
    })
  })

  it('fail as possibly applied if the broker disconnects', async () => {
    const broker = await brokerWith({ Metadata: () => HANG_UP })
    const connection = await connectTo(broker)
    let closed = 0
    connection.onClose(() => closed++)
    const error = await connection
      .request('Metadata', defaultMetadataRequest())
      .catch((reason: unknown) => reason)
    expect(error).toBeInstanceOf(ConnectionError)
    expect(error).toMatchObject({ sent: true, retriable: true })
    expect(closed).toBe(1)
  })

  it('fail on a correlation ID mismatch', async () => {
    const broker = await brokerWith({ Metadata: () => ({ raw: Buffer.from([0, 0, 0, 99, 0]) }) })
    const connection = await connectTo(broker)
    await expect(connection.request('Metadata', defaultMetadataRequest())).rejects.toThrow(
      new InvalidResponseError(
        "the broker's response to Metadata is malformed: got correlation id 99, expected 2",
      ),
    )
    expect(connection.closeError).toBeInstanceOf(InvalidResponseError)
  })

  it('fail on a truncated response', async () => {
    const broker = await brokerWith({
      Metadata: (_, { correlationId }) => ({ raw: Buffer.from(int32(correlationId)) }),
    })
    const connection = await connectTo(broker)
    await expect(connection.request('Metadata', defaultMetadataRequest())).rejects.toBeInstanceOf(
      InvalidResponseError,
    )
  })

  it('are rejected before sending if the negotiated version cannot encode them', async () => {
    const broker = await brokerWith({ Metadata: () => metadata('c') })
    broker.versions = { Metadata: [0, 0] }
    const connection = await connectTo(broker)
    await expect(
      connection.request('Metadata', { ...defaultMetadataRequest(), topics: null }),
    ).rejects.toBeInstanceOf(UnsupportedError)
    expect(connection.closeError).toBeNull()
  })
})

describe('connecting', () => {
  it('reports a refused connection', async () => {
    const broker = await FakeBroker.listen()
    const { address } = broker
    await broker.close()
    await expect(openNegotiated(options(address))).rejects.toThrow(
      `127.0.0.1:${address.port}: connection refused`,
    )
  })

  it('times out if the broker accepts the connection but never responds', async () => {
    const broker = await brokerWith({ ApiVersions: () => NO_RESPONSE })
    const opening = openNegotiated(options(broker.address))
    await expect(advanceUntilSettled(environment, opening)).rejects.toBeInstanceOf(TimeoutError)
  })

  it('keeps the connection usable after a request that expects no response', async () => {
    const broker = await brokerWith({ Metadata: () => metadata('c'), Heartbeat: () => NO_RESPONSE })
    const connection = await PlainConnection.open(options(broker.address))
    onTestFinished(() => connection.close())
    connection.setVersions(
      new Map([
        [12, { min: 0, max: 4 }],
        [3, { min: 0, max: 13 }],
      ]),
    )
    await connection.sendOneWay('Heartbeat', defaultHeartbeatRequest())
    expect(await connection.request('Metadata', defaultMetadataRequest())).toMatchObject({ clusterId: 'c' })
    expect(broker.received.map(({ api }) => api)).toEqual(['Heartbeat', 'Metadata'])
  })
})

function int32(value: number): number[] {
  return [value >>> 24, (value >>> 16) & 255, (value >>> 8) & 255, value & 255]
}
