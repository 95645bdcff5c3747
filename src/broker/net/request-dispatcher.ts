import { readInt16 } from '../../base/bytes.ts'
import { addTo } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { ErrorBoundary, type ErrorBoundaryOptions } from '../../base/error-boundary.ts'
import { Histogram } from '../../base/histogram.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { LogFields } from '../../base/logger.ts'
import {
  API_NAMES,
  API_TABLE,
  type Api,
  type ApiName,
  encodeResponse,
  type RequestHeader,
  type ResponseOf,
  readRequestHeader,
  ServedApis,
} from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { defaultApiVersionsResponse } from '../../protocol/generated/connection.ts'
import { MalformedError, Reader } from '../../protocol/reader.ts'
import { type EncodedFrame, UnwritableError } from '../../protocol/writer.ts'
import {
  CLOSE_CONNECTION,
  type GuardsFor,
  type Handler,
  type HandlerResult,
  type HandlersFor,
  NO_RESPONSE,
  type RequestContext,
} from './handler.ts'
import type { KafkaExchange } from './kafka-exchange.ts'
import type { ClientQuotas } from './quotas/client-quotas.ts'
import { ELEMENT_BYTES, requestElementsMax, UNCHARGED_ELEMENTS_MAX } from './request-limits.ts'

/**
 * The request metrics of one Kafka API. `failures` counts the requests that failed and closed their
 * connection.
 */
export interface ApiCounters {
  readonly name: ApiName
  requests: number
  responses: number
  failures: number
  /** How often each error code has appeared in responses. */
  readonly errors: Map<number, number>
  /**
   * The time in ms from receiving a complete request to encoding its response, or null if timing is disabled.
   */
  readonly durations: Histogram | null
}

export type RequestQuotas = Pick<ClientQuotas, 'isActive' | 'recordRequestTime' | 'recordAndGetThrottleMs'>

interface DispatcherOptions<Served extends ApiName> extends ErrorBoundaryOptions {
  readonly handlers: HandlersFor<Served>
  /** The authorization check of each API. If null or omitted, all requests are allowed. */
  readonly guards?: GuardsFor<NoInfer<Served>> | null | undefined
  /** Whether to measure request latency, which costs two clock reads per request. */
  readonly isTimed?: boolean | undefined
  /** The client quotas that requests are charged to. Default: none. */
  readonly quotas?: RequestQuotas | undefined
}

type AnyHandlerResult = HandlerResult<ApiName>
type AnyHandler = (request: unknown, context: RequestContext) => AnyHandlerResult | Promise<AnyHandlerResult>
type AnyGuard = (request: unknown, context: RequestContext, handler: AnyHandler) => ReturnType<AnyHandler>

interface ApiEntry {
  readonly api: Api
  readonly handler: AnyHandler
  readonly elementsMax: number
  readonly counters: ApiCounters
}

const PRODUCE_KEY = API_TABLE.Produce.key
const API_VERSIONS = API_TABLE.ApiVersions

/** Creates a dispatcher that serves exactly the APIs in `options.handlers`. */
export function createDispatcher<Served extends ApiName>(
  options: DispatcherOptions<Served>,
): RequestDispatcher {
  const handlers = options.handlers as { readonly [Name in ApiName]?: AnyHandler }
  const guards = (options.guards ?? {}) as { readonly [Name in ApiName]?: AnyGuard }
  const isTimed = options.isTimed ?? false
  const entries: ApiEntry[] = []
  for (const name of API_NAMES) {
    const handler = handlers[name]
    if (handler === undefined) continue
    // The only place that erases a handler's type. The entry keeps the handler together with the codec of its
    // API.
    const api = API_TABLE[name] as Api
    const elementsMax = requestElementsMax(api.key)
    const guard = guards[name]
    const guarded: AnyHandler =
      guard === undefined ? handler : (request, context) => guard(request, context, handler)
    entries.push({ api, handler: guarded, elementsMax, counters: createCounters(name, isTimed) })
  }
  return new RequestDispatcher(entries, options)
}

