import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest, HttpRoute } from '../../../endpoint/http-route.ts'
import { defineLinkRoute } from '../../../state-machine/service/requests/link-route.ts'
import type { CheckResult } from '../checks/evaluate-check.ts'
import { isCheck, isChecksRequest, isSyncRequest, SYNC_BYTES_MAX } from '../checks/link-messages.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import type { Port } from './domain-requests.ts'
import { remoteDomainProblem, unwrap } from './problems.ts'
import { LIMIT_NAME_PARAMETER } from './schemas.ts'

const INVALID_CHECK = {
  error: "the domain's home cluster rejected the check as invalid or too large",
  isInvalid: true,
} as const

/** Returns the routes with which the brokers of a linked cluster use a domain whose home is this cluster. */
export function homeRoutes(port: Port, limits: LimitChecker): readonly HttpRoute[] {
  const route = (name: string, isIdempotent: boolean) =>
    ({
      path: `/v1/limit-domains/:domain/${name}`,
      parameters: { domain: LIMIT_NAME_PARAMETER.name },
      requires: { operation: 'write', type: 'limit', nameParameter: 'domain' },
      isIdempotent,
    }) as const
  const domainOf = ({ parameters }: HttpRequest): string => {
    const domain = parameters['domain'] as string
    const home = port.links.delegated.get(domain)
    if (home === undefined) return domain
    return failWith(
      remoteDomainProblem(home, 'links must not form a loop or a chain, so choose one home cluster'),
    )
  }
  return [
    defineLinkRoute(
      port,
      { ...route('sync', false), bodyBytesMax: SYNC_BYTES_MAX },
      isSyncRequest,
      async ({ sessionId, sequence, version, keys }, request) => {
        const domain = domainOf(request)
        const { principal } = request
        if (await port.isUnused())
          return { nowMs: 0, version: '', rules: [], keyResults: keys.map(() => null) }
        const reports = keys.map((report) =>
          report.mode === 'leased'
            ? report
            : { ...report, windowEndMs: report.windowEndMs ?? Number.POSITIVE_INFINITY },
        )
        const sync = { sessionId, sequence, version, keys: reports, remoteUser: principal.name }
        return unwrap(await port.submit(domain, { kind: 'sync-usage', domain, ...sync }, { principal }))
      },
    ),
    defineLinkRoute(port, route('checks', true), isChecksRequest, async ({ checks }, request) => {
      const domain = domainOf(request)
      const valid = checks.filter(isCheck)
      const reply =
        valid.length === 0 ? { results: [], nowMs: 0 } : unwrap(await limits.check(domain, valid, request))
      let next = 0
      const results = checks.map((check) => (check === valid[next] ? reply.results[next++]! : INVALID_CHECK))
      return { nowMs: reply.nowMs, results: results.map(withoutDefinition) }
    }),
  ]
}

/** Reduces a result's rule to the fields that responses show. */
function withoutDefinition(result: CheckResult): object {
  if ('error' in result || result.rule === null) return result
  const { name, limit, window, algorithm, envoy } = result.rule
  return {
    ...result,
    rule: { name, limit, window, algorithm, envoy: envoy === undefined ? undefined : true },
  }
}
