import { once } from 'node:events'
import { connect as connectHttp2, type Settings } from 'node:http2'
import { connect, type Socket } from 'node:net'
import { gzipSync } from 'node:zlib'
import { Client, credentials, Metadata, Server, type ServiceError, status } from '@grpc/grpc-js'
import { afterEach, expect, it, vi } from 'vitest'
import { fakeAccessControl, NO_LISTENER_AUTH } from '../../../test/support/fakes/fake-access-control.ts'
import { liveBytes } from '../../../test/support/runtime/live-bytes.ts'
import { deferred, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { DescriptorBudget } from '../../base/descriptor-budget.ts'
import { ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { Encryption } from '../../base/tls-termination-types.ts'
import type { ListenerAuth, Permission } from '../../model/security/permissions.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import type { UsageAccount } from '../admission/usage-account.ts'
import { RlsListener } from './rls-listener.ts'

const cleanups: (() => unknown)[] = []
afterEach(async () => {
  for (const close of cleanups.splice(0).reverse()) await close()
})

/** Starts a listener with one gRPC method. `client` creates a client with its own connection. */
async function startListener(
  handle: () => Promise<Buffer | string>,
  descriptors?: DescriptorBudget,
  entry: ListenerAuth = NO_LISTENER_AUTH,
  address: { host: string; encryption?: Encryption } = { host: '127.0.0.1' },
) {
  const environment = new ManualEnvironment()
  const needs = (request: Buffer): readonly Permission[] => [
    { operation: 'write', type: 'limit', name: String(request) },
  ]
  const methods = [{ path: '/test.Service/Method', requires: needs, handle }]
  const admission = new AdmissionControl(systemEnvironment)
  const dependencies = { admission, environment, logger: silentLogger, descriptors, security: entry }
  const listener = await RlsListener.open({ ...address, port: 0, methods, ...dependencies })
  cleanups.push(() => listener.close(0))
  const client = () => {
    const grpcClient = new Client(`127.0.0.1:${listener.port}`, credentials.createInsecure(), {
      'grpc.use_local_subchannel_pool': 1,
    })
    cleanups.push(() => grpcClient.close())
    const bytes = (buffer: Buffer) => buffer
    return (message = Buffer.alloc(0), authorization = '') =>
      new Promise<Buffer | ServiceError>((resolve) => {
        const metadata = new Metadata()
        if (authorization !== '') metadata.set('authorization', authorization)
        grpcClient.makeUnaryRequest(methods[0]!.path, bytes, bytes, message, metadata, (error, response) =>
          resolve(error ?? response!),
        )
      })
  }
  return { listener, environment, client, admission }
}

it('returns INTERNAL if the handler throws, and serves the next call', async () => {
  let calls = 0
  const { client } = await startListener(async () => {
    if (++calls === 1) throw new TypeError('not foreseen')
    return Buffer.from('ok')
  })
  const call = client()
  expect(await call()).toMatchObject({
    code: status.INTERNAL,
    details: 'internal error; see the broker log for details',
  })
  expect(await call()).toEqual(Buffer.from('ok'))
})

it('accepts a long header repeated in several descriptors, because an error would bypass the limit', async () => {
  const { client } = await startListener(async () => Buffer.from('ok'))
  expect(await client()(Buffer.alloc(10 * 60 * 1024))).toEqual(Buffer.from('ok'))
})

it('rejects a connection if the file descriptor budget is exhausted', async () => {
  const descriptors = new DescriptorBudget(1, { log: 0, connection: 0, other: 1 })
  const { client } = await startListener(async () => Buffer.from('ok'), descriptors)
  const first = client()
  expect(await first()).toEqual(Buffer.from('ok'))
  expect(await client()()).toMatchObject({ code: status.UNAVAILABLE })
  expect(await first()).toEqual(Buffer.from('ok'))
})

it('aborts a hanging call after the shutdown grace period', async () => {
  const callReceived = deferred<void>()
  const { listener, environment, client } = await startListener(() => {
    callReceived.resolve()
    return new Promise(() => {})
  })
  const response = client()()
  await callReceived.promise
  const closed = listener.close(1_000)
  environment.advance(1_000)
  await closed
  expect(await response).toMatchObject({ code: status.UNAVAILABLE })
})

it('authenticates and authorizes each call if authentication is enabled', async () => {
  const entry = fakeAccessControl(new Set(['ann write limit edge']))
  const { client } = await startListener(async () => Buffer.from('ok'), undefined, entry)
  const call = client()
  const edge = Buffer.from('edge')
  const basic = (userAndPassword: string) => `Basic ${Buffer.from(userAndPassword).toString('base64')}`
  expect(await call(edge, 'Bearer token-ann')).toEqual(Buffer.from('ok'))
  expect(await call(edge, basic('ann:ann'))).toEqual(Buffer.from('ok'))
  for (const wrong of ['', 'Bearer token-eve', basic('ann:eve'), basic('ann')])
    expect(await call(edge, wrong)).toMatchObject({ code: status.UNAUTHENTICATED })
  expect(await call(Buffer.from('shop'), 'Bearer token-ann')).toMatchObject({
    code: status.PERMISSION_DENIED,
    details: "ann does not have the 'write' permission on limit shop",
  })
})

it('a busy client can log in while other clients hold all memory for unauthenticated connections', async () => {
  const base = fakeAccessControl(new Set(['ann write limit edge']))
  const login = deferred<void>()
  const byToken = (token: string) => login.promise.then(() => base.authenticator!.verifyToken(token, ''))
  const entry = { ...base, authenticator: { ...base.authenticator!, verifyToken: byToken } }
  const { client, admission } = await startListener(async () => Buffer.from('ok'), undefined, entry)
  const { memory } = admission.endpoints[0]!.unauthenticated as UsageAccount
  memory.add(memory.capacityBytes)
  const call = client()
  const responses = [1, 2, 3].map(() => call(Buffer.from('edge'), 'Bearer token-ann'))
  await Promise.race(responses)
  login.resolve()
  expect(await Promise.all(responses)).toContainEqual(Buffer.from('ok'))
})

it.each([0, 1, 2, 3, 4, 5])('closes %i event loop turns after a client has disconnected', async (turns) => {
  const { listener } = await startListener(async () => Buffer.from('ok'))
  const socket = connect(listener.port, '127.0.0.1')
  await once(socket, 'data')
  socket.resetAndDestroy()
  for (let turn = 0; turn < turns; turn++) await nextTurn()
  await expect(listener.close(0)).resolves.toBeUndefined()
})

/** Opens an HTTP/2 session on a socket. The result sends bytes as a call, and leaves its stream open. */
function rawClient(socket: Socket, settings: Settings = {}) {
  const session = connectHttp2('http://localhost', { createConnection: () => socket, settings })
  cleanups.push(() => session.on('error', () => {}).destroy())
  return (body: Buffer, headers = {}) => {
    const request = { ':method': 'POST', ':path': '/test.Service/Method', 'content-type': 'application/grpc' }
    const stream = session.request({ ...request, ...headers }).on('error', () => {})
    stream.write(body)
    return stream
  }
}

function framed(message: Buffer, isCompressed = false): Buffer {
  const prefix = Buffer.alloc(5, Number(isCompressed))
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([prefix, message])
}

/** Resolves to the error status of a call, or to OK if a response message follows. */
async function statusOf(stream: NodeJS.EventEmitter): Promise<number> {
  const [headers] = await once(stream, 'response')
  return Number(headers['grpc-status'] ?? status.OK)
}

it.runIf(process.platform === 'linux')(
  'does not use the certificate of another connection from the same address and port',
  async () => {
    const encryption: Encryption = {
      certificateExpiresMs: null,
      clientCertificate: null,
      handshake: (socket, done) => done({ socket, user: socket.localAddress === '127.0.0.2' ? 'ann' : null }),
      close() {},
    }
    const entry = fakeAccessControl(new Set(['ann write limit edge']))
    const address = { host: '0.0.0.0', encryption }
    const { listener } = await startListener(async () => Buffer.from('ok'), undefined, entry, address)
    const request = framed(Buffer.from('edge'))
    const source = { port: listener.port, localAddress: '127.0.0.1' }
    const socket = connect({ ...source, host: '127.0.0.1' })
    const stranger = rawClient(socket)
    expect(await statusOf(stranger(request).end())).toBe(status.UNAUTHENTICATED)
    const ann = rawClient(connect({ ...source, host: '127.0.0.2', localPort: socket.localPort! }))
    expect(await statusOf(ann(request).end())).toBe(status.OK)
    expect(await statusOf(stranger(request).end())).toBe(status.UNAUTHENTICATED)
  },
)

it('does not decompress messages, because one frame can expand beyond any limit', async () => {
  const { listener } = await startListener(async () => Buffer.from('ok'))
  const call = rawClient(connect(listener.port, '127.0.0.1'))
  const headers = { 'grpc-encoding': 'gzip' }
  expect(await statusOf(call(framed(gzipSync('edge'), true), headers).end())).toBe(status.UNIMPLEMENTED)
  expect(await statusOf(call(framed(Buffer.from('edge')), headers).end())).toBe(status.OK)
})

it('charges a call to its user until the client has read the response', async () => {
  const { listener, admission } = await startListener(async () => Buffer.from('ok'))
  const call = rawClient(connect(listener.port, '127.0.0.1'), { initialWindowSize: 0 })
  const stream = call(framed(Buffer.alloc(100_000))).end()
  expect(await statusOf(stream)).toBe(status.OK)
  const { memory } = [...admission.endpoints[0]!.accounts][0] as UsageAccount
  expect(memory.usedBytes).toBeGreaterThan(100_000)
  expect(memory.usedBytes).toBeLessThan(200_000)
  stream.close(8)
  await until(() => memory.usedBytes === 0)
})

it('charges the headers of a call too', async () => {
  const { listener, admission } = await startListener(async () => Buffer.from('ok'))
  const call = rawClient(connect(listener.port, '127.0.0.1'), { initialWindowSize: 0 })
  await statusOf(call(framed(Buffer.alloc(0))).end())
  const { memory } = [...admission.endpoints[0]!.accounts][0] as UsageAccount
  const plainBytes = memory.usedBytes
  await statusOf(call(framed(Buffer.alloc(0)), { ':authority': 'a'.repeat(15_000) }).end())
  expect(memory.usedBytes - 2 * plainBytes).toBeGreaterThan(14_900)
})

it('ends the stream of a rejected call, which holds its message, if the client leaves it open', async () => {
  const { listener } = await startListener(async () => Buffer.from('ok'))
  const message = framed(Buffer.alloc(100))
  const stream = rawClient(connect(listener.port, '127.0.0.1'))(Buffer.concat([message, message])).resume()
  expect(await statusOf(stream)).toBe(status.UNIMPLEMENTED)
  await until(() => stream.closed)
})

function http2Frame(type: number, flags: number, streamId: number, payload: Buffer): Buffer {
  const header = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, streamId])
  header.writeUIntBE(payload.length, 0, 3)
  return Buffer.concat([header, payload])
}

