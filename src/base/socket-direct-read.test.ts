import { once } from 'node:events'
import type { Server, Socket } from 'node:net'
import { describe, expect, test } from 'vitest'
import { socketPair } from '../../test/support/fixtures/net-fixture.ts'
import { nextTurn, settled, until } from '../../test/support/runtime/wait.ts'
import { type DirectReader, enableDirectRead } from './socket-direct-read.ts'

let server: Server
let client: Socket

/** Opens a connection and returns its server side, which is paused by default. */
async function accept(pauseOnConnect = true): Promise<Socket> {
  const pair = await socketPair({ allowHalfOpen: true, pauseOnConnect })
  server = pair.server
  client = pair.client
  return pair.socket
}

/** Supplies a new buffer of `bytes` bytes for each read. */
class ChunkReader implements DirectReader {
  readonly buffers: Buffer[] = []
  readonly read: Buffer[] = []
  readonly #bytes: number
  onFilled: () => void = () => {}

  constructor(bytes: number) {
    this.#bytes = bytes
  }

  nextBuffer(): Buffer {
    this.buffers.push(Buffer.alloc(this.#bytes))
    return this.buffers.at(-1)!
  }

  onRead(count: number): void {
    this.read.push(this.buffers.at(-1)!.subarray(0, count))
    this.onFilled()
  }

  get text(): string {
    return Buffer.concat(this.read).toString()
  }
}

describe('direct socket reads', () => {
  test('reads into the supplied buffer and requests a new one after each read', async () => {
    const reader = new ChunkReader(3)
    const socket = enableDirectRead(await accept(), reader)!
    socket.on('data', () => expect.fail('unexpected data event'))
    client.write('abcdefgh')
    await nextTurn()
    expect(reader.read).toEqual([])
    socket.resume()
    await until(() => reader.text === 'abcdefgh')
    expect(reader.buffers.length).toBe(reader.read.length + 1)
    expect(reader.read.every(({ length }) => length <= 3)).toBe(true)
    expect(socket.bytesRead).toBe(8)
    socket.destroy()
  })

  test('reads nothing while paused, even if paused from the read callback', async () => {
    const reader = new ChunkReader(4)
    const socket = enableDirectRead(await accept(), reader)!
    reader.onFilled = () => socket.pause()
    socket.resume()
    client.write('abcdefghijkl')
    await until(() => reader.text === 'abcd')
    await settled()
    expect(reader.text).toBe('abcd')
    socket.resume()
    await until(() => reader.text.length > 4)
    expect(reader.text).toBe('abcdefgh')
    socket.destroy()
  })

  test('emits end, stays writable while half-closed, and then closes on both sides', async () => {
    const reader = new ChunkReader(1024)
    const socket = enableDirectRead(await accept(), reader)!
    const ended = once(socket, 'end')
    socket.resume()
    client.end('last')
    await ended
    expect(reader.text).toBe('last')
    const closed = Promise.all([once(socket, 'close'), once(client, 'close')])
    const response = once(client, 'data')
    socket.end('answer')
    expect(String((await response)[0])).toBe('answer')
    await closed
  })

  test('stops reading if destroyed from the read callback', async () => {
    const reader = new ChunkReader(4)
    const socket = enableDirectRead(await accept(), reader)!
    reader.onFilled = () => socket.destroy()
    socket.resume()
    client.write('abcdefghijkl')
    await once(socket, 'close')
    expect(reader.text).toBe('abcd')
  })

  test('emits error and close if the client resets the connection', async () => {
    const reader = new ChunkReader(1024)
    const socket = enableDirectRead(await accept(), reader)!
    const events: string[] = []
    socket.on('error', (error: NodeJS.ErrnoException) => events.push(error.code!))
    socket.on('close', () => events.push('close'))
    socket.resume()
    client.write('x')
    await until(() => reader.text === 'x')
    client.resetAndDestroy()
    await until(() => events.includes('close'))
    expect(events).toEqual(['ECONNRESET', 'close'])
  })

  test("replaces the accepted socket in the server's connection count", async () => {
    const accepted = await accept()
    const { remotePort, localPort } = accepted
    const socket = enableDirectRead(accepted, new ChunkReader(16))!
    expect([socket.remotePort, socket.localPort]).toEqual([remotePort, localPort])
    expect(accepted.destroyed).toBe(true)
    await once(accepted, 'close')
    expect(await connections()).toBe(1)
    let isClosed = false
    const closed = new Promise<void>((resolve) =>
      server.close(() => {
        isClosed = true
        resolve()
      }),
    )
    await nextTurn()
    expect(isClosed).toBe(false)
    socket.destroy()
    await closed
  })
})

describe('direct reads leave unsupported sockets unchanged', () => {
  test.each([
    ['a closed socket', (socket: Socket) => void socket.destroy()],
    ['no handle', (socket: Socket) => void Object.assign(socket, { _handle: null })],
    [
      'a handle without a useUserBuffer method',
      (socket: Socket) => void Object.assign(handleOf(socket), { useUserBuffer: 1 }),
    ],
    ['no server', (socket: Socket) => void Object.assign(socket, { _server: null })],
    [
      'a TLS handle without a useUserBuffer method',
      (socket: Socket) => void Object.assign(socket, { encrypted: true, _handle: {} }),
    ],
  ])('%s', async (_name, change) => {
    const accepted = await accept()
    const handle = handleOf(accepted)
    const server = Reflect.get(accepted, '_server')
    change(accepted)
    const reader = new ChunkReader(16)
    expect(enableDirectRead(accepted, reader)).toBe(null)
    expect(reader.buffers).toEqual([])
    Object.assign(accepted, accepted.destroyed ? {} : { _handle: handle, _server: server })
    accepted.destroy()
  })

  test('a socket from a server without pauseOnConnect', async () => {
    const accepted = await accept(false)
    expect(enableDirectRead(accepted, new ChunkReader(16))).toBe(null)
    const data = once(accepted, 'data')
    client.write('as ever')
    expect(String((await data)[0])).toBe('as ever')
    accepted.destroy()
  })
})

function handleOf(socket: Socket): object {
  return Reflect.get(socket, '_handle') as object
}

function connections(): Promise<number> {
  return new Promise((resolve, reject) =>
    server.getConnections((error, count) => (error === null ? resolve(count) : reject(error))),
  )
}
