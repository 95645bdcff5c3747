import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { ByteCollector } from '../../base/byte-collector.ts'
import { mergeUnreadInput } from '../../base/merge-unread-input.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { REQUEST_UNITS, UNIT_BYTES } from '../admission/fair-queue.ts'
import { CLIENT_CLOSED_STATUS, type HttpRequestStats } from '../admission/http-request-stats.ts'
import { type LargeReservation, reserveLargeBody, SMALL_BODY_BYTES_MAX } from './large-bodies.ts'

/** The most requests that a client may send on a connection without waiting for responses. */
const PIPELINED_REQUESTS_MAX = 100
/** The estimated heap size of the objects that Node creates for a request and its response. */
const REQUEST_OVERHEAD_BYTES = 2_048
/** The estimated memory of the Buffer that Node creates for each piece of a body, however small. */
const PIECE_BYTES_MIN = 512
/** The estimated heap size of a header's name or value, without its characters. */
const STRING_OVERHEAD_BYTES = 32
/** The part of a body that is reserved together with its headers. */
const EARLY_BODY_BYTES = 16 * 1024
/**
 * Responses to mutating (non-GET) requests are sent until the user's memory usage reaches this multiple of
 * its limit.
 */
const MUTATION_OVERDRAFT_FACTOR = 2
/** Further unparsed chunks are merged, because one read can contain thousands of TLS records. */
const UNMERGED_CHUNKS_MAX = 16
/** llhttp stops parsing the current chunk when a callback returns this. */
const STOP_PARSING = 2

/** An HTTP request, its response, and the memory charged for them until the response has been sent. */
export interface HttpExchange {
  readonly connection: HttpConnection
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** The Content-Length, capped at the maximum body size. 0 for a chunked body. */
  readonly bodyBytes: number
  chargedBytes: number
  /** The part of `chargedBytes` that covers the body and the trailers. */
  chargedBodyBytes: number
  /**
   * The body bytes that `reserveBody` has yet to charge, or null if bytes are charged on arrival. Node reads ahead
   * at most 128 KiB of a request that is not pipelined. Charging that before the login would let unauthenticated
   * clients make valid requests fail.
   */
  readAheadBytes: number | null
  /** The request body, if its route has `rawJsonFields`. For a large body, the result of `digestEnvelope`. */
  rawBody?: Buffer | string
  /** See `reserveLargeBody`. Once this is set, the bytes of the body are not charged as request memory. */
  largeReservation?: LargeReservation
  /** The work of the route on a large body, which keeps that body even if the client disconnects. */
  handling?: Promise<unknown>
  /** False if the request exceeded the memory limit. Its body is then discarded. */
  readonly isAdmitted: boolean
  /** The monotonic time at which the headers were parsed. */
  readonly receivedMs: number
  /** Null until the request has been routed. */
  route: HttpRoute | null
  /** False for a long poll or a stream, whose duration depends on the client. */
  isTimed: boolean
}

const NO_INPUT: readonly (Buffer | null)[] = []
let idleSequence = 0

/**
 * One HTTP connection. Its requests start in order, and only one at a time is in a user's `FairQueue`, so
 * pipelining gives no advantage over other connections.
 */
export class HttpConnection {
  readonly slot: ClientSlot
  /**
   * The Authorization header or session ID that last authenticated on this connection. A proxy may send the
   * requests of several users on one connection.
   */
  authorization: string | undefined
  /** The exchanges whose response has not been sent completely, in request order. */
  readonly pendingExchanges: HttpExchange[] = []
  readonly #socket: Socket
  readonly #stats: HttpRequestStats
  readonly #start: (exchange: HttpExchange) => void
  /** The number of exchanges at the end of `pendingExchanges` that have not been submitted to a queue yet. */
  #unqueuedCount = 0
  #isStarting = false
  /** Input that waits in the user's queue before it is parsed. null stands for the end of the input. */
  #unparsed = NO_INPUT
  #mergedChunks: ByteCollector | null = null
  readonly #push: Socket['push']
  /** Whether input is being parsed in a time slice that also covers the start of one request. */
  #hasSlice = false
  #idleSince = ++idleSequence

