import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { changedProblem, conditionOf, shownAnswer, versionedAnswer } from '../../base/http-version.ts'
import { ownershipFields } from '../../base/owner.ts'
import { isRefused } from '../../machine/answers.ts'
import type { RoutePort } from '../../machine/system/system.ts'
import { checkRoute } from './check-route.ts'
import type { LocalLimits } from './local/local-limits.ts'
import type { LimiterCommand, LimiterReply, LimitState } from './machine.ts'
import { problem, refusalText } from './problem.ts'
import { DOCS } from './route-docs.ts'
import { isName, NAME_FORM, readRule, rightsOfRule } from './rule.ts'
import { versionOf } from './rule-version.ts'
import { COUNTED_LIMIT, DOMAIN_QUERY, LIMIT, LIMITS, NAME_PARAMETER, RULE, TOP, TOP_QUERY } from './shapes.ts'
import { watchRoute } from './watch-route.ts'

type Port = RoutePort<LimiterCommand, LimiterReply>

/** The HTTP routes of the limiter; see docs/guides/rate-limiting.md. */
export function limiterRoutes(port: Port, limits: LocalLimits): readonly HttpRoute[] {
  const ofOne = { path: '/v1/limits/:name', parameters: NAME_PARAMETER, ...OF_ALL }
  return [
    {
      method: 'GET',
      path: '/v1/limits',
      ...OF_ALL,
      operation: 'listLimits',
      ...DOCS.listLimits,
      answers: { 200: LIMITS },
      handle: (request) => list(port, request),
    },
    {
      method: 'GET',
      ...ofOne,
      operation: 'getLimit',
      ...DOCS.getLimit,
      answers: { 200: COUNTED_LIMIT },
      isVersioned: true,
      handle: (request) => show(port, request),
    },
    {
      method: 'PUT',
      ...ofOne,
      needs: { operation: 'alter', ...OF_DOMAIN },
      operation: 'putLimit',
      ...DOCS.putLimit,
      body: RULE,
      answers: { 200: LIMIT, 201: LIMIT },
      isVersioned: true,
      handle: (request) => put(port, request),
    },
    {
      method: 'DELETE',
      ...ofOne,
      needs: { operation: 'delete', ...OF_DOMAIN },
      operation: 'deleteLimit',
      ...DOCS.deleteLimit,
      answers: { 200: COUNTED_LIMIT },
      isVersioned: true,
      handle: (request) => remove(port, request),
    },
    {
      method: 'GET',
      path: '/v1/limits/:name/top',
      // Keys may be names and addresses of people.
      needs: { operation: 'read', ...OF_DOMAIN },
      group: 'Limits',
      operation: 'getTopKeys',
      ...DOCS.getTopKeys,
      parameters: NAME_PARAMETER,
      query: TOP_QUERY,
      readsItself: true,
      answers: { 200: TOP },
      handle: (request) => top(port, request),
    },
    watchRoute(port),
    checkRoute(limits),
  ]
}

/** Rules are about domains. */
const OF_DOMAIN = { type: 'limit', by: 'domain' } as const
const OF_ALL = {
  group: 'Limits',
  needs: { operation: 'describe', ...OF_DOMAIN },
  query: DOMAIN_QUERY,
  readsItself: true,
} as const

async function put(port: Port, request: HttpRequest): Promise<HttpAnswer> {
  const rule = readRule(request.parameters['name']!, request.body)
  if (typeof rule === 'string') return problem('bad-request', rule)
  const { domain = 'default' } = request.query
  const owner = port.authorize(request, rightsOfRule(domain, rule))
  return answered(port, request, { kind: 'set', rule, owner, ...conditionOf(request) }, (reply) => {
    if ('tooMany' in reply) return problem('too-many-limits', reply.tooMany)
    if ('busy' in reply) return problem('not-ready', `${reply.busy}; try again`)
    return versionedAnswer(statesOf(reply).length === 0 ? 201 : 200, rule, versionOf(rule))
  })
}

function list(port: Port, request: HttpRequest): Promise<HttpAnswer> {
  return answered(port, request, { kind: 'list', name: null }, (reply) =>
    jsonAnswer(200, { limits: statesOf(reply).map(stateBody) }),
  )
}

function show(port: Port, request: HttpRequest): Promise<HttpAnswer> {
  const name = request.parameters['name']!
  return answered(port, request, { kind: 'list', name }, (reply) => {
    const state = statesOf(reply)[0]
    if (state === undefined) return notFound(name)
    const { headers, ...answer } = shownAnswer(request, stateBody(state), versionOf(state.rule))
    // The version is that of the limit: no cache may take the counts for the same too.
    return { ...answer, headers: { ...headers, 'cache-control': 'no-store' } }
  })
}

/** Answers with the limit as it was. */
function remove(port: Port, request: HttpRequest): Promise<HttpAnswer> {
  const name = request.parameters['name']!
  return answered(port, request, { kind: 'delete', name, ...conditionOf(request) }, (reply) => {
    const state = statesOf(reply)[0]
    return state === undefined ? notFound(name) : jsonAnswer(200, stateBody(state))
  })
}

function top(port: Port, request: HttpRequest): Promise<HttpAnswer> {
  const name = request.parameters['name']!
  const by = request.query['by'] === 'rejected' ? 'rejected' : 'used'
  return answered(port, request, { kind: 'top', name, by }, (reply) => {
    if (!('top' in reply) || reply.top === null) return notFound(name)
    const { overMs, keys } = reply.top
    return jsonAnswer(200, { name, period_ms: overMs, keys })
  })
}

function notFound(name: string): HttpAnswer {
  return problem('not-found', `rate limit ${name} does not exist`)
}

function statesOf(reply: LimiterReply): readonly LimitState[] {
  return 'limits' in reply ? reply.limits : []
}

function stateBody({ rule, counts, owner, denial }: LimitState): object {
  return { ...rule, counts, ...ownershipFields(owner, denial) }
}

/** A command without the domain, which is in the query of the request. */
type Undirected<Command = LimiterCommand> = Command extends unknown ? Omit<Command, 'domain'> : never

async function answered(
  port: Port,
  request: HttpRequest,
  command: Undirected,
  answer: (reply: LimiterReply) => HttpAnswer,
): Promise<HttpAnswer> {
  const { domain = 'default' } = request.query
  if (!isName(domain)) return problem('bad-request', `the rate limit domain must ${NAME_FORM}`)
  // Whoever only looks has nothing made.
  if (command.kind !== 'set' && (await port.isUnused())) return answer({ limits: [] })
  const reply = await port.submit(domain, { ...command, domain } as LimiterCommand, request)
  if (isRefused(reply)) return problem('not-ready', `${refusalText(reply)}; try again`)
  return 'changed' in reply ? changedProblem(reply.changed) : answer(reply)
}
