import { QuantileSketch } from '../../../base/sketch/quantile-sketch.ts'
import { TopKSketch } from '../../../base/sketch/top-k-sketch.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { validateCounterName } from '../counter-name.ts'
import type { CounterChangeResult } from '../state/counter-change-batch.ts'
import type { CounterCommand, CounterQuery, CounterReply, CounterValue } from '../state/counter-command.ts'
import type { SketchKind } from '../state/sketches/sketch-kind.ts'
import { SketchMerger } from '../worker/sketch-merger.ts'
import { CounterRouter } from './counter-router.ts'
import {
  awaitCatchUp,
  COUNTER_ROUTE_DEFAULTS,
  COUNTER_WRITE_PERMISSION,
  changeErrorMessage,
  parseWindowSeconds,
  readCounter,
  retryAdvice,
} from './counter-routes.ts'
import { COUNTER_PARAMETERS } from './counter-schemas.ts'
import { parseDistinctElements, parseQuantileValues, parseTopItems } from './parse-sketch-updates.ts'
import {
  counterNotFound,
  counterProblem,
  countersUnavailableProblem,
  validateCounterPath,
} from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'
import {
  ADD_ELEMENTS_REQUEST_SCHEMA,
  ADD_ELEMENTS_RESPONSE_SCHEMA,
  ADD_ITEMS_REQUEST_SCHEMA,
  ADD_VALUES_REQUEST_SCHEMA,
  QUANTILES_QUERY,
  QUANTILES_SCHEMA,
  SKETCH_UPDATE_RESPONSE_SCHEMA,
  TOP_ITEMS_SCHEMA,
  TOP_QUERY,
  UNIQUES_QUERY,
  UNIQUES_SCHEMA,
} from './sketch-schemas.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>

const QUANTILES_MAX = 20
/**
 * The maximum number of additional counters in one distinct-count request. Each costs a query to its state
 * machine.
 */
const UNION_COUNTERS_MAX = 100
/** Matches a decimal number from 0 to 1. */
const QUANTILE_PATTERN = /^(?:0?\.\d+|0|1(?:\.0*)?)$/

/**
 * The time window of a distinct-count query: its duration in seconds (null for no window), and its earliest
 * allowed start in Unix seconds.
 */
interface WindowQuery {
  readonly windowS: number | null
  readonly sinceS: number
}

/**
 * Returns the HTTP routes for the distinct-count, top-k and quantile sketches of counters; see
 * docs/guides/counters.md.
 */
export function sketchRoutes(port: Port): readonly HttpRoute[] {
  const counters = new CounterRouter(port)
  const merger = new SketchMerger(port)
  const readRoute = (suffix: string) => ({
    path: `/v1/counters/:namespace/:name/${suffix}`,
    parameters: COUNTER_PARAMETERS,
    ...COUNTER_ROUTE_DEFAULTS,
  })
  const writeRoute = (suffix: string) => ({ ...readRoute(suffix), requires: COUNTER_WRITE_PERMISSION })
  return [
    {
      method: 'POST',
      ...writeRoute('uniques'),
      operation: 'addElements',
      ...COUNTER_ROUTE_DOCS.addElements,
      body: ADD_ELEMENTS_REQUEST_SCHEMA,
      responseSchemas: { 200: ADD_ELEMENTS_RESPONSE_SCHEMA },
      handle: (request) =>
        updateSketch(counters, request, parseDistinctElements(request.body), (results) => ({
          changed: results.some((result) => 'value' in result && result.value === 1),
        })),
    },
    {
      method: 'GET',
      ...readRoute('uniques'),
      operation: 'countUniques',
      ...COUNTER_ROUTE_DOCS.countUniques,
      query: UNIQUES_QUERY,
      responseSchemas: { 200: UNIQUES_SCHEMA },
      handle: (request) => countUniques(counters, merger, request),
    },
    {
      method: 'POST',
      ...writeRoute('top'),
      operation: 'addItems',
      ...COUNTER_ROUTE_DOCS.addItems,
      body: ADD_ITEMS_REQUEST_SCHEMA,
      responseSchemas: { 200: SKETCH_UPDATE_RESPONSE_SCHEMA },
      handle: (request) => updateSketch(counters, request, parseTopItems(request.body)),
    },
    {
      method: 'GET',
      ...readRoute('top'),
      operation: 'getTopItems',
      ...COUNTER_ROUTE_DOCS.getTopItems,
      query: TOP_QUERY,
      responseSchemas: { 200: TOP_ITEMS_SCHEMA },
      handle: (request) => getTopItems(counters, request),
    },
    {
      method: 'POST',
      ...writeRoute('quantiles'),
      operation: 'addValues',
      ...COUNTER_ROUTE_DOCS.addValues,
      body: ADD_VALUES_REQUEST_SCHEMA,
      responseSchemas: { 200: SKETCH_UPDATE_RESPONSE_SCHEMA },
      handle: (request) => updateSketch(counters, request, parseQuantileValues(request.body)),
    },
    {
      method: 'GET',
      ...readRoute('quantiles'),
      operation: 'getQuantiles',
      ...COUNTER_ROUTE_DOCS.getQuantiles,
      query: QUANTILES_QUERY,
      responseSchemas: { 200: QUANTILES_SCHEMA },
      handle: (request) => getQuantiles(counters, request),
    },
  ]
}

