import { InvalidArgumentError } from 'commander'
import { sleep } from '../../../base/timing.ts'
import { formatAddress, parseBootstrap } from '../../../sdk/kafka/address.ts'
import { SecurityError } from '../../../sdk/kafka/client-error.ts'
import { toConnectionError } from '../../../sdk/kafka/socket.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_UNREACHABLE, EXIT_USAGE } from '../cli-error.ts'
import { BOOTSTRAP_ENV, loadCommandConfig, securityHint } from '../connection/command-config.ts'
import type { Io } from '../io/io.ts'
import { splitLines } from '../io/split-lines.ts'
import { type BrokerHttpAddress, HTTP_DEFAULT, parseHttpBrokers } from '../option-parsers.ts'
import { HttpTransport } from './http-transport.ts'

/** The `--http` option of commands that call a broker's HTTP API. */
export interface HttpOption {
  readonly http?: readonly BrokerHttpAddress[]
}

/**
 * Options of commands that make changes over HTTP. With `lock` and `token`, the broker rejects the change if
 * the fencing token is stale.
 */
export interface FencedHttpOptions extends HttpOption {
  readonly lock?: string
  readonly token?: number
}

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
const NOT_AUTHENTICATED = 401
const EXIT_CODES: Readonly<Record<number, number>> = { 400: EXIT_USAGE, 404: EXIT_NOT_FOUND }

/**
 * The CLI's client for the broker HTTP API. Uses the first responding address from `--http`, MILLRACE_HTTP,
 * the command config file or the default.
 */
export class BrokerHttpClient {
  readonly #io: Io
  readonly #transport: HttpTransport
  readonly #brokers: readonly BrokerHttpAddress[]
  /** Lock name and fencing token, sent with every JSON request other than GET. */
  readonly #fencingHeaders: Readonly<Record<string, string>>
  #brokerIndex = 0
  /** Whether the selected broker has responded, so that it needs no liveness probe. */
  #hasResponded = false

  constructor(io: Io, { http, lock, token }: FencedHttpOptions) {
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

  #fetch(path: string, request: RequestInit): Promise<Response> {
    const { scheme = this.#transport.scheme } = this.#brokers[this.#brokerIndex]!
    return this.#transport.fetch(`${scheme}://${this.address}${path}`, request)
  }

  /**
   * Sends an HTTP request, and fails over to the next broker if no connection can be opened.
   * @throws CliError if no broker is reachable or the request times out
   */
  async request(path: string, request: RequestInit = {}): Promise<Response> {
    for (let attempt = 1; ; attempt++) {
      if (!this.#hasResponded) await this.#selectLiveBroker()
      const { address } = this
      const broker = this.#brokers[this.#brokerIndex]!
      try {
        const response = await this.#fetch(path, request)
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
  async *events(path: string, signal: AbortSignal): AsyncGenerator<unknown> {
    const { environment } = this.#io
    for (let disconnectedMs: number | null = null; !signal.aborted; ) {
      try {
        const response = await this.request(path, { signal })
        if (!response.ok) throw problemError(await this.readJson(response))
        yield* readServerSentEvents(response)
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
   * Sends a request with an optional JSON body and parses the JSON response, whatever its status.
   * @throws CliError if no broker returns JSON
   */
  async requestJson(
    method: string,
    path: string,
    body?: object,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<JsonResponse> {
    const response = await this.request(path, {
      method,
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      headers: {
        ...(body === undefined ? {} : { 'content-type': 'application/json' }),
        ...(method === 'GET' ? {} : this.#fencingHeaders),
        ...headers,
      },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    })
    return this.readJson(response)
  }

  /**
   * Parses a response body as JSON.
   * @throws CliError if the body is not a JSON object
   */
  async readJson(response: Response): Promise<JsonResponse> {
    const body: unknown = await response.json().catch(() => null)
    if (typeof body !== 'object' || body === null)
      throw new CliError(
        `the HTTP server at ${this.address} did not return JSON: check that it is a Millrace broker`,
      )
    return {
      status: response.status,
      isOk: response.ok,
      body,
      sentCredentials: this.#transport.hasCredentials,
    }
  }
}

/** An HTTP response with its parsed JSON body. */
export interface JsonResponse {
  readonly status: number
  readonly isOk: boolean
  readonly body: object
  /** Whether the request carried credentials. */
  readonly sentCredentials?: boolean
}

/** Converts an RFC 9457 problem response to a CliError. `hint` is appended to the problem's detail text. */
export function problemError({ status, body, sentCredentials }: JsonResponse, hint = ''): CliError {
  const { detail = `HTTP status ${status}` } = body as { readonly detail?: unknown }
  const fix = sentCredentials
    ? 'the broker rejected the credentials in the --command-config file'
    : 'pass credentials with --command-config FILE'
  const loginHint = status === NOT_AUTHENTICATED ? ` (${fix})` : ''
  return new CliError(`${String(detail)}${loginHint}${hint}`, EXIT_CODES[status] ?? EXIT_FAILED)
}

/** Yields the JSON data of each server-sent event until the stream ends or the connection breaks. */
export async function* readServerSentEvents(response: Response): AsyncGenerator<unknown> {
  for await (const line of splitLines(readBodyChunks(response))) {
    const [, data] = /^data: (.*)$/.exec(line.toString()) ?? []
    if (data !== undefined) yield JSON.parse(data)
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
    throw new CliError(`invalid MILLRACE_HTTP value '${text}': ${error.message}`, EXIT_USAGE)
  }
}

/**
 * Returns the body of a successful HTTP response.
 * @throws CliError with the broker's message if the status is not 2xx
 */
export function bodyOrThrow(response: JsonResponse): object {
  if (response.isOk) return response.body
  throw problemError(response)
}
