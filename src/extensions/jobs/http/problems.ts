import { defineProblems, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'

const REJECTION_MESSAGES = rejectionMessages('jobs', "the queue's partition is overloaded")

/** Builds an RFC 9457 error response for the jobs API. */
export const jobProblem = defineProblems({
  'queue-not-found': { status: 404, title: 'Queue not found' },
  'job-not-found': { status: 404, title: 'Job not found' },
  'job-state-conflict': { status: 409, title: "The job's state does not allow this operation" },
  'payload-too-large': { status: 413, title: 'The job payload is too large' },
  'too-many-queues': { status: 409, title: 'Too many queues' },
  'too-many-jobs': { status: 409, title: 'Too many jobs' },
  'too-many-groups': { status: 409, title: 'Too many groups of jobs' },
  'too-many-names': { status: 409, title: 'Too many job names or retry policies' },
  'invalid-dependency': { status: 400, title: 'Invalid job dependency' },
  'too-many-workers': { status: 503, title: 'Too many workers are waiting' },
  'invalid-target': { status: 409, title: 'Cannot write to the dead-letter topic' },
  'not-ready': { status: 503, title: 'Job queues are temporarily unavailable' },
})

/** Returns the 503 response for a request that the queue's state machine could not accept. */
export function jobsUnavailableProblem({ rejected }: Rejected): ProblemResponse {
  return jobProblem('not-ready', `${REJECTION_MESSAGES[rejected]}: try again`)
}
