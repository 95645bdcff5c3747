import { defineProblems } from '../../../endpoint/http-problem.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { replyUnwrapper } from '../../../state-machine/service/requests/crud-routes.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'

const REJECTION_MESSAGES = rejectionMessages('rate limits', 'the rate limiter is overloaded')

/** Returns a message that explains why the rate limiter could not process a request. */
export function limiterUnavailableMessage({ rejected }: Rejected): string {
  return REJECTION_MESSAGES[rejected]
}

/** Builds an RFC 9457 error response for the rate limiter API. */
export const limiterProblem = defineProblems({
  'not-found': { status: 404, title: 'Rate limit not found' },
  'not-ready': { status: 503, title: 'Rate limiter unavailable' },
  'too-many-limits': { status: 409, title: 'Too many rate limits' },
})

function limiterUnavailableProblem(rejection: Rejected) {
  return limiterProblem('not-ready', `${limiterUnavailableMessage(rejection)}; try again`)
}

/** Returns the rate limiter's reply, or ends the HTTP request with 503 if the rate limiter is unavailable. */
export const unwrap = replyUnwrapper(limiterUnavailableProblem)
