import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { isRefused } from '../../machine/answers.ts'
import { checkAnswer, resultBody } from './check-answer.ts'
import type { HeaderForm } from './check-headers.ts'
import { gubernatorResponse, readGubernatorRequest } from './gubernator.ts'
import { type LimitCheck, readCheck } from './limit-check.ts'
import type { LocalLimits } from './local/local-limits.ts'
import { problem, refusalText } from './problem.ts'
import { DOCS } from './route-docs.ts'
import { isName, NAME_FORM } from './rule.ts'
import { CHECK_QUERY, CHECKS, REFUSED, RESULTS } from './shapes.ts'

/** The most checks in one request. */
const CHECKS_MAX = 1_000

/** The checks of a request, and the form in which it wants them answered. */
interface CheckRequest {
  readonly form: 'single' | 'list' | 'gubernator'
  readonly checks: readonly LimitCheck[]
  /** The faults of the others, by their places among all: gubernator answers each request by itself. */
  readonly faults: ReadonlyMap<number, string>
}

/** The route that takes one check, a list of them, or gubernator's `{"requests":[…]}`. */
export function checkRoute(limits: LocalLimits): HttpRoute {
  const handle = async (request: HttpRequest): Promise<HttpAnswer> => {
    const { domain = 'default' } = request.query
    if (!isName(domain)) return problem('bad-request', `the rate limit domain must ${NAME_FORM}`)
    const read = readChecks(request.body)
    if (typeof read === 'string') return problem('bad-request', read)
    const { checks, form, faults } = read
    const reply = await limits.check(domain, checks, request)
    if (isRefused(reply)) {
      return unasked(
        read,
        refusalText(reply),
        checks.map((check) => limits.allowsUnasked(domain, check)),
      )
    }
    const { results, nowMs } = reply
    switch (form) {
      case 'single':
        return checkAnswer(results[0]!, checks[0]!.action.kind, request.query['headers'] as HeaderForm, nowMs)
      case 'list':
        return jsonAnswer(200, { results: results.map(resultBody) })
      case 'gubernator':
        return responsesAnswer(
          results.map((result) => gubernatorResponse(result, nowMs)),
          faults,
        )
    }
  }
  return {
    method: 'POST',
    path: '/v1/limit-checks',
    needs: { operation: 'write', type: 'limit', by: 'domain' },
    group: 'Limits',
    operation: 'checkLimits',
    ...DOCS.checkLimits,
    query: CHECK_QUERY,
    body: CHECKS,
    answers: { 200: RESULTS, 429: REFUSED },
    readsItself: true,
    handle,
  }
}

function readChecks(body: unknown): CheckRequest | string {
  const requests = typeof body === 'object' && body !== null && 'requests' in body ? body.requests : undefined
  const form = requests !== undefined ? 'gubernator' : Array.isArray(body) ? 'list' : 'single'
  const given = form === 'single' ? [body] : (requests ?? body)
  if (!Array.isArray(given) || given.length === 0 || given.length > CHECKS_MAX)
    return `the request must contain one rate limit check or an array of 1 to ${CHECKS_MAX} checks`
  const checks: LimitCheck[] = []
  const faults = new Map<number, string>()
  for (const [index, one] of given.entries()) {
    const check = form === 'gubernator' ? readGubernatorRequest(one) : readCheck(one)
    if (typeof check !== 'string') checks.push(check)
    else if (form === 'gubernator') faults.set(index, check)
    else return form === 'single' ? check : `rate limit check at index ${index}: ${check}`
  }
  return { form, checks, faults }
}

/** The answer of gubernator's form: these responses, and between them what is wrong with the other requests. */
function responsesAnswer(responses: object[], faults: CheckRequest['faults']): HttpAnswer {
  for (const [index, error] of faults) responses.splice(index, 0, { error })
  return jsonAnswer(200, { responses })
}

/** The answer where the limiter could not be asked: by what each limit says about that, and false for what was to be done. */
function unasked({ form, faults }: CheckRequest, error: string, allowed: readonly boolean[]): HttpAnswer {
  if (form === 'single' && !allowed[0]) return problem('not-ready', `${error}; try again`)
  const bodies = allowed.map((isAllowed) => ({ allowed: isAllowed, error }))
  if (form === 'single') return jsonAnswer(200, bodies[0]!)
  if (form === 'list') return jsonAnswer(200, { results: bodies })
  const status = (isAllowed: boolean) => (isAllowed ? 'UNDER_LIMIT' : 'OVER_LIMIT')
  return responsesAnswer(
    allowed.map((isAllowed) => ({ status: status(isAllowed), error })),
    faults,
  )
}