  /**
   * Creates the request scheduling state of one HTTP connection.
   * @param start Starts a request, in a time slice of the user. It must eventually call `startNext`.
   */
  constructor(
    socket: Socket,
    slot: ClientSlot,
    stats: HttpRequestStats,
    start: (exchange: HttpExchange) => void,
  ) {
    this.#socket = socket
    this.#stats = stats
    this.#start = start
    this.slot = slot
    slot.close = () => socket.destroy()
    // A client that is still sending its request may never finish it.
    slot.idleSince = () => (this.#isBusy ? null : this.#idleSince)
    socket.once('close', () => this.#onClose())
    mergeUnreadInput(socket)
    this.#push = socket.push.bind(socket)
    socket.push = (chunk: Buffer | null) => this.#onData(chunk)
  }

  /** Closes the connection unless a request is in progress. */
  closeIfIdle(): void {
    if (this.pendingExchanges.length === 0) this.#socket.destroy()
  }

  get #isBusy(): boolean {
    return this.#unparsed.length > 0 || this.pendingExchanges.some(({ request }) => request.complete)
  }

  /**
   * Buffers socket input while the user's queue has a backlog. Parsing then counts toward the user's time,
   * and waiting requests allocate no objects. Returns whether Node may read more, as `Readable.push` does.
   */
  #onData(chunk: Buffer | null): boolean {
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
    if (chunk !== null && this.#unparsed.length >= UNMERGED_CHUNKS_MAX) {
      this.#mergedChunks ??= new ByteCollector()
      this.#mergedChunks.add(chunk)
      this.#unparsed = [...this.#unparsed.slice(0, UNMERGED_CHUNKS_MAX), this.#mergedChunks.bytes]
    } else this.#unparsed = isFirst ? [chunk] : [...this.#unparsed, chunk]
    slot.add(bytes)
    if (isFirst) slot.submit(REQUEST_UNITS + bytes / UNIT_BYTES, this.#parseInSlice)
    return isFirst && this.#socket.readableLength === 0
  }

  readonly #parseInSlice = (): void => this.#parse(true)

  #parse(hasSlice: boolean): void {
    const chunks = this.#unparsed
    this.#unparsed = NO_INPUT
    this.#mergedChunks = null
    this.#hasSlice = hasSlice
    for (const chunk of chunks) {
      this.slot.add(-(chunk?.length ?? 0))
      if (!this.#socket.destroyed) this.#push(chunk)
    }
    this.#hasSlice = false
  }

  /**
   * Queues a request whose headers have arrived. Closes the connection if pipelined requests exceed a limit.
   */
  receive(request: IncomingMessage, response: ServerResponse, bodyBytesMax: number): void {
    const { errorBoundary } = this.slot.endpoint
    errorBoundary.guard(request, this.slot)
    errorBoundary.guard(response, this.slot)
    const bodyBytes = Math.min(Number(request.headers['content-length'] ?? 0), bodyBytesMax)
    const headBytes = (request.url?.length ?? 0) + headerBytesOf(request.rawHeaders)
    const chargedBodyBytes = Math.min(bodyBytes, EARLY_BODY_BYTES)
    const bytes = REQUEST_OVERHEAD_BYTES + headBytes + chargedBodyBytes
    const isAdmitted = this.slot.fits(bytes)
    const { length } = this.pendingExchanges
    if (this.#socket.destroyed || length >= PIPELINED_REQUESTS_MAX || (length > 0 && !isAdmitted)) {
      this.#abort(isAdmitted ? 'pipelined requests per connection' : MEMORY_LIMIT_NAME)
      return
    }
    const exchange: HttpExchange = {
      connection: this,
      request,
      response,
      bodyBytes,
      chargedBytes: 0,
      chargedBodyBytes,
      readAheadBytes: length === 0 ? 0 : null,
      isAdmitted,
      receivedMs: this.#stats.clock.monotonicMs(),
      route: null,
      isTimed: true,
    }
    if (isAdmitted) this.chargeMemory(exchange, bytes)
    else request.resume()
    if (bodyBytes > 0 || request.headers['transfer-encoding'] !== undefined) this.#chargeOnArrival(exchange)
    this.pendingExchanges.push(exchange)
    this.#unqueuedCount++
    response.on('close', () => this.#onResponseClosed(exchange))
    if (!this.#isStarting) this.startNext()
  }

  /**
   * Charges what arrives beyond the reservation: a chunked body, a pipelined body that Node reads ahead,
   * trailers, and the overhead of tiny pieces, which can be hundreds of times their size.
   */
  #chargeOnArrival(exchange: HttpExchange): void {
    const { request } = exchange
    const { push } = request
    let receivedBytes = 0
    let pieceBytes = -REQUEST_OVERHEAD_BYTES
    request.push = (piece: Buffer | null): boolean => {
      receivedBytes += piece === null ? headerBytesOf(request.rawTrailers) : piece.length
      pieceBytes += PIECE_BYTES_MIN
      if (piece !== null && exchange.readAheadBytes !== null) exchange.readAheadBytes += piece.length
      if (receivedBytes > SMALL_BODY_BYTES_MAX && !exchange.largeReservation)
        this.#reserveChunkedBody(exchange)
      // Fastify's own limit is the highest possible one. It rejects the body once this property exceeds it.
      if (receivedBytes > SMALL_BODY_BYTES_MAX + (exchange.route?.valueLimit?.().bytes ?? Infinity))
        Object.assign(request, { receivedEncodedLength: Infinity })
      const bodyBytes = exchange.largeReservation ? 0 : receivedBytes - (exchange.readAheadBytes ?? 0)
      const totalBytes = Math.max(bodyBytes, pieceBytes)
      if (!this.#chargeBody(exchange, totalBytes)) this.#abort(MEMORY_LIMIT_NAME)
      return push.call(request, piece)
    }
  }

  /** Pauses a body of unknown size that turns out to be large, until there is memory for it. */
  #reserveChunkedBody(exchange: HttpExchange): void {
    const { request, response, route } = exchange
    if (route?.valueLimit === undefined || response.headersSent) return
    request.pause()
    void reserveLargeBody(exchange, route.valueLimit().bytes).then((isReserved) =>
      isReserved ? request.resume() : this.#socket.destroy(),
    )
  }

  /** Raises the charge for a body to `totalBytes`. Returns false if that does not fit. */
  #chargeBody(exchange: HttpExchange, totalBytes: number): boolean {
    const bytes = totalBytes - exchange.chargedBodyBytes
    if (bytes <= 0) return true
    if (!this.slot.fits(bytes)) return false
    exchange.chargedBodyBytes = totalBytes
    this.chargeMemory(exchange, bytes)
    return true
  }

  /** Reserves memory for the rest of the body, before it is read. Returns false if it does not fit. */
  reserveBody(exchange: HttpExchange): boolean {
    const totalBytes = Math.max(exchange.bodyBytes, exchange.readAheadBytes ?? 0)
    // Unread responses may have filled the user's share since this request arrived.
    const fits = exchange.isAdmitted && this.slot.fits(1) && this.#chargeBody(exchange, totalBytes)
    if (fits) exchange.readAheadBytes = null
    else this.slot.recordRejection(MEMORY_LIMIT_NAME)
    return fits
  }

  /** Charges request memory to the user until the response has been sent. */
  chargeMemory(exchange: HttpExchange, bytes: number): void {
    if (exchange.response.destroyed) return
    exchange.chargedBytes += bytes
    this.slot.add(bytes)
  }

  /**
   * Charges the memory of a large response. Returns false if the user was already at the memory limit, which
   * is possible because many small requests can start before their first response is charged. In that case a
   * non-GET request closes the connection, because its response cannot be replaced by an error.
   */
  chargeResponse(exchange: HttpExchange, bytes: number): boolean {
    const isRead = exchange.request.method === 'GET'
    const { usedBytes, capacityBytes } = this.slot.account.memory
    const fits = isRead ? this.slot.fits(1) : usedBytes < capacityBytes * MUTATION_OVERDRAFT_FACTOR
    if (fits) this.chargeMemory(exchange, bytes)
    else if (isRead) this.slot.recordRejection(MEMORY_LIMIT_NAME)
    else this.#abort(MEMORY_LIMIT_NAME)
    return fits
  }

  /**
   * Schedules the next pipelined request. Call it once the current request has reached its route or been
   * rejected.
   */
  startNext(): void {
    this.#isStarting = this.#unqueuedCount > 0
    if (!this.#isStarting) return
    const exchange = this.pendingExchanges.at(-this.#unqueuedCount--)!
    const { account, endpoint } = this.slot
    const { authorization = exchange.request.headers.authorization } = this
    const sender =
      authorization === exchange.request.headers.authorization ? account : endpoint.unauthenticated
    const bodyUnits = sender.user === null ? 0 : exchange.bodyBytes / UNIT_BYTES
    if (this.#hasSlice && sender.queue.isRunning) {
      this.#hasSlice = false
      sender.queue.spend(bodyUnits)
      this.#start(exchange)
    } else {
      const start = (): void => {
        if (!this.#socket.destroyed) this.#start(exchange)
      }
      this.slot.submit(REQUEST_UNITS + bodyUnits, start, sender)
    }
  }

  #onResponseClosed(exchange: HttpExchange): void {
    const index = this.pendingExchanges.indexOf(exchange)
    if (index < 0) return
    if (index >= this.pendingExchanges.length - this.#unqueuedCount) this.#unqueuedCount--
    this.pendingExchanges.splice(index, 1)
    this.slot.add(-exchange.chargedBytes)
    this.#idleSince = ++idleSequence
    this.#record(exchange)
  }

  #record({ route, response, receivedMs, isTimed }: HttpExchange): void {
    const durations = this.#stats.count(
      route,
      response.headersSent ? response.statusCode : CLIENT_CLOSED_STATUS,
    )
    if (isTimed) durations.record(this.#stats.clock.monotonicMs() - receivedMs)
  }

  #abort(limit: string): void {
    if (!this.#socket.destroyed) this.slot.recordRejection(limit)
    // Node would go on to create objects for each of the thousands of requests that fit into one read.
    const { parser } = this.#socket as { parser?: { onIncoming: unknown } | null }
    if (parser) parser.onIncoming = () => STOP_PARSING
    this.#socket.destroy()
  }

  #onClose(): void {
    this.#unqueuedCount = 0
    // Node notifies only the response that was next to be sent.
    for (const exchange of this.pendingExchanges.splice(0)) {
      this.#record(exchange)
      exchange.response.destroy()
      exchange.response.emit('close')
    }
  }
}

function headerBytesOf(rawHeaders: readonly string[]): number {
  let bytes = rawHeaders.length * STRING_OVERHEAD_BYTES
  for (const text of rawHeaders) bytes += text.length
  return bytes
}