/** Decodes Kafka requests, calls the handler of their API and encodes the responses. */
export class RequestDispatcher {
  readonly served: ServedApis
  readonly counters: readonly ApiCounters[]
  readonly #entries: (ApiEntry | undefined)[] = []
  readonly #environment: Environment
  readonly #errorBoundary: ErrorBoundary
  readonly #log: LogThrottle
  readonly #quotas: RequestQuotas | undefined

  constructor(entries: readonly ApiEntry[], options: DispatcherOptions<never>) {
    const { environment, logger, quotas } = options
    this.#errorBoundary = ErrorBoundary.of(options)
    for (const entry of entries) this.#entries[entry.api.key] = entry
    this.served = new ServedApis(entries.map((entry) => entry.api.name))
    this.counters = entries.map((entry) => entry.counters)
    this.#environment = environment
    this.#log = new LogThrottle(logger, environment)
    this.#quotas = quotas
  }

  /** Returns a served API's handler behind its guard, for work that one request does on behalf of its client. */
  guardedHandler<A extends ApiName>(name: A): Handler<A> {
    return this.#entries[API_TABLE[name].key]!.handler as Handler<A>
  }

  /**
   * Returns whether this request may be handled while earlier requests of the same API are in flight. The
   * buffer of such a request is reused once the response is sent, unless the handler calls `keepFrame`.
   */
  canPipeline(frame: Buffer): boolean {
    return frame.length >= 2 && readInt16(frame, 0) === PRODUCE_KEY
  }

  /**
   * Handles one request and settles `exchange`, either synchronously or when the handler's promise settles.
   *
   * An invalid request is logged and closes its connection. An unexpected error does the same and logs its
   * stack, because one client may have caused it and the others must still be served. Only an AssertionError
   * propagates.
   */
  dispatch(exchange: KafkaExchange, frame: Buffer): void {
    const reader = new Reader(frame)
    const header = this.#readHeader(exchange, reader)
    if (header === null) return
    const { apiKey, apiVersion, clientId, correlationId } = header
    exchange.apiVersion = apiVersion
    exchange.clientId = clientId
    exchange.correlationId = correlationId
    const api = this.served.find(apiKey, apiVersion)
    if (api === undefined) {
      if (apiKey === API_VERSIONS.key) exchange.respond(unsupportedApiVersionsResponse(correlationId))
      else this.#logAndClose(exchange, 'unsupported request', { apiKey, apiVersion, clientId })
      return
    }
    const entry = this.#entries[apiKey]!
    entry.counters.requests++
    if (entry.counters.durations !== null) exchange.startedMs = this.#environment.monotonicMs()
    if (this.#quotas?.isActive) exchange.requestBytes = frame.length
    this.#handle(exchange, entry, reader)
  }

  #readHeader(exchange: KafkaExchange, reader: Reader): RequestHeader | null {
    try {
      return readRequestHeader(reader)
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      this.#logAndClose(exchange, 'malformed request header', { reason: error.message })
      return null
    }
  }

