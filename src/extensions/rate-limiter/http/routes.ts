import { ambiguousZoneError } from '../../../base/time-zone.ts'
import { parseVersionCondition } from '../../../endpoint/conditional-requests.ts'
import { bindRoutes, defineRoute, resourceAccess } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import { type HttpRoute, jsonResponse } from '../../../endpoint/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../../endpoint/server-sent-events.ts'
import type { Operation } from '../../../model/security/access-control.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import { trimPage } from '../../../state-machine/service/requests/acl-filtered-pagination.ts'
import { defineCrudRoutes, defineListRoute } from '../../../state-machine/service/requests/crud-routes.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { THROTTLE_DOMAIN } from '../rules/key-partitioning.ts'
import { limitOwnerPermissions, parseLimitRule, ruleVersion } from '../rules/limit-rule.ts'
import type { LimiterReply, LimitState } from '../state/limiter-machine.ts'
import { THROTTLE_RULE } from '../state/throttle-check.ts'
import { limitCheckRoute } from './check-route.ts'
import {
  copyChange,
  isByKey,
  isPartitionedByKey,
  type Port,
  readAllPartitions,
  submitToCopies,
  submitToHome,
} from './domain-requests.ts'
import { DOMAIN_ROUTES } from './domain-routes.ts'
import { OVERRIDE_ROUTES } from './override-routes.ts'
import { failOnError, limiterProblem, limitNotFound, remoteDomainProblem, unwrap } from './problems.ts'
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
  type LimitCounts,
  TOP_KEYS_QUERY,
  TOP_KEYS_SCHEMA,
} from './schemas.ts'

const TOP_KEYS_MAX = 400

/** Returns the HTTP routes that manage and check rate limits. See docs/guides/rate-limiting.md. */
export function limiterRoutes(port: Port, limits: LimitChecker): readonly HttpRoute[] {
  const { get: getLimit, put: putLimit, patch: patchLimit, delete: deleteLimit } = crud
  const routes = {
    listLimits,
    getLimit,
    putLimit,
    patchLimit,
    deleteLimit,
    getTopKeys,
    watchLimits,
    listLimitDomains,
  }
  return [
    ...bindRoutes('Limits', LIMITER_ROUTE_DOCS, port, {
      ...routes,
      ...DOMAIN_ROUTES,
      ...OVERRIDE_ROUTES,
    }).map((route) => onlyAtHome(port, route)),
    limitCheckRoute(limits),
  ]
}

/** Makes a route reject the domains whose home is another cluster, because local limits do not apply to them. */
function onlyAtHome(port: Port, route: HttpRoute): HttpRoute {
  return {
    ...route,
    handle(request) {
      const home = port.links.delegated.get(
        (request.parameters['domain'] ?? request.query['domain']) as string,
      )
      return home ? remoteDomainProblem(home, 'read and change its limits there') : route.handle(request)
    },
  }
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
    const replies = await readAllPartitions(port, request, { kind: 'list', name: null })
    return jsonResponse(200, { limits: statesOf(replies).map(stateBody) })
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
    return trimPage([...new Set(names)].sort(), requested.limit, (name) => name)
  },
  nameOf: (name) => name,
  toJson: (name) => name,
})

const crud = defineCrudRoutes('/v1/limits/:name', {
  access: (operation: Operation) => ({ ...domainAccess(operation), parameters: LIMIT_NAME_PARAMETER }),
  body: LIMIT_DEFINITION_SCHEMA,
  schema: LIMIT_WITH_COUNTS_SCHEMA,
  changesTitle: 'LimitChanges',
  savedSchema: LIMIT_SCHEMA,
  async read(request, port: Port) {
    const { name } = request.parameters
    const state =
      statesOf(await readAllPartitions(port, request, { kind: 'list', name }))[0] ??
      failWith(limitNotFound(name))
    const ownership = { field: 'events', owner: state.owner }
    return { json: stateBody(state), version: ruleVersion(state.rule), ownership }
  },
  async save(request, port, kept) {
    const rule =
      ambiguousZoneError(request.body.zone) ?? parseLimitRule(request.parameters.name, request.body)
    if (typeof rule === 'string') failWith(limiterProblem('bad-request', rule))
    const { domain } = request.query
    const owner = kept ? kept.owner : port.authorize(request, limitOwnerPermissions(domain, rule))
    const command = { kind: 'set', rule, owner } as const
    // Other partitions have their own memory and overrides, so they may reject what the home partition accepts.
    if (await isPartitionedByKey(port, domain))
      for (const reply of await submitToCopies(port, domain, { ...command, isDryRun: true }))
        if (!isRejected(reply)) failOnError(reply)
    const reply = await submitToHome(port, request, { ...command, ...parseVersionCondition(request) })
    if (isByKey(reply)) await copyChange(port, domain, rule.name)
    return { json: rule, version: ruleVersion(rule), isNew: statesOf([reply]).length === 0 }
  },
  async remove(request, port) {
    const { name } = request.parameters
    const { domain } = request.query
    const reply = await submitToHome(port, request, {
      kind: 'delete',
      name,
      ...parseVersionCondition(request),
    })
    // Each partition creates the limit for CL.THROTTLE by itself, so copying does not delete it.
    const kind = domain === THROTTLE_DOMAIN && name === THROTTLE_RULE.name ? 'delete' : 'list'
    const copies = isByKey(reply) ? await submitToCopies(port, domain, { kind, name }) : []
    if (isByKey(reply)) await copyChange(port, domain, name)
    return stateBody(statesOf([reply, ...copies])[0] ?? failWith(limitNotFound(name)))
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
    const { by } = request.query
    const replies = await readAllPartitions(port, request, { kind: 'top', name, by })
    const lists = replies.flatMap((reply) => ('top' in reply ? (reply.top ?? []) : []))
    if (lists.length === 0) return limitNotFound(name)
    const keys = lists.flatMap((list) => list.keys).sort((a, b) => b[by] - a[by])
    return jsonResponse(200, { name, period_ms: lists[0]!.periodMs, keys: keys.slice(0, TOP_KEYS_MAX) })
  },
})

/** Returns the limits in the first reply, which is the home partition's, with the counts of all replies. */
function statesOf(replies: readonly (LimiterReply | Rejected)[]): readonly LimitState[] {
  const states = new Map<string, LimitState>()
  for (const [index, reply] of replies.entries())
    for (const state of 'limits' in reply ? reply.limits : []) {
      const { name } = state.rule
      const sum = states.get(name)
      if (sum !== undefined) states.set(name, { ...sum, counts: addCounts(sum.counts, state.counts) })
      else if (index === 0 || name === THROTTLE_RULE.name) states.set(name, state)
    }
  return [...states.values()]
}

function addCounts(a: LimitCounts, b: LimitCounts): LimitCounts {
  const fields = Object.keys(a) as (keyof LimitCounts)[]
  return Object.fromEntries(fields.map((field) => [field, a[field] + b[field]])) as LimitCounts
}

function stateBody({ rule, counts, owner, denial }: LimitState) {
  return { ...rule, counts, ...ownershipFields(owner, denial) }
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
    const copies = isByKey(reply) ? await submitToCopies(port, domain, { kind: 'list', name: null }) : []
    if (copies.some(isRejected)) return
    const limits = statesOf([reply, ...copies]).map(({ rule: { name }, counts }) => ({ name, counts }))
    yield { id: `${id}`, data: { limits } }
    reply = await port.submit(domain, { kind: 'watch', domain }, null)
  }
}
