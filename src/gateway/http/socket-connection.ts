import type { Readable } from 'node:stream'
import { type WebSocket, WebSocketServer } from 'ws'
import { tryOrNull } from '../../base/errors.ts'
import type { HttpResponse } from '../../endpoint/http-route.ts'
import { MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { REQUEST_UNITS, UNIT_BYTES } from '../admission/fair-queue.ts'
import { ClientConnection, PIECE_BYTES } from './client-connection.ts'
import { Exchange, REQUEST_OVERHEAD_BYTES, type RequestHead, STRING_OVERHEAD_BYTES } from './exchange.ts'
import type { HttpExchange } from './http-connection.ts'
import { gatewayProblemResponse } from './problem.ts'

const MESSAGE_BYTES_MAX = 1024 * 1024
/** At the user's memory limit, a larger message closes the connection. The calls of others are rejected one by one. */
const SMALL_MESSAGE_BYTES = 128 * 1024
/** The limit of an entry's first line, like that of an HTTP request's headers. */
const LINE_BYTES_MAX = 16 * 1024
/** The pieces in which an incomplete message may arrive. Each takes about 200 bytes, however small. */
const MESSAGE_PIECES_MAX = 2_048
const PIECE_OVERHEAD_BYTES = 200
/** No further call starts while this much output waits for the client. */
const UNSENT_BYTES_MAX = 64 * 1024
/** The headers that identify the caller. A call has those of the handshake. */
const CONNECTION_HEADERS = ['authorization', 'cookie', 'host', 'origin']
/** The close codes of RFC 6455. */
const GOING_AWAY = 1001
const POLICY_VIOLATION = 1008
const NEWLINE = 0x0a
const BINARY = { binary: true }

const handshakes = new WebSocketServer({
  noServer: true,
  clientTracking: false,
  autoPong: false,
  // Closing a socket with unread input would reset it, and the client could lose its last responses.
  closeTimeout: 500,
  maxPayload: MESSAGE_BYTES_MAX,
  maxFragments: MESSAGE_PIECES_MAX,
  maxBufferedChunks: MESSAGE_PIECES_MAX,
} as object)

type Call = readonly [
  id: number,
  method: string,
  url: string,
  headers: Record<string, string>,
  bodyBytes: number,
]

/**
 * A WebSocket that carries the calls of one user to the same routes as HTTP. Calls run concurrently, and the
 * responses of one event loop iteration share a message.
 *
 * A message is a series of entries. An entry is a line of JSON, a newline, and a body:
 *
 *     call      [id, method, url, headers, bodyBytes]
 *     cancel    [id]                                      like closing the HTTP connection of that call
 *     response  [id, status, headers, bodyBytes]
 */
export class SocketConnection extends ClientConnection {
  /** Whether the connection closes once it has no calls. Responses then tell the client to use another. */
  isEnding = false
  readonly #identity: RequestHead['headers']
  readonly #calls = new Map<number, SocketExchange>()
  #webSocket: WebSocket | null = null
  /** The messages with calls that have not started, and the position of the next entry in the first. */
  readonly #messages: Buffer[] = []
  #position = 0
  /** The memory of the message that is arriving. */
  #partialBytes = 0
  #isStarting = false
  /** The latest ping, until its pong has been sent. */
  #ping: Buffer | null = null
  /** The responses of this event loop iteration. */
  #output = ''
  #answered: SocketExchange[] = []

  /** Takes over the socket of an authenticated request for a WebSocket, and completes the handshake. */
  constructor(handshake: HttpExchange) {
    const { connection, request, principal, headers } = handshake
    connection.switchProtocols(handshake)
    super(connection.socket, connection.slot, principal, connection.owner)
    this.#identity = Object.fromEntries(CONNECTION_HEADERS.map((name) => [name, headers[name]]))
    this.on('data', ({ length }: Buffer) => this.#chargePartial(length + PIECE_OVERHEAD_BYTES))
    handshakes.handleUpgrade(request, this, Buffer.alloc(0), (webSocket) => {
      this.#webSocket = webSocket
      webSocket.on('message', (message: Buffer) => this.#onMessage(message))
      // A pong is too small for the limit on unsent bytes, so only the latest ping waits for one (RFC 6455, 5.5.3).
      webSocket.on('ping', (data) => this.#onPing(data))
      // The library has already begun to close the connection.
      webSocket.on('error', () => {})
    })
  }

  /** Charges input before the library buffers it. Pings count too, until the next message. */
  #chargePartial(bytes: number): void {
    this.#partialBytes += bytes
    this.slot.add(bytes)
    if (this.#partialBytes > SMALL_MESSAGE_BYTES && !this.slot.fits(1)) this.abort(MEMORY_LIMIT_NAME)
  }

  #onPing(data: Buffer): void {
    const isAnswering = this.#ping !== null
    this.#ping = data
    if (isAnswering) return
    this.#webSocket!.pong(data, false, () => {
      const latest = this.#ping!
      this.#ping = null
      if (latest !== data) this.#onPing(latest)
    })
  }

  #onMessage(message: Buffer): void {
    if (this.#webSocket!.readyState !== this.#webSocket!.OPEN) return
    // The last piece may also have the start of the next message, which thus takes at most one piece uncharged.
    this.slot.add(message.length - this.#partialBytes)
    this.#partialBytes = 0
    this.#messages.push(message)
  }

  protected wantedBytes(): number {
    return this.#messages.length > 0 ? 0 : PIECE_BYTES
  }

  get #canStart(): boolean {
    return this.#messages.length > 0 && this.writableLength + this.#output.length <= UNSENT_BYTES_MAX
  }

  protected onParsed(hasSlice: boolean): void {
    if (this.#isStarting || !this.#canStart) return
    this.#isStarting = true
    if (hasSlice) this.#startCalls()
    else this.slot.submit(REQUEST_UNITS, this.#startCalls)
  }

  /** Starts calls for as long as the user's time slice lasts. Each costs as much as an HTTP request. */
  readonly #startCalls = (): void => {
    const { queue } = this.slot.account
    for (let count = 0; this.#canStart; count++) {
      const message = this.#messages[0]!
      if (count > 0 && !queue.tryAcquire()) {
        this.slot.submit(REQUEST_UNITS, this.#startCalls)
        return
      }
      if (this.destroyed || !this.#startEntry(message)) return
      if (this.#position < message.length) continue
      this.slot.add(-this.#messages.shift()!.length)
      this.#position = 0
    }
    this.#isStarting = false
    this.schedule()
    this.#closeIfEnding()
  }

  /** Starts or cancels the next call of a message. Returns false if it is malformed, and closes the connection. */
  #startEntry(message: Buffer): boolean {
    const start = this.#position
    const end = message.indexOf(NEWLINE, start)
    const isShort = end >= 0 && end - start <= LINE_BYTES_MAX
    const entry: unknown = isShort ? tryOrNull(() => JSON.parse(message.toString('utf8', start, end))) : null
    this.#position = end + 1
    if (Array.isArray(entry) && entry.length === 1) {
      // A response keeps its memory until it has been sent.
      const cancelled = this.#calls.get(entry[0])
      if (cancelled?.status === null) cancelled.close()
      return true
    }
    if (!isCall(entry, message.length - this.#position) || this.#calls.has(entry[0])) {
      this.#webSocket!.close(
        POLICY_VIOLATION,
        'an entry needs a newline, an unused ID, a URL that starts with / and lowercase header names',
      )
      this.end()
      return false
    }
    const [id, method, url, headers, bodyBytes] = entry
    const headBytes = end - start + 2 * STRING_OVERHEAD_BYTES * Object.keys(headers).length
    const head = { method, url, headers: Object.assign(headers, this.#identity) }
    const exchange = new SocketExchange(this, id, head, bodyBytes, REQUEST_OVERHEAD_BYTES + headBytes)
    // A copy, so that a slow call does not retain the whole message.
    if (bodyBytes > 0 && exchange.isAdmitted)
      exchange.setEarlyBody(Buffer.from(message.subarray(this.#position, this.#position + bodyBytes)))
    this.#position += bodyBytes
    this.#calls.set(id, exchange)
    this.slot.account.queue.spend(REQUEST_UNITS + bodyBytes / UNIT_BYTES)
    this.owner.start(exchange)
    return true
  }

  /** Adds a response to the message of this event loop iteration. */
  respond(exchange: SocketExchange, { status, headers, body }: HttpResponse): void {
    // The client must log in again, or move to another broker.
    this.isEnding ||= status === 401 || this.owner.isReleasing()
    const fields: Record<string, string> = this.isEnding ? { connection: 'close' } : {}
    for (const name in headers) fields[name.toLowerCase()] = headers[name]!
    const content = body as string | Buffer
    const line = `[${exchange.id},${status},${JSON.stringify(fields)},${Buffer.byteLength(content)}]\n`
    this.#answered.push(exchange)
    this.#output += typeof content === 'string' ? line + content : line
    if (typeof content !== 'string') this.#flush(content)
    else if (this.#output.length > UNSENT_BYTES_MAX) this.#flush()
    else if (this.#answered.length === 1) this.slot.endpoint.admission.environment.defer(this.#flushLater)
  }

  readonly #flushLater = (): void => this.slot.run(() => this.#flush())

  /** Sends the waiting responses. `lastBody` completes the last one, and is not copied. */
  #flush(lastBody?: Buffer): void {
    const answered = this.#answered
    const output = this.#output
    this.#answered = []
    this.#output = ''
    if (answered.length === 0 || this.destroyed) return
    const onSent = (): void =>
      this.slot.run(() => {
        for (const exchange of answered) exchange.close()
        this.onParsed(false)
      })
    if (lastBody !== undefined) this.#webSocket!.send(output, { ...BINARY, fin: false })
    this.#webSocket!.send(lastBody ?? output, BINARY, onSent)
  }

  override onExchangeClosed(exchange: Exchange): void {
    this.#calls.delete((exchange as SocketExchange).id)
    super.onExchangeClosed(exchange)
    this.#closeIfEnding()
  }

  #closeIfEnding(): void {
    if (this.isEnding || this.owner.isReleasing()) this.closeIfIdle()
  }

  override closeIfIdle(): void {
    if (this.#messages.length + this.exchanges.size === 0) this.#webSocket?.close(GOING_AWAY)
  }
}

/** A call and its response on a `SocketConnection`. */
class SocketExchange extends Exchange {
  declare readonly connection: SocketConnection
  readonly id: number

  constructor(connection: SocketConnection, id: number, head: RequestHead, bodyBytes: number, bytes: number) {
    super(connection, head, bodyBytes, bytes)
    this.id = id
    this.isReceived = true
  }

  override get contentType(): string | undefined {
    return this.declaredBytes === 0 ? undefined : 'application/json'
  }

  send(response: HttpResponse): void {
    if (this.isClosed) return
    this.status = response.status
    this.connection.respond(this, this.method === 'HEAD' ? { ...response, body: '' } : response)
  }

  endConnection(): void {
    this.connection.isEnding = true
  }

  stream(_response: HttpResponse, body: Readable): void {
    body.on('error', () => {}).destroy()
    this.send(gatewayProblemResponse('bad-request', 'this operation streams its response: call it over HTTP'))
  }
}

function isCall(entry: unknown, availableBytes: number): entry is Call {
  if (!Array.isArray(entry) || entry.length !== 5) return false
  const [id, method, url, headers, bodyBytes] = entry
  if (!Number.isSafeInteger(id) || typeof method !== 'string' || !/^[A-Z]{1,20}$/.test(method)) return false
  if (typeof url !== 'string' || !/^\/[!-~]*$/.test(url)) return false
  if (typeof headers !== 'object' || headers === null || Array.isArray(headers)) return false
  // A route would ignore `Fence-Token`, and run without the fence.
  for (const name in headers)
    if (!/^[a-z][a-z0-9-]*$/.test(name) || typeof headers[name] !== 'string') return false
  return Number.isInteger(bodyBytes) && bodyBytes >= 0 && bodyBytes <= availableBytes
}
