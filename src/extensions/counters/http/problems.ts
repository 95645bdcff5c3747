import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/rejection-messages.ts'
import { defineProblems } from '../../api/http-problem.ts'
import type { HttpRequest, HttpResponse } from '../../api/http-route.ts'
import { validateCounterName } from '../counter-name.ts'

const REJECTIONS = rejectionMessages('counters', 'the counter service is overloaded')

/** Creates an RFC 9457 error response for the counter API. */
export const counterProblem = defineProblems({
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Counter or namespace settings not found' },
  'not-counted': { status: 409, title: 'Counter could not be updated' },
  'too-many-namespaces': { status: 409, title: 'Too many counter namespaces with settings' },
  'not-ready': { status: 503, title: 'Counter service unavailable' },
})

/** Returns the 503 response for a request that the counter service could not process. */
export function countersUnavailableProblem({ rejected }: Rejected, advice = 'try again'): HttpResponse {
  return counterProblem('not-ready', `${REJECTIONS[rejected]}; ${advice}`)
}

/** Returns a 400 response if the namespace or counter name in the request path is invalid, otherwise null. */
export function validateCounterPath({ parameters: { namespace, name } }: HttpRequest): HttpResponse | null {
  const error = validateCounterName(namespace!, name)
  return error === null ? null : counterProblem('bad-request', error)
}

export function counterNotFound(namespace: string, name: string): HttpResponse {
  return counterProblem('not-found', `counter ${name} does not exist in namespace ${namespace}`)
}
