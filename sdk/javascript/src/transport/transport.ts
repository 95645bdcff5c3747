import { MillraceError, QuotaExceededError, UnavailableError } from '../errors.ts'
import type { Operations } from '../generated/models.ts'
import type { Paths, Problem } from '../generated/paths.ts'
import { REQUESTS } from '../generated/schemas.ts'
import type { Method, PathWith, RequestInput } from '../http-client.ts'
import { backoffMs, sleep } from '../time.ts'
import {
  BODY_BYTES_MAX,
  errorOf,
  FOREIGN_TYPE,
  formatTarget,
  JOB_VALUE_BYTES_MAX,
  parseObject,
  toJson,
  withinSize,
} from './encoding.ts'
import { Endpoint } from './endpoint.ts'
import { allowManyListeners, type ClientRuntime, uniqueId } from './node-runtime.ts'
import {
  type MillraceOptions,
  parseUrls,
  rejectEmptyFilters,
  rejectExtraOptions,
  validInteger,
} from './options.ts'
import { type Leader, type Route, Router } from './router.ts'
import { fromWire, type Input, toWire } from './spelling.ts'
import type { WireRequest, WireResponse } from './wire.ts'

type Json<Body> = { content: { 'application/json': Body } }
type ResponseOf<Operation> = Operation extends { responses: { 200: Json<infer Body> } }
  ? Body
  : Operation extends { responses: { 201: Json<infer Body> } }
    ? Body
    : never
type ParametersOf<Operation> = Operation extends { parameters: infer Parameters }
  ? RequestInput<Parameters>
  : never
/** A string is a body that is already serialized. */
type BodyOf<Operation> = Operation extends { requestBody?: Json<infer Body> }
  ? RequestInput<Body> | string
  : never
type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never

/** The filters of a list operation: its query parameters without those for paging. */
export type ListFilter<Path extends string> = Input<Operations[GetOf<Path>]['query']>
type GetOf<Path extends string> = `get ${Path}` & keyof Operations

/** The arguments of an operation in camelCase. `extra` has the surplus arguments of the calling method. */
type Arguments<Name extends keyof Operations> = {
  readonly [Part in 'path' | 'query' | 'body']?: Input<Operations[Name][Part]>
} & { readonly extra?: readonly unknown[] }

/** The name and fencing token of a lock that guards a change. */
export interface Fence {
  readonly name: string
  readonly token: number
}

/** How one call is sent and retried. */
interface CallPolicy {
  /** Default: the lock, queue or counter in the request's path, if any. */
  readonly route?: Route
  readonly fence?: Fence | undefined
  /** A field of the broker's response. A success without it comes from another server, and must not grant a lease. */
  readonly requiredField?: string
  /** Replaces the Idempotency-Key that the transport generates. */
  readonly idempotencyKey?: string | undefined
  /**
   * Whether a request that may have reached a broker is sent again: with an Idempotency-Key (the default for
   * changes), as it is (the default for GET), or never.
   */
  readonly resend?: 'with-key' | 'as-is' | 'never'
  /**
   * If true, the call neither queues behind others nor backs off. It tries each broker, and then the first
   * again in case its keep-alive connection was stale.
   */
  readonly isUrgent?: boolean
  /** Shortens the client's request timeout. */
  readonly attemptTimeoutMs?: number
  /** Replaces the client's retry timeout. */
  readonly retryTimeoutMs?: number
  /** How long the broker may hold the request. Extends both timeouts. */
  readonly waitMs?: number
  readonly signal?: AbortSignal | undefined
}

/** The options of `Transport.exchange`. */
export type ExchangeOptions = Pick<CallPolicy, 'attemptTimeoutMs' | 'waitMs'> & { readonly resend?: 'as-is' }

/** A failed attempt that another attempt may fix. */
interface Failure {
  readonly cause: Error
  readonly problem?: Problem
  readonly wasSent: boolean
  readonly retryAfterMs: number
}

/** How a transport presents the responses of a broker. */
interface ResponseReader {
  /** Converts the text of a response to an object, or to null if it is not a JSON object. */
  parse(text: string): object | null
  /** Returns the message of the error for an invalid or conflicting request. Default: the broker's text. */
  reword(detail: string, request: WireRequest): string
}

