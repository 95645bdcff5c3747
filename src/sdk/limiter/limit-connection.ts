import {
  Agent,
  type ClientRequest,
  request as httpRequest,
  type IncomingMessage,
  type RequestOptions,
} from 'node:http'
import { Agent as TlsAgent } from 'node:https'
import { urlToHttpOptions } from 'node:url'
import type { Environment } from '../../base/environment.ts'

/** The maximum number of rate limit checks that a broker accepts in one HTTP request. */
const BATCH_CHECKS_MAX = 1000
const BATCH_CHARACTERS_MAX = 200_000
/**
 * The maximum number of concurrent HTTP requests. Further checks are queued and batched into the next
 * request.
 */
const IN_FLIGHT_REQUESTS_MAX = 2
/** The maximum number of checks waiting to be sent. Further checks fail immediately. */
const QUEUED_CHECKS_MAX = 100_000

/**
 * System calls whose failure means that the request was never sent, so it is safe to retry on another broker.
 */
const CONNECT_SYSCALLS: ReadonlySet<string> = new Set(['connect', 'getaddrinfo'])

/** The broker's JSON response to one rate limit check. */
export interface RemoteCheckResponse {
  /** Absent if the check is invalid, for example if the limit does not exist. */
  readonly allowed?: boolean
  readonly remaining?: number | null
  readonly reset_ms?: number
  readonly retry_after_ms?: number | null
  readonly lease?: string
  readonly error?: string
}

/** Receives the response to a rate limit check, or an error message if the request failed. */
type ResponseCallback = (response: RemoteCheckResponse | string) => void

interface PendingCheck {
  readonly check: string
  readonly onResponse: ResponseCallback
}

interface LimitConnectionOptions {
  /** The URL of the limit-checks endpoint on each broker, including the `domain` query parameter. */
  readonly urls: readonly URL[]
  readonly timeoutMs: number
  readonly environment: Environment
  /** CA certificates in PEM format. Default: Node's trusted CAs. */
  readonly ca?: string | Buffer | undefined
  /** A bearer token or API key, as an alternative to a user name and password in the URLs. */
  readonly token?: string | undefined
}

/** Selects the broker for rate limit checks. Sticks to one broker until it fails, then moves to the next. */
class BrokerFailover {
  readonly #targets: readonly RequestOptions[]
  #currentIndex = 0

  constructor(urls: readonly URL[], agentOf: (url: URL) => Agent) {
    this.#targets = urls.map((url) => ({ ...urlToHttpOptions(url), agent: agentOf(url), method: 'POST' }))
  }

  get count(): number {
    return this.#targets.length
  }

  get current(): RequestOptions {
    return this.#targets[this.#currentIndex]!
  }

  /** Fails over to the next broker, unless another request has already moved away from `broker`. */
  markFailed(broker: RequestOptions): void {
    if (broker === this.current) this.#currentIndex = (this.#currentIndex + 1) % this.#targets.length
  }
}

/**
 * The HTTP transport to a broker's rate limiter. Batches the checks of one event loop iteration into one
 * request, and uses keep-alive connections.
 */
export class LimitConnection {
  readonly #options: LimitConnectionOptions
  readonly #agents: readonly [plain: Agent, encrypted: Agent]
  readonly #brokers: BrokerFailover
  readonly #inFlight = new Set<CheckRequest>()
  #queue: PendingCheck[] = []
  #isFlushScheduled = false
  #isClosed = false

