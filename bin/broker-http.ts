import { type Command, InvalidArgumentError } from 'commander'
import { formatAddress, parseBootstrap } from '../src/client/address.ts'
import { SecurityError } from '../src/client/client-error.ts'
import { connectionBroke } from '../src/client/socket.ts'
import { BOOTSTRAP, commandConfigOf, securityAdvice } from './command-config.ts'
import { CliError, EXIT_FAILED, EXIT_NOT_FOUND, EXIT_UNREACHABLE, EXIT_USAGE } from './exit-code.ts'
import { HttpAccess } from './http-access.ts'
import type { Io } from './io.ts'
import { linesOf } from './lines.ts'
import { type HttpBroker, parseCount, parseHttpBrokers } from './parse.ts'
import { HTTP_DEFAULT } from './start-settings.ts'

/** The option of commands that ask a broker over HTTP. */
export interface HttpOption {
  readonly http?: readonly HttpBroker[]
}

/** The options of those that change something, perhaps under a lock. */
export interface ChangeOptions extends HttpOption {
  readonly lock?: string
  readonly token?: number
}

/** Adds the option that says where the broker serves HTTP. */
export function withHttpOption(command: Command): Command {
  return command.option(
    '--http <host:port,...>',
    `HTTP addresses of brokers; the first that responds is used (default: $MILLRACE_HTTP, or ${HTTP_DEFAULT})`,
    parseHttpBrokers,
  )
}

/** Adds the options of a command that changes something, by which nothing is where another has been given a lock meanwhile. */
export function withLockOptions(command: Command): Command {
  return command
    .option('--lock <name>', 'fail if your fencing token (--token) for this distributed lock is stale')
    .option('--token <number>', 'your fencing token for the lock given with --lock', parseCount)
}

/** How long a broker may think about a question. */
const ANSWER_MS = 30_000
/** How long one of several may take to say that it lives. */
const SIGN_OF_LIFE_MS = 2_000
/** The pause before events are asked for again that have broken off, and the longest that they may stay away. */
const EVENTS_AGAIN_MS = 500
const EVENTS_MISSING_MS_MAX = 30_000
/** The codes of errors with which nothing was asked yet. */
const NOT_THERE: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'EHOSTUNREACH', 'ENETUNREACH', 'ENOTFOUND'])
/** The code of the error where the other side closes the connection. */
const HUNG_UP = 'UND_ERR_SOCKET'
const NOT_AUTHENTICATED = 401
const EXIT_CODES: Readonly<Record<number, number>> = { 400: EXIT_USAGE, 404: EXIT_NOT_FOUND }

/** The HTTP listener of a running broker: the first of `--http`, of MILLRACE_HTTP, or the usual one, that answers. */
export class BrokerHttp {
  readonly #io: Io
  readonly #access: HttpAccess
  readonly #brokers: readonly HttpBroker[]
  /** The headers of requests that change something. */
  readonly #fence: Readonly<Record<string, string>>
  #at = 0
  /** Whether the one that is asked now has answered. */
  #isAnswering = false