/** Classifies a response as a success, a failure to retry, or a final error. */
type Interpreter<Body> = (response: WireResponse, origin: string) => { body: Body } | Failure | MillraceError

/** The longest wait in one long poll, which bounds the time to detect a frozen broker. */
export const LONG_POLL_MS_MAX = 10_000
/** Bounds a client's connections and idempotency slots. Further calls wait, unless they are urgent. */
const ACTIVE_CALLS_MAX = 64
/** A shorter attempt would only replace the real cause of a failure with a timeout. */
const ATTEMPT_MS_MIN = 20
const RETRYABLE_STATUSES = [408, 502, 503, 504]

/** Sends typed requests to a cluster, with routing, failover, retries and idempotency keys. */
export class Transport {
  readonly runtime: ClientRuntime
  /** One function for each running worker and election, which stops it before the client closes. */
  readonly stoppers = new Set<() => Promise<void>>()
  readonly router: Router
  readonly checkTimeoutMs: number
  readonly #isRouting: boolean
  readonly #endpoints: readonly Endpoint[]
  readonly #parse: ResponseReader['parse']
  readonly #reword: ResponseReader['reword']
  readonly #requestTimeoutMs: number
  readonly #retryTimeoutMs: number
  readonly #closed = new AbortController()
  /** Unused idempotency slots. A broker stores one response per slot, so the latest one is reused first. */
  readonly #slots: { readonly id: string; sequence: number }[] = []
  readonly #waitingCalls: (() => void)[] = []
  #activeCallCount = 0
  #currentIndex = 0
  #lastResponseMs = 0
  /** If true, the TLS settings are right, and a failed handshake is an outage like any other. */
  #hasResponse = false

  constructor(
    options: MillraceOptions,
    runtime: ClientRuntime,
    { parse, reword }: Partial<ResponseReader> = {},
  ) {
    this.#parse = parse ?? parseObject
    this.#reword = reword ?? ((detail) => detail)
    this.runtime = runtime
    const urls = parseUrls(options.url)
    this.#endpoints = urls.map((url) => new Endpoint(url, options, runtime))
    this.#isRouting = options.routing ?? true
    this.router = new Router({
      time: runtime,
      closed: this.closed,
      fetchMap: () => this.call('get', '/v1/routing', {}, { isUrgent: true }),
      endpointFor(advertised) {
        if (!mayUse(advertised, urls)) return null
        const { username, password } = urls[0]!
        return new Endpoint(
          Object.assign(new URL(advertised), { username, password }),
          options,
          runtime,
          true,
        )
      },
    })
    this.#requestTimeoutMs = validInteger('requestTimeoutMs', options.requestTimeoutMs ?? 5_000, 1)
    this.#retryTimeoutMs = validInteger('retryTimeoutMs', options.retryTimeoutMs ?? 15_000, 0)
    this.checkTimeoutMs = validInteger('checkTimeoutMs', options.checkTimeoutMs ?? 1_000, 1)
    allowManyListeners(this.closed)
  }

  /** Aborts when the transport is closed. */
  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /** The position, in the `url` option, of the broker that receives the next request. */
  get brokerIndex(): number {
    return this.#currentIndex
  }

  /** Makes later requests start with the next URL. `exchange` leaves that decision to its caller after a response. */
  skipBroker(): void {
    this.#moveOnFrom(this.#currentIndex)
  }

  /** Like `call`, with arguments and a result in camelCase. Rejects unknown fields. */
  async request<Name extends keyof Operations>(
    operation: Name,
    input: Arguments<Name>,
    policy?: CallPolicy,
  ): Promise<Operations[Name]['response']> {
    const [method, template] = operation.split(' ') as ['get', PathWith<'get'>]
    return fromWire(await this.call(method, template, wireInput(operation, input) as never, policy))
  }

