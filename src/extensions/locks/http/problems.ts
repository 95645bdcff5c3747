import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/rejection-messages.ts'
import { defineProblems } from '../../api/http-problem.ts'
import type { HttpResponse } from '../../api/http-route.ts'

const REJECTIONS = rejectionMessages('locks', 'the lock service is overloaded with requests')

/** Creates an RFC 9457 error response for the lock API. */
export const lockProblem = defineProblems({
  'bad-request': { status: 400, title: 'Invalid request' },
  'lock-held': { status: 409, title: 'The lock is held by another client' },
  'lock-lost': { status: 409, title: 'The fencing token does not hold the lock' },
  'too-many-locks': { status: 503, title: 'Too many locks or waiting requests' },
  'not-ready': { status: 503, title: 'The lock service is temporarily unavailable' },
})

/** Returns the 503 response for a request that the lock service could not process. */
export function locksUnavailableProblem({ rejected }: Rejected): HttpResponse {
  return lockProblem('not-ready', `${REJECTIONS[rejected]}: try again`)
}
