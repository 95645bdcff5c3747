import type { Socket } from 'node:net'
import type { ByteBudget } from '../../base/byte-budget.ts'
import { releaseSource } from '../../base/byte-source.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { ErrorBoundary } from '../../base/error-boundary.ts'
import type { ItemHandle } from '../../base/high-churn-set.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import type { LogFields } from '../../base/logger.ts'
import type { MemoryPool } from '../../base/memory-pool.ts'
import { type DirectReader, enableDirectRead } from '../../base/socket-direct-read.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { FrameSplitter, type FrameStep } from '../../protocol/frame-splitter.ts'
import { ClientConnectionInfo } from './client-connection-info.ts'
import { detectForeignProtocol } from './detect-foreign-protocol.ts'
import type { FileRegionSender } from './file-region-sender.ts'
import type { FrameBufferPool } from './frame-buffer-pool.ts'
import { type ExchangeOwner, KafkaExchange } from './kafka-exchange.ts'
import { ReadBufferSelector } from './read-buffer-selector.ts'
import type { RequestDispatcher } from './request-dispatcher.ts'
import { requestBytesMax, UNCHECKED_BYTES_MAX } from './request-limits.ts'
import {
  SASL_REQUEST_BYTES_MAX,
  SaslServerAuthenticator,
  type SaslServerOptions,
} from './sasl-server-authenticator.ts'
import { SocketResponseWriter } from './socket-response-writer.ts'
import type { TrafficCounters } from './traffic-counters.ts'
import { stallMsMax, TransferRateMonitor } from './transfer-rate-monitor.ts'
import type { EvictableConnection, UnreadResponseLimiter } from './unread-response-limiter.ts'

/** The dependencies and limits shared by all connections of one Kafka listener. */
export interface KafkaConnectionContext {
  readonly listenerName: string
  readonly dispatcher: RequestDispatcher
  /** Limits the bytes of requests in memory. */
  readonly budget: ByteBudget
  /**
   * A separate request memory budget for unauthenticated clients, so that they cannot starve other clients.
   */
  readonly unauthenticatedBudget: ByteBudget
  /** Tracks the memory retained by parked requests, such as long polls. */
  readonly waiting: MemoryPool
  readonly unread: UnreadResponseLimiter
  readonly memory: FrameBufferPool
  readonly traffic: TrafficCounters
  /** Whether sockets read directly into the buffers of `memory`, if Node supports it. */
  readonly readsDirectly: boolean
  readonly sender: FileRegionSender
  readonly environment: Environment
  readonly log: LogThrottle
  readonly errorBoundary: ErrorBoundary
  readonly frameBytesMax: number
  /** The SASL configuration, or null if the listener does not use SASL. */
  readonly login: SaslServerOptions | null
  readonly idleMsMax: number
}

const SIZE_BYTES = 4
/** The maximum number of pipelined Produce requests per connection. */
const PIPELINED_MAX = 64
/**
 * The maximum bytes of pipelined requests: about what a disk writes in 20 ms. More would only wait in memory
 * and fall out of the cache.
 */
const PIPELINED_BYTES_MAX = 8 * 1024 * 1024
/** The connection stops reading requests while its unsent responses exceed this size. */
const UNSENT_BYTES_MAX = 1024 * 1024
/**
 * Requests within this size and within UNQUEUED_BUDGET_FRACTION of the memory budget never wait for memory,
 * so small requests are always served.
 */
const UNQUEUED_BYTES_MAX = 16 * 1024
const UNQUEUED_BUDGET_FRACTION = 1 / 16_384

/**
 * The server side of one Kafka client connection. Requests are handled and responses are sent in arrival
 * order. Only Produce is pipelined; any other request waits until all earlier requests have completed.
 *
 * Reading pauses while the request memory budget is exhausted, a request is waiting for earlier ones, unsent
 * responses pile up, or the client is muted.
 */
