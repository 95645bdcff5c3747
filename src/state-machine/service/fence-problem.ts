import type { Fence } from '../../broker/model/fencing-token.ts'
import { createProblemResponse } from '../../extensions/api/http-problem.ts'
import type { HttpResponse } from '../../extensions/api/http-route.ts'
import type { FenceRejection } from './fencing-token-store.ts'

const STALE = { name: 'fence-stale', status: 409, title: 'Stale fencing token' }
const UNKNOWN = { name: 'fence-unknown', status: 503, title: 'Fencing token cannot be verified' }
const NEVER_ISSUED = {
  name: 'fence-never-issued',
  status: 409,
  title: 'Fencing token was never issued',
}

/** Returns the HTTP 409 response for a fencing token that is larger than any token issued for its lock. */
export function tokenNeverIssuedProblem({ lock, token }: Fence): HttpResponse {
  return createProblemResponse(NEVER_ISSUED, `fencing token ${token} was never issued for lock ${lock}`)
}

/**
 * Returns the HTTP error response for a rejected fencing token: 409 if the token is stale, or 503 if it
 * cannot be verified.
 */
export function fenceProblem({ rejectedFence: { lock, token }, oldest }: FenceRejection): HttpResponse {
  if (oldest === null)
    return {
      ...createProblemResponse(
        UNKNOWN,
        `the state of lock ${lock} is temporarily unavailable: retry shortly`,
      ),
      headers: { 'retry-after': '1' },
    }
  return createProblemResponse(
    STALE,
    `fencing token ${token} for lock ${lock} is stale: the oldest valid token is ${oldest}`,
  )
}
