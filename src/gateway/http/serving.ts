import { AssertionError } from '../../base/assert.ts'
import { ProblemError } from '../../base/http-problem.ts'
import type { HttpAnswer, HttpRequest, HttpRoute } from '../../base/http-route.ts'
import { faultFields, type Logger } from '../../base/logger.ts'
import { wrongLogin } from './entrance.ts'
import { refusalAfterWait, refusalOf, whileAllowed } from './permission.ts'
import { problemAnswer } from './problem.ts'

/** The response of a route to a request. An error is turned into a response too. */
export async function serve(route: HttpRoute, request: HttpRequest, logger: Logger): Promise<HttpAnswer> {
  // A client may take its time with the body.
  if (request.principal.isOver?.() === true) return wrongLogin()
  try {
    const refusal = refusalOf(route, request)
    if (refusal !== null) return refusal
    const answer = await route.handle(request)
    // The result of a change is always returned, because it was applied.
    if (route.method !== 'GET' || typeof answer.body !== 'string') return whileAllowed(route, request, answer)
    // A long poll may have outlasted the login or a permission.
    return request.principal.isOver?.() === true ? wrongLogin() : (refusalAfterWait(route, request) ?? answer)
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