export class Connection implements ExchangeOwner, DirectReader, EvictableConnection {
  readonly info: ClientConnectionInfo
  readonly #socket: Socket
  readonly #context: KafkaConnectionContext
  readonly #onClosed: () => void
  readonly #splitter: FrameSplitter
  readonly #target: ReadBufferSelector
  readonly #writer: SocketResponseWriter
  readonly #authenticator: SaslServerAuthenticator | null
  /**
   * The dispatched requests in arrival order. Each is removed once it and all earlier requests have settled.
   */
  readonly #exchanges: KafkaExchange[] = []
  /** The bytes of dispatched requests whose responses have not been sent. */
  #inFlightBytes = 0
  unreadBytes = 0
  readonly #unreadSlot: ItemHandle<EvictableConnection>
  /** Whether the in-flight requests belong to an API that allows pipelining. */
  #isPipelining = false
  /** A complete request that is waiting to be dispatched. */
  #pendingFrame: FrameStep | null = null
  /** The memory reserved for the request that is being read or is waiting to be dispatched. */
  #leasedBytes = 0
  #awaitedLeaseBytes = 0
  /** Whether the current request started to arrive before the client authenticated. */
  #isRequestUnauthenticated = false
  #muteTimer: Timer | null = null
  #mutedUntilMs = 0
  /** Null while the next request waits for other connections to be served. */
  #timeSlice: TimeSlice | null
  /**
   * Whether new requests are handled. Once false, the connection closes after all responses have been sent.
   */
  #isOpen = true
  /** Whether responses are dropped because the client has disconnected or the connection is closing. */
  #isDiscardingResponses = false
  #hasInputEnded = false
  #isReading = false
  #isPumping = false
  #frameCount = 0
  readonly #inputRate = new TransferRateMonitor()
  readonly #outputRate = new TransferRateMonitor()
  #lastBytesRead = 0
  #lastOutputProgress = 0
  #lastActivityMs: number

  /** Takes ownership of `accepted`, which must be a paused socket from a server with `pauseOnConnect`. */
  constructor(accepted: Socket, context: KafkaConnectionContext, onClosed: () => void) {
    this.#context = context
    this.#onClosed = onClosed
    this.#timeSlice = new TimeSlice(context.environment)
    this.#splitter = new FrameSplitter(context.frameBytesMax, context.memory)
    this.#target = new ReadBufferSelector(this.#splitter, context.memory)
    const socket = (context.readsDirectly ? enableDirectRead(accepted, this) : null) ?? accepted
    this.#socket = socket
    this.info = new ClientConnectionInfo(socket, context.listenerName)
    this.#writer = new SocketResponseWriter(socket, context.sender, this.#pump, (error) =>
      this.#onConnectionError(error),
    )
    this.#authenticator =
      context.login === null ? null : new SaslServerAuthenticator(this.info, context.login, () => this.end())
    this.#lastActivityMs = context.environment.monotonicMs()
    this.info.connectedMs = this.#lastActivityMs
    this.#unreadSlot = context.unread.register(this)
    context.errorBoundary.guard(socket, this)
    socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    socket.on('end', () => {
      this.#hasInputEnded = true
      this.#pump()
    })
    socket.on('error', (error) => this.#onConnectionError(error))
    socket.on('close', () => this.destroy())
    this.#setReading(true)
  }

  /**
   * Returns the buffer for the next read (see `DirectReader`). A client with requests in flight is expected
   * to send more.
   */
  nextBuffer(): Buffer {
    return this.#target.next(this.#exchanges.length > 0)
  }

  onRead(count: number): void {
    try {
      // TLS delivers a large request in hundreds of chunks.
      if (!this.#target.filled(count)) return
      this.#pump()
      this.#target.finishRead()
    } catch (error) {
      this.onInternalError(error)
    }
  }

  #onData(chunk: Buffer): void {
    this.#splitter.push(chunk)
    this.#pump()
  }

  get remoteAddress(): string {
    return `${this.info.clientHost}:${this.info.clientPort}`
  }

  /** Stops handling new requests, and closes the connection once the in-flight responses have been sent. */
  end(): void {
    this.#isOpen = false
    this.#pump()
  }

