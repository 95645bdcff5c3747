import { parseLimitDurationMs } from '../../../base/rate/limit-definition.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { pageQuery } from '../../api/json-schemas.ts'
import type { CounterChangeError, CounterChangeResult } from '../state/counter-change-batch.ts'
import type { CounterCommand, CounterQuery, CounterReply, CounterValue } from '../state/counter-command.ts'
import { CounterRouter } from './counter-router.ts'
import {
  COUNTER_DETAILS_SCHEMA,
  COUNTER_PAGE_SCHEMA,
  COUNTER_PARAMETERS,
  COUNTER_STREAM_SCHEMA,
  GET_COUNTER_QUERY,
  INCREMENT_REQUEST_SCHEMA,
  INCREMENT_RESPONSE_SCHEMA,
  NAMESPACE_PARAMETER,
  PREVIOUS_COUNTER_SCHEMA,
} from './counter-schemas.ts'
import { parseIncrements } from './parse-increments.ts'
import {
  counterNotFound,
  counterProblem,
  countersUnavailableProblem,
  validateCounterPath,
} from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'
import { watchCounter } from './watch-counter.ts'

/** Returns the HTTP routes that increment, read, reset and delete counters; see docs/guides/counters.md. */
export function counterRoutes(
  port: RoutePort<CounterCommand, CounterReply, CounterQuery>,
): readonly HttpRoute[] {
  const counters = new CounterRouter(port)
  return [...collectionRoutes(counters), ...itemRoutes(counters)]
}

function collectionRoutes(counters: CounterRouter): readonly HttpRoute[] {
  const collectionRoute = {
    path: '/v1/counters/:namespace',
    parameters: NAMESPACE_PARAMETER,
    ...COUNTER_ROUTE_DEFAULTS,
  }
  return [
    {
      method: 'POST',
      ...collectionRoute,
      requires: COUNTER_WRITE_PERMISSION,
      operation: 'addToCounters',
      ...COUNTER_ROUTE_DOCS.addToCounters,
      body: INCREMENT_REQUEST_SCHEMA,
      responseSchemas: { 200: INCREMENT_RESPONSE_SCHEMA },
      handle: (request) => incrementCounters(counters, request),
    },
    {
      method: 'GET',
      ...collectionRoute,
      operation: 'listCounters',
      ...COUNTER_ROUTE_DOCS.listCounters,
      query: pageQuery('counters'),
      responseSchemas: { 200: COUNTER_PAGE_SCHEMA },
      handle: (request) => listCounters(counters, request),
    },
  ]
}

function itemRoutes(counters: CounterRouter): readonly HttpRoute[] {
  const itemRoute = {
    path: '/v1/counters/:namespace/:name',
    parameters: COUNTER_PARAMETERS,
    ...COUNTER_ROUTE_DEFAULTS,
  }
  return [
    {
      method: 'GET',
      ...itemRoute,
      operation: 'getCounter',
      ...COUNTER_ROUTE_DOCS.getCounter,
      query: GET_COUNTER_QUERY,
      responseSchemas: { 200: COUNTER_DETAILS_SCHEMA },
      handle: (request) => getCounter(counters, request),
    },
    {
      method: 'DELETE',
      ...itemRoute,
      requires: DELETE_PERMISSION,
      operation: 'deleteCounter',
      ...COUNTER_ROUTE_DOCS.deleteCounter,
      responseSchemas: { 200: PREVIOUS_COUNTER_SCHEMA },
      handle: (request) => resetOrDelete(counters, request, 'delete'),
    },
    {
      method: 'POST',
      ...itemRoute,
      path: `${itemRoute.path}/reset`,
      requires: DELETE_PERMISSION,
      operation: 'resetCounter',
      ...COUNTER_ROUTE_DOCS.resetCounter,
      responseSchemas: { 200: PREVIOUS_COUNTER_SCHEMA },
      handle: (request) => resetOrDelete(counters, request, 'reset'),
    },
    {
      method: 'GET',
      ...itemRoute,
      path: `${itemRoute.path}/watch`,
      longPolls: true,
      operation: 'watchCounter',
      ...COUNTER_ROUTE_DOCS.watchCounter,
      responseSchemas: { 200: COUNTER_STREAM_SCHEMA },
      handle: (request) => validateCounterPath(request) ?? watchCounter(counters, request),
    },
  ]
}

const NAMESPACE_RESOURCE = { type: 'counter', nameParameter: 'namespace' } as const
export const COUNTER_WRITE_PERMISSION = { operation: 'write', ...NAMESPACE_RESOURCE } as const
const DELETE_PERMISSION = { operation: 'delete', ...NAMESPACE_RESOURCE } as const

/**
 * The defaults for counter HTTP routes. ACLs apply per namespace, and most routes need the `read` permission.
 */
export const COUNTER_ROUTE_DEFAULTS = {
  group: 'Counters',
  requires: { operation: 'read', ...NAMESPACE_RESOURCE },
  isSelfValidating: true,
} as const

/** Returns the error message for a counter operation that was not applied. */
export function changeErrorMessage(result: CounterChangeError): string {
  if (result.error === 'limit-exceeded') return result.detail
  return result.error === 'overflow'
    ? 'the counter would overflow a signed 64-bit integer'
    : 'the counter does not exist'
}

