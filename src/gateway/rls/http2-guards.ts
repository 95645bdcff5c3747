import type { Http2Server, Http2Session, ServerHttp2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { Server, ServerInterceptingCallInterface } from '@grpc/grpc-js'
import { ByteCollector } from '../../base/byte-collector.ts'
import { sumBy } from '../../base/collections.ts'
import type { ErrorBoundary } from '../../base/error-boundary.ts'
import { mergeUnreadInput } from '../../base/merge-unread-input.ts'

/** A connection is a preface, then frames: payload size (3 bytes), type, flags, stream (4), payload (RFC 9113). */
const PREFACE_BYTES = 24
const HEADER_BYTES = 9
const PAYLOAD_BYTES_MAX = 16_384
/**
 * The most encoded bytes of headers or trailers. HPACK needs 5 bits per character, so no name reaches the length
 * that `JSON_KEY_BYTES_MAX` guards against. An HTTP/2 setting would apply only if the client acknowledged it.
 */
const HEADER_BLOCK_BYTES_MAX = 10_000
const TYPE = {
  headers: 1,
  priority: 2,
  reset: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
  continuation: 9,
  priorityUpdate: 16,
} as const
const FLAG = { ack: 0x01, padded: 0x08, priority: 0x20 } as const
/** A gRPC message starts with a compression flag (1 byte) and its size (4). */
const MESSAGE_PREFIX_BYTES = 5
const HEADER_BYTES_KEY = Symbol('header bytes')

/**
 * Guards the HTTP/2 sessions and streams in whose events grpc-js parses a client's input. grpc-js passes its
 * HTTP/2 server only to a private method; connection-errors.test.ts fails if that changes.
 */
export function guardSessions(grpc: Server, errorBoundary: ErrorBoundary): void {
  const setUpHandlers = grpc['_setupHandlers']
  grpc['_setupHandlers'] = (server: Http2Server, ...rest: unknown[]) => {
    server.on('session', (session) => {
      const { stream: input } = session.socket as { stream?: unknown }
      if (input instanceof FrameSizeCheck) input.attach(session)
      // Destroying a session within its own 'stream' event aborts some versions of Node.js.
      const connection = { destroy: () => setImmediate(() => session.destroy()) }
      errorBoundary.guard(session, connection)
      session.prependListener('stream', (stream) => errorBoundary.guard(stream, connection))
    })
    setUpHandlers.call(grpc, server, ...rest)
    const onStream = server.listeners('stream')[0]!
    // grpc-js throws if it rejects a stream that the client has already reset.
    server.removeAllListeners('stream').on('stream', (stream, headers) => {
      if (stream.closed || stream.destroyed) return void stream.on('error', () => {}).destroy()
      // A rejected call keeps its memory until its stream closes, which must not depend on the client.
      stream.once('finish', () => stream.readableEnded || setImmediate(() => stream.close()))
      const headerBytes = sumBy(Object.values(headers), (value) => String(value).length)
      Reflect.set(stream, HEADER_BYTES_KEY, headerBytes)
      // grpc-js would retain the unused headers too, with a Buffer for each comma of a binary header.
      onStream(stream, {
        ':path': headers[':path'],
        'content-type': headers['content-type'],
        authorization: headers.authorization,
        'grpc-timeout': headers['grpc-timeout'],
        // grpc-js would decompress all messages of a frame at once, before the login. This makes it reject them.
        'grpc-encoding': headers['grpc-encoding'] && 'any compression',
      })
    })
  }
}

/** Returns the HTTP/2 stream of a call, which grpc-js keeps in a private field. */
export function streamOf(call: ServerInterceptingCallInterface): ServerHttp2Stream {
  return Reflect.get(call, 'stream')
}

/** Returns the size of the header values of a call. Node and grpc-js retain some of them until its stream closes. */
export function headerBytesOf(stream: ServerHttp2Stream): number {
  return Reflect.get(stream, HEADER_BYTES_KEY)
}

/**
 * Replaces the private message decoder of a unary call with one that copies its input and stops at a second message.
 * The decoder of grpc-js retains a 64 KiB read buffer for each DATA frame, and decodes any number of messages.
 */
export function useUnaryDecoder(call: ServerInterceptingCallInterface, messageBytesMax: number): void {
  const collector = new ByteCollector(MESSAGE_PREFIX_BYTES + messageBytesMax)
  let isComplete = false
  // grpc-js rejects the call when it gets a second message, whatever its content.
  const surplus = (): Buffer => Buffer.alloc(MESSAGE_PREFIX_BYTES)
  const write = (data: Buffer): Buffer[] => {
    if (isComplete) return [surplus()]
    collector.add(data)
    const { bytes } = collector
    if (bytes.length < MESSAGE_PREFIX_BYTES) return []
    const size = bytes.readUInt32BE(1)
    if (size > messageBytesMax)
      throw new Error(`the message has ${size} bytes, but the limit is ${messageBytesMax}`)
    const end = MESSAGE_PREFIX_BYTES + size
    if (bytes.length < end) return []
    isComplete = true
    collector.clear()
    // A message that arrived in pieces or with a surplus is in a larger buffer.
    const message = bytes.length === end && data.length === end ? bytes : Buffer.from(bytes.subarray(0, end))
    return bytes.length === end ? [message] : [message, surplus()]
  }
  Reflect.set(call, 'decoder', { write })
}

/**
 * Replaces a socket's remote port with a unique number, and returns what `getPeer` then returns for its calls.
 * Address and port do not identify a connection: two can share them if the host has several addresses.
 */
export function setPeerNumber(socket: Socket, number: number): string {
  const address = socket.remoteAddress
  Object.assign(socket, { _peername: { address, port: number } })
  return `${address}:${number}`
}

/**
 * The stream on which HTTP/2 runs for a client's socket. Passes on only whole frames of a valid size, and closes the
 * socket on any other. Before nghttp2 1.68.1, a frame of the wrong size can abort the process (CVE-2026-27135).
 */
export class FrameSizeCheck extends Duplex {
  readonly #socket: Socket
  readonly #onLargeHeaders: () => void
  #incomplete = Buffer.alloc(0)
  #firstFramePosition = PREFACE_BYTES
  /** The size of the latest HEADERS frame and its complete CONTINUATION frames. */
  #headerBlockBytes = 0

  constructor(socket: Socket, onLargeHeaders: () => void) {
    super()
    this.#onLargeHeaders = onLargeHeaders
    this.#socket = socket
    mergeUnreadInput(socket)
    mergeUnreadInput(this)
  }

  /** Starts passing input to the session that runs on this stream. */
  attach(session: Http2Session): void {
    const socket = this.#socket
    // Node.js wraps this stream in a socket without an address, but the listener identifies a call by its address.
    Object.assign(session.socket, { _peername: { address: socket.remoteAddress, port: socket.remotePort } })
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    // If this stream closed first, a session with a pending write would never emit 'close'.
    for (const event of ['error', 'close']) socket.on(event, () => session.destroy())
  }

  #onData(chunk: Buffer): void {
    const bytes = this.#incomplete.length === 0 ? chunk : Buffer.concat([this.#incomplete, chunk])
    let end = 0
    for (let position = this.#firstFramePosition; position + HEADER_BYTES <= bytes.length; ) {
      const size = bytes.readUIntBE(position, 3)
      const type = bytes[position + 3]!
      const blockBytes =
        type === TYPE.continuation ? this.#headerBlockBytes + size : type === TYPE.headers ? size : 0
      const isTooLarge = size > PAYLOAD_BYTES_MAX || blockBytes > HEADER_BLOCK_BYTES_MAX
      if (isTooLarge || !isValidSize(size, type, bytes[position + 4]!)) {
        if (blockBytes > HEADER_BLOCK_BYTES_MAX) this.#onLargeHeaders()
        this.#socket.destroy()
        return
      }
      position += HEADER_BYTES + size
      if (position > bytes.length) break
      end = position
      this.#headerBlockBytes = blockBytes
    }
    this.#incomplete = Buffer.from(bytes.subarray(end))
    if (end === 0) return
    this.#firstFramePosition = 0
    if (!this.push(bytes.subarray(0, end))) this.#socket.pause()
  }

  override _read(): void {
    this.#socket.resume()
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    // A failed write closes the socket, which ends the session.
    this.#socket.write(Buffer.concat(chunks.map(({ chunk }) => chunk)), () => done())
  }

  override _final(done: () => void): void {
    // Node.js ends this stream only after the session is over.
    if (this.#socket.closed) this.destroy()
    else this.#socket.once('close', () => this.destroy()).end(() => done())
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.#socket.destroy()
    done()
  }
}

function isValidSize(size: number, type: number, flags: number): boolean {
  switch (type) {
    case TYPE.headers:
      return size >= (flags & FLAG.priority ? 5 : 0) + (flags & FLAG.padded ? 1 : 0)
    case TYPE.priority:
      return size === 5
    case TYPE.reset:
    case TYPE.windowUpdate:
      return size === 4
    case TYPE.settings:
      return flags & FLAG.ack ? size === 0 : size % 6 === 0
    case TYPE.ping:
      return size === 8
    case TYPE.goAway:
      return size >= 8
    case TYPE.priorityUpdate:
      return size >= 4
    default:
      return type !== TYPE.pushPromise
  }
}