  /** Calls an operation of the OpenAPI document and returns its response body. */
  call<Verb extends Method, Path extends PathWith<Verb>>(
    method: Verb,
    template: Path,
    input: ParametersOf<Paths[Path][Verb]> & { readonly body?: BodyOf<Paths[Path][Verb]> },
    policy?: CallPolicy,
  ): Promise<ResponseOf<Paths[Path][Verb]>>
  async call(
    method: Method,
    template: string,
    input: { path?: Record<string, string>; query?: object; body?: unknown },
    policy: CallPolicy = {},
  ): Promise<unknown> {
    const { path, query, body } = input
    const { resend = method === 'get' ? 'as-is' : 'with-key', isUrgent, fence, signal } = policy
    const json = body === undefined || typeof body === 'string' ? body : toJson('the request', body)
    const headers: Record<string, string> = {
      ...(json !== undefined && { 'content-type': 'application/json' }),
      ...(fence && { 'fence-lock': String(fence.name), 'fence-token': String(fence.token) }),
    }
    const bytesMax = BODY_BYTES_MAX + (template.startsWith('/v1/queues/') ? JOB_VALUE_BYTES_MAX : 0)
    const request = {
      method: method.toUpperCase(),
      target: formatTarget(template, path, query),
      body: json === undefined ? null : withinSize('the request', json, bytesMax),
      headers,
      isCall: true as const,
      signals: [signal, this.closed],
    }
    if (this.runtime.respond) {
      throwIfAborted(request)
      return this.runtime.respond({ ...policy, operation: `${method} ${template}`, path, query, json })
    }
    const route = this.#isRouting ? (policy.route ?? routeOfPath(template, path)) : undefined
    const interpret: Interpreter<object> = (response, origin) =>
      interpretJson(response, origin, this.#parse(response.text), policy.requiredField, (detail) =>
        this.#reword(detail, request),
      )
    const send = (startMs: number) => {
      const sendAttempts = () => this.#send(request, policy, startMs, interpret, route)
      if (policy.idempotencyKey !== undefined) headers['idempotency-key'] = policy.idempotencyKey
      const needsKey = resend === 'with-key' && policy.idempotencyKey === undefined
      return needsKey ? this.#withKey(headers, sendAttempts) : sendAttempts()
    }
    return isUrgent ? send(this.runtime.monotonicMs()) : this.#whenAdmitted(send)
  }

  /**
   * Sends an encoded request as an urgent call, and returns the first response with any status. Unlike `call`,
   * it adds no Idempotency-Key, so by default it fails over only if the request was not sent.
   */
  exchange(request: WireRequest, options: ExchangeOptions = {}): Promise<WireResponse> {
    const policy: CallPolicy = { resend: 'never', isUrgent: true, ...options }
    return this.#send(request, policy, this.runtime.monotonicMs(), (body) => ({ body }))
  }

  /** Yields the items in `field` of every page of a list operation. */
  list<Path extends PathWith<'get'>, Field extends keyof Operations[GetOf<Path>]['response']>(
    template: Path,
    field: Field,
    input: Arguments<GetOf<Path>>,
  ): AsyncGenerator<ItemOf<Operations[GetOf<Path>]['response'][Field]>>
  async *list(template: PathWith<'get'>, field: string, input: { query?: unknown }): AsyncGenerator<unknown> {
    const { path, query } = wireInput(`get ${template}` as keyof Operations, input)
    rejectEmptyFilters(input.query)
    let cursor: unknown
    do {
      const pageInput = { path, query: { ...query, cursor } }
      const page: Record<string, unknown> = await this.call('get', template, pageInput as never)
      yield* fromWire<unknown[]>(page[field])
      cursor = page['next']
    } while (typeof cursor === 'string')
  }

