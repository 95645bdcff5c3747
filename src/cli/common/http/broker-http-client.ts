import { InvalidArgumentError } from 'commander'
import { createClient, type HttpClient } from '../../../../sdk/javascript/src/client.ts'
import type { MillraceOptions } from '../../../../sdk/javascript/src/transport/options.ts'
import { sleep } from '../../../base/timing.ts'
import { SecurityError } from '../../../kafka-client/client-error.ts'
import { formatAddress, parseBootstrap } from '../../../kafka-client/connection/address.ts'
import { toConnectionError } from '../../../kafka-client/connection/socket.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_UNREACHABLE, usageError } from '../cli-error.ts'
import { BOOTSTRAP_ENV, loadCommandConfig, securityHint } from '../connection/command-config.ts'
import type { Io } from '../io/io.ts'
import { splitLines } from '../io/split-lines.ts'
import { type BrokerHttpAddress, HTTP_DEFAULT, parseHttpBrokers } from '../option-parsers.ts'
import { BrokerHttpError } from './broker-http-error.ts'
import { HttpTransport } from './http-transport.ts'

/**
 * The command-line options that the HTTP client applies. With `lock` and `token`, the broker rejects a change
 * if the fencing token is stale.
 */
export interface HttpOptions {
  readonly http?: readonly BrokerHttpAddress[]
  readonly lock?: string
  readonly token?: number
}

/** Opens a stream of server-sent events with `client`. The request must set `parseAs: 'stream'`. */
type StreamRequest = (client: HttpClient) => Promise<{ readonly response: Response }>

/** Timeout for a JSON request to a broker. */
const REQUEST_TIMEOUT_MS = 30_000
/** Timeout for the liveness probe that selects one of several brokers. */
const LIVENESS_TIMEOUT_MS = 2_000
/** Delay before reconnecting a broken server-sent event stream. */
const SSE_RECONNECT_DELAY_MS = 500
/** How long the client keeps trying to reconnect a broken server-sent event stream. */
const SSE_OUTAGE_MS_MAX = 30_000
/**
 * Error codes of failed connection attempts. The request was not sent, so it is safe to try another broker.
 */
const CONNECT_ERROR_CODES: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
])
/** The error code that `fetch` reports when the server closes the connection. */
const SOCKET_CLOSED_CODE = 'UND_ERR_SOCKET'

/**
 * The CLI's client for the broker HTTP API. Uses the first responding address from `--http`, MILLRACE_HTTP,
 * the command config file or the default.
 *
 * `GET`, `PUT`, `POST` and `DELETE` time out after 30 s. They reject with a BrokerHttpError for an error
 * response, and with a CliError if no broker returns JSON.
 */