/**
 * Submits updates to a counter's sketch, or responds with 400 if `updates` is a parse error. `extraFields`
 * adds fields to the success response.
 */
async function updateSketch(
  counters: CounterRouter,
  request: HttpRequest,
  updates: ReturnType<typeof parseDistinctElements>,
  extraFields: (results: readonly CounterChangeResult[]) => object = () => ({}),
): Promise<HttpResponse> {
  const error = validateCounterPath(request)
  if (error !== null) return error
  if (typeof updates === 'string') return counterProblem('bad-request', updates)
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const changes = updates.map((update) => ({ kind: 'sketch-update', name, ...update }) as const)
  const results = await counters.change(namespace, changes, request)
  if (isRejected(results)) return countersUnavailableProblem(results, retryAdvice(request))
  const failure = results.find((result) => 'error' in result)
  if (failure !== undefined) return counterProblem('not-counted', changeErrorMessage(failure))
  return jsonResponse(200, { name, ...extraFields(results) })
}

async function getTopItems(counters: CounterRouter, request: HttpRequest): Promise<HttpResponse> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const found = await readSketch(counters, request, name, 'top')
  if ('status' in found) return found
  if (found.value === null) return counterNotFound(namespace, name)
  const top = TopKSketch.decode(found.encoded!).top(Number(request.query['k']))
  return jsonResponse(200, { name, top, ...(await counters.progressFields(namespace, found.offsets)) })
}

async function getQuantiles(counters: CounterRouter, request: HttpRequest): Promise<HttpResponse> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const fractions = parseQuantiles(request.query['q']!)
  if (fractions === null)
    return counterProblem(
      'bad-request',
      `q must be a comma-separated list of 1 to ${QUANTILES_MAX} quantiles from 0 to 1`,
    )
  const found = await readSketch(counters, request, name, 'quantiles')
  if ('status' in found) return found
  if (found.value === null) return counterNotFound(namespace, name)
  const sketch = QuantileSketch.decode(found.encoded!)
  const quantiles = fractions.map((q) => ({ q, value: roundEstimate(sketch.quantile(q)) }))
  const progress = await counters.progressFields(namespace, found.offsets)
  return jsonResponse(200, { name, count: sketch.count, quantiles, ...progress })
}

/** Rounds an estimate to six significant digits, because further digits are noise. */
function roundEstimate(value: number | null): number | null {
  return value === null ? null : Number(value.toPrecision(6))
}

/**
 * Parses a comma-separated list of quantiles from 0 to 1. Returns null if the list is invalid or too long.
 */