  /** Closes the connections. Pending and later calls reject. */
  close(): void {
    this.#closed.abort(new MillraceError('the client was closed'))
    for (const endpoint of this.#endpoints) endpoint.close()
    this.router.close()
  }

  /** Limits concurrent calls. Waiting counts against the retry timeout only while no broker responds. */
  async #whenAdmitted(send: (startMs: number) => Promise<object>): Promise<object> {
    const calledMs = this.runtime.monotonicMs()
    const mustWait = ++this.#activeCallCount > ACTIVE_CALLS_MAX
    try {
      if (mustWait) await new Promise<void>((resolve) => this.#waitingCalls.push(resolve))
      const startMs = Math.max(calledMs, this.#lastResponseMs)
      const timeoutMs = Math.max(this.#retryTimeoutMs, this.#requestTimeoutMs)
      if (this.runtime.monotonicMs() - startMs >= timeoutMs) throw this.#unavailable()
      return await send(startMs)
    } finally {
      this.#activeCallCount--
      this.#waitingCalls.shift()?.()
    }
  }

  /** Adds an Idempotency-Key to `headers`, and reserves its slot until `send` ends. */
  #withKey(headers: Record<string, string>, send: () => Promise<object>): Promise<object> {
    const slot = this.#slots.pop() ?? { id: uniqueId(), sequence: 0 }
    headers['idempotency-key'] = `millrace-slot:${slot.id}:${++slot.sequence}`
    return send().finally(() => this.#slots.push(slot))
  }

  /**
   * Tries the route's leader once. Then tries the configured brokers in turn, starting with the last one that
   * worked, and backs off after each round.
   */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  async #send<Body>(
    request: WireRequest,
    policy: CallPolicy,
    startMs: number,
    interpret: Interpreter<Body>,
    route?: Route,
  ): Promise<Body> {
    // A large body takes time to send, and can wait for the broker's memory: 1 s for each whole MiB.
    const transferMs = 1_000 * Math.floor((request.body?.length ?? 0) / BODY_BYTES_MAX)
    const { resend, isUrgent, waitMs = transferMs, retryTimeoutMs = this.#retryTimeoutMs } = policy
    const { length: brokerCount } = this.#endpoints
    const deadlineMs = startMs + retryTimeoutMs + waitMs
    let timeoutMs =
      Math.min(policy.attemptTimeoutMs ?? Number.POSITIVE_INFINITY, this.#requestTimeoutMs) + waitMs
    const leader = route && this.router.targetOf(route)
    if (leader) {
      // Half of the time remains for the configured URL, in case the leader's address drops all packets.
      const halfMs = (timeoutMs + waitMs) / 2
      const result = await this.#attemptLeader(leader, request, halfMs, interpret, route)
      if (result !== null) return result.body
      timeoutMs = Math.min(timeoutMs, Math.max(halfMs, deadlineMs - this.runtime.monotonicMs()))
    }
    let fallback: Body | undefined
    for (let attempt = 1, index = this.#currentIndex; ; attempt++, index = (index + 1) % brokerCount) {
      const result = await this.#attempt(index, request, timeoutMs, interpret, route)
      if ('body' in result) return result.body
      const mustBackOff = !isUrgent && attempt % brokerCount === 0
      const delayMs = mustBackOff ? result.retryAfterMs + backoffMs(attempt / brokerCount - 1) : 0
      timeoutMs = Math.min(timeoutMs, deadlineMs - this.runtime.monotonicMs() - delayMs)
      const isLast = timeoutMs < ATTEMPT_MS_MIN || (isUrgent && attempt > brokerCount)
      // An isolated broker adds the results by `on_error` to its rejection of rate limit checks.
      if (result.problem !== undefined && 'results' in result.problem) fallback = result.problem as Body
      if (isLast && fallback !== undefined) return fallback
      if (isLast || (resend === 'never' && result.wasSent))
        throw result.cause instanceof QuotaExceededError ? result.cause : this.#unavailable(result)
      if (mustBackOff) await sleep(this.runtime, delayMs, ...request.signals)
    }
  }

  /** Sends a request to its partition's leader. Returns null if a configured broker must get it instead. */
  async #attemptLeader<Body>(
    leader: Leader,
    request: WireRequest,
    timeoutMs: number,
    interpret: Interpreter<Body>,
    route: Route,
  ): Promise<{ body: Body } | null> {
    const outcome = await leader.endpoint.send(request, timeoutMs).catch((error: Error) => ({ error }))
    if ('error' in outcome) throwIfAborted(request)
    else {
      this.router.observe(route, outcome)
      const result = interpret(outcome, leader.endpoint.origin)
      if ('body' in result || (result instanceof MillraceError && isFinalOnLeader(result))) {
        this.#lastResponseMs = this.runtime.monotonicMs()
        if (result instanceof MillraceError) throw result
        return result
      }
    }
    this.router.suspend(leader)
    return null
  }

  /** Sends a request to one configured broker. Throws the errors that a retry cannot fix. */
  async #attempt<Body>(
    index: number,
    request: WireRequest,
    timeoutMs: number,
    interpret: Interpreter<Body>,
    route: Route | undefined,
  ): Promise<{ body: Body } | Failure> {
    const endpoint = this.#endpoints[index]!
    const outcome = await endpoint.send(request, timeoutMs)
    this.#hasResponse ||= 'status' in outcome
    if (!this.#hasResponse) endpoint.throwIfTlsError(outcome)
    if ('error' in outcome) throwIfAborted(request)
    else if (route !== undefined) this.router.observe(route, outcome)
    const result =
      'error' in outcome
        ? { cause: outcome.error, wasSent: outcome.wasSent, retryAfterMs: 0 }
        : interpret(outcome, endpoint.origin)
    if (result instanceof MillraceError && result.type === FOREIGN_TYPE) this.#moveOnFrom(index)
    if (result instanceof MillraceError || 'body' in result) {
      this.#lastResponseMs = this.runtime.monotonicMs()
      if (result instanceof MillraceError) throw result
    } else {
      endpoint.lastFailure = result.cause.message
      this.#moveOnFrom(index)
    }
    return result
  }

  /** Makes later calls start with the next URL, unless a concurrent call has already moved on. */
  #moveOnFrom(index: number): void {
    if (this.#currentIndex === index) this.#currentIndex = (index + 1) % this.#endpoints.length
  }

  #unavailable(failure?: Failure): UnavailableError {
    const causes = this.#endpoints.map(({ origin, lastFailure }) => `${origin} (${lastFailure})`)
    return new UnavailableError(`no broker is available: ${causes.join(', ')}`, failure)
  }
}

/** Returns whether an error ends a long-running call. Only a broker's rejection or the caller's own mistake does. */
export function isPermanent(error: unknown): boolean {
  if (error instanceof UnavailableError || error instanceof QuotaExceededError) return false
  return error instanceof MillraceError && error.type !== FOREIGN_TYPE && (error.status ?? 0) < 500
}

function wireInput(
  operation: keyof Operations,
  input: { path?: unknown; query?: unknown; body?: unknown; extra?: readonly unknown[] },
) {
  const { path, query, body } = REQUESTS[operation]
  rejectExtraOptions(input.extra)
  return {
    path: toWire(path, input.path),
    query: toWire(query, input.query) as object,
    body: toWire(body, input.body),
  }
}

function throwIfAborted({ signals }: WireRequest): void {
  for (const signal of signals) signal?.throwIfAborted()
}

/**
 * Returns whether an advertised URL is as safe as the configured ones. Behind a proxy on its own machine, a broker
 * advertises loopback URLs to remote clients too, where any local user could listen on them.
 */
function mayUse(advertised: string, configured: readonly URL[]): boolean {
  const scheme = configured.some(({ protocol }) => protocol === 'https:') ? /^https:/ : /^https?:/
  if (!scheme.test(advertised) || !URL.canParse(advertised)) return false
  const isLoopback = ({ hostname }: URL) => /^(?:localhost|127\.[\d.]+|\[::1\])$/.test(hostname)
  return !isLoopback(new URL(advertised)) || configured.every(isLoopback)
}

function routeOfPath(template: string, path: Record<string, string> = {}): Route | undefined {
  const { queue, namespace, name } = path
  if (queue !== undefined) return { service: 'jobs', key: queue }
  if (name === undefined) return undefined
  if (namespace !== undefined) return { service: 'counters', key: `${namespace}/${name}` }
  return template.startsWith('/v1/locks/') ? { service: 'locks', key: name } : undefined
}

/** A denial is not final, because the configured URL may be a proxy that adds credentials. */
function isFinalOnLeader({ status, type }: MillraceError): boolean {
  return status !== 401 && status !== 403 && type !== FOREIGN_TYPE
}

function interpretJson(
  { status, headers }: WireResponse,
  origin: string,
  body: object | null,
  requiredField: string | undefined,
  reword: (detail: string) => string,
): ReturnType<Interpreter<object>> {
  if (status < 300 && body !== null && (requiredField === undefined || requiredField in body)) return { body }
  const detail = `${origin} returned HTTP status ${status} without a Millrace response`
  const isFromBroker = String((body as Problem | null)?.type).startsWith('urn:millrace:')
  const problem = { type: FOREIGN_TYPE, title: '', detail, ...(isFromBroker && body), status }
  const cause = errorOf(
    problem,
    [400, 409, 422].includes(status) ? reword(String(problem.detail)) : undefined,
  )
  const canRetry = RETRYABLE_STATUSES.includes(status) || /:idempotency-key-in-progress$/.test(problem.type)
  const retryAfterMs = Number(headers['retry-after']) * 1000 || 0
  return canRetry ? { cause, problem, wasSent: true, retryAfterMs } : cause
}
