import { unescape as percentDecode } from 'node:querystring'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import type { Client } from 'undici'
import { authorizationHeader, type HttpCredentials } from '../credentials.ts'
import { AuthenticationError, MillraceError } from '../errors.ts'
import { nameError } from '../package-copies.ts'
import { onAbort } from '../time.ts'
import { CallSocket } from './call-socket.ts'
import { parseObject } from './encoding.ts'
import type { ClientRuntime } from './node-runtime.ts'
import type { MillraceOptions } from './options.ts'
import type { BodySink, Outcome, WireRequest } from './wire.ts'

/** Matches the Node.js and OpenSSL error codes of TLS failures that a retry cannot fix. */
const TLS_ERROR_CODE = /CERT|_CA$|^UNABLE_TO_|^INVALID_PURPOSE|^ERR_SSL_.*(HANDSHAKE|VERSION|PACKET_LENGTH)/

const PROBE_TIMEOUT_MS = 2_000
/** A client that makes only a few calls, as in a script, opens no WebSocket. */
const CALLS_BEFORE_SOCKET = 3
const SOCKET_RETRY_MS_MIN = 1_000
const SOCKET_RETRY_MS_MAX = 300_000

/**
 * The connections to one broker: a WebSocket that carries concurrent calls, and HTTP connections that carry one
 * request at a time. No call waits for the WebSocket to open, and HTTP replaces it wherever it does not work.
 */
export class Endpoint {
  /** The broker's URL without credentials, for error messages. */
  readonly origin: string
  /** Why the latest failed attempt on this broker failed. */
  lastFailure = 'not tried'
  readonly #pathPrefix: string
  readonly #credentials: HttpCredentials | null
  readonly #time: ClientRuntime
  readonly #clientOptions: Client.Options
  readonly #idle: Client[] = []
  #socket: CallSocket | null = null
  /** The served calls over HTTP that must still precede the next WebSocket. */
  #callsUntilSocket: number
  #nextSocketMs = Number.NEGATIVE_INFINITY
  #socketRetryMs = SOCKET_RETRY_MS_MIN

  /** @param isAdvertised whether the URL is from the routing map, and may therefore drop all packets */
  constructor(url: URL, options: MillraceOptions, time: ClientRuntime, isAdvertised = false) {
    const {
      token,
      tls,
      username = percentDecode(url.username),
      password = percentDecode(url.password),
    } = options
    this.origin = url.origin
    this.#pathPrefix = url.pathname.replace(/\/$/, '')
    this.#credentials = token ? { token } : username ? { username, password } : null
    this.#time = time
    this.#callsUntilSocket = options.webSocket === false ? Number.POSITIVE_INFINITY : CALLS_BEFORE_SOCKET
    const connect =
      url.protocol === 'https:'
        ? { ...tls, secureContext: createSecureContext(tls as SecureContextOptions) }
        : {}
    // A socket that is still connecting outlives its attempt, and would delay the exit of the process.
    const connectTimeout = isAdvertised ? PROBE_TIMEOUT_MS : 10_000
    // Each attempt has one overall timeout instead.
    this.#clientOptions = { headersTimeout: 0, bodyTimeout: 0, connectTimeout, connect }
  }

