import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { REQUEST_UNITS, UNIT_BYTES } from '../admission/fair-queue.ts'

/** The most requests that a client may send on a connection without waiting for responses. */
const UNANSWERED_MAX = 100
/** An estimate of the objects that Node creates for a request and its response. */
const REQUEST_BYTES = 2_048
/** The part of a body that Node reads before the request is served: the high-water mark of the stream. */
const UNREAD_BODY_BYTES = 16 * 1024
/** The response to a change is sent until the user holds this multiple of its memory limit. */
const CHANGE_OVERDRAFT = 2
/** llhttp stops parsing the current chunk when a callback returns this. */
const STOP_PARSING = 2

/** A request with its response, and the memory that is counted for them until the response has been sent. */
export interface HttpExchange {
  readonly connection: HttpConnection
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** The declared size of the body, up to the maximum. 0 for a chunked body. */
  readonly bodyBytes: number
  heldBytes: number
  /** False if the request did not fit into memory. Its body is being discarded. */
  readonly isAdmitted: boolean
}

const NO_INPUT: readonly (Buffer | null)[] = []
let idleSequence = 0

/**
 * One HTTP connection. Its requests are started in order, and only one of them at a time is in a user's queue, so that
 * pipelining gains nothing over the other connections in that queue.
 */
export class HttpConnection {
  readonly slot: ClientSlot
  /** The Authorization header of the slot's user. A proxy may send the requests of several users on one connection. */
  authorization: string | undefined
  /** In the order of the requests. */
  readonly unanswered: HttpExchange[] = []
  readonly #socket: Socket
  readonly #start: (exchange: HttpExchange) => void
  /** The number of exchanges at the end of `unanswered` that are not in a queue yet. */
  #unqueuedCount = 0
  #isStarting = false
  /** Input that waits in the user's queue before it is parsed. null stands for the end of the input. */
  #unparsed = NO_INPUT
  readonly #push: Socket['push']
  /** Whether input is being parsed in a time slice that also covers the start of one request. */
  #hasSlice = false
  #idleSince = ++idleSequence

