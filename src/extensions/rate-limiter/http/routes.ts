import { ownershipFields } from '../../../security/model/owner.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import {
  conditionalGetResponse,
  parseVersionCondition,
  preconditionFailedResponse,
  versionedResponse,
} from '../../api/conditional-requests.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import {
  isLimitName,
  LIMIT_NAME_REQUIREMENT,
  limitOwnerPermissions,
  parseLimitRule,
} from '../rules/limit-rule.ts'
import { ruleVersion } from '../rules/rule-version.ts'
import type { LimiterCommand, LimiterReply, LimitState } from '../state/limiter-machine.ts'
import { limitCheckRoute } from './check-route.ts'
import { limiterProblem, limiterUnavailableMessage } from './problems.ts'
import { LIMITER_ROUTE_DOCS } from './route-docs.ts'
import {
  LIMIT_DEFINITION_SCHEMA,
  LIMIT_DOMAIN_QUERY,
  LIMIT_LIST_SCHEMA,
  LIMIT_NAME_PARAMETER,
  LIMIT_SCHEMA,
  LIMIT_WITH_COUNTS_SCHEMA,
  TOP_KEYS_QUERY,
  TOP_KEYS_SCHEMA,
} from './schemas.ts'
import { watchLimitsRoute } from './watch-route.ts'

type Port = RoutePort<LimiterCommand, LimiterReply>

/** Returns the HTTP routes that manage and check rate limits. See docs/guides/rate-limiting.md. */
export function limiterRoutes(port: Port, limits: LimitChecker): readonly HttpRoute[] {
  const singleLimitRoute = { path: '/v1/limits/:name', parameters: LIMIT_NAME_PARAMETER, ...ROUTE_DEFAULTS }
  return [
    {
      method: 'GET',
      path: '/v1/limits',
      ...ROUTE_DEFAULTS,
      operation: 'listLimits',
      ...LIMITER_ROUTE_DOCS.listLimits,
      responseSchemas: { 200: LIMIT_LIST_SCHEMA },
      handle: (request) => listLimits(port, request),
    },
    {
      method: 'GET',
      ...singleLimitRoute,
      operation: 'getLimit',
      ...LIMITER_ROUTE_DOCS.getLimit,
      responseSchemas: { 200: LIMIT_WITH_COUNTS_SCHEMA },
      isVersioned: true,
      handle: (request) => getLimit(port, request),
    },
    {
      method: 'PUT',
      ...singleLimitRoute,
      requires: { operation: 'alter', ...DOMAIN_RESOURCE },
      operation: 'putLimit',
      ...LIMITER_ROUTE_DOCS.putLimit,
      body: LIMIT_DEFINITION_SCHEMA,
      responseSchemas: { 200: LIMIT_SCHEMA, 201: LIMIT_SCHEMA },
      isVersioned: true,
      handle: (request) => putLimit(port, request),
    },
    {
      method: 'DELETE',
      ...singleLimitRoute,
      requires: { operation: 'delete', ...DOMAIN_RESOURCE },
      operation: 'deleteLimit',
      ...LIMITER_ROUTE_DOCS.deleteLimit,
      responseSchemas: { 200: LIMIT_WITH_COUNTS_SCHEMA },
      isVersioned: true,
      handle: (request) => deleteLimit(port, request),
    },
    {
      method: 'GET',
      path: '/v1/limits/:name/top',
      // Keys may contain personal data, such as names and addresses.
      requires: { operation: 'read', ...DOMAIN_RESOURCE },
      group: 'Limits',
      operation: 'getTopKeys',
      ...LIMITER_ROUTE_DOCS.getTopKeys,
      parameters: LIMIT_NAME_PARAMETER,
      query: TOP_KEYS_QUERY,
      isSelfValidating: true,
      responseSchemas: { 200: TOP_KEYS_SCHEMA },
      handle: (request) => getTopKeys(port, request),
    },
    watchLimitsRoute(port),
    limitCheckRoute(limits),
  ]
}

/** ACLs apply to a domain, not to individual limits. */
const DOMAIN_RESOURCE = { type: 'limit', nameParameter: 'domain' } as const
const ROUTE_DEFAULTS = {
  group: 'Limits',
  requires: { operation: 'describe', ...DOMAIN_RESOURCE },
  query: LIMIT_DOMAIN_QUERY,
  isSelfValidating: true,
} as const