function parseQuantiles(list: string): readonly number[] | null {
  const fractions = list.split(',')
  return fractions.length <= QUANTILES_MAX && fractions.every((fraction) => QUANTILE_PATTERN.test(fraction))
    ? fractions.map(Number)
    : null
}

async function countUniques(
  counters: CounterRouter,
  merger: SketchMerger,
  request: HttpRequest,
): Promise<HttpResponse> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const others = parseNames(request.query['names'])
  if (others === null)
    return counterProblem(
      'bad-request',
      `names must be a comma-separated list of up to ${UNION_COUNTERS_MAX} URL-encoded counter names`,
    )
  const windowS = parseWindowSeconds(request.query['window'])
  if (windowS !== null && typeof windowS === 'object') return windowS
  const names = [name, ...others]
  let found = await readUniques(counters, request, names, { windowS, sinceS: 0 })
  if ('status' in found) return found
  const windowStarts = found.flatMap(({ distinctWindow }) => distinctWindow?.sinceS ?? [])
  const sinceS = Math.max(...windowStarts)
  // Read again with a common window start. The starts differ if one counter has less data, or if the clock
  // advanced between reads.
  if (windowStarts.some((startS) => startS < sinceS))
    found = await readUniques(counters, request, names, { windowS, sinceS })
  if ('status' in found) return found
  if (found.every(({ value }) => value === null)) return counterNotFound(namespace, name)
  const offsets = found.flatMap((result) => (result.offsets === null ? [] : [result.offsets]))
  // The counters may belong to different state machines, so report the progress of the slowest.
  const lowestOffsets =
    offsets[0]?.map((_, partition) => Math.min(...offsets.map((counted) => counted[partition]!))) ?? null
  const estimateUnion = async (sketches: readonly Buffer[]) =>
    Math.round((await merger.union(sketches)).estimate())
  return jsonResponse(200, {
    name,
    uniques: await estimateUnion(found.flatMap(({ encoded }) => encoded ?? [])),
    ...(windowS === null
      ? {}
      : {
          window: {
            uniques: await estimateUnion(
              found.flatMap(({ distinctWindow }) => distinctWindow?.encoded ?? []),
            ),
            since_ms: sinceS * 1_000,
          },
        }),
    ...(await counters.progressFields(namespace, lowestOffsets)),
  })
}

/**
 * Reads the named counters with their distinct-count sketches. Returns an HTTP error response if any read
 * fails.
 */
async function readUniques(
  counters: CounterRouter,
  request: HttpRequest,
  names: readonly string[],
  window: WindowQuery,
): Promise<readonly CounterValue[] | HttpResponse> {
  const values: CounterValue[] = []
  for (const name of names) {
    const found = await readSketch(counters, request, name, 'uniques', window)
    if ('status' in found) return found
    values.push(found)
  }
  return values
}

/**
 * Parses a comma-separated list of URL-encoded counter names. Returns null if the list is invalid or too
 * long.
 */
function parseNames(list: string | undefined): readonly string[] | null {
  try {
    const names = list === undefined ? [] : list.split(',')
    return names.length <= UNION_COUNTERS_MAX ? names.map(decodeURIComponent) : null
  } catch {
    return null
  }
}

/** Reads a counter with one of its sketches. Returns an HTTP error response on failure. */
async function readSketch(
  counters: CounterRouter,
  { parameters, query }: HttpRequest,
  name: string,
  sketch: SketchKind,
  { windowS, sinceS }: WindowQuery = { windowS: null, sinceS: 0 },
): Promise<CounterValue | HttpResponse> {
  const namespace = parameters['namespace']!
  const error = validateCounterName(namespace, name)
  if (error !== null) return counterProblem('bad-request', error)
  const catchUpError = query['mode'] === 'exact' ? await awaitCatchUp(counters, namespace, name) : null
  if (catchUpError !== null) return catchUpError
  return readCounter(counters, namespace, name, windowS, { sketch, sinceS })
}
