import { tryOrNull } from '../../../base/errors.ts'
import { elementHash } from '../../../base/sketch/element-hash.ts'
import { QuantileSketch, quantileBucketOf } from '../../../base/sketch/quantile-sketch.ts'
import { TopKSketch } from '../../../base/sketch/top-k-sketch.ts'
import { bindRoutes, defineRoute, type RequestOf } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { validateCounterName } from '../counter-name.ts'
import type { CounterChangeResult } from '../state/counter-change-batch.ts'
import type { CounterPort, CounterValue } from '../state/counter-command.ts'
import type { SketchKind } from '../state/sketches/sketch-kind.ts'
import type { SketchUpdate } from '../state/sketches/sketch-store.ts'
import { SketchMerger } from '../worker/sketch-merger.ts'
import { CounterRouter } from './counter-router.ts'
import {
  changeErrorMessage,
  counterAccess,
  parseWindowSeconds,
  readCounter,
  retryAdvice,
} from './counter-routes.ts'
import type { COUNTER_PARAMETERS } from './counter-schemas.ts'
import { counterNotFound, counterProblem, countersUnavailableProblem } from './problems.ts'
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

const QUANTILES_MAX = 20
/**
 * The maximum number of additional counters in one distinct-count request. Each costs a query to its state
 * machine.
 */
const UNION_COUNTERS_MAX = 100
/** Matches a decimal number from 0 to 1. */
const QUANTILE_PATTERN = /^(?:0?\.\d+|0|1(?:\.0*)?)$/

/**
 * Returns the HTTP routes for the distinct-count, top-k and quantile sketches of counters; see
 * docs/guides/counter-statistics.md.
 */
export function sketchRoutes(port: CounterPort): readonly HttpRoute[] {
  return bindRoutes('Counters', COUNTER_ROUTE_DOCS, new CounterRouter(port), {
    addElements,
    countUniques: countUniques(new SketchMerger(port)),
    addItems,
    getTopItems,
    addValues,
    getQuantiles,
  })
}

const addElements = defineRoute('POST', '/v1/counters/:namespace/:name/uniques', {
  ...counterAccess('write'),
  body: ADD_ELEMENTS_REQUEST_SCHEMA,
  responseSchemas: { 200: ADD_ELEMENTS_RESPONSE_SCHEMA },
  async handle(request, counters: CounterRouter) {
    const updates = request.body.map((element) => ({ key: elementHash(Buffer.from(element)), by: 1 }))
    const results = await updateSketch(counters, request, 'uniques', updates)
    const changed = results.some((result) => 'value' in result && result.value === 1)
    return jsonResponse(200, { name: request.parameters.name, changed })
  },
})

const addItems = defineRoute('POST', '/v1/counters/:namespace/:name/top', {
  ...counterAccess('write'),
  body: ADD_ITEMS_REQUEST_SCHEMA,
  responseSchemas: { 200: SKETCH_UPDATE_RESPONSE_SCHEMA },
  async handle(request, counters: CounterRouter) {
    const updates = request.body.map((entry) =>
      typeof entry === 'string' ? { key: entry, by: 1 } : { key: entry.item, by: entry.by ?? 1 },
    )
    await updateSketch(counters, request, 'top', updates)
    return jsonResponse(200, { name: request.parameters.name })
  },
})

const addValues = defineRoute('POST', '/v1/counters/:namespace/:name/quantiles', {
  ...counterAccess('write'),
  body: ADD_VALUES_REQUEST_SCHEMA,
  responseSchemas: { 200: SKETCH_UPDATE_RESPONSE_SCHEMA },
  async handle(request, counters: CounterRouter) {
    const updates = request.body.map((value) => ({ key: quantileBucketOf(value), by: 1 }))
    await updateSketch(counters, request, 'quantiles', updates)
    return jsonResponse(200, { name: request.parameters.name })
  },
})

/** Applies the updates in a request body to a counter's sketch. Ends the HTTP request on failure. */
async function updateSketch(
  counters: CounterRouter,
  request: RequestOf<typeof COUNTER_PARAMETERS>,
  sketch: SketchKind,
  updates: readonly Pick<SketchUpdate, 'key' | 'by'>[],
): Promise<readonly CounterChangeResult[]> {
  const { namespace, name } = request.parameters
  const changes = updates.map((update) => ({ kind: 'sketch-update', name, sketch, ...update }) as const)
  const results = await counters.change(namespace, changes, request)
  if (isRejected(results)) failWith(countersUnavailableProblem(results, retryAdvice(request)))
  const failure = results.find((result) => 'error' in result)
  if (failure !== undefined) failWith(counterProblem('not-counted', changeErrorMessage(failure)))
  return results
}

