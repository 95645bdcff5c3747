import { parseVersionCondition, preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { bindRoutes, defineRoute, type RequestOf, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../../endpoint/server-sent-events.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import { trimPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import { defineCrudRoutes, defineListRoute } from '../../../state-machine/service/requests/crud-routes.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { limitOwnerPermissions, parseLimitRule, ruleVersion } from '../rules/limit-rule.ts'
import type { LimiterCommand, LimiterReply, LimitState } from '../state/limiter-machine.ts'
import { limitCheckRoute } from './check-route.ts'
import { OVERRIDE_ROUTES } from './override-routes.ts'
import { failOnError, limiterProblem, unwrap } from './problems.ts'
import { LIMITER_ROUTE_DOCS } from './route-docs.ts'
import {
  LIMIT_DEFINITION_SCHEMA,
  LIMIT_DOMAIN_PAGE_SCHEMA,
  LIMIT_DOMAIN_QUERY,
  LIMIT_LIST_SCHEMA,
  LIMIT_NAME_PARAMETER,
  LIMIT_SCHEMA,
  LIMIT_STREAM_SCHEMA,
  LIMIT_WITH_COUNTS_SCHEMA,
  TOP_KEYS_QUERY,
  TOP_KEYS_SCHEMA,
} from './schemas.ts'

type Port = RoutePort<LimiterCommand, LimiterReply>

/** Returns the HTTP routes that manage and check rate limits. See docs/guides/rate-limiting.md. */
export function limiterRoutes(port: Port, limits: LimitChecker): readonly HttpRoute[] {
  const { get: getLimit, put: putLimit, delete: deleteLimit } = crud
  const routes = { listLimits, getLimit, putLimit, deleteLimit, getTopKeys, watchLimits, listLimitDomains }
  return [
    ...bindRoutes('Limits', LIMITER_ROUTE_DOCS, port, { ...routes, ...OVERRIDE_ROUTES }),
    limitCheckRoute(limits),
  ]
}

/**
 * Returns the required ACL permission and query schema for a rate limit route. ACLs apply to a domain (a
 * namespace of limits), not to individual limits.
 */
const domainAccess = resourceAccess('limit', 'domain', { query: LIMIT_DOMAIN_QUERY })

const listLimits = defineRoute('GET', '/v1/limits', {
  ...domainAccess('describe'),
  responseSchemas: { 200: LIMIT_LIST_SCHEMA },
  async handle(request, port: Port) {
    const reply = await submit(port, request, { kind: 'list', name: null })
    return jsonResponse(200, { limits: statesOf(reply).map(stateBody) })
  },
})

const listLimitDomains = defineListRoute('/v1/limit-domains', {
  plural: 'domains',
  resourceType: 'limit',
  schema: LIMIT_DOMAIN_PAGE_SCHEMA,
  async read(port: Port, requested) {
    const page = { ...requested, limit: requested.limit + 1 }
    const replies = (await port.isUnused())
      ? []
      : await Promise.all(
          port.allPartitions.map((partition) =>
            port.submit(partition, { kind: 'domains', domain: '', page }, null),
          ),
        )
    const names = replies.map(unwrap).flatMap((reply) => ('domains' in reply ? reply.domains : []))
    return trimPage(names.sort(), requested.limit, (name) => name)
  },
  nameOf: (name) => name,
  toJson: (name) => name,
})

const crud = defineCrudRoutes('/v1/limits/:name', {
  access: (operation: Operation) => ({ ...domainAccess(operation), parameters: LIMIT_NAME_PARAMETER }),
  body: LIMIT_DEFINITION_SCHEMA,
  schema: LIMIT_WITH_COUNTS_SCHEMA,
  savedSchema: LIMIT_SCHEMA,
  async read(request, port: Port) {
    const { name } = request.parameters
    const state = statesOf(await submit(port, request, { kind: 'list', name }))[0] ?? failWith(notFound(name))
    return { json: stateBody(state), version: ruleVersion(state.rule) }
  },
  async save(request, port) {
    const rule = parseLimitRule(request.parameters.name, request.body)
    if (typeof rule === 'string') failWith(limiterProblem('bad-request', rule))
    const owner = port.authorize(request, limitOwnerPermissions(request.query.domain, rule))
    const reply = await submit(port, request, { kind: 'set', rule, owner, ...parseVersionCondition(request) })
    return { json: rule, version: ruleVersion(rule), isNew: statesOf(reply).length === 0 }
  },
  async remove(request, port) {
    const { name } = request.parameters
    const reply = await submit(port, request, { kind: 'delete', name, ...parseVersionCondition(request) })
    return stateBody(statesOf(reply)[0] ?? failWith(notFound(name)))
  },
})

const getTopKeys = defineRoute('GET', '/v1/limits/:name/top', {
  // Keys may contain personal data, such as names and addresses.
  ...domainAccess('read'),
  parameters: LIMIT_NAME_PARAMETER,
  query: TOP_KEYS_QUERY,
  responseSchemas: { 200: TOP_KEYS_SCHEMA },
  async handle(request, port: Port) {
    const { name } = request.parameters
    const reply = await submit(port, request, { kind: 'top', name, by: request.query.by })
    if (!('top' in reply) || reply.top === null) return notFound(name)
    return jsonResponse(200, { name, period_ms: reply.top.periodMs, keys: reply.top.keys })
  },
})

function notFound(name: string): ProblemResponse {
  return limiterProblem('not-found', `rate limit ${name} does not exist`)
}

function statesOf(reply: LimiterReply): readonly LimitState[] {
  return 'limits' in reply ? reply.limits : []
}

function stateBody({ rule, counts, owner, denial }: LimitState) {
  return { ...rule, counts, ...ownershipFields(owner, denial) }
}

/** A command without its `domain` field, which comes from the request's query string. */
type WithoutDomain<Command = LimiterCommand> = Command extends unknown ? Omit<Command, 'domain'> : never

async function submit(
  port: Port,
  request: RequestOf<unknown, typeof LIMIT_DOMAIN_QUERY>,
  command: WithoutDomain,
): Promise<LimiterReply> {
  const { domain } = request.query
  // Only `set` may trigger the creation of the service's log.
  if (command.kind !== 'set' && (await port.isUnused())) return { limits: [] }
  const reply = unwrap(await port.submit(domain, { ...command, domain } as LimiterCommand, request))
  return 'versionConflict' in reply
    ? failWith(preconditionFailedResponse(reply.versionConflict))
    : failOnError(reply)
}

const watchLimits = defineRoute('GET', '/v1/limits/watch', {
  ...domainAccess('describe'),
  responseSchemas: { 200: LIMIT_STREAM_SCHEMA },
  longPolls: true,
  async handle(request, port: Port) {
    const { domain } = request.query
    if (await port.isUnused())
      return limiterProblem('not-found', 'there are no rate limits to watch; create a limit first')
    const first = unwrap(await port.submit(domain, { kind: 'list', domain, name: null }, null))
    return eventStreamResponse(streamCounts(port, domain, first, request.aborted))
  },
})

/**
 * Yields the statistics once per second. Ends if the rate limiter becomes unavailable; the client then
 * reconnects.
 */
async function* streamCounts(
  port: Port,
  domain: string,
  first: LimiterReply,
  aborted: AbortSignal,
): AsyncGenerator<ServerSentEvent> {
  let reply: LimiterReply | Rejected = first
  for (let id = 0; !aborted.aborted && 'limits' in reply; id++) {
    const limits = reply.limits.map(({ rule: { name }, counts }) => ({ name, counts }))
    yield { id: `${id}`, data: { limits } }
    reply = await port.submit(domain, { kind: 'watch', domain }, null)
  }
}
