import { defineProblems, PERMISSION_DENIED, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { replyUnwrapper } from '../../../state-machine/service/requests/crud-routes.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'

const REJECTIONS = rejectionMessages('counters', 'the counter service is overloaded')

/** Creates an RFC 9457 error response for the counter API. */
export const counterProblem = defineProblems({
  'permission-denied': PERMISSION_DENIED,
  'not-found': { status: 404, title: 'Counter or namespace settings not found' },
  'not-counted': { status: 409, title: 'Counter could not be updated' },
  'too-many-namespaces': { status: 409, title: 'Too many counter namespaces with settings' },
  'not-ready': { status: 503, title: 'Counter service unavailable' },
})

/** Returns the 503 response for a request that the counter service could not process. */
export function countersUnavailableProblem({ rejected }: Rejected, advice = 'try again'): ProblemResponse {
  return counterProblem('not-ready', `${REJECTIONS[rejected]}; ${advice}`)
}

/** Returns a reply of the counter service, or ends the HTTP request with 503 if it is unavailable. */
export const unwrap = replyUnwrapper(countersUnavailableProblem)

export function counterNotFound(namespace: string, name: string): ProblemResponse {
  return counterProblem('not-found', `counter ${name} does not exist in namespace ${namespace}`)
}