/** Encodes the HEADERS frame of a call, and its first DATA frame. */
function callFrames(streamId: number, data: Buffer, encodedHeaders: number[] = []): Buffer {
  const target = { ':method': 'POST', ':scheme': 'http', ':authority': 'a', ':path': '/test.Service/Method' }
  const literal = (text: string) => [text.length, ...Buffer.from(text)]
  const headers = Object.entries({ ...target, 'content-type': 'application/grpc' })
  const fields = headers.flatMap(([name, value]) => [0, ...literal(name), ...literal(value)])
  const block = Buffer.from([...fields, ...encodedHeaders])
  return Buffer.concat([http2Frame(1, 4, streamId, block), http2Frame(0, 0, streamId, data)])
}

it.each([[10_001], [6_000, 4_001]])(
  'closes a connection whose header block is too large (%#)',
  async (...sizes) => {
    const { listener, admission } = await startListener(async () => Buffer.from('ok'))
    const socket = connect(listener.port, '127.0.0.1')
      .on('error', () => {})
      .resume()
    cleanups.push(() => socket.destroy())
    socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
    socket.write(http2Frame(4, 0, 0, Buffer.alloc(0)))
    const payloads = sizes.map((size) => Buffer.alloc(size, 'n'))
    // The start of a literal header whose name has 16,511 characters.
    payloads[0]!.set([0, 127, 0x80, 0x80, 1])
    for (const [index, payload] of payloads.entries())
      socket.write(http2Frame(index === 0 ? 1 : 9, 0, 1, payload))
    await expect.poll(() => socket.closed, { timeout: 15_000 }).toBe(true)
    expect(admission.endpoints[0]!.rejections.get('gRPC header size')).toBe(1)
  },
)