export class BrokerHttpClient implements HttpClient {
  readonly #json = this.#createClient((request) =>
    this.#sendJson(request, AbortSignal.timeout(REQUEST_TIMEOUT_MS)),
  )
  readonly GET: HttpClient['GET'] = this.#json.GET
  readonly PUT: HttpClient['PUT'] = this.#json.PUT
  readonly POST: HttpClient['POST'] = this.#json.POST
  readonly DELETE: HttpClient['DELETE'] = this.#json.DELETE
  /**
   * A broker HTTP client that behaves like the SDK's default: it has no timeout, and rejects with
   * `HttpProblemError`.
   */
  readonly sdk = this.#createClient((request) =>
    this.#send(request, request.signal).catch((error: unknown) => {
      request.signal.throwIfAborted()
      throw error
    }),
  )
  readonly #io: Io
  readonly #transport: HttpTransport
  readonly #brokers: readonly BrokerHttpAddress[]
  /** Lock name and fencing token, sent with every request other than GET. */
  readonly #fencingHeaders: Readonly<Record<string, string>>
  #brokerIndex = 0
  /** Whether the selected broker has responded, so that it needs no liveness probe. */
  #hasResponded = false

  constructor(io: Io, { http, lock, token }: HttpOptions) {
    this.#io = io
    this.#fencingHeaders = {
      // In the acl and apikey commands, --lock is a list of resources and not a fence.
      ...(typeof lock === 'string' ? { 'fence-lock': lock } : {}),
      ...(token === undefined ? {} : { 'fence-token': String(token) }),
    }
    const config = loadCommandConfig(io)
    this.#transport = new HttpTransport(config)
    const kafka = io.variables[BOOTSTRAP_ENV] ?? config.bootstrap
    const brokers =
      http ??
      parseConfiguredBrokers(io.variables['MILLRACE_HTTP'] ?? config.http ?? defaultHttpAddresses(kafka))
    // `:PORT` without a host means localhost.
    this.#brokers = brokers.map((broker) => (broker.host === '' ? { ...broker, host: '127.0.0.1' } : broker))
  }

  /** The `host:port` of the currently selected broker. */
  get address(): string {
    return formatAddress(this.#brokers[this.#brokerIndex]!)
  }

  /** The options with which the SDK connects to the same brokers, with the same credentials. */
  get sdkOptions(): MillraceOptions {
    const { scheme, sdkOptions } = this.#transport
    return {
      ...sdkOptions,
      url: this.#brokers.map((broker) => `${broker.scheme ?? scheme}://${formatAddress(broker)}`),
    }
  }

  /** Returns a client whose requests are cancelled by `signal` instead of the default timeout. */
  withSignal(signal: AbortSignal): HttpClient {
    return this.#createClient((request) => this.#sendJson(request, signal))
  }

  #createClient(fetch: (request: Request) => Promise<Response>): HttpClient {
    // `#send` replaces the placeholder host with the selected broker.
    return createClient('http://broker', { fetch })
  }

  #fetch(path: string, request: RequestInit): Promise<Response> {
    const { scheme = this.#transport.scheme } = this.#brokers[this.#brokerIndex]!
    return this.#transport.fetch(`${scheme}://${this.address}${path}`, request)
  }

  /**
   * Sends an HTTP request, and fails over to the next broker if no connection can be opened.
   * @throws CliError if no broker is reachable or the request times out
   */
  async #send(request: Request, signal: AbortSignal | null): Promise<Response> {
    const { pathname, search } = new URL(request.url)
    const { method } = request
    const headers = {
      ...Object.fromEntries(request.headers),
      ...(method === 'GET' ? {} : this.#fencingHeaders),
    }
    const body = request.body === null ? null : await request.text()
    for (let attempt = 1; ; attempt++) {
      if (!this.#hasResponded) await this.#selectLiveBroker()
      const { address } = this
      const broker = this.#brokers[this.#brokerIndex]!
      try {
        const response = await this.#fetch(pathname + search, { method, headers, body, signal })
        this.#hasResponded = true
        return response
      } catch (error) {
        this.#selectNextBroker()
        if (error instanceof Error && error.name === 'TimeoutError')
          throw new CliError(`the HTTP request to the broker at ${address} timed out`, EXIT_UNREACHABLE)
        const cause = error instanceof Error && error.cause instanceof Error ? error.cause : null
        const isUnreachable = cause !== null && CONNECT_ERROR_CODES.has(Reflect.get(cause, 'code'))
        if (isUnreachable && attempt < this.#brokers.length) continue
        const connectionError = cause === null ? null : toConnectionError(broker, cause, { sent: false })
        if (connectionError instanceof SecurityError)
          throw new CliError(
            `${connectionError.message} (${securityHint(this.#io, 'the ssl.* settings')})`,
            EXIT_UNREACHABLE,
          )
        if (error instanceof CliError) throw error
        const hint =
          cause !== null && Reflect.get(cause, 'code') === SOCKET_CLOSED_CODE
            ? `the server closed the connection; if it requires TLS, use https://${address} or --command-config FILE`
            : "start a broker with 'millrace start', or set its HTTP address with --http HOST:PORT, MILLRACE_HTTP or http.url in the --command-config file"
        throw new CliError(
          `cannot reach the broker's HTTP API at ${this.#brokers.map(formatAddress).join(' or ')} (${hint})`,
          EXIT_UNREACHABLE,
        )
      }
    }
  }

  #selectNextBroker(): void {
    this.#brokerIndex = (this.#brokerIndex + 1) % this.#brokers.length
    this.#hasResponded = false
  }

  /**
   * Selects the first broker that passes a liveness probe, if several are configured. A hung broker still
   * accepts connections, and could execute a request long after it was retried on another broker.
   */
  async #selectLiveBroker(): Promise<void> {
    const { length } = this.#brokers
    for (let attempt = 0; length > 1 && attempt < length; attempt++) {
      if (await this.#isLive()) return
      this.#selectNextBroker()
    }
  }

  async #isLive(): Promise<boolean> {
    const timeout = new AbortController()
    const timer = this.#io.environment.setTimer(LIVENESS_TIMEOUT_MS, () => timeout.abort())
    try {
      const response = await this.#fetch('/health/live', { signal: timeout.signal })
      await response.body?.cancel()
      return true
    } catch {
      return false
    } finally {
      timer.cancel()
    }
  }

  /**
   * Yields the JSON data of server-sent events until `signal` aborts. Reconnects when the stream ends, for
   * example after a leader change.
   * @throws CliError if the first request fails, the resource no longer exists, or reconnecting fails for 30
   * s
   */
  async *watch<Event>(signal: AbortSignal, request: StreamRequest): AsyncGenerator<Event> {
    const { environment } = this.#io
    for (let disconnectedMs: number | null = null; !signal.aborted; ) {
      try {
        yield* this.events<Event>(request, signal)
        disconnectedMs = environment.monotonicMs()
      } catch (error) {
        if (signal.aborted) return
        const isPermanent = !(error instanceof CliError) || error.exitCode === EXIT_NOT_FOUND
        if (
          isPermanent ||
          disconnectedMs === null ||
          environment.monotonicMs() - disconnectedMs > SSE_OUTAGE_MS_MAX
        )
          throw error
      }
      await sleep(environment, SSE_RECONNECT_DELAY_MS)
    }
  }

  /**
   * Yields the JSON data of server-sent events until the stream ends or the connection breaks. The caller
   * names the `Event` type, because OpenAPI 3.1 describes an event stream only as a string.
   */
  async *events<Event>(request: StreamRequest, signal: AbortSignal | null = null): AsyncGenerator<Event> {
    const client = this.#createClient(async (sent) => {
      const response = await this.#send(sent, signal)
      return response.ok ? response : this.#checkJson(response)
    })
    for await (const line of splitLines(readBodyChunks((await request(client)).response))) {
      const [, data] = /^data: (.*)$/.exec(line.toString()) ?? []
      if (data !== undefined) yield JSON.parse(data)
    }
  }

  async #sendJson(request: Request, signal: AbortSignal): Promise<Response> {
    return this.#checkJson(await this.#send(request, signal))
  }

  /** Reads a response in full and returns a copy. Throws unless the status is 2xx and the body is JSON. */
  async #checkJson(response: Response): Promise<Response> {
    const copy = response.clone()
    const body: unknown = await response.json().catch(() => null)
    if (typeof body !== 'object' || body === null)
      throw new CliError(
        `the HTTP server at ${this.address} did not return JSON: check that it is a Millrace broker`,
      )
    const { ok, status } = response
    if (!ok) throw new BrokerHttpError(status, { ...body }, this.#transport.hasCredentials)
    return copy
  }
}

/** Yields the chunks of a response body. A broken connection ends the iteration without an error. */
async function* readBodyChunks({ body }: Response): AsyncGenerator<Buffer> {
  const reader = body!.getReader()
  for (;;) {
    const { value } = await reader.read().catch(() => ({ value: undefined }))
    if (value === undefined) return
    yield Buffer.from(value)
  }
}

/**
 * Returns the hosts of a Kafka bootstrap list with the default HTTP port, or the local default address if the
 * list is empty.
 */
function defaultHttpAddresses(bootstrap = ''): string {
  const port = HTTP_DEFAULT.slice(HTTP_DEFAULT.lastIndexOf(':') + 1)
  const brokers = parseBootstrap(bootstrap, Number(port)) ?? []
  if (brokers.length === 0) return HTTP_DEFAULT
  return brokers.map(({ host }) => formatAddress({ host, port: Number(port) })).join(',')
}

function parseConfiguredBrokers(text: string): readonly BrokerHttpAddress[] {
  try {
    return parseHttpBrokers(text)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw usageError(`invalid MILLRACE_HTTP value '${text}': ${error.message}`)
  }
}
