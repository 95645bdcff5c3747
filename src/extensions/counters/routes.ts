import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { pageQuery } from '../../base/json-shapes.ts'
import { lengthMs } from '../../base/rate/definition.ts'
import { isRefused } from '../../machine/answers.ts'
import type { RoutePort } from '../../machine/system/system.ts'
import { readAdditions } from './additions.ts'
import type { Changed, ChangeFault } from './changes.ts'
import type { CounterCommand, CounterQuery, CounterReply, CounterValue } from './counter-command.ts'
import { Counters } from './counters.ts'
import { notFound, pathFault, problem, refusedProblem } from './problem.ts'
import { DOCS } from './route-docs.ts'
import {
  ADDITIONS,
  COUNTER_BEFORE,
  COUNTER_PARAMETERS,
  COUNTERS,
  NAMESPACE_PARAMETER,
  RESULTS,
  SHOW_QUERY,
  SHOWN_COUNTER,
  WATCHED,
} from './shapes.ts'
import { watchCounter } from './watch-counter.ts'

/** The HTTP routes of counters; see docs/guides/counters.md. */
export function counterRoutes(
  port: RoutePort<CounterCommand, CounterReply, CounterQuery>,
): readonly HttpRoute[] {
  const counters = new Counters(port)
  const ofAll = { path: '/v1/counters/:namespace', parameters: NAMESPACE_PARAMETER, ...OF_EVERY }
  const ofOne = { path: '/v1/counters/:namespace/:name', parameters: COUNTER_PARAMETERS, ...OF_EVERY }
  return [
    {
      method: 'POST',
      ...ofAll,
      needs: WRITING,
      operation: 'addToCounters',
      ...DOCS.addToCounters,
      body: ADDITIONS,
      answers: { 200: RESULTS },
      handle: (request) => add(counters, request),
    },
    {
      method: 'GET',
      ...ofAll,
      operation: 'listCounters',
      ...DOCS.listCounters,
      query: pageQuery('counters'),
      answers: { 200: COUNTERS },
      handle: (request) => list(counters, request),
    },
    {
      method: 'GET',
      ...ofOne,
      operation: 'getCounter',
      ...DOCS.getCounter,
      query: SHOW_QUERY,
      answers: { 200: SHOWN_COUNTER },
      handle: (request) => show(counters, request),
    },
    {
      method: 'DELETE',
      ...ofOne,
      needs: DELETING,
      operation: 'deleteCounter',
      ...DOCS.deleteCounter,
      answers: { 200: COUNTER_BEFORE },
      handle: (request) => take(counters, request, 'delete'),
    },
    {
      method: 'POST',
      ...ofOne,
      path: `${ofOne.path}/reset`,
      needs: DELETING,
      operation: 'resetCounter',
      ...DOCS.resetCounter,
      answers: { 200: COUNTER_BEFORE },
      handle: (request) => take(counters, request, 'reset'),
    },
    {
      method: 'GET',
      ...ofOne,
      path: `${ofOne.path}/watch`,
      waits: true,
      operation: 'watchCounter',
      ...DOCS.watchCounter,
      answers: { 200: WATCHED },
      handle: (request) => pathFault(request) ?? watchCounter(counters, request),
    },
  ]
}

const OF_NAMESPACE = { type: 'counter', by: 'namespace' } as const
export const WRITING = { operation: 'write', ...OF_NAMESPACE } as const
const DELETING = { operation: 'delete', ...OF_NAMESPACE } as const

/** Rules are about namespaces. Most routes read. */
export const OF_EVERY = {
  group: 'Counters',
  needs: { operation: 'read', ...OF_NAMESPACE },
  readsItself: true,
} as const

/** Returns the error text for a change that was not applied. */
export function faultText(changed: ChangeFault): string {
  if (changed.fault === 'no-room') return changed.detail
  return changed.fault === 'overflow'
    ? 'the counter would overflow a signed 64-bit integer'
    : 'the counter does not exist'
}

async function add(counters: Counters, request: HttpRequest): Promise<HttpAnswer> {
  const fault = pathFault(request)
  if (fault !== null) return fault
  const additions = readAdditions(request.body)
  if (typeof additions === 'string') return problem('bad-request', additions)
  const changes = additions.map(({ name, by }) => ({ kind: 'add', name, by }) as const)
  const changed = await counters.change(request.parameters['namespace']!, changes, request)
  if (isRefused(changed)) return refusedProblem(changed, advice(request))
  const results = additions.map(({ name, get }, index) => resultOf(name, get, changed[index]!))
  if (Array.isArray(request.body)) return jsonAnswer(200, { results })
  const [{ error, ...result }] = results as [(typeof results)[0]]
  return error === undefined ? jsonAnswer(200, result) : problem('not-counted', error)
}