/** Sends frames, and resolves to the growth of live memory at the time when the listener has read them. */
async function bytesRetainedBy(frames: readonly Buffer[]): Promise<number> {
  const after = deferred<number>()
  const { listener } = await startListener(async () => {
    after.resolve(liveBytes())
    return Buffer.from('ok')
  })
  const socket = connect(listener.port, '127.0.0.1').resume()
  cleanups.push(() => socket.destroy())
  const before = liveBytes()
  const empty = Buffer.alloc(0)
  socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  const lastCall = [callFrames(255, framed(empty)), http2Frame(0, 1, 255, empty)]
  for (const frame of [http2Frame(4, 0, 0, empty), ...frames, ...lastCall]) socket.write(frame)
  return (await after.promise) - before
}

it('does not retain a read buffer for each byte of an incomplete message', async () => {
  const ignored = http2Frame(99, 0, 0, Buffer.alloc(16_000))
  const oneByte = Buffer.concat([http2Frame(0, 0, 1, Buffer.alloc(1)), ignored, ignored])
  const start = callFrames(1, framed(Buffer.alloc(1_000)).subarray(0, 5))
  expect(await bytesRetainedBy([start, ...Array(400).fill(oneByte)])).toBeLessThan(3_000_000)
})

it('does not decode the thousands of empty messages that fit in one frame', async () => {
  const decode = vi.fn((bytes: Buffer) => bytes)
  const spy = vi.spyOn(Server.prototype, 'register')
  spy.mockImplementation(function (this: Server, path, handler, encode, _decode, type) {
    spy.mockRestore()
    return this.register(path, handler, encode, decode, type)
  })
  const { listener } = await startListener(async () => Buffer.from('ok'))
  const stream = rawClient(connect(listener.port, '127.0.0.1'))(Buffer.alloc(16_000))
  expect(await statusOf(stream)).toBe(status.UNIMPLEMENTED)
  expect(decode).toHaveBeenCalledTimes(2)
})

