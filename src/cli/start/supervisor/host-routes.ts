import type { HttpResponse, HttpRoute } from '../../../endpoint/http-route.ts'
import { gatewayProblemResponse } from '../../../gateway/http/problem.ts'
import type { ProbeOutcome, ProbeResponse } from './protocol.ts'

/**
 * Makes a health or metrics route respond for all processes if the request arrived at the shared address.
 * @param isShared returns whether a port is the supervisor's rather than this process's own
 */
export function forWholeHost(
  route: HttpRoute,
  isShared: (port: number | undefined) => boolean,
  probeAll: (path: string) => Promise<readonly ProbeOutcome[]>,
): HttpRoute {
  const merge = route.path === '/metrics' ? mergeMetrics : mergeHealth
  // Concurrent requests share one round, because health checks need no authentication.
  let pending: Promise<HttpResponse> | null = null
  const probe = async (): Promise<HttpResponse> => {
    const outcomes = await probeAll(route.path)
    pending = null
    return merge(outcomes, route.path)
  }
  return {
    ...route,
    handle: (request) => {
      if (!isShared(request.localPort)) return route.handle(request)
      pending ??= probe()
      return pending
    },
  }
}

/** Returns the first failure of a health check. A process that is being restarted does not fail liveness. */
function mergeHealth(outcomes: readonly ProbeOutcome[], path: string): HttpResponse {
  const index = outcomes.findIndex((outcome) =>
    isResponse(outcome)
      ? outcome.status !== 200
      : outcome === 'unresponsive' || (outcome === 'down' && path !== '/health/live'),
  )
  const outcome = outcomes[index] ?? outcomes.find(isResponse) ?? 'down'
  if (isResponse(outcome)) return outcome
  const state = outcome === 'down' ? 'is restarting' : 'does not respond'
  return gatewayProblemResponse('not-ready', `process ${index} ${state}`, { phase: 'recovering' })
}

/**
 * Combines the Prometheus metrics of all processes, with the label `process` on every series. A process that did
 * not respond appears as not ready, so that it does not vanish unnoticed.
 */
function mergeMetrics(outcomes: readonly ProbeOutcome[]): HttpResponse {
  /** The lines of each metric family. The format requires them to be adjacent. */
  const families = new Map<string, string[]>()
  for (const [index, outcome] of outcomes.entries()) {
    if (outcome === 'removed') continue
    const text = isResponse(outcome) ? outcome.body : '# TYPE millrace_ready gauge\nmillrace_ready 0'
    let lines: string[] = []
    for (const line of text.split('\n')) {
      if (line.startsWith('#')) {
        const name = line.split(' ', 3)[2]!
        lines = families.get(name) ?? []
        families.set(name, lines)
        if (!lines.slice(0, 2).includes(line)) lines.splice(line.startsWith('# HELP') ? 0 : 1, 0, line)
      } else if (line !== '')
        lines.push(line.replace(/[{ ]/, (end) => `{process="${index}"${end === '{' ? ',' : '} '}`))
    }
  }
  const body = `${[...families.values()].flat().join('\n')}\n`
  return { status: 200, contentType: outcomes.find(isResponse)?.contentType ?? 'text/plain', body }
}

function isResponse(outcome: ProbeOutcome): outcome is ProbeResponse {
  return typeof outcome !== 'string'
}
