import { isRejected } from '../../../state-machine/pending-requests.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { type LimitCheck, parseLimitCheck } from '../checks/limit-check.ts'
import type { LimitChecker } from '../local/limit-checker.ts'
import { isLimitName, LIMIT_NAME_REQUIREMENT } from '../rules/limit-rule.ts'
import { checkResultBody, singleCheckResponse } from './check-response.ts'
import { gubernatorResponse, parseGubernatorRequest } from './gubernator.ts'
import { limiterProblem, limiterUnavailableMessage } from './problems.ts'
import type { RateLimitHeaderStyle } from './rate-limit-headers.ts'
import { LIMITER_ROUTE_DOCS } from './route-docs.ts'
import {
  CHECK_REQUEST_SCHEMA,
  CHECK_RESPONSE_SCHEMA,
  LIMIT_CHECK_QUERY,
  LIMIT_EXCEEDED_SCHEMA,
} from './schemas.ts'

/** Maximum checks per request. */
const CHECKS_MAX = 1_000

/** The parsed checks of an HTTP request, and the format that the response must use. */
interface CheckRequest {
  readonly format: 'single' | 'list' | 'gubernator'
  readonly checks: readonly LimitCheck[]
  /** Errors of invalid items, by index in the batch. Gubernator reports errors per item. */
  readonly errors: ReadonlyMap<number, string>
}

/**
 * Returns the route `POST /v1/limit-checks`, which accepts one check, an array of checks, or Gubernator's
 * `{"requests":[…]}`.
 */
export function limitCheckRoute(limits: LimitChecker): HttpRoute {
  const handle = async (request: HttpRequest): Promise<HttpResponse> => {
    const { domain = 'default' } = request.query
    if (!isLimitName(domain))
      return limiterProblem('bad-request', `the rate limit domain must ${LIMIT_NAME_REQUIREMENT}`)
    const parsed = parseCheckRequest(request.body)
    if (typeof parsed === 'string') return limiterProblem('bad-request', parsed)
    const { checks, format, errors } = parsed
    const reply = await limits.check(domain, checks, request)
    if (isRejected(reply)) {
      return fallbackResponse(
        parsed,
        limiterUnavailableMessage(reply),
        checks.map((check) => limits.allowsOnError(domain, check)),
      )
    }
    const { results, nowMs } = reply
    switch (format) {
      case 'single':
        return singleCheckResponse(
          results[0]!,
          checks[0]!.action.kind,
          request.query['headers'] as RateLimitHeaderStyle,
          nowMs,
        )
      case 'list':
        return jsonResponse(200, { results: results.map(checkResultBody) })
      case 'gubernator':
        return gubernatorBatchResponse(
          results.map((result) => gubernatorResponse(result, nowMs)),
          errors,
        )
    }
  }
  return {
    method: 'POST',
    path: '/v1/limit-checks',
    requires: { operation: 'write', type: 'limit', nameParameter: 'domain' },
    group: 'Limits',
    operation: 'checkLimits',
    ...LIMITER_ROUTE_DOCS.checkLimits,
    query: LIMIT_CHECK_QUERY,
    body: CHECK_REQUEST_SCHEMA,
    responseSchemas: { 200: CHECK_RESPONSE_SCHEMA, 429: LIMIT_EXCEEDED_SCHEMA },
    isSelfValidating: true,
    handle,
  }
}

function parseCheckRequest(body: unknown): CheckRequest | string {
  const requests = typeof body === 'object' && body !== null && 'requests' in body ? body.requests : undefined
  const format = requests !== undefined ? 'gubernator' : Array.isArray(body) ? 'list' : 'single'
  const items = format === 'single' ? [body] : (requests ?? body)
  if (!Array.isArray(items) || items.length === 0 || items.length > CHECKS_MAX)
    return `the request must contain one rate limit check or an array of 1 to ${CHECKS_MAX} checks`
  const checks: LimitCheck[] = []
  const errors = new Map<number, string>()
  for (const [index, item] of items.entries()) {
    const check = format === 'gubernator' ? parseGubernatorRequest(item) : parseLimitCheck(item)
    if (typeof check !== 'string') checks.push(check)
    else if (format === 'gubernator') errors.set(index, check)
    else return format === 'single' ? check : `rate limit check at index ${index}: ${check}`
  }
  return { format, checks, errors }
}

/** Builds a Gubernator batch response, inserting the errors of invalid items at their original indexes. */
function gubernatorBatchResponse(responses: object[], errors: CheckRequest['errors']): HttpResponse {
  for (const [index, error] of errors) responses.splice(index, 0, { error })
  return jsonResponse(200, { responses })
}

/**
 * Builds the response for when the rate limiter is unavailable. `allowed` follows each limit's `on_error`
 * setting, and is false for actions other than `check`.
 */
function fallbackResponse(
  { format, errors }: CheckRequest,
  error: string,
  allowed: readonly boolean[],
): HttpResponse {
  if (format === 'single' && !allowed[0]) return limiterProblem('not-ready', `${error}; try again`)
  const bodies = allowed.map((isAllowed) => ({ allowed: isAllowed, error }))
  if (format === 'single') return jsonResponse(200, bodies[0]!)
  if (format === 'list') return jsonResponse(200, { results: bodies })
  const status = (isAllowed: boolean) => (isAllowed ? 'UNDER_LIMIT' : 'OVER_LIMIT')
  return gubernatorBatchResponse(
    allowed.map((isAllowed) => ({ status: status(isAllowed), error })),
    errors,
  )
}