it('reassembles a message of the maximum size, and rejects a larger one', async () => {
  const name = 'abcdefg'.repeat(150_000).slice(0, 1024 * 1024)
  const entry = fakeAccessControl(new Set([`ann write limit ${name}`]))
  const call = (await startListener(async () => Buffer.from('ok'), undefined, entry)).client()
  expect(await call(Buffer.from(name), 'Bearer token-ann')).toEqual(Buffer.from('ok'))
  expect(await call(Buffer.from(`${name}x`))).toMatchObject({ code: status.RESOURCE_EXHAUSTED })
})

it('does not retain a buffer for each comma of a binary header', async () => {
  // The first call adds a header with 3,967 commas to the HPACK table. Index 62 repeats it in one byte.
  const header = [0x40, 5, ...Buffer.from('a-bin'), 127, 0x80, 30, ...Buffer.alloc(3_967, ',')]
  const repeats = Array(14).fill(0x80 + 62)
  const calls = [1, 3, 5].map((id) => callFrames(id, Buffer.alloc(1), id === 1 ? header : repeats))
  expect(await bytesRetainedBy(calls)).toBeLessThan(3_000_000)
})

it('retains no buffer for each TCP segment from a client that reads nothing', async () => {
  const encryption = {
    handshake(socket, done) {
      // As with a full send buffer, no write completes.
      socket.cork()
      done({ socket, user: null })
    },
    close() {},
  } as Encryption
  const host = '127.0.0.1'
  const { listener, environment } = await startListener(async () => '', undefined, undefined, {
    host,
    encryption,
  })
  const client = connect({ host, port: listener.port, noDelay: true }).on('error', () => {})
  cleanups.push(() => setImmediate(() => environment.advance(0)))
  const send = (bytes: Buffer | string) => new Promise((sent) => client.write(bytes, sent)).then(nextTurn)
  await send('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0')
  const unknownFrame = Buffer.concat([Buffer.from([0, 0x40, 0, 0xf0]), Buffer.alloc(5 + 0x4000)])
  await send(unknownFrame)
  const before = liveBytes()
  for (let count = 0; count < 2; count++) for (const byte of unknownFrame) await send(Buffer.of(byte))
  expect(liveBytes() - before).toBeLessThan(1_500_000)
}, 60_000)
