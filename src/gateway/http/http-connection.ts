import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Readable } from 'node:stream'
import { ByteCollector } from '../../base/byte-collector.ts'
import type { HttpResponse } from '../../endpoint/http-route.ts'
import { MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { REQUEST_UNITS, UNIT_BYTES } from '../admission/fair-queue.ts'
import { ClientConnection, PIECE_BYTES } from './client-connection.ts'
import { Exchange, REQUEST_OVERHEAD_BYTES, type RequestHead, STRING_OVERHEAD_BYTES } from './exchange.ts'

/** The most requests that a client may send on a connection without waiting for responses. */
const PIPELINED_REQUESTS_MAX = 100

/** The headers of every response, as names and values. A route can override them, for example to allow caching. */
const SECURITY_FIELDS = Object.entries({
  'cache-control': 'no-store',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
}).flat()

/**
 * One HTTP connection. Its requests start in order, and only one at a time is in a user's `FairQueue`, so
 * pipelining gives no advantage over other connections.
 */
export class HttpConnection extends ClientConnection {
  /**
   * The Authorization header or session ID that last authenticated on this connection. A proxy may send the
   * requests of several users on one connection.
   */
  authorization: string | undefined
  readonly #unstarted: HttpExchange[] = []
  /** The request whose body is arriving. */
  #incoming: HttpExchange | null = null
  #isStarting = false

  /** Adds a request whose headers have arrived. Closes the connection if pipelined requests exceed a limit. */
  receive(request: IncomingMessage, response: ServerResponse): void {
    this.collectBody()
    if (this.destroyed) return
    const pendingCount = this.exchanges.size
    this.#incoming = new HttpExchange(this, request, response)
    this.#unstarted.push(this.#incoming)
    if (pendingCount >= PIPELINED_REQUESTS_MAX) this.abort('pipelined requests per connection')
    else if (pendingCount > 0 && !this.#incoming.isAdmitted) this.abort(MEMORY_LIMIT_NAME)
  }

  /** Takes the body's new pieces from the parser. Call it whenever the parser has read input. */
  readonly collectBody = (): void => {
    if (this.#incoming?.collect() === true) this.#incoming = null
  }

  protected wantedBytes(): number {
    return this.#incoming?.wantedBytes ?? PIECE_BYTES
  }

  protected onParsed(hasSlice: boolean): void {
    if (!this.#isStarting) this.startNext(hasSlice)
  }

  /** Starts the next request. Call it once the current one has reached its route or been rejected. */
  startNext(hasSlice = false): void {
    const exchange = this.#unstarted.shift()
    this.#isStarting = exchange !== undefined
    if (exchange === undefined) return
    const { account, endpoint } = this.slot
    const { authorization = exchange.headers['authorization'] } = this
    const sender = authorization === exchange.headers['authorization'] ? account : endpoint.unauthenticated
    const start = (): void => {
      if (!this.destroyed) this.owner.start(exchange)
    }
    if (hasSlice && sender.queue.isRunning) start()
    else this.slot.submit(REQUEST_UNITS + (exchange.body?.length ?? 0) / UNIT_BYTES, start, sender)
  }

  /** Ends HTTP on this connection, whose only request has switched it to another protocol. */
  switchProtocols(exchange: HttpExchange): void {
    exchange.status = 101
    exchange.isTimed = false
    this.detach()
  }
}

/** A request and its response on an `HttpConnection`. */
export class HttpExchange extends Exchange {
  declare readonly connection: HttpConnection
  readonly request: IncomingMessage
  readonly #response: ServerResponse
  /** Holds `body` if that came in several pieces. */
  #pieces: ByteCollector | null = null
  /** The size to which the body may grow. The rest waits in the connection, as does all of it before the login. */
  #allowedBytes = 0
  #wake: (() => void) | null = null
  #isLast = false

  constructor(connection: HttpConnection, request: IncomingMessage, response: ServerResponse) {
    const { headers, rawHeaders, url } = request
    const declaredBytes = 'transfer-encoding' in headers ? null : Number(headers['content-length'] ?? 0)
    const headBytes = REQUEST_OVERHEAD_BYTES + url!.length + heapBytesOf(rawHeaders)
    super(connection, request as RequestHead, declaredBytes, headBytes)
    this.request = request
    this.#response = response
  }

  /** A body that nobody will read is discarded. */
  get #isDiscarding(): boolean {
    return this.status !== null || !this.isAdmitted
  }

  /** See `ClientConnection.wantedBytes`. */
  get wantedBytes(): number {
    const bytes = this.#allowedBytes - (this.body?.length ?? 0)
    if (bytes <= 0 && !this.#isDiscarding) return 0
    // A chunk of one byte costs as much as a large one.
    return this.declaredBytes === null ? PIECE_BYTES : Math.max(bytes, PIECE_BYTES)
  }

  /** Takes the pieces of the body that the parser has read, and returns whether the request is complete. */
  collect(): boolean {
    const { request } = this
    const piece: Buffer | null = request.readableLength > 0 ? request.read() : null
    if (piece !== null && !this.#isDiscarding) this.#append(piece)
    this.isReceived = request.complete
    if (this.isReceived && this.declaredBytes === null) this.charge(heapBytesOf(request.rawTrailers))
    this.#wake?.()
    return this.isReceived
  }

  #append(piece: Buffer): void {
    if (this.body !== null && this.#pieces === null) {
      this.#pieces = new ByteCollector(this.declaredBytes ?? undefined)
      this.#pieces.add(this.body)
    }
    this.#pieces?.add(piece)
    // `receiveBody` charges what it allows.
    if (this.#allowedBytes === 0) this.setEarlyBody(this.#pieces?.bytes ?? piece)
    else this.body = this.#pieces?.bytes ?? piece
    if (this.request.complete) this.#pieces = null
  }

  override receive(bytes: number): Promise<void> {
    this.#allowedBytes = bytes
    return new Promise((resolve) => {
      this.#wake = resolve
      this.connection.schedule()
    })
  }

  endConnection(): void {
    this.#isLast = true
  }

  override close(): void {
    super.close()
    this.#wake?.()
  }

  send(response: HttpResponse): void {
    if (this.isClosed) return
    const body = response.body as string | Buffer
    this.#writeHead(response, Buffer.byteLength(body)).end(body)
  }

  stream(response: HttpResponse, body: Readable, onError: (error: unknown) => HttpResponse): void {
    const { slot } = this.connection
    // Until the first chunk, an error can still become a response.
    body.on('error', (error) =>
      slot.run(() => (this.status === null ? this.send(onError(error)) : slot.destroy())),
    )
    this.onClose(() => body.destroy())
    if (this.method === 'HEAD' && !this.isClosed) {
      this.#writeHead(response, null).end()
      return
    }
    const start = (): void =>
      slot.run(() => {
        if (this.status === null && !this.isClosed) this.#writeHead(response, null)
        this.isStreaming = !body.readableEnded
      })
    body.once('data', start).once('end', start).pipe(this.#response)
    body.once('close', () => {
      if (!body.readableEnded && body.errored === null && !this.isClosed) this.connection.destroy()
    })
  }

  override async waitForDrain(): Promise<boolean> {
    if (this.isClosed || !this.#response.writableNeedDrain) return false
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      this.#response.once('drain', resolve)
    })
    return true
  }

  /** @param length the size of the body, or null for a stream */
  #writeHead({ status, headers, contentType, body }: HttpResponse, length: number | null): ServerResponse {
    // A flat list of names and values. Extending a copied object would create a hidden class for each response.
    const fields = SECURITY_FIELDS.slice()
    for (const key in headers) {
      const name = key.toLowerCase()
      const index = SECURITY_FIELDS.indexOf(name)
      if (index >= 0) fields[index + 1] = headers[key]!
      else fields.push(name, headers[key]!)
    }
    if (status !== 204 && status !== 304) {
      const isJsonText = typeof body === 'string' && contentType.endsWith('json')
      fields.push('content-type', isJsonText ? `${contentType}; charset=utf-8` : contentType)
      if (length !== null) fields.push('content-length', String(length))
    }
    if (this.#isLast || this.connection.owner.isReleasing()) fields.push('connection', 'close')
    this.#response.writeHead(status, fields).on('finish', () => this.connection.slot.run(() => this.close()))
    this.status = status
    this.body = this.#pieces = null
    if (!this.isReceived) this.connection.schedule()
    return this.#response
  }
}

function heapBytesOf(rawHeaders: readonly string[]): number {
  let bytes = rawHeaders.length * STRING_OVERHEAD_BYTES
  for (const text of rawHeaders) bytes += text.length
  return bytes
}
