import { PassThrough } from 'node:stream'
import { InvalidArgumentError } from 'commander'
import { createClient, type HttpClient } from '../../../../sdk/javascript/src/client.ts'
import { MillraceError, UnavailableError } from '../../../../sdk/javascript/src/errors.ts'
import { parseObject } from '../../../../sdk/javascript/src/transport/encoding.ts'
import { AttemptTimeout } from '../../../../sdk/javascript/src/transport/endpoint.ts'
import type { MillraceOptions } from '../../../../sdk/javascript/src/transport/options.ts'
import { type ExchangeOptions, Transport } from '../../../../sdk/javascript/src/transport/transport.ts'
import type { WireRequest, WireResponse } from '../../../../sdk/javascript/src/transport/wire.ts'
import { withExactJson } from '../../../base/exact-json.ts'
import { sleep } from '../../../base/timing.ts'
import { SecurityError } from '../../../kafka-client/client-error.ts'
import { formatAddress, parseBootstrap } from '../../../kafka-client/connection/address.ts'
import { toConnectionError } from '../../../kafka-client/connection/socket.ts'
import { CliError, EXIT_UNREACHABLE, usageError } from '../cli-error.ts'
import {
  BOOTSTRAP_ENV,
  type CommandConfig,
  hostsOf,
  loadCommandConfig,
  securityHint,
} from '../connection/command-config.ts'
import type { Io } from '../io/io.ts'
import { splitLines } from '../io/split-lines.ts'
import { type BrokerHttpAddress, HTTP_DEFAULT, parseHttpBrokers } from '../option-parsers.ts'
import { BrokerHttpError, isTemporary } from './broker-http-error.ts'

/**
 * The command-line options that the HTTP client applies. With `lock` and `token`, the broker rejects a change
 * if the fencing token is stale.
 */
export interface HttpOptions {
  readonly http?: readonly BrokerHttpAddress[]
  readonly lock?: string
  readonly token?: number
}

/** Sends the request for a streamed response with `client`. */
type StreamRequest = (client: HttpClient) => Promise<unknown>

/** Timeout for a JSON request to a broker. */
const REQUEST_TIMEOUT_MS = 30_000
/** Timeout for the liveness probe that selects one of several brokers. */
const LIVENESS_TIMEOUT_MS = 2_000
/** How long a streamed response may be silent. A profile sends nothing for up to 300 s. */
const STREAM_IDLE_MS_MAX = 360_000
/** How long a watch may be silent. A broker sends an event or a keep-alive at least every 10 s. */
const WATCH_IDLE_MS_MAX = 30_000
/** Delay before a watch reconnects, or a poll is repeated after a failure. */
const RETRY_DELAY_MS = 500
/** The error code that undici reports when the server closes the connection. */
const SOCKET_CLOSED_CODE = 'UND_ERR_SOCKET'

/**
 * The CLI's client for the broker HTTP API. Uses the first responding address from `--http`, MILLRACE_HTTP,
 * `http.url` in the command config file, MILLRACE_URL, the bootstrap hosts or the default.
 *
 * `GET`, `PUT`, `POST` and `DELETE` time out after 30 s. They reject with a BrokerHttpError for an error
 * response, and with a CliError if no broker returns JSON.
 */
export class BrokerHttpClient implements HttpClient {
  readonly #json = this.#createClient()
  readonly GET: HttpClient['GET'] = this.#json.GET
  readonly PUT: HttpClient['PUT'] = this.#json.PUT
  readonly PATCH: HttpClient['PATCH'] = this.#json.PATCH
  readonly POST: HttpClient['POST'] = this.#json.POST
  readonly DELETE: HttpClient['DELETE'] = this.#json.DELETE
  readonly #config: CommandConfig
  readonly #io: Io
  readonly #brokers: readonly BrokerHttpAddress[]
  /** Lock name and fencing token, sent with every request other than GET. */
  readonly #fencingHeaders: Readonly<Record<string, string>>
  #transport: Transport | undefined
  /** Whether the selected broker has responded, so that it needs no liveness probe. */
  #hasResponded = false
  /** Until a request has succeeded, a failure is probably a wrong address, and not an outage. */
  #contact: 'none' | 'working' | 'outage' = 'none'
  #responseDate = ''

