import { eventsAnswer, type HttpEvent } from '../../base/http-events.ts'
import type { HttpAnswer, HttpRequest, HttpRoute } from '../../base/http-route.ts'
import { isRefused, type Refused } from '../../machine/answers.ts'
import type { RoutePort } from '../../machine/system/system.ts'
import type { LimiterCommand, LimiterReply } from './machine.ts'
import { problem, refusalText } from './problem.ts'
import { DOCS } from './route-docs.ts'
import { isName, NAME_FORM } from './rule.ts'
import { DOMAIN_QUERY, WATCHED } from './shapes.ts'

type Port = RoutePort<LimiterCommand, LimiterReply>

/** The route that tells the counts of all limits of a domain, once a second. */
export function watchRoute(port: Port): HttpRoute {
  return {
    method: 'GET',
    path: '/v1/limits/watch',
    needs: { operation: 'describe', type: 'limit', by: 'domain' },
    waits: true,
    group: 'Limits',
    operation: 'watchLimits',
    ...DOCS.watchLimits,
    query: DOMAIN_QUERY,
    readsItself: true,
    answers: { 200: WATCHED },
    handle: (request) => watch(port, request),
  }
}

async function watch(port: Port, { query, aborted }: HttpRequest): Promise<HttpAnswer> {
  const { domain = 'default' } = query
  if (!isName(domain)) return problem('bad-request', `the rate limit domain must ${NAME_FORM}`)
  if (await port.isUnused())
    return problem('not-found', 'there are no rate limits to watch; create a limit first')
  const first = await port.submit(domain, { kind: 'list', domain, name: null }, null)
  if (isRefused(first)) return problem('not-ready', `${refusalText(first)}; try again`)
  return eventsAnswer(events(port, domain, first, aborted))
}

/** Ends where the limiter can't be asked any more: the client comes back. */
async function* events(
  port: Port,
  domain: string,
  first: LimiterReply,
  aborted: AbortSignal,
): AsyncGenerator<HttpEvent> {
  let reply: LimiterReply | Refused = first
  for (let id = 0; !aborted.aborted && 'limits' in reply; id++) {
    const limits = reply.limits.map(({ rule: { name }, counts }) => ({ name, counts }))
    yield { id: `${id}`, data: { limits } }
    reply = await port.submit(domain, { kind: 'watch', domain }, null)
  }
}
