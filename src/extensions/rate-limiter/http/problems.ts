import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/rejection-messages.ts'
import { defineProblems } from '../../api/http-problem.ts'

const REJECTION_MESSAGES = rejectionMessages('rate limits', 'the rate limiter is overloaded')

/** Returns a message that explains why the rate limiter could not process a request. */
export function limiterUnavailableMessage({ rejected }: Rejected): string {
  return REJECTION_MESSAGES[rejected]
}

/** Builds an RFC 9457 error response for the rate limiter API. */
export const limiterProblem = defineProblems({
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Rate limit not found' },
  'not-ready': { status: 503, title: 'Rate limiter unavailable' },
  'too-many-limits': { status: 409, title: 'Too many rate limits' },
})
