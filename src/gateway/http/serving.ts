import { ANONYMOUS } from '../../base/access.ts'
import { AssertionError } from '../../base/assert.ts'
import { ProblemError } from '../../base/http-problem.ts'
import type { HttpAnswer, HttpRequest, HttpRoute } from '../../base/http-route.ts'
import { faultFields, type Logger } from '../../base/logger.ts'
import { isLoopback } from '../../base/plain-host.ts'
import { wrongLogin } from './entrance.ts'
import { isHostWithoutName } from './origin.ts'
import { refusalOf, whileAllowed } from './permission.ts'
import { problemAnswer } from './problem.ts'

/** The answer of a route to a request. `host`: as the client calls this machine. Whatever goes wrong is an answer too. */
export async function serve(
  route: HttpRoute,
  request: HttpRequest,
  host: string | undefined,
  logger: Logger,
): Promise<HttpAnswer> {
  const isKnown = request.principal !== ANONYMOUS
  if (
    route.audience === 'machine' &&
    !isKnown &&
    !(isLoopback(request.clientHost) && isHostWithoutName(host))
  )
    return problemAnswer(
      'localhost-only',
      'unauthenticated clients can use this endpoint only from the host of the broker, via localhost or an IP address: connect from there, or enable authentication',
    )
  // A client may take its time with the body.
  if (request.principal.isOver?.() === true) return wrongLogin()
  try {
    return refusalOf(route, request) ?? whileAllowed(route, request, await route.handle(request))
  } catch (error) {
    if (error instanceof ProblemError) return error.answer
    return failed(error, route.path, logger)
  }
}

/** The answer for what nobody foresaw, which the log tells. A fault of ours ends the process, here as everywhere. */
export function failed(error: unknown, path: string, logger: Logger): HttpAnswer {
  if (error instanceof AssertionError)
    queueMicrotask(() => {
      throw error
    })
  logger.error('HTTP request failed with an internal error', { path, ...faultFields(error) })
  return problemAnswer(
    'internal',
    'the request failed with an unexpected error: see the broker log for details',
  )
}
