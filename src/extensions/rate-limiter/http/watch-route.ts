import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../api/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../api/server-sent-events.ts'
import { isLimitName, LIMIT_NAME_REQUIREMENT } from '../rules/limit-rule.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import { limiterProblem, limiterUnavailableMessage } from './problems.ts'
import { LIMITER_ROUTE_DOCS } from './route-docs.ts'
import { LIMIT_DOMAIN_QUERY, LIMIT_STREAM_SCHEMA } from './schemas.ts'

type Port = RoutePort<LimiterCommand, LimiterReply>

/**
 * Returns the route that streams the statistics of a domain's rate limits once per second, as server-sent
 * events.
 */
export function watchLimitsRoute(port: Port): HttpRoute {
  return {
    method: 'GET',
    path: '/v1/limits/watch',
    requires: { operation: 'describe', type: 'limit', nameParameter: 'domain' },
    longPolls: true,
    group: 'Limits',
    operation: 'watchLimits',
    ...LIMITER_ROUTE_DOCS.watchLimits,
    query: LIMIT_DOMAIN_QUERY,
    isSelfValidating: true,
    responseSchemas: { 200: LIMIT_STREAM_SCHEMA },
    handle: (request) => watch(port, request),
  }
}

async function watch(port: Port, { query, aborted }: HttpRequest): Promise<HttpResponse> {
  const { domain = 'default' } = query
  if (!isLimitName(domain))
    return limiterProblem('bad-request', `the rate limit domain must ${LIMIT_NAME_REQUIREMENT}`)
  if (await port.isUnused())
    return limiterProblem('not-found', 'there are no rate limits to watch; create a limit first')
  const first = await port.submit(domain, { kind: 'list', domain, name: null }, null)
  if (isRejected(first)) return limiterProblem('not-ready', `${limiterUnavailableMessage(first)}; try again`)
  return eventStreamResponse(streamCounts(port, domain, first, aborted))
}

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