async function putLimit(port: Port, request: HttpRequest): Promise<HttpResponse> {
  const rule = parseLimitRule(request.parameters['name']!, request.body)
  if (typeof rule === 'string') return limiterProblem('bad-request', rule)
  const { domain = 'default' } = request.query
  const owner = port.authorize(request, limitOwnerPermissions(domain, rule))
  return submitCommand(
    port,
    request,
    { kind: 'set', rule, owner, ...parseVersionCondition(request) },
    (reply) => {
      if ('capacityError' in reply) return limiterProblem('too-many-limits', reply.capacityError)
      if ('busy' in reply) return limiterProblem('not-ready', `${reply.busy}; try again`)
      return versionedResponse(statesOf(reply).length === 0 ? 201 : 200, rule, ruleVersion(rule))
    },
  )
}

function listLimits(port: Port, request: HttpRequest): Promise<HttpResponse> {
  return submitCommand(port, request, { kind: 'list', name: null }, (reply) =>
    jsonResponse(200, { limits: statesOf(reply).map(stateBody) }),
  )
}

function getLimit(port: Port, request: HttpRequest): Promise<HttpResponse> {
  const name = request.parameters['name']!
  return submitCommand(port, request, { kind: 'list', name }, (reply) => {
    const state = statesOf(reply)[0]
    if (state === undefined) return notFound(name)
    const { headers, ...response } = conditionalGetResponse(
      request,
      stateBody(state),
      ruleVersion(state.rule),
    )
    // The ETag covers only the definition, so caches must not assume that the statistics are unchanged.
    return { ...response, headers: { ...headers, 'cache-control': 'no-store' } }
  })
}

/** Deletes a limit and responds with its last definition and statistics. */
function deleteLimit(port: Port, request: HttpRequest): Promise<HttpResponse> {
  const name = request.parameters['name']!
  return submitCommand(
    port,
    request,
    { kind: 'delete', name, ...parseVersionCondition(request) },
    (reply) => {
      const state = statesOf(reply)[0]
      return state === undefined ? notFound(name) : jsonResponse(200, stateBody(state))
    },
  )
}

function getTopKeys(port: Port, request: HttpRequest): Promise<HttpResponse> {
  const name = request.parameters['name']!
  const by = request.query['by'] === 'rejected' ? 'rejected' : 'used'
  return submitCommand(port, request, { kind: 'top', name, by }, (reply) => {
    if (!('top' in reply) || reply.top === null) return notFound(name)
    const { periodMs, keys } = reply.top
    return jsonResponse(200, { name, period_ms: periodMs, keys })
  })
}

function notFound(name: string): HttpResponse {
  return limiterProblem('not-found', `rate limit ${name} does not exist`)
}

function statesOf(reply: LimiterReply): readonly LimitState[] {
  return 'limits' in reply ? reply.limits : []
}

function stateBody({ rule, counts, owner, denial }: LimitState): object {
  return { ...rule, counts, ...ownershipFields(owner, denial) }
}

/** A command without its `domain` field, which comes from the request's query string. */
type WithoutDomain<Command = LimiterCommand> = Command extends unknown ? Omit<Command, 'domain'> : never

async function submitCommand(
  port: Port,
  request: HttpRequest,
  command: WithoutDomain,
  toResponse: (reply: LimiterReply) => HttpResponse,
): Promise<HttpResponse> {
  const { domain = 'default' } = request.query
  if (!isLimitName(domain))
    return limiterProblem('bad-request', `the rate limit domain must ${LIMIT_NAME_REQUIREMENT}`)
  // Only `set` may trigger the creation of the service's log.
  if (command.kind !== 'set' && (await port.isUnused())) return toResponse({ limits: [] })
  const reply = await port.submit(domain, { ...command, domain } as LimiterCommand, request)
  if (isRejected(reply)) return limiterProblem('not-ready', `${limiterUnavailableMessage(reply)}; try again`)
  return 'versionConflict' in reply ? preconditionFailedResponse(reply.versionConflict) : toResponse(reply)
}