/** Some machines may have counted what is theirs. */
export function advice({ idempotency }: HttpRequest): string {
  return idempotency === undefined
    ? 'some or all of the increments may have been applied (use an Idempotency-Key header to make retries safe)'
    : 'retry with the same Idempotency-Key'
}

function resultOf(
  name: string,
  get: boolean,
  changed: Changed,
): { name: string; value?: string; error?: string } {
  if ('fault' in changed) return { name, error: faultText(changed) }
  return get ? { name, value: String(changed.value) } : { name }
}

async function list(counters: Counters, request: HttpRequest): Promise<HttpAnswer> {
  const fault = pathFault(request)
  if (fault !== null) return fault
  const { prefix, cursor, limit } = request.query
  const pageSize = Number(limit)
  // One more tells whether there is a next page.
  const page = await counters.page(request.parameters['namespace']!, prefix!, cursor!, pageSize + 1, request)
  if (isRefused(page)) return refusedProblem(page)
  const shown = page.slice(0, pageSize)
  return jsonAnswer(200, {
    counters: shown.map(([name, value]) => ({ name, value: String(value) })),
    next: page.length > pageSize ? shown.at(-1)![0] : null,
  })
}

async function show(counters: Counters, request: HttpRequest): Promise<HttpAnswer> {
  const fault = pathFault(request)
  if (fault !== null) return fault
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const { mode, window: length } = request.query
  const lengthS = windowOf(length)
  if (lengthS !== null && typeof lengthS === 'object') return lengthS
  const behind = mode === 'exact' ? await behindProblem(counters, namespace, name) : null
  if (behind !== null) return behind
  const found = await valueIn(counters, namespace, name, lengthS)
  if ('status' in found) return found
  const { value, offsets, window } = found
  if (value === null) return notFound(namespace, name)
  return jsonAnswer(200, {
    name,
    value: String(value),
    ...(window === null ? {} : { window: { value: String(window.sum), since_ms: window.sinceS * 1_000 } }),
    ...(await counters.standing(namespace, offsets)),
  })
}

/** The seconds of the window that is asked for, null where none is; or the answer where it says no length. */
export function windowOf(length: string | undefined): number | null | HttpAnswer {
  if (length === undefined) return null
  const ms = lengthMs(length)
  return ms === null
    ? problem('bad-request', 'the counter window must be a duration such as 10s, 5m, 1h or 30d, up to 366d')
    : Math.ceil(ms / 1_000)
}

/** A counter, and what was added in a window: it is kept from now on where it was not. Or the answer where it can't be told. */
export async function valueIn(
  counters: Counters,
  namespace: string,
  name: string,
  lengthS: number | null,
  more: Parameters<Counters['value']>[3] = {},
): Promise<CounterValue | HttpAnswer> {
  let found = await counters.value(namespace, name, lengthS, more)
  if (lengthS !== null && !isRefused(found) && found.value !== null && found.window === null) {
    const timed = await counters.keepTimes(namespace, name)
    if (isRefused(timed)) return refusedProblem(timed)
    if (timed.limit !== undefined)
      return problem(
        'not-counted',
        `cannot track time windows for this counter: ${timed.limit}: delete unused counters`,
      )
    found = await counters.value(namespace, name, lengthS, more)
  }
  return isRefused(found) ? refusedProblem(found) : found
}

/** Answers with the counter as it was. */
async function take(counters: Counters, request: HttpRequest, kind: 'reset' | 'delete'): Promise<HttpAnswer> {
  const fault = pathFault(request)
  if (fault !== null) return fault
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const changed = await counters.change(namespace, [{ kind, name }], request)
  if (isRefused(changed)) return refusedProblem(changed)
  const [result] = changed
  return 'value' in result!
    ? jsonAnswer(200, { name, value: String(result.value) })
    : notFound(namespace, name)
}

/** Waits until all is counted that the topic of a counter has now. The answer where that takes too long; null: it is. */
export async function behindProblem(
  counters: Counters,
  namespace: string,
  name: string,
): Promise<HttpAnswer | null> {
  const isCaughtUp = await counters.catchUp(namespace, name)
  if (isRefused(isCaughtUp)) return refusedProblem(isCaughtUp)
  return isCaughtUp
    ? null
    : problem(
        'not-ready',
        `timed out waiting for the counters to catch up with topic ${namespace}, which feeds them; try again, or omit mode=exact to read a possibly stale value`,
      )
}
