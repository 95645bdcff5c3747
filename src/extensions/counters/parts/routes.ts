import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../../base/http-route.ts'
import { type Fields, fieldProblem, wholeNumber } from '../../../base/rate/definition.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { RoutePort } from '../../../machine/system/system.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { machineKeyOf, NAMESPACE } from '../counter-name.ts'
import { Counters } from '../counters.ts'
import { notFound, pathFault, problem, refusedProblem } from '../problem.ts'
import { DOCS } from '../route-docs.ts'
import { faultText, OF_EVERY, WRITING } from '../routes.ts'
import { COUNTER_PARAMETERS } from '../shapes.ts'
import { amountOf, type Part } from './parts.ts'
import { BROUGHT_PART, MERGED, PARTS } from './shapes.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>

const AMOUNT = {
  isRight: (value: unknown) => typeof value === 'string' && /^\d{1,40}$/.test(value),
  form: 'be a string that contains a non-negative integer',
}
const FIELDS: Fields<'origin' | keyof Part> = {
  origin: {
    isRight: (value) => typeof value === 'string' && NAMESPACE.test(value),
    form: 'have 1 to 249 letters, digits, dots, hyphens or underscores',
  },
  epoch: wholeNumber(0, Number.MAX_SAFE_INTEGER - 1),
  up: AMOUNT,
  down: AMOUNT,
}

/** The HTTP routes by which clusters count together; see docs/guides/counters.md. */
export function partsRoutes(port: Port): readonly HttpRoute[] {
  const counters = new Counters(port)
  const route = { path: '/v1/counters/:namespace/:name/parts', parameters: COUNTER_PARAMETERS, ...OF_EVERY }
  return [
    {
      method: 'GET',
      ...route,
      operation: 'getCounterParts',
      ...DOCS.getCounterParts,
      answers: { 200: PARTS },
      handle: (request) => pathFault(request) ?? show(port, request),
    },
    {
      method: 'POST',
      ...route,
      needs: WRITING,
      operation: 'mergeCounterPart',
      ...DOCS.mergeCounterPart,
      body: BROUGHT_PART,
      answers: { 200: MERGED },
      handle: (request) => pathFault(request) ?? merge(counters, request),
    },
  ]
}

async function show(port: Port, { parameters }: HttpRequest): Promise<HttpAnswer> {
  const { namespace, name } = parameters as { namespace: string; name: string }
  if (await port.isUnused()) return notFound(namespace, name)
  const reply = await port.submit(machineKeyOf(namespace, name), { kind: 'parts', namespace, name }, null)
  if (isRefused(reply)) return refusedProblem(reply)
  const { parts, limit } = reply as Extract<CounterReply, { parts: unknown }>
  if (limit !== undefined) return problem('not-counted', `${limit}: delete unused counters`)
  if (parts === null) return notFound(namespace, name)
  const imported = parts.imported.map(([origin, part]) => [origin, bodyOf(part)])
  return jsonAnswer(200, { name, own: bodyOf(parts.own!), imported: Object.fromEntries(imported) })
}

function bodyOf({ epoch, up, down }: Part): object {
  return { epoch, up: String(up), down: String(down) }
}

async function merge(counters: Counters, request: HttpRequest): Promise<HttpAnswer> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const fault = fieldProblem(request.body, FIELDS)
  if (fault !== null) return problem('bad-request', fault)
  const { origin, epoch, up, down } = request.body as { readonly origin: string } & Part
  const missing = Object.keys(FIELDS).find((field) => !Object.hasOwn(request.body as object, field))
  if (missing !== undefined)
    return problem(
      'bad-request',
      `${missing} is required: merging another cluster's contribution to a counter needs the fields origin, epoch, up and down`,
    )
  const part = { epoch, up: amountOf(up, 0), down: amountOf(down, 0) }
  const changed = await counters.change(namespace, [{ kind: 'merge', name, origin, part }], request)
  if (isRefused(changed))
    return refusedProblem(changed, 'send the request again (repeating a merge does not count twice)')
  const [result] = changed
  if ('fault' in result!) return problem('not-counted', faultText(result))
  return jsonAnswer(200, { name, value: String(result!.value) })
}
