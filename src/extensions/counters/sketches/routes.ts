import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../../base/http-route.ts'
import { QuantileSketch } from '../../../base/sketch/quantile-sketch.ts'
import { TopSketch } from '../../../base/sketch/top-sketch.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { RoutePort } from '../../../machine/system/system.ts'
import type { Changed } from '../changes.ts'
import type { CounterCommand, CounterQuery, CounterReply, CounterValue } from '../counter-command.ts'
import { nameFault } from '../counter-name.ts'
import { Counters } from '../counters.ts'
import { notFound, pathFault, problem, refusedProblem } from '../problem.ts'
import { DOCS } from '../route-docs.ts'
import { advice, behindProblem, faultText, OF_EVERY, valueIn, WRITING, windowOf } from '../routes.ts'
import { COUNTER_PARAMETERS } from '../shapes.ts'
import { readElements, readItems, readValues } from './bodies.ts'
import {
  ADDED,
  ELEMENTS,
  ELEMENTS_ADDED,
  ITEMS,
  QUANTILES,
  QUANTILES_QUERY,
  TOP,
  TOP_QUERY,
  UNIQUES,
  UNIQUES_QUERY,
  VALUES,
} from './shapes.ts'
import type { SketchKind } from './sketch-kind.ts'
import { Unions } from './unions.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>

const SHARES_MAX = 20
/** Each is a question to its owner. */
const NAMES_MAX = 100
/** From 0 to 1. */
const SHARE = /^(?:0?\.\d+|0|1(?:\.0*)?)$/

/** The length of a window, null: none is asked for, and the earliest time at which it may begin, whole seconds since 1970. */
interface Window {
  readonly lengthS: number | null
  readonly sinceS: number
}

/** The HTTP routes of what counters know beside their sums; see docs/guides/counters.md. */
export function sketchRoutes(port: Port): readonly HttpRoute[] {
  const counters = new Counters(port)
  const unions = new Unions(port)
  const of = (deed: string) => ({
    path: `/v1/counters/:namespace/:name/${deed}`,
    parameters: COUNTER_PARAMETERS,
    ...OF_EVERY,
  })
  const adding = (deed: string) => ({ ...of(deed), needs: WRITING })
  return [
    {
      method: 'POST',
      ...adding('uniques'),
      operation: 'addElements',
      ...DOCS.addElements,
      body: ELEMENTS,
      answers: { 200: ELEMENTS_ADDED },
      handle: (request) =>
        note(counters, request, readElements(request.body), (changed) => ({
          changed: changed.some((one) => 'value' in one && one.value === 1),
        })),
    },
    {
      method: 'GET',
      ...of('uniques'),
      operation: 'countUniques',
      ...DOCS.countUniques,
      query: UNIQUES_QUERY,
      answers: { 200: UNIQUES },
      handle: (request) => showUniques(counters, unions, request),
    },
    {
      method: 'POST',
      ...adding('top'),
      operation: 'addItems',
      ...DOCS.addItems,
      body: ITEMS,
      answers: { 200: ADDED },
      handle: (request) => note(counters, request, readItems(request.body)),
    },
    {
      method: 'GET',
      ...of('top'),
      operation: 'getTopItems',
      ...DOCS.getTopItems,
      query: TOP_QUERY,
      answers: { 200: TOP },
      handle: (request) => showTop(counters, request),
    },
    {
      method: 'POST',
      ...adding('quantiles'),
      operation: 'addValues',
      ...DOCS.addValues,
      body: VALUES,
      answers: { 200: ADDED },
      handle: (request) => note(counters, request, readValues(request.body)),
    },
    {
      method: 'GET',
      ...of('quantiles'),
      operation: 'getQuantiles',
      ...DOCS.getQuantiles,
      query: QUANTILES_QUERY,
      answers: { 200: QUANTILES },
      handle: (request) => showQuantiles(counters, request),
    },
  ]
}

/** Has additions to a counter's sketches decided, or answers what is wrong with them. `told`: more for the answer. */
async function note(
  counters: Counters,
  request: HttpRequest,
  additions: ReturnType<typeof readElements>,
  told: (changed: readonly Changed[]) => object = () => ({}),
): Promise<HttpAnswer> {
  const fault = pathFault(request)
  if (fault !== null) return fault
  if (typeof additions === 'string') return problem('bad-request', additions)
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const changes = additions.map((addition) => ({ kind: 'note', name, ...addition }) as const)
  const changed = await counters.change(namespace, changes, request)
  if (isRefused(changed)) return refusedProblem(changed, advice(request))
  const refused = changed.find((one) => 'fault' in one)
  if (refused !== undefined) return problem('not-counted', faultText(refused))
  return jsonAnswer(200, { name, ...told(changed) })
}

