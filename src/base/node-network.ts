import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { type DirectReader, onreadOf, readDirectly } from './direct-read.ts'
import type { MutualEncryption } from './encryption.ts'
import type { Network, NetworkListener, Wire, WireReader } from './network.ts'

/** Half-open, so that Node does not end a connection by itself. The kernel asks whether an idle one is still there. */
const SOCKET_OPTIONS = {
  allowHalfOpen: true,
  noDelay: true,
  keepAlive: true,
  keepAliveInitialDelay: 10_000,
} as const
/** A socket wants memory before it has a reader. */
const FIRST_READ_BYTES = 1024

/** The network of this machine. */
export const nodeNetwork: Network = {
  listen: (host, port, onWire) =>
    listenFor(host, port, (accepted) =>
      onWire(new SocketWire((reader) => readDirectly(accepted, reader) ?? accepted)),
    ),
  connect: (host, port, timeoutMs) =>
    connected(
      new SocketWire((reader) => connect({ ...SOCKET_OPTIONS, host, port, onread: onreadOf(reader) })),
      'connect',
      {
        host,
        port,
        timeoutMs,
      },
    ),
}

/** The network of this machine with TLS. Both ends show a certificate. `encryption` outlives each listener, so the caller closes it. */
export function encryptedNetwork(encryption: MutualEncryption): Network {
  return {
    listen: (host, port, onWire) =>
      listenFor(host, port, (accepted) =>
        encryption.welcome(accepted, (client) => {
          if (client !== null) onWire(new SocketWire(() => client.socket))
        }),
      ),
    connect(host, port, timeoutMs) {
      const socket = encryption.dial({ ...SOCKET_OPTIONS, host, port })
      return connected(new SocketWire(() => socket), 'secureConnect', { host, port, timeoutMs })
    },
  }
}

async function listenFor(
  host: string,
  port: number,
  onSocket: (accepted: Socket) => void,
): Promise<NetworkListener> {
  const server = createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, onSocket)
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen({ host, port }, () => {
      server.off('error', reject)
      // Out of descriptors, as it may be: the next one is accepted when there are some.
      server.on('error', () => {})
      resolve()
    })
  })
  return {
    port: (server.address() as AddressInfo).port,
    // The server is closed when its connections are; nobody is to wait for them.
    close: async () => void server.close(),
  }
}

/** The wire, once its socket has said that it is connected. */
function connected(
  wire: SocketWire,
  event: 'connect' | 'secureConnect',
  { host, port, timeoutMs }: { readonly host: string; readonly port: number; readonly timeoutMs: number },
): Promise<Wire> {
  return new Promise((resolve, reject) => {
    const { socket } = wire
    const failed = (error: Error): void => {
      socket.destroy()
      reject(error)
    }
    const late = (): void =>
      failed(Object.assign(new Error(`connection to ${host}:${port} timed out`), { code: 'ETIMEDOUT' }))
    socket.once('error', failed)
    socket.setTimeout(timeoutMs, late)
    socket.once(event, () => {
      socket.off('error', failed)
      socket.off('timeout', late)
      socket.setTimeout(0)
      resolve(wire)
    })
  })
}

/** A connection over a socket that reads into its reader's memory. */
class SocketWire implements Wire, DirectReader {
  readonly socket: Socket
  bufferedBytes = 0
  readonly #firstRead = Buffer.allocUnsafeSlow(FIRST_READ_BYTES)
  #target: Buffer = this.#firstRead
  #reader: WireReader | null = null
  #remoteAddress = ''
  #error: Error | null = null
  #isClosed = false

  constructor(open: (reader: DirectReader) => Socket) {
    const socket = open(this)
    this.socket = socket
    socket.pause()
    socket.on('data', (chunk: Buffer) => this.#copy(chunk))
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

  start(reader: WireReader): void {
    this.#reader = reader
    if (this.socket.destroyed) process.nextTick(() => this.#close())
    else this.socket.resume()
  }

  write(pieces: readonly Buffer[], written: () => void): void {
    const { socket } = this
    let byteLength = 0
    for (const piece of pieces) byteLength += piece.length
    this.bufferedBytes += byteLength
    const last = pieces.length - 1
    socket.cork()
    for (let index = 0; index < last; index++) socket.write(pieces[index]!)
    socket.write(pieces[last]!, () => {
      this.bufferedBytes -= byteLength
      written()
    })
    socket.uncork()
  }

  pause(): void {
    const { socket } = this
    socket.pause()
    // A resume of the same turn begins to read at its end, whatever was said since.
    process.nextTick(() => {
      if (socket.isPaused()) socket.pause()
    })
  }

  resume(): void {
    this.socket.resume()
  }

  destroy(): void {
    this.#isClosed = true
    this.socket.destroy()
  }

  target(): Buffer {
    this.#target = this.#reader === null || this.#isClosed ? this.#firstRead : this.#reader.target()
    return this.#target
  }

  filled(count: number): void {
    if (this.#isClosed) return
    if (this.#target === this.#firstRead) this.#copy(this.#firstRead.subarray(0, count))
    else this.#reader!.filled(count)
  }

  /** Hands over bytes that came without the reader's memory: the first ones, and all where a socket does not read directly. */
  #copy(chunk: Buffer): void {
    for (let position = 0; position < chunk.length && !this.#isClosed; ) {
      const count = chunk.copy(this.#reader!.target(), 0, position)
      this.#reader!.filled(count)
      position += count
    }
  }

  #close(): void {
    if (this.#isClosed || this.#reader === null) return
    this.#isClosed = true
    this.#reader.closed(this.#error)
  }
}