  /** @param usesSdkUrl Whether MILLRACE_URL applies. It must not if the command also uses the Kafka protocol. */
  constructor(io: Io, { http, lock, token }: HttpOptions, usesSdkUrl = false) {
    this.#io = io
    this.#fencingHeaders = {
      // In the acl and apikey commands, --lock is a list of resources and not a fence.
      ...(typeof lock === 'string' ? { 'fence-lock': lock } : {}),
      ...(token === undefined ? {} : { 'fence-token': String(token) }),
    }
    const config = loadCommandConfig(io)
    const brokers = http ?? parseConfiguredBrokers(configuredAddresses(io, config, usesSdkUrl))
    // `:PORT` without a host means localhost.
    this.#brokers = brokers.map((broker) => (broker.host === '' ? { ...broker, host: '127.0.0.1' } : broker))
    this.#config = configFor(io, config, brokers)
  }

  /** The `host:port` of the currently selected broker. */
  get address(): string {
    return formatAddress(this.#broker)
  }

  /** The broker's time at its last JSON response, to the second. Before any response, the local time. */
  get brokerWallMs(): number {
    return Date.parse(this.#responseDate) || this.#io.environment.wallMs()
  }

  /** The options with which the SDK uses the same credentials and brokers, starting with the selected one. */
  get sdkOptions(): MillraceOptions {
    const scheme = this.#config.security.ssl === undefined ? 'http' : 'https'
    const brokers = [...new Set([this.#broker, ...this.#brokers])]
    const url = brokers.map((broker) => `${broker.scheme ?? scheme}://${formatAddress(broker)}`)
    return { url, routing: false, ...securityOptions(this.#config) }
  }

  get #broker(): BrokerHttpAddress {
    return this.#brokers[this.#transport?.brokerIndex ?? 0]!
  }

  /**
   * Selects the first broker that responds to a liveness probe. A hung broker still accepts connections, and a
   * request that it has received cannot be sent to another broker.
   * @throws CliError if no broker responds
   */
  async selectBroker(): Promise<void> {
    const probe = { method: 'GET', target: '/health/live', headers: {}, body: null, signals: [] }
    const attemptTimeoutMs = this.#brokers.length > 1 ? LIVENESS_TIMEOUT_MS : REQUEST_TIMEOUT_MS
    await this.#exchange(probe, { resend: 'as-is', attemptTimeoutMs })
  }

  /** Returns the CLI's form of an error from the SDK or from TLS. Returns other errors unchanged. */
  explain(error: unknown, broker = this.#broker): unknown {
    const cause = error instanceof MillraceError ? error.cause : error
    const unreachable = (message: string) => new CliError(message, EXIT_UNREACHABLE)
    const code = cause instanceof Error && Reflect.get(cause, 'code')
    const failure = typeof code === 'string' && toConnectionError(broker, cause as Error, { sent: false })
    if (failure instanceof SecurityError)
      return unreachable(`${failure.message} (${securityHint(this.#io, 'the ssl.* settings')})`)
    if (!(error instanceof MillraceError)) return error
    if (error.status !== undefined) return this.#responseError(error.status, error.problem!)
    if (!(error instanceof UnavailableError))
      return cause ? unreachable(error.message) : usageError(error.message)
    const address = formatAddress(broker)
    if (cause instanceof AttemptTimeout) return timeoutError(address)
    const hint =
      code === SOCKET_CLOSED_CODE
        ? `the server closed the connection; if it requires TLS, use https://${address} or --command-config FILE`
        : "start a broker with 'millrace start', or set its HTTP address with --http HOST:PORT, MILLRACE_HTTP or http.url in the --command-config file"
    const addresses = this.#brokers.map(formatAddress).join(' or ')
    return unreachable(`cannot reach the broker's HTTP API at ${addresses} (${hint})`)
  }

  /**
   * Yields the JSON data of server-sent events until `signal` aborts. Reconnects when the stream ends, for
   * example after a leader change.
   * @throws CliError if the first request fails, or a broker rejects a later one
   */
  async *watch<Event>(signal: AbortSignal, request: StreamRequest): AsyncGenerator<Event> {
    while (!signal.aborted) {
      try {
        let hasEvents = false
        for await (const event of this.#events<Event>(request, signal)) {
          hasEvents = true
          this.#contact = 'working'
          yield event
        }
        // A broker starts each watch with the current state.
        if (!hasEvents) throw this.#foreignResponseError('an event')
        await sleep(this.#io.environment, RETRY_DELAY_MS, signal)
      } catch (error) {
        if (!signal.aborted) await this.#prepareRetry(error, signal)
      }
    }
  }

  /**
   * Reads the state of a long-running operation, and retries through outages. A response without `requiredField`
   * comes from another server.
   * @throws CliError if this client's first request fails, or a broker rejects a later one
   */
  async poll<Data extends object>(
    requiredField: keyof Data,
    request: () => Promise<{ data: Data }>,
  ): Promise<Data> {
    for (;;)
      try {
        const { data } = await request()
        if (!(requiredField in data)) throw this.#foreignResponseError(`the field ${String(requiredField)}`)
        return data
      } catch (error) {
        await this.#prepareRetry(error)
      }
  }

  /** Rethrows `error` unless it is part of an outage. Logs each outage once. */
  async #prepareRetry(error: unknown, signal?: AbortSignal): Promise<void> {
    if (this.#contact === 'none' || !isTemporary(error)) throw error
    if (this.#contact === 'working') this.#io.log(`${error.message}; retrying`)
    this.#contact = 'outage'
    // An isolated broker responds, and passes the liveness probe.
    if (this.#hasResponded) this.#transport?.skipBroker()
    this.#hasResponded = false
    await sleep(this.#io.environment, RETRY_DELAY_MS, signal)
  }

  /**
   * Yields the JSON data of server-sent events until the stream ends or the connection breaks. The caller
   * names the `Event` type, because OpenAPI 3.1 describes an event stream only as a string.
   */
  async *#events<Event>(request: StreamRequest, signal: AbortSignal): AsyncGenerator<Event> {
    let hasStarted = false
    let data: string | undefined
    try {
      for await (const line of splitLines(this.stream(request, signal, WATCH_IDLE_MS_MAX))) {
        hasStarted = true
        // Only the empty line after an event shows that it is complete.
        if (line.length === 0 && data !== undefined) yield JSON.parse(data)
        data = /^data: (.*)$/s.exec(line.toString())?.[1]
      }
    } catch (error) {
      if (!(hasStarted && error instanceof CliError)) throw error
    }
  }

  /** Yields the body of a response as it arrives. Throws a CliError if the broker hangs. */
  async *stream(
    request: StreamRequest,
    signal?: AbortSignal,
    idleMsMax = STREAM_IDLE_MS_MAX,
  ): AsyncGenerator<Buffer> {
    const sink = new PassThrough()
    const abandoned = new AbortController()
    const ended = request(this.#createClient(sink, [signal, abandoned.signal]))
    void Promise.allSettled([ended]).then(() => sink.end())
    const timeOut = () => abandoned.abort(timeoutError(this.address))
    const startTimer = () => this.#io.environment.setTimer(idleMsMax, timeOut)
    let timer = startTimer()
    try {
      for await (const chunk of sink) {
        timer.cancel()
        yield chunk
        timer = startTimer()
      }
      await ended
    } finally {
      timer.cancel()
      abandoned.abort()
    }
  }

  #createClient(sink?: PassThrough, signals: WireRequest['signals'] = []): HttpClient {
    const fetch = async (request: Request): Promise<Response> => {
      const { pathname, search } = new URL(request.url)
      const { method } = request
      const headers = {
        ...Object.fromEntries(request.headers),
        ...(method !== 'GET' && this.#fencingHeaders),
      }
      const body = request.body === null ? null : await request.text()
      return this.#send({ method, target: pathname + search, headers, body, sink, signals })
    }
    // The transport ignores this placeholder host.
    return withExactJson(createClient('http://broker', { fetch }))
  }

  /** Throws unless the status is 2xx, and the body is JSON or was streamed. */
  async #send(request: WireRequest): Promise<Response> {
    // A broker that is too slow for the probe may still serve the request.
    if (!this.#hasResponded && this.#brokers.length > 1) await this.selectBroker().catch(() => {})
    const waitMs = request.sink ? Number.POSITIVE_INFINITY : 0
    const { status, headers, text } = await this.#exchange(request, { waitMs })
    if (request.sink && status < 300) return new Response(null, { status: 204 })
    const body = parseObject(text)
    if (body === null) throw this.#foreignResponseError('JSON')
    if (status >= 300) throw this.#responseError(status, body)
    this.#contact = 'working'
    this.#responseDate = String(headers['date'])
    return new Response(text, { status, headers: headers as Record<string, string> })
  }

  async #exchange(request: WireRequest, options: ExchangeOptions): Promise<WireResponse> {
    const broker = this.#broker
    try {
      const timeouts = { requestTimeoutMs: REQUEST_TIMEOUT_MS, retryTimeoutMs: REQUEST_TIMEOUT_MS }
      this.#transport ??= new Transport({ ...this.sdkOptions, ...timeouts }, this.#io.environment)
      const response = await this.#transport.exchange(request, options)
      this.#hasResponded = true
      return response
    } catch (error) {
      this.#hasResponded = false
      throw this.explain(error, broker)
    }
  }

  #foreignResponseError(expected: string): CliError {
    return new CliError(
      `the HTTP server at ${this.address} did not return ${expected}: check that it is a Millrace broker`,
    )
  }

  #responseError(status: number, problem: object): BrokerHttpError {
    const { token, username } = this.sdkOptions
    return new BrokerHttpError(status, problem, (token ?? username) !== undefined)
  }
}

function timeoutError(address: string): CliError {
  return new CliError(`the HTTP request to the broker at ${address} timed out`, EXIT_UNREACHABLE)
}

/** Returns the TLS settings and credentials of the `--command-config` file as options for the SDK. */
function securityOptions({ security: { ssl, sasl }, apiKey }: CommandConfig): MillraceOptions {
  const tls = typeof ssl === 'object' ? (ssl as MillraceOptions['tls']) : undefined
  if (apiKey !== undefined || sasl === undefined) return { tls, token: apiKey }
  if (sasl.mechanism !== 'oauthbearer') return { tls, username: sasl.username, password: sasl.password }
  return { tls, token: async () => (await sasl.oauthBearerProvider()).value }
}

/**
 * Returns the settings for requests to `brokers`. A user who passes another address may not know that the
 * environment has an application's credentials, so only the brokers in MILLRACE_URL get those.
 */
function configFor(io: Io, config: CommandConfig, brokers: readonly BrokerHttpAddress[]): CommandConfig {
  if (!config.isFromVariables) return config
  const listed = parseConfiguredBrokers(config.http!)
  const isListed = (broker: BrokerHttpAddress) =>
    listed.some(
      ({ host, port, scheme = 'http' }) =>
        host === broker.host && port === broker.port && scheme === (broker.scheme ?? scheme),
    )
  if (brokers.every(isListed)) return config
  io.log(
    'ignored the credentials in the environment, because --http or MILLRACE_HTTP has an address that is not in MILLRACE_URL: to use them, add it to MILLRACE_URL',
  )
  return { security: {} }
}

/** Returns the brokers' HTTP addresses for a command without `--http`. Warns if it must ignore MILLRACE_URL. */
function configuredAddresses(io: Io, config: CommandConfig, usesSdkUrl: boolean): string {
  const { MILLRACE_HTTP: cliUrl, MILLRACE_URL: sdkUrl } = io.variables
  if (cliUrl !== undefined) return cliUrl
  const bootstrap = io.variables[BOOTSTRAP_ENV] ?? config.bootstrap
  const addresses = config.http ?? defaultHttpAddresses(bootstrap)
  if (!usesSdkUrl || !sdkUrl || sdkUrl === addresses) return addresses
  const conflict = sdkUrlConflict(sdkUrl, config, bootstrap)
  if (conflict === null) return sdkUrl
  io.log(
    `ignored MILLRACE_URL and used ${addresses}, because ${conflict}: to override, set MILLRACE_HTTP or --http`,
  )
  return addresses
}

/**
 * Returns why the CLI must not use MILLRACE_URL, or null if it may. The variable can be set for an application that
 * uses another cluster, which must not get the command or its credentials.
 */
function sdkUrlConflict(sdkUrl: string, config: CommandConfig, bootstrap: string | undefined): string | null {
  if (config.http !== undefined) return 'the --command-config file sets http.url'
  if (config.security.ssl !== undefined && /http:\/\//i.test(sdkUrl))
    return 'the --command-config file requires TLS'
  if (!bootstrap) return null
  const known = hostsOf(bootstrap)
  return hostsOf(sdkUrl).every((host) => host !== undefined && known.includes(host))
    ? null
    : 'it has a host that is not a bootstrap server'
}

/**
 * Returns the hosts of a Kafka bootstrap list with the default HTTP port, or the local default address if the
 * list is empty.
 */
function defaultHttpAddresses(bootstrap = ''): string {
  const port = HTTP_DEFAULT.slice(HTTP_DEFAULT.lastIndexOf(':') + 1)
  const brokers = parseBootstrap(bootstrap, Number(port)) ?? []
  if (brokers.length === 0) return HTTP_DEFAULT
  return [...new Set(brokers.map(({ host }) => formatAddress({ host, port: Number(port) })))].join(',')
}

function parseConfiguredBrokers(text: string): readonly BrokerHttpAddress[] {
  try {
    return parseHttpBrokers(text)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    // A URL can have a password, and errors end up in logs.
    const shown = text.replace(/.*@/s, '[redacted]@')
    throw usageError(`invalid MILLRACE_HTTP or MILLRACE_URL value '${shown}': ${error.message}`)
  }
}
