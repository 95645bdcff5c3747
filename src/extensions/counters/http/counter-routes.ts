import { type Int64, parseInt64 } from '../../../base/int64.ts'
import { parseLimitDurationMs } from '../../../base/rate/limit-definition.ts'
import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { type HttpRequest, type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { pageQuery, type Validated } from '../../../endpoint/json-schemas.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../../endpoint/server-sent-events.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { trimPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import { defineListRoute } from '../../../state-machine/service/requests/crud-routes.ts'
import type { RowKind } from '../../../state-machine/service/requests/relayed-rows.ts'
import { counterMachineKey } from '../counter-name.ts'
import type { CounterChangeError, CounterChangeResult } from '../state/counter-change-batch.ts'
import type { CounterPort, CounterQuery, CounterValue } from '../state/counter-command.ts'
import { CounterRouter } from './counter-router.ts'
import {
  AMOUNT_REQUIREMENT,
  COUNTER_DETAILS_SCHEMA,
  COUNTER_PAGE_SCHEMA,
  COUNTER_PARAMETERS,
  COUNTER_STREAM_SCHEMA,
  GET_COUNTER_QUERY,
  INCREMENT_REQUEST_SCHEMA,
  INCREMENT_RESPONSE_SCHEMA,
  INCREMENT_SCHEMA,
  NAMESPACE_PAGE_SCHEMA,
  NAMESPACE_PARAMETER,
  PREVIOUS_COUNTER_SCHEMA,
} from './counter-schemas.ts'
import { counterNotFound, counterProblem, countersUnavailableProblem, unwrap } from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'

/**
 * Returns the required ACL permission and path parameters for an HTTP route of a counter namespace.
 */
export const namespaceAccess = resourceAccess('counter', 'namespace', { parameters: NAMESPACE_PARAMETER })

/**
 * Returns the required ACL permission and path parameters for an HTTP route of one counter. ACLs apply to its
 * whole namespace.
 */
export function counterAccess(operation: Operation) {
  return { ...namespaceAccess(operation), parameters: COUNTER_PARAMETERS }
}

/** Returns the HTTP routes that increment, read, reset and delete counters; see docs/guides/counters.md. */
export function counterRoutes(port: CounterPort): readonly HttpRoute[] {
  return bindRoutes('Counters', COUNTER_ROUTE_DOCS, new CounterRouter(port), {
    listNamespaces,
    addToCounters,
    listCounters,
    getCounter,
    deleteCounter: resetOrDelete('DELETE', '/v1/counters/:namespace/:name', 'delete'),
    resetCounter: resetOrDelete('POST', '/v1/counters/:namespace/:name/reset', 'reset'),
    watchCounter,
  })
}

const listNamespaces = defineListRoute('/v1/counters', {
  plural: 'namespaces',
  resourceType: 'counter',
  schema: NAMESPACE_PAGE_SCHEMA,
  async read(counters: CounterRouter, page, request) {
    const found = await counters.namespaces({ ...page, limit: page.limit + 1 }, request)
    return trimPage(unwrap(found), page.limit, ({ name }) => name)
  },
  nameOf: ({ name }) => name,
  toJson: ({ name, count, settings }) => ({ name, counters: count, ...(settings && { settings }) }),
})

/** Returns the error message for a counter operation that was not applied. */
export function changeErrorMessage(result: CounterChangeError): string {
  if (result.error === 'limit-exceeded') return result.detail
  return result.error === 'overflow'
    ? 'the counter would overflow a signed 64-bit integer'
    : 'the counter does not exist'
}

const addToCounters = defineRoute('POST', '/v1/counters/:namespace', {
  ...namespaceAccess('write'),
  body: INCREMENT_REQUEST_SCHEMA,
  responseSchemas: { 200: INCREMENT_RESPONSE_SCHEMA },
  async handle(request, counters: CounterRouter) {
    const { namespace } = request.parameters
    const increments = 'name' in request.body ? [request.body] : request.body
    const changes = increments.map(
      ({ name, by = 1 }) => ({ kind: 'add', name, by: parseAmount(by) }) as const,
    )
    const changeResults = await counters.change(namespace, changes, request)
    if (isRejected(changeResults)) return countersUnavailableProblem(changeResults, retryAdvice(request))
    const results = increments.map(({ name, get = false }, index) =>
      incrementResultBody(name, get, changeResults[index]!),
    )
    if (Array.isArray(request.body)) return jsonResponse(200, { results })
    const { error, ...result } = results[0]!
    return error === undefined ? jsonResponse(200, result) : counterProblem('not-counted', error)
  },
})

/** Returns the kind of outbox row that increments a counter. */
export function counterRows(port: RowKind['port']): RowKind {
  return {
    name: 'counter',
    resourceType: 'counter',
    targetSchema: NAMESPACE_PARAMETER.namespace,
    bodySchema: INCREMENT_SCHEMA,
    port,
    prepare: (namespace, { name, by = 1 }: Validated<typeof INCREMENT_SCHEMA>) => ({
      partition: port.partitionOf(counterMachineKey(namespace, name)),
      change: [namespace, name, parseAmount(by)],
    }),
  }
}

function parseAmount(by: number | string): Int64 {
  if (typeof by === 'number') return by
  return parseInt64(by) ?? failWith(counterProblem('bad-request', `by must ${AMOUNT_REQUIREMENT}`))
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

function incrementResultBody(name: string, get: boolean, result: CounterChangeResult) {
  if ('error' in result) return { name, error: changeErrorMessage(result) }
  return get ? { name, value: String(result.value) } : { name }
}

const listCounters = defineRoute('GET', '/v1/counters/:namespace', {
  ...namespaceAccess('read'),
  query: pageQuery('counters'),
  responseSchemas: { 200: COUNTER_PAGE_SCHEMA },
  async handle(request, counters: CounterRouter) {
    const { namespace } = request.parameters
    const { prefix, cursor, limit } = request.query
    const found = await counters.page(namespace, prefix, cursor, limit + 1, request)
    const { items, next } = trimPage(unwrap(found), limit, ([name]) => name)
    return jsonResponse(200, { counters: items.map(([name, value]) => ({ name, value: `${value}` })), next })
  },
})

const getCounter = defineRoute('GET', '/v1/counters/:namespace/:name', {
  ...counterAccess('read'),
  query: GET_COUNTER_QUERY,
  responseSchemas: { 200: COUNTER_DETAILS_SCHEMA },
  async handle({ parameters, query, isAllowed }, counters: CounterRouter) {
    const { namespace, name } = parameters
    const windowS = parseWindowSeconds(query.window)
    const { value, offsets, window, history } = await readCounter(counters, parameters, {
      mode: query.mode,
      windowS,
      historyS: parseWindowSeconds(query.history),
      isAllowed,
    })
    if (value === null) return counterNotFound(namespace, name)
    return jsonResponse(200, {
      name,
      value: String(value),
      ...(window && { window: { value: String(window.sum), since_ms: window.sinceS * 1_000 } }),
      ...(history && {
        history: history.map(([startS, sum]) => ({ value: String(sum), since_ms: startS * 1_000 })),
      }),
      ...(await counters.progressFields(namespace, offsets)),
    })
  },
})

/** Parses the optional `window` query parameter into seconds. Ends the request with 400 if it is invalid. */
export function parseWindowSeconds(duration: string | undefined): number | null {
  if (duration === undefined) return null
  const ms = parseLimitDurationMs(duration)
  if (ms !== null && ms % 1_000 === 0) return ms / 1_000
  const detail =
    'the counter window must be a duration such as 10s, 5m, 1h or 30d, in whole seconds and up to 366d'
  return failWith(counterProblem('bad-request', detail))
}

/** How to read a counter. `exact` first waits until all records in its source topic have been counted. */
interface ReadOptions extends Partial<Pick<CounterQuery, 'sketch' | 'sinceS' | 'windowS' | 'historyS'>> {
  readonly mode: 'latest' | 'exact'
  /** The caller's permissions. Starting to track windows changes the counter, so it needs `write`. */
  readonly isAllowed?: HttpRequest['isAllowed']
}

/**
 * Reads a counter with an optional sketch and time window, and starts tracking windows if necessary. Ends the
 * HTTP request on failure.
 */
export async function readCounter(
  counters: CounterRouter,
  { namespace, name }: { readonly namespace: string; readonly name: string },
  { mode, isAllowed, windowS = null, ...options }: ReadOptions,
): Promise<CounterValue> {
  if (mode === 'exact' && !unwrap(await counters.catchUp(namespace, name))) {
    const detail = `timed out waiting for the counters to catch up with topic ${namespace}, which feeds them; try again, or omit mode=exact to read a possibly stale value`
    failWith(counterProblem('not-ready', detail))
  }
  const found = unwrap(await counters.value(namespace, name, windowS, options))
  if (windowS === null || found.value === null || found.window !== null) return found
  if (!isAllowed?.('write', 'counter', namespace)) {
    const detail = `counter ${name} does not track time windows yet, and starting that needs write permission on namespace ${namespace}`
    failWith(counterProblem('permission-denied', detail))
  }
  const { limit } = unwrap(await counters.trackWindows(namespace, name))
  if (limit === undefined) return unwrap(await counters.value(namespace, name, windowS, options))
  const detail = `cannot track time windows for this counter: ${limit}: delete unused counters`
  return failWith(counterProblem('not-counted', detail))
}

/** Resets or deletes a counter, and responds with its previous value. */
function resetOrDelete(method: HttpRoute['method'], path: string, kind: 'reset' | 'delete') {
  return defineRoute(method, path, {
    ...counterAccess('delete'),
    responseSchemas: { 200: PREVIOUS_COUNTER_SCHEMA },
    async handle(request, counters: CounterRouter) {
      const { namespace, name } = request.parameters
      const result = unwrap(await counters.change(namespace, [{ kind, name }], request))[0]!
      if (!('value' in result)) return counterNotFound(namespace, name)
      return jsonResponse(200, { name, value: String(result.value) })
    },
  })
}

/** Streams a counter as server-sent events: the current value, then at most one update per second. */
const watchCounter = defineRoute('GET', '/v1/counters/:namespace/:name/watch', {
  ...counterAccess('read'),
  responseSchemas: { 200: COUNTER_STREAM_SCHEMA },
  longPolls: true,
  async handle({ parameters, aborted }, counters: CounterRouter) {
    const { namespace, name } = parameters
    const { value } = unwrap(await counters.value(namespace, name))
    if (value === null) return counterNotFound(namespace, name)
    return eventStreamResponse(valueEvents(counters, namespace, name, value, aborted))
  },
})

/**
 * Yields an event whenever the counter's value has changed. Ends if the counter is deleted or its state
 * machine becomes unavailable; the client then reconnects.
 */
async function* valueEvents(
  counters: CounterRouter,
  namespace: string,
  name: string,
  initial: Int64,
  aborted: AbortSignal,
): AsyncGenerator<ServerSentEvent | null> {
  let lastSent: Int64 | null = null
  let value: Int64 | null | Rejected = initial
  for (let id = 0; !aborted.aborted && value !== null && !isRejected(value); id++) {
    yield value === lastSent ? null : { id: `${id}`, data: { name, value: String(value) } }
    lastSent = value
    value = await counters.pollValue(namespace, name)
  }
}