  /** Closes the connection immediately. Running handlers continue, but their responses are dropped. */
  destroy(): void {
    if (this.info.closed) return
    this.#discardResponses()
    this.#socket.destroy()
    this.#writer.close()
    this.#muteTimer?.cancel()
    this.#authenticator?.close()
    const budget = this.#budgetFor(this.#isRequestUnauthenticated)
    if (this.#awaitedLeaseBytes > 0) budget.cancel(this.#onLeaseGranted)
    budget.release(this.#leasedBytes)
    this.#leasedBytes = 0
    if (this.#pendingFrame?.buffer) this.#context.memory.release(this.#pendingFrame.buffer)
    this.#pendingFrame = null
    this.#target.release()
    this.#context.unread.unregister(this.#unreadSlot)
    this.info.close((error) => this.onInternalError(error))
    this.#onClosed()
  }

  evict(): void {
    const { unreadBytes } = this
    this.closeWithWarning('memory limit for responses that clients have not read was reached', {
      unreadBytes,
    })
  }

  /** Whether the client has sent at least one byte. */
  get hasReceivedData(): boolean {
    return this.#socket.bytesRead > 0
  }

  /** Whether the client has authenticated. Always true if the listener does not require SASL. */
  get isAuthenticated(): boolean {
    return this.#authenticator?.isAuthenticated !== false
  }

  /**
   * Closes the connection if the client has been idle, stalled or too slow for too long, or if its session was
   * revoked. Call periodically.
   */
  checkProgress(nowMs: number): void {
    // Pending responses are still sent, because a client may have changed its own password.
    if (this.info.session?.isRevoked?.() === true) this.end()
    const bytesRead = this.#socket.bytesRead
    const outputProgress = this.#writer.progressBytes
    if (bytesRead !== this.#lastBytesRead || outputProgress !== this.#lastOutputProgress) {
      this.#lastBytesRead = bytesRead
      this.#lastOutputProgress = outputProgress
      this.#lastActivityMs = nowMs
      this.#checkTransferRates(nowMs)
      return
    }
    const unsentBytes = this.#writer.pendingBytes
    const inactiveMs = nowMs - this.#lastActivityMs
    if (unsentBytes > 0) {
      if (inactiveMs >= stallMsMax(false))
        this.closeWithWarning('client stopped reading responses', { unsentBytes })
    } else if (this.#muteTimer !== null && this.#exchanges.length === 0) {
      // A muted socket is not read, so a disconnect would go unnoticed.
      this.#closeIfIdle(inactiveMs)
    } else if (!this.#isReading) {
      this.#lastActivityMs = nowMs
    } else if (!this.#splitter.isAtBoundary) {
      if (inactiveMs >= stallMsMax(this.#isHoldingContendedMemory))
        this.closeWithWarning('client stalled in the middle of a request')
    } else if (this.#exchanges.length > 0) {
      this.#lastActivityMs = nowMs
    } else this.#closeIfIdle(inactiveMs)
  }

  #closeIfIdle(inactiveMs: number): void {
    if (inactiveMs < this.#context.idleMsMax) return
    this.#context.log.log('debug', 'idle connection closed', this.info.logFields)
    this.destroy()
  }

  /** Closes the connection if the client transfers data so slowly that it only ties up resources. */
  #checkTransferRates(nowMs: number): void {
    const isReading = this.#isReading && !this.#splitter.isAtBoundary
    const isSendingSlowly = this.#inputRate.isTooSlow(
      isReading ? this.#frameCount : -1,
      this.#socket.bytesRead,
      nowMs,
      this.#isHoldingContendedMemory,
    )
    const { pendingBytes, sentCount, progressBytes } = this.#writer
    const isReadingSlowly = this.#outputRate.isTooSlow(
      pendingBytes > 0 ? sentCount : -1,
      progressBytes,
      nowMs,
      false,
    )
    if (isSendingSlowly) this.closeWithWarning('client is sending a request too slowly')
    else if (isReadingSlowly)
      this.closeWithWarning('client is reading responses too slowly', { unsentBytes: pendingBytes })
  }

  onCharged({ isUnauthenticated }: KafkaExchange, bytes: number): void {
    this.#budgetFor(isUnauthenticated).charge(bytes)
    this.#inFlightBytes += bytes
  }

  tryPark(exchange: KafkaExchange, retainedBytes: number): boolean {
    exchange.parkedUser ??= this.info.principal.name
    const waiting = this.#context.waiting.of(exchange.parkedUser)
    if (retainedBytes > this.#unqueuedBytesMax && !waiting.fits(retainedBytes)) return false
    const addedBytes = this.#isDiscardingResponses ? 0 : retainedBytes - exchange.parkedBytes
    exchange.parkedBytes += addedBytes
    waiting.add(addedBytes)
    const { leasedBytes } = exchange
    exchange.leasedBytes = 0
    this.#inFlightBytes -= leasedBytes
    this.#budgetFor(exchange.isUnauthenticated).release(leasedBytes)
    return true
  }

  onSettled(exchange: KafkaExchange): void {
    if (this.#isDiscardingResponses) {
      this.#drop(exchange)
      return
    }
    while (
      !this.#isDiscardingResponses &&
      this.#exchanges.length > 0 &&
      this.#exchanges[0]!.outcome !== 'pending'
    )
      this.#applyOutcome(this.#exchanges.shift()!)
    if (!this.#isPipelining && this.#timeSlice?.isExpired) this.#yieldToOtherConnections()
    this.#pump()
  }

  /** Keeps a series of requests that need no I/O from adding up to one long pause of the event loop. */
  #yieldToOtherConnections(): void {
    const { environment } = this.#context
    const resume = (): void => {
      this.#timeSlice = new TimeSlice(environment)
      this.#pump()
    }
    this.#timeSlice = null
    // The event loop polls the other sockets only after the first deferred callback.
    environment.defer(() => (this.#pendingFrame === null ? resume() : environment.defer(resume)))
  }

  onFinished(exchange: KafkaExchange): void {
    const buffer = exchange.takeBuffer()
    if (buffer !== null) this.#context.memory.release(buffer)
    this.#inFlightBytes -= exchange.leasedBytes
    this.#budgetFor(exchange.isUnauthenticated).release(exchange.leasedBytes)
    this.#releaseParkedBytes(exchange)
    if (exchange.isCountedAsUnread) this.#addUnreadBytes(-exchange.unsharedBytes)
  }

  #addUnreadBytes(bytes: number): void {
    this.unreadBytes += bytes
    this.#context.unread.add(bytes)
  }

  #releaseParkedBytes(exchange: KafkaExchange): void {
    if (exchange.parkedBytes === 0) return
    this.#context.waiting.of(exchange.parkedUser).add(-exchange.parkedBytes)
    exchange.parkedBytes = 0
  }

  #applyOutcome(exchange: KafkaExchange): void {
    if (exchange.outcome === 'response') {
      this.#context.traffic.sentBytes += exchange.byteLength
      this.#writer.push(exchange)
      exchange.isCountedAsUnread = true
      this.#addUnreadBytes(exchange.unsharedBytes)
    } else this.#drop(exchange)
    if (this.info.closed) return
    if (exchange.muteMs > 0) this.#mute(exchange.muteMs)
    if (exchange.outcome === 'close') this.#discardResponses()
  }

  #drop(exchange: KafkaExchange): void {
    releaseSource(exchange)
    exchange.onDone()
  }

  /** Stops handling requests and drops every response that has not been passed to the writer. */
  #discardResponses(): void {
    this.#isOpen = false
    this.#isDiscardingResponses = true
    for (const exchange of this.#exchanges)
      if (exchange.outcome === 'pending') this.#releaseParkedBytes(exchange)
      else this.#drop(exchange)
    this.#exchanges.length = 0
  }

  /**
   * Makes all possible progress on the connection. Runs again whenever input arrives, memory is granted, a
   * request settles, output drains or a mute ends.
   */
  readonly #pump = (): void => {
    if (this.#isPumping || this.info.closed) return
    this.#isPumping = true
    let needsInput = false
    try {
      needsInput = this.#handleBufferedRequests()
    } catch (error) {
      this.onInternalError(error)
    }
    this.#isPumping = false
    if (this.info.closed) return
    if (needsInput && this.#hasInputEnded) this.#discardResponses()
    if (!this.#isOpen && this.#exchanges.length === 0 && this.#writer.pendingBytes === 0) this.destroy()
    else this.#setReading(needsInput)
  }

  /** Handles the buffered requests. Returns true if only missing input prevents further progress. */
  #handleBufferedRequests(): boolean {
    while (this.#canProceed()) {
      if (this.#pendingFrame === null && !this.#readFrame()) return this.#awaitedLeaseBytes === 0
      if (!this.#canHandle(this.#pendingFrame!.frame)) break
      this.#handlePendingFrame()
    }
    return false
  }

  #canProceed(): boolean {
    if (!this.#isOpen || this.#muteTimer !== null || this.#awaitedLeaseBytes > 0) return false
    return this.#writer.pendingBytes <= UNSENT_BYTES_MAX
  }

  /**
   * Reads the next request into `#pendingFrame`. Returns false if input is missing, memory is not yet granted
   * (`#awaitedLeaseBytes` > 0), or the connection was closed.
   */
  #readFrame(): boolean {
    for (;;) {
      const step = this.#splitter.next()
      if (step.kind === 'frame') {
        this.#pendingFrame = step
        this.#frameCount++
        return true
      }
      if (step.kind === 'more') return false
      if (step.kind === 'invalid') {
        this.#rejectInvalidSize(step.size)
        return false
      }
      if (step.bytes > UNCHECKED_BYTES_MAX && !this.#checkRequestSize(step.bytes)) return false
      const bytes = step.bytes + SIZE_BYTES
      this.#isRequestUnauthenticated = !this.isAuthenticated
      const budget = this.#budgetFor(this.#isRequestUnauthenticated)
      if (bytes <= this.#unqueuedBytesMax) budget.charge(bytes)
      else if (!budget.acquire(bytes, this.#onLeaseGranted)) {
        this.#awaitedLeaseBytes = bytes
        return false
      }
      this.#leasedBytes = bytes
      this.#splitter.grant()
    }
  }

  #budgetFor(isUnauthenticated: boolean): ByteBudget {
    return isUnauthenticated ? this.#context.unauthenticatedBudget : this.#context.budget
  }

  get #unqueuedBytesMax(): number {
    return Math.min(UNQUEUED_BYTES_MAX, this.#context.budget.capacityBytes * UNQUEUED_BUDGET_FRACTION)
  }

  /** Whether the partly read request has reserved memory that other connections are waiting for. */
  get #isHoldingContendedMemory(): boolean {
    return this.#leasedBytes > 0 && this.#budgetFor(this.#isRequestUnauthenticated).waitingCount > 0
  }

  /**
   * Returns whether a request of this size may be read. Returns false if its API key has not arrived yet, or
   * after closing the connection because the request is too large.
   */
  #checkRequestSize(size: number): boolean {
    if (!this.isAuthenticated) {
      if (size <= SASL_REQUEST_BYTES_MAX) return true
      this.closeWithWarning('request too large for an unauthenticated client', { size })
      return false
    }
    const apiKey = this.#splitter.peekInt16()
    if (apiKey === null) return false
    const sizeMax = requestBytesMax(apiKey)
    if (size <= sizeMax) return true
    this.closeWithWarning('request too large for its API', { apiKey, size, sizeMax })
    return false
  }

  readonly #onLeaseGranted = (): void => {
    this.#leasedBytes = this.#awaitedLeaseBytes
    this.#awaitedLeaseBytes = 0
    try {
      this.#splitter.grant()
      this.#target.release()
    } catch (error) {
      this.onInternalError(error)
    }
    // Defer to avoid deep recursion: handling a request releases memory, and many connections may be waiting
    // for it.
    process.nextTick(this.#pump)
  }

  #canHandle(frame: Buffer): boolean {
    if (this.#exchanges.length === 0) return this.#timeSlice !== null
    const { dispatcher } = this.#context
    if (this.#exchanges.length >= PIPELINED_MAX || this.#inFlightBytes >= PIPELINED_BYTES_MAX) return false
    return this.#isPipelining && dispatcher.canPipeline(frame)
  }

  #handlePendingFrame(): void {
    const { frame, buffer } = this.#pendingFrame!
    const { dispatcher, traffic } = this.#context
    traffic.receivedBytes += frame.length + SIZE_BYTES
    this.#isPipelining = dispatcher.canPipeline(frame)
    const exchange = new KafkaExchange(this, this.#leasedBytes, this.#isPipelining ? buffer : null)
    exchange.isUnauthenticated = this.#isRequestUnauthenticated
    this.#pendingFrame = null
    this.#leasedBytes = 0
    this.#exchanges.push(exchange)
    this.#inFlightBytes += exchange.leasedBytes
    if (this.#authenticator === null || this.#authenticator.admit(exchange, frame))
      dispatcher.dispatch(exchange, frame)
    this.info.clientId = exchange.clientId
  }

  #setReading(isReading: boolean): void {
    if (isReading === this.#isReading) return
    this.#isReading = isReading
    if (isReading) this.#socket.resume()
    else this.#socket.pause()
  }

  #mute(muteMs: number): void {
    const { environment } = this.#context
    const untilMs = environment.monotonicMs() + muteMs
    if (this.#muteTimer !== null && untilMs <= this.#mutedUntilMs) return
    this.#muteTimer?.cancel()
    this.#mutedUntilMs = untilMs
    this.#muteTimer = environment.setTimer(muteMs, () => {
      this.#muteTimer = null
      this.#pump()
    })
  }

  #rejectInvalidSize(size: number): void {
    const protocol = detectForeignProtocol(size)
    if (protocol === null) this.closeWithWarning('invalid request size', { size })
    else this.closeWithWarning(`${protocol} on the Kafka port`)
  }

  onInternalError(error: unknown): void {
    this.#context.errorBoundary.close(this, error)
  }

  /** Logs the reason and closes the connection immediately. */
  closeWithWarning(reason: string, fields: LogFields = {}): void {
    this.#context.log.log('warn', `${reason}: closing the connection`, { ...this.info.logFields, ...fields })
    this.destroy()
  }

  /**
   * Closes the connection after an I/O error. A client disconnect is logged at debug level, and a failure to
   * read response data as a warning.
   */
  #onConnectionError(error: Error): void {
    if (this.info.closed) return
    const level = this.#socket.destroyed ? 'debug' : 'warn'
    this.#context.log.log(level, 'connection lost', { ...this.info.logFields, reason: error.message })
    this.destroy()
  }
}
