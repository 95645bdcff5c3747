import type { Readable } from 'node:stream'
import type { ByteBudget } from '../../base/byte-budget.ts'
import type { HttpResponse, HttpRoute } from '../../endpoint/http-route.ts'
import type { Principal } from '../../model/security/access-control.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import { CLIENT_CLOSED_STATUS, type HttpRequestStats } from '../admission/http-request-stats.ts'

/** The estimated heap size of the objects of a request and its response. */
export const REQUEST_OVERHEAD_BYTES = 2_048
/** The estimated heap size of a header's name or value, without its characters. */
export const STRING_OVERHEAD_BYTES = 32
/** A request is admitted only if there is memory for this much of its body. */
const EARLY_BODY_BYTES = 16 * 1024
/** Responses to changes are sent until the user's memory usage reaches this multiple of its limit. */
const MUTATION_OVERDRAFT_FACTOR = 2

/** The request line and the headers of a request, by lowercase name. */
export interface RequestHead {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string | undefined>>
}

/** The memory of one exchange in the budgets of its user and of its listener. */
export interface LargeReservation {
  readonly budgets: readonly ByteBudget[]
  bytes: number
  isGranted?: Promise<boolean>
}

/** The parts of a `ClientConnection` that its exchanges use. */
interface ExchangeConnection {
  readonly slot: ClientSlot
  readonly principal: Principal
  readonly localPort: number | undefined
  readonly owner: { readonly stats: HttpRequestStats }
  readonly exchanges: Set<Exchange>
  readonly destroyed: boolean
  onExchangeClosed(exchange: Exchange): void
  abort(): void
  destroy(): void
}

/**
 * A request and its response, over HTTP or a WebSocket. Its memory is charged to its user until the response has
 * been sent or the client has left.
 */
export abstract class Exchange implements RequestHead {
  readonly connection: ExchangeConnection
  readonly method: string
  readonly url: string
  readonly headers: RequestHead['headers']
  principal: Principal
  /** The size of the body, or null if it comes in chunks. */
  readonly declaredBytes: number | null
  /** The part of the body that has arrived. Null if that is nothing, or once the body is parsed. */
  body: Buffer | null = null
  /** Whether the whole request has arrived. */
  isReceived = false
  /** False if the request exceeded the memory limit on arrival. */
  readonly isAdmitted: boolean
  chargedBytes = 0
  /** See `requireLargeMemory`. Once this is set, the body is not charged as request memory. */
  largeReservation: LargeReservation | null = null
  /** The work of the route, which keeps a large body even if the client leaves. */
  handling: unknown = null
  /** Null until the request has been routed. */
  route: HttpRoute | null = null
  /** False for a long poll or a stream, whose duration depends on the client. */
  isTimed = true
  /** The status of the response, or null if none has been started. */
  status: number | null = null
  /** Whether the response is a stream that has not ended. */
  isStreaming = false
  isClosed = false
  readonly #receivedMs: number
  #isHeld = false
  #closeListeners: (() => void)[] | null = null
  #signal: AbortSignal | null = null

  /** @param bytes the memory of the request without its body */
  constructor(
    connection: ExchangeConnection,
    head: RequestHead,
    declaredBytes: number | null,
    bytes: number,
  ) {
    this.connection = connection
    this.method = head.method
    this.url = head.url
    this.headers = head.headers
    this.principal = connection.principal
    this.declaredBytes = declaredBytes
    this.#receivedMs = connection.owner.stats.clock.monotonicMs()
    this.isAdmitted = connection.slot.fits(bytes + Math.min(declaredBytes ?? 0, EARLY_BODY_BYTES))
    if (this.isAdmitted) this.charge(bytes)
    connection.exchanges.add(this)
  }

  get contentType(): string | undefined {
    return this.headers['content-type']
  }

  /** Sends a response whose body is not a stream. Does nothing if the client has left. */
  abstract send(response: HttpResponse): void

  /** Sends a response from a stream, and destroys the stream if the client leaves. */
  abstract stream(response: HttpResponse, body: Readable, onError: (error: unknown) => HttpResponse): void

  /** Resolves when more of the body has arrived or the exchange has closed. Lets up to `bytes` of it arrive. */
  async receive(_bytes: number): Promise<void> {}

  /** Waits until the client has read what a streamed response has buffered, or has left. False if there was none. */
  async waitForDrain(): Promise<boolean> {
    return false
  }

  /** Closes the connection after the response. */
  abstract endConnection(): void

  /** Sets the part of the body that has arrived with the request's head, and charges it. */
  setEarlyBody(body: Buffer): void {
    this.charge(body.length - (this.body?.length ?? 0))
    this.body = body
  }

  /** Charges request memory to the user until the exchange closes. A negative number frees memory. */
  charge(bytes: number): void {
    if (this.isClosed) return
    this.chargedBytes += bytes
    this.connection.slot.add(bytes)
  }

  /**
   * Charges the memory of a large response. Returns false if the user was already at the memory limit, which
   * is possible because many small requests can start before their first response is charged. In that case a
   * change closes the connection, because its response cannot be replaced by an error.
   */
  chargeResponse(bytes: number): boolean {
    const { slot } = this.connection
    const isRead = this.method === 'GET'
    const { usedBytes, capacityBytes } = slot.account.memory
    const fits = isRead ? slot.fits(1) : usedBytes < capacityBytes * MUTATION_OVERDRAFT_FACTOR
    if (fits) this.charge(bytes)
    else if (isRead) slot.recordRejection(MEMORY_LIMIT_NAME)
    else this.connection.abort()
    return fits
  }

  /**
   * Keeps the memory charged until the returned function is called, even if the client cancels the request or
   * leaves. A client could otherwise pile up work. Holds must not overlap.
   */
  hold(): () => void {
    const { slot } = this.connection
    const { chargedBytes } = this
    if (this.isClosed) slot.add(chargedBytes)
    slot.pin(chargedBytes)
    this.#isHeld = true
    return () => {
      this.#isHeld = false
      slot.unpin(chargedBytes)
      if (this.isClosed) slot.add(-this.chargedBytes)
    }
  }

  /** Calls `listener` when the exchange closes, or now if it has. */
  onClose(listener: () => void): void {
    this.#closeListeners ??= []
    if (this.isClosed) listener()
    else this.#closeListeners.push(listener)
  }

  /** Aborts when the exchange closes. It is created on first use, which is expensive. */
  get signal(): AbortSignal {
    if (this.#signal !== null) return this.#signal
    const controller = new AbortController()
    this.#signal = controller.signal
    this.onClose(() => controller.abort(CLOSED))
    return controller.signal
  }

  /** Frees the memory and counts the request, once the response has been sent or the client has left. */
  close(): void {
    if (this.isClosed) return
    const { connection } = this
    const { stats } = connection.owner
    this.isClosed = true
    if (!this.#isHeld) connection.slot.add(-this.chargedBytes)
    const durations = stats.count(this.route, this.status ?? CLIENT_CLOSED_STATUS)
    if (this.isTimed) durations.record(stats.clock.monotonicMs() - this.#receivedMs)
    connection.onExchangeClosed(this)
    if (this.#closeListeners !== null) for (const listener of this.#closeListeners) listener()
  }
}

/** The reason of all aborted signals. The default would capture a stack trace for each long poll. */
const CLOSED = new DOMException('This operation was aborted', 'AbortError')