  /** Sends one attempt. A timeout or an abort withdraws it, which ends a long poll. */
  async send(request: WireRequest, timeoutMs: number, isAnonymous = false): Promise<Outcome> {
    const authorization = isAnonymous || this.#credentials === null ? undefined : await this.#authorization()
    const socket = request.isCall ? this.#socket : null
    // A WebSocket keeps the credential of its handshake.
    if (socket?.authorization !== authorization) socket?.retire()
    const called = await socket?.send(request, timeoutMs, this.#timeOut)
    // After a 401, the call has not run, and the broker verifies the credential again over HTTP.
    if (called && !('status' in called && called.status === 401)) return called
    const outcome = await this.#sendOverHttp(request, timeoutMs, authorization)
    if (request.isCall && 'status' in outcome && outcome.status < 500 && outcome.status !== 401)
      this.#openSocketIfDue(authorization)
    return outcome
  }

  /** The delay doubles while WebSockets fail to open or end early, as behind a proxy that does not support them. */
  #openSocketIfDue(authorization: string | undefined): void {
    const nowMs = this.#time.monotonicMs()
    if (--this.#callsUntilSocket > 0 || this.#socket?.isRetired === false || nowMs < this.#nextSocketMs)
      return
    this.#socketRetryMs = this.#socket?.hasServed
      ? SOCKET_RETRY_MS_MIN
      : Math.min(2 * this.#socketRetryMs, SOCKET_RETRY_MS_MAX)
    this.#nextSocketMs = nowMs + this.#socketRetryMs
    const url = `${this.origin}${this.#pathPrefix}/v1/socket`
    this.#socket = new CallSocket(url, authorization, this.#clientOptions.connect as object, this.#time)
  }

  readonly #timeOut = (): Error => {
    // The network may have dropped all connections, as while a serverless function was frozen. Each would cost a timeout.
    this.close()
    return new AttemptTimeout('the request to the broker timed out')
  }

  async #sendOverHttp(request: WireRequest, timeoutMs: number, authorization?: string): Promise<Outcome> {
    const headers = authorization === undefined ? request.headers : { ...request.headers, authorization }
    const client = this.#idle.pop() ?? (await this.#createClient())
    const timeOut = () => void client.destroy(this.#timeOut())
    const timer = Number.isFinite(timeoutMs) ? this.#time.setTimer(timeoutMs, timeOut) : null
    const unsubscribe = onAbort(request.signals, () => void client.destroy())
    const { method, target, body, sink } = request
    const outcome = await dispatch(client, { method, path: this.#pathPrefix + target, headers, body }, sink)
    timer?.cancel()
    unsubscribe()
    if ('status' in outcome && !client.destroyed) this.#idle.push(client)
    else void client.destroy()
    return outcome
  }

  /** Throws a MillraceError if an attempt has failed in its TLS handshake. */
  throwIfTlsError(outcome: Outcome): void {
    if ('error' in outcome && TLS_ERROR_CODE.test(Reflect.get(outcome.error, 'code')))
      throw new MillraceError(
        `cannot reach the broker at ${this.origin}: the TLS handshake failed (${Reflect.get(outcome.error, 'reason') ?? outcome.error.message}); check the URL, the CA certificate and the client certificate`,
        { cause: outcome.error },
      )
  }

  /** Resolves to whether this URL leads to the broker process with this ID. Sends no credentials. */
  async isInstance(instanceId: string, closed: AbortSignal): Promise<boolean> {
    const request = {
      method: 'GET',
      target: '/v1/routing/instance',
      body: null,
      headers: {},
      signals: [closed],
    }
    const outcome = await this.send(request, PROBE_TIMEOUT_MS, true).catch(() => ({}))
    return (
      'text' in outcome && Reflect.get(parseObject(String(outcome.text)) ?? {}, 'instance_id') === instanceId
    )
  }

  /** Closes the idle connections. The others close when their request's signal aborts. */
  close(): void {
    for (const client of this.#idle.splice(0)) void client.destroy()
    this.#socket?.retire()
  }

  async #createClient(): Promise<Client> {
    // Loaded on first use, because many CLI commands import this file and send no request (ADR 55).
    const { default: UndiciClient } = await import('undici/lib/dispatcher/client.js')
    return new UndiciClient(this.origin, this.#clientOptions)
  }

  async #authorization(): Promise<string> {
    const authorization = (await authorizationHeader(this.#credentials!)).trimEnd()
    if (/[^ -~]/.test(authorization))
      throw new AuthenticationError('the token must contain only printable ASCII characters')
    return authorization
  }
}

/** The failure of an attempt that received no complete response in time. */
export class AttemptTimeout extends Error {
  static {
    nameError(AttemptTimeout, 'AttemptTimeout')
  }
}

/** Sends a request through undici's dispatcher API, which creates no streams and follows no redirects. */
function dispatch(
  client: Client,
  options: Parameters<Client['dispatch']>[0],
  sink?: BodySink,
): Promise<Outcome> {
  return new Promise((resolve) => {
    const chunks: Buffer[] = []
    let wasSent = false
    let status = 0
    let headers = {}
    client.dispatch(options, {
      onRequestStart() {
        wasSent = true
      },
      onResponseStart(controller, statusCode, responseHeaders) {
        status = statusCode
        headers = responseHeaders
        sink?.on('drain', () => controller.resume())
      },
      onResponseData(controller, chunk) {
        if (sink === undefined || status >= 300) chunks.push(chunk)
        else if (!sink.write(chunk)) controller.pause()
      },
      onResponseEnd: () => resolve({ status, headers, text: Buffer.concat(chunks).toString() }),
      // A host name with several addresses fails with an AggregateError that has no message.
      onResponseError: (_, error) =>
        resolve({ error: error instanceof AggregateError ? error.errors[0] : error, wasSent }),
    })
  })
}
