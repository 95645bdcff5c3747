import { type FieldValidators, integerField, validateFields } from '../../../base/rate/limit-definition.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { COUNTER_NAMESPACE_PATTERN, counterMachineKey } from '../counter-name.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../state/counter-command.ts'
import { addAmounts, type Contribution } from '../state/multi-cluster/contributions.ts'
import { CounterRouter } from './counter-router.ts'
import { COUNTER_ROUTE_DEFAULTS, COUNTER_WRITE_PERMISSION, changeErrorMessage } from './counter-routes.ts'
import { COUNTER_PARAMETERS } from './counter-schemas.ts'
import { CONTRIBUTIONS_SCHEMA, MERGE_REQUEST_SCHEMA, MERGE_RESPONSE_SCHEMA } from './multi-cluster-schemas.ts'
import {
  counterNotFound,
  counterProblem,
  countersUnavailableProblem,
  validateCounterPath,
} from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>

const AMOUNT_FIELD = {
  isValid: (value: unknown) => typeof value === 'string' && /^\d{1,40}$/.test(value),
  requirement: 'be a string that contains a non-negative integer',
}
const FIELDS: FieldValidators<'origin' | keyof Contribution> = {
  origin: {
    isValid: (value) => typeof value === 'string' && COUNTER_NAMESPACE_PATTERN.test(value),
    requirement: 'have 1 to 249 letters, digits, dots, hyphens or underscores',
  },
  epoch: integerField(0, Number.MAX_SAFE_INTEGER - 1),
  up: AMOUNT_FIELD,
  down: AMOUNT_FIELD,
}

/**
 * Returns the HTTP routes that export and merge each cluster's contribution to a shared counter; see
 * docs/guides/counters.md.
 */
export function multiClusterRoutes(port: Port): readonly HttpRoute[] {
  const counters = new CounterRouter(port)
  const route = {
    path: '/v1/counters/:namespace/:name/parts',
    parameters: COUNTER_PARAMETERS,
    ...COUNTER_ROUTE_DEFAULTS,
  }
  return [
    {
      method: 'GET',
      ...route,
      operation: 'getCounterParts',
      ...COUNTER_ROUTE_DOCS.getCounterParts,
      responseSchemas: { 200: CONTRIBUTIONS_SCHEMA },
      handle: (request) => validateCounterPath(request) ?? getContributions(port, request),
    },
    {
      method: 'POST',
      ...route,
      requires: COUNTER_WRITE_PERMISSION,
      operation: 'mergeCounterPart',
      ...COUNTER_ROUTE_DOCS.mergeCounterPart,
      body: MERGE_REQUEST_SCHEMA,
      responseSchemas: { 200: MERGE_RESPONSE_SCHEMA },
      handle: (request) => validateCounterPath(request) ?? merge(counters, request),
    },
  ]
}

async function getContributions(port: Port, { parameters }: HttpRequest): Promise<HttpResponse> {
  const { namespace, name } = parameters as { namespace: string; name: string }
  if (await port.isUnused()) return counterNotFound(namespace, name)
  const reply = await port.submit(
    counterMachineKey(namespace, name),
    { kind: 'parts', namespace, name },
    null,
  )
  if (isRejected(reply)) return countersUnavailableProblem(reply)
  const { parts, limit } = reply as Extract<CounterReply, { parts: unknown }>
  if (limit !== undefined) return counterProblem('not-counted', `${limit}: delete unused counters`)
  if (parts === null) return counterNotFound(namespace, name)
  const imported = parts.imported.map(([origin, part]) => [origin, contributionBody(part)])
  return jsonResponse(200, {
    name,
    own: contributionBody(parts.own!),
    imported: Object.fromEntries(imported),
  })
}

function contributionBody({ epoch, up, down }: Contribution): object {
  return { epoch, up: String(up), down: String(down) }
}

async function merge(counters: CounterRouter, request: HttpRequest): Promise<HttpResponse> {
  const { namespace, name } = request.parameters as { namespace: string; name: string }
  const error = validateFields(request.body, FIELDS)
  if (error !== null) return counterProblem('bad-request', error)
  const { origin, epoch, up, down } = request.body as { readonly origin: string } & Contribution
  const missing = Object.keys(FIELDS).find((field) => !Object.hasOwn(request.body as object, field))
  if (missing !== undefined)
    return counterProblem(
      'bad-request',
      `${missing} is required: merging another cluster's contribution to a counter needs the fields origin, epoch, up and down`,
    )
  const part = { epoch, up: addAmounts(up, 0), down: addAmounts(down, 0) }
  const results = await counters.change(namespace, [{ kind: 'merge', name, origin, part }], request)
  if (isRejected(results))
    return countersUnavailableProblem(
      results,
      'send the request again (repeating a merge does not count twice)',
    )
  const [result] = results
  if ('error' in result!) return counterProblem('not-counted', changeErrorMessage(result))
  return jsonResponse(200, { name, value: String(result!.value) })
}