const getTopItems = defineRoute('GET', '/v1/counters/:namespace/:name/top', {
  ...counterAccess('read'),
  query: TOP_QUERY,
  responseSchemas: { 200: TOP_ITEMS_SCHEMA },
  async handle({ parameters, query }, counters: CounterRouter) {
    const { namespace, name } = parameters
    const found = await readCounter(counters, parameters, { mode: query.mode, sketch: 'top' })
    if (found.value === null) return counterNotFound(namespace, name)
    const top = TopKSketch.decode(found.encoded!).top(query.k)
    return jsonResponse(200, { name, top, ...(await counters.progressFields(namespace, found.offsets)) })
  },
})

const getQuantiles = defineRoute('GET', '/v1/counters/:namespace/:name/quantiles', {
  ...counterAccess('read'),
  query: QUANTILES_QUERY,
  responseSchemas: { 200: QUANTILES_SCHEMA },
  async handle({ parameters, query }, counters: CounterRouter) {
    const { namespace, name } = parameters
    const fractions = parseQuantiles(query.q)
    const found = await readCounter(counters, parameters, { mode: query.mode, sketch: 'quantiles' })
    if (found.value === null) return counterNotFound(namespace, name)
    const sketch = QuantileSketch.decode(found.encoded!)
    const quantiles = fractions.map((q) => ({ q, value: roundEstimate(sketch.quantile(q)) }))
    const progress = await counters.progressFields(namespace, found.offsets)
    return jsonResponse(200, { name, count: sketch.count, quantiles, ...progress })
  },
})

/** Rounds an estimate to six significant digits, because further digits are noise. */
function roundEstimate(value: number | null): number | null {
  return value === null ? null : Number(value.toPrecision(6))
}

/** Parses a comma-separated list of quantiles. Ends the request with 400 if it is invalid or too long. */
function parseQuantiles(list: string): readonly number[] {
  const fractions = list.split(',')
  if (fractions.length <= QUANTILES_MAX && fractions.every((fraction) => QUANTILE_PATTERN.test(fraction)))
    return fractions.map(Number)
  const detail = `q must be a comma-separated list of 1 to ${QUANTILES_MAX} quantiles from 0 to 1`
  return failWith(counterProblem('bad-request', detail))
}

function countUniques(merger: SketchMerger) {
  return defineRoute('GET', '/v1/counters/:namespace/:name/uniques', {
    ...counterAccess('read'),
    query: UNIQUES_QUERY,
    responseSchemas: { 200: UNIQUES_SCHEMA },
    async handle({ parameters: { namespace, name }, query, isAllowed }, counters: CounterRouter) {
      const others = parseNames(query.names)
      if (others === null)
        return counterProblem(
          'bad-request',
          `names must be a comma-separated list of up to ${UNION_COUNTERS_MAX} URL-encoded counter names`,
        )
      for (const other of others) {
        const error = validateCounterName(namespace, other)
        if (error !== null) return counterProblem('bad-request', error)
      }
      const windowS = parseWindowSeconds(query.window)
      const readAll = async (sinceS: number) => {
        const options = { mode: query.mode, sketch: 'uniques', windowS, sinceS, isAllowed } as const
        const values: CounterValue[] = []
        for (const counter of [name, ...others])
          values.push(await readCounter(counters, { namespace, name: counter }, options))
        return values
      }
      let found = await readAll(0)
      const windowStarts = found.flatMap(({ distinctWindow }) => distinctWindow?.sinceS ?? [])
      const sinceS = Math.max(...windowStarts)
      // Read again with a common window start. The starts differ if one counter has less data, or if the
      // clock advanced between reads.
      if (windowStarts.some((startS) => startS < sinceS)) found = await readAll(sinceS)
      if (found.every(({ value }) => value === null)) return counterNotFound(namespace, name)
      const offsets = found.flatMap((result) => (result.offsets === null ? [] : [result.offsets]))
      // The counters may belong to different state machines, so report the progress of the slowest.
      const lowestOffsets =
        offsets[0]?.map((_, partition) => Math.min(...offsets.map((counted) => counted[partition]!))) ?? null
      const estimateUnion = async (sketches: readonly Buffer[]) =>
        Math.round((await merger.union(sketches)).estimate())
      const windowSketches = found.flatMap(({ distinctWindow }) => distinctWindow?.encoded ?? [])
      return jsonResponse(200, {
        name,
        uniques: await estimateUnion(found.flatMap(({ encoded }) => encoded ?? [])),
        ...(windowS === null
          ? {}
          : { window: { uniques: await estimateUnion(windowSketches), since_ms: sinceS * 1_000 } }),
        ...(await counters.progressFields(namespace, lowestOffsets)),
      })
    },
  })
}

/**
 * Parses a comma-separated list of URL-encoded counter names. Returns null if the list is invalid or too
 * long.
 */
function parseNames(list: string | undefined): readonly string[] | null {
  const names = list === undefined ? [] : list.split(',')
  return names.length <= UNION_COUNTERS_MAX ? tryOrNull(() => names.map(decodeURIComponent)) : null
}