async function incrementCounters(counters: CounterRouter, request: HttpRequest): Promise<HttpResponse> {
  const pathError = validateCounterPath(request)
  if (pathError !== null) return pathError
  const increments = parseIncrements(request.body)
  if (typeof increments === 'string') return counterProblem('bad-request', increments)
  const changes = increments.map(({ name, by }) => ({ kind: 'add', name, by }) as const)
  const changeResults = await counters.change(request.parameters['namespace']!, changes, request)
  if (isRejected(changeResults)) return countersUnavailableProblem(changeResults, retryAdvice(request))
  const results = increments.map(({ name, get }, index) =>
    incrementResultBody(name, get, changeResults[index]!),
  )
  if (Array.isArray(request.body)) return jsonResponse(200, { results })
  const [{ error, ...result }] = results as [(typeof results)[0]]
  return error === undefined ? jsonResponse(200, result) : counterProblem('not-counted', error)
}

/**
 * Returns the retry hint for a failed increment request. Some partitions may already have applied their share
 * of the request.
 */
export function retryAdvice({ idempotency }: HttpRequest): string {
  return idempotency === undefined
    ? 'some or all of the increments may have been applied (use an Idempotency-Key header to make retries safe)'
    : 'retry with the same Idempotency-Key'
}

function incrementResultBody(
  name: string,
  get: boolean,
  result: CounterChangeResult,
): { name: string; value?: string; error?: string } {
  if ('error' in result) return { name, error: changeErrorMessage(result) }
  return get ? { name, value: String(result.value) } : { name }
}

async function listCounters(counters: CounterRouter, request: HttpRequest): Promise<HttpResponse> {
  const pathError = validateCounterPath(request)
  if (pathError !== null) return pathError
  const { prefix, cursor, limit } = request.query
  const pageSize = Number(limit)
  // Fetch one extra entry to detect whether there is a next page.
  const page = await counters.page(request.parameters['namespace']!, prefix!, cursor!, pageSize + 1, request)
  if (isRejected(page)) return countersUnavailableProblem(page)
  const entries = page.slice(0, pageSize)
  return jsonResponse(200, {
    counters: entries.map(([name, value]) => ({ name, value: String(value) })),
    next: page.length > pageSize ? entries.at(-1)![0] : null,
  })
}

async function getCounter(counters: CounterRouter, request: HttpRequest): Promise<HttpResponse> {
  const pathError = validateCounterPath(request)
  if (pathError !== null) return pathError
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const { mode, window: duration } = request.query
  const windowS = parseWindowSeconds(duration)
  if (windowS !== null && typeof windowS === 'object') return windowS
  const catchUpError = mode === 'exact' ? await awaitCatchUp(counters, namespace, name) : null
  if (catchUpError !== null) return catchUpError
  const found = await readCounter(counters, namespace, name, windowS)
  if ('status' in found) return found
  const { value, offsets, window } = found
  if (value === null) return counterNotFound(namespace, name)
  return jsonResponse(200, {
    name,
    value: String(value),
    ...(window === null ? {} : { window: { value: String(window.sum), since_ms: window.sinceS * 1_000 } }),
    ...(await counters.progressFields(namespace, offsets)),
  })
}

/**
 * Parses the `window` query parameter into seconds. Returns null if it is absent, or a 400 response if it is
 * not a duration.
 */
export function parseWindowSeconds(duration: string | undefined): number | null | HttpResponse {
  if (duration === undefined) return null
  const ms = parseLimitDurationMs(duration)
  return ms === null
    ? counterProblem(
        'bad-request',
        'the counter window must be a duration such as 10s, 5m, 1h or 30d, up to 366d',
      )
    : Math.ceil(ms / 1_000)
}

/**
 * Reads a counter and its sum over an optional time window, and starts tracking windows if necessary. Returns
 * an HTTP error response on failure.
 */
export async function readCounter(
  counters: CounterRouter,
  namespace: string,
  name: string,
  windowS: number | null,
  options: Parameters<CounterRouter['value']>[3] = {},
): Promise<CounterValue | HttpResponse> {
  let found = await counters.value(namespace, name, windowS, options)
  if (windowS !== null && !isRejected(found) && found.value !== null && found.window === null) {
    const tracking = await counters.trackWindows(namespace, name)
    if (isRejected(tracking)) return countersUnavailableProblem(tracking)
    if (tracking.limit !== undefined)
      return counterProblem(
        'not-counted',
        `cannot track time windows for this counter: ${tracking.limit}: delete unused counters`,
      )
    found = await counters.value(namespace, name, windowS, options)
  }
  return isRejected(found) ? countersUnavailableProblem(found) : found
}

/** Resets or deletes a counter, and responds with its previous value. */
async function resetOrDelete(
  counters: CounterRouter,
  request: HttpRequest,
  kind: 'reset' | 'delete',
): Promise<HttpResponse> {
  const pathError = validateCounterPath(request)
  if (pathError !== null) return pathError
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const changeResults = await counters.change(namespace, [{ kind, name }], request)
  if (isRejected(changeResults)) return countersUnavailableProblem(changeResults)
  const [result] = changeResults
  return 'value' in result!
    ? jsonResponse(200, { name, value: String(result.value) })
    : counterNotFound(namespace, name)
}

/**
 * Waits until the counter reflects all records currently in its source topic. Returns null on success, or a
 * 503 response on timeout or failure.
 */
export async function awaitCatchUp(
  counters: CounterRouter,
  namespace: string,
  name: string,
): Promise<HttpResponse | null> {
  const isCaughtUp = await counters.catchUp(namespace, name)
  if (isRejected(isCaughtUp)) return countersUnavailableProblem(isCaughtUp)
  return isCaughtUp
    ? null
    : counterProblem(
        'not-ready',
        `timed out waiting for the counters to catch up with topic ${namespace}, which feeds them; try again, or omit mode=exact to read a possibly stale value`,
      )
}