  /** `start` is called in a time slice of the user. It must call `started`, now or later. */
  constructor(socket: Socket, slot: ClientSlot, start: (exchange: HttpExchange) => void) {
    this.#socket = socket
    this.#start = start
    this.slot = slot
    slot.close = () => socket.destroy()
    // A client that is still sending its request may never finish it.
    slot.idleSince = () => (this.#isBusy ? null : this.#idleSince)
    socket.once('close', () => this.#closed())
    this.#push = socket.push.bind(socket)
    socket.push = (chunk: Buffer | null) => this.#arrived(chunk)
  }

  /** Closes the connection unless a request is in progress. */
  closeIfIdle(): void {
    if (this.unanswered.length === 0) this.#socket.destroy()
  }

  get #isBusy(): boolean {
    return this.#unparsed.length > 0 || this.unanswered.some(({ request }) => request.complete)
  }

  /**
   * Holds input back while the user's queue has a backlog. Parsing then counts toward the user's time, and the objects of
   * a request are not alive while it waits. Returns whether Node may read more, as `Readable.push` does.
   */
  #arrived(chunk: Buffer | null): boolean {
    const { slot } = this
    const { queue } = slot.account
    const bytes = chunk?.length ?? 0
    const isFirst = this.#unparsed.length === 0
    if (isFirst && (chunk === null || !queue.hasBacklog)) return this.#push(chunk)
    if (!slot.fits(bytes)) {
      // `receive` rejects the request.
      this.#parse(false)
      return this.#push(chunk)
    }
    this.#unparsed = isFirst ? [chunk] : [...this.#unparsed, chunk]
    slot.add(bytes)
    if (isFirst) queue.submit(REQUEST_UNITS + bytes / UNIT_BYTES, this.#parseInSlice)
    return isFirst && this.#socket.readableLength === 0
  }

  readonly #parseInSlice = (): void => this.#parse(true)

  #parse(hasSlice: boolean): void {
    const chunks = this.#unparsed
    this.#unparsed = NO_INPUT
    this.#hasSlice = hasSlice
    for (const chunk of chunks) {
      this.slot.add(-(chunk?.length ?? 0))
      if (!this.#socket.destroyed) this.#push(chunk)
    }
    this.#hasSlice = false
  }

  /** Queues a request whose headers have arrived. Closes the connection if pipelined requests exceed a limit. */
  receive(request: IncomingMessage, response: ServerResponse, bodyBytesMax: number): void {
    const bodyBytes = Math.min(Number(request.headers['content-length'] ?? 0), bodyBytesMax)
    const bytes = REQUEST_BYTES + headBytesOf(request) + Math.min(bodyBytes, UNREAD_BODY_BYTES)
    const isAdmitted = this.slot.fits(bytes)
    const { length } = this.unanswered
    if (this.#socket.destroyed || length >= UNANSWERED_MAX || (length > 0 && !isAdmitted)) {
      this.#abort(isAdmitted ? 'pipelined requests per connection' : MEMORY_LIMIT_NAME)
      return
    }
    const exchange = { connection: this, request, response, bodyBytes, heldBytes: 0, isAdmitted }
    if (isAdmitted) this.hold(exchange, bytes)
    else request.resume()
    this.unanswered.push(exchange)
    this.#unqueuedCount++
    response.on('close', () => this.#answered(exchange))
    if (!this.#isStarting) this.started()
  }

  /** Reserves memory for the rest of the body, before it is read. Returns false if it does not fit. */
  reserveBody(exchange: HttpExchange): boolean {
    const { request, bodyBytes, isAdmitted } = exchange
    const bytes = Math.max(0, bodyBytes - UNREAD_BODY_BYTES)
    // Unread responses may have filled the user's share since this request arrived.
    if (!isAdmitted || !this.slot.fits(Math.max(1, bytes))) {
      this.slot.rejected(MEMORY_LIMIT_NAME)
      return false
    }
    this.hold(exchange, bytes)
    // An explicitly paused stream does not start to flow for a new listener.
    if (request.headers['transfer-encoding'] !== undefined)
      request.pause().on('data', ({ length }: Buffer | string) => {
        if (this.slot.fits(length)) this.hold(exchange, length)
        else this.#abort(MEMORY_LIMIT_NAME)
      })
    return true
  }

  /** Counts memory until the response has been sent. */
  hold(exchange: HttpExchange, bytes: number): void {
    if (exchange.response.destroyed) return
    exchange.heldBytes += bytes
    this.slot.add(bytes)
  }

  /**
   * Counts a large response. Returns false if the user's memory was already full: many small requests can be in progress
   * before their first response is counted. The connection is then closed if the response cannot be replaced by an error.
   */
  holdResponse(exchange: HttpExchange, bytes: number): boolean {
    const isRead = exchange.request.method === 'GET'
    const { usedBytes, capacityBytes } = this.slot.account.memory
    const fits = isRead ? this.slot.fits(1) : usedBytes < capacityBytes * CHANGE_OVERDRAFT
    if (fits) this.hold(exchange, bytes)
    else if (isRead) this.slot.rejected(MEMORY_LIMIT_NAME)
    else this.#abort(MEMORY_LIMIT_NAME)
    return fits
  }

  /** The current request has reached its route or was rejected. Queues the next one. */
  started(): void {
    this.#isStarting = this.#unqueuedCount > 0
    if (!this.#isStarting) return
    const exchange = this.unanswered.at(-this.#unqueuedCount--)!
    const { account, endpoint } = this.slot
    const { authorization = exchange.request.headers.authorization } = this
    const sender =
      authorization === exchange.request.headers.authorization ? account : endpoint.unauthenticated
    const bodyUnits = sender.user === null ? 0 : exchange.bodyBytes / UNIT_BYTES
    if (this.#hasSlice && sender.queue.isRunning) {
      this.#hasSlice = false
      sender.queue.spend(bodyUnits)
      this.#start(exchange)
    } else
      sender.queue.submit(REQUEST_UNITS + bodyUnits, () => {
        if (!this.#socket.destroyed) this.#start(exchange)
      })
  }

  #answered(exchange: HttpExchange): void {
    const index = this.unanswered.indexOf(exchange)
    if (index < 0) return
    if (index >= this.unanswered.length - this.#unqueuedCount) this.#unqueuedCount--
    this.unanswered.splice(index, 1)
    this.slot.add(-exchange.heldBytes)
    this.#idleSince = ++idleSequence
  }

  #abort(limit: string): void {
    if (!this.#socket.destroyed) this.slot.rejected(limit)
    // Node would go on to create objects for each of the thousands of requests that fit into one read.
    const { parser } = this.#socket as { parser?: { onIncoming: unknown } | null }
    if (parser) parser.onIncoming = () => STOP_PARSING
    this.#socket.destroy()
  }

  #closed(): void {
    this.#unqueuedCount = 0
    // Node notifies only the response that was next to be sent.
    for (const { response } of this.unanswered.splice(0)) {
      response.destroy()
      response.emit('close')
    }
  }
}

function headBytesOf({ url = '', rawHeaders }: IncomingMessage): number {
  let bytes = url.length
  for (const text of rawHeaders) bytes += text.length
  return bytes
}