  constructor(options: LimitConnectionOptions) {
    this.#options = options
    const agentOptions = { keepAlive: true, noDelay: true, maxSockets: IN_FLIGHT_REQUESTS_MAX }
    const [plain, encrypted] = [new Agent(agentOptions), new TlsAgent({ ...agentOptions, ca: options.ca })]
    this.#agents = [plain, encrypted]
    this.#brokers = new BrokerFailover(options.urls, ({ protocol }) =>
      protocol === 'https:' ? encrypted : plain,
    )
  }

  /**
   * Queues a JSON-encoded rate limit check. `onResponse` is called exactly once, within twice the request
   * timeout.
   */
  send(check: string, onResponse: ResponseCallback): void {
    if (this.#isClosed) onResponse('the rate limiter was closed')
    else if (this.#queue.length >= QUEUED_CHECKS_MAX)
      onResponse(`too many pending rate limit checks (the maximum is ${QUEUED_CHECKS_MAX})`)
    else {
      this.#queue.push({ check, onResponse })
      this.#scheduleFlush()
    }
  }

  /** Closes the connections and fails all pending checks. */
  close(): void {
    this.#isClosed = true
    for (const request of this.#inFlight) request.abort('the rate limiter was closed')
    this.#failQueued('the rate limiter was closed')
    for (const agent of this.#agents) agent.destroy()
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.#options.environment.defer(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isFlushScheduled = false
    while (this.#queue.length > 0 && this.#inFlight.size < IN_FLIGHT_REQUESTS_MAX) {
      const request = new CheckRequest(this.#takeBatch(), this.#brokers, this.#options, (hasTimedOut) => {
        this.#inFlight.delete(request)
        // Fail the queued checks too. They have waited less than one timeout, but would also get no response.
        if (hasTimedOut) this.#failQueued('the request to the broker timed out')
        if (this.#queue.length > 0) this.#scheduleFlush()
      })
      this.#inFlight.add(request)
    }
  }

  #takeBatch(): readonly PendingCheck[] {
    let count = 0
    for (let characters = 0; count < this.#queue.length && count < BATCH_CHECKS_MAX; count++) {
      characters += this.#queue[count]!.check.length
      if (characters > BATCH_CHARACTERS_MAX && count > 0) break
    }
    return this.#queue.splice(0, count)
  }

  #failQueued(error: string): void {
    const queued = this.#queue
    this.#queue = []
    for (const { onResponse } of queued) onResponse(error)
  }
}

/** An in-flight HTTP request that carries a batch of rate limit checks. */
class CheckRequest {
  readonly #checks: readonly PendingCheck[]
  readonly #brokers: BrokerFailover
  readonly #onSettled: (hasTimedOut: boolean) => void
  readonly #body: string
  readonly #timer: { cancel(): void }
  readonly #authHeaders: Readonly<Record<string, string>>
  #broker: RequestOptions
  #request: ClientRequest
  /** The number of brokers that this request failed to connect to. */
  #connectFailureCount = 0
  #isSettled = false

  constructor(
    checks: readonly PendingCheck[],
    brokers: BrokerFailover,
    { timeoutMs, environment, token }: LimitConnectionOptions,
    onSettled: (hasTimedOut: boolean) => void,
  ) {
    this.#checks = checks
    this.#brokers = brokers
    this.#onSettled = onSettled
    this.#body = `[${checks.map(({ check }) => check).join(',')}]`
    this.#broker = brokers.current
    this.#authHeaders = token === undefined ? {} : { authorization: `Bearer ${token}` }
    this.#timer = environment.setTimer(timeoutMs, () => {
      brokers.markFailed(this.#broker)
      this.abort('the request to the broker timed out', true)
    })
    this.#request = this.#send()
  }

  /** Aborts the request and fails its checks with `error`. */
  abort(error: string, hasTimedOut = false): void {
    this.#settle(() => error, hasTimedOut)
    this.#request.destroy()
  }

  #send(): ClientRequest {
    this.#broker = this.#brokers.current
    const length = Buffer.byteLength(this.#body)
    const headers = { 'content-type': 'application/json', 'content-length': length, ...this.#authHeaders }
    const request = httpRequest({ ...this.#broker, headers })
    request.on('response', (response) => this.#readResponse(response))
    request.on('error', (error: NodeJS.ErrnoException) => {
      if (this.#isSettled) return
      // The broker closed the keep-alive connection before it received this request.
      const wasClosed = request.reusedSocket && error.code === 'ECONNRESET'
      if (!wasClosed) this.#brokers.markFailed(this.#broker)
      const canFailOver =
        CONNECT_SYSCALLS.has(error.syscall ?? '') && ++this.#connectFailureCount < this.#brokers.count
      if (wasClosed || canFailOver) this.#request = this.#send()
      else this.abort(`cannot reach the broker: ${error.message}`)
    })
    request.end(this.#body)
    return request
  }

  #readResponse(response: IncomingMessage): void {
    let text = ''
    response.setEncoding('utf8')
    response.on('data', (chunk: string) => {
      text += chunk
    })
    response.on('error', (error) => this.abort(`cannot reach the broker: ${error.message}`))
    response.on('end', () => {
      const results = response.statusCode === 200 ? parseResults(text) : null
      if (results?.length === this.#checks.length) this.#settle((index) => results[index]!)
      else this.#settle(() => `the broker returned HTTP status ${response.statusCode}: ${text.slice(0, 200)}`)
    })
  }

  #settle(responseAt: (index: number) => RemoteCheckResponse | string, hasTimedOut = false): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#timer.cancel()
    this.#onSettled(hasTimedOut)
    for (const [index, { onResponse }] of this.#checks.entries()) onResponse(responseAt(index))
  }
}

/** Returns the `results` array of a response body, or null if the body is not a rate limiter response. */
function parseResults(text: string): readonly RemoteCheckResponse[] | null {
  try {
    const { results } = JSON.parse(text) as { readonly results?: unknown }
    return Array.isArray(results) ? (results as readonly RemoteCheckResponse[]) : null
  } catch {
    return null
  }
}