  constructor(io: Io, { http, lock, token }: ChangeOptions) {
    this.#io = io
    this.#fence = {
      // In the acl and apikey commands, --lock is a list of resources and not a fence.
      ...(typeof lock === 'string' ? { 'fence-lock': lock } : {}),
      ...(token === undefined ? {} : { 'fence-token': String(token) }),
    }
    const config = commandConfigOf(io)
    this.#access = new HttpAccess(config)
    const kafka = io.variables[BOOTSTRAP] ?? config.bootstrap
    const brokers = http ?? httpOf(io.variables['MILLRACE_HTTP'] ?? config.http ?? besideKafka(kafka))
    // `:PORT` is this machine.
    this.#brokers = brokers.map((broker) => (broker.host === '' ? { ...broker, host: '127.0.0.1' } : broker))
  }

  /** The address that is asked now. */
  get address(): string {
    return formatAddress(this.#brokers[this.#at]!)
  }

  #fetch(path: string, request: RequestInit): Promise<Response> {
    const { scheme = this.#access.scheme } = this.#brokers[this.#at]!
    return this.#access.fetch(`${scheme}://${this.address}${path}`, request)
  }

  /** Asks for a path. Throws CliError where nobody serves HTTP. */
  async ask(path: string, request: RequestInit = {}): Promise<Response> {
    for (let missed = 1; ; missed++) {
      if (!this.#isAnswering) await this.#findLiving()
      const { address } = this
      const asked = this.#brokers[this.#at]!
      try {
        const response = await this.#fetch(path, request)
        this.#isAnswering = true
        return response
      } catch (error) {
        this.#goOn()
        if (error instanceof Error && error.name === 'TimeoutError')
          throw new CliError(`the HTTP request to the broker at ${address} timed out`, EXIT_UNREACHABLE)
        const cause = error instanceof Error && error.cause instanceof Error ? error.cause : null
        const isAbsent = cause !== null && NOT_THERE.has(Reflect.get(cause, 'code'))
        if (isAbsent && missed < this.#brokers.length) continue
        const fault = cause === null ? null : connectionBroke(asked, cause, { sent: false })
        if (fault instanceof SecurityError)
          throw new CliError(
            `${fault.message} (${securityAdvice(this.#io, 'the ssl.* settings')})`,
            EXIT_UNREACHABLE,
          )
        if (error instanceof CliError) throw error
        const advice =
          cause !== null && Reflect.get(cause, 'code') === HUNG_UP
            ? `the server closed the connection; if it requires TLS, use https://${address} or --command-config FILE`
            : "start a broker with 'millrace start', or set its HTTP address with --http HOST:PORT, MILLRACE_HTTP or http.url in the --command-config file"
        throw new CliError(
          `cannot reach the broker's HTTP API at ${this.#brokers.map(formatAddress).join(' or ')} (${advice})`,
          EXIT_UNREACHABLE,
        )
      }
    }
  }

  #goOn(): void {
    this.#at = (this.#at + 1) % this.#brokers.length
    this.#isAnswering = false
  }

  /**
   * Goes on to the first of several that answers at all. One that hangs takes connections too, and what it is asked: it may do that much
   * later, when another one has done it.
   */
  async #findLiving(): Promise<void> {
    const { length } = this.#brokers
    for (let asked = 0; length > 1 && asked < length; asked++) {
      if (await this.#hasSignOfLife()) return
      this.#goOn()
    }
  }

  async #hasSignOfLife(): Promise<boolean> {
    const late = new AbortController()
    const timer = this.#io.environment.setTimer(SIGN_OF_LIFE_MS, () => late.abort())
    try {
      const response = await this.#fetch('/health/live', { signal: late.signal })
      await response.body?.cancel()
      return true
    } catch {
      return false
    } finally {
      timer.cancel()
    }
  }

  /**
   * The data of server-sent events, until `stopped`. Where they break off, as they do when another broker leads, they are asked for
   * again. Throws CliError where there are none any more.
   */
  async *events(path: string, stopped: AbortSignal): AsyncGenerator<unknown> {
    const { environment } = this.#io
    for (let heardMs: number | null = null; !stopped.aborted; ) {
      try {
        const response = await this.ask(path, { signal: stopped })
        if (!response.ok) throw problemError(await this.jsonOf(response))
        yield* eventsOf(response)
        heardMs = environment.monotonicMs()
      } catch (error) {
        if (stopped.aborted) return
        const isGone = !(error instanceof CliError) || error.exitCode === EXIT_NOT_FOUND
        if (isGone || heardMs === null || environment.monotonicMs() - heardMs > EVENTS_MISSING_MS_MAX)
          throw error
      }
      await new Promise<void>((resolve) => environment.setTimer(EVENTS_AGAIN_MS, resolve))
    }
  }

  /** Asks for JSON, by JSON where there is a body. Throws CliError where nobody answers with any. */
  async askJson(
    method: string,
    path: string,
    body?: object,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<JsonResponse> {
    const response = await this.ask(path, {
      method,
      signal: AbortSignal.timeout(ANSWER_MS),
      headers: {
        ...(body === undefined ? {} : { 'content-type': 'application/json' }),
        ...(method === 'GET' ? {} : this.#fence),
        ...headers,
      },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    })
    return this.jsonOf(response)
  }

  /** Reads an answer in JSON. Throws CliError where it is none. */
  async jsonOf(response: Response): Promise<JsonResponse> {
    const body: unknown = await response.json().catch(() => null)
    if (typeof body !== 'object' || body === null)
      throw new CliError(
        `the HTTP server at ${this.address} did not return JSON: check that it is a Millrace broker`,
      )
    return { status: response.status, isOk: response.ok, body, sentCredentials: this.#access.hasCredentials }
  }
}

/** An answer in JSON. */
export interface JsonResponse {
  readonly status: number
  readonly isOk: boolean
  readonly body: object
  /** Whether the request carried credentials. */
  readonly sentCredentials?: boolean
}

/** The error for an answer that is a problem. `advice` goes behind what the problem says. */
export function problemError({ status, body, sentCredentials }: JsonResponse, advice = ''): CliError {
  const { detail = `HTTP status ${status}` } = body as { readonly detail?: unknown }
  const fix = sentCredentials
    ? 'the broker rejected the credentials in the --command-config file'
    : 'pass credentials with --command-config FILE'
  const login = status === NOT_AUTHENTICATED ? ` (${fix})` : ''
  return new CliError(`${String(detail)}${login}${advice}`, EXIT_CODES[status] ?? EXIT_FAILED)
}

/** The data of server-sent events, until they end or break off. */
export async function* eventsOf(response: Response): AsyncGenerator<unknown> {
  for await (const line of linesOf(chunksOf(response))) {
    const [, data] = /^data: (.*)$/.exec(line.toString()) ?? []
    if (data !== undefined) yield JSON.parse(data)
  }
}

/** The body of an answer as it comes, until it ends or breaks off. */
async function* chunksOf({ body }: Response): AsyncGenerator<Buffer> {
  const reader = body!.getReader()
  for (;;) {
    const { value } = await reader.read().catch(() => ({ value: undefined }))
    if (value === undefined) return
    yield Buffer.from(value)
  }
}

/** The usual port for HTTP at the brokers of a bootstrap list, or on this machine where there is none. */
function besideKafka(bootstrap = ''): string {
  const port = HTTP_DEFAULT.slice(HTTP_DEFAULT.lastIndexOf(':') + 1)
  const brokers = parseBootstrap(bootstrap, Number(port)) ?? []
  if (brokers.length === 0) return HTTP_DEFAULT
  return brokers.map(({ host }) => formatAddress({ host, port: Number(port) })).join(',')
}

function httpOf(text: string): readonly HttpBroker[] {
  try {
    return parseHttpBrokers(text)
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error
    throw new CliError(`invalid MILLRACE_HTTP value '${text}': ${error.message}`, EXIT_USAGE)
  }
}
