import { defineProblems, failWith, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { LinkedResource } from '../../../state-machine/service/linked-resource.ts'
import { replyUnwrapper } from '../../../state-machine/service/requests/crud-routes.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'
import type { LimiterReply } from '../state/limiter-machine.ts'

const REJECTION_MESSAGES = rejectionMessages('rate limits', 'the rate limiter is overloaded')

/** Returns a message that explains why the rate limiter could not process a request. */
export function limiterUnavailableMessage({ rejected }: Rejected): string {
  return REJECTION_MESSAGES[rejected]
}

/** Builds an RFC 9457 error response for the rate limiter API. */
export const limiterProblem = defineProblems({
  'not-found': { status: 404, title: 'Rate limit not found' },
  'not-ready': { status: 503, title: 'Rate limiter unavailable' },
  'domain-not-empty': { status: 409, title: 'Rate limit domain is not empty' },
  'remote-domain': { status: 409, title: 'The home of the rate limit domain is another cluster' },
  'too-many-limits': { status: 409, title: 'Too many rate limits' },
})

/** Returns the 409 response for a request that only the home cluster of a linked domain can serve. */
export function remoteDomainProblem({ name, link }: LinkedResource, advice: string): ProblemResponse {
  return limiterProblem(
    'remote-domain',
    `the home of domain ${name} is the cluster of link ${link}: ${advice}`,
  )
}

export function limitNotFound(name: string): ProblemResponse {
  return limiterProblem('not-found', `rate limit ${name} does not exist`)
}

/** Returns the rate limiter's reply to a change, or ends the HTTP request if the change was rejected. */
export function failOnError(reply: LimiterReply): LimiterReply {
  if ('notFound' in reply) failWith(limiterProblem('not-found', reply.notFound))
  if ('invalid' in reply) failWith(limiterProblem('bad-request', reply.invalid))
  if ('capacityError' in reply) failWith(limiterProblem('too-many-limits', reply.capacityError))
  if ('notEmpty' in reply) failWith(limiterProblem('domain-not-empty', reply.notEmpty))
  if ('busy' in reply) failWith(limiterProblem('not-ready', `${reply.busy}; try again`))
  return reply
}

function limiterUnavailableProblem(rejection: Rejected) {
  return limiterProblem('not-ready', `${limiterUnavailableMessage(rejection)}; try again`)
}

/** Returns the rate limiter's reply, or ends the HTTP request with 503 if the rate limiter is unavailable. */
export const unwrap = replyUnwrapper(limiterUnavailableProblem)
