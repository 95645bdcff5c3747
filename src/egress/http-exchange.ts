import type { Dispatcher } from 'undici'
import { ByteCollector } from '../base/byte-collector.ts'
import type { Environment, Timer } from '../base/environment.ts'
import type { OutboundRequest, OutboundResponse, PendingRequest, SendErrorCode } from '../base/http-sender.ts'
import { ResponseHead } from './response-head.ts'

/** How much of an oversized response body is read and discarded so that the connection can be reused. */
const DRAIN_BYTES_MAX = 64 * 1024
/**
 * How long the caller waits for the rest of a response after its status line. The connection stays open until
 * the request's timeout, because the server may still be reading or processing the request.
 */
const REST_MS_MAX = 1_000

type Settle = (response: OutboundResponse | { readonly error: SendErrorCode }) => void

/**
 * The undici handler for one outbound request. It collects the response up to its size limit and enforces the
 * timeout. After a final status line, a failure results in that status, without a body.
 */
export class HttpExchange implements Dispatcher.DispatchHandler, PendingRequest {
  readonly response: Promise<OutboundResponse | { readonly error: SendErrorCode }>
  readonly #timer: Timer
  readonly #deferredResponses: DeferredResponses
  readonly #environment: Environment
  readonly #pending: Set<PendingRequest> | undefined
  readonly #needsBody: boolean
  #isDecidedByStatus = false
  #restTimer: Timer | null = null
  readonly #head = new ResponseHead(() => {
    this.#isDecidedByStatus = !this.#needsBody
    // undici parses first, so a response that arrives in one piece costs no timer.
    queueMicrotask(() => {
      if (this.#isDecidedByStatus && !this.isSettled)
        this.#restTimer = this.#environment.setTimer(REST_MS_MAX, () => {
          if (this.mayLinger()) this.#deliverHead()
        })
    })
  })
  #settle: Settle | null = null
  #controller: Dispatcher.DispatchController | null = null
  /** Whether the request is waiting because no further connection can be opened now. */
  isQueued = false
  /** Called when undici has finished with the request. */
  onDone: () => void = () => {}
  /** Returns whether the caller may continue while the request still holds its connection and body. */
  mayLinger: () => boolean = () => true
  /** Called just before the request is written to its connection. */
  onSend: (head: ResponseHead) => void = () => {}
  #headers: Readonly<Record<string, string>> = {}
  /** A copy of the body so far. Each retained chunk would keep a 64 KiB read buffer alive. */
  readonly #body = new ByteCollector()
  #bytesLeft: number

  constructor(
    { timeoutMs, responseBytesMax, needsBody = false }: OutboundRequest,
    environment: Environment,
    deferredResponses: DeferredResponses,
    pending: Set<PendingRequest> | undefined,
  ) {
    this.#pending = pending?.add(this)
    this.#deferredResponses = deferredResponses
    this.#environment = environment
    this.#bytesLeft = responseBytesMax
    this.#needsBody = needsBody
    this.response = new Promise((resolve) => {
      this.#settle = resolve
    })
    this.#timer = environment.setTimer(timeoutMs, () => this.abort())
  }

  abort(): void {
    this.fail(this.isQueued ? 'overloaded' : 'timeout')
    this.#controller?.abort(new Error('timeout'))
  }

  /** Whether the request has received its response or has failed. */
  get isSettled(): boolean {
    return this.#settle === null
  }

  fail(error: SendErrorCode): void {
    this.#timer.cancel()
    if (this.#isDecidedByStatus) this.#deliverHead()
    else this.#takeResolver()?.({ error })
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    // Nothing has been sent yet. Throw, because an abort would close a reusable connection.
    if (this.isSettled) throw new Error('the webhook request timed out while waiting for a connection')
    this.#controller = controller
    this.onSend(this.#head)
  }

  onResponseStart(_: Dispatcher.DispatchController, _status: number, headers: Record<string, unknown>): void {
    // undici returns a repeated header as an array.
    for (const name in headers) {
      const value = headers[name]
      if (Array.isArray(value)) headers[name] = value.join(', ')
    }
    this.#headers = headers as Record<string, string>
  }

  onResponseData(controller: Dispatcher.DispatchController, chunk: Buffer): void {
    if (!this.isSettled) this.#body.add(chunk.subarray(0, this.#bytesLeft))
    this.#bytesLeft -= chunk.length
    if (this.#bytesLeft < 0) this.#deliverResponse()
    if (this.#bytesLeft < -DRAIN_BYTES_MAX)
      controller.abort(new Error('stopped reading the webhook response at its size limit'))
  }

  onResponseEnd(): void {
    this.#timer.cancel()
    this.#deliverResponse()
    this.onDone()
  }

  onResponseError(_: Dispatcher.DispatchController, error: Error): void {
    this.fail(classifySendError(error))
    this.onDone()
  }

  /** Omits the partial body, which could end inside an echoed credential and thus escape redaction. */
  #deliverHead(): void {
    this.#deliverResponse(this.#head.headers, '')
  }

  #deliverResponse(headers = this.#headers, body = this.#body.bytes.toString()): void {
    const response = { status: this.#head.status, headers, body }
    const settle = this.#takeResolver()
    if (settle !== null) this.#deferredResponses.add(() => settle(response))
  }

  /**
   * Marks the request as settled and returns the function that resolves `response`, or null if it was already
   * settled.
   */
  #takeResolver(): Settle | null {
    const settle = this.#settle
    this.#settle = null
    this.#body.clear()
    this.#restTimer?.cancel()
    this.#pending?.delete(this)
    return settle
  }
}

const SEND_ERRORS_BY_CODE: Readonly<Record<string, SendErrorCode>> = {
  ECONNREFUSED: 'connection_refused',
  ECONNRESET: 'connection_reset',
  EPIPE: 'connection_reset',
  UND_ERR_SOCKET: 'connection_reset',
  ENETUNREACH: 'network_unreachable',
  EHOSTUNREACH: 'network_unreachable',
  ENETDOWN: 'network_unreachable',
  EHOSTDOWN: 'network_unreachable',
  EADDRNOTAVAIL: 'network_unreachable',
  EMFILE: 'overloaded',
  ENFILE: 'overloaded',
  ETIMEDOUT: 'timeout',
  UND_ERR_CONNECT_TIMEOUT: 'timeout',
}

/** Matches the error codes of OpenSSL and of certificate verification. */
const TLS_ERROR_PATTERN =
  /^(?:EPROTO$|ERR_(?:TLS|SSL|OSSL)_|UNABLE_TO_|INVALID_(?:CA|PURPOSE)$|PATH_LENGTH_|HOSTNAME_)|CERT|CRL/

/** Maps an undici or socket error to a `SendErrorCode`. */
function classifySendError(error: Error): SendErrorCode {
  const { code = '' } = error as NodeJS.ErrnoException
  return SEND_ERRORS_BY_CODE[code] ?? (TLS_ERROR_PATTERN.test(code) ? 'tls_error' : 'network_error')
}

/**
 * Collects the responses of one event loop iteration and delivers them in the next. undici reuses their
 * connections only then, so a caller that sent its next request immediately would open an extra connection.
 */
export class DeferredResponses {
  readonly #environment: Environment
  #batch: (() => void)[] = []

  constructor(environment: Environment) {
    this.#environment = environment
  }

  add(deliver: () => void): void {
    if (this.#batch.push(deliver) > 1) return
    this.#environment.defer(() => {
      const callbacks = this.#batch
      this.#batch = []
      this.#environment.defer(() => {
        for (const callback of callbacks) callback()
      })
    })
  }
}
