import {
  type AddressInfo,
  connect,
  createServer,
  type ListenOptions,
  type Server,
  type Socket,
} from 'node:net'
import type { ConnectionReader, Network, NetworkConnection, NetworkListener } from './network.ts'
import {
  type DirectReader,
  enableDirectRead,
  enableTlsDirectRead,
  onreadOption,
} from './socket-direct-read.ts'
import { registerServer } from './socket-hand-off.ts'
import type { MutualEncryption } from './tls-termination-types.ts'

/**
 * `allowHalfOpen` stops Node.js from ending a connection automatically. TCP keep-alive detects dead idle
 * connections.
 */
const SOCKET_OPTIONS = {
  allowHalfOpen: true,
  noDelay: true,
  keepAlive: true,
  keepAliveInitialDelay: 10_000,
} as const
/** The size of a placeholder read buffer, which a socket needs before its reader is attached. */
const INITIAL_BUFFER_BYTES = 1024

/** The `Network` implementation that uses plaintext Node.js TCP sockets. */
export const nodeNetwork: Network = {
  listen: (host, port, onConnection) =>
    listenTcp(host, port, (accepted) =>
      onConnection(new SocketConnection((reader) => enableDirectRead(accepted, reader) ?? accepted)),
    ),
  connect(host, port, timeoutMs) {
    const open = (reader: DirectReader) =>
      connect({ ...SOCKET_OPTIONS, host, port, onread: onreadOption(reader) })
    return waitUntilConnected(new SocketConnection(open), 'connect', `${host}:${port}`, timeoutMs)
  },
}

/**
 * Returns a `Network` that uses mutual TLS. `encryption` outlives each listener, so the caller must close it.
 */
export function encryptedNetwork(encryption: MutualEncryption): Network {
  return {
    listen: (host, port, onConnection) =>
      listenTcp(host, port, (accepted) =>
        encryption.handshake(accepted, (client) => {
          if (client !== null) onConnection(new SocketConnection(() => client.socket))
        }),
      ),
    connect(host, port, timeoutMs) {
      const socket = encryption.dial({ ...SOCKET_OPTIONS, host, port })
      return waitUntilConnected(
        new SocketConnection(() => socket),
        'secureConnect',
        `${host}:${port}`,
        timeoutMs,
      )
    },
  }
}

async function listenTcp(
  host: string,
  port: number,
  onSocket: (accepted: Socket) => void,
): Promise<NetworkListener> {
  const server = createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, onSocket)
  // Ignore accept errors such as EMFILE. Accepting resumes when file descriptors are available.
  await listenOn(server, { host, port }, () => {})
  return {
    port: boundPort(server),
    // Do not wait for the close event, which fires only after all connections have closed.
    close: async () => void server.close(),
  }
}

/** Resolves to the connection once its socket emits `event`. Rejects on an error or timeout. */
function waitUntilConnected(
  connection: SocketConnection,
  event: 'connect' | 'secureConnect',
  address: string,
  timeoutMs: number,
): Promise<NetworkConnection> {
  return new Promise((resolve, reject) => {
    const { socket } = connection
    const onError = (error: Error): void => {
      socket.destroy()
      reject(error)
    }
    const onTimeout = (): void =>
      onError(Object.assign(new Error(`connection to ${address} timed out`), { code: 'ETIMEDOUT' }))
    socket.once('error', onError)
    socket.setTimeout(timeoutMs, onTimeout)
    socket.once(event, () => {
      socket.off('error', onError)
      socket.off('timeout', onTimeout)
      socket.setTimeout(0)
      resolve(connection)
    })
  })
}

/** A `NetworkConnection` whose Node.js socket reads directly into the reader's buffers. */
class SocketConnection implements NetworkConnection, DirectReader {
  readonly socket: Socket
  bufferedBytes = 0
  readonly #initialBuffer = Buffer.allocUnsafeSlow(INITIAL_BUFFER_BYTES)
  #currentBuffer: Buffer = this.#initialBuffer
  #reader: ConnectionReader | null = null
  #remoteAddress = ''
  #error: Error | null = null
  #isClosed = false

  constructor(open: (reader: DirectReader) => Socket) {
    const socket = open(this)
    this.socket = socket
    socket.pause()
    socket.on('data', (chunk: Buffer) => this.#copyToReader(chunk))
    if ('encrypted' in socket) socket.on('data', this.#switchToDirectRead)
    socket.on('error', (error) => {
      this.#error = error
    })
    socket.on('end', () => socket.destroy())
    socket.on('close', () => this.#close())
  }

  get remoteAddress(): string {
    const { remoteAddress, remotePort } = this.socket
    if (remoteAddress !== undefined) {
      const host = remoteAddress.includes(':') ? `[${remoteAddress}]` : remoteAddress
      this.#remoteAddress = `${host}:${remotePort}`
    }
    return this.#remoteAddress
  }

  start(reader: ConnectionReader): void {
    this.#reader = reader
    if (this.socket.destroyed) process.nextTick(() => this.#close())
    else this.socket.resume()
  }

  write(buffers: readonly Buffer[], onWritten: () => void): void {
    const { socket } = this
    let byteLength = 0
    for (const buffer of buffers) byteLength += buffer.length
    this.bufferedBytes += byteLength
    const last = buffers.length - 1
    socket.cork()
    for (let index = 0; index < last; index++) socket.write(buffers[index]!)
    socket.write(buffers[last]!, () => {
      this.bufferedBytes -= byteLength
      onWritten()
    })
    socket.uncork()
  }

  destroy(): void {
    this.#isClosed = true
    this.socket.destroy()
  }

  nextBuffer(): Buffer {
    this.#currentBuffer =
      this.#reader === null || this.#isClosed ? this.#initialBuffer : this.#reader.nextBuffer()
    return this.#currentBuffer
  }

  onRead(count: number): void {
    if (this.#isClosed) return
    if (this.#currentBuffer === this.#initialBuffer)
      this.#copyToReader(this.#initialBuffer.subarray(0, count))
    else this.#reader!.onRead(count)
  }

  /**
   * Copies data into the reader's buffers. Needed for the first read, and for all reads if the socket does
   * not support direct reads.
   */
  #copyToReader(chunk: Buffer): void {
    for (let position = 0; position < chunk.length && !this.#isClosed; ) {
      const count = chunk.copy(this.#reader!.nextBuffer(), 0, position)
      this.#reader!.onRead(count)
      position += count
    }
  }

  /**
   * Ends the allocation of a buffer per TLS record. TLS can deliver data before the reader is attached, so the
   * switch waits until the reader has received all of that.
   */
  readonly #switchToDirectRead = (): void => {
    if (this.socket.readableLength > 0) return
    this.socket.off('data', this.#switchToDirectRead)
    enableTlsDirectRead(this.socket, this)
  }

  #close(): void {
    if (this.#isClosed || this.#reader === null) return
    this.#isClosed = true
    this.#reader.onClose(this.#error)
  }
}

/** Starts listening, or rejects with the operating system's error. Later errors go to `onAcceptError`. */
export function listenOn(server: Server, options: ListenOptions, onAcceptError: (error: Error) => void) {
  return new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(options, () => {
      server.off('error', reject).on('error', onAcceptError)
      registerServer(server)
      resolve()
    })
  })
}

/** Returns the TCP port of a server, or 0 if it is not listening. */
export function boundPort(server: Server): number {
  return (server.address() as AddressInfo | null)?.port ?? 0
}