  #handle(exchange: KafkaExchange, entry: ApiEntry, reader: Reader): void {
    let response: AnyHandlerResult | Promise<AnyHandlerResult>
    const startMs = exchange.requestBytes > 0 ? this.#environment.monotonicMs() : 0
    try {
      reader.limit(entry.elementsMax)
      const request = entry.api.readRequest(reader, exchange.apiVersion)
      const elements = entry.elementsMax - reader.elementsLeft
      if (elements > UNCHARGED_ELEMENTS_MAX) exchange.charge(elements * ELEMENT_BYTES)
      response = entry.handler(request, exchange)
    } catch (error) {
      this.#handleError(exchange, entry, error)
      return
    }
    this.#recordRequestTime(exchange, entry, startMs)
    if (response instanceof Promise) {
      response
        .then(
          (value) => this.#settle(exchange, entry, value),
          (error: unknown) => this.#handleError(exchange, entry, error),
        )
        .catch((error: unknown) => exchange.abort(error))
    } else {
      this.#settle(exchange, entry, response)
    }
  }

  /** Charges the event loop time since `startMs` to the client's request quota, if quotas are active. */
  #recordRequestTime(exchange: KafkaExchange, { api }: ApiEntry, startMs: number): void {
    if (exchange.requestBytes > 0)
      this.#quotas?.recordRequestTime(exchange, api.name, this.#environment.monotonicMs() - startMs)
  }

  /**
   * Charges the request to its quotas and returns how long the client is throttled after the response, in ms.
   */
  #throttle(exchange: KafkaExchange, { api }: ApiEntry): number {
    if (exchange.requestBytes === 0) return 0
    const throttleMs = this.#quotas?.recordAndGetThrottleMs(exchange, api.name, exchange.requestBytes) ?? 0
    exchange.muteAfterResponse(throttleMs)
    return throttleMs
  }

  #settle(exchange: KafkaExchange, entry: ApiEntry, response: AnyHandlerResult): void {
    const throttleMs = this.#throttle(exchange, entry)
    const startMs = exchange.requestBytes > 0 ? this.#environment.monotonicMs() : 0
    if (response === NO_RESPONSE) {
      exchange.skipResponse()
      return
    }
    if (response === CLOSE_CONNECTION) {
      exchange.closeConnection()
      return
    }
    let frame: EncodedFrame
    try {
      frame = encodeResponse(
        entry.api,
        exchange.apiVersion,
        exchange.correlationId,
        throttleMs > 0 ? withThrottleTime(response, throttleMs) : response,
      )
    } catch (error) {
      this.#handleError(exchange, entry, error)
      return
    }
    this.#recordRequestTime(exchange, entry, startMs)
    const { counters } = entry
    counters.responses++
    counters.durations?.record(this.#environment.monotonicMs() - exchange.startedMs)
    for (const code of frame.errorCodes) addTo(counters.errors, code, 1)
    exchange.respond(frame)
  }

  #handleError(exchange: KafkaExchange, entry: ApiEntry, error: unknown): void {
    exchange.keepFrame()
    entry.counters.failures++
    const fields = { api: entry.api.name, apiVersion: exchange.apiVersion, clientId: exchange.clientId }
    if (error instanceof MalformedError || error instanceof UnwritableError) {
      const message = error instanceof MalformedError ? 'malformed request' : 'request failed'
      this.#logAndClose(exchange, message, { ...fields, reason: error.message })
    } else {
      const message = 'request failed with an internal broker error: closing the connection'
      this.#errorBoundary.report(error, message, { ...connectionFields(exchange), ...fields })
      exchange.closeConnection()
    }
  }

  #logAndClose(exchange: KafkaExchange, message: string, fields: LogFields): void {
    this.#log.log('warn', `${message}: closing the connection`, { ...connectionFields(exchange), ...fields })
    exchange.closeConnection()
  }
}

/** Returns the response with `throttleTimeMs` raised to `throttleMs`, if the response has that field. */
function withThrottleTime(response: ResponseOf<ApiName>, throttleMs: number): ResponseOf<ApiName> {
  if (!('throttleTimeMs' in response)) return response
  return { ...response, throttleTimeMs: Math.max(response.throttleTimeMs, throttleMs) }
}

/**
 * Encodes the response to an unsupported ApiVersions version as Kafka 4.3 does (rule A2): a version 0 body
 * with error 35 and only the version range of ApiVersions.
 */
function unsupportedApiVersionsResponse(correlationId: number): EncodedFrame {
  const { key, versionMin, versionMax } = API_VERSIONS
  return encodeResponse(API_VERSIONS, 0, correlationId, {
    ...defaultApiVersionsResponse(),
    errorCode: ERROR_CODES.UNSUPPORTED_VERSION,
    apiKeys: [{ apiKey: key, minVersion: versionMin, maxVersion: versionMax }],
  })
}

function createCounters(name: ApiName, isTimed: boolean): ApiCounters {
  const durations = isTimed ? new Histogram() : null
  return { name, requests: 0, responses: 0, failures: 0, errors: new Map(), durations }
}

function connectionFields({ connection }: KafkaExchange): LogFields {
  const { id, clientHost, clientPort, listenerName } = connection
  return { connection: id, client: `${clientHost}:${clientPort}`, listener: listenerName }
}