async function showTop(counters: Counters, request: HttpRequest): Promise<HttpAnswer> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const found = await read(counters, request, name, 'top')
  if ('status' in found) return found
  if (found.value === null) return notFound(namespace, name)
  const top = TopSketch.unpacked(found.packed!).top(Number(request.query['k']))
  return jsonAnswer(200, { name, top, ...(await counters.standing(namespace, found.offsets)) })
}

async function showQuantiles(counters: Counters, request: HttpRequest): Promise<HttpAnswer> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const shares = sharesOf(request.query['q']!)
  if (shares === null)
    return problem(
      'bad-request',
      `q must be a comma-separated list of 1 to ${SHARES_MAX} quantiles from 0 to 1`,
    )
  const found = await read(counters, request, name, 'quantiles')
  if ('status' in found) return found
  if (found.value === null) return notFound(namespace, name)
  const sketch = QuantileSketch.unpacked(found.packed!)
  const quantiles = shares.map((q) => ({ q, value: rounded(sketch.quantile(q)) }))
  const standing = await counters.standing(namespace, found.offsets)
  return jsonAnswer(200, { name, count: sketch.count, quantiles, ...standing })
}

/** Without the digits that mean nothing. */
function rounded(value: number | null): number | null {
  return value === null ? null : Number(value.toPrecision(6))
}

/** The shares in a list with commas; null: it is none. */
function sharesOf(list: string): readonly number[] | null {
  const shares = list.split(',')
  return shares.length <= SHARES_MAX && shares.every((share) => SHARE.test(share)) ? shares.map(Number) : null
}

async function showUniques(counters: Counters, unions: Unions, request: HttpRequest): Promise<HttpAnswer> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const others = namesOf(request.query['names'])
  if (others === null)
    return problem(
      'bad-request',
      `names must be a comma-separated list of up to ${NAMES_MAX} URL-encoded counter names`,
    )
  const lengthS = windowOf(request.query['window'])
  if (lengthS !== null && typeof lengthS === 'object') return lengthS
  const names = [name, ...others]
  let found = await readUniques(counters, request, names, { lengthS, sinceS: 0 })
  if ('status' in found) return found
  const begins = found.flatMap(({ recent }) => recent?.sinceS ?? [])
  const sinceS = Math.max(...begins)
  // Of one less may be known than of another, or a second has passed between.
  if (begins.some((one) => one < sinceS))
    found = await readUniques(counters, request, names, { lengthS, sinceS })
  if ('status' in found) return found
  if (found.every(({ value }) => value === null)) return notFound(namespace, name)
  const offsets = found.flatMap((one) => (one.offsets === null ? [] : [one.offsets]))
  // Each may have another owner, and one of these be less far.
  const first = offsets[0]?.map((_, partition) => Math.min(...offsets.map((all) => all[partition]!))) ?? null
  const countOf = async (sketches: readonly Buffer[]) => Math.round((await unions.of(sketches)).estimate())
  return jsonAnswer(200, {
    name,
    uniques: await countOf(found.flatMap(({ packed }) => packed ?? [])),
    ...(lengthS === null
      ? {}
      : {
          window: {
            uniques: await countOf(found.flatMap(({ recent }) => recent?.packed ?? [])),
            since_ms: sinceS * 1_000,
          },
        }),
    ...(await counters.standing(namespace, first)),
  })
}

/** Counters with the different elements that they know, or the answer where one of them can't be told. */
async function readUniques(
  counters: Counters,
  request: HttpRequest,
  names: readonly string[],
  window: Window,
): Promise<readonly CounterValue[] | HttpAnswer> {
  const all: CounterValue[] = []
  for (const name of names) {
    const found = await read(counters, request, name, 'uniques', window)
    if ('status' in found) return found
    all.push(found)
  }
  return all
}

/** The names in a list with commas, each escaped; null: it is none. */
function namesOf(list: string | undefined): readonly string[] | null {
  try {
    const names = list === undefined ? [] : list.split(',')
    return names.length <= NAMES_MAX ? names.map(decodeURIComponent) : null
  } catch {
    return null
  }
}

/** A counter with one of its sketches, or the answer where it can't be told. */
async function read(
  counters: Counters,
  { parameters, query }: HttpRequest,
  name: string,
  sketch: SketchKind,
  { lengthS, sinceS }: Window = { lengthS: null, sinceS: 0 },
): Promise<CounterValue | HttpAnswer> {
  const namespace = parameters['namespace']!
  const fault = nameFault(namespace, name)
  if (fault !== null) return problem('bad-request', fault)
  const behind = query['mode'] === 'exact' ? await behindProblem(counters, namespace, name) : null
  if (behind !== null) return behind
  return valueIn(counters, namespace, name, lengthS, { sketch, sinceS })
}
