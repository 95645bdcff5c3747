import { connect, type Socket } from 'node:net'
import {
  API_TABLE,
  type Api,
  type ApiName,
  decodeResponse,
  encodeRequest,
  type IncomingResponseOf,
  type OutgoingRequestOf,
} from '../../src/protocol/api.ts'

const SIZE_BYTES = 4
const CLIENT_ID = 'bench'
/**
 * The correlation ID of every request. It is constant so that an encoded request can be reused; responses are
 * matched by order.
 */
const CORRELATION_ID = 1

/**
 * The socket read buffer of all connections. Sharing is safe because each read is processed before the next
 * one.
 */
const readBuffer = Buffer.allocUnsafeSlow(512 * 1024)

/** An encoded request that can be sent repeatedly. */
export interface Request {
  readonly api: ApiName
  readonly version: number
  readonly pieces: readonly Buffer[]
}

/** Encodes a request. Large record buffers are not copied, so the caller must not modify them. */
export function prepareRequest<Name extends ApiName>(
  api: Name,
  version: number,
  body: OutgoingRequestOf<Name>,
): Request {
  const { pieces } = encodeRequest(API_TABLE[api] as Api<Name>, version, CORRELATION_ID, CLIENT_ID, body)
  return { api, version, pieces: pieces as readonly Buffer[] }
}

/** Decodes a response frame. */
export function parseResponse<Name extends ApiName>(
  api: Name,
  version: number,
  frame: Buffer,
): IncomingResponseOf<Name> {
  return decodeResponse(API_TABLE[api] as Api<Name>, version, CORRELATION_ID, frame)
}

interface PendingRequest {
  readonly onResponse: (frame: Buffer) => void
  readonly onLost: () => void
}

function ignore(): void {}

/**
 * A low-overhead Kafka connection for load generation. It shares a read buffer and does not decode responses
 * by default.
 */
export class WireConnection {
  readonly #socket: Socket
  readonly #pending: PendingRequest[] = []
  readonly #size = Buffer.alloc(SIZE_BYTES)
  #sizeBytes = 0
  #frame: Buffer = Buffer.alloc(0)
  #frameBytes = 0
  #filled = 0
  #isClosed = false
  #onClose: () => void = ignore

  private constructor(port: number, host: string, localAddress: string | undefined) {
    this.#socket = connect({
      port,
      host,
      noDelay: true,
      ...(localAddress !== undefined && { localAddress }),
      onread: {
        buffer: readBuffer,
        callback: (count: number, buffer: Uint8Array): boolean => {
          this.#received(buffer as Buffer, count)
          return true
        },
      },
    })
    this.#socket.on('error', ignore)
    this.#socket.once('close', () => {
      this.#isClosed = true
      for (const { onLost } of this.#pending.splice(0)) onLost()
      this.#onClose()
    })
  }

  static open(port: number, localAddress?: string): Promise<WireConnection> {
    return new Promise((resolve, reject) => {
      const connection = new WireConnection(port, '127.0.0.1', localAddress)
      connection.#socket.once('error', reject)
      connection.#socket.once('connect', () => resolve(connection))
    })
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Sets the callback to run when either side closes the connection. */
  onClose(callback: () => void): void {
    this.#onClose = callback
  }

  /** Sends a request. `onResponse` receives the frame without its size prefix, valid only during the call. */
  send({ pieces }: Request, onResponse: (frame: Buffer) => void, onLost: () => void = ignore): void {
    this.#pending.push({ onResponse, onLost })
    if (pieces.length === 1) {
      this.#socket.write(pieces[0]!)
      return
    }
    this.#socket.cork()
    for (const piece of pieces) this.#socket.write(piece)
    this.#socket.uncork()
  }

  /** Resolves to the decoded response. Rejects if the connection closes first. */
  call<Name extends ApiName>(
    api: Name,
    version: number,
    body: OutgoingRequestOf<Name>,
  ): Promise<IncomingResponseOf<Name>> {
    return new Promise((resolve, reject) => {
      this.send(
        prepareRequest(api, version, body),
        (frame) => resolve(parseResponse(api, version, Buffer.from(frame))),
        () => reject(new Error(`the connection closed before the ${api} response`)),
      )
    })
  }

  close(): void {
    this.#socket.destroy()
  }

  #received(chunk: Buffer, count: number): void {
    let at = 0
    while (at < count) {
      if (this.#frameBytes === 0) {
        at = this.#readSize(chunk, at, count)
        if (this.#frameBytes === 0) return
      }
      const missing = this.#frameBytes - this.#filled
      if (this.#filled === 0 && count - at >= missing) {
        this.#dispatch(chunk.subarray(at, at + missing))
        at += missing
        continue
      }
      if (this.#frame.length < this.#frameBytes) this.#frame = Buffer.allocUnsafeSlow(this.#frameBytes)
      const copied = Math.min(missing, count - at)
      chunk.copy(this.#frame, this.#filled, at, at + copied)
      this.#filled += copied
      at += copied
      if (this.#filled === this.#frameBytes) this.#dispatch(this.#frame.subarray(0, this.#frameBytes))
    }
  }

  #readSize(chunk: Buffer, from: number, end: number): number {
    const copied = Math.min(SIZE_BYTES - this.#sizeBytes, end - from)
    chunk.copy(this.#size, this.#sizeBytes, from, from + copied)
    this.#sizeBytes += copied
    if (this.#sizeBytes === SIZE_BYTES) this.#frameBytes = this.#size.readInt32BE(0)
    return from + copied
  }

  #dispatch(frame: Buffer): void {
    this.#sizeBytes = 0
    this.#frameBytes = 0
    this.#filled = 0
    this.#pending.shift()!.onResponse(frame)
  }
}
